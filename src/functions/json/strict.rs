//! Strict JSON extraction: extracting from a string that is not valid JSON is an error.
//!
//! The functions of `datafusion-functions-json` return NULL in that case, as they do for a missing
//! key, and stop at the value that they find. So their documents are validated here.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result, ScalarValue};
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::expr_rewriter::FunctionRewrite;
use datafusion::logical_expr::{
    ColumnarValue, Documentation, Expr, ExprSchemable, ScalarFunctionArgs, ScalarUDF,
    ScalarUDFImpl, Signature, lit,
};
use datafusion::prelude::SessionContext;
use datafusion_functions_json::udfs::{json_get_array_udf, json_get_udf};
use serde::de::IgnoredAny;

use super::deep::check_reachable;
use super::{children, index, scan};
use crate::cast::table::decoded;
use crate::errors::invalid_json;
use crate::polymorphic_function::polymorphic_udf;

/// Returns its first argument, unless that is an invalid or too deep document.
pub(crate) const COMPLETE: &str = "swath_complete_json";

/// How many characters of a document an error shows.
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

/// Replaces the functions in a context by their strict versions.
pub(crate) fn register(context: &mut SessionContext) {
    for name in NAMES {
        if let Ok(inner) = context.udf(name) {
            let strict =
                ScalarUDF::new_from_impl(StrictJsonFunction { inner: inner.as_ref().clone() });
            SessionContext::register_udf(context, strict);
        }
    }
    // It only fails for a registry that takes no rewrites.
    let _ = context.register_function_rewrite(Arc::new(ExtendCheckedPath));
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
        let (given, row_count) = (args.args.clone(), args.number_rows);
        let found = self.inner.invoke_with_args(args)?;
        if let [documents, path @ ..] = &given[..]
            && decoded(&documents.data_type()).is_string()
        {
            let nulls = found.to_array(row_count)?.logical_nulls();
            check_documents(&documents.to_array(row_count)?, |text, row| {
                let is_missing = nulls.as_ref().is_some_and(|nulls| nulls.is_null(row));
                if is_missing {
                    check_syntax(text)?;
                    return check_reachable(&self.inner, text, path, row);
                }
                check_syntax(text).or_else(|error| {
                    if is_valid_with_non_finite_numbers(text) { Ok(()) } else { Err(error) }
                })
            })?;
        }
        Ok(found)
    }
}

/// Makes `json_get` or `json_get_array` reject a document that is invalid or too deep. The rewrites
/// of their crate would not recognize a wrapper.
pub(crate) fn reject_invalid_or_too_deep(name: &str, args: &mut [Expr], schema: &DFSchema) {
    if let [document, path @ ..] = args
        && document.get_type(schema).is_ok_and(|data_type| decoded(&data_type).is_string())
    {
        let checked = [std::mem::take(document), lit(name == "json_get_array")];
        *document = complete().call(checked.into_iter().chain(path.to_vec()).collect());
    }
}

/// Runs after the rewrite that merges `json_get(json_get(j, 'a'), 'b')` into one call. The check of
/// `j` must follow the merged path, because that call does not read all of the value at `a`.
#[derive(Debug)]
struct ExtendCheckedPath;

impl FunctionRewrite for ExtendCheckedPath {
    fn name(&self) -> &'static str {
        "extend_checked_json_path"
    }

    fn rewrite(
        &self,
        mut expr: Expr,
        _: &DFSchema,
        _: &ConfigOptions,
    ) -> Result<Transformed<Expr>> {
        if let Expr::ScalarFunction(call) = &mut expr
            && let [Expr::ScalarFunction(check), path @ ..] = &mut call.args[..]
            && check.name() == COMPLETE
            && let [_, _, checked @ ..] = &check.args[..]
            && let Some(added @ [_, ..]) = path.get(checked.len()..)
        {
            check.args.extend_from_slice(added);
            return Ok(Transformed::yes(expr));
        }
        Ok(Transformed::no(expr))
    }
}

/// Its arguments are a document, whether `json_get_array` reads it, and the path.
pub(crate) fn complete() -> ScalarUDF {
    polymorphic_udf(
        &[COMPLETE],
        &[],
        |_, types| Ok(types[0].clone()),
        |call| {
            let (function, path) = match &call.args[1..] {
                [ColumnarValue::Scalar(ScalarValue::Boolean(Some(true))), path @ ..] => {
                    (json_get_array_udf(), path)
                }
                [_, path @ ..] | path @ [] => (json_get_udf(), path),
            };
            let documents = call.array(0)?;
            check_documents(&documents, |text, row| {
                check_syntax(text)?;
                check_reachable(&function, text, path, row)
            })?;
            Ok(documents)
        },
    )
}

fn check_documents(documents: &ArrayRef, check: impl Fn(&str, usize) -> Result<()>) -> Result<()> {
    let documents = cast(documents, &DataType::Utf8View)?;
    let mut rows = documents.as_string_view().iter().enumerate();
    rows.try_for_each(|(row, text)| text.map_or(Ok(()), |text| check(text, row)))
}

/// Python writes NaN and Infinity without quotes, and the reader of JSON files keeps them in its
/// JSON values. The general parser cannot skip them, but a value that it finds before them is right.
fn is_valid_with_non_finite_numbers(text: &str) -> bool {
    let words = ["NaN", "-Infinity", "Infinity"];
    scan::accepts(&words.iter().fold(text.to_string(), |text, word| text.replace(word, " null")))
}

fn check_syntax(text: &str) -> Result<()> {
    if !scan::accepts(text)
        && let Err(error) = serde_json::from_str::<IgnoredAny>(text)
    {
        let start: String = text.chars().take(SHOWN_LEN_MAX).collect();
        return Err(invalid_json(&start, &error)
            .hint("to get NULL for such values: CASE WHEN json_valid(x) THEN x -> 'a' END")
            .into());
    }
    Ok(())
}
