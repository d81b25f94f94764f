//! The sort of one partition: cuts the input into runs, moves them to disk when memory is refused,
//! and merges them. Runs stay in input order, which makes the sort stable.

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::common::Result;
use datafusion::common::utils::memory::RecordBatchMemoryCounter;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::metrics::SpillMetrics;
use futures::{StreamExt, TryStreamExt, stream};
use swath_common::string_view::compact_batch;

use super::Batches;
use super::keys::SortKeys;
use super::merge::{BATCHES_PER_INPUT, merge};
use super::permutation::SCRATCH_BYTES_PER_ROW;
use super::run::{BATCH_BYTES_MAX, Position, Run, working_bytes};
use super::top_n::TopN;
use crate::YieldTimer;
use crate::spill::{LowMemoryMode, MemoryBudget, RowWriter, SpilledRows};

const OPERATOR: &str = "ExternalSortExec";
/// A longer run would miss the CPU caches more often, and delay a cancellation.
const RUN_ROWS_MAX: usize = 1 << 20;
/// Reading from a run takes time for each of its input batches.
const RUN_BATCHES_MAX: usize = 1024;
/// Blocks on disk are sized so that about this many runs can be merged at once.
const FAN_IN: usize = 128;
const BLOCK_BYTES_MIN: usize = 64 << 10;
/// A merge may use this much even if less was granted.
const MERGE_BYTES_MIN: usize = 2 << 20;
const OUTPUT_BYTES_MIN: usize = 1 << 20;
/// A top-N of fewer rows tightens its bound after every batch.
const EAGER_TOP_N_MAX: usize = 500;
/// A top-N of fewer rows rarely spills, so it claims no equal share of the memory.
const SMALL_TOP_N_MAX: usize = 10_000;

/// The rows of the next run.
#[derive(Default)]
struct Unsorted {
    batches: Vec<RecordBatch>,
    row_count: usize,
    counter: RecordBatchMemoryCounter,
    /// How many of the batches and rows are what pruning has kept.
    kept_batches: usize,
    kept_rows: usize,
}

impl Unsorted {
    fn push(&mut self, batch: &RecordBatch) -> Result<()> {
        let batch = compact_batch(batch)?;
        self.row_count += batch.num_rows();
        self.counter.count_batch(&batch);
        self.batches.push(batch);
        Ok(())
    }
}

pub(super) struct Sorter {
    keys: Arc<SortKeys>,
    top_n: Option<TopN>,
    limit: usize,
    unsorted: Unsorted,
    runs: Vec<Run>,
    run_bytes: usize,
    spilled: Vec<SpilledRows>,
    largest_block_bytes: usize,
    memory: MemoryBudget,
    /// The most memory that was granted, which a merge may use again.
    granted_bytes: usize,
    context: Arc<TaskContext>,
    metrics: SpillMetrics,
    timer: YieldTimer,
}

impl Sorter {
    pub(super) fn new(
        keys: Arc<SortKeys>,
        top_n: Option<TopN>,
        context: Arc<TaskContext>,
        metrics: SpillMetrics,
    ) -> Self {
        let limit = top_n.as_ref().map_or(usize::MAX, |top_n| top_n.count);
        let memory = match limit < SMALL_TOP_N_MAX {
            true => MemoryBudget::shared(OPERATOR, &context),
            false => MemoryBudget::for_task(OPERATOR, &context),
        };
        Sorter {
            keys,
            top_n,
            limit,
            unsorted: Unsorted::default(),
            runs: Vec::new(),
            run_bytes: 0,
            spilled: Vec::new(),
            largest_block_bytes: BLOCK_BYTES_MIN,
            memory,
            granted_bytes: MERGE_BYTES_MIN,
            context,
            metrics,
            timer: YieldTimer::new(),
        }
    }

    /// Sizes the blocks and the merges for memory that the caller has set aside.
    pub(super) fn with_memory(self, len_bytes: usize) -> Self {
        Sorter { granted_bytes: len_bytes.max(MERGE_BYTES_MIN), ..self }
    }

    pub(super) async fn sort(mut self, input: SendableRecordBatchStream) -> Result<Batches> {
        self.consume(input).await?;
        self.finish().await
    }

    /// Moves rows to disk at once, after those that were added before.
    pub(super) async fn spill_batches(&mut self, batches: Vec<RecordBatch>) -> Result<()> {
        for batch in batches {
            self.push(&batch)?;
            self.timer.rest().await;
        }
        self.spill().await
    }

    pub(super) async fn finish(mut self) -> Result<Batches> {
        if self.spilled.is_empty() {
            self.finish_run()?;
        } else {
            self.spill().await?;
            while self.spilled.len() > self.fan_in() {
                self.merge_on_disk().await?;
            }
        }
        Ok(self.into_output())
    }

    async fn consume(&mut self, mut input: SendableRecordBatchStream) -> Result<()> {
        let is_low_memory = LowMemoryMode::is_on(&self.context);
        let mut is_complete = self.limit == 0;
        while !is_complete {
            self.timer.rest().await;
            let Some(batch) = input.try_next().await? else { break };
            if batch.num_rows() == 0 {
                continue;
            }
            let batch = self.keys.append_to(batch)?;
            self.push(&batch)?;
            if (is_low_memory && self.spilled.is_empty()) || !self.try_reserve() {
                self.spill().await?;
            }
            if let Some(top_n) = &self.top_n {
                is_complete = top_n.ends_with(&batch, &self.keys)?;
            }
        }
        Ok(())
    }

