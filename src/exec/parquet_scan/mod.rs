//! The Parquet scan with selection vectors: it evaluates filters while it decodes, and decodes the
//! other columns only for the rows that pass.
//!
//! ```text
//! row groups that statistics allow -> for a window of rows: filter columns -> selected rows
//!                                                           other columns  -> batch
//! ```
//!
//! It replaces DataFusion's `ParquetSource`, and the filter above it, in a finished plan. A file
//! with a column that [`swath_formats::parquet::decode`] does not support is still read by that
//! source.

mod fallback;
mod filter;
mod inputs;
mod program;
mod pruning;
mod read_ahead;
mod reader;
mod row_groups;
mod sharing;

use std::fmt;
use std::sync::{Arc, OnceLock};

use datafusion::arrow::array::RecordBatch;
use datafusion::common::Result;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::physical_plan::parquet::ParquetAccessPlan;
use datafusion::datasource::physical_plan::parquet::source::ParquetSource;
use datafusion::datasource::physical_plan::{
    FileOpenFuture, FileOpener, FileScanConfig, FileScanConfigBuilder, FileSource,
};
use datafusion::datasource::table_schema::TableSchema;
use datafusion::functions::core::input_file_name::InputFileNameFunc;
use datafusion::physical_expr::expressions::DynamicFilterTracking;
use datafusion::physical_expr::projection::ProjectionExprs;
use datafusion::physical_expr::{PhysicalExpr, conjunction_opt, split_conjunction};
use datafusion::physical_expr_adapter::PhysicalExprAdapterFactory;
use datafusion::physical_expr_adapter::rewrite::expr_references_scalar_udf;
use datafusion::physical_expr_common::physical_expr::is_volatile;
use datafusion::physical_plan::filter::{FilterExec, batch_filter};
use datafusion::physical_plan::metrics::{Count, ExecutionPlanMetricsSet, MetricBuilder};
use datafusion::physical_plan::{DisplayFormatType, apply_expression_roots};
use datafusion_datasource::morsel::Morselizer;
use futures::{FutureExt, StreamExt};
use object_store::ObjectStore;
use parking_lot::Mutex;
use swath_common::values::canonical_nan;
use swath_formats::file_bundle::{FileBundle, scanned_files};
use swath_formats::file_source::{FilePlan, READ_BYTES};
use swath_formats::parquet::decode::Usage;
use swath_formats::parquet::{Footer, ParquetReaderFactory};

pub(crate) use self::fallback::{FALLBACK_FILES, count_fallback_files};
use self::filter::Filters;
use self::program::Program;
use self::pruning::Pruner;
pub(crate) use self::read_ahead::prefetch;
use self::read_ahead::{FileCursor, ReadAhead};
use self::reader::OpenFile;
pub(crate) use self::row_groups::RowGroupPart;
pub use self::row_groups::divide_row_groups;
use self::sharing::Entry;
use super::expr::conjunction::written;
use super::expr::field_usage::field_access;
use super::expr::has_expensive_call;
use super::spill::Batches;
use super::{Expr, substitute_columns};

/// The source. Its expressions refer to the columns of the table.
#[derive(Clone)]
pub struct SelectiveParquetSource {
    fallback: Arc<dyn FileSource>,
    /// The filter that this source took over, with its projection, for the rows of `fallback`.
    fallback_filter: Option<(Expr, Option<Arc<[usize]>>)>,
    adapter: Arc<dyn PhysicalExprAdapterFactory>,
    projection: ProjectionExprs,
    /// The names of the stored columns that the expressions refer to.
    columns: Arc<[String]>,
    /// What is used of each column of the projection; empty if that is not known.
    usage: Vec<Usage>,
    /// Predicates that every returned row satisfies.
    required: Vec<Expr>,
    /// Predicates that are also enforced above, such as the dynamic filters of joins.
    optional: Vec<Expr>,
    /// What statistics are compared with.
    pruning: Option<Expr>,
    /// The column by whose bounds row groups are ordered, and whether that order is descending.
    preferred_order: Option<(String, bool)>,
    batch_rows: usize,
    task_count: usize,
    /// The fewest rows of a row group that get a reader of their own, which decompresses the
    /// dictionaries and a page of each column again.
    part_rows_min: usize,
    read_ahead: Arc<OnceLock<Option<Arc<Mutex<ReadAhead>>>>>,
}

