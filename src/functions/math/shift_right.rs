//! Right shift: `x >> n` is 0 if `n` is outside the width of `x`, as in DuckDB. DataFusion would
//! shift by `n` modulo the width.
//!
//! The result has the type of `x`. DuckDB shifts in the type of `n` if that is wider, which differs
//! for a negative `x`.

use datafusion::arrow::array::{AsArray, Decimal128Array};
use datafusion::arrow::compute::{binary, cast};
use datafusion::arrow::datatypes::{DataType, Decimal128Type};
use datafusion::common::Result;
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use swath_common::error::{Error, ErrorCode};

use crate::ANY_INTEGER;

pub(crate) const NAME: &str = "swath_shift_right";

pub(crate) fn function() -> ScalarUDF {
    ScalarUDF::new_from_impl(ShiftRight(Signature::any(2, Volatility::Immutable)))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct ShiftRight(Signature);

impl ScalarUDFImpl for ShiftRight {
    fn name(&self) -> &str {
        NAME
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn return_type(&self, given: &[DataType]) -> Result<DataType> {
        if !given.iter().all(|given| given.is_integer() || given.is_null()) {
            return Err(Error::sql("`>>` requires integer arguments")
                .with_code(ErrorCode::DatatypeMismatch)
                .hint("add a cast: x::BIGINT >> 2")
                .into());
        }
        Ok(if given[0].is_null() { DataType::Int64 } else { given[0].clone() })
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let bits = 0..8 * args.return_type().primitive_width().unwrap_or(0) as i128;
        let wide =
            |idx: usize| args.args[idx].cast_to(&ANY_INTEGER, None)?.into_array(args.number_rows);
        let shifted: Decimal128Array = binary(
            wide(0)?.as_primitive::<Decimal128Type>(),
            wide(1)?.as_primitive::<Decimal128Type>(),
            |number, count| if bits.contains(&count) { number >> count } else { 0 },
        )?;
        Ok(ColumnarValue::Array(cast(&shifted.with_data_type(ANY_INTEGER), args.return_type())?))
    }
}
