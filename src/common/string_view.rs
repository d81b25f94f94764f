//! Construction and garbage collection of string view arrays, whose views point into buffers shared
//! with other arrays.

use std::hint::select_unpredictable;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, GenericByteViewArray, RecordBatch, RecordBatchOptions,
    StringViewArray,
};
use datafusion::arrow::buffer::{BooleanBuffer, Buffer, NullBuffer, ScalarBuffer};
use datafusion::arrow::datatypes::{BinaryViewType, ByteViewType, DataType, StringViewType};
use datafusion::arrow::error::ArrowError;

use super::overlay::overwrite;
use super::string_store::prefetch_string;

/// The longest value that a view holds itself.
pub const INLINE_LEN_MAX: usize = 12;

/// The view of a long string has the index of its buffer at this bit.
pub(crate) const BUFFER_INDEX_SHIFT: u32 = 64;

/// Builds an array without validating each value. Debug builds do validate.
///
/// # Safety
/// The arguments must be valid for [`GenericByteViewArray::try_new`].
#[expect(unsafe_code, reason = "callers have validated the values in bulk")]
pub unsafe fn array_from_valid_views<T: ByteViewType>(
    views: ScalarBuffer<u128>,
    buffers: Arc<[Buffer]>,
    nulls: Option<NullBuffer>,
) -> GenericByteViewArray<T> {
    debug_assert!(T::validate(&views, &buffers).is_ok());
    debug_assert!(nulls.as_ref().is_none_or(|nulls| nulls.len() == views.len()));
    // SAFETY: guaranteed by the caller.
    unsafe { GenericByteViewArray::new_unchecked(views, buffers, nulls) }
}

/// The strings of some layers, which share their buffers. Rows that no layer sets are empty.
#[expect(
    unsafe_code,
    reason = "validating the strings again would take longer than selecting them"
)]
pub fn overlay_strings(
    row_count: usize,
    layers: &[(&BooleanBuffer, &StringViewArray)],
    nulls: Option<NullBuffer>,
) -> Option<StringViewArray> {
    let (mut views, mut buffers) = (vec![0; row_count], Vec::<Buffer>::new());
    // Each array so far, and the index of its first buffer.
    let mut known: Vec<(&StringViewArray, usize)> = Vec::new();
    for &(rows, values) in layers {
        let earlier = known.iter().find(|(other, _)| std::ptr::eq(*other, values));
        let first = earlier.map_or(buffers.len(), |(_, first)| *first);
        if earlier.is_none() {
            buffers.extend_from_slice(values.data_buffers());
            known.push((values, first));
        }
        let shift = u128::from(u32::try_from(first).ok()?) << BUFFER_INDEX_SHIFT;
        overwrite(&mut views, rows, values.views(), |view| {
            if view as u32 as usize > INLINE_LEN_MAX { view.wrapping_add(shift) } else { view }
        });
    }
    if nulls.as_ref().is_some_and(|nulls| nulls.len() != row_count)
        || u32::try_from(buffers.len()).is_err()
    {
        return None;
    }
    // SAFETY: each view is empty or that of a valid array, whose buffers start at the index that
    // was added to it.
    Some(unsafe { array_from_valid_views(views.into(), buffers.into(), nulls) })
}

/// Moves the nth string of all parts to row `positions[n]`, and shares their buffers.
#[expect(unsafe_code, reason = "validating the strings again would take longer than moving them")]
pub fn scatter_strings(
    parts: &[&StringViewArray],
    mut positions: &[u32],
    nulls: Option<NullBuffer>,
) -> Option<StringViewArray> {
    let (mut views, mut buffers) = (vec![0_u128; positions.len()], Vec::<Buffer>::new());
    let mut first = 0;
    for part in parts {
        let (last, own) = (&buffers[first..], part.data_buffers());
        if last.len() != own.len() || !last.iter().zip(own).all(|(last, own)| last.ptr_eq(own)) {
            first = buffers.len();
            buffers.extend_from_slice(own);
        }
        let shift = u128::from(u32::try_from(first).ok()?) << BUFFER_INDEX_SHIFT;
        for (view, position) in part.views().iter().zip(positions) {
            let is_long = *view as u32 as usize > INLINE_LEN_MAX;
            views[*position as usize] = view.wrapping_add(select_unpredictable(is_long, shift, 0));
        }
        positions = positions.get(part.len()..)?;
    }
    u32::try_from(buffers.len()).ok()?;
    if nulls.as_ref().is_some_and(|nulls| nulls.len() != views.len()) {
        return None;
    }
    // SAFETY: each view is empty or that of a part, shifted to where the part's buffers start.
    Some(unsafe { array_from_valid_views(views.into(), buffers.into(), nulls) })
}

/// Starts to load the long values of a batch that was gathered from a large array of views.
pub fn prefetch_strings(array: &dyn Array) {
    let (views, buffers) = match (array.as_string_view_opt(), array.as_binary_view_opt()) {
        (Some(strings), _) => (strings.views(), strings.data_buffers()),
        (_, Some(bytes)) => (bytes.views(), bytes.data_buffers()),
        _ => return,
    };
    if !buffers.is_empty() {
        views.iter().for_each(|view| prefetch_string(buffers, *view));
    }
}

/// Copies the strings or bytes of a view array into new buffers if the current ones are more than
/// `waste_max` times as large as the bytes in use.
pub fn compact(array: &ArrayRef, waste_max: f64) -> ArrayRef {
    match array.data_type() {
        DataType::Utf8View => compact_views::<StringViewType>(array, waste_max),
        DataType::BinaryView => compact_views::<BinaryViewType>(array, waste_max),
        _ => Arc::clone(array),
    }
}

/// Copies the values of a few selected rows out of long buffers, so that an operator that keeps the
/// rows does not keep, or account for, those buffers.
pub fn release_unused_buffers(array: ArrayRef) -> ArrayRef {
    const SHARED_LEN_MAX_BYTES: usize = 64 * 1024;
    match array.get_buffer_memory_size() > SHARED_LEN_MAX_BYTES + 16 * array.len() {
        true => compact(&array, 4.0),
        false => array,
    }
}

/// Compacts the columns that use less than half of their buffers.
pub fn compact_batch(batch: &RecordBatch) -> Result<RecordBatch, ArrowError> {
    let columns = batch.columns().iter().map(|column| compact(column, 2.0)).collect();
    let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
    RecordBatch::try_new_with_options(batch.schema(), columns, &options)
}

fn compact_views<T: ByteViewType>(array: &ArrayRef, waste_max: f64) -> ArrayRef {
    let values = array.as_byte_view::<T>();
    let held: usize = values.data_buffers().iter().map(|buffer| buffer.capacity()).sum();
    match held as f64 > waste_max * values.total_buffer_bytes_used() as f64 {
        true => Arc::new(values.gc()),
        false => Arc::clone(array),
    }
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::array::StringViewArray;

    use super::*;

    #[test]
    fn compaction_releases_unused_strings() {
        let strings: StringViewArray =
            (0..1000).map(|number| Some(format!("a text that is long: {number}"))).collect();
        let few: ArrayRef = Arc::new(strings.slice(500, 2));
        let compact = compact(&few, 2.0);
        assert_eq!(&compact, &few);
        let held = |array: &ArrayRef| {
            array.as_string_view().data_buffers().iter().map(|b| b.len()).sum::<usize>()
        };
        assert!(held(&compact) < 100 && held(&few) > 10_000);
    }
}
