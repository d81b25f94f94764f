//! The PLAIN encoding: collects the selected values of pages into an array of the column's type.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayData, ArrayRef, BooleanArray, make_array};
use datafusion::arrow::buffer::{BooleanBuffer, Buffer, NullBuffer};
use datafusion::arrow::datatypes::{
    ArrowNativeType, BinaryViewType, DataType, StringViewType, TimeUnit,
};
use swath_common::cpu::{prefetch, with_best_instructions};
use swath_common::string_view::{INLINE_LEN_MAX, array_from_valid_views};

use super::{Decoding, Failure, FlatColumn, Storage, TRUNCATED};
use crate::parquet::int96;

/// The values of a page that were not consumed yet.
pub(super) struct PlainValues {
    pub(super) bytes: Buffer,
    /// An offset in bytes, or for booleans in bits.
    pub(super) position: usize,
}

/// Collects values without their NULLs.
pub(super) trait PlainDecoder: Send {
    /// Consumes `count` values. Keeps those at the indices `selected`, or all of them. For byte
    /// arrays, the indices must ascend.
    fn read(
        &mut self,
        page: &mut PlainValues,
        count: usize,
        selected: Option<&[u32]>,
    ) -> Decoding<()>;

    /// Returns the values so far as an array with these NULLs between them.
    fn finish(&mut self, data_type: &DataType, nulls: Option<NullBuffer>) -> Decoding<ArrayRef>;
}

pub(super) fn decoder_for(column: &FlatColumn) -> Box<dyn PlainDecoder> {
    fn numbers<T: ArrowNativeType, const N: usize>(
        convert: impl Fn([u8; N]) -> T + Send + 'static,
    ) -> Box<dyn PlainDecoder> {
        Box::new(Numbers { values: Vec::new(), convert })
    }
    // Floats and unsigned integers have the bits of the signed integers.
    match (column.storage, column.value_type.primitive_width()) {
        (Storage::Bits, _) => Box::new(Booleans(Vec::new())),
        (Storage::Int96(TimeUnit::Second), _) => numbers(int96::to_ticks::<1_000_000_000>),
        (Storage::Int96(TimeUnit::Millisecond), _) => numbers(int96::to_ticks::<1_000_000>),
        (Storage::Int96(TimeUnit::Microsecond), _) => numbers(int96::to_ticks::<1_000>),
        (Storage::Int96(TimeUnit::Nanosecond), _) => numbers(int96::to_ticks::<1>),
        (Storage::BigEndian(16), _) => numbers(i128::from_be_bytes),
        (Storage::BigEndian(len), _) => Box::new(Decimals { values: Vec::new(), len }),
        (Storage::ByteArray, _) => {
            let is_utf8 = column.value_type == DataType::Utf8View;
            Box::new(ByteArrays { views: Vec::new(), pages: Vec::new(), is_utf8 })
        }
        (Storage::Number(4), Some(1)) => numbers(|bytes| i32::from_le_bytes(bytes) as i8),
        (Storage::Number(4), Some(2)) => numbers(|bytes| i32::from_le_bytes(bytes) as i16),
        (Storage::Number(4), Some(4)) => numbers(i32::from_le_bytes),
        (Storage::Number(4), _) => numbers(|bytes| i128::from(i32::from_le_bytes(bytes))),
        (Storage::Number(_), Some(8)) => numbers(i64::from_le_bytes),
        (Storage::Number(_), _) => numbers(|bytes| i128::from(i64::from_le_bytes(bytes))),
    }
}

/// Spreads values over the valid rows, and puts `filler` in the others.
pub(super) fn insert_nulls<T: Copy>(
    mut values: Vec<T>,
    nulls: Option<&NullBuffer>,
    filler: T,
) -> Vec<T> {
    let Some(nulls) = nulls else { return values };
    // A dictionary has one NULL, at its end.
    if nulls.null_count() == 1 && nulls.is_null(nulls.len() - 1) {
        values.reserve_exact(1);
        values.push(filler);
        return values;
    }
    let (mut spread, mut rest) = (vec![filler; nulls.len().next_multiple_of(64)], &values[..]);
    let words = nulls.inner().bit_chunks();
    for (rows, mut word) in spread.as_chunks_mut::<64>().0.iter_mut().zip(words.iter_padded()) {
        let word_values;
        (word_values, rest) = rest.split_at(word.count_ones() as usize);
        if word == u64::MAX {
            rows.copy_from_slice(word_values);
            continue;
        }
        for value in word_values {
            rows[word.trailing_zeros() as usize % 64] = *value;
            word &= word.wrapping_sub(1);
        }
    }
    spread.truncate(nulls.len());
    spread
}

fn primitive_array<T: ArrowNativeType>(
    values: &mut Vec<T>,
    data_type: &DataType,
    nulls: Option<NullBuffer>,
) -> Decoding<ArrayRef> {
    let values = insert_nulls(std::mem::take(values), nulls.as_ref(), T::default());
    let data = ArrayData::builder(data_type.clone()).len(values.len()).nulls(nulls);
    Ok(make_array(data.add_buffer(Buffer::from_vec(values)).build()?))
}

