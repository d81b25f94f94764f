//! Runs DataFusion's incremental evaluators over sorted input, keeping only the rows that a frame
//! still needs.
//!
//! Unlike DataFusion's operator, it compacts the string views of those rows, which would otherwise
//! keep the strings of all earlier batches in memory.

use std::collections::VecDeque;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, RecordBatch, UInt64Array, new_empty_array};
use datafusion::arrow::compute::concat_batches;
use datafusion::common::{Result, ScalarValue, internal_err};
use datafusion::logical_expr::window_state::PartitionBatchState;
use datafusion::logical_expr::{WindowFrameBound, WindowFrameUnits};
use datafusion::physical_expr::window::{
    PartitionBatches, PartitionWindowAggStates, WindowEvalContext, WindowExpr,
};
use futures::{StreamExt, TryStreamExt, stream};
use swath_common::string_view::{compact, compact_batch};
use swath_functions::bounds::frames::evaluate_within;
use swath_functions::bounds::size::{Views, scalar_bytes};

use super::Batches;
use super::boundaries::Boundaries;
use super::distribution::Distribution;
use super::function::counts_all_rows;
use super::input::concat;
use super::task::Task;
use crate::YieldTimer;
use crate::spill::MemoryBudget;

/// The window must be streamable.
pub(super) fn evaluate(task: &Task, sorted: Batches) -> Batches {
    let columns = task.plan.window.exprs.iter().map(Column::streamed).collect();
    append_columns(task, sorted, columns, None)
}

/// `memory` is released with the returned stream.
pub(super) fn append_columns(
    task: &Task,
    sorted: Batches,
    columns: Vec<Column>,
    memory: Option<MemoryBudget>,
) -> Batches {
    let evaluator = Evaluator {
        task: task.clone(),
        input: Some(sorted),
        boundaries: Boundaries::new(&task.plan.window),
        partitions: PartitionBatches::default(),
        partition_count: 0,
        waiting: VecDeque::new(),
        columns,
        timer: YieldTimer::new(),
        _memory: memory,
    };
    stream::try_unfold(evaluator, Evaluator::next_batch).boxed()
}

/// The source of the results of one function.
pub(super) enum Column {
    Constant(ScalarValue),
    Computed(Results),
    Distribution(Distribution),
    RowNumber { next: u64 },
    Streamed { expr: Arc<dyn WindowExpr>, states: PartitionWindowAggStates, results: Results },
}

impl Column {
    pub(super) fn computed(values: ArrayRef) -> Column {
        Column::Computed(Results { len: values.len(), arrays: VecDeque::from([values]) })
    }

    pub(super) fn streamed(expr: &Arc<dyn WindowExpr>) -> Column {
        if counts_all_rows(expr) {
            return Column::RowNumber { next: 1 };
        }
        let states = PartitionWindowAggStates::default();
        Column::Streamed { expr: Arc::clone(expr), states, results: Results::default() }
    }

    fn has_results(&self, count: usize) -> bool {
        match self {
            Column::Constant(_) | Column::Distribution(_) | Column::RowNumber { .. } => true,
            Column::Computed(results) | Column::Streamed { results, .. } => results.len >= count,
        }
    }

    fn take_results(&mut self, batch: &RecordBatch) -> Result<ArrayRef> {
        let count = batch.num_rows();
        match self {
            Column::Constant(value) => value.to_array_of_size(count),
            Column::Distribution(distribution) => distribution.evaluate(batch),
            Column::RowNumber { next } => {
                let first = std::mem::replace(next, *next + count as u64);
                Ok(Arc::new(UInt64Array::from_iter_values(first..*next)))
            }
            Column::Computed(results) | Column::Streamed { results, .. } => results.pop(count),
        }
    }
}

/// A queue of values.
#[derive(Default)]
pub(super) struct Results {
    arrays: VecDeque<ArrayRef>,
    len: usize,
}

impl Results {
    fn push(&mut self, values: ArrayRef) {
        if !values.is_empty() {
            self.len += values.len();
            self.arrays.push_back(values);
        }
    }

    fn pop(&mut self, mut count: usize) -> Result<ArrayRef> {
        self.len -= count;
        let mut parts = Vec::new();
        while count > 0
            && let Some(values) = self.arrays.pop_front()
        {
            if values.len() > count {
                self.arrays.push_front(values.slice(count, values.len() - count));
                // The empty part forces a copy: operators above would account for the whole array.
                parts.extend([values.slice(0, count), values.slice(0, 0)]);
                break;
            }
            count -= values.len();
            parts.push(values);
        }
        Ok(compact(&concat(&parts)?, 2.0))
    }
}

struct Evaluator {
    task: Task,
    /// `None` once it has ended.
    input: Option<Batches>,
    boundaries: Boundaries,
    /// The rows that frames need, by partition number. Only the last partition outlives a batch.
    partitions: PartitionBatches,
    partition_count: u64,
    /// Input batches that have not been returned.
    waiting: VecDeque<RecordBatch>,
    columns: Vec<Column>,
    timer: YieldTimer,
    _memory: Option<MemoryBudget>,
}

