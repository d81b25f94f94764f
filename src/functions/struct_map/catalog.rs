//! Registry entries for the struct, map and union functions, in alphabetical order.

use crate::registry::Property::{Constructor, EquatesArguments};
use crate::registry::{Entry, function};

#[rustfmt::skip]
pub(crate) static FUNCTIONS: &[Entry] = &[
    function("get_field(struct, name, ...)",
        "Returns a field of a struct; further names select nested fields.",
        "SELECT get_field({'a': {'b': 1}}, 'a', 'b')"),
    function("map(keys, values)", "Builds a map from a list of keys and a list of values.",
        "SELECT map(['a', 'b'], [1, 2])"),
    function("map_concat(map, ...)",
        "Merges maps; a repeated key gets its last value, and NULL maps are skipped.",
        "SELECT map_concat(MAP {'a': 1}, MAP {'a': 2, 'b': 3})"),
    function("map_contains(map, key)", "Tests whether a map has a key.",
        "SELECT map_contains(MAP {'a': 1}, 'a')")
        .properties(&[EquatesArguments]),
    function("map_contains_entry(map, key, value)", "Tests whether a map has a key with a value.",
        "SELECT map_contains_entry(MAP {'a': 1}, 'a', 1)"),
    function("map_contains_value(map, value)", "Tests whether a map has a value.",
        "SELECT map_contains_value(MAP {'a': 1}, 1)")
        .properties(&[EquatesArguments]),
    function("map_entries(map)",
        "Returns the entries of a map as a list of structs with the fields key and value.",
        "SELECT map_entries(MAP {'a': 1})"),
    function("map_extract(map, key)",
        "Returns a list that holds the value of a key, or an empty list if the key is absent.",
        "SELECT map_extract(MAP {'a': 1}, 'a')")
        .aliases(&["element_at"])
        .properties(&[EquatesArguments]),
    function("map_extract_value(map, key)",
        "Returns map[key]: the value of a key, or NULL if the key is absent.",
        "SELECT map_extract_value(MAP {'a': 1}, 'a')"),
    function("map_from_entries(list)",
        "Builds a map from a list of structs that each hold a key and a value.",
        "SELECT map_from_entries([('a', 1), ('b', 2)])"),
    function("map_keys(map)", "Lists the keys of a map.", "SELECT map_keys(MAP {'a': 1, 'b': 2})"),
    function("map_values(map)", "Lists the values of a map.",
        "SELECT map_values(MAP {'a': 1, 'b': 2})"),
    function("named_struct(name, value, ...)",
        "Builds a struct from alternating field names and values.",
        "SELECT named_struct('id', 1, 'name', 'lamp')")
        .properties(&[Constructor]),
    function("row(value, ...)", "Builds a struct, as struct does.", "SELECT row(1, 'lamp')")
        .properties(&[Constructor]),
    function("struct(value, ...)", "Builds a struct whose fields are named c0, c1 and so on.",
        "SELECT struct(1, 'lamp')")
        .properties(&[Constructor]),
    function("struct_concat(struct, ...)", "Combines the fields of structs into one struct.",
        "SELECT struct_concat({'a': 1}, {'b': 2})"),
    function("struct_contains(struct, value)",
        "Tests whether any field of a struct equals a value.",
        "SELECT struct_contains(row(1, 2), 2)")
        .aliases(&["struct_has"]),
    function("struct_extract(struct, field)", "Returns a field of a struct, by name or position.",
        "SELECT struct_extract({'id': 1}, 'id')"),
    function("struct_extract_at(struct, n)", "Returns the nth field of a struct, starting at 1.",
        "SELECT struct_extract_at({'id': 1, 'name': 'x'}, 2)"),
    function("struct_insert(struct, name := value, ...)", "Adds fields to a struct.",
        "SELECT struct_insert({'a': 1}, b := 2)"),
    function("struct_keys(struct)", "Lists the field names of a struct.",
        "SELECT struct_keys({'a': 1, 'b': 2})"),
    function("struct_pack(name := value, ...)", "Builds a struct from named arguments.",
        "SELECT struct_pack(id := 1, name := 'lamp')"),
    function("struct_position(struct, value)",
        "Returns the 1-based position of the first field that holds a value, or NULL if there is \
         none.",
        "SELECT struct_position(row(5, 6), 6)")
        .aliases(&["struct_indexof"]),
    function("struct_update(struct, name := value, ...)",
        "Replaces fields of a struct, and adds those that it lacks.",
        "SELECT struct_update({'a': 1, 'b': 2}, b := 3)"),
    function("struct_values(struct)",
        "Returns the fields of a struct as a tuple, as row builds it.",
        "SELECT struct_values({'a': 1, 'b': 'x'})"),
    function("union_extract(union, name)",
        "Returns a member of a union value, or NULL if the value holds another member.",
        r#"SELECT union_extract(json_get('{"a": 1}', 'a'), 'int')"#),
    function("union_tag(union)", "Returns the name of the member that a union value holds.",
        r#"SELECT union_tag(json_get('{"a": 1}', 'a'))"#),
];
