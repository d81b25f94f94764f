//! Key lookup with prediction.
//!
//! Most objects of a file list their keys in the same order, so the key that followed the previous
//! key last time is compared first. Only a misprediction costs a hash lookup.

use std::collections::HashMap;

/// Compares keys; short ones by their first and last bytes, which is faster than calling `memcmp`.
#[inline(always)]
fn is_equal(one: &[u8], other: &[u8]) -> bool {
    #[inline(always)]
    fn have_same_ends<const LEN: usize>(one: &[u8], other: &[u8]) -> bool {
        one.first_chunk::<LEN>() == other.first_chunk()
            && one.last_chunk::<LEN>() == other.last_chunk()
    }
    one.len() == other.len()
        && match one.len() {
            2..4 => have_same_ends::<2>(one, other),
            4..8 => have_same_ends::<4>(one, other),
            8..=16 => have_same_ends::<8>(one, other),
            _ => one == other,
        }
}

/// Numbers the distinct keys of the objects at one path, in order of first appearance.
#[derive(Debug, Default)]
pub(super) struct KeyIndex {
    /// Each key with the number of the key that followed it last.
    keys: Vec<(Box<[u8]>, usize)>,
    numbers: HashMap<Box<[u8]>, usize>,
    /// The number of the first key of the last object.
    first: usize,
}

impl KeyIndex {
    /// The number of a key; `previous` is that of the key before it in the same object.
    #[inline(always)]
    pub(super) fn find(&mut self, key: &[u8], previous: Option<usize>) -> Option<usize> {
        let predicted = previous.map_or(self.first, |previous| self.keys[previous].1);
        if self.keys.get(predicted).is_some_and(|(known, _)| is_equal(known, key)) {
            return Some(predicted);
        }
        self.find_unpredicted(key, previous)
    }

    #[inline(never)]
    fn find_unpredicted(&mut self, key: &[u8], previous: Option<usize>) -> Option<usize> {
        let number = *self.numbers.get(key)?;
        match previous {
            Some(previous) => self.keys[previous].1 = number,
            None => self.first = number,
        }
        Some(number)
    }

    /// Adds a key that [`KeyIndex::find`] did not find, and returns its number.
    pub(super) fn insert(&mut self, key: &[u8]) -> usize {
        let number = self.keys.len();
        self.keys.push((key.into(), number + 1));
        self.numbers.insert(key.into(), number);
        number
    }
}
