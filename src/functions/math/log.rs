//! `log([base,] x)` as a quotient of base-10 logarithms, as in DuckDB. DataFusion divides natural
//! logarithms, which is not exact for the powers of ten. Its claim that the result keeps the order
//! of `x` is not passed on, since a base below 1 reverses it.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, Float64Array};
use datafusion::arrow::compute::{binary, cast};
use datafusion::arrow::datatypes::{DataType, Float64Type};
use datafusion::common::{Result, internal_err};
use datafusion::functions::math::log::LogFunc;
use datafusion::logical_expr::{
    ColumnarValue, Documentation, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
};

pub(crate) fn function() -> ScalarUDF {
    ScalarUDF::new_from_impl(Log { inner: LogFunc::new() })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Log {
    inner: LogFunc,
}

impl ScalarUDFImpl for Log {
    as_inner! {
        fn name(&self) -> &str;
        fn signature(&self) -> &Signature;
        fn return_type(&self, types: &[DataType]) -> Result<DataType>;
        fn is_strict(&self) -> bool;
        fn documentation(&self) -> Option<&Documentation>;
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let log10 = |values: &ColumnarValue, count: usize| -> Result<Float64Array> {
            let values = cast(&values.to_array(count)?, &DataType::Float64)?;
            Ok(values.as_primitive::<Float64Type>().unary(f64::log10))
        };
        let row_count = args.number_rows;
        let logarithms: Float64Array = match &args.args[..] {
            [x] => log10(x, row_count)?,
            [base @ ColumnarValue::Scalar(value), x] if !value.is_null() => {
                let base = log10(base, 1)?.value(0);
                log10(x, row_count)?.unary(|x| x / base)
            }
            [base, x] => {
                binary(&log10(x, row_count)?, &log10(base, row_count)?, |x, base| x / base)?
            }
            _ => return internal_err!("`log` requires one or two arguments"),
        };
        let logarithms: ArrayRef = Arc::new(logarithms);
        Ok(ColumnarValue::Array(cast(&logarithms, args.return_type())?))
    }
}
