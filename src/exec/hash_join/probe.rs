//! The probe phase of a hash join: one batch against the index, a bounded number of pairs at a
//! time, and the output rows for each join type. Probe rows keep their order.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use datafusion::arrow::array::{
    Array, ArrayRef, BooleanArray, RecordBatch, RecordBatchOptions, UInt32Array, new_null_array,
};
use datafusion::arrow::buffer::{BooleanBuffer, NullBuffer};
use datafusion::arrow::compute::kernels::cmp::not_distinct;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::{JoinSide, JoinType, Result, internal_err};
use datafusion::logical_expr::Operator;
use datafusion::physical_expr_common::datum::compare_op_for_nested;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::joins::utils::ColumnIndex;
use swath_common::gather::take;
use swath_common::string_view::{prefetch_strings, release_unused_buffers};
use swath_common::values::dictionary_codes::take_with_codes;

use super::Spec;
use super::build::BuildSide;
use super::index::NO_KEY;
use super::secondary::Candidates;
use crate::expr::conjunction::holds;
use crate::set_indices;

/// The progress of one probe batch.
pub(super) struct Probe {
    batch: RecordBatch,
    keys: Vec<ArrayRef>,
    /// The key id of each row.
    ids: Vec<u32>,
    /// Takes the place of the rows of each key id, if the build side has secondary indexes.
    candidates: Option<Candidates>,
    /// The first row whose candidates are not all paired yet, and how many of them are.
    next_row: usize,
    paired_count: u32,
    /// For each row, whether it has a match; empty if the join type does not need to know.
    matched: Vec<bool>,
    /// The rows before this one have been output by an outer join.
    next_output_row: u32,
    /// Whether other chunks of the build side may have matches, so that only pairs are output.
    is_chunk: bool,
}

/// The rows that an output is gathered from. A side without indices is NULL.
#[derive(Default)]
struct Selection<'a> {
    build: Option<UInt32Array>,
    probe: Option<(&'a RecordBatch, ProbeRows)>,
    marks: Option<BooleanBuffer>,
    len: usize,
}

enum ProbeRows {
    All,
    Some(UInt32Array),
}

impl Probe {
    /// For a chunk of the build side, `earlier` has the matches in the chunks before it.
    pub(super) fn new(
        spec: &Spec,
        build: &BuildSide,
        batch: RecordBatch,
        earlier: Option<Vec<bool>>,
    ) -> Result<Self> {
        let keys = spec.evaluate_keys(JoinSide::Right, &batch)?;
        build.summary.record(spec, &keys);
        let ids = build.index.find(&build.encoder.encode(&keys)?);
        let candidates =
            build.secondary.as_ref().and_then(|it| Candidates::new(it, &batch, &keys, &ids).ok());
        let (is_chunk, mut matched) = (earlier.is_some(), earlier.unwrap_or_default());
        if spec.outputs_by_match(JoinSide::Right) || is_chunk && spec.keeps_unmatched_probe_rows() {
            matched.resize(ids.len(), false);
        }
        Ok(Probe {
            batch,
            keys,
            ids,
            candidates,
            next_row: 0,
            paired_count: 0,
            matched,
            next_output_row: 0,
            is_chunk,
        })
    }

    pub(super) fn into_matched(self) -> Vec<bool> {
        self.matched
    }

    pub(super) fn is_finished(&self) -> bool {
        self.next_row == self.ids.len()
    }

    /// Processes up to about `pair_count` pairs.
    pub(super) fn advance(
        &mut self,
        spec: &Spec,
        build: &BuildSide,
        pair_count: usize,
    ) -> Result<Option<RecordBatch>> {
        let join_type = spec.join.join_type;
        if spec.marks_by_key(&build.encoder) {
            self.mark_by_key(build);
            return if self.is_chunk { Ok(None) } else { self.output_probe_rows(spec, build) };
        }
        let (build_rows, probe_rows) = self.next_candidates(spec, build, pair_count);
        let (build_rows, probe_rows) =
            self.keep_matches(spec, build, build_rows.into(), probe_rows.into())?;
        if !build.matched.is_empty() {
            let flags = build_rows.values().iter().map(|row| &build.matched[*row as usize]);
            // Reading first keeps the cache lines of frequent rows shared between the cores.
            flags.filter(|flag| !flag.load(Relaxed)).for_each(|flag| flag.store(true, Relaxed));
        }
        if !self.matched.is_empty() {
            probe_rows.values().iter().for_each(|row| self.matched[*row as usize] = true);
        }
        if !spec.outputs_pairs() {
            return if self.is_finished() && !self.is_chunk {
                self.output_probe_rows(spec, build)
            } else {
                Ok(None)
            };
        }
        let (build_rows, probe_rows) = match join_type {
            JoinType::Right | JoinType::Full if !self.is_chunk => {
                self.add_unmatched(build_rows.values(), probe_rows.values())
            }
            _ => (build_rows, probe_rows),
        };
        let len = probe_rows.len();
        let is_all = len == self.ids.len() && build.index.has_unique_keys();
        let probe_rows = if is_all { ProbeRows::All } else { ProbeRows::Some(probe_rows) };
        let rows = Selection {
            build: Some(build_rows),
            probe: Some((&self.batch, probe_rows)),
            marks: None,
            len,
        };
        rows.output(spec, build)
    }

