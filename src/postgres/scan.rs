//! The scan of a PostgreSQL table. Each range of it is one COPY, which a task reads ahead of the
//! operators.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::execution::memory_pool::MemoryConsumer;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::logical_expr::Expr;
use datafusion::physical_expr::{EquivalenceProperties, PhysicalExpr};
use datafusion::physical_plan::execution_plan::{
    Boundedness, EmissionType, EvaluationType, SchedulingType,
};
use datafusion::physical_plan::metrics::{ExecutionPlanMetricsSet, SpillMetrics};
use datafusion::physical_plan::stream::{RecordBatchReceiverStream, RecordBatchStreamAdapter};
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, Partitioning, PlanProperties, SpillManager,
};
use futures::{StreamExt, stream};
use swath_common::error::Error;
use swath_common::notes::Notes;
use tokio::sync::mpsc::Sender;

use super::catalog::Origin;
use super::copy_out::CopyOut;
use super::ordered_ranges::send_in_order;
use super::snapshot::{Lease, Snapshot};
use super::table::Column;

/// How long the operators may leave a batch waiting, while another scan waits for the connection.
const PAUSE_MAX: Duration = Duration::from_millis(500);

#[derive(Debug)]
pub(crate) struct Scan {
    pub(crate) snapshot: Arc<Snapshot>,
    pub(crate) origin: Arc<Origin>,
    /// One for each range.
    pub(crate) queries: Vec<String>,
    /// Set if one task reads all ranges, over this many connections. Otherwise each has a task.
    pub(crate) connection_count: Option<usize>,
    pub(crate) schema: SchemaRef,
    pub(crate) columns: Vec<Column>,
    /// Those of the queries, for plans.
    pub(crate) filters: Vec<Expr>,
    pub(crate) limit: Option<usize>,
    pub(crate) notes: Notes,
}

impl Scan {
    fn task_count(&self) -> usize {
        if self.connection_count.is_some() { 1 } else { self.queries.len() }
    }

    pub(crate) fn read_error(&self, error: &tokio_postgres::Error) -> Error {
        self.snapshot.error(&self.origin.action(), error)
    }
}

#[derive(Debug)]
pub(crate) struct PostgresScanExec {
    scan: Arc<Scan>,
    properties: Arc<PlanProperties>,
}

impl PostgresScanExec {
    pub(crate) fn new(scan: Scan) -> Self {
        let properties = PlanProperties::new(
            EquivalenceProperties::new(Arc::clone(&scan.schema)),
            Partitioning::UnknownPartitioning(scan.task_count()),
            EmissionType::Incremental,
            Boundedness::Bounded,
        )
        .with_evaluation_type(EvaluationType::Eager)
        .with_scheduling_type(SchedulingType::Cooperative);
        PostgresScanExec { scan: Arc::new(scan), properties: Arc::new(properties) }
    }
}

/// Whether an operator is a scan that can ask its statement to start again, for a larger scale.
pub fn has_open_scales(node: &Arc<dyn ExecutionPlan>) -> bool {
    let is_open = |column: &Column| column.kind.encoding.has_open_scale();
    node.downcast_ref::<PostgresScanExec>().is_some_and(|it| it.scan.columns.iter().any(is_open))
}

impl DisplayAs for PostgresScanExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Scan { snapshot, origin, columns, filters, limit, .. } = self.scan.as_ref();
        let server = snapshot.server();
        let tasks = swath_common::units::format_counted(self.scan.task_count() as u64, "task");
        write!(f, "Scan postgres {} of {server} in {tasks}", origin.shown)?;
        if !columns.is_empty() {
            let names = Vec::from_iter(columns.iter().map(|column| column.name.as_str()));
            write!(f, "; columns {}", names.join(", "))?;
        }
        if !filters.is_empty() {
            let filters = filters.iter().map(|filter| filter.human_display().to_string());
            write!(f, "; filter {}", Vec::from_iter(filters).join(" AND "))?;
        }
        limit.map_or(Ok(()), |count| write!(f, "; limit {count}"))
    }
}

impl ExecutionPlan for PostgresScanExec {
    fn name(&self) -> &'static str {
        "PostgresScanExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        Vec::new()
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> datafusion::common::Result<TreeNodeRecursion>,
    ) -> datafusion::common::Result<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(
        self: Arc<Self>,
        _: Vec<Arc<dyn ExecutionPlan>>,
    ) -> datafusion::common::Result<Arc<dyn ExecutionPlan>> {
        Ok(self)
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> datafusion::common::Result<SendableRecordBatchStream> {
        let scan = Arc::clone(&self.scan);
        // The task starts with the first request for a batch.
        let batches = stream::once(async move {
            let mut builder = RecordBatchReceiverStream::builder(Arc::clone(&scan.schema), 1);
            let sender = builder.tx();
            builder.spawn(async move {
                match scan.connection_count {
                    Some(count) => send_in_order(scan, count, context, sender).await,
                    None => send_range(&scan, partition, &mut None, &context, &sender).await,
                }
            });
            builder.build()
        });
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), batches.flatten())))
    }
}

pub(crate) type BatchSender = Sender<datafusion::common::Result<RecordBatch>>;

/// `own` keeps a connection other than the first from one range to the next.
pub(crate) async fn send_range(
    scan: &Arc<Scan>,
    range: usize,
    own: &mut Option<Lease>,
    context: &TaskContext,
    sender: &BatchSender,
) -> datafusion::common::Result<()> {
    let batch_rows = context.session_config().batch_size();
    let reservation = MemoryConsumer::new("PostgresScanExec").register(context.memory_pool());
    let mut copy = CopyOut::start(Arc::clone(scan), range, own.take()).await?;
    while let Some(batch) = copy.next_batch(batch_rows).await? {
        let waiting_count = sender.max_capacity() - sender.capacity();
        reservation.try_resize((waiting_count + 1) * batch.get_array_memory_size())?;
        let permit = loop {
            match tokio::time::timeout(PAUSE_MAX, sender.reserve()).await {
                Ok(Ok(permit)) => break permit,
                Ok(Err(_)) => return Ok(()),
                Err(_) if copy.is_in_the_way() => {
                    return send_through_disk(batch, copy, context, sender).await;
                }
                Err(_) => {}
            }
        };
        permit.send(Ok(batch));
    }
    *own = copy.freed.take();
    Ok(())
}

/// Frees the connection of a scan by spilling its remaining rows. The operators may want the rows
/// of the scan that waits for it first.
async fn send_through_disk(
    first: RecordBatch,
    mut copy: CopyOut,
    context: &TaskContext,
    sender: &BatchSender,
) -> datafusion::common::Result<()> {
    let metrics = SpillMetrics::new(&ExecutionPlanMetricsSet::new(), 0);
    let spills = SpillManager::new(context.runtime_env(), metrics, first.schema());
    let mut file = spills.create_in_progress_file("a scan of PostgreSQL")?;
    file.append_batch(&first)?;
    while let Some(batch) = copy.next_batch(context.session_config().batch_size()).await? {
        file.append_batch(&batch)?;
    }
    let Some(file) = file.finish()? else { return Ok(()) };
    let mut batches = spills.read_spill_as_stream_unbuffered(file, None)?;
    while let Some(batch) = batches.next().await
        && sender.send(batch).await.is_ok()
    {}
    Ok(())
}
