//! Join key encoding: the key of a row as one 64-bit code.
//!
//! Integers are packed by their ranges on the build side, and so are the numbers of its strings if
//! it is small. Equal codes then mean equal keys. Other keys are hashed, and rows with equal codes
//! must still be compared.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::hash_utils::{RandomState, create_hashes};
use datafusion::common::{NullEquality, Result, internal_err};
use swath_common::cpu::with_best_instructions;
use swath_common::parallel::fill_in_parallel;
use swath_common::string_interner::StringInterner;
use swath_common::values::dictionary_codes::{Codes, cast_to_views};

use crate::expr::per_dictionary::{PerDictionary, is_dictionary_due};

/// The code of a row that can match nothing.
pub(super) const NO_CODE: u64 = u64::MAX;
/// One thread numbers and copies the strings, so a larger build side is hashed instead.
const NUMBERED_ROWS_MAX: usize = 1 << 15;
const NUMBERED_LEN_MAX_BYTES: usize = 8 << 20;

#[derive(Debug)]
pub(super) enum KeyEncoder {
    Packed(Vec<Domain>),
    /// With whether NULL equals NULL in each column.
    Hashed(Vec<bool>),
}

/// The values that a packed column may have on the build side.
#[derive(Debug)]
pub(super) enum Domain {
    /// The minimum, and the number of values from there to the maximum.
    Integers {
        min: i64,
        count: u64,
    },
    Strings(Box<Strings>),
}

/// The strings of a build side. Probe rows with codes look up each value of their dictionary once.
#[derive(Debug)]
pub(super) struct Strings {
    table: StringInterner,
    numbers: PerDictionary<Arc<[u32]>>,
}

impl Strings {
    /// `None` unless the column has strings, and is small.
    fn new(column: &ArrayRef) -> Option<Self> {
        if !column.data_type().is_string() || column.len() > NUMBERED_ROWS_MAX {
            return None;
        }
        let strings = cast_to_views(column).ok()?;
        let strings = strings.as_string_view();
        if strings.total_buffer_bytes_used() > NUMBERED_LEN_MAX_BYTES {
            return None;
        }
        let mut table = StringInterner::default();
        table.intern(strings).ok()?;
        Some(Strings { table, numbers: PerDictionary::default() })
    }

    /// Like [`StringInterner::find`].
    fn find(&self, column: &ArrayRef) -> Result<Vec<u32>> {
        let strings = cast_to_views(column)?;
        if let Some(codes) = Codes::find(&strings)
            && let Some(values) = codes.dictionary.as_string_view_opt()
            && let Some(numbers) = self.numbers.get(
                &codes,
                |row_count| is_dictionary_due(row_count, values.len()),
                || Some(self.table.find(values).into()),
            )
        {
            return Ok(codes.rows.iter().map(|code| numbers[*code as usize]).collect());
        }
        Ok(self.table.find(strings.as_string_view()))
    }
}

/// Evaluates `$body` with `$values` bound to the slice of a column that [`is_integer`] accepts.
macro_rules! with_integers {
    ($column:expr, $values:ident => $body:expr) => {{
        let data = $column.to_data();
        macro_rules! with {
            ($type:ty) => {{
                let $values = &data.buffer::<$type>(0)[..data.len()];
                with_best_instructions(
                    #[inline(always)]
                    || $body,
                )
            }};
        }
        match data.data_type().primitive_width() {
            Some(1) => with!(i8),
            Some(2) => with!(i16),
            Some(4) => with!(i32),
            _ => with!(i64),
        }
    }};
}

/// Whether equal values have equal bits, of which there are at most 64.
fn is_integer(data_type: &DataType) -> bool {
    data_type.is_integer() || data_type.is_temporal() && !matches!(data_type, DataType::Interval(_))
}

#[inline(always)]
fn widen(value: impl Into<i64>) -> i64 {
    value.into()
}

impl Domain {
    /// `None` if the column cannot be packed. For integers, any order of the bits will do.
    fn new(column: &ArrayRef) -> Option<Self> {
        if !is_integer(column.data_type()) {
            return Strings::new(column).map(Box::new).map(Domain::Strings);
        }
        let extend = |(min, max): (i64, i64), value: i64| (min.min(value), max.max(value));
        let (min, max) = with_integers!(column, values => match column.nulls() {
            Some(nulls) => nulls.valid_indices().map(|row| widen(values[row])).fold((i64::MAX, i64::MIN), extend),
            None => values.iter().map(|value| widen(*value)).fold((i64::MAX, i64::MIN), extend),
        });
        let count = if min <= max { max.abs_diff(min).checked_add(1)? } else { 0 };
        Some(Domain::Integers { min, count })
    }

    fn count(&self) -> u64 {
        match self {
            Domain::Integers { count, .. } => *count,
            Domain::Strings(strings) => strings.table.len() as u64,
        }
    }

