//! Builds a column from layers of values, each of which overwrites some rows of the earlier ones.

use datafusion::arrow::array::StringViewArray;
use datafusion::arrow::buffer::{BooleanBuffer, Buffer, NullBuffer};

use super::string_view::{INLINE_LEN_MAX, array_from_valid_views};

/// The view of a long string has the index of its buffer at this bit.
const BUFFER_INDEX_SHIFT: u32 = 64;

/// Sets the results of some rows to their values, or to the only one.
pub(crate) fn overwrite<T: Copy>(
    results: &mut [T],
    rows: &BooleanBuffer,
    values: &[T],
    map: impl Fn(T) -> T,
) {
    match values {
        [only] if rows.count_set_bits() == rows.len() => results.fill(map(*only)),
        [only] => rows.set_indices().for_each(|row| results[row] = map(*only)),
        _ if rows.count_set_bits() == rows.len() => {
            results.iter_mut().zip(values).for_each(|(result, value)| *result = map(*value));
        }
        _ => rows.set_indices().for_each(|row| results[row] = map(values[row])),
    }
}

/// The strings of some layers, which share their buffers. Rows that no layer sets are empty.
#[expect(
    unsafe_code,
    reason = "validating the strings again would take longer than selecting them"
)]
pub(crate) fn overlay_strings(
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
    // SAFETY: each view is empty or that of a valid array, whose buffers start at the index that was
    // added to it.
    Some(unsafe { array_from_valid_views(views.into(), buffers.into(), nulls) })
}
