//! The values of columns of numbers, dates and times.

use datafusion::arrow::array::{Array, ArrayRef, AsArray};
use datafusion::arrow::buffer::ScalarBuffer;
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{ArrowNativeType, DataType, Decimal128Type, ToByteSlice};
use parquet::errors::{ParquetError, Result};
use swath_common::cpu::with_best_instructions;
use swath_common::hash_index::{Entries, HASH_START, HashIndex, STRIDE, mix};
use swath_common::normalized_key::native;

use super::statistics::{Bound, Bounds};
use super::{PageValues, Values};

/// A physical type of 4 or 8 bytes.
pub(super) trait Number: ArrowNativeType {
    /// The values that no other is less than and greater than.
    const EXTREMES: (Self, Self);
    fn from_decimal(value: i128) -> Self;
    fn bits(self) -> u64;
    fn bound(self) -> Bound;
}

macro_rules! impl_number {
    ($type:ty, $extremes:expr, $to_unsigned:ident, $variant:ident) => {
        impl Number for $type {
            const EXTREMES: (Self, Self) = $extremes;

            fn from_decimal(value: i128) -> Self {
                value as $type
            }

            fn bits(self) -> u64 {
                self.$to_unsigned().into()
            }

            fn bound(self) -> Bound {
                Bound::$variant(self.into())
            }
        }
    };
}

impl_number!(i32, (i32::MIN, i32::MAX), cast_unsigned, Integer);
impl_number!(i64, (i64::MIN, i64::MAX), cast_unsigned, Integer);
impl_number!(f32, (f32::NEG_INFINITY, f32::INFINITY), to_bits, Float);
impl_number!(f64, (f64::NEG_INFINITY, f64::INFINITY), to_bits, Float);

/// The values of an array in a physical type.
fn stored_values<T: Number>(array: &ArrayRef) -> Result<ScalarBuffer<T>> {
    if let Some(decimals) = array.as_primitive_opt::<Decimal128Type>() {
        return Ok(decimals.values().iter().map(|value| T::from_decimal(*value)).collect());
    }
    let is_narrow = array.data_type().primitive_width() < Some(size_of::<i32>());
    Ok(if is_narrow { native(&cast(array, &DataType::Int32)?) } else { native(array) })
}

/// Every comparison with NaN is false, so it is never a bound.
fn find_bounds<T: Number>(values: &[T]) -> Option<Bounds> {
    // The compiler may not reorder the comparisons of floats, so each lane has its own bounds.
    const LANES: usize = 8;
    let (least, greatest) = T::EXTREMES;
    let lower = |min: T, value: T| if value < min { value } else { min };
    let higher = |max: T, value: T| if value > max { value } else { max };
    let (groups, rest) = values.as_chunks::<LANES>();
    let (mins, maxes) = with_best_instructions(
        #[inline(always)]
        || {
            let (mut mins, mut maxes) = ([greatest; LANES], [least; LANES]);
            for group in groups {
                mins = std::array::from_fn(|lane| lower(mins[lane], group[lane]));
                maxes = std::array::from_fn(|lane| higher(maxes[lane], group[lane]));
            }
            (mins, maxes)
        },
    );
    let min = mins.iter().chain(rest).copied().fold(greatest, lower);
    let max = maxes.iter().chain(rest).copied().fold(least, higher);
    (min <= max).then(|| Bounds { min: min.bound(), max: max.bound() })
}

#[derive(Default)]
pub(super) struct Numbers<T> {
    index: HashIndex,
    dictionary: Vec<T>,
}

struct NumberEntries<'a, T> {
    dictionary: &'a mut Vec<T>,
    rows: &'a [T],
}

impl<T: Number> Entries for NumberEntries<'_, T> {
    #[inline(always)]
    fn matches(&self, number: usize, row: usize) -> bool {
        self.dictionary[number].bits() == self.rows[row].bits()
    }

    #[inline(always)]
    fn add(&mut self, row: usize) -> u32 {
        self.dictionary.push(self.rows[row]);
        self.dictionary.len() as u32 - 1
    }
}

impl<T: Number> Values for Numbers<T> {
    fn append_plain(&mut self, array: &ArrayRef, page: &mut PageValues) -> Result<()> {
        let values = stored_values::<T>(array)?;
        page.plain.extend_from_slice(values.inner());
        page.widen(find_bounds(&values));
        Ok(())
    }

    fn append_codes(&mut self, array: &ArrayRef, page: &mut PageValues) -> Result<()> {
        let values = stored_values::<T>(array)?;
        self.index.prepare();
        let mut hashes = [0; STRIDE];
        let mut codes = [0; STRIDE];
        for rows in values.chunks(STRIDE) {
            for (hash, value) in hashes.iter_mut().zip(rows) {
                *hash = mix(HASH_START, value.bits());
                self.index.prefetch(*hash);
            }
            let entries = NumberEntries { dictionary: &mut self.dictionary, rows };
            let found = |row: usize, code: u32| codes[row % STRIDE] = code;
            (self.index.find_or_add(&hashes[..rows.len()], 0..rows.len(), entries, found))
                .map_err(|error| ParquetError::External(error.into()))?;
            page.codes.extend_from_slice(&codes[..rows.len()]);
        }
        page.widen(find_bounds(&values));
        Ok(())
    }

    fn dictionary(&self) -> (&[u8], usize) {
        (self.dictionary.to_byte_slice(), self.dictionary.len())
    }
}

/// Decimals that are stored as big-endian integers of this many bytes.
pub(super) struct WideDecimals(pub(super) usize);

impl Values for WideDecimals {
    fn append_plain(&mut self, array: &ArrayRef, page: &mut PageValues) -> Result<()> {
        let values = array.as_primitive::<Decimal128Type>().values();
        let start = page.plain.len();
        let len = self.0;
        let end = start + values.len() * len;
        // Each store has a fixed length, and the next one overwrites its excess.
        page.plain.resize(end + size_of::<i128>(), 0);
        for (at, value) in (start..).step_by(len).zip(values) {
            let leading = value << (8 * (size_of::<i128>() - len));
            page.plain[at..at + size_of::<i128>()].copy_from_slice(&leading.to_be_bytes());
        }
        page.plain.truncate(end);
        let extremes = values.iter().min().zip(values.iter().max());
        page.widen(
            extremes
                .map(|(min, max)| Bounds { min: Bound::Integer(*min), max: Bound::Integer(*max) }),
        );
        Ok(())
    }
}
