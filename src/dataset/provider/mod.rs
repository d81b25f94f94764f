//! The table: a dataset as DataFusion sees it.
//!
//! ```text
//! scan: prune files by partition values -> one scan for Parquet files, one for all others
//!       -> files cut and dealt into tasks -> union
//! ```
//!
//! Invariant: a pruned file is never opened by a scan, and a file that could not be understood when
//! it was looked at is an error as soon as it would be read.

use std::any::Any;
use std::collections::HashSet;
use std::sync::{Arc, OnceLock};

use async_trait::async_trait;
use datafusion::arrow::array::{Array, AsArray, RecordBatch, RecordBatchOptions};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Fields, Schema, SchemaRef};
use datafusion::catalog::{Session, TableProvider};
use datafusion::common::stats::Precision;
use datafusion::common::{ColumnStatistics, Statistics, ToDFSchema};
use datafusion::datasource::TableType;
use datafusion::datasource::listing::{FileRange, PartitionedFile};
use datafusion::datasource::physical_plan::{FileGroup, FileScanConfigBuilder, FileSource};
use datafusion::datasource::source::DataSourceExec;
use datafusion::datasource::table_schema::TableSchema;
use datafusion::error::{DataFusionError, Result};
use datafusion::execution::memory_pool::MemoryLimit;
use datafusion::execution::object_store::ObjectStoreUrl;
use datafusion::logical_expr::expr_rewriter::unnormalize_col;
use datafusion::logical_expr::{Expr, Operator, TableProviderFilterPushDown};
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_expr::projection::ProjectionExpr;
use datafusion::physical_expr::{PhysicalExpr, conjunction};
use datafusion::physical_expr_adapter::{
    DefaultPhysicalExprAdapterFactory, PhysicalExprAdapter, PhysicalExprAdapterFactory,
};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::empty::EmptyExec;
use datafusion::physical_plan::projection::ProjectionExec;
use datafusion::physical_plan::union::UnionExec;
use datafusion::scalar::ScalarValue;
use parking_lot::Mutex;
use parquet::arrow::RowNumber;
use parquet::file::metadata::{ColumnChunkMetaData, RowGroupMetaData};

use super::hive_partitions::Partitions;
use super::options::ReadOptions;
use super::pruning::{self, FilePruner};
use super::{Dataset, DatasetFile};
use crate::common::error::nearest;
use crate::common::notes::{Counts, NoteKind};
use crate::formats::canonical_nan;
use crate::formats::csv::Piece;
use crate::formats::csv::decode::ColumnSpec;
use crate::formats::csv::reject::OnError;
use crate::formats::csv::split::Splits;
use crate::formats::csv::zone_map::{Learned, Learner, RANGE_LEN_BYTES, range_count};
use crate::formats::file_source::{FilePlan, RowSource, SkippedRanges};
use crate::formats::parquet::uuid;
use crate::formats::parquet::{Readers, RowGroup, source as parquet_source};
use crate::formats::{FileLayout, InputFormat, Wanted};

/// The column that `filename => true` adds.
pub(crate) const FILENAME: &str = "filename";
/// The column that `file_row_number => true` adds.
pub(crate) const FILE_ROW_NUMBER: &str = "file_row_number";
/// Objects that are shorter on average are read by more tasks than there are cores.
const FAR_LEN_MAX_BYTES: u64 = 8 * 1024 * 1024;
/// So many, if there are several tasks at all.
const FAR_TASKS: usize = 16;
/// Pieces for each task, about: enough to even out.
const PIECES_FOR_TASK: u64 = 4;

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
    columns.iter().map(|column| Field::new(&column.name, column.data_type.clone(), true)).collect()
}

/// The columns whose value is the same for a whole file.
fn partition_fields(partitions: &Partitions, options: &ReadOptions) -> Vec<FieldRef> {
    let mut fields: Vec<FieldRef> = partitions.fields.iter().cloned().map(Arc::new).collect();
    if options.filename {
        fields.push(Arc::new(Field::new(FILENAME, DataType::Utf8View, false)));
    }
    fields
}

/// What a value in text is taken to be long, delimiter included, where rows were never counted.
const VALUE_LEN_BYTES: usize = 8;

/// A dataset as a table of DataFusion.
#[derive(Debug)]
pub(crate) struct DatasetTable {
    dataset: Arc<Dataset>,
    /// What is known of all files together, once someone has asked.
    known: OnceLock<Statistics>,
    /// Files that may be Parquet, and those that may be read as rows: each kind has a scan of its own.
    file_counts: (usize, usize),
}

impl DatasetTable {
    /// Makes a table of a dataset.
    pub(crate) fn new(dataset: Arc<Dataset>) -> Self {
        let known = dataset.files.iter().filter(|file| file.layout.is_ok());
        let parquet_count = known.clone().filter(|file| is_parquet(file)).count();
        let row_count = known.count() - parquet_count;
        let total = dataset.files.len();
        let file_counts = (total - row_count, total - parquet_count);
        DatasetTable { dataset, known: OnceLock::new(), file_counts }
    }

    /// Bytes of its files.
    pub(crate) fn len_bytes(&self) -> u64 {
        self.dataset.files.iter().map(|file| file.source.identity.len).sum()
    }

    /// The dataset.
    pub(crate) fn dataset(&self) -> &Arc<Dataset> {
        &self.dataset
    }

