//! Secondary indexes, for a build side whose keys repeat so often that listing all pairs with equal
//! keys would be quadratic.
//!
//! There is one index for each alternative of the join filter. Semi, anti and mark joins also omit
//! duplicate build rows, and stop pairing a row once it has a match. The indexes only propose
//! candidates, and the join can do without them. It does so if they do not fit in memory, or if one
//! of their expressions fails, which may be for a row that the filter never evaluates.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32};

use datafusion::arrow::array::{ArrayRef, NullArray, RecordBatch, UInt32Array, make_comparator};
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::compute::{SortOptions, take_arrays};
use datafusion::common::hash_utils::{RandomState, create_hashes};
use datafusion::common::utils::normalize_float_zero;
use datafusion::common::{JoinSide, Result};
use datafusion::physical_expr_common::physical_expr::is_volatile;
use datafusion::physical_expr_common::utils::evaluate_expressions_to_arrays;

use super::Spec;
use super::alternatives::{Alternative, Conditions};
use super::index::{JoinIndex, NO_KEY};
use super::keys::KeyEncoder;
use crate::expr::conjunction::holds;
use crate::set_indices;
use crate::spill::MemoryBudget;

/// The memory for each row while an index is built, and while duplicates are searched.
const INDEX_BYTES_PER_ROW: usize = 60;
const SEARCH_BYTES_PER_ROW: usize = 12;
/// Duplicates are recognized among about this many recent rows.
const RECENT_ROWS: usize = 1 << 14;

pub(super) struct SecondaryIndexes {
    indexes: Vec<SecondaryIndex>,
    /// For each build row, the equal row that represents it. Empty if the join outputs pairs.
    representatives: Vec<u32>,
}

struct SecondaryIndex {
    probe: Conditions,
    encoder: KeyEncoder,
    index: JoinIndex,
    /// The build rows that are indexed, in ascending order.
    rows: Vec<u32>,
    /// For each position, how many rows from there on are known to have a match.
    skips: Vec<AtomicU32>,
}

/// The positions in one index that a probe row has not been paired with yet.
struct Cursor {
    row: u32,
    index: usize,
    positions: Range<u32>,
    /// How many candidates the row gets in its next turn, if one match is enough.
    quota: usize,
}

/// The remaining candidates of a probe batch.
pub(super) struct Candidates {
    source: Arc<SecondaryIndexes>,
    cursors: VecDeque<Cursor>,
}

impl SecondaryIndexes {
    /// Adds their size to `memory`.
    pub(super) fn new(
        spec: &Spec,
        primary: &JoinIndex,
        keys: &[ArrayRef],
        columns: &[Option<ArrayRef>],
        memory: &MemoryBudget,
    ) -> Option<Arc<Self>> {
        if spec.join.filter().is_some_and(|it| is_volatile(it.expression()))
            || !primary.has_frequent_keys()
        {
            return None;
        }
        let reserved_bytes = memory.size();
        let built = Self::build(spec, primary, keys, columns, memory).ok().flatten();
        if built.is_none() {
            memory.resize(reserved_bytes);
        }
        built.map(Arc::new)
    }

