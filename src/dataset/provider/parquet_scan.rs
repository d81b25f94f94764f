//! Parquet scan planning. The schema of a scan has only the columns that it reads.
//!
//! The scan is planned with DataFusion's `ParquetSource`, which `exec::parquet_scan` may replace.
//! If most of the projected columns were read before and fit into the column cache, it reads whole
//! row groups through the cache instead.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Schema};
use datafusion::catalog::Session;
use datafusion::common::Statistics;
use datafusion::datasource::listing::PartitionedFile;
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
use swath_common::values::canonical_nan;
use swath_formats::file_source::FilePlan;
use swath_formats::parquet::{ParquetReaderFactory, check_supported, source as parquet_source};
use swath_formats::{InputFormat, Wanted};

use super::bundles::Bundler;
use super::footers::with_distinct_layouts;
use super::parquet_parts::{ParquetPart, Survivors, files_for_limit};
use super::pruning::FilePruner;
use super::{DatasetTable, distribute_files};
use crate::DatasetFile;

/// The entries of a scan have statistics if they have at most this many columns together. Each takes
/// about 300 bytes, whether it is known or not.
const PLANNED_STATISTICS_MAX: usize = 200_000;

/// A session extension: a scan of at least this many files is planned without their footers. Its
/// tasks prune them, and its statistics are estimated from a sample.
pub struct DefersFooters {
    pub file_count_min: usize,
}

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
        for (file, layout) in with_distinct_layouts(files.iter().copied()) {
            let columns = projection.iter().filter_map(|idx| self.dataset.columns.get(*idx));
            check_supported(layout, &file.source.name, columns)?;
        }
        let files = limit.map_or(Ok(files), |limit| files_for_limit(files, limit))?;
        if self.has_derived_columns(files, projection) {
            return self.derived_scan(state, files, projection, limit, task_count).map(Some);
        }
        let stored = self.stored_columns(projection, pruner);
        let schema = TableSchema::builder(Arc::new(Schema::new(self.fields_at(&stored))))
            .with_table_partition_cols(self.file_constants())
            .with_virtual_columns(Vec::from_iter(self.row_number_name().map(row_number_field)))
            .build();
        let readers = self.parquet_readers(state);
        let deferral = state.config().get_extension::<DefersFooters>();
        if deferral.is_some_and(|it| files.len() >= it.file_count_min) {
            let planned = files.iter().map(|file| {
                let plan = FilePlan { has_unchecked_bounds: true, ..self.plan_of(file)? };
                Ok(self.plan_file(file, plan).with_extension(Arc::clone(&readers)))
            });
            let groups = distribute_files(planned.collect::<Result<_>>()?, task_count);
            let statistics = Some(self.sample_statistics(files, &stored));
            let source = Arc::new(parquet_source(schema, readers));
            let scan = self.build_scan(source, groups, projection, limit, statistics)?;
            return canonicalize_nan(scan).map(Some);
        }
        let described = match limit {
            Some(_) => Vec::new(),
            None => self.described_columns(&stored, files.len(), pruner),
        };
        let cache = self.usable_column_cache(files).filter(|_| limit.is_none());
        let bundler = cache.is_none().then(|| Bundler::new(self, state));
        let fields = self.fields_at(&described);
        let parts = self.parquet_parts(files, &fields, pruner, bundler)?;
        if parts.is_empty() {
            return Ok(None);
        }
        let table = Arc::clone(schema.table_schema());
        let widen = |known: &Statistics| self.widen_statistics(known, &described, &stored);
        let has_room = parts.len() * table.fields().len() <= PLANNED_STATISTICS_MAX;
        let planned = parts.iter().map(|part| {
            self.plan_part(part, has_room.then(|| Arc::new(widen(&part.statistics))), &readers)
        });
        let groups = distribute_files(planned.collect::<Result<_>>()?, task_count);
        let (groups, statistics) = if has_room {
            datafusion_datasource::compute_all_files_statistics(groups, table, true, false)?
        } else {
            let all = parts.iter().map(|part| part.statistics.as_ref());
            (groups, widen(&Statistics::try_merge_iter(all, &self.described_schema(&fields))?))
        };
        // The scan drops further row groups of the files that remain.
        let is_exact = pruner.is_none() || has_room && parts.iter().all(|it| it.files.len() == 1);
        let statistics = Some(if is_exact { statistics } else { statistics.to_inexact() });
        let columns = schema.file_schema().fields();
        let scan = match cache.and_then(|cache| self.cached_row_groups(cache, &parts, columns)) {
            Some(row_groups) => {
                let groups = distribute_files(row_groups, task_count);
                let wanted = stored.iter().map(|idx| self.dataset.columns[*idx].clone());
                let wanted = wanted.map(Wanted::Column).collect();
                let source = self.row_source(schema, wanted, InputFormat::Parquet.reader().label());
                self.build_scan(Arc::new(source), groups, projection, limit, statistics)?
            }
            None => {
                let source = Arc::new(parquet_source(schema, readers));
                self.build_scan(source, groups, projection, limit, statistics)?
            }
        };
        canonicalize_nan(scan).map(Some)
    }

    /// The columns of the files that a scan refers to, in ascending order.
    fn stored_columns(&self, projection: &[usize], pruner: Option<&FilePruner>) -> Vec<usize> {
        let columns = &self.dataset.columns;
        // Whether a name matches in another case depends on the other names of the table.
        if columns.iter().any(|column| !column.is_found_by_name()) {
            return (0..columns.len()).collect();
        }
        let filtered = pruner.into_iter().flat_map(FilePruner::columns);
        let used = BTreeSet::from_iter(projection.iter().copied().chain(filtered));
        used.range(..columns.len()).copied().collect()
    }

    fn plan_part(
        &self,
        ParquetPart { files, survivors, .. }: &ParquetPart<'_>,
        statistics: Option<Arc<Statistics>>,
        readers: &Arc<ParquetReaderFactory>,
    ) -> Result<PartitionedFile> {
        let [file] = files[..] else {
            return Ok(PartitionedFile {
                statistics,
                ..self.bundle(files, Some(Arc::clone(readers)))
            });
        };
        let plan = FilePlan {
            statistics: statistics.clone(),
            skipped_ranges: survivors.as_ref().map(Survivors::skipped).unwrap_or_default(),
            ..self.plan_of(file)?
        };
        let planned = self.plan_file(file, plan).with_extension(Arc::clone(readers));
        let Some(survivors) = survivors else {
            return Ok(PartitionedFile { statistics, ..planned });
        };
        let statistics = statistics.map(|whole| Arc::new(survivors.statistics(&whole)));
        Ok(PartitionedFile { range: Some(survivors.range.clone()), statistics, ..planned })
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