    fn file_constants(&self) -> Vec<FieldRef> {
        partition_fields(&self.dataset.partitions, &self.dataset.options)
    }

    fn constants_of(&self, file: &DatasetFile) -> Vec<ScalarValue> {
        let mut values = file.partition_values.clone();
        if self.dataset.options.filename {
            values.push(ScalarValue::Utf8View(Some(file.source.name.clone())));
        }
        values
    }

    /// Whether a filter can be decided by looking at a file's path alone.
    fn decides_by_path(&self, filter: &Expr) -> bool {
        let constants = self.file_constants();
        let columns = filter.column_refs();
        // What names no column is decided here too: a NULL that is left of `NOT IN (1, NULL)` holds for no file.
        !filter.is_volatile()
            && columns
                .iter()
                .all(|column| constants.iter().any(|field| *field.name() == column.name))
            && !contains_subquery(filter)
    }

    /// The files for which the filters on partition columns hold.
    fn survivors(&self, state: &dyn Session, filters: &[Expr]) -> Result<Vec<&DatasetFile>> {
        let files: Vec<&DatasetFile> = self.dataset.files.iter().collect();
        let deciding: Vec<&Expr> =
            filters.iter().filter(|filter| self.decides_by_path(filter)).collect();
        if deciding.is_empty() || files.is_empty() {
            return Ok(files);
        }
        let fields: Fields = self.file_constants().into();
        let schema = Arc::new(Schema::new(fields));
        let rows: Vec<Vec<ScalarValue>> =
            files.iter().map(|file| self.constants_of(file)).collect();
        let arrays = (0..schema.fields().len())
            .map(|idx| ScalarValue::iter_to_array(rows.iter().map(|row| row[idx].clone())))
            .collect::<Result<Vec<_>>>()?;
        let options = RecordBatchOptions::new().with_row_count(Some(files.len()));
        let batch = RecordBatch::try_new_with_options(Arc::clone(&schema), arrays, &options)?;
        let df_schema = Arc::clone(&schema).to_dfschema()?;
        let mut keep = vec![true; files.len()];
        for filter in deciding {
            let holds = state
                .create_physical_expr(unnormalize_col(filter.clone()), &df_schema)?
                .evaluate(&batch)?
                .into_array(files.len())?;
            let holds = cast(&holds, &DataType::Boolean)?;
            let holds = holds.as_boolean();
            if holds.true_count() == 0
                && let Some((key, text)) = equal_text(filter)
                && let Ok(idx) = schema.index_of(key)
            {
                let known: HashSet<&str> =
                    rows.iter().filter_map(|row| row[idx].try_as_str().flatten()).collect();
                if let Some(nearest) = nearest(text, known) {
                    let found = format!("no folder is {key}={text}: did you mean {nearest}?");
                    self.dataset.notes.add(NoteKind::Layout, found);
                }
            }
            for (idx, keep) in keep.iter_mut().enumerate() {
                *keep &= holds.is_valid(idx) && holds.value(idx);
            }
        }
        Ok(files.into_iter().zip(keep).filter(|(_, keep)| *keep).map(|(file, _)| file).collect())
    }

    /// What the filters rule out by bounds of columns.
    fn skipper(&self, state: &dyn Session, filters: &[Expr]) -> Result<Option<FilePruner>> {
        let has_bounds = |file: &DatasetFile| file.learned.is_some() || is_parquet(file);
        if filters.is_empty() || !self.dataset.files.iter().any(has_bounds) {
            return Ok(None);
        }
        let schema = &self.dataset.schema;
        let df_schema = Arc::clone(schema).to_dfschema()?;
        let filters = filters
            .iter()
            .filter(|filter| !filter.is_volatile() && !contains_subquery(filter))
            .map(|filter| state.create_physical_expr(unnormalize_col(filter.clone()), &df_schema))
            .collect::<Result<Vec<_>>>()?;
        let columns = self.dataset.columns.iter();
        let names = columns.map(|column| (column.name.clone(), column.learned_name())).collect();
        Ok(FilePruner::new(conjunction(filters), schema, names))
    }

