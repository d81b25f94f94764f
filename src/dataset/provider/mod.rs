//! The `TableProvider` of a dataset: partition pruning and scan planning.
//!
//! ```text
//! scan: prune files by partition values -> one scan for Parquet files, one for all others
//!       -> split the files and distribute them over tasks -> union
//! ```
//!
//! Invariant: a scan never opens a pruned file, and a file whose inspection failed causes an error
//! as soon as it would be read.

mod adapter;
mod bundles;
mod cached_row_groups;
mod categorical;
mod derived_columns;
pub(crate) mod footers;
mod parquet_parts;
mod parquet_scan;
mod partition_filter;
mod path_values;
pub(crate) mod pruning;
mod required_files;
pub mod row_ids;
mod row_scan;
mod statistics;
mod type_drift;
mod uuid_filters;

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, OnceLock};

pub use adapter::CaselessAdapterFactory;
pub use categorical::decode_categoricals;
use datafusion::arrow::array::{RecordBatch, StringViewArray};
use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Schema, SchemaRef};
use datafusion::catalog::{Session, TableProvider};
use datafusion::common::Statistics;
use datafusion::datasource::TableType;
use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::physical_plan::{FileGroup, FileScanConfigBuilder, FileSource};
use datafusion::datasource::source::DataSourceExec;
use datafusion::datasource::table_schema::TableSchema;
use datafusion::error::{DataFusionError, Result};
use datafusion::execution::object_store::ObjectStoreUrl;
use datafusion::logical_expr::{Expr, TableProviderFilterPushDown};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::empty::EmptyExec;
use datafusion::physical_plan::union::UnionExec;
use datafusion::scalar::ScalarValue;
pub use parquet_scan::DefersFooters;
pub(super) use partition_filter::depends_only_on;
#[cfg(any(feature = "delta", feature = "iceberg"))]
pub(super) use partition_filter::matching_partitions;
use swath_common::error::ErrorCode;
use swath_common::forward_scan;
use swath_common::notes::Counts;
use swath_common::notes::{FileNote, NoteKind};
use swath_formats::Wanted;
use swath_formats::convert::{Drift, LOCAL_TIMES};
use swath_formats::csv::decode::ColumnSpec;
use swath_formats::csv::reject::OnError;
use swath_formats::file_source::{FilePlan, RowSource};

use self::pruning::FilePruner;
use super::options::ReadOptions;
use super::partitions::hive_partitions::Partitions;
use super::{Dataset, DatasetFile};

/// The column that `filename => true` adds.
pub const FILENAME: &str = "filename";
/// The column that `file_row_number => true` adds.
pub const FILE_ROW_NUMBER: &str = "file_row_number";
/// If objects are smaller than this on average, more tasks read them than there are cores.
const SMALL_OBJECT_LEN_MAX_BYTES: u64 = 8 * 1024 * 1024;
/// The minimum number of tasks for such objects, unless the plan has a single partition.
const SMALL_OBJECT_TASKS: usize = 16;

/// File columns, partition columns, `filename`, `file_row_number`.
pub(crate) fn table_schema(
    columns: &[ColumnSpec],
    partitions: &Partitions,
    options: &ReadOptions,
) -> SchemaRef {
    let mut fields: Vec<Field> = file_fields(columns);
    fields.extend(
        partition_fields(partitions, options).into_iter().map(|field| field.as_ref().clone()),
    );
    if options.file_row_number {
        fields.push(Field::new(FILE_ROW_NUMBER, DataType::Int64, false));
    }
    Arc::new(Schema::new(fields))
}

/// The columns that come from files.
pub(super) fn file_fields(columns: &[ColumnSpec]) -> Vec<Field> {
    let field = |column: &ColumnSpec| {
        let field = Field::new(&column.name, column.data_type.clone(), true);
        match column.drift {
            Drift::LocalTimes => field.with_metadata([(LOCAL_TIMES.into(), String::new())].into()),
            _ => field,
        }
    };
    columns.iter().map(field).collect()
}

