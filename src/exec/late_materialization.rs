//! Late materialization: reads the remaining columns of a few rows once it is known which rows they
//! are.
//!
//! ```text
//! LateMaterializationExec <- top-N <- filter <- scan: sort and filter columns, row positions
//! ```
//!
//! A top-N over a wide file then decodes little more than its sort and filter columns; afterwards
//! only the pages that contain one of its rows are read. The rule is
//! `optimizer::physical::late_materialization`.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, RecordBatch, UInt32Array};
use datafusion::arrow::compute::{concat_batches, take_arrays};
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
    DisplayAs, DisplayFormatType, ExecutionPlan, Partitioning, PlanProperties,
    apply_expression_roots, collect_partitioned,
};
use futures::TryStreamExt;
use parquet::arrow::arrow_reader::RowSelection;
use swath_common::units::format_counted;
use swath_formats::file_bundle::{FileBundle, count_members};
use swath_formats::file_source::FilePlan;

use super::parquet_scan::{FALLBACK_FILES, SelectiveParquetSource, count_fallback_files};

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
    /// The order of the rows, over the output columns.
    pub order: LexOrdering,
}

/// The operator. Its input is sorted, and ends with the file index and the row number.
#[derive(Debug)]
pub struct LateMaterializationExec {
    input: Arc<dyn ExecutionPlan>,
    /// The order of the input.
    input_order: LexOrdering,
    late: Arc<LateColumns>,
    properties: Arc<PlanProperties>,
    metrics: ExecutionPlanMetricsSet,
}

impl LateMaterializationExec {
    /// Returns the columns of the rows that the input identifies, in input order.
    pub fn new(
        input: Arc<dyn ExecutionPlan>,
        input_order: LexOrdering,
        late: Arc<LateColumns>,
    ) -> Self {
        let orders = [late.order.clone()];
        let properties = PlanProperties::new(
            EquivalenceProperties::new_with_orderings(Arc::clone(&late.schema), orders),
            Partitioning::UnknownPartitioning(1),
            EmissionType::Final,
            Boundedness::Bounded,
        );
        let (properties, metrics) = (Arc::new(properties), ExecutionPlanMetricsSet::new());
        LateMaterializationExec { input, input_order, late, properties, metrics }
    }
}

impl LateColumns {
    /// Reads the output columns of the rows that are identified by file index and row number.
    async fn read(
        &self,
        selected: &RecordBatch,
        fallbacks: &Count,
        context: Arc<TaskContext>,
    ) -> Result<RecordBatch> {
        let rows = row_ids(selected)?;
        if rows.is_empty() {
            return Ok(RecordBatch::new_empty(Arc::clone(&self.schema)));
        }
        let mut by_file: HashMap<u32, Vec<u64>> = HashMap::new();
        for (file, row) in &rows {
            by_file.entry(*file).or_default().push(*row);
        }
        let mut groups = vec![Vec::new(); context.session_config().target_partitions().max(1)];
        let group_count = groups.len();
        for (nth, (file, rows)) in by_file.into_iter().enumerate() {
            groups[nth % group_count].push(self.select_rows(file, rows)?);
        }
        let groups = groups.into_iter().filter(|files| !files.is_empty()).map(FileGroup::new);
        let scan = FileScanConfigBuilder::from(self.scan.clone())
            .with_file_groups(groups.collect())
            .build();
        let scan = match SelectiveParquetSource::new(&scan)? {
            Some(source) => source.into_config(&scan).build(),
            None => scan,
        };
        fallbacks.add(count_fallback_files(&scan));
        let scan: Arc<dyn ExecutionPlan> = DataSourceExec::from_data_source(scan);
        let schema = scan.schema();
        let found = collect_partitioned(scan, context).await?;
        let found = concat_batches(&schema, found.iter().flatten())?;
        let at: HashMap<(u32, u64), u32> = row_ids(&found)?.into_iter().zip(0..).collect();
        let order = rows.iter().map(|row_id| at.get(row_id).copied()).collect::<Option<Vec<u32>>>();
        let Some(order) = order else {
            return internal_err!("late materialization could not read a selected row");
        };
        let evaluate =
            |column: &Arc<dyn PhysicalExpr>| column.evaluate(&found)?.into_array(found.num_rows());
        let columns = self.columns.iter().map(evaluate).collect::<Result<Vec<ArrayRef>>>()?;
        let columns = take_arrays(&columns, &UInt32Array::from(order), None)?;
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
fn row_ids(batch: &RecordBatch) -> Result<Vec<(u32, u64)>> {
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
        vec![Distribution::SinglePartition]
    }

    fn required_input_ordering(&self) -> Vec<Option<OrderingRequirements>> {
        vec![Some(self.input_order.clone().into())]
    }

    fn maintains_input_order(&self) -> Vec<bool> {
        vec![true]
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
        let (order, late) = (self.input_order.clone(), Arc::clone(&self.late));
        Ok(Arc::new(LateMaterializationExec::new(input, order, late)))
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let metrics = BaselineMetrics::new(&self.metrics, partition);
        let fallbacks = MetricBuilder::new(&self.metrics).counter(FALLBACK_FILES, partition);
        let input = self.input.execute(partition, Arc::clone(&context))?;
        let late = Arc::clone(&self.late);
        let rows = async move {
            let schema = input.schema();
            let selected: Vec<RecordBatch> = input.try_collect().await?;
            let selected = concat_batches(&schema, &selected)?;
            let rows = late.read(&selected, &fallbacks, context).await?;
            metrics.record_output(rows.num_rows());
            Ok(rows)
        };
        let rows = futures::stream::once(rows);
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), rows)))
    }

    fn metrics(&self) -> Option<MetricsSet> {
        Some(self.metrics.clone_inner())
    }
}