    /// A scan over files of one kind, with the table's columns `projection`.
    fn scan_of(
        &self,
        source: Arc<dyn FileSource>,
        groups: Vec<FileGroup>,
        projection: &[usize],
        limit: Option<usize>,
        statistics: Option<Statistics>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let source_schema = Arc::clone(source.table_schema().table_schema());
        let indices = projection
            .iter()
            .map(|&idx| source_schema.index_of(self.dataset.schema.field(idx).name()))
            .collect::<Result<Vec<_>, _>>()?;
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

    /// A scan over Parquet files; None if no row of them can be in the answer.
    fn parquet_scan(
        &self,
        state: &dyn Session,
        files: &[&DatasetFile],
        projection: &[usize],
        limit: Option<usize>,
        task_count: usize,
        skipper: Option<&FilePruner>,
    ) -> Result<Option<Arc<dyn ExecutionPlan>>> {
        let parts = self.parquet_parts(files, projection, skipper);
        if parts.is_empty() {
            return Ok(None);
        }
        let file_schema = Arc::new(Schema::new(file_fields(&self.dataset.columns)));
        let mut builder = TableSchema::builder(Arc::clone(&file_schema))
            .with_table_partition_cols(self.file_constants());
        if self.dataset.options.file_row_number {
            let field =
                Field::new(FILE_ROW_NUMBER, DataType::Int64, false).with_extension_type(RowNumber);
            builder = builder.with_virtual_columns(vec![Arc::new(field)]);
        }
        let schema = builder.build();
        let readers = Arc::new(Readers {
            notes: self.dataset.notes.clone(),
            in_flight: self.dataset.in_flight.clone(),
            columns: self.dataset.column_cache.clone(),
            counted: Mutex::default(),
            memory_bytes: match state.runtime_env().memory_pool.memory_limit() {
                MemoryLimit::Finite(len_bytes) => Some(len_bytes),
                MemoryLimit::Infinite | MemoryLimit::Unknown => None,
            },
        });
        let source = parquet_source(schema.clone(), readers);
        let planned = parts
            .iter()
            .map(|part| {
                let plan = FilePlan {
                    statistics: part.statistics.clone(),
                    skipped_ranges: part.skipped(),
                    ..self.plan_of(part.file)?
                };
                let mut planned = self.plan_file(part.file, plan);
                planned.range = part.range();
                planned.statistics = part.known();
                Ok(planned)
            })
            .collect::<Result<Vec<_>>>()?;
        let all_known = planned.iter().all(|file| file.statistics.is_some())
            && !self.dataset.options.file_row_number;
        let groups = deal(planned, task_count);
        let (groups, statistics) = if all_known {
            let schema = Arc::clone(schema.table_schema());
            let (groups, statistics) =
                datafusion_datasource::compute_all_files_statistics(groups, schema, true, false)?;
            (groups, Some(statistics))
        } else {
            (groups, None)
        };
        let scan = match limit.is_none() && self.is_in_memory(&parts, projection) {
            true => {
                let groups = deal(self.row_groups(&parts, projection)?, task_count);
                let wanted = self.dataset.columns.iter().cloned().map(Wanted::Column).collect();
                let source = self.row_source(schema, wanted, "parquet");
                self.scan_of(Arc::new(source), groups, projection, limit, statistics)?
            }
            false => self.scan_of(Arc::new(source), groups, projection, limit, statistics)?,
        };
        with_one_nan(scan).map(Some)
    }

    /// What must be read of Parquet files, given the bounds in their footers.
    fn parquet_parts<'a>(
        &self,
        files: &[&'a DatasetFile],
        projection: &[usize],
        skipper: Option<&FilePruner>,
    ) -> Vec<ParquetPart<'a>> {
        let parts = files.iter().map(|file| ParquetPart {
            file,
            statistics: self.file_statistics(file, projection).map(Arc::new),
            survivors: None,
        });
        let mut parts: Vec<ParquetPart<'_>> = parts.collect();
        let Some(skipper) = skipper else { return parts };
        let unknown = Arc::new(Statistics::new_unknown(&self.dataset.schema));
        let known = |part: &ParquetPart<'_>| {
            part.statistics.clone().unwrap_or_else(|| Arc::clone(&unknown))
        };
        let mut keep = skipper.surviving_files(parts.iter().map(known).collect()).into_iter();
        parts.retain(|_| keep.next().unwrap_or(true));
        for part in &mut parts {
            let layout = part.file.layout.as_ref().ok().and_then(|layout| layout.parquet.as_ref());
            // Bounds of columns that are read as other types say nothing.
            if let (Some(layout), Some(_)) = (layout, &part.statistics)
                && layout.metadata.num_row_groups() > 1
            {
                part.survivors = Some(skipper.surviving_row_groups(layout));
            }
        }
        parts.retain(|part| {
            part.survivors.as_ref().is_none_or(|survivors| survivors.contains(&true))
        });
        parts
    }

    /// Whether these columns of Parquet files are kept in memory, or should be from now on: most of them was
    /// read before, and there is room.
    fn is_in_memory(&self, parts: &[ParquetPart<'_>], projection: &[usize]) -> bool {
        let Some(cache) = &self.dataset.column_cache else { return false };
        let columns: Vec<&ColumnSpec> =
            projection.iter().filter_map(|&idx| self.dataset.columns.get(idx)).collect();
        if columns.is_empty() || self.dataset.options.file_row_number || cache.is_new_to_parquet() {
            return false;
        }
        let (mut len_bytes, mut total, mut read) = (0_usize, 0, 0);
        for ParquetPart { file, survivors, .. } in parts {
            let Ok(layout) = &file.layout else { return false };
            let Some(parquet) = &layout.parquet else { return false };
            let mut chunks = Vec::new();
            for column in &columns {
                // Where a file does not have it, there is nothing to read.
                let Some(idx) = layout.position_of(&column.name) else { continue };
                let Some(of_column) = parquet.chunks(idx, &column.data_type) else { return false };
                chunks.extend(surviving(of_column, survivors.as_deref()));
            }
            total += chunks.iter().map(|chunk| chunk.end - chunk.start).sum::<u64>();
            let lens = chunks.iter().map(|chunk| chunk.decoded_len_bytes);
            len_bytes = len_bytes.saturating_add(lens.sum());
            read += cache.len_read(&file.source, chunks.into_iter());
        }
        // Where less was read, filters spare more than memory would.
        read > total / 2
            && cache.has_room_for(parts.iter().map(|part| part.file.source.as_ref()), len_bytes)
    }

    /// The row groups of Parquet files that are read, each by itself.
    fn row_groups(
        &self,
        parts: &[ParquetPart<'_>],
        projection: &[usize],
    ) -> Result<Vec<PartitionedFile>> {
        let mut planned = Vec::new();
        for ParquetPart { file, survivors, .. } in parts {
            let plan = self.plan_of(file)?;
            let Some(parquet) = &plan.layout.parquet else { continue };
            let mut lens = vec![0; parquet.metadata.num_row_groups()];
            for column in projection.iter().filter_map(|&idx| self.dataset.columns.get(idx)) {
                let idx = plan.layout.position_of(&column.name);
                let chunks = idx.and_then(|idx| parquet.chunks(idx, &column.data_type));
                let chunks = chunks.into_iter().flatten();
                lens.iter_mut()
                    .zip(chunks)
                    .for_each(|(len, chunk)| *len += chunk.end - chunk.start);
            }
            let lens = surviving(lens.into_iter().enumerate(), survivors.as_deref());
            planned.extend(lens.enumerate().map(|(nth, (idx, len_bytes))| {
                let row_group = Some(RowGroup { idx, len_bytes, is_first: nth == 0 });
                self.plan_file(file, FilePlan { row_group, ..plan.clone() })
            }));
        }
        Ok(planned)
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
    }

    /// Row count of a Parquet file with its partition values, minima and maxima of some of the table's columns:
    /// files may have hundreds.
    fn file_statistics(&self, file: &DatasetFile, wanted: &[usize]) -> Option<Statistics> {
        let layout = file.layout.as_ref().ok()?;
        let columns = &self.dataset.columns;
        let wanted: Vec<usize> =
            wanted.iter().copied().filter(|&idx| idx < columns.len()).collect();
        let fields = wanted.iter().map(|&idx| Arc::clone(&self.dataset.schema.fields()[idx]));
        let schema = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
        let mut statistics = layout.parquet.as_ref()?.statistics(&schema)?;
        let mut all = vec![ColumnStatistics::new_unknown(); columns.len()];
        for (idx, known) in wanted.into_iter().zip(statistics.column_statistics) {
            all[idx] = known;
        }
        statistics.column_statistics = all;
        Some(self.with_constants(file, statistics))
    }

    /// A scan over files that are read as rows; None if nothing of them need be read.
    fn row_scan(
        &self,
        files: &[&DatasetFile],
        projection: &[usize],
        limit: Option<usize>,
        task_count: usize,
        skipper: Option<&FilePruner>,
    ) -> Result<Option<Arc<dyn ExecutionPlan>>> {
        let mut fields = file_fields(&self.dataset.columns);
        let mut wanted: Vec<Wanted> =
            self.dataset.columns.iter().cloned().map(Wanted::Column).collect();
        if self.dataset.options.file_row_number {
            fields.push(Field::new(FILE_ROW_NUMBER, DataType::Int64, false));
            wanted.push(Wanted::RowNumber);
        }
        let schema = TableSchema::builder(Arc::new(Schema::new(fields)))
            .with_table_partition_cols(self.file_constants())
            .build();
        let total: u64 = files.iter().map(|file| file.source.identity.len).sum();
        let piece_len = match task_count {
            1 => u64::MAX,
            _ => total.div_ceil(task_count as u64 * PIECES_FOR_TASK).max(RANGE_LEN_BYTES),
        };
        let mut planned = Vec::with_capacity(files.len());
        let mut statistics = Vec::new();
        for file in files {
            let reading = Reading::of(file, skipper, &self.dataset.options)?;
            statistics.extend(match &reading {
                Reading::Ranges { learned, survivors } if survivors.contains(&false) => {
                    Some(self.learned_statistics(file, &learned.only(survivors)))
                }
                Reading::Nothing => Some(self.learned_statistics(file, &Learned::default())),
                all => {
                    all.whole().map(|whole| Statistics::clone(&self.whole_statistics(file, whole)))
                }
            });
            planned.extend(self.plan_rows(file, &reading, projection, piece_len)?);
        }
        if planned.is_empty() {
            return Ok(None);
        }
        let statistics = self.merged(&statistics, files.len(), schema.table_schema());
        // Sides of joins are chosen by guesses, where nothing better is known.
        let statistics = statistics.or_else(|| self.guessed(files, schema.table_schema()));
        let source = self.row_source(schema, wanted, label_of(files));
        let groups = deal(planned, task_count);
        self.scan_of(Arc::new(source), groups, projection, limit, statistics).map(Some)
    }

    fn all_that_is_known(&self) -> Statistics {
        let schema = &self.dataset.schema;
        let all: Vec<usize> = (0..self.dataset.columns.len()).collect();
        let mut row_count = 0;
        let mut known = Vec::with_capacity(self.dataset.files.len());
        for file in &self.dataset.files {
            let statistics = match &file.learned {
                Some(learned) => Some(Statistics::clone(&self.whole_statistics(file, learned))),
                None => self.file_statistics(file, &all),
            };
            row_count += match statistics.as_ref().and_then(|known| known.num_rows.get_value()) {
                Some(count) => *count,
                None => self.guessed_row_count(file),
            };
            known.extend(statistics);
        }
        let merged = self.merged(&known, self.dataset.files.len(), schema);
        let statistics = merged.unwrap_or_else(|| Statistics::new_unknown(schema));
        Statistics { num_rows: Precision::Inexact(row_count), ..statistics }
    }

    /// Statistics of files together; what is known of some of them says nothing of all.
    fn merged(
        &self,
        known: &[Statistics],
        file_count: usize,
        schema: &SchemaRef,
    ) -> Option<Statistics> {
        (known.len() == file_count && !self.dataset.options.file_row_number)
            .then(|| Statistics::try_merge_iter(known, schema).ok())
            .flatten()
    }

    /// About how many rows there are, by length; None where that says nothing.
    fn guessed(&self, files: &[&DatasetFile], schema: &SchemaRef) -> Option<Statistics> {
        let is_known = files.iter().all(|file| !file.source.is_stream());
        let row_count: usize = files.iter().map(|file| self.guessed_row_count(file)).sum();
        is_known.then(|| Statistics {
            num_rows: Precision::Inexact(row_count),
            ..Statistics::new_unknown(schema)
        })
    }

    fn guessed_row_count(&self, file: &DatasetFile) -> usize {
        let row_len = self.dataset.columns.len().max(1) * VALUE_LEN_BYTES;
        file.source.identity.len as usize / row_len
    }

    /// Exact statistics of what is read of a file, with its partition values.
    fn learned_statistics(&self, file: &DatasetFile, learned: &Learned) -> Statistics {
        self.with_constants(file, pruning::statistics(learned, self.dataset.columns.iter()))
    }

    /// The same of all of it.
    fn whole_statistics(&self, file: &DatasetFile, whole: &Learned) -> Arc<Statistics> {
        Arc::clone(file.statistics.get_or_init(|| Arc::new(self.learned_statistics(file, whole))))
    }

    /// Statistics of a file's own columns, and of those whose value is the same throughout it.
    fn with_constants(&self, file: &DatasetFile, mut statistics: Statistics) -> Statistics {
        let row_count = statistics.num_rows;
        let constants = self.constants_of(file).into_iter();
        statistics.column_statistics.extend(constants.map(|value| constant(value, row_count)));
        statistics
    }

    /// Plans what is read of a file, a large one as several pieces.
    fn plan_rows(
        &self,
        file: &DatasetFile,
        reading: &Reading,
        projection: &[usize],
        piece_len: u64,
    ) -> Result<Vec<PartitionedFile>> {
        let layout = file.layout.clone()?;
        let learner = self.learner(file, reading, projection);
        let splits = match (&layout.csv, reading) {
            (_, Reading::Nothing) => return Ok(Vec::new()),
            (Some(csv), Reading::Ranges { learned, survivors }) => {
                let len = file.source.identity.len;
                let pieces = known_pieces(learned, survivors, piece_len, len);
                Some(Splits::known(Arc::clone(&file.source), csv.dialect.clone(), pieces))
            }
            (Some(csv), _) if self.is_cut(file, &layout) => {
                let wanted = (file.source.identity.len + piece_len / 2) / piece_len;
                let splits = Splits::new(
                    Arc::clone(&file.source),
                    csv.dialect.clone(),
                    csv.data_start,
                    wanted as usize,
                    RANGE_LEN_BYTES,
                );
                Some(splits).filter(|splits| splits.piece_count() > 1)
            }
            _ => None,
        };
        let plan = FilePlan {
            learner,
            skipped_ranges: reading.skipped(),
            statistics: reading.whole().map(|whole| self.whole_statistics(file, whole)),
            ..self.plan_of(file)?
        };
        let Some(splits) = splits.map(Arc::new) else {
            return Ok(vec![self.plan_file(file, plan)]);
        };
        let pieces = (0..splits.piece_count()).map(|idx| {
            let piece = Some(Piece { splits: Arc::clone(&splits), idx });
            self.plan_file(file, FilePlan { piece, ..plan.clone() })
        });
        Ok(pieces.collect())
    }

    /// Whether tasks may share a file.
    fn is_cut(&self, file: &DatasetFile, layout: &FileLayout) -> bool {
        layout.is_splittable()
            // Where quotes do not pair, only reading from the front tells records apart.
            && self.dataset.options.format.csv.on_error != OnError::Reject
            && !file.source.is_stream()
            && !self.dataset.options.file_row_number
    }

    /// Where goes what this pass learns of a file, if there is anything to learn.
    fn learner(
        &self,
        file: &DatasetFile,
        reading: &Reading,
        projection: &[usize],
    ) -> Option<Arc<Learner>> {
        let layout = file.layout.as_ref().ok()?;
        let cache = self.dataset.cache.clone()?;
        if !super::is_worth_remembering(&file.source, layout) {
            return None;
        }
        let len = layout.is_splittable().then_some(file.source.identity.len);
        let range_count = match reading {
            Reading::Ranges { survivors, .. } => survivors.iter().filter(|keep| **keep).count(),
            _ => len.map_or(1, range_count),
        };
        let (source, options) =
            (Arc::clone(&file.source), super::options_key(&self.dataset.options));
        let keep = move |learned: &Learned| {
            let mut entry = cache.load(&source, &options).unwrap_or_default();
            entry.learned = learned.clone();
            cache.keep(&source, &options, &entry);
        };
        let learner = Learner::new(file.learned.clone(), len, range_count, Box::new(keep));
        let columns = &self.dataset.columns;
        let is_of_use = file.learned.is_none()
            || projection
                .iter()
                .filter_map(|&idx| columns.get(idx))
                .any(|column| learner.wants(column));
        is_of_use.then(|| Arc::new(learner))
    }

    fn plan_of(&self, file: &DatasetFile) -> Result<FilePlan> {
        let file_count = match is_parquet(file) {
            true => self.file_counts.0,
            false => self.file_counts.1,
        };
        Ok(FilePlan::whole(Arc::clone(&file.source), file.layout.clone()?, file_count))
    }

    fn plan_file(&self, file: &DatasetFile, plan: FilePlan) -> PartitionedFile {
        PartitionedFile::new(file.source.name.clone(), plan.len_bytes())
            .with_partition_values(self.constants_of(file))
            .with_extension(plan)
    }
}

/// A Parquet file of which something must be read.
struct ParquetPart<'a> {
    file: &'a DatasetFile,
    /// What is known of all of it.
    statistics: Option<Arc<Statistics>>,
    /// Which of its row groups may have rows of the answer; None if that was not looked at.
    survivors: Option<Vec<bool>>,
}

