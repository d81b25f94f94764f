//! BLOB values in a VARIANT, which are strings of Base64. Before a cast they are rewritten with the
//! escapes that it reads, so `"YWI="` becomes `"\\x61\\x62"`.

use std::fmt::Write;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use datafusion::arrow::array::{Array, ArrayRef, AsArray, StringViewArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{Expr, ScalarUDF, lit};
use swath_common::nested_types::{element_of, fields_of};
use swath_common::nested_values::map_values_at;
use swath_common::values::nested::find_field;

use super::arguments::with_stack;
use super::unquote::field_names;
use super::value::Json;
use crate::polymorphic_function::polymorphic_udf;

/// Prepares the documents at a path, as for [`map_values_at`], for a cast to `target`.
pub fn call(value: Expr, path: &[&str], target: &DataType) -> Expr {
    let typed_null = lit(ScalarValue::try_from(target).unwrap_or(ScalarValue::Null));
    let args = [value, typed_null].into_iter().chain(path.iter().map(|name| lit(*name)));
    function().call(args.collect())
}

pub(super) fn function() -> ScalarUDF {
    polymorphic_udf(
        &["swath_variant_blobs"],
        &[],
        |_, types| Ok(types[0].clone()),
        |call| {
            let [_, target, path @ ..] = call.args else { return call.array(0) };
            let target = target.data_type();
            let convert = |values: &ArrayRef| with_stack(|| rewrite_all(values, &target));
            map_values_at(&call.array(0)?, &field_names(path), &convert)
        },
    )
}

fn rewrite_all(values: &ArrayRef, target: &DataType) -> Result<ArrayRef> {
    let documents = cast(values, &DataType::Utf8View)?;
    let rewritten = documents.as_string_view().iter().map(|text| match Json::parse(text?) {
        Ok(mut json) if target.is_nested() || json.is_atom() => {
            rewrite(&mut json, target);
            Some(json.to_string())
        }
        _ => text.map(str::to_string),
    });
    Ok(cast(&rewritten.collect::<StringViewArray>(), values.data_type())?)
}

fn rewrite(json: &mut Json<'_>, target: &DataType) {
    match json {
        Json::String(text) if target.is_binary() => {
            if let Some(escaped) = to_escapes(text) {
                *text = escaped.into();
            }
        }
        Json::Array(items) => {
            if let Some(item_type) = element_of(target) {
                items.iter_mut().for_each(|item| rewrite(item, item_type));
            }
        }
        Json::Object(members) => {
            for (key, value) in members {
                let position = match target {
                    DataType::Struct(fields) => find_field(fields, key),
                    _ => Some(1),
                };
                if let Some(field) = position.and_then(|at| fields_of(target).get(at)) {
                    rewrite(value, field.data_type());
                }
            }
        }
        _ => {}
    }
}

/// `None` if the string is not an encoded BLOB.
fn to_escapes(text: &str) -> Option<String> {
    let bytes = STANDARD.decode(text).ok()?;
    let mut escaped = String::with_capacity(4 * bytes.len());
    for byte in bytes {
        write!(escaped, "\\x{byte:02X}").ok()?;
    }
    Some(escaped)
}