    /// Marks the matches of all rows without listing the pairs, which could be quadratic.
    fn mark_by_key(&mut self, build: &BuildSide) {
        self.next_row = self.ids.len();
        self.matched.iter_mut().zip(&self.ids).for_each(|(matched, id)| *matched |= *id != NO_KEY);
        if build.matched.is_empty() {
            return;
        }
        let flag = |position| &build.matched[build.index.row_at(position) as usize];
        for positions in
            self.ids.iter().filter(|id| **id != NO_KEY).map(|id| build.index.positions(*id))
        {
            if !flag(positions.start).load(Relaxed) {
                positions.for_each(|position| flag(position).store(true, Relaxed));
            }
        }
    }

    /// The next pairs of a build row and a probe row with equal codes.
    fn next_candidates(
        &mut self,
        spec: &Spec,
        build: &BuildSide,
        pair_count: usize,
    ) -> (Vec<u32>, Vec<u32>) {
        if let Some(candidates) = &mut self.candidates {
            let pairs = if spec.outputs_pairs() {
                candidates.next_pairs(pair_count)
            } else if spec.outputs_by_match(JoinSide::Left) {
                candidates.next_for_build_rows(&build.matched, pair_count)
            } else {
                candidates.next_for_probe_rows(&self.matched, pair_count)
            };
            self.next_row = candidates.next_row().unwrap_or(self.ids.len());
            return pairs;
        }
        let (index, ids) = (&build.index, &self.ids[..]);
        if index.has_unique_keys() {
            self.next_row = ids.len();
            let probe_rows =
                set_indices(&BooleanBuffer::collect_bool(ids.len(), |row| ids[row] != NO_KEY));
            return (
                probe_rows.iter().map(|row| index.row_at(ids[*row as usize])).collect(),
                probe_rows,
            );
        }
        let (mut build_rows, mut probe_rows) =
            (Vec::with_capacity(pair_count), Vec::with_capacity(pair_count));
        for (row, id) in ids.iter().enumerate().skip(self.next_row).filter(|(_, id)| **id != NO_KEY)
        {
            let all = index.positions(*id);
            let start = all.start + std::mem::take(&mut self.paired_count);
            let end = all.end.min(start.saturating_add((pair_count - build_rows.len()) as u32));
            for position in start..end {
                build_rows.push(index.row_at(position));
                probe_rows.push(row as u32);
            }
            if end < all.end {
                (self.next_row, self.paired_count) = (row, end - all.start);
                return (build_rows, probe_rows);
            }
        }
        self.next_row = ids.len();
        (build_rows, probe_rows)
    }

    /// The pairs that have equal keys and pass the join filter.
    fn keep_matches(
        &self,
        spec: &Spec,
        build: &BuildSide,
        mut build_rows: UInt32Array,
        mut probe_rows: UInt32Array,
    ) -> Result<(UInt32Array, UInt32Array)> {
        let keep = |passes: &BooleanBuffer, sides: [&mut UInt32Array; 2]| {
            if passes.count_set_bits() < passes.len() {
                let kept = set_indices(passes);
                for rows in sides {
                    *rows =
                        kept.iter().map(|idx| rows.value(*idx as usize)).collect::<Vec<_>>().into();
                }
            }
        };
        for (build_key, probe_key) in build.keys.iter().zip(&self.keys) {
            let left = take(build_key, &build_rows)?;
            let right = take(probe_key, &probe_rows)?;
            prefetch_strings(&left);
            let equal = match left.data_type().is_nested() {
                true => compare_op_for_nested(Operator::IsNotDistinctFrom, &left, &right)?,
                false => not_distinct(&left, &right)?,
            };
            keep(equal.values(), [&mut build_rows, &mut probe_rows]);
        }
        if let Some((filter, predicate)) =
            spec.join.filter().zip(spec.predicate.as_ref()).filter(|_| !probe_rows.is_empty())
        {
            let probe = Some((&self.batch, ProbeRows::Some(probe_rows.clone())));
            let pairs = Selection {
                build: Some(build_rows.clone()),
                probe,
                marks: None,
                len: probe_rows.len(),
            };
            let pairs =
                pairs.gather(filter.schema(), filter.column_indices(), build, |column| column)?;
            keep(&holds(predicate, &pairs)?, [&mut build_rows, &mut probe_rows]);
        }
        Ok((build_rows, probe_rows))
    }