impl ParquetPart<'_> {
    /// Row groups that are left out.
    fn skipped(&self) -> SkippedRanges {
        let survivors = self.survivors.as_deref().unwrap_or_default();
        let count = survivors.iter().filter(|survives| !**survives).count();
        SkippedRanges { count, total: survivors.len() }
    }

    /// Where the row groups lie that are read, if that is not the whole file: tasks share them by length.
    fn range(&self) -> Option<FileRange> {
        let layout = self.file.layout.as_ref().ok()?.parquet.as_ref()?;
        if self.skipped().count == 0 {
            return None;
        }
        let groups = surviving(layout.metadata.row_groups(), self.survivors.as_deref());
        let columns =
            groups.flat_map(RowGroupMetaData::columns).map(ColumnChunkMetaData::byte_range);
        let (start, end) = columns.fold((u64::MAX, 0), |(start, end), (from, len)| {
            (start.min(from), end.max(from + len))
        });
        Some(FileRange { start: i64::try_from(start).ok()?, end: i64::try_from(end).ok()? })
    }

    /// What is known of that which is read.
    fn known(&self) -> Option<Arc<Statistics>> {
        let statistics = self.statistics.clone()?;
        if self.skipped().count == 0 {
            return Some(statistics);
        }
        let layout = self.file.layout.as_ref().ok()?.parquet.as_ref()?;
        let groups = surviving(layout.metadata.row_groups(), self.survivors.as_deref());
        let row_count: i64 = groups.map(RowGroupMetaData::num_rows).sum();
        let num_rows = Precision::Inexact(usize::try_from(row_count).ok()?);
        let all = Arc::unwrap_or_clone(statistics).to_inexact();
        Some(Arc::new(Statistics { num_rows, ..all }))
    }
}