/// The columns whose value is the same for a whole file.
fn partition_fields(partitions: &Partitions, options: &ReadOptions) -> Vec<FieldRef> {
    let mut fields: Vec<FieldRef> = partitions.fields.iter().cloned().map(Arc::new).collect();
    if options.filename {
        fields.push(Arc::new(Field::new(options.filename_column(), DataType::Utf8View, false)));
    }
    fields
}

/// A dataset as a DataFusion table.
#[derive(Debug)]
pub struct DatasetTable {
    dataset: Arc<Dataset>,
    schema: SchemaRef,
    /// The statistics of all files together, computed on first use.
    known: OnceLock<Statistics>,
    /// The numbers of files that may be Parquet and that may be in another format. Each group has
    /// its own scan.
    file_counts: (usize, usize),
}

impl DatasetTable {
    /// Creates a table of all files of a dataset.
    pub fn new(dataset: Arc<Dataset>) -> Self {
        let known = dataset.files.iter().filter(|file| file.layout.is_ok());
        let parquet_count = known.clone().filter(|file| file.is_parquet()).count();
        let row_count = known.count() - parquet_count;
        let total = dataset.files.len();
        let file_counts = (total - row_count, total - parquet_count);
        let schema = Arc::clone(&dataset.schema);
        DatasetTable { dataset, schema, known: OnceLock::new(), file_counts }
    }

    /// A table with one more column at its end. It is only for binding, and must not be read.
    pub fn with_assumed_column(dataset: &Arc<Dataset>, name: &str) -> Self {
        let mut fields = dataset.schema.fields().to_vec();
        fields.push(Arc::new(Field::new(name, DataType::Null, true)));
        let (dataset, schema) = (Arc::clone(dataset), Arc::new(Schema::new(fields)));
        DatasetTable { dataset, schema, known: OnceLock::new(), file_counts: (0, 0) }
    }

    /// A table of only some files of a dataset, with the same columns.
    pub fn with_files(dataset: &Dataset, names: &HashSet<String>) -> Self {
        let mut dataset = dataset.clone();
        dataset.files.retain(|file| names.contains(&file.source.name));
        dataset.partitions.values =
            dataset.files.iter().map(|it| Arc::clone(&it.partition_values)).collect();
        DatasetTable::new(Arc::new(dataset))
    }

    /// A row for each file: the columns that follow from its path, and its name as `name_column`.
    pub fn path_columns(&self, name_column: &str) -> Result<RecordBatch> {
        let (files, mut fields) = (&self.dataset.files, self.file_constants());
        let rows: Vec<_> = files.iter().map(|file| self.constants_of(file)).collect();
        let column =
            |idx: usize| ScalarValue::iter_to_array(rows.iter().map(|row| row[idx].clone()));
        let mut columns = (0..fields.len()).map(column).collect::<Result<Vec<_>>>()?;
        let names = files.iter().map(|file| &file.source.name);
        columns.push(Arc::new(StringViewArray::from_iter_values(names)));
        fields.push(Arc::new(Field::new(name_column, DataType::Utf8View, false)));
        Ok(RecordBatch::try_new(Arc::new(Schema::new(fields)), columns)?)
    }

    /// Sets the total that EXPLAIN shows, for a dataset of the files that were not pruned.
    #[cfg(any(feature = "delta", feature = "iceberg"))]
    pub(super) fn with_parquet_file_count(mut self, count: usize) -> Self {
        self.file_counts.0 = count;
        self
    }

    /// The dataset.
    pub fn dataset(&self) -> &Arc<Dataset> {
        &self.dataset
    }

    /// The name of the column with the row number in a file, which is the last one.
    fn row_number_name(&self) -> Option<&str> {
        let last = self.dataset.schema.fields().last()?;
        self.dataset.options.file_row_number.then_some(last.name().as_str())
    }

    fn file_constants(&self) -> Vec<FieldRef> {
        partition_fields(&self.dataset.partitions, &self.dataset.options)
    }

    fn constants_of(&self, file: &DatasetFile) -> Vec<ScalarValue> {
        let mut values = file.partition_values.to_vec();
        if self.dataset.options.filename {
            values.push(ScalarValue::Utf8View(Some(file.source.name.clone())));
        }
        values
    }

