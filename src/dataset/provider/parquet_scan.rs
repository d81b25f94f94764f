//! Parquet scan planning: file and row group pruning by footer statistics.
//!
//! The scan is planned with DataFusion's `ParquetSource`, which `exec::parquet_scan` may replace.
//! If most of the projected columns were read before and fit into the column cache, it reads whole
//! row groups through the cache instead.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Schema};
use datafusion::catalog::Session;
use datafusion::common::Statistics;
use datafusion::common::stats::Precision;
use datafusion::datasource::listing::{FileRange, PartitionedFile};
use datafusion::datasource::source::DataSourceExec;
use datafusion::datasource::table_schema::TableSchema;
use datafusion::error::Result;
use datafusion::execution::memory_pool::MemoryLimit;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_expr::projection::ProjectionExpr;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::projection::ProjectionExec;
use parking_lot::Mutex;
use parquet::arrow::RowNumber;
use parquet::file::metadata::{ColumnChunkMetaData, RowGroupMetaData};
use swath_common::values::canonical_nan;
use swath_formats::csv::decode::ColumnSpec;
use swath_formats::file_source::{FilePlan, SkippedRanges};
use swath_formats::parquet::{
    ParquetReaderFactory, RowGroup, check_supported, source as parquet_source,
};
use swath_formats::{InputFormat, Wanted};

use super::{DatasetTable, distribute_files, file_fields};
use crate::DatasetFile;
use crate::pruning::FilePruner;