/// Those of a file's row groups that are read.
fn surviving<T>(
    groups: impl IntoIterator<Item = T>,
    survivors: Option<&[bool]>,
) -> impl Iterator<Item = T> {
    let survives = move |idx: usize| survivors.is_none_or(|survivors| survivors[idx]);
    groups.into_iter().enumerate().filter(move |(idx, _)| survives(*idx)).map(|(_, group)| group)
}

/// What must be read of a file, given what was learned of it.
enum Reading {
    /// All of it; with what is known of it.
    All(Option<Arc<Learned>>),
    /// Some of its ranges.
    Ranges { learned: Arc<Learned>, survivors: Vec<bool> },
    /// Nothing: the filter holds for no row.
    Nothing,
}

impl Reading {
    fn of(file: &DatasetFile, skipper: Option<&FilePruner>, options: &ReadOptions) -> Result<Self> {
        let layout = file.layout.clone()?;
        let Some(learned) = &file.learned else { return Ok(Reading::All(None)) };
        let is_cut = layout.is_splittable();
        let expected = if is_cut { range_count(file.source.identity.len) } else { 1 };
        if learned.ranges.len() != expected || options.file_row_number {
            return Ok(Reading::All(None));
        }
        let mut survivors = match skipper {
            Some(skipper) => skipper.survivors(learned),
            None => vec![true; expected],
        };
        for (keep, range) in survivors.iter_mut().zip(&learned.ranges) {
            *keep &= range.row_count > 0;
        }
        let learned = Arc::clone(learned);
        Ok(match survivors.contains(&true) {
            false => Reading::Nothing,
            true if is_cut => Reading::Ranges { learned, survivors },
            true => Reading::All(Some(learned)),
        })
    }

