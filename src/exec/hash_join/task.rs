//! One partition of the output of a hash join: a stream of probe rows against a build side in
//! memory.

use std::collections::VecDeque;
use std::ops::{ControlFlow, Range};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::compute::BatchCoalescer;
use datafusion::common::Result;
use datafusion::physical_plan::ExecutionPlan;
use futures::{StreamExt, TryStreamExt, stream};

use super::JoinContext;
use super::build::BuildSide;
use super::probe::{self, Probe};
use super::spill::SpilledJoin;
use crate::YieldTimer;
use crate::spill::Batches;

/// Outputs with less than this part of a batch are merged.
const SMALL_BATCH_RATIO: usize = 8;

/// The output of a bounded amount of work, or the end.
pub(super) type Step = ControlFlow<(), Option<RecordBatch>>;

pub(super) enum Task {
    InMemory(Box<ProbePass>),
    Spilled(Box<SpilledJoin>),
}

impl Task {
    pub(super) fn into_stream(self, join: JoinContext) -> Batches {
        let batch_rows = join.batch_rows();
        let output = BatchCoalescer::new(join.spec.join.schema(), batch_rows)
            .with_biggest_coalesce_batch_size(Some(batch_rows / SMALL_BATCH_RATIO));
        let batches = stream::try_unfold(Box::new((self, output, join)), |mut state| async move {
            let (task, output, join) = state.as_mut();
            Ok(task.next_batch(output, join).await?.map(|batch| (batch, state)))
        });
        batches.boxed()
    }

    async fn next_batch(
        &mut self,
        output: &mut BatchCoalescer,
        join: &JoinContext,
    ) -> Result<Option<RecordBatch>> {
        let mut timer = YieldTimer::new();
        loop {
            if let Some(batch) = output.next_completed_batch() {
                return Ok(Some(batch));
            }
            timer.rest().await;
            let step = match self {
                Task::InMemory(pass) => pass.step(join).await?,
                Task::Spilled(spilled) => spilled.step(join).await?,
            };
            let _timer = join.time.timer();
            match step {
                Step::Continue(batch) => {
                    batch.into_iter().try_for_each(|batch| output.push_batch(batch))?
                }
                Step::Break(()) if output.is_empty() => return Ok(None),
                Step::Break(()) => output.finish_buffered_batch()?,
            }
        }
    }
}

/// Probe rows that meet their build rows in several chunks, one pass for each.
#[derive(Default)]
pub(super) struct ChunkMatches {
    /// For each probe batch that is still to come, its rows that matched in earlier passes.
    pub(super) earlier: VecDeque<Vec<bool>>,
    /// The same for the finished batches, including this pass.
    pub(super) updated: VecDeque<Vec<bool>>,
    pub(super) is_last: bool,
}

/// One pass over a probe input.
pub(super) struct ProbePass {
    build: Arc<BuildSide>,
    /// `None` once it has ended.
    input: Option<Batches>,
    probe: Option<Probe>,
    /// The build rows that are left to output after the input.
    build_rows: Range<usize>,
    pub(super) chunk: Option<ChunkMatches>,
}

impl ProbePass {
    pub(super) fn new(build: Arc<BuildSide>, input: Batches, chunk: Option<ChunkMatches>) -> Self {
        ProbePass { build, input: Some(input), probe: None, build_rows: 0..0, chunk }
    }

    pub(super) async fn step(&mut self, join: &JoinContext) -> Result<Step> {
        let spec = &join.spec;
        if let (Some(probe), Some(chunk)) =
            (self.probe.take_if(|probe| probe.is_finished()), &mut self.chunk)
        {
            if chunk.is_last {
                return probe.output_probe_rows(spec, &self.build).map(Step::Continue);
            }
            chunk.updated.push_back(probe.into_matched());
        }
        if let (None, Some(input)) = (&self.probe, &mut self.input) {
            let next = input.try_next().await?;
            self.start_batch(next, join)?;
            return Ok(Step::Continue(None));
        }
        let _timer = join.time.timer();
        if let Some(probe) = &mut self.probe {
            return probe.advance(spec, &self.build, join.batch_rows()).map(Step::Continue);
        }
        if self.build_rows.is_empty() {
            return Ok(Step::Break(()));
        }
        let rows = self.build_rows.start
            ..self.build_rows.end.min(self.build_rows.start + join.batch_rows());
        self.build_rows.start = rows.end;
        probe::output_build_rows(spec, &self.build, rows).map(Step::Continue)
    }

    /// Starts probing with the next batch of the input, or notes its end.
    fn start_batch(&mut self, batch: Option<RecordBatch>, join: &JoinContext) -> Result<()> {
        let _timer = join.time.timer();
        let Some(batch) = batch else {
            self.input = None;
            if self.build.running.fetch_sub(1, Ordering::AcqRel) == 1 {
                self.build_rows = 0..self.build.matched.len();
            }
            return Ok(());
        };
        let earlier =
            self.chunk.as_mut().map(|chunk| chunk.earlier.pop_front().unwrap_or_default());
        self.probe = Some(Probe::new(&join.spec, &self.build, batch, earlier)?);
        Ok(())
    }
}
