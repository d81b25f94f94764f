//! Rounding half to even. `round_even(x, n)` is `round(swath_break_ties(x, n), n)`, so it has the
//! result type and the overflow checks of `round`.
//!
//! `swath_break_ties` keeps the type of `x`, and truncates the exact numbers that lie halfway and
//! must be rounded toward zero. It rounds floating-point numbers completely, because `round` could
//! scale them differently and miss a tie.
//!
//! Scaling can also create a tie: `round_even(0.075::DOUBLE, 2)` is 0.08, and 0.07 in DuckDB.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, Decimal128Array, Float64Array};
use datafusion::arrow::compute::{binary, cast};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::cast::{as_decimal128_array, as_float64_array, as_int64_array};
use datafusion::common::{Result, internal_err};
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};

use crate::errors::wrong_argument_type;

/// `swath_break_ties(x, decimals)`.
pub(crate) fn break_ties() -> ScalarUDF {
    ScalarUDF::new_from_impl(BreakTies { signature: Signature::any(2, Volatility::Immutable) })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct BreakTies {
    signature: Signature,
}

impl ScalarUDFImpl for BreakTies {
    fn name(&self) -> &str {
        "swath_break_ties"
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        match &types[0] {
            DataType::Null => Ok(DataType::Float64),
            given if given.is_numeric() && !matches!(given, DataType::Decimal256(..)) => {
                Ok(given.clone())
            }
            given => Err(wrong_argument_type("round_even", "a number of up to 38 digits", given)
                .hint("add a cast: x::DOUBLE")
                .into()),
        }
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let arrays = ColumnarValue::values_to_arrays(&args.args)?;
        let places = cast(&arrays[1], &DataType::Int64)?;
        let places = as_int64_array(&places)?;
        let exact = |scale: i8| -> Result<ArrayRef> {
            let wide = DataType::Decimal128(38, scale);
            let numbers = cast(&arrays[0], &wide)?;
            let numbers: Decimal128Array =
                binary(as_decimal128_array(&numbers)?, places, |number, places| {
                    truncate_tie(number, i64::from(scale).saturating_sub(places)).unwrap_or(number)
                })?;
            Ok(Arc::new(numbers.with_data_type(wide)))
        };
        let numbers: ArrayRef = match args.return_type() {
            DataType::Decimal32(_, scale)
            | DataType::Decimal64(_, scale)
            | DataType::Decimal128(_, scale) => exact(*scale)?,
            given if given.is_integer() => exact(0)?,
            given if given.is_floating() => {
                let numbers = cast(&arrays[0], &DataType::Float64)?;
                let numbers: Float64Array =
                    binary(as_float64_array(&numbers)?, places, round_double)?;
                Arc::new(numbers)
            }
            other => return internal_err!("cannot round {other}"),
        };
        Ok(ColumnarValue::Array(cast(&numbers, args.return_type())?))
    }
}

/// Zeroes the last digits of a number if they are exactly half a unit and follow an even digit.
fn truncate_tie(number: i128, digit_count: i64) -> Option<i128> {
    let unit = 10_i128.checked_pow(u32::try_from(digit_count).ok()?)?;
    let rest = number % unit;
    (rest.abs() == unit / 2 && (number / unit) % 2 == 0).then_some(number - rest)
}

fn round_double(number: f64, places: i64) -> f64 {
    let factor = 10_f64.powf(places.unsigned_abs() as f64);
    let rounded = match places < 0 {
        true => (number / factor).round_ties_even() * factor,
        false => (number * factor).round_ties_even() / factor,
    };
    // `round` handles the numbers that scaling takes out of range.
    if rounded.is_finite() { rounded } else { number }
}
