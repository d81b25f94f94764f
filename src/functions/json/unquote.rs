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

/// Unquotes the JSON values that a path of field names leads to, as for [`map_values_at`].
pub fn call(value: Expr, path: &[&str]) -> Expr {
    function().call([value].into_iter().chain(path.iter().map(|name| lit(*name))).collect())
}

pub(super) fn function() -> ScalarUDF {
    polymorphic_udf(
        &[NAME],
        &[],
        |_, types| Ok(types[0].clone()),
        |call| map_values_at(&call.array(0)?, &field_names(&call.args[1..]), &unquote_all),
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

fn unquote_all(values: &ArrayRef) -> Result<ArrayRef> {
    let documents = cast(values, &DataType::Utf8View)?;
    let unquoted = documents.as_string_view().iter().map(|document| unquote(document?));
    let unquoted: ArrayRef = Arc::new(StringViewArray::from_iter(unquoted));
    Ok(cast(&unquoted, values.data_type())?)
}

/// A JSON column may hold any string. One that is not JSON is left to the conversion.
fn unquote(document: &str) -> Option<Cow<'_, str>> {
    let document = document.trim_ascii();
    match document.starts_with('"').then(|| Json::parse(document)) {
        Some(Ok(Json::String(content))) => Some(content),
        _ => (document != "null").then_some(Cow::Borrowed(document)),
    }
}
