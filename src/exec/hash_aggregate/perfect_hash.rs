//! Perfect hashing: an array indexed directly by the key, for integers in a small or dense range,
//! few distinct strings, and booleans.
//!
//! Such keys need neither a hash nor a comparison. The array layout is derived from the keys that a
//! table has seen after a while; a key outside it falls back to the normal lookup.

use crate::common::cpu::with_best_instructions;
use crate::common::hash_index::STRIDE;

/// With so many bits of a position its groups stay in the cache, and their numbers are as short.
const BITS_NEAR: u32 = 16;
/// At most so many bits, ...
const BITS_MAX: u32 = 21;
/// ... and so many positions for each group: with more, a hash table takes less memory.
const POSITIONS_PER_GROUP_MAX: usize = 4;
/// A column at most: what has more values than that hardly shares positions.
const COLUMNS_MAX: usize = 8;
/// A key that has not been seen.
const NONE: u32 = 0;

/// Where a column stands in the words of a key.
#[derive(Debug, Clone, Copy)]
pub(super) struct Bits {
    pub(super) word: usize,
    pub(super) shift: u32,
    pub(super) width: u32,
}

/// A column's part of a position.
#[derive(Debug, Clone, Copy)]
struct Axis {
    of: Bits,
    least: u64,
    bits: u32,
    at: u32,
}

/// Maps keys to groups by direct indexing.
#[derive(Debug, Default)]
pub(super) struct PerfectHash {
    axes: Vec<Axis>,
    /// With one added; the last is the place of all keys outside, and always empty.
    groups: Groups,
}

/// The groups of positions: in short numbers as long as there are few positions.
#[derive(Debug)]
enum Groups {
    Near(Vec<u16>),
    Far(Vec<u32>),
}

impl Default for Groups {
    fn default() -> Self {
        Groups::Near(Vec::new())
    }
}

impl Groups {
    fn len(&self) -> usize {
        match self {
            Groups::Near(groups) => groups.len(),
            Groups::Far(groups) => groups.len(),
        }
    }
}

impl Bits {
    #[inline]
    fn mask(self) -> u64 {
        u64::MAX.wrapping_shr(u64::BITS.wrapping_sub(self.width))
    }

    #[inline]
    fn of<const N: usize>(self, key: &[u64; N]) -> u64 {
        key[self.word.min(N - 1)].wrapping_shr(self.shift) & self.mask()
    }

    /// The value as one that is ordered as signed numbers are.
    fn ordered<const N: usize>(self, key: &[u64; N]) -> i64 {
        let spare = u64::BITS - self.width;
        ((self.of(key) << spare) as i64) >> spare
    }
}

impl PerfectHash {
    /// Positions for the keys of groups, if their columns have few values. Those that `is_plain` denies are
    /// without one.
    pub(super) fn new<const N: usize>(
        columns: &[Bits],
        keys: &[[u64; N]],
        is_plain: impl Fn(usize) -> bool,
    ) -> Option<Self> {
        if columns.len() > COLUMNS_MAX || keys.is_empty() {
            return None;
        }
        let mut axes = Vec::with_capacity(columns.len());
        let mut at = 0;
        for of in columns.iter().copied() {
            let values = || keys.iter().map(|key| of.ordered(key));
            let (least, most) = (values().min()?, values().max()?);
            let span = most.abs_diff(least);
            let bits = u64::BITS - span.leading_zeros();
            axes.push(Axis { of, least: least as u64, bits, at });
            at += bits;
            if at > BITS_MAX {
                return None;
            }
        }
        let position_count = 1 << at;
        let groups = match at {
            ..=BITS_NEAR => Groups::Near(vec![0; position_count + 1]),
            _ if position_count <= keys.len() * POSITIONS_PER_GROUP_MAX => {
                Groups::Far(vec![0; position_count + 1])
            }
            _ => return None,
        };
        let mut direct = PerfectHash { axes, groups };
        for (group, key) in keys.iter().enumerate().filter(|(group, _)| is_plain(*group)) {
            direct.put(direct.position(key), group);
        }
        Some(direct)
    }

    pub(super) fn size(&self) -> usize {
        match &self.groups {
            Groups::Near(groups) => groups.capacity() * size_of::<u16>(),
            Groups::Far(groups) => groups.capacity() * size_of::<u32>(),
        }
    }

    pub(super) fn is_on(&self) -> bool {
        self.groups.len() > 0
    }

    fn outside(&self) -> u32 {
        self.groups.len() as u32 - 1
    }

    /// The position of a key.
    #[inline]
    pub(super) fn position<const N: usize>(&self, key: &[u64; N]) -> u32 {
        self.axes.iter().fold(0, |position, axis| position | axis.of(key)).min(self.outside())
    }

    /// The groups of at most [`STRIDE`] keys; false if some have none.
    #[inline]
    pub(super) fn look_up<const N: usize>(&self, keys: &[[u64; N]], groups: &mut [usize]) -> bool {
        let mut positions = [0; STRIDE];
        with_best_instructions(
            #[inline(always)]
            || {
                for axis in self.axes.iter().copied() {
                    for (position, key) in positions.iter_mut().zip(keys) {
                        *position |= axis.of(key);
                    }
                }
            },
        );
        self.find(&positions, groups)
    }

    #[inline]
    fn find(&self, positions: &[u32; STRIDE], groups: &mut [usize]) -> bool {
        match &self.groups {
            Groups::Near(known) => find(known, positions, groups),
            Groups::Far(known) => find(known, positions, groups),
        }
    }

    pub(super) fn put(&mut self, position: u32, group: usize) {
        if position >= self.outside() {
            return;
        }
        match &mut self.groups {
            Groups::Near(groups) => {
                groups[position as usize] = u16::try_from(group + 1).unwrap_or_default();
            }
            Groups::Far(groups) => {
                groups[position as usize] = u32::try_from(group + 1).unwrap_or_default();
            }
        }
    }
}

/// Gives each position's group; false if some have none.
#[inline]
fn find<T: Copy + Into<u32>>(known: &[T], positions: &[u32; STRIDE], groups: &mut [usize]) -> bool {
    let outside = known.len() as u32 - 1;
    let mut is_complete = true;
    for (group, position) in groups.iter_mut().zip(positions) {
        let entry: u32 = known[(*position).min(outside) as usize].into();
        is_complete &= entry != NONE;
        // None becomes usize::MAX.
        *group = (entry as usize).wrapping_sub(1);
    }
    is_complete
}

impl Axis {
    /// Its part of a position; beyond all of them if the value lies outside.
    #[inline]
    fn of<const N: usize>(self, key: &[u64; N]) -> u32 {
        let value = self.of.of(key).wrapping_sub(self.least) & self.of.mask();
        if value.wrapping_shr(self.bits) == 0 {
            (value as u32).wrapping_shl(self.at)
        } else {
            u32::MAX
        }
    }
}