impl Evaluator {
    async fn next_batch(mut self) -> Result<Option<(RecordBatch, Self)>> {
        let compute_time = self.task.compute_time.clone();
        loop {
            self.timer.rest().await;
            if let Some(batch) = self.pop_finished()? {
                return Ok(Some((batch, self)));
            }
            let next = match &mut self.input {
                Some(input) => input.try_next().await?,
                None if self.waiting.is_empty() => return Ok(None),
                None => return internal_err!("a window function returned too few rows"),
            };
            let _timer = compute_time.timer();
            match next {
                Some(batch) if batch.num_rows() == 0 => continue,
                Some(batch) => {
                    if self.columns.iter().any(|column| matches!(column, Column::Streamed { .. })) {
                        self.add_to_partitions(&batch)?;
                    }
                    let must_wait = self.awaits_null_peers(&batch)?;
                    self.waiting.push_back(batch);
                    if must_wait {
                        continue;
                    }
                }
                None => {
                    self.input = None;
                    self.end_partition();
                }
            }
            self.run_evaluators()?;
            self.prune()?;
        }
    }

    /// DataFusion assumes that a RANGE frame up to `n PRECEDING` needs no later row. For a NULL key
    /// it ends with the last NULL, which may be in a later batch.
    fn awaits_null_peers(&self, batch: &RecordBatch) -> Result<bool> {
        let ends_before = self.task.plan.window.exprs.iter().find(|expr| {
            let frame = expr.get_window_frame();
            frame.units == WindowFrameUnits::Range
                && matches!(frame.end_bound, WindowFrameBound::Preceding(_))
        });
        let Some(key) = ends_before.and_then(|expr| expr.order_by().first()) else {
            return Ok(false);
        };
        let last = key.expr.evaluate(&batch.slice(batch.num_rows() - 1, 1))?;
        Ok(last.into_array(1)?.logical_null_count() > 0)
    }

    fn pop_finished(&mut self) -> Result<Option<RecordBatch>> {
        let Some(batch) = self.waiting.front() else { return Ok(None) };
        if !self.columns.iter().all(|column| column.has_results(batch.num_rows())) {
            return Ok(None);
        }
        let mut arrays = batch.columns().to_vec();
        for column in &mut self.columns {
            if let Column::Constant(value) = column {
                let len_bytes = scalar_bytes(value, Views::Shared) * batch.num_rows();
                self.task.bounds().check_size("a window function", len_bytes)?;
            }
            arrays.push(column.take_results(batch)?);
        }
        self.waiting.pop_front();
        Ok(Some(RecordBatch::try_new(self.task.plan.window.schema(), arrays)?))
    }

    fn add_to_partitions(&mut self, batch: &RecordBatch) -> Result<()> {
        let mut starts = self.boundaries.find_starts(batch)?;
        starts.push(batch.num_rows());
        if starts[0] > 0
            && let Some((_, open)) = self.partitions.last_mut()
        {
            let (schema, rows) = (self.task.plan.input.schema(), batch.slice(0, starts[0]));
            open.record_batch = concat_batches(&schema, [&open.record_batch, &rows])?;
        }
        for pair in starts.windows(2) {
            self.end_partition();
            self.partition_count += 1;
            let rows = PartitionBatchState::new_with_batch(batch.slice(pair[0], pair[1] - pair[0]));
            self.partitions.insert(vec![ScalarValue::from(self.partition_count)], rows);
        }
        Ok(())
    }

    fn end_partition(&mut self) {
        if let Some((_, open)) = self.partitions.last_mut() {
            open.is_end = true;
        }
    }

    fn run_evaluators(&mut self) -> Result<()> {
        for column in &mut self.columns {
            let Column::Streamed { expr, states, results } = column else { continue };
            evaluate_within(self.task.bounds(), || {
                expr.evaluate_stateful(&self.partitions, states, &WindowEvalContext::default())
            })?;
            let empty = new_empty_array(expr.field()?.data_type());
            for window in states.values_mut() {
                results.push(std::mem::replace(&mut window.state.out_col, Arc::clone(&empty)));
            }
            states.retain(|_, window| !window.state.is_end);
        }
        Ok(())
    }

    /// Drops the rows that no frame needs any more.
    fn prune(&mut self) -> Result<()> {
        self.partitions.retain(|_, partition| !partition.is_end);
        let Some((_, open)) = self.partitions.last_mut() else { return Ok(()) };
        let (rows, mut open_states) = (&open.record_batch, Vec::new());
        let mut count = rows.num_rows();
        for column in &mut self.columns {
            let Column::Streamed { states, .. } = column else { continue };
            for state in states.values_mut().map(|window| &mut window.state) {
                count = count.min(state.window_frame_range.start).min(state.last_calculated_index);
                open_states.push(state);
            }
        }
        if count > 0 {
            open.record_batch = compact_batch(&rows.slice(count, rows.num_rows() - count))?;
            open_states.into_iter().for_each(|state| state.prune_state(count));
        }
        Ok(())
    }
}
