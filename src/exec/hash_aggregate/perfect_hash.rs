//! Perfect hashing: an array indexed directly by the key, for integers in a small or dense range,
//! few distinct strings, and booleans.
//!
//! Such keys need neither a hash nor a comparison. The array layout is derived from the keys that a
//! table has seen after a while; a key outside it falls back to the normal lookup.

use swath_common::cpu::with_best_instructions;
use swath_common::hash_index::STRIDE;

/// With positions of up to this many bits, the array stays in the CPU cache and has `u16` entries.
const SMALL_BITS_MAX: u32 = 16;
/// The most bits that a position may have.
const BITS_MAX: u32 = 21;
/// A large array may have this many positions per group. Beyond that, a hash table is smaller.
const POSITIONS_PER_GROUP_MAX: usize = 4;
/// Keys with more columns rarely have few enough combinations of values.
const COLUMNS_MAX: usize = 8;
/// The entry of a key that has not been seen.
const EMPTY: u32 = 0;

/// The bits that a column occupies in a packed key.
#[derive(Debug, Clone, Copy)]
pub(super) struct BitField {
    pub(super) word: usize,
    pub(super) shift: u32,
    pub(super) width: u32,
}

/// One column's part of a position: its value minus `min_value`, in `bits` bits at `offset`.
#[derive(Debug, Clone, Copy)]
struct Axis {
    field: BitField,
    min_value: u64,
    bits: u32,
    offset: u32,
}

/// Maps keys to groups by direct indexing.
#[derive(Debug, Default)]
pub(super) struct PerfectHash {
    axes: Vec<Axis>,
    /// The group index plus one for each position. Keys that are out of range map to the last
    /// entry, which is always empty.
    groups: GroupArray,
}

#[derive(Debug)]
enum GroupArray {
    Small(Vec<u16>),
    Large(Vec<u32>),
}

impl Default for GroupArray {
    fn default() -> Self {
        GroupArray::Small(Vec::new())
    }
}

impl GroupArray {
    fn len(&self) -> usize {
        match self {
            GroupArray::Small(groups) => groups.len(),
            GroupArray::Large(groups) => groups.len(),
        }
    }
}

impl BitField {
    #[inline]
    fn mask(self) -> u64 {
        u64::MAX.wrapping_shr(u64::BITS.wrapping_sub(self.width))
    }

    #[inline]
    fn extract<const N: usize>(self, key: &[u64; N]) -> u64 {
        key[self.word.min(N - 1)].wrapping_shr(self.shift) & self.mask()
    }

    /// The sign-extended value, so that small negative and positive integers form one range.
    fn extract_signed<const N: usize>(self, key: &[u64; N]) -> i64 {
        let spare = u64::BITS - self.width;
        ((self.extract(key) << spare) as i64) >> spare
    }
}

impl PerfectHash {
    /// Builds the array for the keys of the existing groups, if their ranges are small enough.
    /// Groups with a bit set in their NULL mask get no entry.
    pub(super) fn new<const N: usize>(
        columns: &[BitField],
        keys: &[[u64; N]],
        has_no_nulls: impl Fn(usize) -> bool,
    ) -> Option<Self> {
        if columns.len() > COLUMNS_MAX || keys.is_empty() {
            return None;
        }
        let mut axes = Vec::with_capacity(columns.len());
        let mut offset = 0;
        for field in columns.iter().copied() {
            let values = || keys.iter().map(|key| field.extract_signed(key));
            let (min_value, max_value) = (values().min()?, values().max()?);
            let span = max_value.abs_diff(min_value);
            let bits = u64::BITS - span.leading_zeros();
            axes.push(Axis { field, min_value: min_value as u64, bits, offset });
            offset += bits;
            if offset > BITS_MAX {
                return None;
            }
        }
        let position_count = 1 << offset;
        let groups = match offset {
            ..=SMALL_BITS_MAX => GroupArray::Small(vec![0; position_count + 1]),
            _ if position_count <= keys.len() * POSITIONS_PER_GROUP_MAX => {
                GroupArray::Large(vec![0; position_count + 1])
            }
            _ => return None,
        };
        let mut table = PerfectHash { axes, groups };
        for (group, key) in keys.iter().enumerate().filter(|(group, _)| has_no_nulls(*group)) {
            table.insert(table.position(key), group);
        }
        Some(table)
    }

    pub(super) fn size(&self) -> usize {
        match &self.groups {
            GroupArray::Small(groups) => groups.capacity() * size_of::<u16>(),
            GroupArray::Large(groups) => groups.capacity() * size_of::<u32>(),
        }
    }

    pub(super) fn is_enabled(&self) -> bool {
        self.groups.len() > 0
    }

    fn out_of_range(&self) -> u32 {
        self.groups.len() as u32 - 1
    }

    #[inline]
    pub(super) fn position<const N: usize>(&self, key: &[u64; N]) -> u32 {
        self.axes
            .iter()
            .fold(0, |position, axis| position | axis.position_bits(key))
            .min(self.out_of_range())
    }

    /// Looks up at most [`STRIDE`] keys. Returns false if any is missing; its group is
    /// `usize::MAX`.
    #[inline]
    pub(super) fn look_up<const N: usize>(&self, keys: &[[u64; N]], groups: &mut [usize]) -> bool {
        let mut positions = [0; STRIDE];
        with_best_instructions(
            #[inline(always)]
            || {
                for axis in self.axes.iter().copied() {
                    for (position, key) in positions.iter_mut().zip(keys) {
                        *position |= axis.position_bits(key);
                    }
                }
            },
        );
        self.find(&positions, groups)
    }

    #[inline]
    fn find(&self, positions: &[u32; STRIDE], groups: &mut [usize]) -> bool {
        match &self.groups {
            GroupArray::Small(entries) => find(entries, positions, groups),
            GroupArray::Large(entries) => find(entries, positions, groups),
        }
    }

    /// A group index that does not fit in an entry leaves it empty.
    pub(super) fn insert(&mut self, position: u32, group: usize) {
        if position >= self.out_of_range() {
            return;
        }
        match &mut self.groups {
            GroupArray::Small(groups) => {
                groups[position as usize] = u16::try_from(group + 1).unwrap_or_default();
            }
            GroupArray::Large(groups) => {
                groups[position as usize] = u32::try_from(group + 1).unwrap_or_default();
            }
        }
    }
}

/// Reads the group at each position. Returns false if any entry is empty.
#[inline]
fn find<T: Copy + Into<u32>>(
    entries: &[T],
    positions: &[u32; STRIDE],
    groups: &mut [usize],
) -> bool {
    let out_of_range = entries.len() as u32 - 1;
    let mut is_complete = true;
    for (group, position) in groups.iter_mut().zip(positions) {
        let entry: u32 = entries[(*position).min(out_of_range) as usize].into();
        is_complete &= entry != EMPTY;
        // An empty entry becomes `usize::MAX`.
        *group = (entry as usize).wrapping_sub(1);
    }
    is_complete
}

impl Axis {
    /// This column's bits of the position, or `u32::MAX` if the value is out of range.
    #[inline]
    fn position_bits<const N: usize>(self, key: &[u64; N]) -> u32 {
        let value = self.field.extract(key).wrapping_sub(self.min_value) & self.field.mask();
        if value.wrapping_shr(self.bits) == 0 {
            (value as u32).wrapping_shl(self.offset)
        } else {
            u32::MAX
        }
    }
}
