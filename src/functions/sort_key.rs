//! Sort keys: bytes that compare as the values do, for operators that cannot compare their type.

use std::sync::Arc;

use datafusion::arrow::array::BinaryArray;
use datafusion::arrow::datatypes::DataType;
use datafusion::arrow::row::{RowConverter, SortField};
use datafusion::logical_expr::{ScalarUDF, Signature, Volatility};

pub(crate) const NAME: &str = "swath_sort_key";

/// Returns a value in Arrow's row format, or NULL for NULL.
pub(crate) fn function() -> ScalarUDF {
    let signature = Signature::any(1, Volatility::Immutable);
    super::array_function::udf_with_signature(NAME, signature, DataType::Binary, |arrays| {
        let converter = RowConverter::new(vec![SortField::new(arrays[0].data_type().clone())])?;
        let (offsets, bytes, _) =
            converter.convert_columns(arrays)?.try_into_binary()?.into_parts();
        Ok(Arc::new(BinaryArray::try_new(offsets, bytes, arrays[0].logical_nulls())?))
    })
}
