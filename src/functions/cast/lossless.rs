//! Lossless cast check: the cast of an assignment must not change a value of a file, nor any value
//! for a column whose type was only inferred.

use datafusion::arrow::array::{Array, AsArray};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::ScalarValue;
use datafusion::logical_expr::{Expr, ScalarUDF, lit};
use swath_common::error::{Detail, Error};

pub(crate) const NAME: &str = "swath_unchanged";

/// What the error suggests for storing the value unchanged.
pub enum Hint {
    /// `COPY ... (APPEND)`, which widens an inferred type.
    Append,
    /// Changing the column to the type of this name.
    WiderType(String),
}

/// Returns `is_same`, and fails where that is false. `text` is the value as a string.
pub fn call(is_same: Expr, text: Expr, column: &str, hint: Hint) -> Expr {
    let wider = match hint {
        Hint::Append => None,
        Hint::WiderType(name) => Some(name),
    };
    function().call(vec![is_same, text, lit(column), lit(ScalarValue::Utf8(wider))])
}

/// The function behind [`call`].
pub(crate) fn function() -> ScalarUDF {
    let arguments = vec![DataType::Boolean, DataType::Utf8, DataType::Utf8, DataType::Utf8];
    crate::array_udf(NAME, arguments, DataType::Boolean, |arrays| {
        let Some(row) = arrays[0].as_boolean().iter().position(|is_same| is_same == Some(false))
        else {
            return Ok(std::sync::Arc::clone(&arrays[0]));
        };
        let [text, column, wider] = [1, 2, 3].map(|idx| arrays[idx].as_string::<i32>().value(row));
        let error = Error::data(format!(
            "cannot convert {text} to the current type of column `{column}` without changing it"
        ))
        .with_detail(Detail::InvalidValue(text.trim().into()));
        Err(match arrays[3].is_null(row) {
            true => error.hint(
                "if that is intended, add a cast; to write it unchanged and widen the column, use \
                 COPY ... (APPEND)",
            ),
            false => error
                .with_detail(Detail::WiderType(column.into(), wider.into()))
                .hint("if that is intended, add a cast"),
        }
        .into())
    })
}
