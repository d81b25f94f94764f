//! The check that a value which is added to a folder has survived the cast to a type that was only guessed.

use datafusion::arrow::array::AsArray;
use datafusion::arrow::datatypes::DataType;
use datafusion::logical_expr::ScalarUDF;

use crate::common::error::Error;

pub(crate) const NAME: &str = "swath_unchanged";

/// Takes whether a value is the same, its text and the name of its column; gives the first, or an error where that is false.
pub(crate) fn function() -> ScalarUDF {
    let arguments = vec![DataType::Boolean, DataType::Utf8, DataType::Utf8];
    crate::functions::of_arrays(NAME, arguments, DataType::Boolean, |arrays| {
        let Some(row) = arrays[0].as_boolean().iter().position(|is_same| is_same == Some(false))
        else {
            return Ok(std::sync::Arc::clone(&arrays[0]));
        };
        let [text, column] = [1, 2].map(|idx| arrays[idx].as_string::<i32>().value(row));
        Err(Error::data(format!(
            "{text} would be changed to fit the type that `{column}` has so far"
        ))
        .hint(
            "cast it, if that is meant; COPY .. (APPEND) writes it as it is, and the column widens",
        )
        .into())
    })
}