    /// Appends the values of a column to the codes of their rows.
    fn pack(&self, column: &ArrayRef, codes: &mut [u64]) -> Result<()> {
        let count = self.count();
        let append = move |code: &mut u64, offset: u64| {
            let packed = code.wrapping_mul(count).wrapping_add(offset);
            *code = if (offset < count) & (*code != NO_CODE) { packed } else { NO_CODE };
        };
        match *self {
            Domain::Integers { min, .. } if is_integer(column.data_type()) => {
                with_integers!(column, values => {
                    for (code, value) in codes.iter_mut().zip(values) {
                        append(code, widen(*value).wrapping_sub(min).cast_unsigned());
                    }
                });
            }
            Domain::Strings(ref strings) if column.data_type().is_string() => {
                for (code, number) in codes.iter_mut().zip(strings.find(column)?) {
                    append(code, number.into());
                }
            }
            _ => return internal_err!("the sides of a join have different key types"),
        }
        Ok(())
    }
}

impl KeyEncoder {
    /// An encoder for the keys of a build side. `nulls` has the rules of the first columns; in the
    /// others, NULL equals nothing.
    pub(super) fn new(columns: &[ArrayRef], nulls: &[NullEquality]) -> Self {
        let matches_null = |idx| nulls.get(idx) == Some(&NullEquality::NullEqualsNull);
        let matches_null = Vec::from_iter((0..columns.len()).map(matches_null));
        let has_null_keys =
            columns.iter().zip(&matches_null).any(|(it, matches)| *matches && it.null_count() > 0);
        let domains: Option<Vec<_>> = columns.iter().map(Domain::new).collect();
        let packed = domains
            .map(KeyEncoder::Packed)
            .filter(|it| it.code_count().is_some() && !has_null_keys);
        packed.unwrap_or(KeyEncoder::Hashed(matches_null))
    }

    /// The number of possible codes, if they are packed.
    pub(super) fn code_count(&self) -> Option<u64> {
        let KeyEncoder::Packed(domains) = self else { return None };
        domains.iter().try_fold(1_u64, |product, domain| product.checked_mul(domain.count()))
    }

    pub(super) fn is_exact(&self) -> bool {
        matches!(self, KeyEncoder::Packed(_))
    }

    pub(super) fn encode(&self, columns: &[ArrayRef]) -> Result<Vec<u64>> {
        let mut codes = vec![0; columns.first().map_or(0, |column| column.len())];
        self.encode_into(columns, &mut codes).map(|()| codes)
    }

    /// Like [`Self::encode`], for all rows of a build side.
    pub(super) fn encode_all(&self, columns: &[ArrayRef], thread_count: usize) -> Result<Vec<u64>> {
        let mut codes = vec![0; columns.first().map_or(0, |column| column.len())];
        fill_in_parallel(&mut codes, thread_count, |rows, codes| {
            let parts = columns.iter().map(|column| column.slice(rows.start, rows.len()));
            self.encode_into(&Vec::from_iter(parts), codes)
        })?;
        Ok(codes)
    }

    /// `codes` must be zeros.
    fn encode_into(&self, columns: &[ArrayRef], codes: &mut [u64]) -> Result<()> {
        match self {
            KeyEncoder::Packed(domains) => {
                for (column, domain) in columns.iter().zip(domains) {
                    domain.pack(column, codes)?;
                }
            }
            KeyEncoder::Hashed(_) => {
                create_hashes(columns, &RandomState::default(), codes)?;
                codes.iter_mut().for_each(|code| *code >>= 1);
            }
        }
        let matches_null = |idx: usize| matches!(self, KeyEncoder::Hashed(all) if all[idx]);
        let strict = columns.iter().enumerate().filter(|(idx, _)| !matches_null(*idx));
        for nulls in strict.filter_map(|(_, column)| column.logical_nulls()) {
            (!nulls.inner()).set_indices().for_each(|row| codes[row] = NO_CODE);
        }
        Ok(())
    }
}

/// Spreads the bits of a code.
#[inline(always)]
pub(super) fn scramble(code: u64) -> u64 {
    let product = u128::from(code ^ 0x243f_6a88_85a3_08d3).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    (product as u64 ^ (product >> 64) as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::array::StringViewArray;

    use super::*;

    fn strings(count: usize, distinct_count: usize) -> ArrayRef {
        let string = |row: usize| (row % 11 != 3).then(|| "ab".repeat(row % distinct_count));
        Arc::new((0..count).map(string).collect::<StringViewArray>())
    }

    #[test]
    fn strings_have_the_same_codes_with_and_without_a_dictionary() -> Result<()> {
        let encoder = KeyEncoder::new(&[strings(100, 9)], &[]);
        assert!(encoder.is_exact());
        let plain = strings(500, 14);
        let expected = encoder.encode(std::slice::from_ref(&plain))?;
        for (string, code) in plain.as_string_view().iter().zip(&expected) {
            assert_eq!(*code != NO_CODE, string.is_some_and(|string| string.len() < 2 * 9));
        }
        let coded = Codes::compute(&plain, 15).expect("few values").into_array()?;
        assert_eq!(encoder.encode(&[coded])?, expected);
        Ok(())
    }

    #[test]
    fn the_strings_of_a_large_build_side_are_hashed() {
        assert!(!KeyEncoder::new(&[strings(NUMBERED_ROWS_MAX + 1, 3)], &[]).is_exact());
    }
}
