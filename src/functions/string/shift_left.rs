//! Checked left shift: `x << n` is an error if it would lose bits.

use std::sync::Arc;

use datafusion::arrow::array::Int64Array;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::common::cast::as_int64_array;
use datafusion::logical_expr::ScalarUDF;
use swath_common::error::{Error, ErrorCode};

use crate::array_udf;

/// `x << n`, or an error where bits would be lost.
pub(crate) fn shift_left() -> ScalarUDF {
    array_udf("shift_left", vec![DataType::Int64; 2], DataType::Int64, |arrays| {
        let pairs = as_int64_array(&arrays[0])?.iter().zip(as_int64_array(&arrays[1])?);
        let shifted = pairs.map(|pair| {
            let Some((number, count)) = pair.0.zip(pair.1) else { return Ok(None) };
            let wide = u32::try_from(count).ok().and_then(|count| match count {
                0..64 => i64::try_from(i128::from(number) << count).ok(),
                _ => (number == 0).then_some(0),
            });
            let error = || {
                Error::data(format!("{number} << {count} is out of range for BIGINT"))
                    .with_code(ErrorCode::NumericOutOfRange)
            };
            wide.map(Some).ok_or_else(error)
        });
        Ok(Arc::new(shifted.collect::<Result<Int64Array, Error>>()?))
    })
}
