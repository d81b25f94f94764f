//! Registry entries for the utility functions, in alphabetical order.

use crate::functions::registry::Property::{ScanMetadata, TakesLambda};
use crate::functions::registry::{Entry, function};

#[rustfmt::skip]
pub(crate) static FUNCTIONS: &[Entry] = &[
    function("columns(pattern) or columns(name -> condition)",
        "Repeats the enclosing expression for each column whose name matches a regular expression \
         or a condition.",
        "SELECT max(columns('^a')) FROM (VALUES (1, 2, 3)) t(a1, a2, b)")
        .properties(&[TakesLambda]),
    function("file_row_index()", "Returns the 0-based position of the row in its Parquet file.",
        "SELECT file_row_index() FROM 'testdata/formats/data.parquet'")
        .properties(&[ScanMetadata]),
    function("getvariable(name)", "Returns the value that SET VARIABLE gave to a variable.",
        "SET VARIABLE n = 4; SELECT getvariable('n')"),
    function("input_file_name()", "Returns the path of the file that the row was read from.",
        "SELECT input_file_name() FROM 'testdata/formats/data.parquet'")
        .properties(&[ScanMetadata]),
    function("uuid()",
        "Returns a random version 4 UUID as a string; volatile, so each row gets a new value.",
        "SELECT length(uuid())")
        .aliases(&["gen_random_uuid"])
        .macros(&["gen_random_uuid() AS uuid()"]),
    function("version()", "Returns the version of DataFusion that swath is built on.",
        "SELECT version()"),
];
