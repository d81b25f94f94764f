//! `like_escape` and `ilike_escape`: LIKE with a pattern and an escape character that may differ
//! from row to row. Arrow's kernels only know the backslash, so each pattern is translated.

use std::sync::Arc;

use datafusion::arrow::array::{BooleanArray, Datum, StringViewArray};
use datafusion::arrow::compute::kernels::comparison::{ilike, like};
use datafusion::arrow::datatypes::DataType;
use datafusion::arrow::error::ArrowError;
use datafusion::common::Result;
use datafusion::common::cast::as_string_view_array;
use datafusion::logical_expr::ScalarUDF;
use swath_common::error::{Error, ErrorCode};

use super::TEXT;
use crate::array_udf;
use crate::errors::quote_value;

type Kernel = fn(&dyn Datum, &dyn Datum) -> Result<BooleanArray, ArrowError>;

/// The two functions.
pub(super) fn functions() -> Vec<ScalarUDF> {
    vec![like_function("like_escape", like), like_function("ilike_escape", ilike)]
}

fn like_function(name: &str, kernel: Kernel) -> ScalarUDF {
    array_udf(name, vec![TEXT; 3], DataType::Boolean, move |arrays| {
        let pairs = as_string_view_array(&arrays[1])?.iter().zip(as_string_view_array(&arrays[2])?);
        let patterns = pairs.map(|(pattern, escape)| {
            pattern.zip(escape).map(|(pattern, escape)| translate(pattern, escape)).transpose()
        });
        let patterns = patterns.collect::<Result<StringViewArray, Error>>()?;
        Ok(Arc::new(kernel(&arrays[0], &patterns)?))
    })
}

/// The equivalent pattern whose escape character is the backslash.
fn translate(pattern: &str, escape: &str) -> Result<String, Error> {
    let invalid =
        |message: String| Error::data(message).with_code(ErrorCode::InvalidParameterValue);
    if escape.chars().count() > 1 {
        let escape = quote_value(escape);
        return Err(invalid(format!("the escape must be empty or one character, got {escape}")));
    }
    let mut translated = String::with_capacity(pattern.len());
    let mut characters = pattern.chars();
    while let Some(mut character) = characters.next() {
        let is_escaped = escape.starts_with(character);
        if is_escaped {
            character = characters.next().ok_or_else(|| {
                invalid(format!("LIKE pattern {} ends with its escape", quote_value(pattern)))
                    .hint("to match the escape character itself, write it twice")
            })?;
        }
        if character == '\\' || is_escaped && matches!(character, '%' | '_') {
            translated.push('\\');
        }
        translated.push(character);
    }
    Ok(translated)
}
