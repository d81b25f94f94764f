//! Embedding of JSON values in JSON output, where they are otherwise quoted like any string.
//!
//! Invariant: only valid JSON is embedded, and it has no line break.

use std::borrow::Cow;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, StringViewArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Field};
use serde::de::IgnoredAny;
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::nested_values::map_values_at;
use swath_common::units::quote_literal;
use swath_common::values::display::json::mark_json;

/// The key in the metadata of a column whose JSON is embedded. Its value is a JSON array of the
/// paths that lead to that JSON.
pub const EMBEDDED_JSON: &str = "swath.embedded_json";
/// How many characters of an invalid value an error shows.
const SHOWN_LEN_MAX: usize = 40;

pub fn is_embedded_json(field: &Field) -> bool {
    field.metadata().contains_key(EMBEDDED_JSON)
}

pub(super) fn embedded_paths(field: &Field) -> Vec<Vec<String>> {
    let paths = field.metadata().get(EMBEDDED_JSON);
    paths.and_then(|paths| serde_json::from_str(paths).ok()).unwrap_or_default()
}

/// Marks the strings at a path within a column, so that the JSON writer copies them.
pub(super) fn embed_json(column: &ArrayRef, path: &[String], name: &str) -> Result<ArrayRef> {
    let mark = |values: &ArrayRef| -> datafusion::common::Result<ArrayRef> {
        let strings = cast(values, &DataType::Utf8View)?;
        let lines = strings
            .as_string_view()
            .iter()
            .map(|text| text.map(|text| to_line(text, name)).transpose());
        Ok(mark_json(Arc::new(lines.collect::<Result<StringViewArray>>()?)))
    };
    Ok(map_values_at(column, path, &mark)?)
}

/// Validates JSON, because tables and files may hold invalid values, and removes its line breaks.
/// In valid JSON a line break can only be whitespace.
fn to_line<'a>(json: &'a str, column: &str) -> Result<Cow<'a, str>> {
    if let Err(error) = serde_json::from_str::<IgnoredAny>(json) {
        let shown = quote_literal(&json.chars().take(SHOWN_LEN_MAX).collect::<String>());
        return Err(Error::data(format!(
            "cannot embed {shown} of column `{column}` as JSON: {error}"
        ))
        .with_code(ErrorCode::InvalidTextRepresentation)
        .hint("to write NULL for such values: TRY_CAST(x AS JSON); to quote all: x::VARCHAR"));
    }
    const BREAKS: [char; 2] = ['\n', '\r'];
    Ok(if json.contains(BREAKS) { json.replace(BREAKS, "").into() } else { json.into() })
}