    /// What is known of all of the file.
    fn whole(&self) -> Option<&Learned> {
        match self {
            Reading::All(learned) => learned.as_deref(),
            Reading::Ranges { learned, .. } => Some(learned),
            Reading::Nothing => None,
        }
    }

    fn skipped(&self) -> SkippedRanges {
        match self {
            Reading::Ranges { survivors, .. } => SkippedRanges {
                count: survivors.iter().filter(|keep| !**keep).count(),
                total: survivors.len(),
            },
            _ => SkippedRanges::default(),
        }
    }
}

/// Surviving ranges that follow each other, as pieces of about this length.
fn known_pieces(
    learned: &Learned,
    survivors: &[bool],
    piece_len: u64,
    file_len: u64,
) -> Vec<(u64, u64)> {
    let len_max = piece_len.div_ceil(RANGE_LEN_BYTES);
    let mut pieces: Vec<(u64, u64)> = Vec::new();
    let mut len = 0;
    for (idx, range) in learned.ranges.iter().enumerate() {
        if !survivors[idx] {
            len = 0;
            continue;
        }
        let end = ((idx as u64 + 1) * RANGE_LEN_BYTES).min(file_len);
        match pieces.last_mut() {
            Some(piece) if len > 0 && len < len_max => piece.1 = end,
            _ => {
                pieces.push((range.start, end));
                len = 0;
            }
        }
        len += 1;
    }
    pieces
}

