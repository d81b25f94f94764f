//! Strict JSON extraction: extracting from a string that is not valid JSON is an error.
//!
//! The functions of `datafusion-functions-json` return NULL in that case, as they do for a missing
//! key. Only the strings whose result is NULL therefore need to be validated.

use datafusion::arrow::array::{Array, AsArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::{
    ColumnarValue, Documentation, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
};
use datafusion::prelude::SessionContext;
use serde::de::IgnoredAny;

use super::{children, index};
use crate::functions::errors::invalid_json;

/// So many characters of a text are shown.
const SHOWN_LEN_MAX: usize = 60;
const NAMES: [&str; 8] = [
    "json_as_text",
    "json_get_bool",
    "json_get_float",
    "json_get_int",
    "json_get_json",
    "json_get_str",
    "json_length",
    "json_object_keys",
];

/// Puts them in the place of those that a context has.
pub(crate) fn register(context: &mut SessionContext) {
    for name in NAMES {
        if let Ok(inner) = context.udf(name) {
            let strict =
                ScalarUDF::new_from_impl(StrictJsonFunction { inner: inner.as_ref().clone() });
            SessionContext::register_udf(context, strict);
        }
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct StrictJsonFunction {
    inner: ScalarUDF,
}

impl ScalarUDFImpl for StrictJsonFunction {
    as_inner! {
        fn name(&self) -> &str;
        fn aliases(&self) -> &[String];
        fn signature(&self) -> &Signature;
        fn return_type(&self, types: &[DataType]) -> Result<DataType>;
        fn documentation(&self) -> Option<&Documentation>;
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let scanned = match self.name() {
            "json_as_text" => index::extract(&args.args, true),
            "json_get_json" => index::extract(&args.args, false),
            "json_length" => children::count(&args.args),
            "json_object_keys" => children::list_keys(&args.args),
            _ => None,
        };
        if let Some(found) = scanned {
            return Ok(ColumnarValue::Array(found));
        }
        let text = args.args.first().cloned();
        let found = self.inner.invoke_with_args(args)?;
        let (Some(text), Some(missing)) = (text, missing(&found)?) else { return Ok(found) };
        let text = cast(&text.to_array(missing.len())?, &DataType::Utf8View)?;
        let text = text.as_string_view();
        for row in (0..text.len()).filter(|row| missing[*row] && text.is_valid(*row)) {
            let value = text.value(row);
            if let Err(error) = serde_json::from_str::<IgnoredAny>(value) {
                let start: String = value.chars().take(SHOWN_LEN_MAX).collect();
                return Err(invalid_json(&start, &error)
                    .hint("to get NULL for such values: CASE WHEN json_valid(x) THEN x -> 'a' END")
                    .into());
            }
        }
        Ok(found)
    }
}

/// For which rows nothing was found; None if there is something for each.
fn missing(found: &ColumnarValue) -> Result<Option<Vec<bool>>> {
    Ok(match found {
        ColumnarValue::Scalar(value) => value.is_null().then(|| vec![true]),
        ColumnarValue::Array(found) => {
            let nulls = found.logical_nulls().filter(|nulls| nulls.null_count() > 0);
            nulls.map(|nulls| nulls.iter().map(|is_valid| !is_valid).collect())
        }
    })
}
