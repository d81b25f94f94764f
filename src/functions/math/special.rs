//! Math functions that DataFusion does not have: the gamma function, binomial coefficients, and
//! functions of the floating-point representation.

use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, AsArray, BooleanArray, Decimal128Array, Float32Array, Float64Array,
};
use datafusion::arrow::compute::binary;
use datafusion::arrow::datatypes::DataType::{self, Float32, Float64, Int64};
use datafusion::arrow::datatypes::{Float32Type, Float64Type, i256};
use datafusion::common::cast::{as_float64_array, as_int64_array};
use datafusion::common::{Result, plan_err};
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use swath_common::error::{Error, ErrorCode};

use crate::array_udf;

const HUGEINT: DataType = DataType::Decimal128(38, 0);

/// The functions of this module.
pub(crate) fn functions() -> Vec<ScalarUDF> {
    vec![
        double_function("gamma", libm::tgamma),
        double_function("lgamma", libm::lgamma),
        double_function("even", |x| {
            let whole = x.abs().ceil();
            (if whole % 2.0 == 1.0 { whole + 1.0 } else { whole }).copysign(x)
        }),
        array_udf("signbit", vec![Float64], DataType::Boolean, |arrays| {
            let numbers = as_float64_array(&arrays[0])?;
            Ok(Arc::new(BooleanArray::from_unary(numbers, f64::is_sign_negative)))
        }),
        array_udf("binom", vec![Int64, Int64], HUGEINT, |arrays| {
            let pairs = as_int64_array(&arrays[0])?.iter().zip(as_int64_array(&arrays[1])?);
            let counts = pairs.map(|(n, k)| n.zip(k).map(|(n, k)| binomial(n, k)).transpose());
            let counts = counts.collect::<Result<Decimal128Array, Error>>()?;
            Ok(Arc::new(counts.with_data_type(HUGEINT)))
        }),
        ScalarUDF::new_from_impl(NextAfter {
            signature: Signature::user_defined(Volatility::Immutable),
        }),
    ]
}

fn double_function(name: &str, work: fn(f64) -> f64) -> ScalarUDF {
    array_udf(name, vec![Float64], Float64, move |arrays| {
        Ok(Arc::new(as_float64_array(&arrays[0])?.unary::<_, Float64Type>(work)))
    })
}

fn binomial(n: i64, k: i64) -> Result<i128, Error> {
    if n < 0 || k < 0 {
        return Err(Error::data(format!("`binom` is undefined for negative numbers: {n}, {k}"))
            .with_code(ErrorCode::InvalidParameterValue));
    }
    let wide = |number: i64| i256::from_i128(number.into());
    let mut count = i128::from(k <= n);
    // The count grows at least exponentially, so an overflow ends a long loop early.
    for step in 0..k.min(n - k) {
        let next = (i256::from_i128(count) * wide(n - step) / wide(step + 1)).to_i128();
        count = next.filter(|next| *next < 10_i128.pow(38)).ok_or_else(|| {
            Error::data(format!("binom({n}, {k}) has more than 38 digits"))
                .with_code(ErrorCode::NumericOutOfRange)
                .hint("its logarithm is lgamma(n + 1) - lgamma(k + 1) - lgamma(n - k + 1)")
        })?;
    }
    Ok(count)
}

/// `nextafter(x, toward)`, whose step depends on the precision of the arguments.
#[derive(Debug, PartialEq, Eq, Hash)]
struct NextAfter {
    signature: Signature,
}

impl ScalarUDFImpl for NextAfter {
    fn name(&self) -> &str {
        "nextafter"
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        match types {
            [Float32, toward] if *toward != Float64 => Ok(vec![Float32; 2]),
            [_, _] => Ok(vec![Float64; 2]),
            _ => plan_err!("`nextafter` requires two arguments"),
        }
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        Ok(types[0].clone())
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let arrays = ColumnarValue::values_to_arrays(&args.args)?;
        let next: ArrayRef = if *args.return_type() == Float32 {
            let [from, toward] = [0, 1].map(|idx| arrays[idx].as_primitive::<Float32Type>());
            let next: Float32Array = binary(from, toward, libm::nextafterf)?;
            Arc::new(next)
        } else {
            let [from, toward] = [0, 1].map(|idx| arrays[idx].as_primitive::<Float64Type>());
            let next: Float64Array = binary(from, toward, libm::nextafter)?;
            Arc::new(next)
        };
        Ok(ColumnarValue::Array(next))
    }
}