impl DatasetTable {
    /// A scan over Parquet files, or `None` if all of them are pruned.
    pub(super) fn parquet_scan(
        &self,
        state: &dyn Session,
        files: &[&DatasetFile],
        projection: &[usize],
        limit: Option<usize>,
        task_count: usize,
        pruner: Option<&FilePruner>,
    ) -> Result<Option<Arc<dyn ExecutionPlan>>> {
        for file in files {
            let Ok(layout) = &file.layout else { continue };
            let columns = projection.iter().filter_map(|idx| self.dataset.columns.get(*idx));
            check_supported(layout, &file.source.name, columns.clone())?;
            if let Some(parquet) = layout.parquet().filter(|it| it.has_legacy_calendar()) {
                let names = Vec::from_iter(columns.map(|column| column.name.as_str()));
                parquet.report_legacy_dates(&parquet.metadata, &names, &self.dataset.notes);
            }
        }
        if self.has_derived_columns(files, projection) {
            return self.derived_scan(state, files, projection, limit, task_count).map(Some);
        }
        let parts = self.parquet_parts(files, projection, pruner);
        if parts.is_empty() {
            return Ok(None);
        }
        let file_schema = Arc::new(Schema::new(file_fields(&self.dataset.columns)));
        let mut builder = TableSchema::builder(Arc::clone(&file_schema))
            .with_table_partition_cols(self.file_constants());
        if let Some(name) = self.row_number_name() {
            builder = builder.with_virtual_columns(vec![row_number_field(name)]);
        }
        let schema = builder.build();
        let readers = self.parquet_readers(state);
        let source = Arc::new(parquet_source(schema.clone(), Arc::clone(&readers) as _));
        let planned = parts
            .iter()
            .map(|part| {
                let plan = FilePlan {
                    statistics: part.statistics.clone(),
                    skipped_ranges: part.skipped(),
                    ..self.plan_of(part.file)?
                };
                let mut planned =
                    self.plan_file(part.file, plan).with_extension(Arc::clone(&readers));
                planned.range = part.range();
                planned.statistics = part.known();
                Ok(planned)
            })
            .collect::<Result<Vec<_>>>()?;
        let all_known = planned.iter().all(|file| file.statistics.is_some());
        let groups = distribute_files(planned, task_count);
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
                let groups = distribute_files(self.row_groups(&parts, projection)?, task_count);
                let wanted = self.dataset.columns.iter().cloned().map(Wanted::Column).collect();
                let source = self.row_source(schema, wanted, InputFormat::Parquet.reader().label());
                self.build_scan(Arc::new(source), groups, projection, limit, statistics)?
            }
            false => self.build_scan(source, groups, projection, limit, statistics)?,
        };
        canonicalize_nan(scan).map(Some)
    }

    /// The reader factory for the Parquet files of a scan.
    pub(super) fn parquet_readers(&self, state: &dyn Session) -> Arc<ParquetReaderFactory> {
        Arc::new(ParquetReaderFactory {
            notes: self.dataset.notes.clone(),
            in_flight: self.dataset.in_flight.clone(),
            columns: self.dataset.column_cache.clone(),
            counted: Mutex::default(),
            memory_bytes: match state.runtime_env().memory_pool.memory_limit() {
                MemoryLimit::Finite(len_bytes) => Some(len_bytes),
                MemoryLimit::Infinite | MemoryLimit::Unknown => None,
            },
        })
    }

    /// The files and row groups that remain after pruning by footer statistics.
    fn parquet_parts<'a>(
        &self,
        files: &[&'a DatasetFile],
        projection: &[usize],
        pruner: Option<&FilePruner>,
    ) -> Vec<ParquetPart<'a>> {
        let parts = files.iter().map(|file| ParquetPart {
            file,
            statistics: self.file_statistics(file, projection).map(Arc::new),
            survivors: None,
        });
        let mut parts: Vec<ParquetPart<'_>> = parts.collect();
        let Some(pruner) = pruner else { return parts };
        let unknown = Arc::new(Statistics::new_unknown(&self.dataset.schema));
        let known = |part: &ParquetPart<'_>| {
            part.statistics.clone().unwrap_or_else(|| Arc::clone(&unknown))
        };
        let mut keep = pruner.surviving_files(parts.iter().map(known).collect()).into_iter();
        parts.retain(|_| keep.next().unwrap_or(true));
        for part in &mut parts {
            let layout = part.file.layout.as_ref().ok().and_then(|layout| layout.parquet());
            // The bounds of a column that is read as another type cannot be used.
            if let (Some(layout), Some(_)) = (layout, &part.statistics)
                && layout.metadata.num_row_groups() > 1
            {
                part.survivors = Some(pruner.surviving_row_groups(layout));
            }
        }
        parts.retain(|part| {
            part.survivors.as_ref().is_none_or(|survivors| survivors.contains(&true))
        });
        parts
    }

    /// Whether to read these columns through the column cache: most of their bytes were read
    /// before, and the cache has room.
    fn is_in_memory(&self, parts: &[ParquetPart<'_>], projection: &[usize]) -> bool {
        let Some(cache) = &self.dataset.column_cache else { return false };
        let columns: Vec<&ColumnSpec> =
            projection.iter().filter_map(|&idx| self.dataset.columns.get(idx)).collect();
        if columns.is_empty()
            || self.dataset.options.file_row_number
            || cache.has_no_parquet_reads()
        {
            return false;
        }
        let (mut len_bytes, mut total, mut read) = (0_usize, 0, 0);
        for ParquetPart { file, survivors, .. } in parts {
            let Ok(layout) = &file.layout else { return false };
            let Some(parquet) = layout.parquet() else { return false };
            let mut chunks = Vec::new();
            for column in &columns {
                // A file that lacks the column has nothing to read.
                let Some(idx) = layout.position_of(&column.name) else { continue };
                let Some(of_column) = parquet.chunks(idx, &column.data_type) else { return false };
                chunks.extend(surviving(of_column, survivors.as_deref()));
            }
            total += chunks.iter().map(|chunk| chunk.end - chunk.start).sum::<u64>();
            let lens = chunks.iter().map(|chunk| chunk.decoded_len_bytes);
            len_bytes = len_bytes.saturating_add(lens.sum());
            read += cache.len_read(&file.source, chunks.into_iter());
        }
        // If less was read before, filter pushdown saves more than the cache would.
        read > total / 2
            && cache.has_room_for(parts.iter().map(|part| part.file.source.as_ref()), len_bytes)
    }

    /// One `PartitionedFile` for each row group that is read.
    fn row_groups(
        &self,
        parts: &[ParquetPart<'_>],
        projection: &[usize],
    ) -> Result<Vec<PartitionedFile>> {
        let mut planned = Vec::new();
        for ParquetPart { file, survivors, .. } in parts {
            let plan = self.plan_of(file)?;
            let Some(parquet) = plan.layout.parquet() else { continue };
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
}

/// A Parquet file that was not pruned entirely.
struct ParquetPart<'a> {
    file: &'a DatasetFile,
    /// The statistics of the whole file.
    statistics: Option<Arc<Statistics>>,
    /// Which row groups may have matching rows, or `None` if they were not checked.
    survivors: Option<Vec<bool>>,
}

impl ParquetPart<'_> {
    /// The number of pruned row groups.
    fn skipped(&self) -> SkippedRanges {
        let survivors = self.survivors.as_deref().unwrap_or_default();
        let count = survivors.iter().filter(|survives| !**survives).count();
        SkippedRanges { count, total: survivors.len() }
    }

    /// The byte range of the remaining row groups, if some are pruned. Work is distributed over
    /// tasks by its length.
    fn range(&self) -> Option<FileRange> {
        let layout = self.file.layout.as_ref().ok()?.parquet()?;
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

    /// The statistics of the remaining row groups.
    fn known(&self) -> Option<Arc<Statistics>> {
        let statistics = self.statistics.clone()?;
        if self.skipped().count == 0 {
            return Some(statistics);
        }
        let layout = self.file.layout.as_ref().ok()?.parquet()?;
        let groups = surviving(layout.metadata.row_groups(), self.survivors.as_deref());
        let row_count: i64 = groups.map(RowGroupMetaData::num_rows).sum();
        let num_rows = Precision::Inexact(usize::try_from(row_count).ok()?);
        let all = Arc::unwrap_or_clone(statistics).to_inexact();
        Some(Arc::new(Statistics { num_rows, ..all }))
    }
}

/// The row groups that were not pruned.
fn surviving<T>(
    groups: impl IntoIterator<Item = T>,
    survivors: Option<&[bool]>,
) -> impl Iterator<Item = T> {
    let survives = move |idx: usize| survivors.is_none_or(|survivors| survivors[idx]);
    groups.into_iter().enumerate().filter(move |(idx, _)| survives(*idx)).map(|(_, group)| group)
}

/// A virtual column in which the decoder numbers the rows of each file from 0.
pub(super) fn row_number_field(name: &str) -> FieldRef {
    Arc::new(Field::new(name, DataType::Int64, false).with_extension_type(RowNumber))
}

/// Makes a scan return the canonical NaN, whatever bit patterns its files have.
pub(super) fn canonicalize_nan(scan: Arc<dyn ExecutionPlan>) -> Result<Arc<dyn ExecutionPlan>> {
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