/// The statistics of a column that has one value throughout.
fn constant(value: ScalarValue, row_count: Precision<usize>) -> ColumnStatistics {
    if row_count == Precision::Exact(0) {
        // No row has it.
        return ColumnStatistics { null_count: row_count, ..ColumnStatistics::default() };
    }
    ColumnStatistics {
        null_count: if value.is_null() { row_count } else { Precision::Exact(0) },
        min_value: Precision::Exact(value.clone()),
        max_value: Precision::Exact(value),
        ..ColumnStatistics::default()
    }
}

/// A scan that gives one NaN, whatever bits its files have.
fn with_one_nan(scan: Arc<dyn ExecutionPlan>) -> Result<Arc<dyn ExecutionPlan>> {
    let schema = scan.schema();
    if !schema.fields().iter().any(|field| canonical_nan::has_nan(field.data_type())) {
        return Ok(scan);
    }
    let columns = schema.fields().iter().enumerate().map(|(idx, field)| {
        let column: Arc<dyn PhysicalExpr> = Arc::new(Column::new(field.name(), idx));
        let expr = match canonical_nan::has_nan(field.data_type()) {
            true => canonical_nan::physical(column, Arc::clone(field)),
            false => column,
        };
        ProjectionExpr { expr, alias: field.name().clone() }
    });
    let columns: Vec<ProjectionExpr> = columns.collect();
    let Some(source) = scan.downcast_ref::<DataSourceExec>() else { return Ok(scan) };
    Ok(match source.data_source().try_swapping_with_projection(&columns.clone().into())? {
        Some(source) => Arc::new(DataSourceExec::new(source)),
        None => Arc::new(ProjectionExec::try_new(columns, scan)?),
    })
}

fn is_parquet(file: &DatasetFile) -> bool {
    file.layout.as_ref().is_ok_and(|layout| layout.format == InputFormat::Parquet)
}

/// What EXPLAIN calls a scan of these files.
fn label_of(files: &[&DatasetFile]) -> &'static str {
    let formats: HashSet<InputFormat> = files
        .iter()
        .filter_map(|file| file.layout.as_ref().ok().map(|layout| layout.format))
        .collect();
    match formats.iter().next() {
        Some(InputFormat::Csv) if formats.len() == 1 => "csv",
        Some(InputFormat::Json) if formats.len() == 1 => "json",
        Some(InputFormat::Arrow) if formats.len() == 1 => "arrow",
        _ => "rows",
    }
}

/// Deals files into tasks of about the same size, in order.
fn deal(files: Vec<PartitionedFile>, task_count: usize) -> Vec<FileGroup> {
    let total: u64 = files.iter().map(PartitionedFile::effective_size).sum();
    let task_count = task_count.clamp(1, files.len().max(1)) as u64;
    let mut groups: Vec<Vec<PartitionedFile>> = vec![Vec::new(); task_count as usize];
    let mut before: u64 = 0;
    for (idx, file) in files.into_iter().enumerate() {
        let len = file.effective_size();
        // By the middle of the file; files without a known size go round.
        let group = (u128::from(before + len / 2) * u128::from(task_count))
            .checked_div(u128::from(total))
            .unwrap_or((idx as u64 % task_count).into());
        groups[(group as usize).min(task_count as usize - 1)].push(file);
        before += len;
    }
    groups.into_iter().filter(|group| !group.is_empty()).map(FileGroup::new).collect()
}

/// Whether an expression holds a query, or a column of the query around its own.
pub(crate) fn contains_subquery(filter: &Expr) -> bool {
    use datafusion::common::tree_node::TreeNode;
    filter
        .exists(|expr| {
            Ok(matches!(
                expr,
                Expr::ScalarSubquery(_)
                    | Expr::InSubquery(_)
                    | Expr::Exists(_)
                    | Expr::SetComparison(_)
                    | Expr::OuterReferenceColumn(..)
            ))
        })
        .unwrap_or(true)
}

#[async_trait]
impl TableProvider for DatasetTable {
    fn schema(&self) -> SchemaRef {
        Arc::clone(&self.dataset.schema)
    }

