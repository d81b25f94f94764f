//! `array_has_all`, `array_has_any` and `array_intersect` with SQL's rules for NULL: a NULL element
//! is not a value of its list, and a NULL list gives NULL.
//!
//! DataFusion matches NULL elements with each other, and overlooks a NULL list if no list in the
//! batch has an element.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, GenericListArray, OffsetSizeTrait,
};
use datafusion::arrow::buffer::OffsetBuffer;
use datafusion::arrow::compute::{filter, is_null, nullif};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::{Result, ScalarValue};
use datafusion::functions_nested::array_has::{array_has_all_udf, array_has_any_udf};
use datafusion::functions_nested::set_ops::array_intersect_udf;
use datafusion::logical_expr::{
    ColumnarValue, Documentation, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
};

/// The three functions, under the names of those they replace.
pub(crate) fn functions() -> [ScalarUDF; 3] {
    [has_all(), wrap(array_has_any_udf()), wrap(array_intersect_udf())]
}

/// `array_has_all`, which the operators `@>` and `<@` also call.
pub(crate) fn has_all() -> ScalarUDF {
    wrap(array_has_all_udf())
}

fn wrap(inner: Arc<ScalarUDF>) -> ScalarUDF {
    ScalarUDF::new_from_impl(SkipNullElements { inner })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct SkipNullElements {
    inner: Arc<ScalarUDF>,
}

impl ScalarUDFImpl for SkipNullElements {
    as_inner! {
        fn name(&self) -> &str;
        fn aliases(&self) -> &[String];
        fn signature(&self) -> &Signature;
        fn return_type(&self, types: &[DataType]) -> Result<DataType>;
        fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>>;
        fn documentation(&self) -> Option<&Documentation>;
    }

    fn invoke_with_args(&self, mut args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let is_null_constant =
            |arg: &ColumnarValue| matches!(arg, ColumnarValue::Scalar(value) if value.is_null());
        if args.args.iter().any(|arg| is_null_constant(arg) || arg.data_type().is_null()) {
            return ScalarValue::try_from(args.return_type()).map(ColumnarValue::Scalar);
        }
        // Those of the first list then have nothing to match.
        args.args[1] = match &args.args[1] {
            ColumnarValue::Array(lists) => ColumnarValue::Array(without_null_elements(lists)?),
            ColumnarValue::Scalar(list) => {
                let list = without_null_elements(&list.to_array()?)?;
                ColumnarValue::Scalar(ScalarValue::try_from_array(&list, 0)?)
            }
        };
        let (inputs, row_count) = (args.args.clone(), args.number_rows);
        let mut result = self.inner.invoke_with_args(args)?;
        for input in inputs {
            if let ColumnarValue::Array(lists) = input
                && lists.null_count() > 0
            {
                let values = result.into_array(row_count)?;
                result = ColumnarValue::Array(nullif(&values, &is_null(&lists)?)?);
            }
        }
        Ok(result)
    }
}

fn without_null_elements(lists: &ArrayRef) -> Result<ArrayRef> {
    match lists.data_type() {
        DataType::List(_) => compact(lists.as_list::<i32>()),
        DataType::LargeList(_) => compact(lists.as_list::<i64>()),
        _ => Ok(Arc::clone(lists)),
    }
}

fn compact<O: OffsetSizeTrait>(lists: &GenericListArray<O>) -> Result<ArrayRef> {
    let Some(valid) = lists.values().logical_nulls().filter(|valid| valid.null_count() > 0) else {
        return Ok(Arc::new(lists.clone()));
    };
    let (item, offsets, values, nulls) = lists.clone().into_parts();
    let valid_between =
        |start: O, end: O| valid.inner().slice(start.as_usize(), end.as_usize() - start.as_usize());
    let lengths = offsets.windows(2).map(|ends| valid_between(ends[0], ends[1]).count_set_bits());
    let kept = BooleanArray::new(valid_between(offsets[0], offsets[lists.len()]), None);
    let values = filter(&values.slice(offsets[0].as_usize(), kept.len()), &kept)?;
    let offsets = OffsetBuffer::<O>::from_lengths(lengths);
    Ok(Arc::new(GenericListArray::try_new(item, offsets, values, nulls)?))
}
