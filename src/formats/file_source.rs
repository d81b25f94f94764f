//! The DataFusion `FileSource` over [`super::FileFormat::open`], used for all formats except
//! uncached Parquet.
//!
//! It decodes the projected columns into the types of the dataset. DataFusion fills in the
//! partition columns from the values attached to each file.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;

use datafusion::arrow::datatypes::{Fields, Schema};
use datafusion::common::Statistics;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::config::ConfigOptions;
use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::physical_plan::{
    FileOpenFuture, FileOpener, FileScanConfig, FileSource,
};
use datafusion::datasource::table_schema::TableSchema;
use datafusion::error::{DataFusionError, Result};
use datafusion::physical_expr::projection::ProjectionExprs;
use datafusion::physical_expr::utils::{collect_columns, reassign_expr_columns};
use datafusion::physical_expr::{LexOrdering, conjunction};
use datafusion::physical_expr_adapter::replace_columns_with_literals;
use datafusion::physical_plan::filter_pushdown::{FilterPushdownPropagation, PushedDown};
use datafusion::physical_plan::metrics::{Count, ExecutionPlanMetricsSet, MetricBuilder};
use datafusion::physical_plan::{DisplayFormatType, PhysicalExpr};
use datafusion::scalar::ScalarValue;
use datafusion_datasource::projection::{ProjectionOpener, SplitProjection};
use futures::StreamExt;
use object_store::ObjectStore;
use parking_lot::Mutex;
use swath_common::error::Error;
use swath_common::notes::{Counts, Notes};
use swath_common::traverse::Traverse;

use super::column_cache::{CacheRequest, ColumnCache};
use super::csv::Split;
use super::csv::dialect::CsvOptions;
use super::csv::filter_pushdown::Prefilter;
use super::csv::reject::{OnError, Rejects};
use super::csv::zone_map::ZoneMapBuilder;
use super::declared_schema::DeclaredSchemaOpener;
use super::file_bundle::FileBundle;
use super::parquet::{Footer, RowGroup};
use super::prefetch::{Prefetcher, SharedExtents};
use super::source_file::SourceFile;
use super::sqlite::Scope;
use super::{FileLayout, FilePart, ReadRequest, Rows, Wanted};

/// The name of the metric for bytes read, as in DataFusion.
pub const READ_BYTES: &str = "bytes_scanned";
/// The name that EXPLAIN shows for a scan over files of several formats.
pub const MIXED_LABEL: &str = "rows";

/// A file or split to scan. It is attached to DataFusion's `PartitionedFile` as an extension.
#[derive(Debug, Clone)]
pub struct FilePlan {
    /// The file.
    pub file: Arc<SourceFile>,
    /// The result of inspecting it.
    pub layout: Arc<FileLayout>,
    /// The split to read, or `None` for the whole file.
    pub split: Option<Split>,
    /// The only row group that is read, of a Parquet file that is read as rows.
    pub row_group: Option<RowGroup>,
    /// Collects a zone map during the scan.
    pub zone_map_builder: Option<Arc<ZoneMapBuilder>>,
    /// The zones that were pruned by an existing zone map.
    pub skipped_ranges: SkippedRanges,
    /// The statistics of the whole file, over the columns of the table.
    pub statistics: Option<Arc<Statistics>>,
    /// Whether planning has left it to the scan to compare the footer with the filters.
    pub has_unchecked_bounds: bool,
    /// The number of files of its dataset that one scan reads, for EXPLAIN.
    pub dataset_file_count: usize,
}

impl FilePlan {
    /// A plan that reads a whole file, without statistics and without collecting a zone map.
    pub fn whole(
        file: Arc<SourceFile>,
        layout: Arc<FileLayout>,
        dataset_file_count: usize,
    ) -> Self {
        FilePlan {
            file,
            layout,
            split: None,
            row_group: None,
            zone_map_builder: None,
            skipped_ranges: SkippedRanges::default(),
            statistics: None,
            has_unchecked_bounds: false,
            dataset_file_count,
        }
    }

