//! Arrow's `take` and `interleave` for rows that are scattered over more memory than the
//! processor's cache holds. Each value is prefetched some rows ahead, which halves the time.
//! The items of short lists are taken together, where Arrow would copy each list with a call.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayData, ArrayRef, AsArray, ListArray, RecordBatch, RecordBatchOptions, UInt32Array,
    downcast_primitive_array, make_array,
};
use datafusion::arrow::buffer::{BooleanBuffer, Buffer, NullBuffer, OffsetBuffer};
use datafusion::arrow::compute;
use datafusion::arrow::datatypes::{ArrowNativeType, DataType, StringViewType};
use datafusion::arrow::error::ArrowError;

use crate::cpu::{AHEAD_ROWS, prefetch};
use crate::string_view::{BUFFER_INDEX_SHIFT, INLINE_LEN_MAX, array_from_valid_views};

/// An array of fewer values is likely to be in the processor's cache.
const VALUES_MIN: usize = 1 << 17;
/// Longer lists, on average, are left to Arrow.
const ITEMS_PER_LIST_MAX: usize = 16;

/// The index of an array, and that of a row in it.
pub type Location = (usize, usize);

/// The items of a slice at some indices.
pub fn gather<T: Copy>(items: &[T], rows: &[u32]) -> Vec<T> {
    gather_from(&[items], rows, |row| (0, row as usize))
}

#[inline(always)]
fn gather_from<T: Copy, R: Copy>(
    parts: &[&[T]],
    rows: &[R],
    locate: impl Fn(R) -> Location,
) -> Vec<T> {
    let item = |(position, row): (usize, &R)| {
        if let Some(later) = rows.get(position.wrapping_add(AHEAD_ROWS)) {
            let (part, index) = locate(*later);
            prefetch(parts[part], index);
        }
        let (part, index) = locate(*row);
        parts[part][index]
    };
    rows.iter().enumerate().map(item).collect()
}

/// Arrow's `take`.
///
/// # Errors
/// Those of `take`.
pub fn take(array: &dyn Array, rows: &UInt32Array) -> Result<ArrayRef, ArrowError> {
    if array.len() >= VALUES_MIN
        && rows.null_count() == 0
        && let Some(taken) = gather_array(&[array], rows.values(), |row| (0, row as usize))
    {
        return taken;
    }
    if let Some(lists) = array.as_list_opt()
        && rows.null_count() == 0
        && let Some(taken) = take_short_lists(lists, rows.values())
    {
        return taken;
    }
    compute::take(array, rows, None)
}

/// `None` if the lists are long.
fn take_short_lists(lists: &ListArray, rows: &[u32]) -> Option<Result<ArrayRef, ArrowError>> {
    let DataType::List(item) = lists.data_type() else { return None };
    let starts = lists.value_offsets();
    let items_of = |row: &u32| starts[*row as usize] as u32..starts[*row as usize + 1] as u32;
    let count: usize = rows.iter().map(|row| items_of(row).len()).sum();
    if count > ITEMS_PER_LIST_MAX * rows.len() || i32::try_from(count).is_err() {
        return None;
    }
    let mut items = Vec::with_capacity(count);
    let mut offsets = Vec::with_capacity(rows.len() + 1);
    offsets.push(0);
    for row in rows {
        items.extend(items_of(row));
        offsets.push(items.len() as i32);
    }
    let nulls = gather_nulls(&[lists], rows, |row| (0, row as usize));
    let offsets = OffsetBuffer::new(offsets.into());
    Some(take(lists.values(), &items.into()).and_then(|values| {
        Ok(Arc::new(ListArray::try_new(Arc::clone(item), offsets, values, nulls)?) as ArrayRef)
    }))
}

/// Arrow's `interleave`.
///
/// # Errors
/// Those of `interleave`.
pub fn interleave(arrays: &[&dyn Array], rows: &[Location]) -> Result<ArrayRef, ArrowError> {
    gather_array(arrays, rows, |location| location)
        .unwrap_or_else(|| compute::interleave(arrays, rows))
}

