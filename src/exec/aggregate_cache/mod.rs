//! The aggregate cache (`--reuse`): the partial aggregate of a file depends only on that file, so
//! it can be stored and reused.
//!
//! ```text
//! Aggregate (final) <- exchange <- Aggregate (partial) <- filter, project <- scan of N files
//!   becomes
//! Aggregate (final) <- exchange <- AggregateCacheExec: for each file, its cached states
//!                                                      or its partial aggregate
//! ```
//!
//! The part of the plan that is cached is called a fragment, as in Presto's fragment result cache
//! (presto#15155). `key` defines what the states of a file depend on, `multi_file` decides which
//! files share an entry, `fragment` computes the states, and `task` loads and stores them.
//!
//! Invariant: the result is the same with and without the cache. Only functions that are known to
//! be deterministic are cached. A file is not cached if it produced a note, was modified too
//! recently, or has states that are too large to be worth storing.

mod digest;
mod fragment;
mod join;
mod key;
mod multi_file;
mod obstacle;
mod task;

use std::collections::{HashMap, HashSet};
use std::fmt;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

pub use self::join::as_file_scan;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::physical_plan::FileScanConfig;
use datafusion::error::Result;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::{Partitioning, PhysicalExpr};
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode};
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::metrics::{BaselineMetrics, ExecutionPlanMetricsSet, MetricsSet};
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties, PlanProperties,
};
pub use digest::{Digest, digest, environment_key};
use fragment::Fragment;
pub use fragment::OperatorPasses;
use futures::TryStreamExt;
pub use join::{SMALL_INPUT_LEN_MAX_BYTES, hash_memory_scan, is_row_by_row};
use key::CacheKey;
use multi_file::{Bundle, Index};
pub use obstacle::{ReadsFiles, find_obstacle, predict_obstacles};
use parking_lot::Mutex;
use swath_common::notes::Notes;
use swath_common::traverse::Traverse;
use swath_formats::file_source::{FilePlan, READ_BYTES, SkippedRanges};
use swath_formats::parquet::ParquetReaderFactory;
use swath_storage::disk_cache::DiskCache;
use task::{Queue, Task};

use super::phase;

/// The size limit of the whole cache.
const LEN_MAX_BYTES: u64 = 1 << 30;
/// With at least this many files per task, each task merges their states before the exchange.
const REDUCE_FILES_PER_TASK_MIN: usize = 4;
/// The metric that counts the files whose states came from the cache.
pub(crate) const FILES_REUSED: &str = "files_reused";
/// The files of a statement are read in at least this many bundles, because a whole bundle is read
/// again if one of its files changes.
const BUNDLES_MIN: usize = 8;

/// The disk cache of partial aggregates.
#[derive(Debug, Clone)]
pub struct AggregateCache {
    store: DiskCache,
    is_by_file: bool,
    /// Whether caching matters more than keeping all tasks busy.
    is_for_view: bool,
}

impl AggregateCache {
    /// A cache in a directory, which is created when the first entry is stored.
    pub fn new(directory: impl Into<PathBuf>) -> Self {
        AggregateCache {
            store: DiskCache::new(directory.into().join("fragments"), LEN_MAX_BYTES),
            is_by_file: false,
            is_for_view: false,
        }
    }

    /// For files that are expected to change: each is read and cached individually, however large
    /// its states are.
    pub fn by_file(self) -> Self {
        AggregateCache { is_by_file: true, ..self }
    }

    /// The cache as a materialized view uses it.
    pub fn for_view(self) -> Self {
        AggregateCache { is_for_view: true, ..self }
    }

    pub fn is_for_view(&self) -> bool {
        self.is_for_view
    }

    /// The disk cache that holds the entries.
    pub fn store(&self) -> &DiskCache {
        &self.store
    }
}

/// Rewrites a plan to store and reuse the partial aggregates of single files, wherever that is sure
/// to give the same result. `environment` is the [`environment_key`] of the session. `passes` run
/// on the plan of each file that must be read.
///
/// # Errors
/// When the plan cannot be rebuilt.
pub fn reuse(
    plan: Arc<dyn ExecutionPlan>,
    cache: &AggregateCache,
    environment: &str,
    notes: &Notes,
    passes: Option<OperatorPasses>,
) -> Result<Arc<dyn ExecutionPlan>> {
    plan.transform_up(|node| {
        let Some(aggregate) = node.downcast_ref::<AggregateExec>() else {
            return Ok(Transformed::no(node));
        };
        let Some(reused) = rewrite(aggregate, cache, environment, notes, passes)? else {
            return Ok(Transformed::no(node));
        };
        Ok(Transformed::yes(reused))
    })
    .data()
}

/// Whether a plan uses the aggregate cache.
///
/// # Errors
/// When traversing the plan fails.
pub fn is_reused(plan: &Arc<dyn ExecutionPlan>) -> Result<bool> {
    plan.exists(|node| Ok(node.is::<AggregateCacheExec>()))
}

