//! Registry entries for the JSON functions, in alphabetical order.

use crate::functions::registry::Property::{Expensive, HiddenInExplain, ReturnsJson};
use crate::functions::registry::{Entry, function, unlisted};

#[rustfmt::skip]
pub(crate) static FUNCTIONS: &[Entry] = &[
    function("json_array_length(json)",
        "Counts the elements of a JSON array; returns 0 for any other JSON value.",
        "SELECT json_array_length('[1, 2, 3]')")
        .properties(&[Expensive])
        .macros(&[
            "json_array_length(x) AS CASE WHEN ltrim(CAST(x AS VARCHAR)) LIKE '[%' THEN \
             CAST(json_length(CAST(x AS VARCHAR)) AS BIGINT) WHEN x IS NOT NULL THEN 0 END",
        ]),
    function("json_as_text(json, key, ...)",
        "Returns the value at a path of keys and 0-based indexes as an unquoted string.",
        r#"SELECT json_as_text('{"a": ["x", "y"]}', 'a', 1)"#)
        .properties(&[Expensive]),
    function("json_contains(json, value)",
        "Tests whether a JSON value occurs anywhere in a document.",
        r#"SELECT json_contains('{"a": [1, 2]}', '2')"#)
        .properties(&[Expensive]),
    function("json_extract(json, path)", "Returns the JSON at a key or a path such as '$.a[0]'.",
        r#"SELECT json_extract('{"a": ["x"]}', '$.a[0]')"#)
        .aliases(&["json_extract_path"])
        .properties(&[Expensive]),
    function("json_extract_string(json, path)",
        "Returns the value at a key or a path such as '$.a[0]' as an unquoted string.",
        r#"SELECT json_extract_string('{"a": ["x"]}', '$.a[0]')"#)
        .aliases(&["json_extract_path_text"])
        .properties(&[Expensive]),
    function("json_from_scalar(value)",
        "Converts a scalar to the union type that json_get returns.",
        "SELECT json_from_scalar(1)")
        .aliases(&["scalar_to_json"])
        .properties(&[Expensive]),
    function("json_get(json, key, ...)",
        "Returns the value at a path of keys and indexes as a union of the JSON types.",
        r#"SELECT json_get('{"a": 1}', 'a')"#)
        .properties(&[Expensive]),
    function("json_get_array(json, key, ...)",
        "Returns the array at a path as a list of JSON strings.",
        r#"SELECT json_get_array('{"a": [1, "x"]}', 'a')"#)
        .properties(&[Expensive]),
    function("json_get_bool(json, key, ...)", "Returns the value at a path as BOOLEAN.",
        r#"SELECT json_get_bool('{"a": true}', 'a')"#)
        .properties(&[Expensive]),
    function("json_get_float(json, key, ...)", "Returns the value at a path as DOUBLE.",
        r#"SELECT json_get_float('{"a": 1.5}', 'a')"#)
        .properties(&[Expensive]),
    function("json_get_int(json, key, ...)", "Returns the value at a path as BIGINT.",
        r#"SELECT json_get_int('{"a": {"b": 7}}', 'a', 'b')"#)
        .properties(&[Expensive]),
    function("json_get_json(json, key, ...)", "Returns the JSON at a path of keys and indexes.",
        r#"SELECT json_get_json('{"a": {"b": 7}}', 'a')"#)
        .properties(&[Expensive, ReturnsJson]),
    function("json_get_str(json, key, ...)",
        "Returns the string at a path, or NULL if the value is not a string.",
        r#"SELECT json_get_str('{"a": "x"}', 'a'), json_get_str('{"a": 1}', 'a')"#)
        .properties(&[Expensive]),
    function("json_group_array(x)", "Aggregates values into a JSON array.",
        "SELECT json_group_array(x) FROM (VALUES (1), (2)) t(x)")
        .properties(&[Expensive])
        .macros(&[
            "json_group_array(x) AS concat('[', coalesce(string_agg(coalesce(to_json(x), 'null'), \
             ','), ''), ']')",
        ]),
    function("json_group_object(key, value)", "Aggregates keys and values into a JSON object.",
        "SELECT json_group_object(k, v) FROM (VALUES ('a', 1), ('b', 2)) t(k, v)")
        .properties(&[Expensive])
        .macros(&[
            "json_group_object(k, v) AS concat('{', coalesce(string_agg(concat(to_json(CAST(k AS \
             VARCHAR)), ':', coalesce(to_json(v), 'null')), ','), ''), '}')",
        ]),
    function("json_length(json [, key, ...])",
        "Counts the elements of the array, or the keys of the object, at a path.",
        r#"SELECT json_length('{"a": [1, 2]}', 'a')"#)
        .aliases(&["json_len"])
        .properties(&[Expensive]),
    function("json_object(key, value, ...)",
        "Builds a JSON object from alternating keys and values.",
        "SELECT json_object('id', 1, 'name', 'lamp')"),
    function("json_object_keys(json [, key, ...])", "Lists the keys of the object at a path.",
        r#"SELECT json_object_keys('{"a": 1, "b": 2}')"#)
        .aliases(&["json_keys"])
        .properties(&[Expensive]),
    function("json_pretty(json)", "Formats JSON with line breaks and indentation.",
        r#"SELECT json_pretty('{"a": 1}')"#)
        .properties(&[Expensive]),
    function("json_type(json)", "Returns the type of a JSON value, such as OBJECT or ARRAY.",
        "SELECT json_type('[1]')")
        .properties(&[Expensive]),
    function("json_union_to_text(union)", "Converts a result of json_get to a JSON string.",
        r#"SELECT json_union_to_text(json_get('{"a": "x"}', 'a'))"#)
        .properties(&[Expensive]),
    function("json_valid(string)", "Tests whether a string is valid JSON.",
        r#"SELECT json_valid('{"a": }')"#)
        .properties(&[Expensive])
        .macros(&[
            "json_valid(x) AS CASE WHEN x IS NOT NULL THEN TRY_CAST(x AS JSON) IS NOT NULL END",
        ]),
    function("to_json(value)", "Converts a value, including lists and structs, to JSON.",
        "SELECT to_json({'a': [1, 2]})"),
    unlisted("swath_json").properties(&[ReturnsJson]),
    unlisted("swath_json_of").properties(&[HiddenInExplain]),
    unlisted("swath_try_json").properties(&[ReturnsJson]),
];
