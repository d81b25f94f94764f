//! Error messages that several functions share.

use datafusion::arrow::compute::can_cast_types;
use datafusion::arrow::datatypes::DataType;
use swath_common::error::{Detail, Error, ErrorCode};

use crate::cast::table::find_time_from_number;

/// The error for an argument of the wrong type; `expected` reads like "a list".
pub fn wrong_argument_type(function: &str, expected: &str, given: &DataType) -> Error {
    let given = swath_common::sql_type::sql_type_name(given);
    let error = Error::sql(format!("`{function}` requires {expected}, got {given}"))
        .with_code(ErrorCode::DatatypeMismatch);
    match given.as_str() {
        "VARCHAR" => error.with_detail(Detail::StringOperand),
        _ => error,
    }
}

/// Rejects an argument that its function would fail to cast to `target`, whatever the values.
pub fn require_cast(function: &str, given: &DataType, target: &DataType) -> Result<(), Error> {
    let expected = match target {
        _ if can_cast_types(given, target) && find_time_from_number(given, target).is_none() => {
            return Ok(());
        }
        DataType::Timestamp(..) => "a timestamp",
        _ if target.is_numeric() => "a number",
        _ => "a string",
    };
    Err(wrong_argument_type(function, expected, given))
}

/// A value in single quotes for an error message. Control characters are escaped, so that data
/// cannot break the line or send commands to a terminal.
pub(crate) fn quote_value(value: &str) -> String {
    let mut quoted = String::from("'");
    for character in value.chars() {
        match character {
            '"' | '\'' | '\\' => quoted.push(character),
            _ => quoted.extend(character.escape_debug()),
        }
    }
    quoted + "'"
}

/// The error for a string that is not valid JSON.
pub(crate) fn invalid_json(text: &str, cause: &serde_json::Error) -> Error {
    Error::data(format!("invalid JSON {}: {cause}", quote_value(text)))
        .with_code(ErrorCode::InvalidTextRepresentation)
}
