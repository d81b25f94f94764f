//! Registry entries for the utility functions, in alphabetical order.

use crate::registry::Property::{ReturnsUuid, ScanMetadata, TakesLambda};
use crate::registry::{Entry, Property, function, unlisted};

#[rustfmt::skip]
pub(crate) static FUNCTIONS: &[Entry] = &[
    function("assert_true(condition [, message])",
        "Returns NULL if a condition is true, and otherwise fails the statement.",
        "SELECT assert_true(count(*) > 0, 'no rows') FROM range(3)"),
    function("columns(pattern) or columns(name -> condition)",
        "Repeats the enclosing expression for each column whose name matches a regular expression \
         or a condition.",
        "SELECT max(columns('^a')) FROM (VALUES (1, 2, 3)) t(a1, a2, b)")
        .properties(&[TakesLambda]),
    function("error(message)", "Fails the statement with a message, unless the message is NULL.",
        "SELECT CASE WHEN n < 0 THEN error('negative: ' || n) ELSE n END FROM range(3) t(n)"),
    function("file_row_index()", "Returns the 0-based position of the row in its Parquet file.",
        "SELECT file_row_index() FROM 'testdata/formats/data.parquet'")
        .properties(&[ScanMetadata]),
    function("getvariable(name)", "Returns the value that SET VARIABLE gave to a variable.",
        "SET VARIABLE n = 4; SELECT getvariable('n')"),
    function("has_column_privilege([user,] table, column, privilege)",
        "Returns true, because there are no privileges to grant; a sandbox or read-only mode still \
         applies.",
        "SELECT has_column_privilege('orders', 'id', 'SELECT')"),
    function("has_table_privilege([user,] object, privilege)",
        "Returns true, because there are no privileges to grant; a sandbox or read-only mode still \
         applies.",
        "SELECT has_table_privilege('orders', 'SELECT')")
        .aliases(&[
            "has_any_column_privilege",
            "has_database_privilege",
            "has_foreign_data_wrapper_privilege",
            "has_function_privilege",
            "has_language_privilege",
            "has_schema_privilege",
            "has_sequence_privilege",
            "has_server_privilege",
            "has_tablespace_privilege",
            "pg_has_role",
        ]),
    function("hash(value, ...)",
        "Returns a non-cryptographic UBIGINT hash of values of any type, including NULL; it is \
         the same in every run and on every machine, but differs from DuckDB's.",
        "SELECT hash('lamp', 42) % 10"),
    function("input_file_name()",
        "Returns the object store key of the row's file, which has no leading slash. The column \
         filename has its path.",
        "SELECT input_file_name() FROM 'testdata/formats/data.parquet'")
        .properties(&[ScanMetadata]),
    function("uuid()",
        "Returns a random version 4 UUID as a string; volatile, so each row gets a new value.",
        "SELECT length(uuid())")
        .aliases(&["gen_random_uuid", "uuidv4"])
        .properties(&[ReturnsUuid]),
    function("uuid_extract_timestamp(uuid)", "Returns the time at which a version 7 UUID was made.",
        "SELECT uuid_extract_timestamp('018e41ba-3b50-7000-8000-000000000000')"),
    function("uuid_extract_version(uuid)", "Returns the version of a UUID.",
        "SELECT uuid_extract_version(uuid())"),
    function("uuidv7()",
        "Returns a version 7 UUID, which starts with the current time, as a string; volatile, so \
         each row gets a new value.",
        "SELECT length(uuidv7())")
        .properties(&[ReturnsUuid]),
    function("version()", "Returns the version of DataFusion that swath is built on.",
        "SELECT version()"),
    unlisted("swath_element_keys").properties(&[Property::HiddenInExplain]),
    unlisted("swath_encode_with_key").properties(&[Property::HiddenInExplain]),
    unlisted("swath_equality_key").properties(&[Property::HiddenInExplain]),
    unlisted("swath_float_bits").properties(&[Property::HiddenInExplain]),
    unlisted("swath_sized").properties(&[Property::HiddenInExplain]),
    unlisted("swath_sort_key").properties(&[Property::HiddenInExplain]),
    unlisted("swath_try_uuid").properties(&[ReturnsUuid]),
    unlisted("swath_uuid").properties(&[ReturnsUuid]),
];
