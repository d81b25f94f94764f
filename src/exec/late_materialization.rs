//! Late materialization: reads the remaining columns of a few rows once it is known which rows they
//! are.
//!
//! ```text
//! LateMaterializationExec <- top-N <- filter <- scan: sort and filter columns, row positions
//! ```
//!
//! A top-N over a wide file then decodes little more than its sort and filter columns; afterwards
//! only the pages that contain one of its rows are read. Above the partial top-N of each group, every
//! task reads the rows that it has kept. The rule is `optimizer::physical::late_materialization`.

use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, RecordBatch, UInt32Array};
use datafusion::arrow::compute::{concat_batches, take_record_batch};
use datafusion::arrow::datatypes::{Int64Type, SchemaRef, UInt32Type};
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Result, internal_err};
use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::physical_plan::parquet::{ParquetAccessPlan, RowGroupAccess};
use datafusion::datasource::physical_plan::{FileGroup, FileScanConfig, FileScanConfigBuilder};
use datafusion::datasource::source::DataSourceExec;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::{
    Distribution, EquivalenceProperties, LexOrdering, OrderingRequirements, PhysicalExpr,
};
use datafusion::physical_plan::execution_plan::{Boundedness, EmissionType};
use datafusion::physical_plan::metrics::{
    BaselineMetrics, Count, ExecutionPlanMetricsSet, MetricBuilder, MetricsSet,
};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties, Partitioning,
    PlanProperties, apply_expression_roots, collect_partitioned,
};
use futures::{StreamExt, TryStreamExt, stream};
use parquet::arrow::arrow_reader::RowSelection;
use swath_common::units::format_counted;
use swath_formats::file_bundle::{FileBundle, count_members};
use swath_formats::file_source::FilePlan;

use super::parquet_scan::{FALLBACK_FILES, SelectiveParquetSource, count_fallback_files};
use super::spill::Batches;

/// Describes how to read the output columns of the selected rows.
#[derive(Debug)]
pub struct LateColumns {
    /// A scan of all needed columns, followed by the file index and the row number.
    pub scan: FileScanConfig,
    /// All files, by index.
    pub files: Vec<PartitionedFile>,
    /// The output expressions, over the columns of the scan.
    pub columns: Vec<Arc<dyn PhysicalExpr>>,
    /// The output schema.
    pub schema: SchemaRef,
}

/// The order of the selected rows, if they have one.
#[derive(Debug, Clone)]
pub struct LateOrder {
    /// Over the input columns.
    pub input: LexOrdering,
    /// Over the output columns.
    pub output: LexOrdering,
}

/// A file index and a row number.
type RowId = (u32, u64);

/// Without an order, a task reads the rows so far once it has this many.
const ROUND_ROWS: usize = 1 << 18;

/// The operator. Its input ends with the file index and the row number.
#[derive(Debug)]
pub struct LateMaterializationExec {
    input: Arc<dyn ExecutionPlan>,
    order: Option<LateOrder>,
    late: Arc<LateColumns>,
    properties: Arc<PlanProperties>,
    metrics: ExecutionPlanMetricsSet,
}

impl LateMaterializationExec {
    /// Returns the columns of the rows that the input identifies. With an `order`, the input is
    /// one sorted partition; without, rows are returned in the order of their files.
    pub fn new(
        input: Arc<dyn ExecutionPlan>,
        order: Option<LateOrder>,
        late: Arc<LateColumns>,
    ) -> Self {
        let orders = order.as_ref().map(|order| order.output.clone());
        let partition_count = match order {
            Some(_) => 1,
            None => input.output_partitioning().partition_count(),
        };
        let properties = PlanProperties::new(
            EquivalenceProperties::new_with_orderings(Arc::clone(&late.schema), orders),
            Partitioning::UnknownPartitioning(partition_count),
            EmissionType::Final,
            Boundedness::Bounded,
        );
        let (properties, metrics) = (Arc::new(properties), ExecutionPlanMetricsSet::new());
        LateMaterializationExec { input, order, late, properties, metrics }
    }
}

/// One execution of the second scan.
#[derive(Clone)]
struct Fetcher {
    late: Arc<LateColumns>,
    fallbacks: Count,
    context: Arc<TaskContext>,
}

