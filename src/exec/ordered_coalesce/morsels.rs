//! Morsels: short runs of consecutive rows, each of which passes through a pipeline on its own.
//!
//! A partition of a scan is too long to wait in memory for those before it. Morsels let all tasks
//! work near the rows that are needed next. A morsel of a file scan is a few splits or row groups,
//! which its task reads. Any other input is read by one task, and cut into runs of batches.

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::utils::memory::RecordBatchMemoryCounter;
use datafusion::common::{Result, Statistics, internal_datafusion_err, internal_err};
use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::physical_plan::{FileGroup, FileScanConfig};
use datafusion::datasource::source::DataSourceExec;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::{Partitioning, PhysicalExpr};
use datafusion::physical_plan::statistics::{ChildStats, StatisticsArgs};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties, PlanProperties,
};
use futures::{StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use swath_formats::file_bundle::{count_members, scanned_files, unbundle};
use swath_formats::file_source::{FilePlan, RowSource};

use super::{Parts, Plan, open_partitions};
use crate::input_order::is_pipelined;
use crate::parquet_scan::{RowGroupPart, prefetch};
use crate::spill::Batches;

/// The length of a morsel of text files, or of batches.
const LEN_BYTES: u64 = 4 << 20;
/// A morsel of Parquet files has about this many values, because it may read few of their bytes.
const PARQUET_VALUES: u64 = 2 << 20;
const BATCHES_MAX: usize = 64;
/// Text in an object store is only prefetched within a morsel, so more morsels run at once.
const OBJECT_TASKS: usize = 16;

/// The start of a pipeline that an `OrderedCoalesceExec` executes once for each morsel.
pub struct MorselExec {
    input: Plan,
    /// The bytes of files in a morsel, or `None` for runs of batches.
    file_bytes: Option<u64>,
    /// The rows that the next call of `execute` returns.
    next: Arc<Mutex<Option<SendableRecordBatchStream>>>,
    properties: Arc<PlanProperties>,
}

/// The configuration of an operator that scans files.
pub fn file_scan(plan: &Plan) -> Option<&FileScanConfig> {
    plan.downcast_ref::<DataSourceExec>()?.data_source().downcast_ref()
}

impl MorselExec {
    /// Morsels of the partitions of any input, which are read one after another.
    pub fn from_batches(input: Plan, task_count: usize) -> Plan {
        Self::new_plan(input, None, task_count)
    }

    /// Morsels of a file scan, for as many tasks as it has partitions.
    pub fn from_files(config: &FileScanConfig) -> Plan {
        let is_parquet = !config.file_source().is::<RowSource>();
        let len_bytes = is_parquet.then(|| parquet_len_bytes(config)).flatten();
        let divide = |entry: &PartitionedFile| -> Vec<PartitionedFile> {
            let takes_range = len_bytes.is_some() && entry.extension::<RowGroupPart>().is_none()
                || count_members(entry) > 1;
            let ((start, end), len) = (entry.range(), len_bytes.unwrap_or(LEN_BYTES));
            if !takes_range || end - start <= len {
                return vec![entry.clone()];
            }
            let ranges = (start..end).step_by(len as usize).map(|at| (at, end.min(at + len)));
            ranges.map(|(from, to)| entry.clone().with_range(from as i64, to as i64)).collect()
        };
        let mut divided = config.clone();
        divided.preserve_order = true;
        for group in &mut divided.file_groups {
            *group = FileGroup::new(group.iter().flat_map(divide).collect());
        }
        let scan = DataSourceExec::from_data_source(divided);
        Self::new_plan(scan, len_bytes.or(Some(LEN_BYTES)), config.file_groups.len())
    }

    fn new_plan(input: Plan, file_bytes: Option<u64>, task_count: usize) -> Plan {
        let properties = PlanProperties::new(
            input.equivalence_properties().clone(),
            Partitioning::UnknownPartitioning(task_count),
            input.pipeline_behavior(),
            input.boundedness(),
        );
        let properties = Arc::new(properties);
        Arc::new(MorselExec { input, file_bytes, next: Arc::default(), properties })
    }

    /// The operator at the start of a pipeline, if it has one.
    pub(super) fn find(mut pipeline: &Plan) -> Option<&Self> {
        while is_pipelined(pipeline) {
            pipeline = pipeline.children().pop()?;
        }
        pipeline.downcast_ref()
    }

    pub(super) fn input(&self) -> &Plan {
        &self.input
    }

    /// The input of an operator that makes morsels of batches.
    pub fn batch_input(plan: &Plan) -> Option<&Plan> {
        plan.downcast_ref::<Self>().filter(|it| it.file_bytes.is_none()).map(Self::input)
    }

    /// The most morsels that are worth running at once.
    pub(super) fn tasks_max(&self) -> usize {
        let text = file_scan(&self.input).filter(|it| it.file_source().is::<RowSource>());
        let first = self.file_bytes.and(text).and_then(|it| scanned_files(it).next());
        let plan = first.as_deref().and_then(|file| file.extension::<FilePlan>());
        let is_remote = plan.is_some_and(|plan| plan.file.as_object().is_some());
        self.properties.partitioning.partition_count().max(if is_remote { OBJECT_TASKS } else { 1 })
    }

    /// The output of `pipeline`, which starts with this operator, for each morsel.
    pub(super) fn open(&self, pipeline: &Plan, context: &Arc<TaskContext>) -> Parts {
        let morsels = match file_scan(&self.input).zip(self.file_bytes) {
            Some((config, len_bytes)) => {
                // The read-ahead must know all files, and not just those of the first morsel.
                prefetch(&self.input);
                open_files(config, len_bytes, Arc::clone(context))
            }
            None => open_batches(&self.input, context),
        };
        let (pipeline, context) = (Arc::clone(pipeline), Arc::clone(context));
        let (next, task_count) =
            (Arc::clone(&self.next), self.properties.partitioning.partition_count());
        let outputs = morsels.enumerate().map(move |(idx, rows)| {
            *next.lock() = Some(rows?);
            pipeline.execute(idx % task_count, Arc::clone(&context))
        });
        outputs.boxed()
    }
}

/// The length of a morsel of Parquet files, judged by the largest. It is at least a row group.
fn parquet_len_bytes(config: &FileScanConfig) -> Option<u64> {
    let entries = config.file_groups.iter().flat_map(FileGroup::iter);
    let largest = entries.max_by_key(|it| it.object_meta.size / count_members(it) as u64)?;
    let file = unbundle(largest).next()?;
    let names = Vec::from_iter(config.file_schema().fields().iter().map(|it| it.name().clone()));
    let footer = file.extension::<FilePlan>()?.footer(Some(&names)).ok()?;
    let (len, row_count) = (file.object_meta.size, PARQUET_VALUES / names.len().max(1) as u64);
    let by_rows = len.saturating_mul(row_count) / footer.row_count().max(1);
    Some(by_rows.max(len / footer.spans.len().max(1) as u64).max(1))
}

fn open_files(config: &FileScanConfig, len_bytes: u64, context: Arc<TaskContext>) -> Parts {
    let (mut template, mut morsels) = (config.clone(), Vec::new());
    for group in std::mem::take(&mut template.file_groups) {
        let (mut files, mut len) = (Vec::new(), 0);
        for file in group.into_inner() {
            len += file.effective_size();
            files.push(file);
            if len > len_bytes / 2 {
                morsels.push(std::mem::take(&mut files));
                len = 0;
            }
        }
        morsels.extend((!files.is_empty()).then_some(files));
    }
    let task_count = config.file_groups.len();
    let scans = stream::iter(morsels).enumerate().map(move |(idx, files)| {
        // Metrics are reported by partition.
        let (mut config, partition) = (template.clone(), idx % task_count);
        config.file_groups.resize(partition, FileGroup::default());
        config.file_groups.push(FileGroup::new(files));
        DataSourceExec::from_data_source(config).execute(partition, Arc::clone(&context))
    });
    scans.boxed()
}

/// The first morsels are short, so that a small input or a LIMIT also uses all tasks.
fn open_batches(input: &Plan, context: &Arc<TaskContext>) -> Parts {
    let (batches, schema) = (open_partitions(input, context).try_flatten().boxed(), input.schema());
    let runs = stream::unfold((Some(batches), 0_usize), |(batches, idx)| async move {
        // The task of the previous morsel was started on this thread, and must not wait for this one.
        tokio::task::yield_now().await;
        let (run, rest) = take_batches(batches?, BATCHES_MAX.min(1 + idx / 8)).await;
        Some((run, (rest, idx + 1)))
    });
    let as_morsel = move |run: Vec<Result<RecordBatch>>| -> Result<SendableRecordBatchStream> {
        Ok(Box::pin(RecordBatchStreamAdapter::new(Arc::clone(&schema), stream::iter(run))))
    };
    runs.map(as_morsel).boxed()
}

/// The next batches, and the rest if the input has neither ended nor failed.
async fn take_batches(
    mut batches: Batches,
    count_max: usize,
) -> (Vec<Result<RecordBatch>>, Option<Batches>) {
    let (mut run, mut counter) = (Vec::new(), RecordBatchMemoryCounter::new());
    while run.len() < count_max && counter.memory_usage() < LEN_BYTES as usize {
        match batches.next().await {
            Some(Ok(batch)) => {
                counter.count_batch(&batch);
                run.push(Ok(batch));
            }
            end => {
                run.extend(end);
                return (run, None);
            }
        }
    }
    (run, Some(batches))
}

impl fmt::Debug for MorselExec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("MorselExec").field(&self.input).finish()
    }
}

impl DisplayAs for MorselExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl ExecutionPlan for MorselExec {
    fn name(&self) -> &'static str {
        "MorselExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Plan> {
        vec![&self.input]
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(self: Arc<Self>, children: Vec<Plan>) -> Result<Plan> {
        let task_count = self.properties.partitioning.partition_count();
        match <[_; 1]>::try_from(children) {
            Ok([input]) => Ok(Self::new_plan(input, self.file_bytes, task_count)),
            Err(_) => internal_err!("MorselExec requires one input"),
        }
    }

    fn child_stats_requests(&self, _: Option<usize>) -> Vec<ChildStats> {
        vec![ChildStats::At(None)]
    }

    fn statistics_from_inputs(
        &self,
        inputs: &[Arc<Statistics>],
        _: &StatisticsArgs,
    ) -> Result<Arc<Statistics>> {
        match inputs {
            [input] => Ok(Arc::clone(input)),
            _ => internal_err!("MorselExec requires one input"),
        }
    }

    fn execute(&self, _: usize, _: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        self.next.lock().take().ok_or_else(|| internal_datafusion_err!("no morsel is open"))
    }
}
