//! Lossless cast check: a value must not be changed by the cast to a column type that was only
//! inferred, or by a load.

use datafusion::arrow::array::{Array, AsArray};
use datafusion::arrow::datatypes::DataType;
use datafusion::logical_expr::ScalarUDF;

use crate::common::error::{Detail, Error};

pub(crate) const NAME: &str = "swath_unchanged";

/// Its arguments are whether the value is unchanged, the value as a string, the name of its column,
/// and a type that would hold it: empty for an inferred type, NULL for a nested value in a load. It
/// returns the first, and fails if that is false.
pub(crate) fn function() -> ScalarUDF {
    let arguments = vec![DataType::Boolean, DataType::Utf8, DataType::Utf8, DataType::Utf8];
    crate::functions::array_udf(NAME, arguments, DataType::Boolean, |arrays| {
        let Some(row) = arrays[0].as_boolean().iter().position(|is_same| is_same == Some(false))
        else {
            return Ok(std::sync::Arc::clone(&arrays[0]));
        };
        let [text, column, wider] = [1, 2, 3].map(|idx| arrays[idx].as_string::<i32>().value(row));
        let error = Error::data(format!(
            "cannot convert {text} to the current type of column `{column}` without changing it"
        ))
        .with_detail(Detail::InvalidValue(text.trim().into()));
        Err(match wider {
            _ if arrays[3].is_null(row) => error.hint("if that is intended, add a cast"),
            "" => error.hint(
                "if that is intended, add a cast; to write it unchanged and widen the column, use \
                 COPY ... (APPEND)",
            ),
            _ => error
                .with_detail(Detail::WiderType(column.into(), wider.into()))
                .hint("if that is intended, add a cast"),
        }
        .into())
    })
}
