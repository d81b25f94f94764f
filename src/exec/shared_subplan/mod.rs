//! Shared subplan materialization: an aggregate or a CTE that a statement uses more than once is
//! computed once.
//!
//! The first consumer starts it on separate tasks, so that it finishes regardless of which consumer
//! is polled. The batches are kept until the statement ends, in spill files if they are large.
//! A plan that reads the work table of a recursion is computed once in each iteration.

mod table;

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{RecordBatch, RecordBatchOptions};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::runtime::SpawnedTask;
use datafusion::common::stats::Precision;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::utils::memory::RecordBatchMemoryCounter;
use datafusion::common::{DataFusionError, Result, Statistics, exec_datafusion_err};
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryLimit, MemoryReservation};
use datafusion::execution::{SendableRecordBatchStream, SpillFile, TaskContext};
use datafusion::physical_expr::{EquivalenceProperties, Partitioning, PhysicalExpr};
use datafusion::physical_plan::execution_plan::{Boundedness, EmissionType};
use datafusion::physical_plan::metrics::{
    BaselineMetrics, ExecutionPlanMetricsSet, MetricsSet, SpillMetrics,
};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties, SpillManager, StatisticsArgs,
    execute_stream_partitioned,
};
use futures::future::{BoxFuture, Shared};
use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt, TryFutureExt, TryStreamExt};
use parking_lot::Mutex;
pub use table::{PartitionsSharedRows, SharedTable, column_name, numbered_schema};

use crate::recursive_cte::{WorkTables, find_work_tables};

/// The batches are spilled if they take more than the memory limit divided by this, because other
/// operators cannot reclaim their memory.
const MEMORY_SHARE: usize = 4;

/// The rows of one partition.
enum Materialized {
    InMemory { batches: Vec<RecordBatch>, _reservation: MemoryReservation },
    Spilled(SpillManager, Arc<dyn SpillFile>),
}

impl Materialized {
    fn read(&self) -> Result<BoxStream<'static, Result<RecordBatch>>> {
        Ok(match self {
            Self::InMemory { batches, .. } => {
                futures::stream::iter(batches.clone().into_iter().map(Ok)).boxed()
            }
            Self::Spilled(files, file) => {
                files.read_spill_as_stream(Arc::clone(file), None)?.boxed()
            }
        })
    }
}

type Outcome = Result<Arc<[Materialized]>, Arc<DataFusionError>>;

/// What all uses of a plan share.
#[derive(Default)]
struct State(Mutex<Option<Shared<BoxFuture<'static, Outcome>>>>);

impl fmt::Debug for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("State")
    }
}

/// One use of a shared plan.
#[derive(Debug)]
pub struct SharedSubplanExec {
    id: usize,
    inner: Arc<dyn ExecutionPlan>,
    /// The work tables of enclosing recursions that `inner` reads.
    pub(crate) work_tables: WorkTables,
    state: Arc<State>,
    /// The estimated number of rows, on a cluster.
    pub row_estimate: Option<usize>,
    properties: Arc<PlanProperties>,
    metrics: ExecutionPlanMetricsSet,
}

impl SharedSubplanExec {
    fn new(id: usize, inner: Arc<dyn ExecutionPlan>, schema: SchemaRef) -> Self {
        let properties = PlanProperties::new(
            EquivalenceProperties::new(schema),
            Partitioning::UnknownPartitioning(1),
            EmissionType::Final,
            Boundedness::Bounded,
        );
        SharedSubplanExec {
            id,
            work_tables: find_work_tables(&inner),
            inner,
            state: Arc::default(),
            row_estimate: None,
            properties: Arc::new(properties),
            metrics: ExecutionPlanMetricsSet::new(),
        }
    }

    /// The same rows, computed by `inner`. Its uses are made with [`Self::new_consumer`].
    pub fn with_inner(&self, inner: Arc<dyn ExecutionPlan>) -> Self {
        let shared = SharedSubplanExec::new(self.id, inner, self.schema());
        SharedSubplanExec { row_estimate: self.row_estimate, ..shared }
    }

    /// Another use, whose partitions have consecutive runs of the rows.
    pub fn new_consumer(&self, partition_count: usize) -> Self {
        let partitioning = Partitioning::UnknownPartitioning(partition_count);
        SharedSubplanExec {
            id: self.id,
            inner: Arc::clone(&self.inner),
            work_tables: self.work_tables.clone(),
            state: Arc::clone(&self.state),
            row_estimate: self.row_estimate,
            properties: Arc::new(self.properties.as_ref().clone().with_partitioning(partitioning)),
            metrics: ExecutionPlanMetricsSet::new(),
        }
    }

    /// Its number among the shared subplans of the statement, starting at 1.
    pub fn id(&self) -> usize {
        self.id
    }

    /// The plan that is computed once.
    pub fn inner(&self) -> &Arc<dyn ExecutionPlan> {
        &self.inner
    }

    /// The same for all uses of one subplan. Ids are not unique: each materialized view has its
    /// own.
    pub fn identity(&self) -> usize {
        Arc::as_ptr(&self.inner).addr()
    }

    fn outcome(&self, context: &Arc<TaskContext>) -> Shared<BoxFuture<'static, Outcome>> {
        let mut state = self.state.0.lock();
        let started = state.get_or_insert_with(|| {
            let task = SpawnedTask::spawn(compute(
                Arc::clone(&self.inner),
                Arc::clone(context),
                SpillMetrics::new(&self.metrics, 0),
            ));
            finished(task).map_err(Arc::new).boxed().shared()
        });
        started.clone()
    }
}

