//! A short list of cache entries, from which the least recently used one is evicted. Entries are
//! found by any test, so their keys need be neither hashable nor cheap to copy.

/// The most recently used entry is the last.
#[derive(Debug)]
pub struct LruList<T, const LEN_MAX: usize>(Vec<T>);

impl<T, const LEN_MAX: usize> Default for LruList<T, LEN_MAX> {
    fn default() -> Self {
        LruList(Vec::new())
    }
}

impl<T, const LEN_MAX: usize> LruList<T, LEN_MAX> {
    /// The most recently used entry that passes a test. This counts as a use.
    pub fn find(&mut self, is_wanted: impl FnMut(&T) -> bool) -> Option<&mut T> {
        let position = self.0.iter().rposition(is_wanted)?;
        self.0[position..].rotate_left(1);
        self.0.last_mut()
    }

    /// Adds an entry, and returns the one that it evicts.
    pub fn push(&mut self, entry: T) -> Option<T> {
        let evicted = if self.0.len() == LEN_MAX { self.evict() } else { None };
        self.0.push(entry);
        evicted
    }

    /// Removes the least recently used entry.
    pub fn evict(&mut self) -> Option<T> {
        (!self.0.is_empty()).then(|| self.0.remove(0))
    }

    pub fn retain(&mut self, is_kept: impl FnMut(&T) -> bool) {
        self.0.retain(is_kept);
    }

    pub fn entries(&self) -> &[T] {
        &self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_list_evicts_the_entry_that_was_unused_for_longest() {
        let mut list = LruList::<i32, 2>::default();
        assert_eq!([list.push(1), list.push(2)], [None, None]);
        assert_eq!(list.find(|entry| *entry == 1), Some(&mut 1));
        assert_eq!(list.find(|entry| *entry == 3), None);
        assert_eq!([list.push(3), list.push(4)], [Some(2), Some(1)]);
    }
}
