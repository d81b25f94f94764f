//! The bytes that a copy of some rows needs. Arrow's own sizes count whole buffers, which slices
//! and string views share.

use std::ops::Range;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, OffsetSizeTrait};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::ScalarValue;
use datafusion::logical_expr::ColumnarValue;

pub const VIEW_BYTES: usize = 16;

/// What happens to the bytes that string views refer to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Views {
    Shared,
    Copied,
}

/// A constant counts once for each row.
pub(super) fn value_bytes(value: &ColumnarValue, row_count: usize, views: Views) -> usize {
    match value {
        ColumnarValue::Array(array) => array_bytes(array.as_ref(), views),
        ColumnarValue::Scalar(value) => scalar_bytes(value, views).saturating_mul(row_count),
    }
}

pub fn scalar_bytes(value: &ScalarValue, views: Views) -> usize {
    use ScalarValue as S;
    match value {
        S::Utf8View(_) | S::BinaryView(_) if views == Views::Shared => VIEW_BYTES,
        S::Utf8(Some(text)) | S::LargeUtf8(Some(text)) | S::Utf8View(Some(text)) => text.len(),
        S::Binary(Some(blob)) | S::LargeBinary(Some(blob)) | S::BinaryView(Some(blob)) => {
            blob.len()
        }
        S::List(list) => array_bytes(list.as_ref(), views),
        S::LargeList(list) => array_bytes(list.as_ref(), views),
        S::FixedSizeList(list) => array_bytes(list.as_ref(), views),
        S::Map(map) => array_bytes(map.as_ref(), views),
        S::Struct(fields) => array_bytes(fields.as_ref(), views),
        other => other.data_type().primitive_width().unwrap_or(1),
    }
}

pub fn array_bytes(array: &dyn Array, views: Views) -> usize {
    range_bytes(array, 0..array.len(), views)
}

/// The size of the largest value, with shared views.
pub fn largest_value_bytes(array: &datafusion::arrow::array::ArrayRef) -> usize {
    let (array, bound) = (array.as_ref(), row_max_bytes(array.as_ref()));
    let sizes = (0..array.len()).map(|row| range_bytes(array, row..row + 1, Views::Shared));
    // No fixed-width value is larger.
    if bound <= size_of::<[u128; 2]>() { bound } else { sizes.max().unwrap_or(0) }
}

/// A quick upper bound for the size of any one row, with shared views.
pub(super) fn row_max_bytes(array: &dyn Array) -> usize {
    match array.data_type() {
        DataType::Utf8View | DataType::BinaryView => VIEW_BYTES,
        other => other.primitive_width().unwrap_or_else(|| array_bytes(array, Views::Shared)),
    }
}

pub(super) fn range_bytes(array: &dyn Array, rows: Range<usize>, views: Views) -> usize {
    // The low 32 bits of a view are its length.
    let lengths = |all: &[u128]| all.iter().map(|view| *view as u32 as usize).sum::<usize>();
    match array.data_type() {
        DataType::Utf8View | DataType::BinaryView if views == Views::Shared => {
            rows.len() * VIEW_BYTES
        }
        DataType::Utf8View => lengths(&array.as_string_view().views()[rows]),
        DataType::BinaryView => lengths(&array.as_binary_view().views()[rows]),
        DataType::Utf8 => span(array.as_string::<i32>().value_offsets(), rows).len(),
        DataType::LargeUtf8 => span(array.as_string::<i64>().value_offsets(), rows).len(),
        DataType::Binary => span(array.as_binary::<i32>().value_offsets(), rows).len(),
        DataType::LargeBinary => span(array.as_binary::<i64>().value_offsets(), rows).len(),
        DataType::Map(..) => {
            range_bytes(array.as_map().entries(), span(array.as_map().value_offsets(), rows), views)
        }
        DataType::Struct(_) => {
            let fields = array.as_struct().columns().iter();
            fields.map(|field| range_bytes(field.as_ref(), rows.clone(), views)).sum()
        }
        other => match elements(array, rows.clone()) {
            Some((values, range)) => range.len().max(range_bytes(values.as_ref(), range, views)),
            None => rows.len() * other.primitive_width().unwrap_or(1),
        },
    }
}

/// The elements of all lists, and the range of them that some rows have.
pub(crate) fn elements(array: &dyn Array, rows: Range<usize>) -> Option<(&ArrayRef, Range<usize>)> {
    if let Some(lists) = array.as_list_opt::<i32>() {
        return Some((lists.values(), span(lists.value_offsets(), rows)));
    }
    if let Some(lists) = array.as_list_opt::<i64>() {
        return Some((lists.values(), span(lists.value_offsets(), rows)));
    }
    let lists = array.as_fixed_size_list_opt()?;
    let len = lists.value_length() as usize;
    Some((lists.values(), rows.start * len..rows.end * len))
}

pub(crate) fn element_count(array: &dyn Array, rows: Range<usize>) -> usize {
    elements(array, rows).map_or(0, |(_, range)| range.len())
}

fn span<O: OffsetSizeTrait>(offsets: &[O], rows: Range<usize>) -> Range<usize> {
    offsets[rows.start].as_usize()..offsets[rows.end].as_usize()
}
