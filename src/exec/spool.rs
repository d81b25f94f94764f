//! A spool: rows that a statement keeps between its queries, in memory up to a budget and then on
//! disk. It can be scanned any number of times, with a row ID for each row.

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, BooleanArray, RecordBatch, UInt64Array};
use datafusion::arrow::compute::filter_record_batch;
use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use datafusion::catalog::{Session, TableProvider};
use datafusion::common::stats::Precision;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Result, Statistics, internal_datafusion_err};
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::logical_expr::{Expr, TableProviderFilterPushDown, TableType};
use datafusion::physical_expr::{EquivalenceProperties, PhysicalExpr};
use datafusion::physical_plan::coop::cooperative;
use datafusion::physical_plan::execution_plan::{Boundedness, EmissionType, SchedulingType};
use datafusion::physical_plan::metrics::{ExecutionPlanMetricsSet, SpillMetrics};
use datafusion::physical_plan::statistics::StatisticsArgs;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, Partitioning, PlanProperties,
};
use swath_common::forward_scan;
use swath_common::row_edits::{POSITION_BITS, ROW_ID};
use swath_common::string_view::compact_batch;

use super::array_bounds::{ArrayBounds, Comparison};
use super::spill::{LowMemoryMode, RowWriter, SpilledRows, with_columns};

/// A scan has one partition for at least this many rows.
const PARTITION_ROWS_MIN: usize = 100_000;

/// Collects the batches of a [`Spool`].
pub struct SpoolWriter {
    parts: Vec<Part>,
    reservation: MemoryReservation,
    memory_bytes: usize,
    disk: RowWriter,
}

impl SpoolWriter {
    pub fn new(context: &Arc<TaskContext>, memory_bytes: usize) -> Self {
        SpoolWriter {
            parts: Vec::new(),
            reservation: MemoryConsumer::new("Spool").register(context.memory_pool()),
            memory_bytes: if LowMemoryMode::is_on(context) { 0 } else { memory_bytes },
            disk: RowWriter::new(context, SpillMetrics::new(&ExecutionPlanMetricsSet::new(), 0)),
        }
    }

    pub fn push(&mut self, batch: &RecordBatch) -> Result<()> {
        if batch.num_rows() == 0 {
            return Ok(());
        }
        let batch = compact_batch(batch)?;
        let len_bytes = batch.get_array_memory_size();
        if self.reservation.size() + len_bytes <= self.memory_bytes
            && self.reservation.try_grow(len_bytes).is_ok()
        {
            self.parts.push(Part::InMemory(batch));
        } else {
            let mut rows = SpilledRows::default();
            self.disk.write(&batch, &mut rows)?;
            self.parts.push(Part::OnDisk(rows));
        }
        Ok(())
    }

    pub fn batch_count(&self) -> usize {
        self.parts.len()
    }

    /// Keeps only the first batches. The memory of the others stays reserved.
    pub fn truncate(&mut self, batch_count: usize) {
        self.parts.truncate(batch_count);
    }

    /// The rows so far, which have the types of `schema`.
    pub fn to_table(&self, schema: &Schema) -> Spool {
        Spool::new(schema, self.parts.iter().cloned().collect())
    }
}

/// One batch.
#[derive(Clone)]
enum Part {
    InMemory(RecordBatch),
    OnDisk(SpilledRows),
}

/// A table of batches, whose last column has the row IDs.
#[derive(Clone)]
pub struct Spool {
    schema: SchemaRef,
    parts: Arc<[Part]>,
    /// For each batch, the only rows that scans return.
    selection: Option<Arc<[BooleanArray]>>,
    bounds: Arc<ArrayBounds>,
    /// The estimated number of rows, if they have not been computed.
    pending_count: Option<usize>,
}

impl fmt::Debug for Spool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Spool({} batches)", self.parts.len())
    }
}

impl Spool {
    fn new(schema: &Schema, parts: Arc<[Part]>) -> Self {
        let mut fields = schema.fields().to_vec();
        fields.push(Arc::new(Field::new(ROW_ID, DataType::UInt64, false)));
        Spool {
            schema: Arc::new(Schema::new(fields)),
            parts,
            selection: None,
            bounds: Arc::default(),
            pending_count: None,
        }
    }

    pub fn from_batches(schema: &Schema, batches: &[RecordBatch]) -> Self {
        Spool::new(schema, batches.iter().cloned().map(Part::InMemory).collect())
    }

    /// A spool without rows that is planned like one with this many, for EXPLAIN.
    pub fn pending(schema: &Schema, row_count: usize) -> Self {
        Spool { pending_count: Some(row_count), ..Spool::from_batches(schema, &[]) }
    }

    pub fn is_pending(&self) -> bool {
        self.pending_count.is_some()
    }

    fn row_count(&self) -> usize {
        self.pending_count.unwrap_or_else(|| self.batch_lens().sum())
    }

    /// Lets scans use the bounds that those of earlier statements have computed.
    pub fn with_bounds(self, bounds: Arc<ArrayBounds>) -> Self {
        Spool { bounds, ..self }
    }

    pub fn with_selection(&self, selection: Vec<BooleanArray>) -> Self {
        Spool { selection: Some(selection.into()), ..self.clone() }
    }