    /// The plan that is attached to a file of a scan.
    ///
    /// # Errors
    /// When there is none, as for a [`FileBundle`].
    pub fn from_file(file: &PartitionedFile) -> Result<&Self, Error> {
        file.extension().ok_or_else(|| Error::internal("a scanned file has no `FilePlan`"))
    }

    /// The footer of a Parquet file, for some columns or for all.
    ///
    /// # Errors
    /// When it cannot be read.
    pub fn footer(&self, columns: Option<&[String]>) -> Result<Footer, Error> {
        match (self.layout.parquet(), columns) {
            (Some(layout), Some(columns)) => layout.select(columns).footer(&self.file),
            (Some(layout), None) => layout.footer(&self.file),
            (None, _) => Err(Error::internal("a scanned file is not a Parquet file")),
        }
    }

    /// Attaches this plan to a file of a scan, with the rows to skip if a table has deleted some.
    pub fn attach_to(self, mut file: PartitionedFile) -> PartitionedFile {
        if let Some(access) = self.layout.parquet().and_then(|footer| footer.access_plan()) {
            file = file.with_extension(access);
        }
        file.with_extension(self)
    }

    /// The number of bytes to read.
    pub fn len_bytes(&self) -> u64 {
        match (&self.split, self.row_group) {
            (Some(split), _) => split.splits.split_len_bytes(split.idx),
            (None, Some(group)) => group.len_bytes,
            (None, None) => self.file.identity.len,
        }
    }
}

/// How many zones of a file were pruned.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SkippedRanges {
    /// The number of pruned zones.
    pub count: usize,
    /// The number of zones in the file.
    pub total: usize,
}

/// Reads CSV, JSON and Arrow files into the columns of a dataset.
#[derive(Debug, Clone)]
pub struct RowSource {
    dataset: u64,
    table_schema: TableSchema,
    /// One for each column of the file schema.
    wanted: Arc<[Wanted]>,
    projection: SplitProjection,
    batch_rows: usize,
    metrics: ExecutionPlanMetricsSet,
    notes: Notes,
    label: &'static str,
    on_error: OnError,
    rejects: Arc<Rejects>,
    /// Whether the notes get the row count of each file, so that no filter may skip rows.
    counts_rows: bool,
    /// A filter that operators above the scan apply. The scan may still return rows that fail it.
    predicate: Option<Arc<dyn PhysicalExpr>>,
    columns: Option<ColumnCache>,
    extents: SharedExtents,
    scope: Scope,
}

impl RowSource {
    /// Creates a source; `wanted` has one entry for each column of the table's file schema.
    pub fn new(
        dataset: u64,
        table_schema: TableSchema,
        wanted: Vec<Wanted>,
        label: &'static str,
        options: &CsvOptions,
        notes: Notes,
    ) -> Self {
        RowSource {
            dataset,
            projection: SplitProjection::unprojected(&table_schema),
            table_schema,
            wanted: wanted.into(),
            batch_rows: 8192,
            metrics: ExecutionPlanMetricsSet::new(),
            notes,
            label,
            on_error: options.on_error,
            rejects: Arc::new(Rejects::counted(options.max_rejects)),
            counts_rows: false,
            predicate: None,
            columns: None,
            extents: SharedExtents::default(),
            scope: Scope::default(),
        }
    }

    /// Sets the cache from which decoded columns are taken.
    #[must_use]
    pub fn with_column_cache(self, columns: Option<ColumnCache>) -> Self {
        RowSource { columns, ..self }
    }

    /// Sets whether the notes get the row count of each file.
    #[must_use]
    pub fn with_row_counts(self, counts_rows: bool) -> Self {
        RowSource { counts_rows, ..self }
    }

    /// Whether the notes get the row count of each file.
    pub fn counts_rows(&self) -> bool {
        self.counts_rows
    }

    /// Sets the statement in whose transactions SQLite files are read.
    #[must_use]
    pub fn with_scope(self, scope: Scope) -> Self {
        RowSource { scope, ..self }
    }

    /// Returns a copy that reports to other notes.
    #[must_use]
    pub fn with_notes(&self, notes: Notes) -> Self {
        RowSource { notes: notes.for_dataset(self.dataset), ..self.clone() }
    }

