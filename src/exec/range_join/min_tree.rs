//! A tree of block minimums, which reports the keys up to a bound within a range of positions in
//! O(log n) for each one that it finds.
//!
//! Keys are atomic so that tasks can remove them while others search. Removal only raises values,
//! so a stale minimum is too low, which costs time but never hides a key.

use std::ops::Range;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

const FANOUT_BITS: usize = 4;
const FANOUT: usize = 1 << FANOUT_BITS;

pub(super) struct MinTree {
    /// The keys, then the minimums of the blocks of each level.
    levels: Vec<Vec<AtomicU64>>,
}

fn minimum(block: &[AtomicU64]) -> u64 {
    block.iter().map(|key| key.load(Relaxed)).min().unwrap_or(u64::MAX)
}

impl MinTree {
    pub(super) fn new(keys: impl Iterator<Item = u64>) -> Self {
        let mut levels: Vec<Vec<AtomicU64>> = vec![keys.map(AtomicU64::new).collect()];
        while let Some(level) = levels.last().filter(|level| level.len() > FANOUT) {
            let above = level.chunks(FANOUT).map(|block| AtomicU64::new(minimum(block))).collect();
            levels.push(above);
        }
        MinTree { levels }
    }

    /// Appends up to `limit` positions in `range` whose key is at most `bound`. Returns the
    /// position at which to continue.
    #[inline]
    pub(super) fn scan(
        &self,
        range: Range<usize>,
        bound: u64,
        limit: usize,
        found: &mut Vec<u32>,
    ) -> usize {
        let (keys, len_max) = (&self.levels[0], found.len().saturating_add(limit));
        let mut position = range.start;
        while position < range.end && found.len() < len_max {
            let skipped = self.skippable(position, bound);
            if skipped > 0 {
                position += skipped;
                continue;
            }
            let end = ((position | (FANOUT - 1)) + 1).min(range.end);
            let end = position + (end - position).min(len_max - found.len());
            let (mut block, mut count) = ([0; FANOUT], 0);
            for (key, at) in keys[position..end].iter().zip(position..) {
                block[count % FANOUT] = at as u32;
                count += usize::from(key.load(Relaxed) <= bound);
            }
            found.extend_from_slice(&block[..count]);
            position = end;
        }
        position.min(range.end)
    }

    /// The length of the largest block that starts at `position` and has no key up to `bound`.
    #[inline]
    fn skippable(&self, position: usize, bound: u64) -> usize {
        let mut len = 0;
        for (height, level) in self.levels.iter().enumerate().skip(1) {
            let shift = height * FANOUT_BITS;
            let is_aligned = position.trailing_zeros() as usize >= shift;
            if !is_aligned || level[position >> shift].load(Relaxed) <= bound {
                break;
            }
            len = 1 << shift;
        }
        len
    }

    /// Hides a key from later scans with a bound below `u64::MAX`.
    pub(super) fn remove(&self, mut position: usize) {
        let mut key = u64::MAX;
        for level in &self.levels {
            if level[position].fetch_max(key, Relaxed) >= key {
                return;
            }
            position /= FANOUT;
            key = minimum(&level[position * FANOUT..level.len().min((position + 1) * FANOUT)]);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scans_resume_and_skip_removed_keys() {
        let key = |position: u64| position * 7919 % 5003;
        let tree = MinTree::new((0..5000).map(key));
        (0..5000).step_by(3).for_each(|position| tree.remove(position));
        for (bound, limit) in [(0, 1), (9, 2), (700, 5), (6000, 100)] {
            let (mut found, mut position) = (Vec::new(), 37);
            while position < 4990 {
                position = tree.scan(position..4990, bound, limit, &mut found);
            }
            let expected = (37..4990_u32).filter(|at| at % 3 != 0 && key(u64::from(*at)) <= bound);
            assert_eq!(found, expected.collect::<Vec<_>>());
        }
    }
}
