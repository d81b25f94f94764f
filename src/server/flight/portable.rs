//! Conversion of results to the Arrow types that every client can read.
//!
//! String and binary views become plain strings and binary values, and dictionaries their values.

use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray, RecordBatch, RecordBatchOptions, StringArray, StringViewArray,
};
use arrow::buffer::OffsetBuffer;
use arrow::compute::{CastOptions, cast_with_options};
use arrow::datatypes::{DataType, Field, FieldRef, SchemaRef};
use arrow::error::ArrowError;

use crate::error::Result;

/// Replaces views and dictionaries. A slice of those would also be sent with all of its buffers.
pub(super) fn portable_field(field: &Field) -> Field {
    fn portable(data_type: &DataType) -> DataType {
        let child = |field: &FieldRef| Arc::new(portable_field(field));
        match data_type {
            DataType::Utf8View => DataType::Utf8,
            DataType::BinaryView => DataType::Binary,
            DataType::Dictionary(_, values) => portable(values),
            DataType::List(item) | DataType::ListView(item) => DataType::List(child(item)),
            DataType::LargeList(item) | DataType::LargeListView(item) => {
                DataType::LargeList(child(item))
            }
            DataType::FixedSizeList(item, len) => DataType::FixedSizeList(child(item), *len),
            DataType::Struct(fields) => DataType::Struct(fields.iter().map(child).collect()),
            DataType::Map(entries, is_sorted) => DataType::Map(child(entries), *is_sorted),
            other => other.clone(),
        }
    }
    field.clone().with_data_type(portable(field.data_type()))
}

pub(super) fn convert(batch: &RecordBatch, schema: &SchemaRef) -> Result<RecordBatch> {
    let strict = CastOptions { safe: false, ..CastOptions::default() };
    let columns = batch.columns().iter().zip(schema.fields());
    let columns = columns.map(|(column, field)| match column.as_string_view_opt() {
        Some(views) => copy_strings(views).map(|strings| Arc::new(strings) as ArrayRef),
        None => cast_with_options(column, field.data_type(), &strict),
    });
    let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
    Ok(RecordBatch::try_new_with_options(
        Arc::clone(schema),
        columns.collect::<Result<_, _>>()?,
        &options,
    )?)
}

/// Faster than Arrow's cast for short strings, which are copied from their views without a call.
fn copy_strings(strings: &StringViewArray) -> Result<StringArray, ArrowError> {
    const INLINE_BYTES: usize = 12;
    let len_of = |view: &u128| *view as u32 as usize;
    let total: usize = strings.views().iter().map(len_of).sum();
    i32::try_from(total).map_err(|_| ArrowError::OffsetOverflowError(total))?;
    let (mut values, mut end) = (vec![0; total + INLINE_BYTES], 0);
    let ends = strings.views().iter().enumerate().map(|(row, view)| {
        match len_of(view) {
            // The next string overwrites the excess.
            ..=INLINE_BYTES => {
                values[end..end + INLINE_BYTES].copy_from_slice(&view.to_le_bytes()[4..])
            }
            len => values[end..end + len].copy_from_slice(strings.value(row).as_bytes()),
        }
        end += len_of(view);
        end as i32
    });
    let offsets = OffsetBuffer::new(std::iter::once(0).chain(ends).collect());
    values.truncate(total);
    StringArray::try_new(offsets, values.into(), strings.nulls().cloned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strings_are_copied_whole() {
        let strings: Vec<_> = (0..40)
            .map(|len| (len % 7 != 3).then(|| "é".repeat(len / 2) + &"x".repeat(len % 2)))
            .collect();
        let views: StringViewArray = strings.iter().cloned().collect();
        let copied = copy_strings(&views.slice(1, 38)).expect("valid strings");
        assert_eq!(copied, strings[1..39].iter().cloned().collect::<StringArray>());
    }
}