/// [`interleave`] for each column of some batches, of which there must be one.
///
/// # Errors
/// Those of `interleave`.
pub fn interleave_batches(
    batches: &[RecordBatch],
    rows: &[Location],
) -> Result<RecordBatch, ArrowError> {
    let columns = (0..batches[0].num_columns()).map(|column| {
        interleave(&Vec::from_iter(batches.iter().map(|it| it.column(column).as_ref())), rows)
    });
    let options = RecordBatchOptions::new().with_row_count(Some(rows.len()));
    let columns = columns.collect::<Result<_, _>>()?;
    RecordBatch::try_new_with_options(batches[0].schema(), columns, &options)
}

/// `None` unless the arrays have strings, or numbers of the usual widths, of one type.
fn gather_array<R: Copy>(
    arrays: &[&dyn Array],
    rows: &[R],
    locate: impl Fn(R) -> Location + Copy,
) -> Option<Result<ArrayRef, ArrowError>> {
    let data_type = arrays.first()?.data_type();
    if arrays.iter().any(|array| array.data_type() != data_type) {
        return None;
    }
    let values = match (data_type, data_type.primitive_width()) {
        (DataType::Utf8View, _) => return Some(Ok(gather_strings(arrays, rows, locate))),
        (DataType::Decimal128(..), _) => gather_numbers::<i128, R>(arrays, rows, locate)?,
        // An interval can be less aligned than an integer of its width.
        (DataType::Interval(_), _) => return None,
        (_, Some(8)) => gather_numbers::<u64, R>(arrays, rows, locate)?,
        (_, Some(4)) => gather_numbers::<u32, R>(arrays, rows, locate)?,
        _ => return None,
    };
    let data = ArrayData::builder(data_type.clone()).len(rows.len()).add_buffer(values);
    Some(data.nulls(gather_nulls(arrays, rows, locate)).build().map(make_array))
}

fn values_of(array: &dyn Array) -> Option<&Buffer> {
    downcast_primitive_array!(array => Some(array.values().inner()), _ => None)
}

fn gather_numbers<T: ArrowNativeType, R: Copy>(
    arrays: &[&dyn Array],
    rows: &[R],
    locate: impl Fn(R) -> Location,
) -> Option<Buffer> {
    let parts = arrays.iter().map(|array| Some(values_of(*array)?.typed_data::<T>()));
    let parts: Vec<&[T]> = parts.collect::<Option<_>>()?;
    Some(Buffer::from_vec(gather_from(&parts, rows, locate)))
}

fn gather_nulls<R: Copy>(
    arrays: &[&dyn Array],
    rows: &[R],
    locate: impl Fn(R) -> Location,
) -> Option<NullBuffer> {
    if arrays.iter().all(|array| array.null_count() == 0) {
        return None;
    }
    let parts = Vec::from_iter(arrays.iter().map(|array| array.nulls()));
    let is_valid = BooleanBuffer::collect_bool(rows.len(), |position| {
        let (part, index) = locate(rows[position]);
        parts[part].is_none_or(|nulls| nulls.is_valid(index))
    });
    Some(NullBuffer::new(is_valid)).filter(|nulls| nulls.null_count() > 0)
}

