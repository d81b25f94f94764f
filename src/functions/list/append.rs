//! `array_append` and `array_prepend` of a NULL list. Arrow lets such a list keep elements, as the
//! result of `nullif` does, and DataFusion would copy them.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, UInt64Array};
use datafusion::arrow::compute::{cast, take};
use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::common::Result;
use datafusion::functions_nested::concat::{array_append_udf, array_prepend_udf};
use datafusion::logical_expr::{
    ColumnarValue, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
};

/// The functions, under the names of those that they replace.
pub(crate) fn functions() -> [ScalarUDF; 2] {
    [(array_append_udf(), 0), (array_prepend_udf(), 1)]
        .map(|(inner, list_position)| ScalarUDF::new_from_impl(Append { inner, list_position }))
}

/// The same lists, of which those that are NULL have no elements.
pub(super) fn empty_null_lists(lists: &ArrayRef) -> Result<ArrayRef> {
    if lists.null_count() == 0 {
        return Ok(Arc::clone(lists));
    }
    let rows = UInt64Array::new((0..lists.len() as u64).collect(), lists.nulls().cloned());
    let lists = match lists.data_type() {
        DataType::FixedSizeList(item, _) => cast(lists, &DataType::List(Arc::clone(item)))?,
        _ => Arc::clone(lists),
    };
    Ok(take(&lists, &rows, None)?)
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Append {
    inner: Arc<ScalarUDF>,
    list_position: usize,
}

impl ScalarUDFImpl for Append {
    as_inner! {
        fn name(&self) -> &str;
        fn aliases(&self) -> &[String];
        fn signature(&self) -> &Signature;
        fn return_type(&self, types: &[DataType]) -> Result<DataType>;
        fn return_field_from_args(&self, args: ReturnFieldArgs<'_>) -> Result<FieldRef>;
    }

    fn invoke_with_args(&self, mut args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let lists = args.args[self.list_position].to_array(args.number_rows)?;
        args.args[self.list_position] = ColumnarValue::Array(empty_null_lists(&lists)?);
        self.inner.invoke_with_args(args)
    }
}
