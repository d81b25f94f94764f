//! Registry entries for the struct, map and union functions, in alphabetical order.

use crate::functions::registry::Property::Constructor;
use crate::functions::registry::{Entry, function};

#[rustfmt::skip]
pub(crate) static FUNCTIONS: &[Entry] = &[
    function("get_field(struct, name, ...)",
        "Returns a field of a struct; further names select nested fields.",
        "SELECT get_field({'a': {'b': 1}}, 'a', 'b')"),
    function("map(keys, values)", "Builds a map from a list of keys and a list of values.",
        "SELECT map(['a', 'b'], [1, 2])"),
    function("map_contains(map, key)", "Tests whether a map has a key.",
        "SELECT map_contains(MAP {'a': 1}, 'a')")
        .macros(&["map_contains(m, k) AS array_has(map_keys(m), k)"]),
    function("map_entries(map)",
        "Returns the entries of a map as a list of structs with the fields key and value.",
        "SELECT map_entries(MAP {'a': 1})"),
    function("map_extract(map, key)",
        "Returns a list that holds the value of a key, or an empty list if the key is absent.",
        "SELECT map_extract(MAP {'a': 1}, 'a')")
        .aliases(&["element_at"])
        .macros(&[
            "element_at(m, k) AS CASE WHEN array_has(map_keys(m), k) THEN [m[k]] ELSE [] END",
            "map_extract(m, k) AS CASE WHEN array_has(map_keys(m), k) THEN [m[k]] ELSE [] END",
        ]),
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
    function("struct_extract(struct, name)", "Returns a field of a struct.",
        "SELECT struct_extract({'id': 1}, 'id')")
        .macros(&["struct_extract(x, field) AS get_field(x, field)"]),
    function("struct_pack(name := value, ...)", "Builds a struct from named arguments.",
        "SELECT struct_pack(id := 1, name := 'lamp')"),
    function("union_extract(union, name)",
        "Returns a member of a union value, or NULL if the value holds another member.",
        r#"SELECT union_extract(json_get('{"a": 1}', 'a'), 'int')"#),
    function("union_tag(union)", "Returns the name of the member that a union value holds.",
        r#"SELECT union_tag(json_get('{"a": 1}', 'a'))"#),
];