    /// The id of the dataset.
    pub fn dataset(&self) -> u64 {
        self.dataset
    }

    /// What is read for each column of the file schema.
    pub fn wanted(&self) -> &[Wanted] {
        &self.wanted
    }

    /// How invalid rows are handled.
    pub fn on_error(&self) -> OnError {
        self.on_error
    }

    /// The maximum number of rejected rows, if there is one.
    pub fn max_rejects(&self) -> Option<u64> {
        self.rejects.row_count_max()
    }

    /// Returns a copy that may skip rows that fail this predicate.
    #[must_use]
    pub fn with_predicate(&self, predicate: Option<Arc<dyn PhysicalExpr>>) -> Self {
        RowSource { predicate, ..self.clone() }
    }

    /// What the rows depend on besides the file and what [`FileSource`] exposes: the schema, the
    /// projection and the predicate.
    pub fn reading_key(&self) -> String {
        let RowSource {
            wanted,
            on_error,
            rejects,
            counts_rows: _,
            table_schema: _,
            projection: _,
            predicate: _,
            dataset: _,
            batch_rows: _,
            metrics: _,
            notes: _,
            label: _,
            columns: _,
            extents: _,
            scope: _,
        } = self;
        format!("{wanted:?} {on_error:?} {:?}", rejects.row_count_max())
    }

    fn request(&self) -> Result<ReadRequest> {
        let indices = &self.projection.file_indices;
        let schema: Schema = self.table_schema.file_schema().project(indices)?;
        // Whether a row is rejected must not depend on the projection.
        let others = (0..self.wanted.len()).filter(|idx| !indices.contains(idx));
        let checked = others
            .filter(|_| self.on_error == OnError::Reject)
            .filter_map(|idx| match &self.wanted[idx] {
                Wanted::Column(spec) => Some(spec.clone()),
                Wanted::RowNumber => None,
            })
            .collect();
        Ok(ReadRequest {
            dataset: self.dataset,
            schema: Arc::new(schema),
            columns: indices.iter().map(|&idx| self.wanted[idx].clone()).collect(),
            batch_rows: self.batch_rows,
            predicate: None,
            checked,
            rejects: Arc::clone(&self.rejects),
            notes: self.notes.clone(),
        })
    }
}

impl FileSource for RowSource {
    fn create_file_opener(
        &self,
        _object_store: Arc<dyn ObjectStore>,
        base_config: &FileScanConfig,
        partition: usize,
    ) -> Result<Arc<dyn FileOpener>> {
        let partition_columns = self.table_schema.table_partition_cols().clone();
        let read = MetricBuilder::new(&self.metrics).counter(READ_BYTES, partition);
        let opener =
            RowOpener::new(self.request()?, self.predicate.clone(), partition_columns, read);
        let prefetcher = Prefetcher::new(&self.extents, base_config, partition);
        let prefetcher = prefetcher.map(|prefetcher| Arc::new(Mutex::new(prefetcher)));
        let opener = Arc::new(RowOpener {
            columns: self.columns.clone(),
            prefetcher,
            scope: self.scope.clone(),
            counts_rows: self.counts_rows,
            ..opener
        });
        let file_schema = self.table_schema.file_schema();
        let inner = ProjectionOpener::try_new(self.projection.clone(), opener, file_schema)?;
        let opener = DeclaredSchemaOpener { inner, schema: base_config.projected_schema()? };
        Ok(FileBundle::opener(Arc::new(opener), |_| false))
    }

    fn table_schema(&self) -> &TableSchema {
        &self.table_schema
    }

    fn with_batch_size(&self, batch_size: usize) -> Arc<dyn FileSource> {
        Arc::new(RowSource { batch_rows: batch_size, ..self.clone() })
    }

    fn try_pushdown_projection(
        &self,
        projection: &ProjectionExprs,
    ) -> Result<Option<Arc<dyn FileSource>>> {
        let projection = merge_projections(&self.table_schema, &self.projection, projection)?;
        Ok(Some(Arc::new(RowSource { projection, ..self.clone() })))
    }

    fn projection(&self) -> Option<&ProjectionExprs> {
        Some(&self.projection.source)
    }

