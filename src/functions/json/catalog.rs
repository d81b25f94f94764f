//! Registry entries for the JSON functions, in alphabetical order.

use crate::registry::Property::{Expensive, HiddenInExplain, ReturnsJson};
use crate::registry::{Entry, function, unlisted};

#[rustfmt::skip]
pub(crate) static FUNCTIONS: &[Entry] = &[
    function("from_json(json, structure)",
        "Converts JSON to the structs, lists and types that a structure describes; what is \
         missing or does not fit is NULL.",
        r#"SELECT from_json('{"a": [1, 2]}', '{"a": ["INTEGER"]}')"#)
        .aliases(&["json_transform"]),
    function("from_json_strict(json, structure)",
        "Converts JSON as from_json does, but fails if a key is missing or a value does not \
         fit.",
        r#"SELECT from_json_strict('{"a": 1}', '{"a": "INTEGER"}')"#)
        .aliases(&["json_transform_strict"]),
    function("json(json)",
        "Validates JSON and removes its whitespace.",
        "SELECT json('[1, 2]')")
        .properties(&[Expensive, ReturnsJson]),
    function("json_array(value, ...)",
        "Builds a JSON array from its arguments.",
        "SELECT json_array(1, 'a', NULL)"),
    function("json_array_length(json [, path])",
        "Counts the elements of a JSON array; returns 0 for any other JSON value.",
        "SELECT json_array_length('[1, 2, 3]')")
        .properties(&[Expensive]),
    function("json_as_text(json, key, ...)",
        "Returns the value at a path of keys and 0-based indexes as an unquoted string.",
        r#"SELECT json_as_text('{"a": ["x", "y"]}', 'a', 1)"#)
        .properties(&[Expensive]),
    function("json_contains(json, value)",
        "Tests whether a JSON value occurs anywhere in a document; an object or array also matches \
         one that has further keys or elements.",
        r#"SELECT json_contains('{"a": [1, 2]}', '2')"#)
        .properties(&[Expensive]),
    function("json_deep_merge(json, patch, ...)",
        "Merges objects recursively; a null in a patch keeps the existing value.",
        r#"SELECT json_deep_merge('{"a": 1}', '{"a": null, "b": 2}')"#)
        .properties(&[Expensive, ReturnsJson]),
    function("json_exists(json, path)",
        "Tests whether there is a value at a path, or at each path of a list.",
        r#"SELECT json_exists('{"a": [1]}', '$.a[0]')"#),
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
        .properties(&[Expensive]),
    function("json_group_object(key, value)", "Aggregates keys and values into a JSON object.",
        "SELECT json_group_object(k, v) FROM (VALUES ('a', 1), ('b', 2)) t(k, v)")
        .properties(&[Expensive]),
    function("json_group_structure(json)",
        "Aggregates JSON values into the structure that fits all of them.",
        r#"SELECT json_group_structure(j) FROM (VALUES ('{"a": 1}'), ('{"b": true}')) t(j)"#),
    function("json_insert(json, path, value)",
        "Adds a JSON value at a path that has none.",
        "SELECT json_insert('[1]', '$[#]', '2')")
        .properties(&[Expensive, ReturnsJson]),
    function("json_length(json [, key, ...])",
        "Counts the elements of the array, or the keys of the object, at a path.",
        r#"SELECT json_length('{"a": [1, 2]}', 'a')"#)
        .aliases(&["json_len"])
        .properties(&[Expensive]),
    function("json_merge_patch(json, patch, ...)",
        "Applies merge patches (RFC 7396); a null in a patch removes the key.",
        r#"SELECT json_merge_patch('{"a": 1}', '{"a": null, "b": 2}')"#)
        .properties(&[Expensive, ReturnsJson]),
    function("json_merge_patch_diff(old, new)",
        "Returns the merge patch that turns one value into another.",
        r#"SELECT json_merge_patch_diff('{"a": 1, "b": 2}', '{"b": 3}')"#)
        .properties(&[Expensive, ReturnsJson]),
    function("json_normalize(json)",
        "Sorts the keys of every object and removes whitespace.",
        r#"SELECT json_normalize('{"b": 1, "a": 2}')"#)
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
    function("json_remove(json, path)",
        "Removes the value at a path.",
        r#"SELECT json_remove('{"a": 1, "b": 2}', '$.a')"#)
        .properties(&[Expensive, ReturnsJson]),
    function("json_replace(json, path, value)",
        "Replaces the value at a path, if there is one, with a JSON value.",
        r#"SELECT json_replace('{"a": 1}', '$.a', '2')"#)
        .properties(&[Expensive, ReturnsJson]),
    function("json_set(json, path, value)",
        "Adds or replaces a JSON value at a path, and creates missing parents.",
        "SELECT json_set('{}', '$.a.b', to_json('x'))")
        .properties(&[Expensive, ReturnsJson]),
    function("json_strip_nulls(json)",
        "Removes the keys whose value is null from every object.",
        r#"SELECT json_strip_nulls('{"a": null, "b": 1}')"#)
        .properties(&[Expensive, ReturnsJson]),
    function("json_structure(json)",
        "Describes the types in a JSON value, in the form that from_json takes.",
        r#"SELECT json_structure('{"a": [1.5], "b": "x"}')"#)
        .properties(&[Expensive, ReturnsJson]),
    function("json_type(json [, path])",
        "Returns the type of a JSON value, such as OBJECT or ARRAY.",
        "SELECT json_type('[1]')")
        .properties(&[Expensive]),
    function("json_union_to_text(union)", "Converts a result of json_get to a JSON string.",
        r#"SELECT json_union_to_text(json_get('{"a": "x"}', 'a'))"#)
        .properties(&[Expensive]),
    function("json_valid(string)", "Tests whether a string is valid JSON.",
        r#"SELECT json_valid('{"a": }')"#)
        .properties(&[Expensive]),
    function("json_value(json, path)",
        "Returns the scalar at a path as JSON, or NULL for an array or object.",
        r#"SELECT json_value('{"a": [1, 2]}', '$.a[#-1]')"#),
    function("to_json(value)",
        "Converts a value, including lists and structs, to JSON.",
        "SELECT to_json({'a': [1, 2]})")
        .aliases(&["array_to_json", "json_quote", "row_to_json"])
        .properties(&[ReturnsJson]),
    unlisted("swath_embed_json").properties(&[ReturnsJson]),
    unlisted("swath_encode_json"),
    unlisted("swath_json").properties(&[ReturnsJson]),
    unlisted("swath_json_array").properties(&[ReturnsJson]),
    unlisted("swath_json_at").properties(&[Expensive, ReturnsJson]),
    unlisted("swath_json_each"),
    unlisted("swath_json_extract").properties(&[Expensive, ReturnsJson]),
    unlisted("swath_json_extract_string").properties(&[Expensive]),
    unlisted("swath_json_matches"),
    unlisted("swath_json_of").properties(&[HiddenInExplain]),
    unlisted("swath_json_text_at"),
    unlisted("swath_json_tree"),
    unlisted("swath_json_type_at"),
    unlisted("swath_try_json").properties(&[ReturnsJson]),
    unlisted("swath_unquote_json"),
    unlisted("swath_variant"),
    unlisted("swath_variant_blobs"),
    unlisted("swath_variant_key"),
    unlisted("swath_variant_value"),
];
