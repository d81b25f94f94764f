//! The `TableProvider` of a Delta Lake table: chooses the files of a scan from the log alone.

use std::sync::Arc;

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::catalog::{Session, TableProvider};
use datafusion::common::stats::Precision;
use datafusion::common::{ColumnStatistics, Statistics};
use datafusion::datasource::TableType;
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, TableProviderFilterPushDown};
use datafusion::physical_plan::ExecutionPlan;
use swath_common::forward_scan;
use swath_storage::delta::DataFile;

use super::statistics::file_statistics;
use super::{DeltaTable, FooterStore};
use crate::Dataset;
use crate::provider::pruning::FilePruner;
use crate::provider::{DatasetTable, depends_only_on, matching_partitions};
use crate::snapshot::data_files::open_for_limit;

/// The estimated size of a value, for files without a row count.
const VALUE_LEN_BYTES: u64 = 4;
/// Bounds for choosing between plans are estimated from at most about this many files.
const ESTIMATE_FILES_MAX: usize = 64;

impl DeltaTable {
    fn is_partition_filter(&self, filter: &Expr) -> bool {
        let fields = self.partition_fields();
        depends_only_on(filter, |name| fields.iter().any(|field| field.name() == name))
    }

    /// The positions of the files that may have matching rows.
    pub(crate) fn prune(&self, state: &dyn Session, filters: &[Expr]) -> Result<Vec<usize>> {
        let table = self.0.as_ref();
        let (on_partitions, on_rows): (Vec<Expr>, Vec<Expr>) =
            filters.iter().cloned().partition(|filter| self.is_partition_filter(filter));
        let mut positions: Vec<usize> = (0..table.files.len()).collect();
        if let Some(is_scanned) = &self.1 {
            positions.retain(|idx| is_scanned[*idx]);
        }
        if !on_partitions.is_empty() {
            let values: Vec<_> =
                table.files.iter().map(|file| file.partition_values.clone()).collect();
            let (fields, filters) = (self.partition_fields().into(), on_partitions.iter());
            let matches =
                matching_partitions(state, fields, &values, filters, &table.opener.notes)?;
            positions.retain(|idx| matches[*idx]);
        }
        let Some(pruner) =
            FilePruner::from_filters(state, &on_rows, &table.opener.schema, Default::default())?
        else {
            return Ok(positions);
        };
        let is_filtered = |idx: &usize| {
            let name = &table.version.columns[*idx].name;
            on_rows
                .iter()
                .any(|filter| filter.column_refs().iter().any(|column| column.name == *name))
        };
        let wanted: Vec<usize> = (0..table.version.columns.len()).filter(is_filtered).collect();
        let statistics = self.logged_statistics(&positions, &wanted);
        let mut survives = pruner
            .surviving_files(statistics.into_iter().map(Arc::new).collect(), pruner.schema())
            .into_iter();
        positions.retain(|_| survives.next().unwrap_or(true));
        Ok(positions)
    }

    /// The statistics of some files over the columns of the table.
    pub(super) fn logged_statistics(
        &self,
        positions: &[usize],
        wanted: &[usize],
    ) -> Vec<Statistics> {
        let table = self.0.as_ref();
        let files: Vec<&DataFile> = positions.iter().map(|idx| &table.files[*idx]).collect();
        let mut all = file_statistics(&files, &table.version.columns, wanted);
        for (statistics, file) in all.iter_mut().zip(files) {
            let columns = &mut statistics.column_statistics;
            columns.resize(table.opener.schema.fields().len(), ColumnStatistics::new_unknown());
            for (idx, value) in table.version.partition_columns.iter().zip(&file.partition_values) {
                columns[*idx] = ColumnStatistics::new_unknown();
                if !value.is_null() {
                    columns[*idx].min_value = Precision::Exact(value.clone());
                    columns[*idx].max_value = Precision::Exact(value.clone());
                }
            }
        }
        all
    }

