//! The join of a build side that does not fit in memory: a Grace hash join (Kitsuregawa, Tanaka and
//! Moto-oka, 1983).
//!
//! Both inputs are partitioned to disk by the hash of their keys, and each pair of partitions is
//! joined in memory. A pair that is still too large is partitioned again. If that does not divide
//! it, because one key is frequent, its build rows are joined in chunks, each with all its probe
//! rows.

use std::collections::VecDeque;
use std::sync::Arc;

use datafusion::common::runtime::SpawnedTask;
use datafusion::common::{JoinSide, JoinType, Result};
use datafusion::physical_expr::{AcrossPartitions, Partitioning};
use datafusion::physical_plan::ExecutionPlan;
use futures::future::try_join_all;
use futures::{StreamExt, TryStreamExt, stream};

use super::build::{BuildSide, ProbeSummary, loaded_bytes};
use super::task::{ChunkMatches, ProbePass, Step};
use super::{JoinContext, Spec};
use crate::YieldTimer;
use crate::shared_subplan::finished;
use crate::spill::{Batches, MemoryBudget, Partitioner, SpilledRows, merge_partitions};

/// Indexing more than this at once would delay a cancellation.
const CHUNK_MAX_BYTES: usize = 512 << 20;

/// The partitions of a build side on disk.
pub(super) struct SpilledBuild {
    build: Vec<SpilledRows>,
    /// Those of the whole probe side, unless each task must join the rows of its own input.
    probe: Option<Vec<SpilledRows>>,
    summary: Arc<ProbeSummary>,
}

impl SpilledBuild {
    pub(super) async fn new(build: Vec<SpilledRows>, join: &JoinContext) -> Result<Self> {
        let (mut probe, summary) = (None, Arc::default());
        if divides_by_hash(&join.spec) {
            let inputs = (0..join.spec.task_count())
                .map(|task| join.probe_input(task))
                .collect::<Result<_>>()?;
            probe = Some(partition_in_parallel(inputs, JoinSide::Right, join, &summary).await?);
        }
        Ok(SpilledBuild { build, probe, summary })
    }

    /// The work for one partition of the output.
    pub(super) async fn start(&self, task: usize, join: &JoinContext) -> Result<SpilledJoin> {
        let (probe, first, stride) = match &self.probe {
            Some(all) => (all.clone(), task, join.spec.task_count()),
            None => (
                partition(join.probe_input(task)?, JoinSide::Right, 0, join, &self.summary).await?,
                0,
                1,
            ),
        };
        let pairs = self.build.iter().cloned().zip(probe).skip(first).step_by(stride);
        Ok(SpilledJoin {
            pending: pairs
                .map(|(build, probe)| Pair { build, probe, next_level: Some(1) })
                .collect(),
            summary: Arc::clone(&self.summary),
            build_batches: VecDeque::new(),
            probe_rows: SpilledRows::default(),
            pass: None,
        })
    }
}

/// Whether the tasks take different hash partitions, so that each is indexed only once. That moves
/// probe rows between tasks. Joins that output build rows by match promise nothing that forbids it.
fn divides_by_hash(spec: &Spec) -> bool {
    let properties = spec.join.properties();
    let rows_may_move = spec.runs_all_partitions
        && properties.output_ordering().is_none()
        && matches!(
            properties.partitioning,
            Partitioning::UnknownPartitioning(_) | Partitioning::RoundRobinBatch(_)
        )
        && properties
            .eq_properties
            .constants()
            .iter()
            .all(|constant| constant.across_partitions != AcrossPartitions::Heterogeneous);
    spec.task_count() > 1 && (rows_may_move || spec.outputs_by_match(JoinSide::Left))
}

/// Partitions the build input with several tasks, which take turns in reading it.
pub(super) async fn partition_build(
    input: Batches,
    join: &JoinContext,
) -> Result<Vec<SpilledRows>> {
    let input = Arc::new(tokio::sync::Mutex::new(input.fuse()));
    let reader = |_| {
        let batches = stream::unfold(Arc::clone(&input), |input| async move {
            let batch = input.lock().await.next().await?;
            Some((batch, input))
        });
        batches.boxed()
    };
    let readers = (0..join.spec.task_count()).map(reader).collect();
    partition_in_parallel(readers, JoinSide::Left, join, &Arc::default()).await
}

async fn partition_in_parallel(
    inputs: Vec<Batches>,
    side: JoinSide,
    join: &JoinContext,
    summary: &Arc<ProbeSummary>,
) -> Result<Vec<SpilledRows>> {
    let mut tasks = Vec::new();
    for input in inputs {
        let (join, summary) = (join.clone(), Arc::clone(summary));
        tasks.push(finished(SpawnedTask::spawn(async move {
            partition(input, side, 0, &join, &summary).await
        })));
    }
    Ok(merge_partitions(try_join_all(tasks).await?))
}