impl Fetcher {
    /// The output for all rows of the input, in their order.
    async fn read_in_order(self, input: SendableRecordBatchStream) -> Result<RecordBatch> {
        let mut rows = Vec::new();
        for batch in input.try_collect::<Vec<_>>().await? {
            rows.extend(row_ids(&batch)?);
        }
        if rows.is_empty() {
            return Ok(RecordBatch::new_empty(Arc::clone(&self.late.schema)));
        }
        let scan = self.plan_scan(&rows, self.context.session_config().target_partitions())?;
        let schema = scan.schema();
        let found = collect_partitioned(scan, Arc::clone(&self.context)).await?;
        let found = concat_batches(&schema, found.iter().flatten())?;
        let at: HashMap<RowId, u32> = row_ids(&found)?.into_iter().zip(0..).collect();
        let order = rows.iter().map(|row_id| at.get(row_id).copied()).collect::<Option<Vec<u32>>>();
        let Some(order) = order else { return missing_row() };
        Ok(take_record_batch(&self.late.project(&found)?, &UInt32Array::from(order))?)
    }

    /// The output for all rows of the input, which are read in rounds.
    fn read_in_rounds(self, input: SendableRecordBatchStream) -> Batches {
        let rounds = stream::try_unfold(input.fuse(), |mut input| async move {
            let mut rows = Vec::new();
            while rows.len() < ROUND_ROWS
                && let Some(batch) = input.try_next().await?
            {
                rows.extend(row_ids(&batch)?);
            }
            Ok((!rows.is_empty()).then_some((rows, input)))
        });
        rounds.map(move |rows: Result<Vec<RowId>>| self.read_round(&rows?)).try_flatten().boxed()
    }

    fn read_round(&self, rows: &[RowId]) -> Result<Batches> {
        let found = self.plan_scan(rows, 1)?.execute(0, Arc::clone(&self.context))?;
        let start = (found, rows.len(), Arc::clone(&self.late));
        let batches = stream::try_unfold(start, |(mut found, missing_count, late)| async move {
            match found.try_next().await? {
                Some(batch) => {
                    let missing_count = missing_count.wrapping_sub(batch.num_rows());
                    Ok(Some((late.project(&batch)?, (found, missing_count, late))))
                }
                None if missing_count == 0 => Ok(None),
                None => missing_row(),
            }
        });
        Ok(batches.boxed())
    }

    /// A scan of only these rows, of which there is at least one.
    fn plan_scan(&self, rows: &[RowId], task_count: usize) -> Result<Arc<dyn ExecutionPlan>> {
        let mut by_file: BTreeMap<u32, Vec<u64>> = BTreeMap::new();
        for (file, row) in rows {
            by_file.entry(*file).or_default().push(*row);
        }
        let group_count = task_count.clamp(1, by_file.len());
        let mut groups = vec![Vec::new(); group_count];
        for (nth, (file, rows)) in by_file.into_iter().enumerate() {
            groups[nth % group_count].push(self.late.select_rows(file, rows)?);
        }
        let scan = FileScanConfigBuilder::from(self.late.scan.clone())
            .with_file_groups(groups.into_iter().map(FileGroup::new).collect())
            .build();
        // The few rows of a row group are not worth a second reader.
        let scan = match SelectiveParquetSource::new(&scan, usize::MAX)? {
            Some(source) => source.into_config(&scan).build(),
            None => scan,
        };
        self.fallbacks.add(count_fallback_files(&scan));
        Ok(DataSourceExec::from_data_source(scan))
    }
}

fn missing_row<T>() -> Result<T> {
    internal_err!("late materialization could not read a selected row")
}

impl LateColumns {
    /// The output columns for rows of the scan.
    fn project(&self, found: &RecordBatch) -> Result<RecordBatch> {
        let evaluate =
            |column: &Arc<dyn PhysicalExpr>| column.evaluate(found)?.into_array(found.num_rows());
        let columns = self.columns.iter().map(evaluate).collect::<Result<Vec<ArrayRef>>>()?;
        Ok(RecordBatch::try_new(Arc::clone(&self.schema), columns)?)
    }

