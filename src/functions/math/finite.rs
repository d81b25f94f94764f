//! `isfinite` and `isinf`, for numbers, dates and timestamps.
//!
//! An infinite date or timestamp can only come from a file: DuckDB writes it as the largest integer
//! of its type, or the negation of that.

use std::sync::Arc;

use datafusion::arrow::array::{Array, AsArray, BooleanArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Float64Type, Int64Type};
use datafusion::common::Result;
use datafusion::common::types::logical_date;
use datafusion::logical_expr::{
    Coercion, ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    TypeSignature, TypeSignatureClass, Volatility,
};

pub(crate) fn isfinite() -> ScalarUDF {
    FiniteTest { signature: signature(), wants_finite: true }.into()
}

pub(crate) fn isinf() -> ScalarUDF {
    FiniteTest { signature: signature(), wants_finite: false }.into()
}

fn signature() -> Signature {
    let classes = [
        TypeSignatureClass::Numeric,
        TypeSignatureClass::Timestamp,
        TypeSignatureClass::Native(logical_date()),
    ];
    let forms = classes.map(|class| TypeSignature::Coercible(vec![Coercion::new_exact(class)]));
    Signature::one_of(forms.into(), Volatility::Immutable)
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct FiniteTest {
    signature: Signature,
    wants_finite: bool,
}

impl FiniteTest {
    fn test_values(&self, values: &dyn Array) -> Result<BooleanArray> {
        let infinity = match values.data_type() {
            DataType::Dictionary(_, value_type) => {
                return self.test_values(cast(values, value_type)?.as_ref());
            }
            DataType::Date32 => i64::from(i32::MAX),
            DataType::Date64 | DataType::Timestamp(..) => i64::MAX,
            _ => {
                let numbers = cast(values, &DataType::Float64)?;
                let test = |number: f64| {
                    if self.wants_finite { number.is_finite() } else { number.is_infinite() }
                };
                return Ok(BooleanArray::from_unary(numbers.as_primitive::<Float64Type>(), test));
            }
        };
        let times = cast(values, &DataType::Int64)?;
        let test = |time: i64| (time.saturating_abs() < infinity) == self.wants_finite;
        Ok(BooleanArray::from_unary(times.as_primitive::<Int64Type>(), test))
    }
}

impl ScalarUDFImpl for FiniteTest {
    fn name(&self) -> &str {
        if self.wants_finite { "isfinite" } else { "isinf" }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::Boolean)
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let values = args.args[0].to_array(args.number_rows)?;
        Ok(ColumnarValue::Array(Arc::new(self.test_values(values.as_ref())?)))
    }
}
