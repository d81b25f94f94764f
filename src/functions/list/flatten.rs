//! `flatten`, which skips NULL lists. DataFusion keeps an untyped NULL, and the elements that Arrow
//! lets a NULL list have.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ListArray, NullArray, make_array};
use datafusion::arrow::buffer::OffsetBuffer;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::functions_nested::flatten::flatten_udf;
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
};

use super::append::empty_null_lists;

/// `flatten`, under the name of the one it replaces.
pub(crate) fn function() -> ScalarUDF {
    ScalarUDF::new_from_impl(Flatten { inner: flatten_udf() })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Flatten {
    inner: Arc<ScalarUDF>,
}

impl ScalarUDFImpl for Flatten {
    as_inner! {
        fn name(&self) -> &str;
        fn signature(&self) -> &Signature;
        fn return_type(&self, types: &[DataType]) -> Result<DataType>;
    }

    fn invoke_with_args(&self, mut args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let lists = args.args[0].to_array(args.number_rows)?.to_data();
        if let [inner] = lists.child_data()
            && inner.data_type().is_list()
            && inner.null_count() > 0
        {
            let inner = empty_null_lists(&make_array(inner.clone()))?;
            let data_type = match lists.data_type() {
                DataType::LargeList(_) => DataType::new_large_list(inner.data_type().clone(), true),
                _ => DataType::new_list(inner.data_type().clone(), true),
            };
            let lists = lists.into_builder().data_type(data_type);
            let lists = lists.child_data(vec![inner.to_data()]).build()?;
            args.args[0] = ColumnarValue::Array(make_array(lists));
        }
        let item = match args.args[0].data_type() {
            DataType::List(item) if item.data_type().is_null() => item,
            _ => return self.inner.invoke_with_args(args),
        };
        let lists = args.args[0].to_array(args.number_rows)?;
        let (offsets, nulls) = (OffsetBuffer::new_zeroed(lists.len()), lists.nulls().cloned());
        let empty = ListArray::try_new(item, offsets, Arc::new(NullArray::new(0)), nulls)?;
        Ok(ColumnarValue::Array(Arc::new(empty)))
    }
}