    /// Whether a filter can be decided from a file's path alone.
    pub fn decides_by_path(&self, filter: &Expr) -> bool {
        let constants = self.file_constants();
        depends_only_on(filter, |name| constants.iter().any(|field| field.name() == name))
    }

    /// Whether a filter may keep other rows of a copy than of its original.
    fn chooses_rows_by_filename(&self, filter: &Expr) -> bool {
        let options = &self.dataset.options;
        options.filename
            && filter.column_refs().iter().any(|it| it.name == options.filename_column())
            && !self.decides_by_path(filter)
    }

    /// The files for which the filters on partition columns hold.
    fn prune_partitions(&self, state: &dyn Session, filters: &[Expr]) -> Result<Vec<&DatasetFile>> {
        let files: Vec<&DatasetFile> = self.dataset.files.iter().collect();
        let deciding: Vec<&Expr> =
            filters.iter().filter(|filter| self.decides_by_path(filter)).collect();
        if deciding.is_empty() || files.is_empty() {
            return Ok(files);
        }
        let keep =
            self.constants(&files).match_all(state, deciding.into_iter(), &self.dataset.notes)?;
        Ok(files.into_iter().zip(keep).filter(|(_, keep)| *keep).map(|(file, _)| file).collect())
    }

    /// The pruner that applies the filters to min/max statistics.
    fn build_pruner(&self, state: &dyn Session, filters: &[Expr]) -> Result<Option<FilePruner>> {
        let has_bounds = |file: &DatasetFile| {
            let format = file.layout.as_ref().map(|layout| layout.format);
            file.zone_map.is_some()
                || format.is_ok_and(|format| format.capabilities().has_statistics)
        };
        if filters.is_empty() || !self.dataset.files.iter().any(has_bounds) {
            return Ok(None);
        }
        let columns = self.dataset.columns.iter();
        let names = columns.map(|column| (column.name.clone(), column.zone_map_key())).collect();
        FilePruner::from_filters(state, filters, &self.dataset.schema, names)
    }

    /// A scan over files of one kind, with the table's columns `projection`.
    fn build_scan(
        &self,
        source: Arc<dyn FileSource>,
        groups: Vec<FileGroup>,
        projection: &[usize],
        limit: Option<usize>,
        statistics: Option<Statistics>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let names = projection.iter().map(|idx| self.dataset.schema.field(*idx).name().as_str());
        file_scan(source, groups, &names.collect::<Vec<_>>(), limit, statistics)
    }

    fn row_source(
        &self,
        schema: TableSchema,
        wanted: Vec<Wanted>,
        label: &'static str,
    ) -> RowSource {
        let (id, notes) = (self.dataset.id, self.dataset.notes.clone());
        RowSource::new(id, schema, wanted, label, &self.dataset.options.format.csv, notes)
            .with_column_cache(self.dataset.column_cache.clone())
            .with_scope(self.dataset.sqlite.clone())
            .with_row_counts(self.dataset.options.earlier_loads.is_some())
    }

    fn plan_of(&self, file: &DatasetFile) -> Result<FilePlan> {
        let file_count = match file.is_parquet() {
            true => self.file_counts.0,
            false => self.file_counts.1,
        };
        Ok(FilePlan::whole(Arc::clone(&file.source), file.layout.clone()?, file_count))
    }

    fn plan_file(&self, file: &DatasetFile, plan: FilePlan) -> PartitionedFile {
        let planned = PartitionedFile::new(file.source.name.clone(), plan.len_bytes());
        plan.attach_to(planned.with_partition_values(self.constants_of(file)))
    }
}

/// The bytes of the files of a table; `None` if it is not stored in files.
pub fn file_bytes(table: &dyn TableProvider) -> Option<u64> {
    if let Some(with_ids) = table.downcast_ref::<super::provider::row_ids::RowIdTable>() {
        return file_bytes(with_ids.table.as_ref());
    }
    #[cfg(any(feature = "delta", feature = "iceberg"))]
    if let Some(table) = super::snapshot::table_log::as_versioned(table) {
        return Some(table.file_totals().1);
    }
    let files = &table.downcast_ref::<DatasetTable>()?.dataset.files;
    Some(files.iter().map(|file| file.source.identity.len).sum())
}