fn gather_strings<R: Copy>(
    arrays: &[&dyn Array],
    rows: &[R],
    locate: impl Fn(R) -> Location + Copy,
) -> ArrayRef {
    let strings = Vec::from_iter(arrays.iter().map(|array| array.as_string_view()));
    let parts = Vec::from_iter(strings.iter().map(|array| &array.views()[..]));
    let mut views = gather_from(&parts, rows, locate);
    let buffers = if let [only] = strings[..] {
        only.clone().into_parts().1
    } else {
        // The result shares only the buffers of the arrays from which it has a long string.
        let mut buffers = Vec::new();
        let mut first_buffers: Vec<Option<u32>> = vec![None; strings.len()];
        for (view, row) in views.iter_mut().zip(rows) {
            if *view as u32 as usize > INLINE_LEN_MAX {
                let (part, _) = locate(*row);
                let first = first_buffers[part].get_or_insert_with(|| {
                    let first = buffers.len();
                    buffers.extend_from_slice(strings[part].data_buffers());
                    u32::try_from(buffers.len())
                        .expect("that many buffers would not fit in memory");
                    first as u32
                });
                *view = view.wrapping_add(u128::from(*first) << BUFFER_INDEX_SHIFT);
            }
        }
        buffers.into()
    };
    let nulls = gather_nulls(arrays, rows, locate);
    #[expect(unsafe_code, reason = "validating the strings again would take longer than gathering")]
    // SAFETY: each view is that of a valid array, shifted to where the array's buffers start, and
    // there is one for each row of `nulls`.
    Arc::new(unsafe { array_from_valid_views::<StringViewType>(views.into(), buffers, nulls) })
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::array::{Int64Array, StringViewBuilder};
    use datafusion::arrow::datatypes::{Int64Type, TimeUnit};

    use super::*;
    use crate::hash_index::{HASH_START, mix};

    /// A slice of random values. The strings have all short lengths, in several buffers.
    fn random_array(data_type: &DataType, len: usize, seed: u64) -> ArrayRef {
        let numbers = (0..len as u64 + 3).map(|row| mix(mix(HASH_START, seed), row) % 1000);
        let numbers = numbers.map(|it| (seed.is_multiple_of(3) || it % 7 > 0).then_some(it as i64));
        if *data_type != DataType::Utf8View {
            let all = compute::cast(&Int64Array::from_iter(numbers), data_type).expect("a cast");
            return all.slice(3, len);
        }
        let mut strings = StringViewBuilder::new().with_fixed_block_size(100);
        strings.extend(numbers.map(|it| Some(format!("{}{}", "é".repeat(it? as usize % 9), it?))));
        Arc::new(strings.finish().slice(3, len))
    }

    #[test]
    fn random_rows_are_those_of_arrow() -> Result<(), ArrowError> {
        use DataType::{Decimal128, Float32, Float64, Int32, Timestamp, Utf8View};
        let zoned = Timestamp(TimeUnit::Microsecond, Some("+01:00".into()));
        for data_type in [Int32, Float32, Float64, zoned, Decimal128(20, 2), Utf8View] {
            for seed in 0..200_u64 {
                let random = |draw: u64| (mix(mix(HASH_START, seed), draw) >> 8) as usize;
                let arrays = (0..=seed % 4)
                    .map(|part| random_array(&data_type, 1 + random(part) % 90, seed + part));
                let arrays = Vec::from_iter(arrays);
                let arrays = Vec::from_iter(arrays.iter().map(AsRef::as_ref));
                let rows = Vec::from_iter((0..seed).map(|row| {
                    let part = random(2 * row + 9) % arrays.len();
                    (part, random(2 * row + 10) % arrays[part].len())
                }));
                let found = gather_array(&arrays, &rows, |it| it).expect("a supported type")?;
                found.to_data().validate_full()?;
                assert_eq!(&found, &compute::interleave(&arrays, &rows)?, "{data_type}, {seed}");
            }
        }
        Ok(())
    }

    #[test]
    fn lists_are_those_of_arrow() -> Result<(), ArrowError> {
        for (len_max, has_nulls) in [(1, false), (4, false), (4, true), (90, false)] {
            let list = |row: i64| {
                let items =
                    (0..row * 7 % len_max).map(move |item| (item != 2).then_some(row + item));
                (!has_nulls || row % 5 > 0).then_some(items)
            };
            let lists = ListArray::from_iter_primitive::<Int64Type, _, _>((0..40).map(list));
            let lists = lists.slice(3, 30);
            for rows in [vec![], vec![29, 0, 7, 7, 8, 2]] {
                let rows = UInt32Array::from(rows);
                assert_eq!(&take(&lists, &rows)?, &compute::take(&lists, &rows, None)?);
            }
        }
        Ok(())
    }

    #[test]
    fn long_arrays_accept_null_indices_and_other_types() -> Result<(), ArrowError> {
        let last = VALUES_MIN as u32 - 1;
        for data_type in [DataType::Int64, DataType::Int16] {
            let array = random_array(&data_type, VALUES_MIN, 1);
            for rows in [vec![Some(last), Some(0), Some(last)], vec![None, Some(7)], vec![]] {
                let rows = UInt32Array::from(rows);
                assert_eq!(&take(&array, &rows)?, &compute::take(&array, &rows, None)?);
            }
        }
        Ok(())
    }
}
