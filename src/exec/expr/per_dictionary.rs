//! What was computed for all values of the dictionaries that the tasks of an operator are reading.

use std::sync::{Arc, Weak};

use datafusion::arrow::array::Array;
use parking_lot::Mutex;
use swath_common::lru_list::LruList;
use swath_common::values::dictionary_codes::Codes;

/// Cached columns have a dictionary for each batch, and all of them stay alive.
const DICTIONARIES_MAX: usize = 256;

/// Whether to compute something for each value of a dictionary that this many rows have referred
/// to. Waiting for them bounds the loss if few more follow.
pub(crate) fn is_dictionary_due(row_count: usize, value_count: usize) -> bool {
    row_count * 4 >= value_count
}

#[derive(Debug)]
pub(crate) struct PerDictionary<T>(Mutex<Entries<T>>);

type Entries<T> = LruList<Entry<T>, DICTIONARIES_MAX>;

#[derive(Debug)]
struct Entry<T> {
    dictionary: Weak<dyn Array>,
    state: State<T>,
}

#[derive(Debug, Clone)]
enum State<T> {
    /// This many rows have referred to the dictionary.
    Counting(usize),
    /// `None` if the computation failed, or if a task is at it.
    Computed(Option<T>),
}

impl<T> Default for PerDictionary<T> {
    fn default() -> Self {
        PerDictionary(Mutex::default())
    }
}

impl<T: Clone> PerDictionary<T> {
    /// The result for the dictionary of some rows. One task computes it, once `is_due` accepts the
    /// number of rows that have referred to the dictionary.
    pub(crate) fn get(
        &self,
        codes: &Codes,
        is_due: impl FnOnce(usize) -> bool,
        compute: impl FnOnce() -> Option<T>,
    ) -> Option<T> {
        let dictionary = Arc::downgrade(&codes.dictionary);
        let mut entries = self.0.lock();
        let state = Self::state_of(&mut entries, &dictionary);
        match state {
            State::Computed(result) => return result.clone(),
            State::Counting(row_count) => {
                *row_count += codes.rows.len();
                if !is_due(*row_count) {
                    return None;
                }
            }
        }
        *state = State::Computed(None);
        drop(entries);
        let result = compute();
        *Self::state_of(&mut self.0.lock(), &dictionary) = State::Computed(result.clone());
        result
    }

    /// Adds an entry for the dictionary if it has none.
    fn state_of<'a>(entries: &'a mut Entries<T>, dictionary: &Weak<dyn Array>) -> &'a mut State<T> {
        let is_wanted = |entry: &Entry<T>| entry.dictionary.ptr_eq(dictionary);
        if entries.find(is_wanted).is_none() {
            entries.retain(|entry| entry.dictionary.strong_count() > 0);
            entries.push(Entry { dictionary: Weak::clone(dictionary), state: State::Counting(0) });
        }
        &mut entries.find(is_wanted).expect("it was added").state
    }
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::array::StringViewArray;

    use super::*;

    #[test]
    fn a_result_or_a_failure_is_computed_once_when_it_is_due() {
        let codes = || Codes {
            dictionary: Arc::new(StringViewArray::from(vec!["a"])),
            rows: vec![0; 4].into(),
        };
        let (results, first, second) = (PerDictionary::default(), codes(), codes());
        let get =
            |codes: &Codes, result: Option<i32>| results.get(codes, |count| count >= 8, || result);
        assert_eq!([get(&first, Some(1)), get(&second, Some(2))], [None, None]);
        assert_eq!([get(&first, Some(3)), get(&second, None)], [Some(3), None]);
        assert_eq!([get(&first, Some(5)), get(&second, Some(6))], [Some(3), None]);
    }
}
