//! The probe phase of a range join: one batch against the index, a bounded number of pairs at a
//! time, and the output rows for each join type.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use datafusion::arrow::array::{
    Array, ArrayRef, BooleanArray, RecordBatch, RecordBatchOptions, UInt32Array, new_null_array,
};
use datafusion::arrow::buffer::{BooleanBuffer, NullBuffer};
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::{JoinSide, JoinType, Result, internal_err};
use datafusion::physical_plan::joins::utils::ColumnIndex;
use swath_common::gather::take;
use swath_common::values::dictionary_codes::take_with_codes;

use super::condition::JoinSpec;
use super::index::{Cursor, RangeIndex};
use crate::expr::conjunction::holds;

/// How a probe produces its output.
#[derive(Clone, Copy)]
pub(super) struct ProbeOptions {
    pub(super) batch_rows: usize,
    /// Whether the matches of a probe row must come in the order of the build input.
    pub(super) keeps_build_order: bool,
    /// Whether the index covers the whole build side, so that a row without a match has none at
    /// all.
    pub(super) is_index_complete: bool,
}

/// The progress of one probe batch. Its rows are output in their order.
pub(super) struct Probe {
    batch: RecordBatch,
    options: ProbeOptions,
    cursors: Vec<Cursor>,
    next_cursor: usize,
    is_exact: bool,
    /// How many candidates a row gets in each round, if one match is enough. It doubles each round.
    quota: Option<usize>,
    /// For each row, whether it has a match. Empty if the join type does not need to know.
    matched: Vec<bool>,
    /// The rows before this one have been output by an outer join.
    next_row: u32,
    is_finished: bool,
}

impl Probe {
    pub(super) fn new(
        spec: &JoinSpec,
        index: &RangeIndex,
        batch: RecordBatch,
        options: ProbeOptions,
    ) -> Result<Self> {
        let (cursors, is_exact) = index.search(spec, &batch)?;
        let needs_one_match = matches!(
            spec.join_type,
            JoinType::RightSemi | JoinType::RightAnti | JoinType::RightMark
        );
        let tracked_count =
            if outputs_by_match(spec, JoinSide::Right) { batch.num_rows() } else { 0 };
        Ok(Probe {
            batch,
            options,
            cursors,
            next_cursor: 0,
            is_exact,
            quota: needs_one_match.then_some(1),
            matched: vec![false; tracked_count],
            next_row: 0,
            is_finished: false,
        })
    }

    pub(super) fn is_finished(&self) -> bool {
        self.is_finished
    }

    pub(super) fn matched(&self) -> BooleanBuffer {
        BooleanBuffer::collect_bool(self.matched.len(), |row| self.matched[row])
    }

    /// Examines about one batch of candidate pairs, and returns the output that follows from them.
    pub(super) fn step(&mut self, spec: &JoinSpec, index: &RangeIndex) -> Result<RecordBatch> {
        let (positions, probe_rows) = self.next_matches(spec, index)?;
        index.mark_matched(&positions);
        if !self.matched.is_empty() {
            probe_rows.iter().for_each(|row| self.matched[*row as usize] = true);
        }
        if let Some(quota) = self.quota.filter(|_| self.next_cursor == self.cursors.len()) {
            let matched = &self.matched;
            self.cursors.retain(|cursor| !matched[cursor.row as usize] && !cursor.is_exhausted());
            self.next_cursor = 0;
            self.quota = Some(quota.saturating_mul(2));
        }
        self.is_finished = self.next_cursor == self.cursors.len();

        let is_complete = self.options.is_index_complete;
        let (build_rows, probe_rows) = match spec.join_type {
            JoinType::Right | JoinType::Full if is_complete => {
                self.add_unmatched_rows(rows_at(index, &positions).values(), &probe_rows)
            }
            JoinType::Inner | JoinType::Left | JoinType::Right | JoinType::Full => {
                (rows_at(index, &positions), probe_rows.into())
            }
            _ if self.quota.is_some() && self.is_finished && is_complete => {
                return output_by_match(spec, JoinSide::Right, &self.batch, &self.matched());
            }
            _ => return Ok(RecordBatch::new_empty(Arc::clone(&spec.schema))),
        };
        gather_pairs(&spec.schema, &spec.columns, (index, &build_rows), (&self.batch, &probe_rows))
    }

    /// The next pairs that satisfy the whole condition, as index positions and probe rows.
    fn next_matches(
        &mut self,
        spec: &JoinSpec,
        index: &RangeIndex,
    ) -> Result<(Vec<u32>, Vec<u32>)> {
        let limit = self.options.batch_rows;
        let (mut positions, mut rows) = (Vec::with_capacity(limit), Vec::with_capacity(limit));
        while positions.len() < limit
            && let Some(cursor) = self.cursors.get_mut(self.next_cursor)
        {
            let start = positions.len();
            if self.options.keeps_build_order {
                index.advance(cursor, usize::MAX, &mut positions);
                positions[start..].sort_unstable_by_key(|at| index.rows[*at as usize]);
            } else {
                let room = (limit - start).min(self.quota.unwrap_or(usize::MAX));
                index.advance(cursor, room, &mut positions);
            }
            rows.resize(positions.len(), cursor.row);
            self.next_cursor += usize::from(cursor.is_exhausted() || self.quota.is_some());
        }
        let filter = if self.is_exact { spec.residual.as_ref() } else { Some(&spec.filter) };
        let Some(filter) = filter.filter(|_| !rows.is_empty()) else {
            return Ok((positions, rows));
        };
        let (build_rows, probe_rows) = (rows_at(index, &positions), UInt32Array::from(rows));
        let pairs = gather_pairs(
            filter.schema(),
            filter.column_indices(),
            (index, &build_rows),
            (&self.batch, &probe_rows),
        )?;
        let kept = holds(filter.expression(), &pairs)?;
        Ok(kept.set_indices().map(|pair| (positions[pair], probe_rows.value(pair))).unzip())
    }

