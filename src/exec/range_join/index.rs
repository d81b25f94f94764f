//! The index over the build side of a range join.
//!
//! Rows are sorted by group, then by the key of the first inequality, so a binary search finds
//! where the matches of a probe row end. The running minimum of the second key shows where they
//! start. If no interval lies within another, every row in between matches. Otherwise a [`MinTree`]
//! skips those that do not, so a few long intervals do not cause long scans.

use std::cmp::Reverse;
use std::hint::select_unpredictable;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::common::{JoinSide, JoinType, Result, resources_err};
use swath_common::parallel::{map_in_parallel, split_into};

use super::condition::JoinSpec;
use super::key_groups::{KeyGroups, NO_GROUP, Shard};
use super::min_tree::MinTree;
use super::order_keys::Encoding;
use crate::build_dictionaries::BuildDictionaries;

/// What building an index takes for each row, at most, apart from encoded strings.
pub(super) const BUILD_BYTES_PER_ROW: usize = 64;
/// How many binary searches advance together, so that their cache misses overlap.
const LANES: usize = 16;
/// Fewer entries are sorted by one thread.
const PARALLEL_SORT_MIN: usize = 1 << 16;

pub(super) struct RangeIndex {
    pub(super) batch: RecordBatch,
    pub(super) dictionaries: BuildDictionaries,
    /// The row of `batch` at each position.
    pub(super) rows: Vec<u32>,
    /// For each row, whether it has a match. Empty if the join type does not need to know.
    pub(super) matched: Vec<AtomicBool>,
    groups: KeyGroups,
    /// The first position of each group, and the end of the last.
    group_starts: Vec<u32>,
    encodings: Vec<Encoding>,
    first_keys: Vec<u64>,
    /// The minimum of the second keys from the start of the group to each position.
    running_minimums: Vec<u64>,
    second_keys: Option<MinTree>,
    /// Whether a row is removed once it has a match, because further matches change nothing.
    removes_matches: bool,
    is_exact: bool,
}

/// The positions at which one probe row may still have matches.
#[derive(Clone, Copy)]
pub(super) struct Cursor {
    pub(super) row: u32,
    start: u32,
    end: u32,
    /// The probe key of the second inequality.
    bound: u64,
}

impl Cursor {
    #[inline]
    pub(super) fn is_exhausted(&self) -> bool {
        self.start >= self.end
    }
}

#[derive(Clone, Copy, Default)]
struct Entry {
    group: u32,
    row: u32,
    first: u64,
    second: u64,
}

impl Entry {
    /// Ties are in descending order of the second key, which keeps that key monotonic if possible.
    #[inline]
    fn sort_key(&self) -> (u64, Reverse<u64>) {
        (self.first, Reverse(self.second))
    }
}

impl RangeIndex {
    pub(super) fn new(spec: &JoinSpec, batch: RecordBatch, thread_count: usize) -> Result<Self> {
        let row_count = batch.num_rows();
        if row_count >= NO_GROUP as usize {
            return resources_err!("a range join has more than four billion rows in one task");
        }
        let (mut valid, mut is_exact) = (BooleanBuffer::new_set(row_count), true);
        let (mut encodings, mut keys) = (Vec::new(), Vec::new());
        for inequality in &spec.inequalities {
            let (encoding, side) = Encoding::for_build_side(inequality, &batch)?;
            valid = &valid & &side.valid;
            is_exact &= side.is_exact;
            encodings.push(encoding);
            keys.push(side.keys);
        }
        let equal_keys = spec.keys(JoinSide::Left, &batch)?;
        let (groups, shards) =
            KeyGroups::new(&equal_keys, valid, spec.null_equality, thread_count)?;
        let sort_count = thread_count / shards.len();
        let sorted = map_in_parallel(shards, thread_count, |shard| {
            let (mut entries, ends) = group_entries(shard, &keys);
            sort_groups(&mut entries, sort_count);
            (entries, ends)
        });
        drop(keys);
        let (mut group_starts, mut shards) = (vec![0], Vec::new());
        for (entries, ends) in sorted {
            let first = group_starts[group_starts.len() - 1];
            group_starts.extend(ends.into_iter().map(|end| first + end));
            shards.push(entries);
        }
        let Columns { rows, first_keys, running_minimums, is_monotonic } = Columns::new(&shards);
        let removes_matches =
            matches!(spec.join_type, JoinType::LeftSemi | JoinType::LeftAnti | JoinType::LeftMark);
        let tracks_matches =
            removes_matches || matches!(spec.join_type, JoinType::Left | JoinType::Full);
        let tracked_count = if tracks_matches { row_count } else { 0 };
        let has_null = matches!(spec.join_type, JoinType::Right | JoinType::Full);
        Ok(RangeIndex {
            dictionaries: BuildDictionaries::new(batch.columns().iter().map(Some), has_null)?,
            batch,
            rows,
            matched: (0..tracked_count).map(|_| AtomicBool::new(false)).collect(),
            groups,
            group_starts,
            encodings,
            first_keys,
            running_minimums,
            second_keys: (!is_monotonic || removes_matches)
                .then(|| MinTree::new(shards.iter().flatten().map(|entry| entry.second))),
            removes_matches,
            is_exact,
        })
    }