/// The number of files of a table; `None` if it is not stored in files.
pub fn file_count(table: &dyn TableProvider) -> Option<usize> {
    #[cfg(any(feature = "delta", feature = "iceberg"))]
    if let Some(table) = super::snapshot::table_log::as_versioned(table) {
        return Some(table.file_totals().0);
    }
    Some(table.downcast_ref::<DatasetTable>()?.dataset.files.len())
}

/// A scan of the columns `names` of a source.
fn file_scan(
    source: Arc<dyn FileSource>,
    groups: Vec<FileGroup>,
    names: &[&str],
    limit: Option<usize>,
    statistics: Option<Statistics>,
) -> Result<Arc<dyn ExecutionPlan>> {
    let schema = source.table_schema().table_schema();
    let positions = schema.fields().iter().enumerate().rev();
    let positions: HashMap<&str, usize> =
        positions.map(|(idx, it)| (it.name().as_str(), idx)).collect();
    let index_of =
        |name: &&str| positions.get(name).map_or_else(|| schema.index_of(name), |it| Ok(*it));
    let indices = names.iter().map(index_of).collect::<Result<Vec<_>, _>>()?;
    let mut builder = FileScanConfigBuilder::new(ObjectStoreUrl::local_filesystem(), source)
        .with_file_groups(groups)
        .with_limit(limit)
        .with_expr_adapter(Some(Arc::new(CaselessAdapterFactory)))
        .with_projection_indices(Some(indices))?;
    if let Some(statistics) = statistics {
        builder = builder.with_statistics(statistics);
    }
    Ok(DataSourceExec::from_data_source(builder.build()))
}

/// Distributes files in order over groups of about the same size, one for each task.
pub fn distribute_files(files: Vec<PartitionedFile>, task_count: usize) -> Vec<FileGroup> {
    let total: u64 = files.iter().map(PartitionedFile::effective_size).sum();
    let task_count = task_count.clamp(1, files.len().max(1)) as u64;
    let mut groups: Vec<Vec<PartitionedFile>> = (0..task_count)
        .map(|_| Vec::with_capacity(files.len() / task_count as usize * 9 / 8 + 1))
        .collect();
    let mut before: u64 = 0;
    for (idx, file) in files.into_iter().enumerate() {
        let len = file.effective_size();
        // A file goes to the group that contains its midpoint. If no size is known, files are
        // assigned round-robin.
        let group = (u128::from(before + len / 2) * u128::from(task_count))
            .checked_div(u128::from(total))
            .unwrap_or((idx as u64 % task_count).into());
        groups[(group as usize).min(task_count as usize - 1)].push(file);
        before += len;
    }
    groups.into_iter().filter(|group| !group.is_empty()).map(FileGroup::new).collect()
}

impl TableProvider for DatasetTable {
    fn schema(&self) -> SchemaRef {
        Arc::clone(&self.schema)
    }

    /// The optimizer evaluates a view once for each mention.
    fn table_type(&self) -> TableType {
        let is_view = self.dataset.sqlite_table().is_some_and(|table| table.is_view);
        if is_view { TableType::View } else { TableType::Base }
    }

    fn supports_filters_pushdown(
        &self,
        filters: &[&Expr],
    ) -> Result<Vec<TableProviderFilterPushDown>> {
        Ok(filters
            .iter()
            .map(|filter| {
                if self.decides_by_path(filter) {
                    TableProviderFilterPushDown::Exact
                } else {
                    TableProviderFilterPushDown::Inexact
                }
            })
            .collect())
    }

    /// Statistics that need no scan. They are for choosing between plans, not for results.
    fn statistics(&self) -> Option<Statistics> {
        Some(self.known.get_or_init(|| self.table_statistics()).clone())
    }

    forward_scan!(DatasetTable);
}