/// The positions among `len` items that belong to one of `count` consecutive parts.
pub fn share_of(len: usize, part: usize, count: usize) -> Range<usize> {
    len * part / count..len * (part + 1) / count
}

/// The fields of nested types may differ from those that the logical plan declared.
pub fn cast_to_declared(batch: &RecordBatch, declared: &SchemaRef) -> Result<RecordBatch> {
    let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
    let columns = batch.columns().iter().zip(declared.fields());
    let columns = columns.map(|(column, field)| cast(column, field.data_type()));
    let columns = columns.collect::<Result<_, _>>()?;
    Ok(RecordBatch::try_new_with_options(Arc::clone(declared), columns, &options)?)
}

/// The statistics of an operator of which only the total number of rows is estimated.
pub fn estimate_statistics(
    plan: &dyn ExecutionPlan,
    row_count: Option<usize>,
    args: &StatisticsArgs,
) -> Arc<Statistics> {
    let row_count = row_count.filter(|_| args.partition().is_none());
    let row_count = row_count.map_or(Precision::Absent, Precision::Inexact);
    Arc::new(Statistics::new_unknown(&plan.schema()).with_num_rows(row_count))
}

pub(super) async fn finished<T: Send + 'static>(task: SpawnedTask<Result<T>>) -> Result<T> {
    task.await
        .unwrap_or_else(|error| Err(exec_datafusion_err!("a task ended unexpectedly: {error}")))
}

async fn compute(
    plan: Arc<dyn ExecutionPlan>,
    context: Arc<TaskContext>,
    metrics: SpillMetrics,
) -> Result<Arc<[Materialized]>> {
    let files = SpillManager::new(context.runtime_env(), metrics, plan.schema());
    let streams = execute_stream_partitioned(plan, Arc::clone(&context))?;
    let pool = context.memory_pool();
    let budget = match pool.memory_limit() {
        // Other shared subplans of the statement may already hold their share.
        MemoryLimit::Finite(limit) => {
            (limit / MEMORY_SHARE).min((limit / 2).saturating_sub(pool.reserved()))
                / streams.len().max(1)
        }
        MemoryLimit::Infinite | MemoryLimit::Unknown => usize::MAX,
    };
    let tasks = streams.into_iter().map(|stream| {
        let reservation = MemoryConsumer::new("SharedSubplanExec").register(pool);
        finished(SpawnedTask::spawn(materialize(stream, reservation, budget, files.clone())))
    });
    Ok(futures::future::try_join_all(tasks).await?.into())
}

async fn materialize(
    mut stream: SendableRecordBatchStream,
    reservation: MemoryReservation,
    budget: usize,
    files: SpillManager,
) -> Result<Materialized> {
    // The batches of an aggregate are slices of the same buffers.
    let (mut batches, mut counter) = (Vec::new(), RecordBatchMemoryCounter::new());
    loop {
        let Some(batch) = stream.try_next().await? else {
            return Ok(Materialized::InMemory { batches, _reservation: reservation });
        };
        let fits = reservation.try_grow(counter.count_batch(&batch)).is_ok()
            && reservation.size() <= budget;
        batches.push(batch);
        if !fits {
            break;
        }
    }
    let mut file = files.create_in_progress_file("a shared subplan")?;
    batches.into_iter().try_for_each(|batch| file.append_batch(&batch).map(drop))?;
    drop(reservation);
    while let Some(batch) = stream.try_next().await? {
        file.append_batch(&batch)?;
    }
    let file = file.finish()?.ok_or_else(|| exec_datafusion_err!("the spill file is empty"))?;
    Ok(Materialized::Spilled(files, file))
}

impl DisplayAs for SharedSubplanExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Shared subplan {}", self.id)
    }
}

impl ExecutionPlan for SharedSubplanExec {
    fn name(&self) -> &'static str {
        "SharedSubplanExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    /// The subplan is hidden, so that no rule changes it for one use alone.
    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        Vec::new()
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(
        self: Arc<Self>,
        _: Vec<Arc<dyn ExecutionPlan>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        Ok(self)
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let schema = self.schema();
        let declared = Arc::clone(&schema);
        let outcome = self.outcome(&context);
        let metrics = BaselineMetrics::new(&self.metrics, partition);
        let count = self.properties.partitioning.partition_count();
        let batches = async move {
            let kept = outcome.await.map_err(DataFusionError::Shared)?;
            let partitions = share_of(kept.len(), partition, count).map(move |at| kept[at].read());
            Ok::<_, DataFusionError>(futures::stream::iter(partitions).try_flatten())
        };
        let batches = batches.try_flatten_stream().map(move |batch| {
            let batch = cast_to_declared(&batch?, &declared)?;
            metrics.record_output(batch.num_rows());
            Ok(batch)
        });
        Ok(Box::pin(RecordBatchStreamAdapter::new(schema, batches)))
    }

    fn statistics_from_inputs(
        &self,
        _: &[Arc<Statistics>],
        args: &StatisticsArgs,
    ) -> Result<Arc<Statistics>> {
        Ok(estimate_statistics(self, self.row_estimate, args))
    }

    fn metrics(&self) -> Option<MetricsSet> {
        Some(self.metrics.clone_inner())
    }
}