fn rewrite(
    aggregate: &AggregateExec,
    cache: &AggregateCache,
    environment: &str,
    notes: &Notes,
    passes: Option<OperatorPasses>,
) -> Result<Option<Arc<dyn ExecutionPlan>>> {
    if aggregate.limit_options().is_some() {
        return Ok(None);
    }
    let partial = Arc::new(match aggregate.mode() {
        AggregateMode::Partial => aggregate.clone(),
        AggregateMode::Single | AggregateMode::SinglePartitioned => {
            phase(aggregate, AggregateMode::Partial, Arc::clone(aggregate.input()))?
        }
        _ => return Ok(None),
    });
    let Ok((key, scan)) = CacheKey::new(&partial, environment) else { return Ok(None) };
    let mut tasks = whole_files(scan);
    // Fewer files than tasks would leave tasks without work.
    let file_count: usize = tasks.iter().map(Vec::len).sum();
    let wastes_tasks = match cache.is_for_view {
        true => file_count == 1 && has_dominant_file(&tasks),
        false => file_count < scan.file_groups.len() || has_dominant_file(&tasks),
    };
    if wastes_tasks {
        return Ok(None);
    }
    // Above a join that builds on the files, there may be fewer partitions than the scan has.
    let partition_count = partial.properties().output_partitioning().partition_count();
    if tasks.len() > partition_count {
        let surplus = tasks.split_off(partition_count).concat();
        tasks[0].extend(surplus);
    }
    let scan_metrics = scan.file_source().metrics().clone();
    let store = cache.store.clone();
    let index =
        (may_steal_files(&partial) && has_sketches(&partial)).then(|| Index::load(&store, &key));
    let is_by_file = cache.is_by_file || index.is_none();
    let fragment = Arc::new(Fragment {
        partial,
        passes,
        key,
        store,
        index,
        bundle_files_max: if is_by_file { 1 } else { file_count / BUNDLES_MIN },
        notes: notes.clone(),
    });
    let metrics = ExecutionPlanMetricsSet::new();
    let reused = AggregateCacheExec {
        fragment,
        tasks,
        bundles: OnceLock::new(),
        queues: Mutex::default(),
        metrics,
        scan_metrics,
    };
    let reused = add_partial_reduce(Arc::new(reused), aggregate, file_count)?;
    if *aggregate.mode() == AggregateMode::Partial {
        return Ok(Some(reused));
    }
    let final_mode = if *aggregate.mode() == AggregateMode::Single {
        AggregateMode::Final
    } else {
        AggregateMode::FinalPartitioned
    };
    let states = match aggregate.mode() {
        AggregateMode::Single if reused.output_partitioning().partition_count() > 1 => {
            Arc::new(CoalescePartitionsExec::new(reused)) as Arc<dyn ExecutionPlan>
        }
        _ => reused,
    };
    let final_phase = phase(aggregate, final_mode, states)?;
    // Column names may depend on the mode, in which case the plan stays as it is.
    Ok((final_phase.schema() == aggregate.schema())
        .then(|| Arc::new(final_phase) as Arc<dyn ExecutionPlan>))
}

/// Whether an operator only moves rows between tasks.
fn is_exchange(node: &Arc<dyn ExecutionPlan>) -> bool {
    node.is::<RepartitionExec>() || node.is::<CoalescePartitionsExec>()
}

/// Whether any task may return the states of a file. That is not so if the output is partitioned by
/// a key.
fn may_steal_files(partial: &AggregateExec) -> bool {
    matches!(
        partial.properties().output_partitioning(),
        Partitioning::UnknownPartitioning(_) | Partitioning::RoundRobinBatch(_)
    )
}

fn has_sketches(partial: &AggregateExec) -> bool {
    partial.aggr_expr().iter().any(|function| function.fun().name() == "approx_distinct")
}

/// Makes each task merge the states of its files before the exchange, if it has many. Sketches are
/// large, and those of a file are still in the CPU cache at that point. DataFusion would merge the
/// values of DISTINCT with an accumulator for each group.
fn add_partial_reduce(
    states: Arc<dyn ExecutionPlan>,
    aggregate: &AggregateExec,
    file_count: usize,
) -> Result<Arc<dyn ExecutionPlan>> {
    if file_count < REDUCE_FILES_PER_TASK_MIN * states.output_partitioning().partition_count()
        || aggregate.aggr_expr().iter().any(|call| call.is_distinct())
    {
        return Ok(states);
    }
    let reduced = phase(aggregate, AggregateMode::PartialReduce, Arc::clone(&states))?;
    Ok(if reduced.schema() == states.schema() { Arc::new(reduced) } else { states })
}

/// The files of each task, with byte ranges replaced by their whole files.
fn whole_files(config: &FileScanConfig) -> Vec<Vec<PartitionedFile>> {
    let mut seen = HashSet::new();
    config
        .file_groups
        .iter()
        .map(|group| {
            group
                .files()
                .iter()
                .filter_map(|file| {
                    let plan = file.extension::<FilePlan>()?;
                    seen.insert(plan.file.name.clone()).then(|| whole_file(file, plan))
                })
                .collect()
        })
        .collect()
}

