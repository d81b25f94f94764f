//! Replaces the Arrow type names in DataFusion's messages by SQL type names.

use std::sync::LazyLock;

use regex::Regex;

/// Whether a DataFusion message names a string type.
pub(super) fn mentions_string(text: &str) -> bool {
    ["Utf8", "VARCHAR"].iter().any(|name| text.contains(name))
}

/// The text with `Int64` as `BIGINT`, `List(Utf8)` as `VARCHAR[]`, and so on.
pub(super) fn in_sql(call: &str) -> String {
    const NAMES: [(&str, &str); 25] = [
        ("UInt8", "UTINYINT"),
        ("UInt16", "USMALLINT"),
        ("UInt32", "UINTEGER"),
        ("UInt64", "UBIGINT"),
        ("Decimal128(", "DECIMAL("),
        ("Float32", "FLOAT"),
        ("Int8", "TINYINT"),
        ("Int16", "SMALLINT"),
        ("Time64(µs)", "TIME"),
        ("Utf8View", "VARCHAR"),
        ("Utf8", "VARCHAR"),
        ("Int64", "BIGINT"),
        ("Int32", "INTEGER"),
        ("Float64", "DOUBLE"),
        ("Boolean", "BOOLEAN"),
        ("Date32", "DATE"),
        ("Time64(ns)", "TIME_NS"),
        ("Interval(MonthDayNano)", "INTERVAL"),
        ("Interval(DayTime)", "INTERVAL"),
        ("Duration(ns)", "INTERVAL"),
        ("BinaryView", "BLOB"),
        ("Binary", "BLOB"),
        ("Timestamp(µs, \"UTC\")", "TIMESTAMPTZ"),
        ("Timestamp(ns)", "TIMESTAMP"),
        ("Timestamp(µs)", "TIMESTAMP"),
    ];
    static LIST: LazyLock<Option<Regex>> =
        LazyLock::new(|| Regex::new(r"List\(((?:[^()]|\([^()]*\))*)\)").ok());
    let mut text =
        NAMES.iter().fold(call.to_string(), |text, (from, to)| replace_word(&text, from, to));
    while let Some(inner) = LIST.as_ref().map(|list| list.replace(&text, "$1[]"))
        && inner != text
    {
        text = inner.into_owned();
    }
    text.replace("Struct(", "STRUCT(").replace("\": ", "\" ")
}

/// Leaves longer words alone, such as `Int64Array` or the name of a user's column.
fn replace_word(text: &str, from: &str, to: &str) -> String {
    let is_letter = |c: char| c.is_alphanumeric() || c == '_';
    let mut replaced = String::new();
    let mut end = 0;
    for (start, _) in text.match_indices(from) {
        let continues =
            from.ends_with(is_letter) && text[start + from.len()..].starts_with(is_letter);
        if !continues && !text[..start].ends_with(is_letter) {
            replaced += &text[end..start];
            replaced += to;
            end = start + from.len();
        }
    }
    replaced + &text[end..]
}
