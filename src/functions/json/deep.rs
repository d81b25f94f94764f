//! Documents that are too deep for the parser of `datafusion-functions-json`. It finds nothing in
//! or after a deep value, and returns NULL as it does for a missing key. Repeating the search
//! without the deep values tells the two apart.

use std::sync::Arc;

use datafusion::arrow::datatypes::Field;
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs, ScalarUDF};

use super::value::too_deep;

/// Limit (Functions): Nesting depth of a document in the JSON operators
const DEPTH_MAX: usize = 200;

/// Fails if the depth of a document hides the value that `function` looks for. `path` has the
/// other arguments of the function, and `row` is the position of the document in them.
pub(super) fn check_reachable(
    function: &ScalarUDF,
    document: &str,
    path: &[ColumnarValue],
    row: usize,
) -> Result<()> {
    let Some(shallow) = empty_deep_values(document) else { return Ok(()) };
    let step = |step: &ColumnarValue| match step {
        ColumnarValue::Scalar(step) => Ok(step.clone()),
        ColumnarValue::Array(steps) => ScalarValue::try_from_array(steps, row),
    };
    let path = path.iter().map(step).collect::<Result<Vec<_>>>()?;
    // A longer path would end in a value that was emptied.
    let may_exist = path.len() + 1 >= DEPTH_MAX || finds(function, &shallow, &path)?;
    if may_exist && !finds(function, document, &path)? {
        return Err(too_deep("a JSON document", DEPTH_MAX).into());
    }
    Ok(())
}

fn finds(function: &ScalarUDF, document: &str, path: &[ScalarValue]) -> Result<bool> {
    let args = Vec::from_iter([ScalarValue::from(document)].into_iter().chain(path.to_vec()));
    let types = Vec::from_iter(args.iter().map(ScalarValue::data_type));
    let field = |data_type| Arc::new(Field::new("", data_type, true));
    let found = function.inner().invoke_with_args(ScalarFunctionArgs {
        args: args.into_iter().map(ColumnarValue::Scalar).collect(),
        return_field: field(function.return_type(&types)?),
        arg_fields: types.into_iter().map(field).collect(),
        number_rows: 1,
        config_options: Arc::default(),
    })?;
    Ok(found.into_array(1)?.logical_null_count() == 0)
}

/// The document without the content of its values at level [`DEPTH_MAX`], if they have any.
fn empty_deep_values(document: &str) -> Option<String> {
    let opening = || memchr::memchr2_iter(b'[', b'{', document.as_bytes());
    if document.len() <= 2 * DEPTH_MAX || opening().nth(DEPTH_MAX).is_none() {
        return None;
    }
    let (mut kept, mut kept_from) = (String::new(), 0);
    let (mut depth, mut is_in_string) = (0_usize, false);
    let mut bytes = document.bytes().enumerate();
    while let Some((at, byte)) = bytes.next() {
        match byte {
            b'\\' => _ = bytes.next(),
            b'"' => is_in_string = !is_in_string,
            b'[' | b'{' if !is_in_string => {
                depth += 1;
                if depth == DEPTH_MAX {
                    kept.push_str(&document[kept_from..=at]);
                }
            }
            b']' | b'}' if !is_in_string => {
                if depth == DEPTH_MAX {
                    kept_from = at;
                }
                depth = depth.saturating_sub(1);
            }
            _ => {}
        }
    }
    (kept_from > 0).then(|| kept + &document[kept_from..])
}
