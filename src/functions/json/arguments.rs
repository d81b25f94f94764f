//! Argument handling that the JSON functions share.

use datafusion::arrow::array::{ArrayRef, AsArray, StringViewArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::logical_expr::ScalarFunctionArgs;
use swath_common::error::{Error, ErrorCode};

use crate::cast::nested_to_string;

/// Recursion over the deepest document needs less stack than this.
const STACK_LEN_BYTES: usize = if cfg!(debug_assertions) { 4 << 20 } else { 1 << 20 };

/// An argument as JSON text. A string is taken to be JSON; any other value is converted, so that
/// the structs and lists of JSON files work too.
pub(super) fn json_strings(args: &ScalarFunctionArgs, idx: usize) -> Result<StringViewArray> {
    let mut array = args.args[idx].to_array(args.number_rows)?;
    let is_text = match array.data_type() {
        DataType::Dictionary(_, values) => values.is_string(),
        other => other.is_string() || other.is_null(),
    };
    if !is_text {
        array = nested_to_string::json(&array)?;
    }
    Ok(cast(&array, &DataType::Utf8View)?.as_string_view().clone())
}

/// The values of a string array that is neither large nor a dictionary.
pub(super) fn plain_strings(array: &ArrayRef) -> Option<Vec<Option<&str>>> {
    match array.data_type() {
        DataType::Utf8View => Some(array.as_string_view().iter().collect()),
        DataType::Utf8 => Some(array.as_string::<i32>().iter().collect()),
        _ => None,
    }
}

/// Runs work that recurses over documents, whatever stack the thread has left.
pub(super) fn with_stack<T>(work: impl FnOnce() -> T) -> T {
    stacker::maybe_grow(STACK_LEN_BYTES, 2 * STACK_LEN_BYTES, work)
}

/// The error for a call with the wrong number of arguments; `syntax` reads like `f(a, b)`.
pub fn wrong_arguments(syntax: &str) -> Error {
    let name = syntax.split_once('(').map_or(syntax, |(name, _)| name);
    Error::sql(format!("`{name}` does not accept these arguments"))
        .with_code(ErrorCode::InvalidParameterValue)
        .hint(format!("usage: {syntax}"))
}