    /// Bytes that are held, apart from `batch`.
    pub(super) fn size(&self) -> usize {
        let key_count = 2 + usize::from(self.second_keys.is_some());
        self.rows.len() * (size_of::<u32>() + key_count * size_of::<u64>())
            + self.matched.len()
            + self.groups.size()
            + size_of_val(self.group_starts.as_slice())
            + self.encodings.iter().map(Encoding::size).sum::<usize>()
    }

    /// Returns a cursor for each probe row that may have matches, in row order, and whether the
    /// indexed inequalities are certain to hold for all that the cursors find.
    pub(super) fn search(
        &self,
        spec: &JoinSpec,
        batch: &RecordBatch,
    ) -> Result<(Vec<Cursor>, bool)> {
        if self.rows.is_empty() {
            return Ok((Vec::new(), true));
        }
        let (mut valid, mut is_exact) = (BooleanBuffer::new_set(batch.num_rows()), self.is_exact);
        let mut keys = Vec::new();
        for (inequality, encoding) in spec.inequalities.iter().zip(&self.encodings) {
            let side = encoding.probe_keys(inequality, batch)?;
            valid = &valid & &side.valid;
            is_exact &= side.is_exact;
            keys.push(side.keys);
        }
        let groups = self.groups.find(&spec.keys(JoinSide::Right, batch)?, &valid)?;
        let mut cursors = Vec::with_capacity(groups.len());
        for (row, group) in groups.into_iter().enumerate().filter(|(_, group)| *group != NO_GROUP) {
            cursors.push(Cursor {
                row: row as u32,
                start: self.group_starts[group as usize],
                end: self.group_starts[group as usize + 1],
                bound: keys.get(1).map_or(0, |second| second[row]),
            });
        }
        cursors.chunks_mut(LANES).for_each(|lanes| self.find_ends(lanes, &keys[0]));
        cursors.retain_mut(|cursor| {
            if spec.has_two_bounds() {
                self.find_start(cursor);
            }
            !cursor.is_exhausted()
        });
        Ok((cursors, is_exact))
    }

    /// Ends each cursor, which spans a whole group, after the last first key within its bound.
    #[inline]
    fn find_ends(&self, cursors: &mut [Cursor], probe_keys: &[u64]) {
        let keys = self.first_keys.as_slice();
        let (mut bases, mut lens, mut bounds) = ([0_usize; LANES], [1_usize; LANES], [0; LANES]);
        for (lane, cursor) in cursors.iter().enumerate() {
            bases[lane] = cursor.start as usize;
            lens[lane] = (cursor.end - cursor.start) as usize;
            bounds[lane] = probe_keys[cursor.row as usize];
        }
        let longest = lens.into_iter().max().unwrap_or(1);
        for _ in 0..longest.next_power_of_two().trailing_zeros() {
            for ((base, len), bound) in bases.iter_mut().zip(&mut lens).zip(&bounds) {
                let half = *len / 2;
                let middle = base.wrapping_add(half);
                *base = select_unpredictable(keys[middle] <= *bound, middle, *base);
                *len -= half;
            }
        }
        for ((cursor, base), bound) in cursors.iter_mut().zip(bases).zip(bounds) {
            cursor.end = base as u32 + u32::from(keys[base] <= bound);
        }
    }

    /// Starts a cursor at its first match, by a galloping search back from its end.
    #[inline]
    fn find_start(&self, cursor: &mut Cursor) {
        let minimums = &self.running_minimums[cursor.start as usize..cursor.end as usize];
        let (mut high, mut step) = (minimums.len(), 1);
        while high >= step && minimums[high - step] <= cursor.bound {
            high -= step;
            // Most probe rows have one match, which two steps of one position find.
            step = minimums.len() - high;
        }
        let low = (high + 1).saturating_sub(step);
        let within = minimums[low..high].partition_point(|minimum| *minimum > cursor.bound);
        cursor.start += (low + within) as u32;
    }