/// Whether one file is most of the work. Reading it whole would keep one task busy and leave the
/// others idle.
fn has_dominant_file(tasks: &[Vec<PartitionedFile>]) -> bool {
    const LEN_MIN_BYTES: u64 = 32 << 20;
    let lens = || tasks.iter().flatten().map(|file| file.object_meta.size);
    let longest = lens().max().unwrap_or(0);
    tasks.len() > 1 && longest > LEN_MIN_BYTES && longest > lens().sum::<u64>() / 2
}

/// The whole file that a byte range belongs to.
fn whole_file(file: &PartitionedFile, plan: &FilePlan) -> PartitionedFile {
    let plan = FilePlan { split: None, skipped_ranges: SkippedRanges::default(), ..plan.clone() };
    let mut whole = PartitionedFile::new(plan.file.name.clone(), plan.file.identity.len)
        .with_partition_values(file.partition_values.clone());
    whole.statistics.clone_from(&plan.statistics);
    if let Some(readers) = file.extension::<Arc<ParquetReaderFactory>>() {
        whole = whole.with_extension(Arc::clone(readers));
    }
    plan.attach_to(whole)
}

/// Returns the partial aggregate states of each file, from the cache or by reading the file.
pub(crate) struct AggregateCacheExec {
    fragment: Arc<Fragment>,
    tasks: Vec<Vec<PartitionedFile>>,
    /// The same files, grouped as they were cached. This is computed once for all tasks, so that no
    /// file is aggregated twice.
    bundles: OnceLock<Vec<Vec<Bundle>>>,
    /// The shared queue, for each task that has not started yet. A task that is executed again
    /// creates a new queue.
    queues: Mutex<HashMap<usize, Queue>>,
    metrics: ExecutionPlanMetricsSet,
    /// The scans of all files share these.
    scan_metrics: ExecutionPlanMetricsSet,
}

impl fmt::Debug for AggregateCacheExec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("AggregateCacheExec")
    }
}

impl AggregateCacheExec {
    /// The partial aggregate that this operator replaces, over all files.
    pub(crate) fn template(&self) -> Arc<dyn ExecutionPlan> {
        Arc::clone(&self.fragment.partial) as _
    }

    /// For EXPLAIN: the input of the partial aggregate as it runs, but over all files at once.
    pub(crate) fn input(&self) -> Option<Arc<dyn ExecutionPlan>> {
        let partial = self.fragment.plan(&self.tasks.concat(), &Notes::default()).ok()?;
        partial.children().pop().cloned()
    }

    fn queue(&self, task: usize) -> Queue {
        if !may_steal_files(&self.fragment.partial) {
            return Queue::new(1);
        }
        let mut queues = self.queues.lock();
        queues.remove(&task).unwrap_or_else(|| {
            let queue = Queue::new(self.tasks.len().max(1));
            let others = (0..self.tasks.len()).filter(|other| *other != task);
            *queues = others.map(|other| (other, queue.clone())).collect();
            queue
        })
    }

    /// The number of files, whether cached or not.
    pub(crate) fn file_count(&self) -> usize {
        self.tasks.iter().map(Vec::len).sum()
    }

    /// The number of files so far whose states came from the cache.
    pub(crate) fn reused_count(&self) -> usize {
        let metrics = self.metrics.clone_inner();
        metrics.sum_by_name(FILES_REUSED).map_or(0, |count| count.as_usize())
    }
}

impl DisplayAs for AggregateCacheExec {
    fn fmt_as(&self, _t: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "AggregateCacheExec: {} files", self.file_count())
    }
}

impl ExecutionPlan for AggregateCacheExec {
    fn name(&self) -> &'static str {
        "AggregateCacheExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.fragment.partial.properties()
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        Vec::new()
    }

    fn apply_expressions(
        &self,
        _visit: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(
        self: Arc<Self>,
        _children: Vec<Arc<dyn ExecutionPlan>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        Ok(self)
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let Fragment { index, key, .. } = &*self.fragment;
        let bundles = self
            .bundles
            .get_or_init(|| multi_file::group_into_bundles(&self.tasks, index.as_ref(), key));
        let bundles = bundles.get(partition).cloned().unwrap_or_default();
        let task = Task::new(
            Arc::clone(&self.fragment),
            self.queue(partition),
            context,
            &self.metrics,
            partition,
        )?;
        let baseline = BaselineMetrics::new(&self.metrics, partition);
        let states =
            task.states(bundles).inspect_ok(move |batch| baseline.record_output(batch.num_rows()));
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), states)))
    }

    fn metrics(&self) -> Option<MetricsSet> {
        let (mut metrics, scan) = (self.metrics.clone_inner(), self.scan_metrics.clone_inner());
        for metric in scan.iter().filter(|metric| metric.value().name() == READ_BYTES) {
            metrics.push(Arc::clone(metric));
        }
        Some(metrics)
    }
}