    fn build(
        spec: &Spec,
        primary: &JoinIndex,
        keys: &[ArrayRef],
        columns: &[Option<ArrayRef>],
        memory: &MemoryBudget,
    ) -> Result<Option<Self>> {
        let (row_count, mut len_bytes) = (keys[0].len(), memory.size());
        let unused: ArrayRef = Arc::new(NullArray::new(row_count));
        let columns = columns.iter().map(|column| column.as_ref().unwrap_or(&unused));
        // The last column gives the batch its length if there is no other.
        let batch = RecordBatch::try_from_iter_with_nullable(
            columns.chain([&unused]).map(|it| ("", Arc::clone(it), true)),
        )?;
        let (mut representatives, mut wanted) = (Vec::new(), BooleanBuffer::new_set(row_count));
        if !spec.outputs_pairs() {
            if !memory.try_resize(len_bytes + row_count * SEARCH_BYTES_PER_ROW) {
                return Ok(None);
            }
            let filtered = spec.join.filter().into_iter().flat_map(|it| it.column_indices());
            let filtered =
                filtered.filter(|it| it.side == JoinSide::Left).map(|it| batch.column(it.index));
            let compared: Vec<ArrayRef> = keys.iter().chain(filtered).cloned().collect();
            representatives = find_representatives(primary, &compared)?;
            wanted =
                BooleanBuffer::collect_bool(row_count, |row| representatives[row] == row as u32);
            len_bytes += row_count * size_of::<u32>();
        }
        let (mut indexes, by_keys_alone) = (Vec::new(), [Alternative::default()]);
        for alternative in spec.alternatives.as_deref().unwrap_or(&by_keys_alone) {
            let (rows, keys) = select_rows(&alternative.build, &batch, keys, &wanted)?;
            if rows.is_empty() {
                continue;
            }
            if !memory.try_resize(len_bytes + rows.len() * INDEX_BYTES_PER_ROW) {
                return Ok(None);
            }
            let encoder = KeyEncoder::new(&keys, &spec.nulls);
            let index = JoinIndex::new(encoder.encode(&keys)?, encoder.code_count(), 1)?;
            len_bytes += index.size() + 2 * rows.len() * size_of::<u32>();
            let skips = rows.iter().map(|_| AtomicU32::new(0)).collect();
            indexes.push(SecondaryIndex {
                probe: alternative.probe.clone(),
                encoder,
                index,
                rows,
                skips,
            });
        }
        memory.resize(len_bytes);
        Ok(Some(SecondaryIndexes { indexes, representatives }))
    }

    /// The build row that is marked when `row` has a match.
    pub(super) fn representative(&self, row: usize) -> usize {
        self.representatives.get(row).map_or(row, |other| *other as usize)
    }
}

/// The `wanted` rows that pass the predicates, with their join keys and the keys of the conditions.
fn select_rows(
    conditions: &Conditions,
    batch: &RecordBatch,
    keys: &[ArrayRef],
    wanted: &BooleanBuffer,
) -> Result<(Vec<u32>, Vec<ArrayRef>)> {
    let mut wanted = wanted.clone();
    for predicate in &conditions.predicates {
        wanted = &wanted & &holds(predicate, batch)?;
    }
    let (rows, mut keys) = (set_indices(&wanted), keys.to_vec());
    keys.extend(
        evaluate_expressions_to_arrays(&conditions.keys, batch)?.iter().map(normalize_float_zero),
    );
    if rows.len() < wanted.len() {
        keys = take_arrays(&keys, &UInt32Array::from(rows.clone()), None)?;
    }
    Ok((rows, keys))
}

/// For each row, itself or another with identical values. Some duplicates may be missed.
fn find_representatives(primary: &JoinIndex, columns: &[ArrayRef]) -> Result<Vec<u32>> {
    let mut hashes = vec![0_u64; columns[0].len()];
    create_hashes(columns, &RandomState::default(), &mut hashes)?;
    let comparators =
        columns.iter().map(|it| make_comparator(it.as_ref(), it.as_ref(), SortOptions::default()));
    let comparators = comparators.collect::<Result<Vec<_>, _>>()?;
    let mut representatives: Vec<u32> = (0..hashes.len() as u32).collect();
    let mut recent: Vec<Option<(u64, u32)>> = vec![None; RECENT_ROWS];
    for &row in primary.rows_by_key() {
        let hash = hashes[row as usize];
        let slot = &mut recent[hash as usize % RECENT_ROWS];
        let equals = |other: u32| {
            comparators.iter().all(|compare| compare(row as usize, other as usize).is_eq())
        };
        match *slot {
            Some((known, other)) if known == hash && equals(other) => {
                representatives[row as usize] = other
            }
            _ => *slot = Some((hash, row)),
        }
    }
    Ok(representatives)
}

impl SecondaryIndex {
    fn row_at(&self, position: u32) -> u32 {
        self.rows[self.index.row_at(position) as usize]
    }

    /// Advances to the first row without a match. A match is never undone, so tasks need not agree
    /// on the length of a skip.
    fn skip_matched(&self, positions: &mut Range<u32>, matched: &[AtomicBool]) {
        let (start, mut step_count) = (positions.start, 0_u32);
        while positions.start < positions.end
            && matched[self.row_at(positions.start) as usize].load(Relaxed)
        {
            positions.start += self.skips[positions.start as usize].load(Relaxed).max(1);
            step_count += 1;
        }
        if step_count > 1 {
            self.skips[start as usize].store(positions.start - start, Relaxed);
        }
    }
}

