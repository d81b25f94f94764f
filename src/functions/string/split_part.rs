//! `split_part` with a negative position. DataFusion then searches from the end, which finds other
//! parts if the separator can overlap itself, as `00` does in `10001`.

use std::sync::Arc;

use datafusion::arrow::array::{AsArray, Int64Array, StringViewArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Int64Type};
use datafusion::common::{Result, ScalarValue};
use datafusion::functions::string;
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
};

/// `split_part`, under the name of the one it replaces.
pub(super) fn split_part() -> ScalarUDF {
    ScalarUDF::new_from_impl(SplitPart { inner: string::split_part() })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct SplitPart {
    inner: Arc<ScalarUDF>,
}

impl ScalarUDFImpl for SplitPart {
    as_inner! {
        fn name(&self) -> &str;
        fn signature(&self) -> &Signature;
        fn return_type(&self, types: &[DataType]) -> Result<DataType>;
    }

    fn invoke_with_args(&self, mut args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let is_unaffected = matches!(
            args.args[2],
            ColumnarValue::Scalar(ScalarValue::Int64(Some(0..)))
        ) || matches!(&args.args[1], ColumnarValue::Scalar(separator) if separator.try_as_str().flatten().is_none_or(|text| text.len() < 2));
        if !is_unaffected {
            let arrays = ColumnarValue::values_to_arrays(&args.args)?;
            let strings = |idx: usize| -> Result<StringViewArray> {
                Ok(cast(&arrays[idx], &DataType::Utf8View)?.as_string_view().clone())
            };
            let (values, separators) = (strings(0)?, strings(1)?);
            let rows = values.iter().zip(&separators).zip(arrays[2].as_primitive::<Int64Type>());
            let positions = rows.map(|((value, separator), position)| {
                Some(from_start(value?, separator?, position?))
            });
            args.args[2] = ColumnarValue::Array(Arc::new(positions.collect::<Int64Array>()));
        }
        self.inner.invoke_with_args(args)
    }
}

/// The position of the same part, counted from the start. One before the first part stays negative.
fn from_start(value: &str, separator: &str, position: i64) -> i64 {
    if position >= 0 || separator.is_empty() {
        return position;
    }
    Some(value.split(separator).count() as i64 + position + 1)
        .filter(|forward| *forward > 0)
        .unwrap_or(position)
}