    fn table_type(&self) -> TableType {
        TableType::Base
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

    /// What is known without reading: for choosing between plans, not for answers.
    fn statistics(&self) -> Option<Statistics> {
        Some(self.known.get_or_init(|| self.all_that_is_known()).clone())
    }

    async fn scan(
        &self,
        state: &dyn Session,
        projection: Option<&Vec<usize>>,
        filters: &[Expr],
        limit: Option<usize>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let files = self.survivors(state, filters)?;
        let counts = self.dataset.notes.counts();
        if self.dataset.partitions.count > 0 {
            let distinct: HashSet<&[ScalarValue]> =
                files.iter().map(|file| file.partition_values.as_slice()).collect();
            Counts::bump(&counts.partitions_read, distinct.len() as u64);
        }
        let all: Vec<usize> = (0..self.dataset.schema.fields().len()).collect();
        let projection = projection.unwrap_or(&all);
        let unseen = || files.iter().filter(|file| !file.is_seen);
        if unseen().next().is_some() {
            let names = unseen().map(|file| file.source.name.clone());
            return Err(DataFusionError::from(self.dataset.seen.ask(names)));
        }
        // A file that was not understood is an error now that it would be read.
        for file in &files {
            if let Err(error) = &file.layout {
                return Err(DataFusionError::from(error.clone()));
            }
        }
        let objects = files.iter().filter_map(|file| file.source.as_object());
        let (count, len) = objects.fold((0_u64, 0_u64), |(count, len), object| {
            (count + 1, len.saturating_add(object.len_bytes()))
        });
        // Of long ones each task has several requests under way anyway.
        let are_far = count > 0 && len / count < FAR_LEN_MAX_BYTES;
        let task_count = match state.config().target_partitions() {
            // Who waits for a store leaves the core to others.
            count @ 2.. if are_far => count.max(FAR_TASKS),
            count => count,
        };
        let (parquet, rows): (Vec<&DatasetFile>, Vec<&DatasetFile>) =
            files.into_iter().partition(|file| is_parquet(file));
        let skipper = self.skipper(state, filters)?;
        let mut scans = Vec::new();
        if !parquet.is_empty() {
            let skipper = skipper.as_ref();
            scans.extend(
                self.parquet_scan(state, &parquet, projection, limit, task_count, skipper)?,
            );
        }
        if !rows.is_empty() {
            let scan = self.row_scan(&rows, projection, limit, task_count, skipper.as_ref())?;
            // The scan whose files come first stands first, as far as two scans can keep the order.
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

/// The column and the text of `column = 'text'`.
fn equal_text(filter: &Expr) -> Option<(&str, &str)> {
    let Expr::BinaryExpr(both) = filter else { return None };
    match (both.op, both.left.as_ref(), both.right.as_ref()) {
        (Operator::Eq, Expr::Column(column), Expr::Literal(value, _)) => {
            Some((column.name(), value.try_as_str().flatten()?))
        }
        _ => None,
    }
}

/// Adapts expressions to a Parquet file whose columns differ from the table's by case, or are UUIDs.
#[derive(Debug)]
pub(crate) struct CaselessAdapterFactory;

impl PhysicalExprAdapterFactory for CaselessAdapterFactory {
    fn create(
        &self,
        logical_file_schema: SchemaRef,
        physical_file_schema: SchemaRef,
    ) -> Result<Arc<dyn PhysicalExprAdapter>> {
        let fields: Vec<FieldRef> = physical_file_schema
            .fields()
            .iter()
            .map(|field| {
                let lower = field.name().to_lowercase();
                let logical = logical_file_schema
                    .fields()
                    .iter()
                    .find(|logical| logical.name() == field.name())
                    .or_else(|| {
                        logical_file_schema
                            .fields()
                            .iter()
                            .find(|logical| logical.name().to_lowercase() == lower)
                    });
                match logical {
                    Some(logical) => {
                        Arc::new(field.as_ref().clone().with_name(logical.name().clone()))
                    }
                    None => Arc::clone(field),
                }
            })
            .collect();
        let renamed =
            Arc::new(Schema::new_with_metadata(fields, physical_file_schema.metadata().clone()));
        // DataFusion has no cast for UUIDs: in the table it hears of the very column of the file.
        let mut uuids = Vec::new();
        let known = logical_file_schema.fields().iter().map(|field| {
            let (idx, found) = renamed.column_with_name(field.name())?;
            let is_uuid = uuid::is_read_as_text(found.data_type(), field.data_type());
            uuids.extend(is_uuid.then_some(idx));
            is_uuid.then(|| Arc::new(found.clone()))
        });
        let known: Vec<Option<FieldRef>> = known.collect();
        let fields: Vec<FieldRef> = known
            .into_iter()
            .zip(logical_file_schema.fields())
            .map(|(known, field)| known.unwrap_or_else(|| Arc::clone(field)))
            .collect();
        let logical = Schema::new_with_metadata(fields, logical_file_schema.metadata().clone());
        let inner =
            DefaultPhysicalExprAdapterFactory.create(Arc::new(logical), Arc::clone(&renamed))?;
        Ok(Arc::new(CaselessAdapter { inner, physical_file_schema, renamed, uuids }))
    }
}

#[derive(Debug)]
struct CaselessAdapter {
    inner: Arc<dyn PhysicalExprAdapter>,
    physical_file_schema: SchemaRef,
    renamed: SchemaRef,
    /// Columns of the file that are read as the text of UUIDs.
    uuids: Vec<usize>,
}

impl PhysicalExprAdapter for CaselessAdapter {
    fn rewrite(&self, expr: Arc<dyn PhysicalExpr>) -> Result<Arc<dyn PhysicalExpr>> {
        use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode};
        let adapted = self.inner.rewrite(expr)?;
        if self.renamed == self.physical_file_schema && self.uuids.is_empty() {
            return Ok(adapted);
        }
        adapted
            .transform(|expr| {
                let Some(column) = (expr.as_ref() as &dyn Any).downcast_ref::<Column>() else {
                    return Ok(Transformed::no(expr));
                };
                let Ok(idx) = self.renamed.index_of(column.name()) else {
                    return Ok(Transformed::no(expr));
                };
                let name = self.physical_file_schema.field(idx).name();
                let column = Arc::new(Column::new(name, idx));
                Ok(Transformed::yes(match self.uuids.contains(&idx) {
                    true => uuid::as_text(column, name),
                    false => column,
                }))
            })
            .data()
    }
}