    fn filter(&self) -> Option<Arc<dyn PhysicalExpr>> {
        self.predicate.clone()
    }

    fn metrics(&self) -> &ExecutionPlanMetricsSet {
        &self.metrics
    }

    fn file_type(&self) -> &str {
        self.label
    }

    /// The dataset has already split its files at valid boundaries.
    fn repartitioned(
        &self,
        _target_partitions: usize,
        _repartition_file_min_size: usize,
        _output_ordering: Option<LexOrdering>,
        _config: &FileScanConfig,
    ) -> Result<Option<FileScanConfig>> {
        Ok(None)
    }

    fn fmt_extra(&self, _t: DisplayFormatType, _f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Ok(())
    }

    fn apply_expressions(
        &self,
        visit: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        visit_exprs(self.predicate.as_ref(), &self.projection, visit)
    }

    /// Filters only reduce decoding. The operators above the scan still apply them.
    fn try_pushdown_filters(
        &self,
        filters: Vec<Arc<dyn PhysicalExpr>>,
        _config: &ConfigOptions,
    ) -> Result<FilterPushdownPropagation<Arc<dyn FileSource>>> {
        let propagation = vec![PushedDown::No; filters.len()];
        let propagation = FilterPushdownPropagation::with_parent_pushdown_result(propagation);
        // Whether a row is rejected must not depend on the filters.
        let needs_all_rows = self.on_error == OnError::Reject || self.counts_rows;
        let usable = filters.into_iter().filter(|filter| !needs_all_rows && !is_volatile(filter));
        let filters: Vec<_> = self.predicate.iter().cloned().chain(usable).collect();
        if filters.is_empty() {
            return Ok(propagation);
        }
        let predicate = Some(conjunction(filters));
        Ok(propagation.with_updated_node(Arc::new(RowSource { predicate, ..self.clone() })))
    }
}

/// Composes the projection of a scan with a further one.
pub fn merge_projections(
    table_schema: &TableSchema,
    projection: &SplitProjection,
    more: &ProjectionExprs,
) -> Result<SplitProjection> {
    let merged = projection.source.try_merge(more)?;
    Ok(SplitProjection::new(table_schema.file_schema(), &merged))
}

/// Visits the predicate and the projection of a scan.
pub fn visit_exprs(
    predicate: Option<&Arc<dyn PhysicalExpr>>,
    projection: &SplitProjection,
    visit: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
) -> Result<TreeNodeRecursion> {
    let projected = projection.source.iter().map(|column| &column.expr);
    datafusion::physical_plan::apply_expression_roots(predicate.into_iter().chain(projected), visit)
}

/// Whether evaluating twice may give two results.
fn is_volatile(filter: &Arc<dyn PhysicalExpr>) -> bool {
    filter.exists(|node| Ok(node.is_volatile_node())).unwrap_or(true)
}

struct RowOpener {
    request: Arc<ReadRequest>,
    /// The metric for bytes read.
    read: Count,
    /// A predicate that refers to partition columns and so differs by file, and those columns.
    varying: Option<(Arc<dyn PhysicalExpr>, Fields)>,
    columns: Option<ColumnCache>,
    prefetcher: Option<Arc<Mutex<Prefetcher>>>,
    scope: Scope,
    counts_rows: bool,
}

impl RowOpener {
    fn new(
        mut request: ReadRequest,
        predicate: Option<Arc<dyn PhysicalExpr>>,
        partition_columns: Fields,
        read: Count,
    ) -> Self {
        let is_varying = predicate.as_ref().is_some_and(|predicate| {
            let columns = collect_columns(predicate);
            columns
                .iter()
                .any(|column| partition_columns.iter().any(|field| field.name() == column.name()))
        });
        let mut varying = None;
        if is_varying {
            varying = predicate.map(|predicate| (predicate, partition_columns));
        } else {
            // The reader cannot use a predicate on columns that it does not decode.
            request.predicate =
                predicate.and_then(|it| reassign_expr_columns(it, &request.schema).ok());
        }
        RowOpener {
            request: Arc::new(request),
            read,
            varying,
            columns: None,
            prefetcher: None,
            scope: Scope::default(),
            counts_rows: false,
        }
    }

