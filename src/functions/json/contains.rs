//! JSON containment: `json_contains(json, value)` tests whether a value occurs anywhere in a
//! document, as in DuckDB. The function of that name in `datafusion-functions-json` looks for a key
//! instead.

use datafusion::arrow::array::{ArrayRef, AsArray, BooleanArray};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::logical_expr::ScalarUDF;
use serde_json::Value;

use crate::array_udf;
use crate::errors::invalid_json;

/// The function.
pub(crate) fn json_contains() -> ScalarUDF {
    let text = DataType::Utf8View;
    array_udf("json_contains", vec![text.clone(), text], DataType::Boolean, |arrays| {
        let (all, wanted) = (arrays[0].as_string_view(), arrays[1].as_string_view());
        let found = all.iter().zip(wanted).map(|pair| match pair {
            (Some(all), Some(wanted)) => Ok(Some(contains(&parsed(all)?, &parsed(wanted)?))),
            _ => Ok(None),
        });
        Ok(std::sync::Arc::new(found.collect::<Result<BooleanArray>>()?) as ArrayRef)
    })
}

fn parsed(text: &str) -> Result<Value> {
    serde_json::from_str(text).map_err(|error| {
        invalid_json(text, &error)
            .hint("a JSON string needs its own double quotes: json_contains(x, '\"a\"')")
            .into()
    })
}

fn contains(all: &Value, wanted: &Value) -> bool {
    contains_value(all, wanted)
        || match all {
            Value::Array(items) => items.iter().any(|item| contains(item, wanted)),
            Value::Object(fields) => fields.values().any(|field| contains(field, wanted)),
            _ => false,
        }
}

/// Whether `all` contains `wanted`: they are equal, except that `wanted` may lack items and fields.
fn contains_value(all: &Value, wanted: &Value) -> bool {
    match (all, wanted) {
        (Value::Array(all), Value::Array(wanted)) => {
            wanted.iter().all(|wanted| all.iter().any(|item| contains_value(item, wanted)))
        }
        (Value::Object(all), Value::Object(wanted)) => wanted
            .iter()
            .all(|(key, wanted)| all.get(key).is_some_and(|field| contains_value(field, wanted))),
        (all, wanted) => all == wanted,
    }
}