    pub fn is_in_memory(&self) -> bool {
        self.parts.iter().all(|part| matches!(part, Part::InMemory(_)))
    }

    /// The batches that are not on disk, without row IDs.
    pub fn batches_in_memory(&self) -> impl Iterator<Item = &RecordBatch> {
        self.parts.iter().filter_map(|part| match part {
            Part::InMemory(batch) => Some(batch),
            Part::OnDisk(_) => None,
        })
    }

    /// The number of rows in each batch.
    pub fn batch_lens(&self) -> impl Iterator<Item = usize> {
        self.parts.iter().map(|part| match part {
            Part::InMemory(batch) => batch.num_rows(),
            Part::OnDisk(rows) => rows.row_count(),
        })
    }

    /// All batches as they were added, without row IDs.
    pub fn into_batches(self) -> impl Iterator<Item = Result<RecordBatch>> + Send {
        (0..self.parts.len()).map(move |idx| self.read(idx))
    }

    /// The batch that was added at this position, without row IDs.
    pub fn read(&self, idx: usize) -> Result<RecordBatch> {
        match self.parts[idx].clone() {
            Part::InMemory(batch) => Ok(batch),
            Part::OnDisk(rows) => {
                rows.read().next().ok_or_else(|| internal_datafusion_err!("an empty spool part"))?
            }
        }
    }

    fn estimate(&self, schema: &Schema) -> Statistics {
        let row_count = Precision::Inexact(self.row_count());
        Statistics::new_unknown(schema).with_num_rows(row_count)
    }
}

impl TableProvider for Spool {
    fn schema(&self) -> SchemaRef {
        Arc::clone(&self.schema)
    }

    fn table_type(&self) -> TableType {
        TableType::Temporary
    }

    fn statistics(&self) -> Option<Statistics> {
        Some(self.estimate(&self.schema))
    }

    fn supports_filters_pushdown(
        &self,
        filters: &[&Expr],
    ) -> Result<Vec<TableProviderFilterPushDown>> {
        Ok(vec![TableProviderFilterPushDown::Inexact; filters.len()])
    }

    forward_scan!(Spool);
}

impl Spool {
    async fn plan_scan(
        &self,
        state: &dyn Session,
        projection: Option<&Vec<usize>>,
        filters: &[Expr],
        _limit: Option<usize>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let all = || (0..self.schema.fields().len()).collect();
        let projection = projection.cloned().unwrap_or_else(all);
        let useful_count = self.row_count() / PARTITION_ROWS_MIN;
        let partition_count = useful_count.min(state.config().target_partitions()).max(1);
        let properties = PlanProperties::new(
            EquivalenceProperties::new(Arc::new(self.schema.project(&projection)?)),
            Partitioning::UnknownPartitioning(partition_count),
            EmissionType::Incremental,
            Boundedness::Bounded,
        );
        let properties = Arc::new(properties.with_scheduling_type(SchedulingType::Cooperative));
        let filters =
            filters.iter().filter_map(|it| Comparison::from_filter(it, &self.schema)).collect();
        Ok(Arc::new(SpoolScanExec { spool: self.clone(), projection, filters, properties }))
    }
}

#[derive(Debug, Clone)]
struct SpoolScanExec {
    spool: Spool,
    projection: Vec<usize>,
    filters: Vec<Comparison>,
    properties: Arc<PlanProperties>,
}

impl SpoolScanExec {
    fn may_match(&self, idx: usize) -> bool {
        let Part::InMemory(batch) = &self.spool.parts[idx] else { return true };
        !self.filters.iter().any(|filter| self.spool.bounds.excludes(batch, filter))
    }

    fn read(&self, idx: usize) -> Result<RecordBatch> {
        let batch = self.spool.read(idx)?;
        let (first, row_count) = ((idx as u64) << POSITION_BITS, batch.num_rows());
        let row_ids = || -> ArrayRef {
            Arc::new(UInt64Array::from((first..first + row_count as u64).collect::<Vec<_>>()))
        };
        let columns = self
            .projection
            .iter()
            .map(|at| batch.columns().get(*at).map_or_else(row_ids, Arc::clone));
        let batch = with_columns(&self.schema(), columns.collect(), row_count)?;
        match &self.spool.selection {
            Some(selection) => Ok(filter_record_batch(&batch, &selection[idx])?),
            None => Ok(batch),
        }
    }
}

impl DisplayAs for SpoolScanExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl ExecutionPlan for SpoolScanExec {
    fn name(&self) -> &'static str {
        "SpoolScanExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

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

    fn statistics_from_inputs(
        &self,
        _: &[Arc<Statistics>],
        _: &StatisticsArgs,
    ) -> Result<Arc<Statistics>> {
        Ok(Arc::new(self.spool.estimate(&self.schema())))
    }

    fn execute(&self, partition: usize, _: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        let (scan, partition_count) =
            (self.clone(), self.properties.partitioning.partition_count());
        let start = |partition: usize| self.spool.parts.len() * partition / partition_count;
        let batches = (start(partition)..start(partition + 1))
            .filter_map(move |idx| scan.may_match(idx).then_some(idx).map(|idx| scan.read(idx)));
        let batches = RecordBatchStreamAdapter::new(self.schema(), futures::stream::iter(batches));
        Ok(Box::pin(cooperative(batches)))
    }
}
