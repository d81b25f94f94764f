//! Evaluates one sorted partition of any size in two passes over its rows, which may be on disk.
//!
//! The first pass computes the totals of the whole partition, and the second streams the other
//! functions. Only a function that can do neither loads the partition into memory.

use std::sync::Arc;

use datafusion::arrow::array::{Array, RecordBatch};
use datafusion::arrow::compute::concat_batches;
use datafusion::common::Result;
use datafusion::common::utils::memory::RecordBatchMemoryCounter;
use datafusion::logical_expr::Accumulator;
use datafusion::physical_expr::window::{PlainAggregateWindowExpr, WindowExpr};
use futures::{StreamExt, TryStreamExt, stream};
use swath_functions::bounds::frames::{evaluate_partition, evaluate_within};
use swath_functions::registry::{Property, has_property};

use super::Batches;
use super::distribution::Distribution;
use super::streaming::{self, Column};
use super::task::{Task, into_stream};
use crate::YieldTimer;
use crate::spill::{LowMemoryMode, MemoryBudget, RowWriter, SpilledRows};

pub(super) async fn evaluate(task: &Task, mut sorted: Batches) -> Result<Batches> {
    if task.plan.window.is_streamable {
        return Ok(streaming::evaluate(task, sorted));
    }
    let Some(first) = sorted.try_next().await? else { return Ok(stream::empty().boxed()) };
    let mut buffer = PartitionBuffer::new(task);
    buffer.push(first).await?;
    while let Some(batch) = sorted.try_next().await? {
        buffer.push(batch).await?;
    }
    drop(sorted);
    buffer.evaluate().await
}

/// The rows of a partition, either all in memory or all on disk.
pub(super) struct PartitionBuffer {
    task: Task,
    batches: Vec<RecordBatch>,
    row_count: usize,
    counter: RecordBatchMemoryCounter,
    memory: MemoryBudget,
    is_spilled: bool,
    spilled: SpilledRows,
    writer: RowWriter,
    timer: YieldTimer,
}

impl PartitionBuffer {
    pub(super) fn new(task: &Task) -> Self {
        PartitionBuffer {
            task: task.clone(),
            batches: Vec::new(),
            row_count: 0,
            counter: RecordBatchMemoryCounter::new(),
            memory: task.new_budget(),
            is_spilled: LowMemoryMode::is_on(&task.context),
            spilled: SpilledRows::default(),
            writer: RowWriter::new(&task.context, task.spill_metrics.clone()),
            timer: YieldTimer::new(),
        }
    }

    pub(super) async fn push(&mut self, batch: RecordBatch) -> Result<()> {
        if !self.is_spilled {
            self.counter.count_batch(&batch);
            self.is_spilled = !self.memory.try_resize(self.counter.memory_usage());
        }
        self.row_count += batch.num_rows();
        self.batches.push(batch);
        if self.is_spilled {
            for batch in std::mem::take(&mut self.batches) {
                self.writer.write(&batch, &mut self.spilled)?;
                self.timer.rest().await;
            }
            self.memory.resize(0);
        }
        Ok(())
    }

    fn read(&self) -> Batches {
        match self.is_spilled {
            true => stream::iter(self.spilled.clone().read()).boxed(),
            false => into_stream(self.batches.clone()),
        }
    }

    pub(super) async fn evaluate(mut self) -> Result<Batches> {
        let Task { plan, compute_time, .. } = self.task.clone();
        let _timer = compute_time.timer();
        let accumulators = self.accumulate().await?;
        let (mut columns, mut loaded) = (Vec::new(), None::<RecordBatch>);
        for (expr, accumulator) in plan.window.exprs.iter().zip(accumulators) {
            let (schema, rows) = (plan.input.schema(), self.read());
            let distribution =
                Distribution::new(expr.as_ref(), &schema, rows, self.row_count).await?;
            if let Some(distribution) = distribution {
                columns.push(Column::Distribution(distribution));
                continue;
            }
            columns.push(match accumulator {
                Some(mut accumulator) => Column::Constant(accumulator.evaluate()?),
                None if plan.window.is_streamable
                    || (self.is_spilled && expr.uses_bounded_memory()) =>
                {
                    Column::streamed(expr)
                }
                None => {
                    let rows = match loaded.take() {
                        Some(rows) => rows,
                        None => self.load().await?,
                    };
                    let values = evaluate_within(self.task.bounds(), || {
                        evaluate_partition(expr.as_ref(), loaded.insert(rows))
                    })?;
                    self.memory.resize(self.memory.size() + values.get_array_memory_size());
                    Column::computed(values)
                }
            });
        }
        let rows = self.read();
        Ok(streaming::append_columns(&self.task, rows, columns, Some(self.memory)))
    }

    /// For each function that aggregates the whole partition, an accumulator with all rows.
    async fn accumulate(&mut self) -> Result<Vec<Option<Box<dyn Accumulator>>>> {
        let window = Arc::clone(&self.task.plan.window);
        let mut accumulators = Vec::new();
        for expr in &window.exprs {
            accumulators.push(self.create_accumulator(expr.as_ref()).transpose()?);
        }
        if accumulators.iter().all(Option::is_none) {
            return Ok(accumulators);
        }
        let mut rows = self.read();
        while let Some(batch) = rows.try_next().await? {
            for (expr, accumulator) in window.exprs.iter().zip(&mut accumulators) {
                if let Some(accumulator) = accumulator {
                    accumulator.update_batch(&expr.evaluate_args(&batch)?)?;
                }
            }
            self.timer.rest().await;
        }
        Ok(accumulators)
    }

    fn create_accumulator(&self, expr: &dyn WindowExpr) -> Option<Result<Box<dyn Accumulator>>> {
        let call = expr.as_any().downcast_ref::<PlainAggregateWindowExpr>()?.get_aggregate_expr();
        let frame = expr.get_window_frame();
        let is_whole = frame.start_bound.is_unbounded() && frame.end_bound.is_unbounded();
        // Estimates such as `approx_median` depend on how the rows are divided into batches.
        let takes_batches =
            self.is_spilled || has_property(call.fun().name(), Property::OrderInsensitive);
        (is_whole && takes_batches).then(|| call.create_accumulator())
    }

    async fn load(&mut self) -> Result<RecordBatch> {
        let (mut rows, mut batches) = (self.read(), Vec::new());
        while let Some(batch) = rows.try_next().await? {
            batches.push(batch);
            self.timer.rest().await;
        }
        Ok(concat_batches(&self.task.plan.input.schema(), &batches)?)
    }
}