impl SelectiveParquetSource {
    /// The source for a scan, if it can read the first file.
    ///
    /// # Errors
    /// When the expressions of the scan cannot be rewritten.
    pub fn new(config: &FileScanConfig, part_rows_min: usize) -> Result<Option<Self>> {
        let fallback = config.file_source();
        let first = scanned_files(config).next();
        let (true, Some(projection), Some(adapter), Some(first)) = (
            fallback.is::<ParquetSource>(),
            fallback.projection(),
            &config.expr_adapter_factory,
            first,
        ) else {
            return Ok(None);
        };
        // DataFusion's source replaces this call by a literal for each file.
        if projection
            .iter()
            .any(|column| expr_references_scalar_udf::<InputFileNameFunc>(&column.expr))
        {
            return Ok(None);
        }
        let pruning = fallback.filter();
        let conjuncts = pruning.iter().flat_map(split_conjunction);
        let is_repeatable = |filter: &&Expr| !is_volatile(filter) && !has_expensive_call(filter);
        let used = super::column_indices(projection.iter().map(|it| &it.expr).chain(&pruning));
        let stored = config.file_schema().fields();
        let source = SelectiveParquetSource {
            columns: used.iter().filter_map(|idx| Some(stored.get(*idx)?.name().clone())).collect(),
            fallback: Arc::clone(fallback),
            fallback_filter: None,
            adapter: Arc::clone(adapter),
            projection: projection.clone(),
            usage: Vec::new(),
            required: Vec::new(),
            optional: conjuncts.filter(is_repeatable).cloned().collect(),
            pruning,
            preferred_order: None,
            batch_rows: 1,
            task_count: config.file_groups.len(),
            part_rows_min,
            read_ahead: Arc::default(),
        };
        let Some((plan, _)) = file_plan(&first) else { return Ok(None) };
        Ok(Program::new(&source, &source.footer(plan)?)?.map(|_| source))
    }

    fn footer(&self, plan: &FilePlan) -> Result<Footer> {
        Ok(plan.footer(Some(&self.columns))?)
    }

    /// The source that also does the work of a filter above it, if that computes nothing twice.
    ///
    /// # Errors
    /// When the predicate cannot be rewritten.
    pub fn with_filter(&self, filter: &FilterExec) -> Result<Option<Self>> {
        let predicate = written(filter.predicate());
        let columns: Vec<Expr> = self.projection.expr_iter().collect();
        let outputs: Vec<usize> = match filter.projection() {
            Some(kept) => kept.to_vec(),
            None => (0..columns.len()).collect(),
        };
        let is_computed = |idx: usize| {
            let mut column = canonical_nan::argument(&columns[idx]).unwrap_or(&columns[idx]);
            // A struct field is an input of the scan, and a map lookup saves more than it costs.
            while let Some((value, _)) = field_access(column) {
                column = value;
            }
            !column.children().is_empty() && outputs.contains(&idx)
        };
        if self.fallback_filter.is_some()
            || columns.iter().chain([predicate]).any(is_volatile)
            || super::column_indices([predicate]).into_iter().any(is_computed)
        {
            return Ok(None);
        }
        let on_table = substitute_columns(predicate, &columns)?;
        let (dynamic, fixed): (Vec<_>, Vec<_>) =
            self.optional.iter().cloned().partition(is_dynamic);
        let pruning =
            self.pruning.iter().cloned().chain(fixed.is_empty().then(|| Arc::clone(&on_table)));
        Ok(Some(SelectiveParquetSource {
            fallback_filter: Some((Arc::clone(filter.predicate()), filter.projection().clone())),
            projection: ProjectionExprs::new(
                outputs.iter().map(|idx| self.projection.as_ref()[*idx].clone()),
            ),
            usage: Vec::new(),
            required: split_conjunction(&on_table).into_iter().cloned().collect(),
            optional: dynamic,
            pruning: conjunction_opt(pruning),
            ..self.clone()
        }))
    }