async fn partition(
    mut input: Batches,
    side: JoinSide,
    level: u32,
    join: &JoinContext,
    summary: &ProbeSummary,
) -> Result<Vec<SpilledRows>> {
    let mut partitioner = Partitioner::new(level, &join.task, join.spills.clone());
    let mut timer = YieldTimer::new();
    while let Some(batch) = input.try_next().await? {
        timer.rest().await;
        let _timer = join.time.timer();
        let keys = join.spec.evaluate_keys(side, &batch)?;
        if side == JoinSide::Right {
            summary.record(&join.spec, &keys);
        }
        partitioner.push(batch, &keys)?;
    }
    partitioner.finish()
}

/// The same hash partition of both sides.
struct Pair {
    build: SpilledRows,
    probe: SpilledRows,
    /// `None` if partitioning again would not help.
    next_level: Option<u32>,
}

impl Pair {
    fn has_output(&self, spec: &Spec) -> bool {
        let keeps_build_rows =
            spec.outputs_by_match(JoinSide::Left) && spec.join.join_type != JoinType::LeftSemi;
        match (self.build.is_empty(), self.probe.is_empty()) {
            (false, false) => true,
            (false, true) => keeps_build_rows,
            (true, false) => spec.keeps_unmatched_probe_rows(),
            (true, true) => false,
        }
    }
}

/// Joins pairs of partitions one after the other.
pub(super) struct SpilledJoin {
    pending: Vec<Pair>,
    summary: Arc<ProbeSummary>,
    /// The batches of the current pair that have not been indexed yet.
    build_batches: VecDeque<SpilledRows>,
    probe_rows: SpilledRows,
    pass: Option<ProbePass>,
}

impl SpilledJoin {
    pub(super) async fn step(&mut self, join: &JoinContext) -> Result<Step> {
        if let Some(pass) = &mut self.pass {
            let step = pass.step(join).await?;
            if step.is_continue() {
                return Ok(step);
            }
        }
        let chunk = self.pass.take().and_then(|pass| pass.chunk).filter(|chunk| !chunk.is_last);
        let memory = MemoryBudget::for_task("HashJoinPartition", &join.task);
        if chunk.is_none() {
            let Some(pair) = self.pending.pop() else { return Ok(Step::Break(())) };
            if !pair.has_output(&join.spec) {
                return Ok(Step::Continue(None));
            }
            if let Some(level) =
                pair.next_level.filter(|_| !fits(&memory, loaded_bytes(&pair.build)))
            {
                self.divide(pair, level, join).await?;
                return Ok(Step::Continue(None));
            }
            (self.build_batches, self.probe_rows) = (pair.build.split().collect(), pair.probe);
        }
        self.start_pass(chunk, memory, join)?;
        Ok(Step::Continue(None))
    }

    async fn divide(&mut self, pair: Pair, level: u32, join: &JoinContext) -> Result<()> {
        let row_count = pair.build.row_count();
        let build =
            partition(pair.build.into_stream(), JoinSide::Left, level, join, &self.summary).await?;
        let probe =
            partition(pair.probe.into_stream(), JoinSide::Right, level, join, &self.summary)
                .await?;
        for (build, probe) in build.into_iter().zip(probe) {
            let next_level = (build.row_count() <= row_count / 2).then_some(level + 1);
            self.pending.push(Pair { build, probe, next_level });
        }
        Ok(())
    }

    /// Indexes as many build batches as fit, and at least one.
    fn start_pass(
        &mut self,
        before: Option<ChunkMatches>,
        memory: MemoryBudget,
        join: &JoinContext,
    ) -> Result<()> {
        let _timer = join.time.timer();
        let (mut rows, mut len_bytes) = (SpilledRows::default(), 0);
        let reserved_bytes = memory.size();
        while let Some(next) = self.build_batches.front() {
            let total_bytes = len_bytes + loaded_bytes(next);
            if total_bytes > reserved_bytes && !fits(&memory, total_bytes) && !rows.is_empty() {
                break;
            }
            len_bytes = total_bytes;
            rows.append(self.build_batches.pop_front().unwrap_or_default());
        }
        memory.resize(len_bytes);
        let is_last = self.build_batches.is_empty();
        let chunk = (before.is_some() || !is_last).then(|| ChunkMatches {
            earlier: before.unwrap_or_default().updated,
            updated: VecDeque::new(),
            is_last,
        });
        let batches = rows.read().collect::<Result<_>>()?;
        let build = BuildSide::new(join, batches, memory, Some(Arc::clone(&self.summary)))?;
        self.pass =
            Some(ProbePass::new(Arc::new(build), self.probe_rows.clone().into_stream(), chunk));
        Ok(())
    }
}

fn fits(memory: &MemoryBudget, len_bytes: usize) -> bool {
    len_bytes <= CHUNK_MAX_BYTES && memory.try_resize(len_bytes)
}