    /// Appends up to `limit` positions from a cursor, and advances it.
    #[inline]
    pub(super) fn advance(&self, cursor: &mut Cursor, limit: usize, found: &mut Vec<u32>) {
        let (start, end) = (cursor.start as usize, cursor.end as usize);
        cursor.start = match &self.second_keys {
            Some(tree) => tree.scan(start..end, cursor.bound, limit, found) as u32,
            None => {
                let stop = (start + (end - start).min(limit)) as u32;
                found.extend(cursor.start..stop);
                stop
            }
        };
    }

    /// Records that the rows at these positions have a match.
    pub(super) fn mark_matched(&self, positions: &[u32]) {
        if self.matched.is_empty() {
            return;
        }
        let tree = self.second_keys.as_ref().filter(|_| self.removes_matches);
        for position in positions.iter().map(|position| *position as usize) {
            let matched = &self.matched[self.rows[position] as usize];
            // Reading first keeps the cache line shared between cores.
            if !matched.load(Relaxed) {
                matched.store(true, Relaxed);
                if let Some(tree) = tree {
                    tree.remove(position);
                }
            }
        }
    }
}

/// Orders the rows of a shard by group (a counting sort), and returns where each group ends.
fn group_entries(shard: Shard, keys: &[Vec<u64>]) -> (Vec<Entry>, Vec<u32>) {
    let (mut next, mut start) = (vec![0_u32; shard.group_count], 0);
    shard.rows.iter().for_each(|(_, group)| next[*group as usize] += 1);
    for count in &mut next {
        start += std::mem::replace(count, start);
    }
    let mut entries = vec![Entry::default(); shard.rows.len()];
    for (row, group) in shard.rows {
        let key = |idx: usize| keys.get(idx).map_or(0, |keys| keys[row as usize]);
        let position = &mut next[group as usize];
        entries[*position as usize] = Entry { group, row, first: key(0), second: key(1) };
        *position += 1;
    }
    (entries, next)
}

/// The sorted entries of all shards, as the fields of a [`RangeIndex`].
struct Columns {
    rows: Vec<u32>,
    first_keys: Vec<u64>,
    running_minimums: Vec<u64>,
    /// Whether the second keys never rise within a group.
    is_monotonic: bool,
}

impl Columns {
    fn new(shards: &[Vec<Entry>]) -> Self {
        let lens = || shards.iter().map(Vec::len);
        let len = lens().sum();
        let (mut rows, mut first_keys, mut running_minimums) =
            (vec![0; len], vec![0; len], vec![0; len]);
        let keys = split_into(&mut first_keys, lens())
            .into_iter()
            .zip(split_into(&mut running_minimums, lens()));
        let parts = shards.iter().zip(split_into(&mut rows, lens())).zip(keys).collect();
        let monotonic =
            map_in_parallel(parts, shards.len(), |((entries, rows), (firsts, minimums))| {
                let (mut group, mut minimum, mut is_monotonic) = (NO_GROUP, u64::MAX, true);
                for (idx, entry) in entries.iter().enumerate() {
                    if std::mem::replace(&mut group, entry.group) != entry.group {
                        minimum = u64::MAX;
                    }
                    is_monotonic &= entry.second <= minimum;
                    minimum = minimum.min(entry.second);
                    (rows[idx], firsts[idx], minimums[idx]) = (entry.row, entry.first, minimum);
                }
                is_monotonic
            });
        Columns { rows, first_keys, running_minimums, is_monotonic: !monotonic.contains(&false) }
    }
}

/// Sorts the entries within each group.
fn sort_groups(entries: &mut [Entry], thread_count: usize) {
    if thread_count < 2 || entries.len() < PARALLEL_SORT_MIN {
        for group in entries.chunk_by_mut(|a, b| a.group == b.group) {
            group.sort_unstable_by_key(Entry::sort_key);
        }
        return;
    }
    // The halves are independent once the group across the middle is partitioned there.
    let middle = entries.len() / 2;
    let group = entries[middle].group;
    let start = entries.partition_point(|entry| entry.group < group);
    let end = entries.partition_point(|entry| entry.group <= group);
    if !entries[start..end].is_sorted_by_key(Entry::sort_key) {
        entries[start..end].select_nth_unstable_by_key(middle - start, Entry::sort_key);
    }
    let (low, high) = entries.split_at_mut(middle);
    std::thread::scope(|scope| {
        scope.spawn(|| sort_groups(low, thread_count / 2));
        sort_groups(high, thread_count - thread_count / 2);
    });
}