    fn request_for(&self, file: &PartitionedFile) -> Result<Arc<ReadRequest>> {
        let Some((predicate, partition_columns)) = &self.varying else {
            return Ok(Arc::clone(&self.request));
        };
        let values: HashMap<&str, &ScalarValue> = partition_columns
            .iter()
            .map(|field| field.name().as_str())
            .zip(&file.partition_values)
            .collect();
        let predicate = replace_columns_with_literals(Arc::clone(predicate), &values)?;
        let predicate = reassign_expr_columns(predicate, &self.request.schema).ok();
        Ok(Arc::new(ReadRequest { predicate, ..self.request.as_ref().clone() }))
    }
}

impl FileOpener for RowOpener {
    fn open(&self, file: PartitionedFile) -> Result<FileOpenFuture> {
        let plan = FilePlan::from_file(&file)?.clone();
        let request = self.request_for(&file)?;
        let (read, prefetcher) = (self.read.clone(), self.prefetcher.clone());
        let scope = self.scope.clone();
        let counts_rows = self.counts_rows;
        let cache_request =
            self.columns.as_ref().and_then(|columns| columns.cache_request(&plan, &request));
        Ok(Box::pin(async move {
            let counts = request.notes.counts();
            let len = plan.len_bytes();
            // A file with several splits is counted with its first one.
            let is_first = plan.split.as_ref().is_none_or(|split| split.idx == 0)
                && plan.row_group.is_none_or(|group| group.is_first);
            Counts::bump(&counts.files_read, u64::from(is_first));
            if let Some(batches) = cache_request.as_ref().and_then(CacheRequest::rows) {
                Counts::bump(&counts.rows_read, batches.row_count as u64);
                Counts::bump(&counts.bytes_in_memory, len);
                Counts::bump(&counts.bytes_passed, len);
                let mut filter = Prefilter::from_dynamic_filters(&request);
                let batches = batches.map(move |batch| match &mut filter {
                    Some(filter) => Ok(filter.filter_batch(batch?)),
                    None => batch,
                });
                return Ok(futures::stream::iter(batches).boxed());
            }
            if let Some(prefetcher) = &prefetcher {
                prefetcher.lock().advance_to(&plan);
            }
            Counts::bump(&counts.bytes_read, len);
            read.add(usize::try_from(len).unwrap_or(usize::MAX));
            let open = |request: &Arc<ReadRequest>| {
                let part = FilePart {
                    split: plan.split.as_ref(),
                    row_group: plan.row_group.map(|group| group.idx),
                    zone_map_builder: plan.zone_map_builder.as_ref(),
                    scope: Some(&scope),
                    is_alone: plan.dataset_file_count == 1,
                };
                plan.layout.open(&plan.file, part, request)
            };
            let rows = match cache_request {
                Some(cache_request) => cache_request.read(open)?,
                None => open(&request)?,
            };
            let rows = if counts_rows { count_rows(rows, &plan, &request.notes) } else { rows };
            // The CSV reader reports progress as it goes. Other formats report it at the end.
            let rest = if plan.layout.csv().is_some() { 0 } else { len };
            let notes = request.notes.clone();
            let end = std::iter::once_with(move || {
                Counts::bump(&notes.counts().bytes_passed, rest);
                None
            });
            let batches = rows.map(|batch| Some(batch.map_err(DataFusionError::from)));
            let batches = batches.chain(end).flatten();
            Ok(futures::stream::iter(batches).boxed())
        }))
    }
}

/// Passes the batches on, and gives their row count to the notes after the last.
fn count_rows(mut rows: Rows, plan: &FilePlan, notes: &Notes) -> Rows {
    let file = Arc::clone(&plan.file);
    let split = plan.split.as_ref().map_or(0, |split| split.idx);
    let notes = notes.clone();
    let mut row_count = 0;
    Box::new(std::iter::from_fn(move || {
        let batch = rows.next();
        match &batch {
            Some(batch) => row_count += batch.as_ref().map_or(0, |it| it.num_rows() as u64),
            None => notes.set_split_rows(&file.name, split, row_count),
        }
        batch
    }))
}
