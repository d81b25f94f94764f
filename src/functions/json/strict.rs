//! Strict JSON extraction: extracting from a string that is not valid JSON is an error.
//!
//! The functions of `datafusion-functions-json` return NULL in that case, as they do for a missing
//! key, so the strings whose result is NULL are validated. They also stop at the value that they
//! find, so the other strings are checked for truncation.

use datafusion::arrow::array::{Array, ArrayRef, AsArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::{DFSchema, Result};
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::{
    ColumnarValue, Documentation, Expr, ExprSchemable, ScalarFunctionArgs, ScalarUDF,
    ScalarUDFImpl, Signature,
};
use datafusion::prelude::SessionContext;
use serde::de::IgnoredAny;

use super::truncation::is_truncated;
use super::value::too_deep;
use super::{children, index};
use crate::functions::cast::table::decoded;
use crate::functions::errors::invalid_json;
use crate::functions::polymorphic_function::polymorphic_udf;

/// Returns its argument, unless that is a truncated document.
pub(crate) const COMPLETE: &str = "swath_complete_json";

/// How many characters of a document an error shows.
const SHOWN_LEN_MAX: usize = 60;
/// The parser of `datafusion-functions-json` finds nothing in or after a deeper value.
const DEPTH_MAX: usize = 200;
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

/// Replaces the functions in a context by their strict versions.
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
        let (documents, row_count) = (args.args.first().cloned(), args.number_rows);
        let found = self.inner.invoke_with_args(args)?;
        if let Some(documents) =
            documents.filter(|documents| decoded(&documents.data_type()).is_string())
        {
            let nulls = found.to_array(row_count)?.logical_nulls();
            let is_missing = |row| nulls.as_ref().is_some_and(|nulls| nulls.is_null(row));
            check_documents(&documents.to_array(row_count)?, is_missing)?;
        }
        Ok(found)
    }
}

/// Makes `json_get` or `json_get_array` reject a truncated document. Other invalid JSON gives NULL
/// there, and the rewrites of their crate would not recognize a wrapper.
pub(crate) fn reject_truncated(document: &mut Expr, schema: &DFSchema) {
    if document.get_type(schema).is_ok_and(|data_type| decoded(&data_type).is_string()) {
        *document = complete().call(vec![std::mem::take(document)]);
    }
}

pub(crate) fn complete() -> ScalarUDF {
    polymorphic_udf(
        &[COMPLETE],
        &[1],
        |_, types| Ok(types[0].clone()),
        |call| {
            let documents = call.array(0)?;
            check_documents(&documents, |_| false)?;
            Ok(documents)
        },
    )
}

/// Fails if a document is truncated, or is invalid or too deep in a row that `needs_validation`.
fn check_documents(documents: &ArrayRef, needs_validation: impl Fn(usize) -> bool) -> Result<()> {
    let documents = cast(documents, &DataType::Utf8View)?;
    for (row, text) in documents.as_string_view().iter().enumerate() {
        let Some(text) = text.filter(|text| needs_validation(row) || is_truncated(text)) else {
            continue;
        };
        if let Err(error) = serde_json::from_str::<IgnoredAny>(text) {
            let start: String = text.chars().take(SHOWN_LEN_MAX).collect();
            return Err(invalid_json(&start, &error)
                .hint("to get NULL for such values: CASE WHEN json_valid(x) THEN x -> 'a' END")
                .into());
        }
        if text.len() > 2 * DEPTH_MAX && depth(text) > DEPTH_MAX {
            return Err(too_deep("a JSON document", DEPTH_MAX).into());
        }
    }
    Ok(())
}

/// The number of levels of a valid document.
fn depth(document: &str) -> usize {
    let (mut depth, mut deepest, mut is_in_string) = (0, 0, false);
    let mut bytes = document.bytes();
    while let Some(byte) = bytes.next() {
        match byte {
            b'\\' => _ = bytes.next(),
            b'"' => is_in_string = !is_in_string,
            b'[' | b'{' if !is_in_string => depth += 1,
            b']' | b'}' if !is_in_string => depth -= 1,
            _ => {}
        }
        deepest = deepest.max(depth);
    }
    deepest
}
