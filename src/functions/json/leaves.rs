//! Casts from JSON to nested types that have JSON leaves, such as `MAP(VARCHAR, JSON)`.
//!
//! A JSON leaf is stored as VARCHAR, so the cast would remove the quotes of a string. Such strings
//! are therefore quoted once more before the cast. A mask, itself JSON, says where they are: `true`
//! is a JSON leaf, `[mask]` applies to all values of a list or map, and an object to struct fields.

use std::borrow::Cow;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, StringViewBuilder};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::logical_expr::ScalarUDF;

use super::arguments::with_stack;
use super::value::Json;
use crate::array_udf;

/// Takes a document and a constant mask.
pub const QUOTE_LEAVES: &str = "swath_quote_json_leaves";

pub(super) fn function() -> ScalarUDF {
    array_udf(QUOTE_LEAVES, vec![DataType::Utf8View; 2], DataType::Utf8View, |arrays| {
        with_stack(|| quote_batch(arrays))
    })
}

fn quote_batch(arrays: &[ArrayRef]) -> Result<ArrayRef> {
    let documents = arrays[0].as_string_view();
    let mask = Json::parse(arrays[1].as_string_view().iter().flatten().next().unwrap_or("null"))?;
    let mut quoted = StringViewBuilder::with_capacity(documents.len());
    for document in documents {
        match document.map(Json::parse) {
            Some(Ok(mut json)) => {
                quote_leaves(&mut json, &mask);
                quoted.append_value(json.to_string());
            }
            // The cast also reads other notations, and reports what is invalid.
            _ => quoted.append_option(document),
        }
    }
    Ok(Arc::new(quoted.finish()))
}

fn quote_leaves(json: &mut Json<'_>, mask: &Json<'_>) {
    match json {
        Json::String(_) if matches!(mask, Json::Bool(true)) => {
            *json = Json::String(Cow::Owned(json.to_string()));
        }
        Json::Array(items) => {
            if let Some((None, mask)) = mask.children().next() {
                items.iter_mut().for_each(|item| quote_leaves(item, mask));
            }
        }
        Json::Object(members) => {
            for (key, value) in members {
                if let Some(mask) = find_member_mask(mask, key) {
                    quote_leaves(value, mask);
                }
            }
        }
        _ => {}
    }
}

/// As in the cast, a field with the exact name is preferred to one in another case.
fn find_member_mask<'j, 'a>(mask: &'j Json<'a>, key: &str) -> Option<&'j Json<'a>> {
    let applies = |name: Option<&str>| name.is_none_or(|name| name.eq_ignore_ascii_case(key));
    mask.get(key).or_else(|| mask.children().find_map(|(name, mask)| applies(name).then_some(mask)))
}
