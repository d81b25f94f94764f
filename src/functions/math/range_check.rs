//! Numeric range checks: a value that does not fit its type is an error.
//!
//! Without them a sum of decimals could have 39 digits and print as a different number.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, Float64Array};
use datafusion::arrow::datatypes::{
    DataType, Decimal128Type, Decimal256Type, DecimalType, Float64Type,
};
use datafusion::common::Result;
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use swath_common::error::{Error, ErrorCode};

/// Checks that a decimal has at most 38 digits, or 76 if it has 256 bits.
pub fn decimal() -> ScalarUDF {
    Bound::Decimal.function()
}

/// Rounds a DOUBLE to the nearest integer, with ties to even as in IEEE 754.
pub fn round_to_integer() -> ScalarUDF {
    Bound::Whole.function()
}

/// The identity function. It hides a cast from the optimizer rules that would remove it.
pub fn identity() -> ScalarUDF {
    Bound::Kept.function()
}

/// Looks up an internal function of this module by its name.
pub(crate) fn by_name(name: &str) -> Option<ScalarUDF> {
    let all = [Bound::Decimal, Bound::Kept, Bound::Whole];
    all.into_iter().find(|bound| bound.name() == name).map(Bound::function)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Bound {
    Decimal,
    Kept,
    Whole,
}

impl Bound {
    fn name(self) -> &'static str {
        match self {
            Bound::Decimal => "swath_decimal_38",
            Bound::Kept => "swath_kept",
            Bound::Whole => "swath_whole",
        }
    }

    fn function(self) -> ScalarUDF {
        let signature = Signature::any(1, Volatility::Immutable);
        ScalarUDF::new_from_impl(RangeCheck { bound: self, signature })
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct RangeCheck {
    bound: Bound,
    signature: Signature,
}

impl ScalarUDFImpl for RangeCheck {
    fn name(&self) -> &str {
        self.bound.name()
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, arguments: &[DataType]) -> Result<DataType> {
        Ok(match self.bound {
            Bound::Decimal | Bound::Kept => arguments[0].clone(),
            Bound::Whole => DataType::Float64,
        })
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let value = &args.args[0];
        let array = || value.to_array(args.number_rows);
        match self.bound {
            Bound::Kept => Ok(value.clone()),
            Bound::Decimal => {
                let array = array()?;
                let exceeded = match array.data_type() {
                    DataType::Decimal256(..) => find_exceeded_precision::<Decimal256Type>(&array),
                    _ => find_exceeded_precision::<Decimal128Type>(&array),
                };
                if let Some(digits) = exceeded {
                    return Err(Error::data(format!(
                        "decimal overflow: a sum or product has more than {digits} digits"
                    ))
                    .with_code(ErrorCode::NumericOutOfRange)
                    .hint("cast the operands to a smaller DECIMAL or to DOUBLE")
                    .into());
                }
                Ok(value.clone())
            }
            Bound::Whole => {
                let rounded: Float64Array =
                    array()?.as_primitive::<Float64Type>().unary(f64::round_ties_even);
                Ok(ColumnarValue::Array(Arc::new(rounded)))
            }
        }
    }
}

/// The largest precision of a type, if a value has more digits.
fn find_exceeded_precision<T: DecimalType>(array: &ArrayRef) -> Option<u8> {
    let mut values = array.as_primitive::<T>().iter().flatten();
    let fits = values.all(|value| T::is_valid_decimal_precision(value, T::MAX_PRECISION));
    (!fits).then_some(T::MAX_PRECISION)
}