    /// Adds the finished probe rows that have no pair, with NULL as their build row.
    fn add_unmatched(
        &mut self,
        build_rows: &[u32],
        probe_rows: &[u32],
    ) -> (UInt32Array, UInt32Array) {
        let capacity =
            probe_rows.len().max(self.next_row.saturating_sub(self.next_output_row as usize));
        let (mut builds, mut probes) = (Vec::with_capacity(capacity), Vec::with_capacity(capacity));
        let pairs = build_rows.iter().copied().zip(probe_rows.iter().copied());
        for (build_row, probe_row) in pairs.chain([(NO_KEY, self.next_row as u32)]) {
            for unmatched in self.next_output_row..probe_row {
                builds.push(NO_KEY);
                probes.push(unmatched);
            }
            self.next_output_row =
                self.next_output_row.max(probe_row + u32::from(build_row != NO_KEY));
            if build_row != NO_KEY {
                builds.push(build_row);
                probes.push(probe_row);
            }
        }
        let nulls =
            NullBuffer::new(BooleanBuffer::collect_bool(builds.len(), |idx| builds[idx] != NO_KEY));
        builds.iter_mut().for_each(|row| *row = if *row == NO_KEY { 0 } else { *row });
        (
            UInt32Array::new(builds.into(), Some(nulls).filter(|it| it.null_count() > 0)),
            probes.into(),
        )
    }

    /// The probe rows that are output by whether they have a match.
    pub(super) fn output_probe_rows(
        &self,
        spec: &Spec,
        build: &BuildSide,
    ) -> Result<Option<RecordBatch>> {
        let matched = BooleanBuffer::collect_bool(self.matched.len(), |row| self.matched[row]);
        let kept = match spec.join.join_type {
            JoinType::RightSemi => set_indices(&matched),
            JoinType::RightAnti | JoinType::Right | JoinType::Full => set_indices(&!&matched),
            JoinType::RightMark => (0..self.ids.len() as u32).collect(),
            _ => return Ok(None),
        };
        let len = kept.len();
        let rows =
            if len == self.ids.len() { ProbeRows::All } else { ProbeRows::Some(kept.into()) };
        Selection { build: None, probe: Some((&self.batch, rows)), marks: Some(matched), len }
            .output(spec, build)
    }
}

/// The output for some build rows, once all tasks have finished probing.
pub(super) fn output_build_rows(
    spec: &Spec,
    build: &BuildSide,
    rows: Range<usize>,
) -> Result<Option<RecordBatch>> {
    let flag = |row: usize| {
        &build.matched[build.secondary.as_ref().map_or(row, |it| it.representative(row))]
    };
    let matched =
        BooleanBuffer::collect_bool(rows.len(), |idx| flag(rows.start + idx).load(Relaxed));
    let mut kept = match spec.join.join_type {
        JoinType::LeftSemi => set_indices(&matched),
        JoinType::LeftMark => (0..rows.len() as u32).collect(),
        _ => set_indices(&!&matched),
    };
    kept.iter_mut().for_each(|row| *row += rows.start as u32);
    // NOT IN is unknown where it compares with a NULL.
    if build.summary.has_null.load(Relaxed) {
        kept.clear();
    } else if let Some(nulls) =
        build.key_nulls.as_ref().filter(|_| build.summary.has_rows.load(Relaxed))
    {
        kept.retain(|row| nulls.is_valid(*row as usize));
    }
    Selection { len: kept.len(), build: Some(kept.into()), probe: None, marks: Some(matched) }
        .output(spec, build)
}

impl Selection<'_> {
    fn output(&self, spec: &Spec, build: &BuildSide) -> Result<Option<RecordBatch>> {
        let gather =
            || self.gather(&spec.join.schema(), &spec.outputs, build, release_unused_buffers);
        (self.len > 0).then(gather).transpose()
    }

    /// `finish` is applied to each column that was gathered.
    fn gather(
        &self,
        schema: &SchemaRef,
        columns: &[ColumnIndex],
        build: &BuildSide,
        finish: fn(ArrayRef) -> ArrayRef,
    ) -> Result<RecordBatch> {
        let mut arrays = Vec::with_capacity(columns.len());
        for (column, field) in columns.iter().zip(schema.fields()) {
            arrays.push(match (column.side, &self.build, &self.probe, &self.marks) {
                (JoinSide::Left, Some(rows), ..) if build.row_count > 0 => {
                    let Some(values) = &build.columns[column.index] else {
                        return internal_err!("a column of the build side was not kept");
                    };
                    build.dictionaries.attach(column.index, rows, finish(take(values, rows)?))
                }
                (JoinSide::Right, _, Some((batch, ProbeRows::All)), _) => {
                    Arc::clone(batch.column(column.index))
                }
                (JoinSide::Right, _, Some((batch, ProbeRows::Some(rows))), _) => {
                    take_with_codes(batch.column(column.index), rows, finish)?
                }
                (JoinSide::None, .., Some(marks)) => {
                    Arc::new(BooleanArray::new(marks.clone(), None))
                }
                _ => new_null_array(field.data_type(), self.len),
            });
        }
        let options = RecordBatchOptions::new().with_row_count(Some(self.len));
        Ok(RecordBatch::try_new_with_options(Arc::clone(schema), arrays, &options)?)
    }
}