    /// Merges into the pairs the probe rows that are now known to have no match.
    fn add_unmatched_rows(&mut self, build: &[u32], probe: &[u32]) -> (UInt32Array, UInt32Array) {
        let pending = self.cursors.get(self.next_cursor);
        let end = pending.map_or(self.batch.num_rows() as u32, |cursor| cursor.row);
        let (mut build_rows, mut probe_rows) = (Vec::new(), Vec::new());
        let (mut is_paired, mut pair) = (Vec::new(), 0);
        for row in (self.next_row..end).filter(|row| !self.matched[*row as usize]) {
            while probe.get(pair).is_some_and(|earlier| *earlier < row) {
                build_rows.push(build[pair]);
                probe_rows.push(probe[pair]);
                is_paired.push(true);
                pair += 1;
            }
            build_rows.push(0);
            probe_rows.push(row);
            is_paired.push(false);
        }
        self.next_row = end;
        build_rows.extend_from_slice(&build[pair..]);
        probe_rows.extend_from_slice(&probe[pair..]);
        let nulls = (!is_paired.is_empty()).then(|| {
            is_paired.resize(build_rows.len(), true);
            NullBuffer::from(is_paired)
        });
        (UInt32Array::new(build_rows.into(), nulls), probe_rows.into())
    }
}

fn rows_at(index: &RangeIndex, positions: &[u32]) -> UInt32Array {
    UInt32Array::from_iter_values(positions.iter().map(|position| index.rows[*position as usize]))
}

/// Builds a batch from rows of the build side and of the probe side.
fn gather_pairs(
    schema: &SchemaRef,
    columns: &[ColumnIndex],
    (index, build_rows): (&RangeIndex, &UInt32Array),
    (probe, probe_rows): (&RecordBatch, &UInt32Array),
) -> Result<RecordBatch> {
    let build = &index.batch;
    let (rows, count) = (probe_rows.values(), probe_rows.len());
    // If each probe row has one match, as is usual, its columns need no copy.
    let is_slice = count > 0 && rows.windows(2).all(|pair| pair[0] + 1 == pair[1]);
    let arrays = columns.iter().map(|column| match column.side {
        JoinSide::Left if build.num_rows() == 0 => {
            Ok(new_null_array(build.column(column.index).data_type(), count))
        }
        JoinSide::Left => {
            let taken = take(build.column(column.index).as_ref(), build_rows)?;
            Ok(index.dictionaries.attach(column.index, build_rows, taken))
        }
        JoinSide::Right if is_slice => {
            Ok(probe.column(column.index).slice(rows[0] as usize, count))
        }
        JoinSide::Right => {
            Ok(take_with_codes(probe.column(column.index), probe_rows, |taken| taken)?)
        }
        JoinSide::None => internal_err!("a pair of joined rows has no mark column"),
    });
    new_batch(schema, arrays.collect::<Result<_>>()?, count)
}

fn new_batch(schema: &SchemaRef, columns: Vec<ArrayRef>, row_count: usize) -> Result<RecordBatch> {
    let options = RecordBatchOptions::new().with_row_count(Some(row_count));
    Ok(RecordBatch::try_new_with_options(Arc::clone(schema), columns, &options)?)
}

/// Whether the join outputs rows of this side on their own, depending on whether they have a match.
pub(super) fn outputs_by_match(spec: &JoinSpec, side: JoinSide) -> bool {
    match spec.join_type {
        JoinType::Inner => false,
        JoinType::Full => true,
        JoinType::Left | JoinType::LeftSemi | JoinType::LeftAnti | JoinType::LeftMark => {
            side == JoinSide::Left
        }
        JoinType::Right | JoinType::RightSemi | JoinType::RightAnti | JoinType::RightMark => {
            side == JoinSide::Right
        }
    }
}

/// The output of an outer, semi, anti or mark join for rows of one side whose matches are all
/// known.
pub(super) fn output_by_match(
    spec: &JoinSpec,
    side: JoinSide,
    batch: &RecordBatch,
    matched: &BooleanBuffer,
) -> Result<RecordBatch> {
    let kept = match spec.join_type {
        JoinType::LeftMark | JoinType::RightMark => BooleanBuffer::new_set(matched.len()),
        JoinType::LeftSemi | JoinType::RightSemi => matched.clone(),
        _ => !matched,
    };
    let rows = UInt32Array::from(kept.set_indices().map(|row| row as u32).collect::<Vec<_>>());
    let arrays = spec.columns.iter().zip(spec.schema.fields()).map(|(column, field)| {
        Ok(match column.side {
            JoinSide::None => Arc::new(BooleanArray::new(matched.clone(), None)) as ArrayRef,
            column_side if column_side == side => take(batch.column(column.index).as_ref(), &rows)?,
            _ => new_null_array(field.data_type(), rows.len()),
        })
    });
    new_batch(&spec.schema, arrays.collect::<Result<_>>()?, rows.len())
}

/// The output for the build rows, batch by batch, after every probe has finished.
pub(super) fn build_side_output(
    spec: Arc<JoinSpec>,
    index: Arc<RangeIndex>,
    batch_rows: usize,
) -> impl Iterator<Item = Result<RecordBatch>> {
    (0..index.matched.len()).step_by(batch_rows).map(move |start| {
        let count = batch_rows.min(index.matched.len() - start);
        let matched =
            BooleanBuffer::collect_bool(count, |row| index.matched[start + row].load(Relaxed));
        output_by_match(&spec, JoinSide::Left, &index.batch.slice(start, count), &matched)
    })
}
