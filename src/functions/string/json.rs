//! JSON inspection of strings: `json_type` and `json_pretty`.

use datafusion::common::Result;
use datafusion::logical_expr::ScalarUDF;

use super::string_to_string;
use crate::common::error::Error;
use crate::functions::errors::invalid_json;

/// The JSON functions.
pub(super) fn functions() -> Vec<ScalarUDF> {
    vec![string_to_string("json_type", json_type), string_to_string("json_pretty", pretty_json)]
}

fn parse_json(text: &str) -> Result<serde_json::Value, Error> {
    serde_json::from_str(text).map_err(|error| invalid_json(text, &error))
}

/// As DuckDB calls them.
fn json_type(text: &str) -> Result<String, Error> {
    use serde_json::Value;
    let kind = match parse_json(text)? {
        Value::Null => "NULL",
        Value::Bool(_) => "BOOLEAN",
        Value::Number(number) if number.is_u64() => "UBIGINT",
        Value::Number(number) if number.is_i64() => "BIGINT",
        Value::Number(_) => "DOUBLE",
        Value::String(_) => "VARCHAR",
        Value::Array(_) => "ARRAY",
        Value::Object(_) => "OBJECT",
    };
    Ok(kind.to_string())
}

fn pretty_json(text: &str) -> Result<String, Error> {
    serde_json::to_string_pretty(&parse_json(text)?).map_err(|error| Error::data(error.to_string()))
}
