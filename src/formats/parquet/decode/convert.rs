//! Converts decoded values to the type of a nested field, where strings have offsets, not views.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, StringArray, StringViewArray};
use datafusion::arrow::buffer::{Buffer, OffsetBuffer};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::DataType;
use datafusion::arrow::error::ArrowError;
use swath_common::string_view::INLINE_LEN_MAX;

pub(super) fn convert(values: ArrayRef, to: &DataType) -> Result<ArrayRef, ArrowError> {
    match to {
        _ if values.data_type() == to => Ok(values),
        DataType::Utf8 => Ok(Arc::new(copy_strings(values.as_string_view())?)),
        // Arrow's cast panics if the offsets overflow.
        DataType::Binary => {
            total_len(values.as_binary_view().views()).and_then(|_| cast(&values, to))
        }
        _ => cast(&values, to),
    }
}

fn total_len(views: &[u128]) -> Result<usize, ArrowError> {
    let len = views.iter().fold(0_usize, |len, view| len.wrapping_add(*view as u32 as usize));
    i32::try_from(len).map(|_| len).map_err(|_| ArrowError::OffsetOverflowError(len))
}

/// Unlike Arrow's cast, this copies a short string with one store of a fixed length.
fn copy_strings(strings: &StringViewArray) -> Result<StringArray, ArrowError> {
    let mut bytes = vec![0_u8; total_len(strings.views())? + 16];
    let (mut offsets, mut end) = (vec![0_i32; strings.len() + 1], 0_usize);
    for (row, (view, offset)) in strings.views().iter().zip(&mut offsets[1..]).enumerate() {
        let (len, free) = (*view as u32 as usize, &mut bytes[end..]);
        // In an `else` branch, the compiler would merge this store into the call of `memcpy`.
        free[..16].copy_from_slice(&(*view >> 32).to_le_bytes());
        if len > INLINE_LEN_MAX {
            free[..len].copy_from_slice(strings.value(row).as_bytes());
        }
        end = end.wrapping_add(len);
        *offset = end as i32;
    }
    bytes.truncate(end);
    let offsets = OffsetBuffer::new(offsets.into());
    StringArray::try_new(offsets, Buffer::from_vec(bytes), strings.nulls().cloned())
}
