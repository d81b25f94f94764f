//! The check of `n` in `max(x, n)` and similar macros. They slice a list, where a negative bound
//! would count from the end.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::cast::as_int64_array;
use datafusion::logical_expr::ScalarUDF;
use swath_common::error::{Error, ErrorCode};

use crate::array_udf;

/// `swath_top_count(n)`: its argument, or an error if that is NULL or negative.
pub(crate) fn function() -> ScalarUDF {
    array_udf("swath_top_count", vec![DataType::Int64], DataType::Int64, |arrays| {
        let mut counts = as_int64_array(&arrays[0])?.iter();
        let Some(invalid) = counts.find(|count| count.is_none_or(|count| count < 0)) else {
            return Ok(Arc::clone(&arrays[0]));
        };
        let found = invalid.map_or("NULL".to_string(), |count| count.to_string());
        Err(Error::sql(format!("the number of values to return must be 0 or more, got {found}"))
            .with_code(ErrorCode::InvalidParameterValue)
            .hint("for the three largest values: max(x, 3)")
            .into())
    })
}
