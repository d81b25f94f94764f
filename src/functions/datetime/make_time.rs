//! `make_time` with fractional seconds. Calls with integers are left to DataFusion's function.

use std::sync::Arc;

use datafusion::arrow::array::Time64MicrosecondArray;
use datafusion::arrow::datatypes::{DataType, TimeUnit};
use datafusion::common::Result;
use datafusion::common::cast::{as_float64_array, as_int32_array};
use datafusion::common::types::{NativeType, logical_float64};
use datafusion::functions::datetime::make_time::MakeTimeFunc;
use datafusion::logical_expr::{
    Coercion, ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    TypeSignature, TypeSignatureClass, Volatility,
};
use swath_common::error::{Error, ErrorCode};

use super::MICROS_PER_DAY;

/// `make_time`, under the name of the one it replaces.
pub(crate) fn make_time() -> ScalarUDF {
    let inner = MakeTimeFunc::new();
    let integers = inner.signature().type_signature.clone();
    let mut fractional = integers.clone();
    if let TypeSignature::Coercible(parts) = &mut fractional {
        let sources = vec![TypeSignatureClass::Float, TypeSignatureClass::Decimal];
        let double = TypeSignatureClass::Native(logical_float64());
        parts[2] = Coercion::new_implicit(double, sources, NativeType::Float64);
    }
    let signature = Signature::one_of(vec![integers, fractional], Volatility::Immutable);
    ScalarUDF::new_from_impl(MakeTime { inner, signature })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct MakeTime {
    inner: MakeTimeFunc,
    signature: Signature,
}

impl ScalarUDFImpl for MakeTime {
    as_inner! {
        fn name(&self) -> &str;
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        match types {
            [_, _, DataType::Float64] => Ok(DataType::Time64(TimeUnit::Microsecond)),
            _ => self.inner.return_type(types),
        }
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        if args.args[2].data_type() != DataType::Float64 {
            return self.inner.invoke_with_args(args);
        }
        let arrays = ColumnarValue::values_to_arrays(&args.args)?;
        let (hours, minutes) = (as_int32_array(&arrays[0])?, as_int32_array(&arrays[1])?);
        let rows = hours.iter().zip(minutes.iter()).zip(as_float64_array(&arrays[2])?.iter());
        let times = rows.map(|row| match row {
            ((Some(hour), Some(minute)), Some(second)) => to_micros(hour, minute, second).map(Some),
            _ => Ok(None),
        });
        Ok(ColumnarValue::Array(Arc::new(times.collect::<Result<Time64MicrosecondArray>>()?)))
    }
}

/// The time since midnight, to the nearest microsecond of the same day.
fn to_micros(hour: i32, minute: i32, second: f64) -> Result<i64> {
    if !((0..24).contains(&hour) && (0..60).contains(&minute) && (0.0..60.0).contains(&second)) {
        let error = Error::data(format!("time {hour}:{minute}:{second} is out of range"));
        return Err(error.with_code(ErrorCode::DatetimeOverflow).into());
    }
    let micros = i64::from(hour * 60 + minute) * 60_000_000 + (second * 1e6).round() as i64;
    Ok(micros.min(MICROS_PER_DAY - 1))
}