impl PlainValues {
    /// Consumes `count` values of `len` bytes.
    fn take(&mut self, count: usize, len: usize) -> Decoding<&[u8]> {
        let start = self.position;
        self.position =
            count.checked_mul(len).and_then(|len| len.checked_add(start)).ok_or(TRUNCATED)?;
        self.bytes.get(start..self.position).ok_or(TRUNCATED)
    }
}

struct Numbers<T, F, const N: usize> {
    values: Vec<T>,
    convert: F,
}

impl<T, F, const N: usize> PlainDecoder for Numbers<T, F, N>
where
    T: ArrowNativeType,
    F: Fn([u8; N]) -> T + Send,
{
    fn read(
        &mut self,
        page: &mut PlainValues,
        count: usize,
        selected: Option<&[u32]>,
    ) -> Decoding<()> {
        let (stored, convert) = (page.take(count, N)?.as_chunks().0, &self.convert);
        match selected {
            None => self.values.extend(stored.iter().map(|bytes| convert(*bytes))),
            Some(selected) => {
                self.values.extend(selected.iter().map(|idx| convert(stored[*idx as usize])));
            }
        }
        Ok(())
    }

    fn finish(&mut self, data_type: &DataType, nulls: Option<NullBuffer>) -> Decoding<ArrayRef> {
        primitive_array(&mut self.values, data_type, nulls)
    }
}

struct Decimals {
    values: Vec<i128>,
    len: usize,
}

impl PlainDecoder for Decimals {
    fn read(
        &mut self,
        page: &mut PlainValues,
        count: usize,
        selected: Option<&[u32]>,
    ) -> Decoding<()> {
        let (len, unused_bits) = (self.len, 128 - 8 * self.len);
        let stored = page.take(count, len)?;
        let value = |idx: usize| {
            let rest = &stored[idx.wrapping_mul(len)..];
            let word = rest.first_chunk().copied().unwrap_or_else(|| padded(rest));
            i128::from_be_bytes(word) >> unused_bits
        };
        match selected {
            None => self.values.extend((0..count).map(value)),
            Some(selected) => self.values.extend(selected.iter().map(|idx| value(*idx as usize))),
        }
        Ok(())
    }

    fn finish(&mut self, data_type: &DataType, nulls: Option<NullBuffer>) -> Decoding<ArrayRef> {
        primitive_array(&mut self.values, data_type, nulls)
    }
}

struct Booleans(Vec<bool>);

impl PlainDecoder for Booleans {
    fn read(
        &mut self,
        page: &mut PlainValues,
        count: usize,
        selected: Option<&[u32]>,
    ) -> Decoding<()> {
        let (bytes, start) = (page.bytes.as_slice(), page.position);
        page.position += count;
        if page.position.div_ceil(8) > bytes.len() {
            return Err(TRUNCATED);
        }
        let value = |bit: usize| bytes[bit / 8] >> (bit % 8) & 1 == 1;
        match selected {
            None => self.0.extend((start..page.position).map(value)),
            Some(selected) => {
                self.0.extend(selected.iter().map(|idx| value(start + *idx as usize)))
            }
        }
        Ok(())
    }

    fn finish(&mut self, _: &DataType, nulls: Option<NullBuffer>) -> Decoding<ArrayRef> {
        let values = insert_nulls(std::mem::take(&mut self.0), nulls.as_ref(), false);
        let bits = BooleanBuffer::collect_bool(values.len(), |idx| values[idx]);
        Ok(Arc::new(BooleanArray::new(bits, nulls)))
    }
}

/// Views that point into the pages.
struct ByteArrays {
    views: Vec<u128>,
    pages: Vec<Buffer>,
    is_utf8: bool,
}

/// For each inline length, the bits of a view that it uses.
static INLINE_MASKS: [u128; INLINE_LEN_MAX + 1] = {
    let mut masks = [0; INLINE_LEN_MAX + 1];
    let mut len = 0;
    while len <= INLINE_LEN_MAX {
        masks[len] = u128::MAX >> (8 * (INLINE_LEN_MAX - len));
        len += 1;
    }
    masks
};

/// The offset after the value at `position`, which may be past the end.
#[inline(always)]
fn end_of_value(bytes: &[u8], position: usize) -> Decoding<usize> {
    // A large page has left the cache, and each length is needed to find the next.
    const AHEAD_BYTES: usize = 2048;
    const CACHE_LINE_BYTES: usize = 64;
    prefetch(bytes, position.wrapping_add(AHEAD_BYTES));
    prefetch(bytes, position.wrapping_add(AHEAD_BYTES + CACHE_LINE_BYTES));
    match bytes.get(position..).and_then(<[u8]>::first_chunk) {
        Some(len) => Ok(position.wrapping_add(4).saturating_add(u32::from_le_bytes(*len) as usize)),
        None => Err(TRUNCATED),
    }
}

