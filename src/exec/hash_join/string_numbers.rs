//! The distinct strings of a small build side, numbered, so that a string key is packed like an
//! integer. Probe rows with dictionary codes look up each value of their dictionary once.

use std::hash::BuildHasher;
use std::sync::{Arc, Weak};

use datafusion::arrow::array::{Array, ArrayRef, AsArray, StringViewArray};
use datafusion::common::Result;
use datafusion::common::hash_utils::RandomState;
use parking_lot::Mutex;
use swath_common::hash_index::{HASH_START, HashIndex, UNKNOWN, mix};
use swath_common::string_view::INLINE_LEN_MAX;
use swath_common::values::dictionary_codes::{Codes, cast_to_views};

use crate::expr::memoize::is_dictionary_due;

/// The index of more rows does not stay in the processor's cache.
const BUILD_ROWS_MAX: usize = 1 << 15;
/// The number of dictionaries whose numbers are kept. Each task reads one at a time.
const DICTIONARIES_MAX: usize = 256;

#[derive(Debug)]
pub(super) struct StringNumbers {
    index: HashIndex,
    strings: StringViewArray,
    /// The first row of `strings` with each number.
    first_rows: Vec<u32>,
    dictionaries: Mutex<Vec<DictionaryNumbers>>,
}

#[derive(Debug)]
struct DictionaryNumbers {
    dictionary: Weak<dyn Array>,
    numbers: Arc<[u32]>,
}

#[inline(always)]
fn is_inline(view: u128) -> bool {
    view as u32 as usize <= INLINE_LEN_MAX
}

#[inline(always)]
fn hash_string(strings: &StringViewArray, row: usize) -> u64 {
    match strings.views()[row] {
        view if is_inline(view) => mix(mix(HASH_START, view as u64), (view >> u64::BITS) as u64),
        _ => RandomState::default().hash_one(strings.value(row).as_bytes()),
    }
}

impl StringNumbers {
    /// `None` unless the column has strings, and few rows.
    pub(super) fn new(column: &ArrayRef) -> Option<Self> {
        if !column.data_type().is_string() || column.len() > BUILD_ROWS_MAX {
            return None;
        }
        let strings = cast_to_views(column).ok()?.as_string_view().clone();
        let mut numbers = StringNumbers {
            index: HashIndex::default(),
            strings: strings.clone(),
            first_rows: Vec::new(),
            dictionaries: Mutex::default(),
        };
        numbers.index.prepare();
        for row in (0..strings.len()).filter(|row| strings.is_valid(*row)) {
            if numbers.find_string(&strings, row) == UNKNOWN {
                numbers.index.add(hash_string(&strings, row), numbers.first_rows.len()).ok()?;
                numbers.first_rows.push(row as u32);
            }
        }
        Some(numbers)
    }

    /// The number of distinct strings, which are numbered from 0.
    pub(super) fn count(&self) -> usize {
        self.first_rows.len()
    }

    /// The number of each row's string. It is [`UNKNOWN`] for NULL, and for a string that the build
    /// side lacks.
    pub(super) fn find(&self, column: &ArrayRef) -> Result<Vec<u32>> {
        let strings = cast_to_views(column)?;
        let codes = Codes::find(&strings).filter(|it| it.dictionary.as_string_view_opt().is_some());
        if let Some(codes) = codes
            && let Some(numbers) = self.find_dictionary(&codes)
        {
            return Ok(codes.rows.iter().map(|code| numbers[*code as usize]).collect());
        }
        Ok(self.find_values(strings.as_string_view()))
    }

    /// The number of each value of a dictionary, unless it is new and much longer than the rows.
    fn find_dictionary(&self, Codes { dictionary, rows }: &Codes) -> Option<Arc<[u32]>> {
        let wanted = Arc::downgrade(dictionary);
        let is_wanted = |known: &&DictionaryNumbers| known.dictionary.ptr_eq(&wanted);
        if let Some(known) = self.dictionaries.lock().iter().find(is_wanted) {
            return Some(Arc::clone(&known.numbers));
        }
        if !is_dictionary_due(rows.len(), dictionary.len()) {
            return None;
        }
        let numbers: Arc<[u32]> = self.find_values(dictionary.as_string_view()).into();
        let mut dictionaries = self.dictionaries.lock();
        dictionaries.retain(|known| known.dictionary.strong_count() > 0);
        if dictionaries.len() == DICTIONARIES_MAX {
            dictionaries.remove(0);
        }
        dictionaries.push(DictionaryNumbers { dictionary: wanted, numbers: Arc::clone(&numbers) });
        Some(numbers)
    }

    fn find_values(&self, strings: &StringViewArray) -> Vec<u32> {
        let find =
            |row| if strings.is_valid(row) { self.find_string(strings, row) } else { UNKNOWN };
        (0..strings.len()).map(find).collect()
    }

    #[inline(always)]
    fn find_string(&self, strings: &StringViewArray, row: usize) -> u32 {
        let view = strings.views()[row];
        let is_equal = |number: usize| {
            let first = self.first_rows[number] as usize;
            match is_inline(view) {
                true => self.strings.views()[first] == view,
                false => self.strings.value(first) == strings.value(row),
            }
        };
        self.index.find(hash_string(strings, row), is_equal).unwrap_or(UNKNOWN)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn strings(count: usize, distinct_count: usize) -> ArrayRef {
        let string = |row: usize| (row % 11 != 3).then(|| "ab".repeat(row % distinct_count));
        Arc::new((0..count).map(string).collect::<StringViewArray>())
    }

    #[test]
    fn codes_give_the_numbers_of_their_strings_with_one_lookup_for_each_dictionary() -> Result<()> {
        let build = strings(100, 9);
        let numbers = StringNumbers::new(&build).expect("few strings");
        assert_eq!(numbers.count(), 9);
        let plain = strings(500, 14);
        let expected = numbers.find(&plain)?;
        for (string, number) in plain.as_string_view().iter().zip(&expected) {
            let first = numbers.first_rows.get(*number as usize);
            let found = first.map(|row| build.as_string_view().value(*row as usize));
            assert_eq!(found, string.filter(|string| string.len() < 2 * 9));
        }
        assert!(numbers.dictionaries.lock().is_empty());
        let codes = Codes::compute(&plain, 15).expect("few values");
        for _ in 0..2 {
            assert_eq!(numbers.find(&codes.clone().into_array()?)?, expected);
            assert_eq!(numbers.dictionaries.lock().len(), 1);
        }
        Ok(())
    }

    #[test]
    fn a_large_build_side_is_not_numbered() {
        assert!(StringNumbers::new(&strings(BUILD_ROWS_MAX + 1, 3)).is_none());
    }
}
