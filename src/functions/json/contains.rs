//! JSON containment: `json_contains(json, value)` tests whether a value occurs anywhere in a
//! document, as in DuckDB.

use datafusion::arrow::array::{ArrayRef, AsArray, BooleanArray};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::logical_expr::ScalarUDF;
use serde_json::Number;

use super::arguments::with_stack;
use super::value::Json;
use crate::array_udf;

/// The function.
pub(crate) fn json_contains() -> ScalarUDF {
    let text = DataType::Utf8View;
    array_udf("json_contains", vec![text.clone(), text], DataType::Boolean, |arrays| {
        let (all, wanted) = (arrays[0].as_string_view(), arrays[1].as_string_view());
        // The value is usually a constant.
        let mut last: Option<(&str, Json<'_>)> = None;
        let found = all.iter().zip(wanted).map(move |pair| {
            let (Some(all), Some(wanted)) = pair else { return Ok(None) };
            let all = parsed(all)?;
            let (_, wanted) = match last.take() {
                Some(same) if same.0 == wanted => last.insert(same),
                _ => last.insert((wanted, parsed(wanted)?)),
            };
            Ok(Some(contains(&all, wanted)))
        });
        let found = with_stack(|| found.collect::<Result<BooleanArray>>())?;
        Ok(std::sync::Arc::new(found) as ArrayRef)
    })
}

/// A document with only the first value of each repeated key.
fn parsed(text: &str) -> Result<Json<'_>> {
    let mut json = Json::parse(text).map_err(|error| {
        error.hint("a JSON string needs its own double quotes: json_contains(x, '\"a\"')")
    })?;
    json.sort_distinct_keys();
    Ok(json)
}

fn contains(all: &Json<'_>, wanted: &Json<'_>) -> bool {
    contains_value(all, wanted) || all.children().any(|(_, child)| contains(child, wanted))
}

/// Whether `all` contains `wanted`: they are equal, except that `wanted` may lack items and fields.
fn contains_value(all: &Json<'_>, wanted: &Json<'_>) -> bool {
    match (all, wanted) {
        (Json::Array(all), Json::Array(wanted)) => {
            wanted.iter().all(|wanted| all.iter().any(|item| contains_value(item, wanted)))
        }
        (Json::Object(all), Json::Object(wanted)) => wanted.iter().all(|(key, wanted)| {
            let found = all.binary_search_by(|(name, _)| name.cmp(key));
            found.is_ok_and(|at| contains_value(&all[at].1, wanted))
        }),
        (Json::Null, Json::Null) => true,
        (Json::Bool(one), Json::Bool(other)) => one == other,
        (Json::String(one), Json::String(other)) => one == other,
        (Json::Number(one), Json::Number(other)) => {
            let parse = |digits: &str| digits.parse::<Number>().ok();
            one == other || parse(one).is_some_and(|one| Some(one) == parse(other))
        }
        _ => false,
    }
}