impl DatasetTable {
    /// A file whose inspection failed is an error now that it would be read. `on_error => 'reject'`
    /// skips it if its content is to blame, and not the access to it.
    fn without_unreadable<'a>(
        &self,
        mut files: Vec<&'a DatasetFile>,
    ) -> Result<Vec<&'a DatasetFile>> {
        let rejects = self.dataset.options.format.csv.on_error == OnError::Reject;
        for file in &files {
            let Err(error) = &file.layout else { continue };
            if !rejects || error.code() != ErrorCode::BadFileFormat {
                return Err(DataFusionError::from(error.clone()));
            }
            let message = format!("skipped the file, which cannot be read: {}", error.message());
            let note = FileNote::new(NoteKind::Skipped, message);
            self.dataset.notes.add_file_note(&note.named(&file.source.name));
        }
        files.retain(|file| file.layout.is_ok());
        Ok(files)
    }

    async fn plan_scan(
        &self,
        state: &dyn Session,
        projection: Option<&Vec<usize>>,
        filters: &[Expr],
        limit: Option<usize>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let mut files = self.prune_partitions(state, filters)?;
        if !filters.iter().any(|filter| self.chooses_rows_by_filename(filter)) {
            self.dataset.skip_copies(&mut files);
        }
        let files = self.required_files(state, files, filters, limit)?;
        self.dataset.notes.use_files(files.iter().map(|file| file.source.name.as_str()));
        let counts = self.dataset.notes.counts();
        if self.dataset.partitions.count > 0 {
            let distinct: HashSet<&[ScalarValue]> =
                files.iter().map(|file| &*file.partition_values).collect();
            Counts::bump(&counts.partitions_read, distinct.len() as u64);
        }
        let all: Vec<usize> = (0..self.dataset.schema.fields().len()).collect();
        let projection = projection.unwrap_or(&all);
        let files = self.without_unreadable(files)?;
        self.dataset.report_doubled_rows(&files);
        let files = self.check_type_drift(state, files, projection, filters)?;
        self.dataset.report_stored_keys(&files, |key| {
            projection.iter().any(|idx| self.dataset.schema.field(*idx).name() == key)
                || filters.iter().flat_map(Expr::column_refs).any(|column| column.name == key)
        });
        let objects = files.iter().filter_map(|file| file.source.as_object());
        let (count, len) = objects.fold((0_u64, 0_u64), |(count, len), object| {
            (count + 1, len.saturating_add(object.len_bytes()))
        });
        // For a large object, each task already has several requests in flight.
        let are_small_objects = count > 0 && len / count < SMALL_OBJECT_LEN_MAX_BYTES;
        let task_count = match state.config().target_partitions() {
            // A task that waits for the store does not occupy a core.
            count @ 2.. if are_small_objects => count.max(SMALL_OBJECT_TASKS),
            count => count,
        };
        let (parquet, rows): (Vec<&DatasetFile>, Vec<&DatasetFile>) =
            files.into_iter().partition(|file| file.is_parquet());
        let pruner = self.build_pruner(state, filters)?;
        let mut scans = Vec::new();
        if !parquet.is_empty() {
            let pruner = pruner.as_ref();
            // A limit counts the rows that pass the filters.
            let limit = limit.filter(|_| filters.iter().all(|it| self.decides_by_path(it)));
            scans
                .extend(self.parquet_scan(state, &parquet, projection, limit, task_count, pruner)?);
        }
        if !rows.is_empty() {
            let scan =
                self.row_scan(state, &rows, projection, limit, task_count, pruner.as_ref())?;
            // Keeps the order of the files, as far as two scans can.
            let rows_first =
                parquet.first().is_none_or(|first| rows[0].source.name < first.source.name);
            if let Some(scan) = scan {
                scans.insert(if rows_first { 0 } else { scans.len() }, scan);
            }
        }
        match scans.len() {
            0 => {
                let schema = self.dataset.schema.project(projection)?;
                Ok(Arc::new(EmptyExec::new(Arc::new(schema))))
            }
            1 => Ok(scans.remove(0)),
            _ => UnionExec::try_new(scans),
        }
    }
}