    /// The source that may return placeholders for the struct fields that are not used.
    pub fn with_usage(&self, usage: Vec<Usage>) -> Self {
        SelectiveParquetSource { usage, ..self.clone() }
    }

    /// The dynamic filters that were pushed into the scan.
    pub fn dynamic_filters(&self) -> impl Iterator<Item = &Expr> {
        self.optional.iter().filter(|filter| is_dynamic(filter))
    }

    /// Reads the row groups first that have the first values of a column, which suits a top-N.
    pub fn prefer_order(&mut self, column: &str, is_descending: bool) {
        self.preferred_order = Some((column.to_string(), is_descending));
    }

    /// Far fewer rows are worth a reader if the scan computes an expensive function for each.
    fn part_rows_min(&self) -> usize {
        const EXPENSIVE_CALL_FACTOR: usize = 32;
        let outputs = self.projection.iter().map(|column| &column.expr);
        let is_expensive = outputs.chain(&self.required).any(has_expensive_call);
        self.part_rows_min.div_ceil(if is_expensive { EXPENSIVE_CALL_FACTOR } else { 1 })
    }

    fn read_ahead(&self, config: &FileScanConfig) -> Option<Arc<Mutex<ReadAhead>>> {
        self.read_ahead
            .get_or_init(|| ReadAhead::new(self, config).map(|scan| Arc::new(Mutex::new(scan))))
            .clone()
    }

    /// The same scan with this source.
    pub fn into_config(self, config: &FileScanConfig) -> FileScanConfigBuilder {
        let is_filtered = self.fallback_filter.is_some();
        let builder = FileScanConfigBuilder::from(config.clone()).with_source(Arc::new(self));
        if is_filtered {
            builder.with_statistics(config.statistics().to_inexact())
        } else {
            builder
        }
    }
}

fn is_dynamic(filter: &Expr) -> bool {
    DynamicFilterTracking::classify(filter).contains_dynamic_filter()
}

/// The plan and the readers of a file. Of an object with an access plan, DataFusion's source
/// fetches less, because it uses the page index.
fn file_plan(file: &PartitionedFile) -> Option<(&FilePlan, &ParquetReaderFactory)> {
    let plan = file.extension::<FilePlan>().filter(|plan| {
        plan.file.as_object().is_none() || file.extension::<ParquetAccessPlan>().is_none()
    })?;
    Some((plan, file.extension::<Arc<ParquetReaderFactory>>()?))
}

impl FileSource for SelectiveParquetSource {
    fn create_file_opener(
        &self,
        object_store: Arc<dyn ObjectStore>,
        config: &FileScanConfig,
        partition: usize,
    ) -> Result<Arc<dyn FileOpener>> {
        let read_ahead = self.read_ahead(config);
        let mut config = config.clone();
        // The limit counts filtered rows.
        config.limit.take_if(|_| self.fallback_filter.is_some());
        let fallback = self.fallback.with_batch_size(self.batch_rows);
        let fallback = fallback.create_morselizer(object_store, &config, partition)?;
        let task = Arc::new(Task {
            source: self.clone(),
            partition,
            has_dynamic_filter: self.dynamic_filters().next().is_some(),
            read_bytes: MetricBuilder::new(self.metrics()).counter(READ_BYTES, partition),
            read_ahead,
            state: Mutex::default(),
        });
        let opener = Arc::new(Opener { task: Arc::clone(&task), fallback });
        Ok(FileBundle::opener(opener, move |bundle| task.rules_out(bundle)))
    }

    fn table_schema(&self) -> &TableSchema {
        self.fallback.table_schema()
    }

    fn with_batch_size(&self, batch_rows: usize) -> Arc<dyn FileSource> {
        // A batch of hundreds of columns would not stay in the processor's cache.
        const VALUES_MAX: usize = 1 << 20;
        let rows_max = (VALUES_MAX / self.projection.as_ref().len().max(1)).max(1024);
        Arc::new(SelectiveParquetSource {
            batch_rows: batch_rows.clamp(1, rows_max),
            ..self.clone()
        })
    }

    fn filter(&self) -> Option<Expr> {
        conjunction_opt(self.required.iter().chain(&self.optional).cloned())
    }