    fn find_file(&self, mut number: usize) -> Option<PartitionedFile> {
        for entry in &self.files {
            match (number.checked_sub(count_members(entry)), entry.extension::<FileBundle>()) {
                (Some(rest), _) => number = rest,
                (None, Some(bundle)) => return Some((bundle.member)(number)),
                (None, None) => return Some(entry.clone()),
            }
        }
        None
    }

    /// A file with an access plan that selects only these rows.
    fn select_rows(&self, number: u32, mut rows: Vec<u64>) -> Result<PartitionedFile> {
        let Some(file) = self.find_file(number as usize) else {
            return internal_err!("a selected row refers to an unknown file");
        };
        let footer = FilePlan::from_file(&file)?.footer(Some(&[]))?;
        rows.sort_unstable();
        let mut start = 0;
        let mut rest = rows.as_slice();
        let access = footer.metadata.row_groups().iter().map(|group| {
            let row_count = u64::try_from(group.num_rows()).unwrap_or(0);
            let end = start + row_count;
            let (group_rows, later) = rest.split_at(rest.partition_point(|row| *row < end));
            let ranges = group_rows.iter().map(|row| {
                let at = (row - start) as usize;
                at..at + 1
            });
            let access = match group_rows {
                [] => RowGroupAccess::Skip,
                _ => RowGroupAccess::Selection(RowSelection::from_consecutive_ranges(
                    ranges,
                    row_count as usize,
                )),
            };
            (start, rest) = (end, later);
            access
        });
        Ok(file.with_extension(ParquetAccessPlan::new(access.collect())))
    }
}

/// The file index and row number of each row of a batch, from its last two columns.
fn row_ids(batch: &RecordBatch) -> Result<Vec<RowId>> {
    let [.., files, rows] = batch.columns() else {
        return internal_err!("the file index and row number columns are missing");
    };
    let (Some(files), Some(rows)) =
        (files.as_primitive_opt::<UInt32Type>(), rows.as_primitive_opt::<Int64Type>())
    else {
        return internal_err!(
            "unexpected types of the file index and row number: {} and {}",
            files.data_type(),
            rows.data_type()
        );
    };
    let rows = rows.values().iter().map(|row| *row as u64);
    Ok(files.values().iter().copied().zip(rows).collect())
}

impl DisplayAs for LateMaterializationExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "Late materialization: {}",
            format_counted(self.late.columns.len() as u64, "column")
        )
    }
}

impl ExecutionPlan for LateMaterializationExec {
    fn name(&self) -> &'static str {
        "LateMaterializationExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        vec![&self.input]
    }

    fn required_input_distribution(&self) -> Vec<Distribution> {
        vec![match self.order {
            Some(_) => Distribution::SinglePartition,
            None => Distribution::UnspecifiedDistribution,
        }]
    }

    fn required_input_ordering(&self) -> Vec<Option<OrderingRequirements>> {
        vec![self.order.as_ref().map(|order| order.input.clone().into())]
    }

    fn maintains_input_order(&self) -> Vec<bool> {
        vec![self.order.is_some()]
    }

    fn benefits_from_input_partitioning(&self) -> Vec<bool> {
        vec![false]
    }

    fn apply_expressions(
        &self,
        f: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        apply_expression_roots(&self.late.columns, f)
    }

    fn with_new_children(
        self: Arc<Self>,
        mut children: Vec<Arc<dyn ExecutionPlan>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let Some(input) = children.pop() else {
            return internal_err!("LateMaterializationExec requires one input");
        };
        Ok(Arc::new(LateMaterializationExec::new(
            input,
            self.order.clone(),
            Arc::clone(&self.late),
        )))
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let metrics = BaselineMetrics::new(&self.metrics, partition);
        let fallbacks = MetricBuilder::new(&self.metrics).counter(FALLBACK_FILES, partition);
        let input = self.input.execute(partition, Arc::clone(&context))?;
        let fetcher = Fetcher { late: Arc::clone(&self.late), fallbacks, context };
        let rows = match self.order {
            Some(_) => stream::once(fetcher.read_in_order(input)).boxed(),
            None => fetcher.read_in_rounds(input),
        };
        let rows = rows.inspect_ok(move |batch| metrics.record_output(batch.num_rows()));
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), rows)))
    }

    fn metrics(&self) -> Option<MetricsSet> {
        Some(self.metrics.clone_inner())
    }
}
