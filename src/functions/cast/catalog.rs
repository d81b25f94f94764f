//! Registry entries for the functions that convert or inspect types, in alphabetical order.

use crate::registry::Property::HiddenInExplain;
use crate::registry::{Entry, function, unlisted};

#[rustfmt::skip]
pub(crate) static FUNCTIONS: &[Entry] = &[
    function("arrow_cast(value, arrow_type)", "Casts a value to an Arrow type given by name.",
        "SELECT arrow_cast(1, 'UInt8')"),
    function("arrow_field(value)",
        "Returns the Arrow name, type, nullability and metadata of an expression as a struct.",
        "SELECT arrow_field(1)"),
    function("arrow_metadata(value [, key])",
        "Returns the Arrow field metadata of an expression as a map, or the value of one key.",
        "SELECT arrow_metadata(with_metadata(1, 'unit', 'kg'), 'unit')"),
    function("arrow_try_cast(value, arrow_type)",
        "Casts a value to an Arrow type given by name, and returns NULL if that fails.",
        "SELECT arrow_try_cast('abc', 'Int32')"),
    function("arrow_typeof(value)", "Returns the name of the Arrow type of a value.",
        "SELECT arrow_typeof(1.5)"),
    function("cast_to_type(value, reference)", "Casts a value to the type of another expression.",
        "SELECT cast_to_type('42', 0)"),
    function("enum_code(value)", "Returns the position of a value in its ENUM, starting at 0.",
        "SELECT enum_code('large'::ENUM('small', 'large'))"),
    function("enum_first(value)", "Returns the first label of the ENUM of a value.",
        "SELECT enum_first(NULL::ENUM('small', 'large'))"),
    function("enum_last(value)", "Returns the last label of the ENUM of a value.",
        "SELECT enum_last(NULL::ENUM('small', 'large'))"),
    function("enum_range(value)", "Returns all labels of the ENUM of a value.",
        "SELECT enum_range(NULL::ENUM('small', 'large'))"),
    function("try_cast_to_type(value, reference)",
        "Casts a value to the type of another expression, and returns NULL if that fails.",
        "SELECT try_cast_to_type('abc', 0)"),
    // Unlike in DuckDB, `pg_typeof` has upper case too, FLOAT is shown as REAL, and a field name
    // that is a keyword has no quotes.
    function("typeof(value)", "Returns the name of the SQL type of a value.", "SELECT typeof(1.5)")
        .aliases(&["pg_typeof"]),
    function("with_metadata(value, key, string, ...)",
        "Returns a value with keys and strings added to its Arrow field metadata.",
        "SELECT with_metadata(1, 'unit', 'kg')"),
    unlisted("swath_kept").properties(&[HiddenInExplain]),
    unlisted("swath_opaque").properties(&[HiddenInExplain]),
    unlisted("swath_shown").properties(&[HiddenInExplain]),
];