    fn projection(&self) -> Option<&ProjectionExprs> {
        Some(&self.projection)
    }

    fn metrics(&self) -> &ExecutionPlanMetricsSet {
        self.fallback.metrics()
    }

    fn file_type(&self) -> &str {
        self.fallback.file_type()
    }

    fn fmt_extra(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.filter().map_or(Ok(()), |filter| write!(f, ", predicate={filter}"))
    }

    /// DataFusion calls this once for each execution whose tasks take their files from one queue.
    fn reorder_files(&self, files: Vec<PartitionedFile>) -> Vec<PartitionedFile> {
        sharing::make_queue(self.fallback.reorder_files(files), self.task_count)
    }

    fn apply_expressions(
        &self,
        visit: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        let outputs = self.projection.iter().map(|column| &column.expr);
        apply_expression_roots(self.required.iter().chain(&self.optional).chain(outputs), visit)
    }
}

/// One partition of a scan. It reads one file at a time.
struct Task {
    source: SelectiveParquetSource,
    partition: usize,
    has_dynamic_filter: bool,
    read_bytes: Count,
    read_ahead: Option<Arc<Mutex<ReadAhead>>>,
    state: Mutex<TaskState>,
}

impl Task {
    /// The batches of an entry of the scan; `None` if it needs DataFusion's source.
    fn open(self: &Arc<Self>, file: &PartitionedFile) -> Result<Option<Batches>> {
        let work = match file.extension::<Entry>() {
            Some(Entry::Help(work)) => return Ok(Some(Arc::clone(work).help(Arc::clone(self)))),
            Some(Entry::File(work)) => Some(work),
            None => None,
        };
        let cursor = self.read_ahead.as_ref().and_then(|scan| FileCursor::open(scan, file));
        let is_ruled_out = self.rules_out(file);
        let opened = if is_ruled_out { Ok(None) } else { OpenFile::new(self, file, cursor, None) };
        if let Some(work) = work {
            work.record_opened(opened.as_ref().ok().and_then(Option::as_ref));
        }
        if is_ruled_out {
            return Ok(Some(futures::stream::empty().boxed()));
        }
        Ok(opened?.map(OpenFile::into_stream))
    }

    /// Whether the statistics of a file or a bundle show that no row passes the dynamic filters.
    fn rules_out(&self, file: &PartitionedFile) -> bool {
        let known = file.statistics.as_ref().filter(|_| self.has_dynamic_filter);
        known.is_some_and(|known| self.state.lock().pruner.rules_out(&self.source, known))
    }
}

/// What carries over from one file to the next.
#[derive(Default)]
struct TaskState {
    /// The program of the last file, and the filters with their selectivities so far.
    last: Option<(Arc<Program>, Filters)>,
    pruner: Pruner,
}

struct Opener {
    task: Arc<Task>,
    fallback: Box<dyn Morselizer>,
}

impl FileOpener for Opener {
    fn open(&self, file: PartitionedFile) -> Result<FileOpenFuture> {
        if let Some(batches) = self.task.open(&file)? {
            return Ok(std::future::ready(Ok(batches)).boxed());
        }
        let filter = self.task.source.fallback_filter.clone();
        let filtered = move |batch: Result<RecordBatch>| {
            let Some((predicate, kept)) = &filter else { return batch };
            let batch = batch_filter(&batch?, predicate)?;
            Ok(kept.as_ref().map_or(Ok(batch.clone()), |kept| batch.project(kept))?)
        };
        let mut planners = vec![self.fallback.plan_file(file)?];
        let open = async move {
            let mut morsels = Vec::new();
            while let Some(planner) = planners.pop() {
                let Some(mut plan) = planner.plan()? else { continue };
                morsels.extend(plan.take_morsels());
                planners.extend(plan.take_ready_planners());
                if let Some(pending) = plan.take_pending_planner() {
                    planners.push(pending.await?);
                }
            }
            Ok(futures::stream::iter(morsels)
                .flat_map(|morsel| morsel.into_stream())
                .map(filtered)
                .boxed())
        };
        Ok(open.boxed())
    }
}