impl Candidates {
    /// `ids` are those of the `keys` in the primary index.
    pub(super) fn new(
        source: &Arc<SecondaryIndexes>,
        batch: &RecordBatch,
        keys: &[ArrayRef],
        ids: &[u32],
    ) -> Result<Self> {
        let wanted = BooleanBuffer::collect_bool(ids.len(), |row| ids[row] != NO_KEY);
        let mut cursors = Vec::new();
        for (index, secondary) in source.indexes.iter().enumerate() {
            let (rows, keys) = select_rows(&secondary.probe, batch, keys, &wanted)?;
            if rows.is_empty() {
                continue;
            }
            let ids = secondary.index.find(&secondary.encoder.encode(&keys)?);
            for (row, id) in rows.into_iter().zip(ids).filter(|(_, id)| *id != NO_KEY) {
                cursors.push(Cursor {
                    row,
                    index,
                    positions: secondary.index.positions(id),
                    quota: 1,
                });
            }
        }
        cursors.sort_by_key(|cursor| cursor.row);
        Ok(Candidates { source: Arc::clone(source), cursors: cursors.into() })
    }

    /// The probe row whose turn is next.
    pub(super) fn next_row(&self) -> Option<usize> {
        self.cursors.front().map(|cursor| cursor.row as usize)
    }

    /// The next pairs of a build row and a probe row, in order. The cursors of a probe row are
    /// merged, so a pair that meets several alternatives is listed once.
    pub(super) fn next_pairs(&mut self, pair_count: usize) -> (Vec<u32>, Vec<u32>) {
        let (mut build_rows, mut probe_rows) = (Vec::new(), Vec::new());
        let indexes = &self.source.indexes;
        let peek = |cursor: &Cursor| {
            cursor.positions.clone().next().map(|at| indexes[cursor.index].row_at(at))
        };
        let mut finished_count = 0;
        'rows: for cursors in self.cursors.make_contiguous().chunk_by_mut(|a, b| a.row == b.row) {
            while let Some(build_row) = cursors.iter().filter_map(peek).min() {
                if build_rows.len() == pair_count {
                    break 'rows;
                }
                build_rows.push(build_row);
                probe_rows.push(cursors[0].row);
                for cursor in cursors.iter_mut() {
                    let is_listed = peek(cursor) == Some(build_row);
                    cursor.positions.start += u32::from(is_listed);
                }
            }
            finished_count += cursors.len();
        }
        self.cursors.drain(..finished_count);
        (build_rows, probe_rows)
    }

    /// The next pairs whose build row has no match yet.
    pub(super) fn next_for_build_rows(
        &mut self,
        matched: &[AtomicBool],
        pair_count: usize,
    ) -> (Vec<u32>, Vec<u32>) {
        let (mut build_rows, mut probe_rows) = (Vec::new(), Vec::new());
        while build_rows.len() < pair_count {
            let Some(cursor) = self.cursors.front_mut() else { break };
            let index = &self.source.indexes[cursor.index];
            index.skip_matched(&mut cursor.positions, matched);
            if let Some(position) = cursor.positions.next() {
                build_rows.push(index.row_at(position));
                probe_rows.push(cursor.row);
            } else {
                self.cursors.pop_front();
            }
        }
        (build_rows, probe_rows)
    }

    /// The next pairs whose probe row has no match yet. The rows take turns, each twice as long as
    /// the last.
    pub(super) fn next_for_probe_rows(
        &mut self,
        matched: &[bool],
        pair_count: usize,
    ) -> (Vec<u32>, Vec<u32>) {
        let (mut build_rows, mut probe_rows) = (Vec::new(), Vec::new());
        for _ in 0..self.cursors.len() {
            let next = self.cursors.pop_front().filter(|cursor| !matched[cursor.row as usize]);
            let Some(mut cursor) = next else { continue };
            let index = &self.source.indexes[cursor.index];
            build_rows
                .extend(cursor.positions.by_ref().take(cursor.quota).map(|at| index.row_at(at)));
            probe_rows.resize(build_rows.len(), cursor.row);
            if cursor.positions.start < cursor.positions.end {
                cursor.quota = pair_count.min(2 * cursor.quota);
                self.cursors.push_back(cursor);
            }
            if build_rows.len() >= pair_count {
                break;
            }
        }
        (build_rows, probe_rows)
    }
}
