//! Removes the quotes of JSON strings before they are converted to another type.

use std::borrow::Cow;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, StringViewArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{ColumnarValue, Expr, ScalarUDF, lit};
use swath_common::nested_values::map_values_at;

use super::value::Json;
use crate::polymorphic_function::polymorphic_udf;

pub const NAME: &str = "swath_unquote_json";
/// Only removes the quotes of a JSON string. Any other string stays as it is, even `null`.
const STRINGS_ONLY: &str = "swath_unquote_string";

/// Unquotes the JSON values that a path of field names leads to, as for [`map_values_at`].
pub fn call(value: Expr, path: &[&str]) -> Expr {
    function(NAME).call([value].into_iter().chain(path.iter().map(|name| lit(*name))).collect())
}

/// Unquotes the strings, or the items of a list, that are valid JSON strings.
pub fn call_for_strings(value: Expr) -> Expr {
    function(STRINGS_ONLY).call(vec![value])
}

pub(super) fn functions() -> [ScalarUDF; 2] {
    [NAME, STRINGS_ONLY].map(function)
}

fn function(name: &str) -> ScalarUDF {
    polymorphic_udf(
        &[name],
        &[],
        |_, types| Ok(types[0].clone()),
        |call| {
            let unquote_one = if call.name == NAME { unquote } else { unquote_string };
            let convert = |values: &ArrayRef| map_strings(values, unquote_one);
            map_values_at(&call.array(0)?, &field_names(&call.args[1..]), &convert)
        },
    )
}

/// The path that some constant arguments spell.
pub(super) fn field_names(args: &[ColumnarValue]) -> Vec<String> {
    let names = args.iter().filter_map(|name| match name {
        ColumnarValue::Scalar(ScalarValue::Utf8(name)) => name.clone(),
        _ => None,
    });
    names.collect()
}

/// The content of each JSON string, and the text of any other document.
pub fn unquote_all(values: &ArrayRef) -> Result<ArrayRef> {
    map_strings(values, unquote)
}

fn map_strings(values: &ArrayRef, convert: fn(&str) -> Option<Cow<'_, str>>) -> Result<ArrayRef> {
    let documents = cast(values, &DataType::Utf8View)?;
    let unquoted = documents.as_string_view().iter().map(|document| convert(document?));
    let unquoted: ArrayRef = Arc::new(StringViewArray::from_iter(unquoted));
    Ok(cast(&unquoted, values.data_type())?)
}

/// A JSON column may hold any string. One that is not JSON is left to the conversion.
pub(super) fn unquote(document: &str) -> Option<Cow<'_, str>> {
    let document = document.trim_ascii();
    match document.starts_with('"').then(|| Json::parse(document)) {
        Some(Ok(Json::String(content))) => Some(content),
        _ => (document != "null").then_some(Cow::Borrowed(document)),
    }
}

fn unquote_string(text: &str) -> Option<Cow<'_, str>> {
    match text.starts_with('"').then(|| Json::parse(text)) {
        Some(Ok(Json::String(content))) => Some(content),
        _ => Some(Cow::Borrowed(text)),
    }
}