/// The view of the value at `position`. A value is stored with its length first, as a view is.
#[inline(always)]
fn view_at(bytes: &[u8], position: usize, page: u32) -> u128 {
    let rest = &bytes[position..];
    let stored = u128::from_le_bytes(match rest.first_chunk() {
        Some(word) => *word,
        None => padded(rest),
    });
    let (len, start) = (stored as u32 as usize, position.wrapping_add(4) as u32);
    let inline = stored & INLINE_MASKS[len.min(INLINE_LEN_MAX)];
    let pointer = u64::from(page) | u64::from(start) << 32;
    let upper =
        std::hint::select_unpredictable(len <= INLINE_LEN_MAX, (inline >> 64) as u64, pointer);
    u128::from(inline as u64) | u128::from(upper) << 64
}

#[cold]
pub(super) fn padded(bytes: &[u8]) -> [u8; 16] {
    std::array::from_fn(|at| bytes.get(at).copied().unwrap_or(0))
}

impl ByteArrays {
    /// Appends views without validating them; returns the offset after the consumed values.
    #[inline(always)]
    fn push_views(
        &mut self,
        bytes: &[u8],
        mut position: usize,
        count: usize,
        selected: Option<&[u32]>,
    ) -> Decoding<usize> {
        let page = self.pages.len() as u32 - 1;
        let mut done = 0;
        self.views.reserve(selected.map_or(count, <[u32]>::len));
        if let Some(selected) = selected {
            for idx in selected {
                for _ in done..*idx as usize {
                    position = end_of_value(bytes, position)?;
                }
                let end = end_of_value(bytes, position)?;
                self.views.push(view_at(bytes, position, page));
                (position, done) = (end, (*idx as usize).wrapping_add(1));
            }
        }
        for _ in done..count {
            let end = end_of_value(bytes, position)?;
            if selected.is_none() {
                self.views.push(view_at(bytes, position, page));
            }
            position = end;
        }
        if position <= bytes.len() { Ok(position) } else { Err(TRUNCATED) }
    }
}

/// Whether the values of views are UTF-8. `stored` are the bytes of the page that they come from.
fn are_utf8(views: &[u128], page: &[u8], stored: &[u8]) -> bool {
    let is_valid = |bytes: &[u8]| simdutf8::basic::from_utf8(bytes).is_ok();
    let value_is_valid = |view: &u128| match *view as u32 as usize {
        len @ ..=INLINE_LEN_MAX => is_valid(&view.to_le_bytes()[4..4 + len]),
        len => is_valid(&page[(view >> 96) as usize..][..len]),
    };
    if views.len() * 256 < stored.len() {
        return views.iter().all(value_is_valid);
    }
    // A length below 128 is four ASCII characters, so no character continues from one value into
    // the next. Other lengths can look like parts of a character.
    let mut rest = stored;
    if stored.is_ascii() {
        return true;
    }
    let (mut run_len, mut is_all_valid) = (0, true);
    while let Some(len) = rest.get(run_len..).and_then(<[u8]>::first_chunk) {
        let len = u32::from_le_bytes(*len);
        if len & 0x8080_8080 != 0 {
            is_all_valid &= is_valid(&rest[..run_len]);
            (rest, run_len) = (&rest[run_len + 4..], len as usize);
        } else {
            run_len = run_len.wrapping_add(4).wrapping_add(len as usize);
        }
    }
    is_all_valid && is_valid(rest) || views.iter().all(value_is_valid)
}

impl PlainDecoder for ByteArrays {
    fn read(
        &mut self,
        page: &mut PlainValues,
        count: usize,
        selected: Option<&[u32]>,
    ) -> Decoding<()> {
        let (bytes, start, known) = (page.bytes.as_slice(), page.position, self.views.len());
        if count > bytes.len() / 4 {
            return Err(TRUNCATED);
        }
        if self.pages.last().is_none_or(|last| !last.ptr_eq(&page.bytes)) {
            self.pages.push(page.bytes.clone());
        }
        let checked = with_best_instructions(
            #[inline(always)]
            || self.push_views(bytes, start, count, selected),
        )
        .and_then(|end| {
            match !self.is_utf8 || are_utf8(&self.views[known..], bytes, &bytes[start..end]) {
                true => Ok(end),
                false => Err(Failure::Malformed("a string is not valid UTF-8")),
            }
        });
        // No invalid view may remain, even after an error.
        page.position = checked.inspect_err(|_| self.views.truncate(known))?;
        Ok(())
    }

    fn finish(&mut self, _: &DataType, nulls: Option<NullBuffer>) -> Decoding<ArrayRef> {
        let views = insert_nulls(std::mem::take(&mut self.views), nulls.as_ref(), 0);
        let mut pages = std::mem::take(&mut self.pages);
        if views.iter().all(|view| *view as u32 as usize <= INLINE_LEN_MAX) {
            pages.clear();
        }
        let (views, pages) = (views.into(), pages.into());
        #[expect(unsafe_code, reason = "validating each string again costs more than decoding it")]
        // SAFETY: `read` has checked that each view lies within its page, and that strings are
        // UTF-8. `insert_nulls` gives as many views as `nulls` has rows.
        Ok(unsafe {
            match self.is_utf8 {
                true => Arc::new(array_from_valid_views::<StringViewType>(views, pages, nulls)),
                false => Arc::new(array_from_valid_views::<BinaryViewType>(views, pages, nulls)),
            }
        })
    }
}