    fn estimate_statistics(&self) -> Statistics {
        let table = self.0.as_ref();
        let row_len = VALUE_LEN_BYTES * table.opener.schema.fields().len().max(1) as u64;
        let row_count = table.files.iter().fold(0_u64, |sum, file| {
            sum.saturating_add(live_row_count(file).unwrap_or(file.len_bytes / row_len))
        });
        // Files are in the order of their writes, so the first and last often have the extremes.
        let (count, step) = (table.files.len(), table.files.len().div_ceil(ESTIMATE_FILES_MAX));
        let sample: Vec<usize> =
            (0..count).filter(|idx| idx % step == 0 || idx + 1 == count).collect();
        let all: Vec<usize> = (0..table.version.columns.len()).collect();
        let merged = Statistics::try_merge_iter(
            &self.logged_statistics(&sample, &all),
            &table.opener.schema,
        );
        Statistics {
            num_rows: Precision::Inexact(usize::try_from(row_count).unwrap_or(usize::MAX)),
            ..merged.map_or_else(
                |_| Statistics::new_unknown(&table.opener.schema),
                Statistics::to_inexact,
            )
        }
    }

    /// Runs [`Self::open_for_scan`] on a thread that may block.
    pub(crate) async fn open_untimed(
        &self,
        state: &dyn Session,
        positions: Vec<usize>,
        limit: Option<usize>,
    ) -> swath_common::error::Result<Dataset> {
        let (table, footers) = (self.clone(), state.config().get_extension::<FooterStore>());
        let open = move || {
            table
                .open_for_scan(&positions, limit, footers.as_deref())
                .map_err(|error| table.retry_if_latest(error))
        };
        self.0.opener.run_blocking(open).await
    }

    /// Opens the files at `positions`, or only the first ones if these have `limit` rows.
    fn open_for_scan(
        &self,
        positions: &[usize],
        limit: Option<usize>,
        footers: Option<&FooterStore>,
    ) -> swath_common::error::Result<Dataset> {
        let row_counts =
            positions.iter().map(|idx| live_row_count(&self.0.files[*idx]).unwrap_or(1));
        let open =
            |count: usize| self.open_files(&positions[..count], footers).map(|dataset| [dataset]);
        open_for_limit(row_counts, limit, open).map(|[dataset]| dataset)
    }
}

fn live_row_count(file: &DataFile) -> Option<u64> {
    file.stored_row_count?.checked_sub(file.deleted_row_count)
}

impl TableProvider for DeltaTable {
    fn schema(&self) -> SchemaRef {
        Arc::clone(&self.0.opener.schema)
    }

    fn table_type(&self) -> TableType {
        TableType::Base
    }

    fn supports_filters_pushdown(
        &self,
        filters: &[&Expr],
    ) -> Result<Vec<TableProviderFilterPushDown>> {
        let support = |filter: &&Expr| match self.is_partition_filter(filter) {
            true => TableProviderFilterPushDown::Exact,
            false => TableProviderFilterPushDown::Inexact,
        };
        Ok(filters.iter().map(support).collect())
    }

    fn statistics(&self) -> Option<Statistics> {
        Some(self.0.statistics.get_or_init(|| self.estimate_statistics()).clone())
    }

    forward_scan!(DeltaTable);
}

impl DeltaTable {
    async fn plan_scan(
        &self,
        state: &dyn Session,
        projection: Option<&Vec<usize>>,
        filters: &[Expr],
        limit: Option<usize>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        self.0.opener.use_columns(projection, filters);
        let positions = self.prune(state, filters)?;
        let mut filters = filters.to_vec();
        filters.retain(|filter| !self.is_partition_filter(filter));
        let row_limit = limit.filter(|_| filters.is_empty());
        let dataset = self.open_untimed(state, positions, row_limit).await?;
        let projection = self.0.opener.project(&dataset, projection)?;
        DatasetTable::new(Arc::new(dataset))
            .with_parquet_file_count(self.0.files.len())
            .scan(state, Some(&projection), &filters, limit)
            .await
    }
}