    fn push(&mut self, batch: &RecordBatch) -> Result<()> {
        let batch = match &self.top_n {
            Some(top_n) => top_n.filter(batch, &self.keys)?,
            None => batch.clone(),
        };
        if batch.num_rows() == 0 {
            return Ok(());
        }
        self.unsorted.push(&batch)?;
        let Unsorted { row_count, kept_batches, kept_rows, .. } = self.unsorted;
        let is_fragmented = self.unsorted.batches.len() - kept_batches >= RUN_BATCHES_MAX;
        if self.limit <= RUN_ROWS_MAX {
            let slack = if self.limit < EAGER_TOP_N_MAX { 0 } else { kept_rows };
            if is_fragmented || row_count >= self.limit + slack {
                self.prune()?;
            }
        } else if is_fragmented || row_count >= RUN_ROWS_MAX {
            self.finish_run()?;
        }
        Ok(())
    }

    fn try_reserve(&mut self) -> bool {
        let scratch_bytes = self.unsorted.row_count * SCRATCH_BYTES_PER_ROW;
        let len_bytes = self.run_bytes + self.unsorted.counter.memory_usage() + scratch_bytes;
        let fits = self.memory.try_resize(len_bytes);
        self.granted_bytes = self.granted_bytes.max(self.memory.size());
        fits
    }

    /// Sorts the unsorted rows, of which there must be some.
    fn take_run(&mut self) -> Result<Run> {
        let run = Run::sort(std::mem::take(&mut self.unsorted).batches, &self.keys, self.limit)?;
        if let Some(top_n) = &self.top_n
            && run.row_count() == self.limit
        {
            top_n.tighten(&run.gather(self.limit - 1, 1)?, &self.keys.columns)?;
        }
        Ok(run)
    }

    /// Frees the rows beyond the limit.
    fn prune(&mut self) -> Result<()> {
        for batch in self.take_run()?.read(BATCH_BYTES_MAX) {
            self.unsorted.push(&batch?)?;
        }
        self.unsorted.kept_batches = self.unsorted.batches.len();
        self.unsorted.kept_rows = self.unsorted.row_count;
        Ok(())
    }

    fn finish_run(&mut self) -> Result<()> {
        if self.unsorted.row_count > 0 {
            let len_bytes = self.unsorted.counter.memory_usage();
            let run = self.take_run()?;
            self.run_bytes += len_bytes + run.row_count() * size_of::<Position>();
            self.runs.push(run);
        }
        Ok(())
    }

    fn block_bytes(&self) -> usize {
        (self.granted_bytes / (BATCHES_PER_INPUT * FAN_IN)).clamp(BLOCK_BYTES_MIN, BATCH_BYTES_MAX)
    }

    fn fan_in(&self) -> usize {
        (self.granted_bytes / (BATCHES_PER_INPUT * self.largest_block_bytes)).max(2)
    }

    /// Moves all rows to disk.
    async fn spill(&mut self) -> Result<()> {
        self.finish_run()?;
        for run in std::mem::take(&mut self.runs) {
            let batches: Batches = stream::iter(run.read(self.block_bytes())).boxed();
            self.write_run(batches).await?;
        }
        self.run_bytes = 0;
        self.memory.resize(0);
        Ok(())
    }

    async fn write_run(&mut self, mut batches: Batches) -> Result<()> {
        let mut writer = RowWriter::new(&self.context, self.metrics.clone());
        let mut rows = SpilledRows::default();
        while let Some(batch) = batches.try_next().await? {
            self.largest_block_bytes = self.largest_block_bytes.max(working_bytes(&batch));
            writer.write(&batch, &mut rows)?;
            self.timer.rest().await;
        }
        self.spilled.push(rows);
        Ok(())
    }

    /// One pass that merges neighboring runs, until the remaining ones can be merged at once.
    async fn merge_on_disk(&mut self) -> Result<()> {
        let fan_in = self.fan_in();
        let mut rest = std::mem::take(&mut self.spilled);
        while rest.len() > 1 && self.spilled.len() + rest.len() > fan_in {
            let excess = self.spilled.len() + rest.len() - fan_in;
            let count = (excess + 1).min(fan_in).min(rest.len());
            let inputs: Vec<Batches> = rest.drain(..count).map(read_spilled).collect();
            let memory = MemoryBudget::for_task(OPERATOR, &self.context);
            let merged =
                merge(inputs, Arc::clone(&self.keys), self.limit, self.block_bytes(), memory);
            self.write_run(merged).await?;
        }
        self.spilled.append(&mut rest);
        Ok(())
    }

    fn into_output(self) -> Batches {
        let Sorter { keys, limit, runs, run_bytes, spilled, memory, granted_bytes, .. } = self;
        memory.resize(run_bytes);
        // The merge of the partitions holds several batches of each.
        let batch_bytes = (granted_bytes / 16).clamp(OUTPUT_BYTES_MIN, BATCH_BYTES_MAX);
        let mut inputs: Vec<Batches> = spilled.into_iter().map(read_spilled).collect();
        inputs.extend(runs.into_iter().map(|run| stream::iter(run.read(batch_bytes)).boxed()));
        if inputs.len() != 1 {
            return merge(inputs, keys, limit, batch_bytes, memory);
        }
        // The memory stays reserved until the run has been read.
        let batches = stream::unfold((inputs.remove(0), memory), |(mut run, memory)| async move {
            let batch = run.next().await?;
            Some((batch, (run, memory)))
        });
        batches.boxed()
    }
}

fn read_spilled(run: SpilledRows) -> Batches {
    stream::iter(run.read()).boxed()
}
