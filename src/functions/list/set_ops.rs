//! `array_has_all`, `array_has_any` and `array_intersect` with SQL's rules for NULL: a NULL element
//! is not a value of its list, and a NULL list gives NULL.
//!
//! DataFusion matches NULL elements with each other, and overlooks a NULL list if no list in the
//! batch has an element. It also compares all pairs of elements, so long lists are hashed here.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, GenericListArray, OffsetSizeTrait,
};
use datafusion::arrow::buffer::OffsetBuffer;
use datafusion::arrow::compute::{filter, is_null, nullif};
use datafusion::arrow::datatypes::DataType;
use datafusion::arrow::row::{RowConverter, SortField};
use datafusion::common::{Result, ScalarValue};
use datafusion::functions_nested::array_has::{array_has_all_udf, array_has_any_udf};
use datafusion::functions_nested::set_ops::array_intersect_udf;
use datafusion::logical_expr::{
    ColumnarValue, Documentation, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
};

use crate::bounds::Bounds;
use crate::bounds::size::{element_count, elements};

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
        let mut result = match self.search_long_lists(&args)? {
            Some(found) => ColumnarValue::Array(Arc::new(found)),
            None => self.inner.invoke_with_args(args)?,
        };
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

impl SkipNullElements {
    /// The result of `array_has_all` or `array_has_any`, if hashing is the faster way to it.
    fn search_long_lists(&self, args: &ScalarFunctionArgs) -> Result<Option<BooleanArray>> {
        const SHORT_LEN_MAX: usize = 512;
        let has_long = |lists: &ArrayRef| {
            let is_long = |rows| element_count(lists.as_ref(), rows) > SHORT_LEN_MAX;
            is_long(0..lists.len()) && (0..lists.len()).any(|row| is_long(row..row + 1))
        };
        let (all, wanted) = (args.args[0].to_array(1)?, args.args[1].to_array(1)?);
        let needs_all = self.inner == array_has_all_udf();
        // DataFusion hashes a constant for `array_has_any`.
        let has_constant = args.args.iter().any(|arg| matches!(arg, ColumnarValue::Scalar(_)));
        let is_quadratic = needs_all || (self.inner == array_has_any_udf() && !has_constant);
        if !(is_quadratic && has_long(&wanted) && has_long(&all)) {
            return Ok(None);
        }
        let mut found = Vec::new();
        for row in 0..args.number_rows {
            Bounds::from_options(&args.config_options).check_running()?;
            let list = |lists: &ArrayRef| {
                let at = row.min(lists.len() - 1);
                elements(lists.as_ref(), at..at + 1)
                    .map(|(values, range)| values.slice(range.start, range.len()))
            };
            let Some((all, wanted)) = list(&all).zip(list(&wanted)) else { return Ok(None) };
            let converter = RowConverter::new(vec![SortField::new(all.data_type().clone())])?;
            let (all, wanted) =
                (converter.convert_columns(&[all])?, converter.convert_columns(&[wanted])?);
            let all: HashSet<&[u8]> = all.iter().map(|element| element.data()).collect();
            let count = wanted.iter().filter(|element| all.contains(element.data())).count();
            found.push(if needs_all { count == wanted.num_rows() } else { count > 0 });
        }
        Ok(Some(found.into()))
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
