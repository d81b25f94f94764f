//! One task of the operator: it buffers its input, and chooses between memory and disk.

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::common::runtime::SpawnedTask;
use datafusion::common::utils::memory::RecordBatchMemoryCounter;
use datafusion::common::{DataFusionError, Result};
use datafusion::execution::TaskContext;
use datafusion::physical_plan::metrics::{SpillMetrics, Time};
use futures::{StreamExt, TryStreamExt, stream};
use swath_functions::bounds::Bounds;

use super::function::Function;
use super::input::Input;
use super::{
    Batches, HashWindowExec, NumberedBatches, OutputOrder, Strategy, evaluate, presorted,
    single_partition, spill, streaming,
};
use crate::YieldTimer;
use crate::shared_subplan::finished;
use crate::spill::{LowMemoryMode, MemoryBudget};

/// An estimate of the working memory for each row: its partition id, row number and position, ...
const BYTES_PER_ROW: usize = 24;
/// ... and each sort key, and the argument and result of each function.
const BYTES_PER_COLUMN: usize = 24;
/// At most this many output batches are built at once.
const GATHER_TASKS_MAX: usize = 8;
/// Row numbers have 32 bits.
const ROWS_MAX: usize = 1 << 31;

#[derive(Clone)]
pub(super) struct Task {
    pub(super) plan: HashWindowExec,
    pub(super) context: Arc<TaskContext>,
    pub(super) compute_time: Time,
    pub(super) spill_metrics: SpillMetrics,
}

/// The result of running the kernels.
pub(super) enum Outcome {
    Evaluated(Batches),
    /// The input, if its computed arguments do not fit in memory or a partition must be streamed.
    Declined(Batches),
}

impl Task {
    pub(super) async fn run(self, input: NumberedBatches) -> Result<Batches> {
        match self.plan.window.strategy {
            Strategy::Hash => self.buffer(input).await,
            Strategy::Streaming => Ok(streaming::evaluate(&self, without_numbers(input))),
            Strategy::SinglePartition => {
                single_partition::evaluate(&self, without_numbers(input)).await
            }
        }
    }

    async fn buffer(&self, mut unread: NumberedBatches) -> Result<Batches> {
        let (mut footprint, mut timer) = (Footprint::new(self), YieldTimer::new());
        let mut buffered: Vec<(usize, RecordBatch)> = Vec::new();
        while footprint.fits
            && let Some((number, batch)) = unread.try_next().await?
        {
            footprint.add(&batch);
            buffered.push((number, batch));
            timer.rest().await;
        }
        if buffered.is_empty() {
            return Ok(stream::empty().boxed());
        }
        // The order of ties must not depend on which input partition was faster.
        buffered.sort_by_key(|(number, _)| *number);
        let batches: Vec<RecordBatch> = buffered.into_iter().map(|(_, batch)| batch).collect();
        if footprint.fits && !LowMemoryMode::is_on(&self.context) {
            drop(unread);
            return self.evaluate_buffered(batches, footprint).await;
        }
        let all = match footprint.fits {
            true => into_stream(batches),
            false => into_stream(batches).chain(without_numbers(unread)).boxed(),
        };
        drop(footprint);
        spill::evaluate(self, all).await
    }

    /// Evaluates whole partitions that fit in memory.
    pub(super) async fn evaluate_buffered(
        &self,
        batches: Vec<RecordBatch>,
        footprint: Footprint,
    ) -> Result<Batches> {
        match self.run_kernels(batches, footprint, &self.plan.order, true).await? {
            Outcome::Evaluated(output) => Ok(output),
            Outcome::Declined(rows) if self.plan.window.is_streamable => {
                Ok(streaming::evaluate(self, spill::sort(self, rows)?))
            }
            Outcome::Declined(rows) => spill::evaluate_by_sorting(self, rows).await,
        }
    }

    /// With `is_limited`, computed arguments must stay within the memory budget.
    pub(super) async fn run_kernels(
        &self,
        mut batches: Vec<RecordBatch>,
        footprint: Footprint,
        order: &OutputOrder,
        is_limited: bool,
    ) -> Result<Outcome> {
        let _timer = self.compute_time.timer();
        let peers = presorted::arrange(&self.plan.window, &mut batches).await?;
        footprint.memory.resize(footprint.len_bytes);
        let input = Arc::new(Input::new(batches, footprint.memory, is_limited));
        let is_out_of_memory = |error: &DataFusionError| {
            is_limited && matches!(error.find_root(), DataFusionError::ResourcesExhausted(_))
        };
        let output = match evaluate::evaluate(
            &self.plan.window,
            order,
            &input,
            peers,
            self.bounds(),
        )
        .await
        {
            Err(error) if is_out_of_memory(&error) => None,
            other => other?,
        };
        let Some(output) = output else {
            return Ok(Outcome::Declined(into_stream(input.batches().to_vec())));
        };
        let batch_size = self.context.session_config().batch_size().max(1);
        let compute_time = self.compute_time.clone();
        let bounds = self.bounds().clone();
        let indices = stream::iter(0..output.batch_count(batch_size));
        let gather = Arc::new(move |index| {
            let _timer = compute_time.timer();
            output.batch(index, batch_size, &bounds)
        });
        Ok(Outcome::Evaluated(match self.plan.window.thread_count().min(GATHER_TASKS_MAX) {
            ..=2 => indices.map(move |index| gather(index)).boxed(),
            task_count => {
                let spawn = move |index| {
                    let gather = Arc::clone(&gather);
                    finished(SpawnedTask::spawn(async move { gather(index) }))
                };
                indices.map(spawn).buffered(task_count).boxed()
            }
        }))
    }

    pub(super) fn bounds(&self) -> &Bounds {
        Bounds::from_options(self.context.session_config().options())
    }

    pub(super) fn new_budget(&self) -> MemoryBudget {
        MemoryBudget::for_task("HashWindowExec", &self.context)
    }
}

/// The memory that the kernels need for some rows.
pub(super) struct Footprint {
    memory: MemoryBudget,
    counter: RecordBatchMemoryCounter,
    row_bytes: usize,
    len_bytes: usize,
    pub(super) row_count: usize,
    /// Whether all of it is reserved.
    pub(super) fits: bool,
}

impl Footprint {
    pub(super) fn new(task: &Task) -> Self {
        let window = &task.plan.window;
        let column_count = window.order_by.len()
            + window.functions.iter().map(Function::column_count).sum::<usize>();
        Footprint {
            memory: task.new_budget(),
            counter: RecordBatchMemoryCounter::new(),
            row_bytes: BYTES_PER_ROW + BYTES_PER_COLUMN * column_count,
            len_bytes: 0,
            row_count: 0,
            fits: true,
        }
    }

    pub(super) fn add(&mut self, batch: &RecordBatch) {
        let len_bytes = self.counter.count_batch(batch);
        self.add_rows(batch.num_rows(), len_bytes);
    }

    pub(super) fn add_rows(&mut self, row_count: usize, len_bytes: usize) {
        self.row_count += row_count;
        self.len_bytes += len_bytes + row_count * self.row_bytes;
        self.fits = self.row_count < ROWS_MAX && self.memory.try_resize(self.len_bytes);
    }
}

pub(super) fn into_stream(batches: Vec<RecordBatch>) -> Batches {
    stream::iter(batches.into_iter().map(Ok)).boxed()
}

fn without_numbers(batches: NumberedBatches) -> Batches {
    batches.map_ok(|(_, batch)| batch).boxed()
}
