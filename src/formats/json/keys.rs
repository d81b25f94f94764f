//! Key lookup with prediction.
//!
//! Most objects of a file list their keys in the same order, so the key that followed the previous
//! key last time is compared first. Only a misprediction costs a hash lookup.

use std::collections::HashMap;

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
        if self.keys.get(predicted).is_some_and(|(known, _)| **known == *key) {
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
