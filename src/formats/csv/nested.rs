//! Decoding of fields that hold a list, a struct or a map. Their elements are read like fields.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, StringViewArray};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use swath_common::error::Error;
use swath_common::sql_type::sql_type_name;
use swath_common::values::nested::NestedParser;

use super::decode::{ColumnBuilder, ColumnSpec};

/// Converts the fields of a column whose type is nested.
pub(super) fn decode(strings: StringViewArray, column: &ColumnSpec) -> Result<ArrayRef> {
    let parse_scalars = &|strings: StringViewArray, data_type: &DataType| -> Result<ArrayRef> {
        let (data_type, null_words) = (data_type.clone(), Some(Arc::from([])));
        let mut builder =
            ColumnBuilder::new(ColumnSpec { data_type, null_words, ..column.clone() });
        for text in &strings {
            match text {
                Some(text) => builder.push(text.as_bytes(), true).map_err(|_| {
                    Error::invalid_cast(text, &sql_type_name(&builder.spec().data_type))
                })?,
                None => builder.push_null(),
            }
        }
        Ok(builder.finish()?)
    };
    NestedParser { is_try: false, parse_scalars }.parse(strings, &column.data_type)
}
