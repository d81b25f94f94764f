//! The `TableProvider` of an Iceberg table: chooses the files of a scan from the manifests alone.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::datatypes::{Fields, SchemaRef};
use datafusion::catalog::{Session, TableProvider};
use datafusion::common::stats::Precision;
use datafusion::common::{ColumnStatistics, Statistics, project_schema};
use datafusion::datasource::TableType;
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, TableProviderFilterPushDown};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::empty::EmptyExec;
use datafusion::physical_plan::union::UnionExec;
use datafusion::scalar::ScalarValue;
use swath_common::forward_scan;
use swath_common::notes::Notes;

use super::deletes::DeleteBudget;
use super::pruning::{Leaf, Pruner};
use super::{Files, IcebergTable};
use crate::provider::{DatasetTable, depends_only_on, matching_partitions};
use crate::snapshot::data_files::open_for_limit;
use crate::snapshot::table_log::VersionedTable;

/// Bounds for choosing between plans are estimated from at most about this many manifests, and of
/// their files.
const ESTIMATE_MANIFESTS_MAX: usize = 4;
const ESTIMATE_FILES_MAX: usize = 64;

/// Stops the search for deleted rows when the statement no longer waits for it.
struct CancelOnDrop(Arc<DeleteBudget>);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.cancel();
    }
}

/// About `count` evenly spaced items. The first and the last often have the extremes.
fn sample<T>(items: Vec<T>, count: usize) -> Vec<T> {
    let (len, step) = (items.len(), items.len().div_ceil(count));
    let numbered = items.into_iter().enumerate();
    numbered.filter(|(idx, _)| idx % step == 0 || idx + 1 == len).map(|(_, item)| item).collect()
}

impl IcebergTable {
    fn depends_only_on(&self, filter: &Expr, columns: &[usize]) -> bool {
        depends_only_on(filter, |name| columns.iter().any(|idx| self.0.columns[*idx].name == name))
    }

    /// Keeps the files for whose identity partitions the filters hold.
    fn prune_partitions(
        &self,
        state: &dyn Session,
        filters: &[Expr],
        files: &mut Files,
    ) -> Result<()> {
        for spec_id in BTreeSet::from_iter(files.iter().map(|file| file.spec_id)) {
            let columns = self.partition_columns(spec_id);
            let mut deciding =
                filters.iter().filter(|it| self.depends_only_on(it, &columns)).peekable();
            if deciding.peek().is_none() {
                continue;
            }
            let of_spec = files.iter().filter(|file| file.spec_id == spec_id);
            let values = of_spec.map(|file| self.find_constants(file, &columns));
            let values = values.collect::<swath_common::error::Result<Vec<_>>>()?;
            let fields = columns.iter().map(|idx| self.0.opener.schema.field(*idx).clone());
            // Its notes suggest partitions, of which it sees only some.
            let notes = Notes::default();
            let matches =
                matching_partitions(state, Fields::from_iter(fields), &values, deciding, &notes)?;
            let mut matches = matches.into_iter();
            files.retain(|file| file.spec_id != spec_id || matches.next().unwrap_or(true));
        }
        Ok(())
    }

    fn estimate_statistics(&self) -> Statistics {
        let (schema, manifests) = (&self.0.opener.schema, &self.0.manifests);
        let of_data =
            Vec::from_iter((0..manifests.len()).filter(|idx| !manifests[*idx].has_deletes));
        // The scan reports a manifest that cannot be read.
        let (files, _) =
            self.read_manifests(&sample(of_data, ESTIMATE_MANIFESTS_MAX)).unwrap_or_default();
        let sampled_rows =
            || files.iter().fold(0_u64, |sum, file| sum.saturating_add(file.row_count));
        let row_count = self.sum_listed(|manifest| manifest.row_count).unwrap_or_else(sampled_rows);
        let (files, mut statistics) =
            (sample(files, ESTIMATE_FILES_MAX), Statistics::new_unknown(schema));
        for (idx, column) in self.0.columns.iter().enumerate() {
            let Some(leaf) = Leaf::new(column, schema.field(idx).data_type(), false) else {
                continue;
            };
            let bounds = files.iter().map(|file| leaf.to_scalars(&self.file_bounds(file, &leaf)));
            let (mins, maxes): (Vec<_>, Vec<_>) = bounds.map(|[min, max]| (min, max)).unzip();
            let extreme = |values: Vec<Option<ScalarValue>>, is_min: bool| {
                let found = values
                    .into_iter()
                    .flatten()
                    .reduce(|a, b| if (a < b) == is_min { a } else { b });
                found.map_or(Precision::Absent, Precision::Inexact)
            };
            statistics.column_statistics[idx] = ColumnStatistics {
                min_value: extreme(mins, true),
                max_value: extreme(maxes, false),
                ..ColumnStatistics::new_unknown()
            };
        }
        Statistics {
            num_rows: Precision::Inexact(usize::try_from(row_count).unwrap_or(usize::MAX)),
            ..statistics
        }
    }

    async fn plan_scan(
        &self,
        state: &dyn Session,
        projection: Option<&Vec<usize>>,
        filters: &[Expr],
        limit: Option<usize>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let (opener, pruner) = (&self.0.opener, Pruner::new(self, state, filters)?);
        opener.use_columns(projection, filters);
        let (table, manifests) = (self.clone(), pruner.prune_manifests());
        let (mut data, deletes) =
            opener.run_blocking(move || table.read_manifests(&manifests)).await?;
        pruner.prune_files(&mut data);
        self.prune_partitions(state, filters, &mut data)?;
        let (common, mut filters) = (self.common_partition_columns(), filters.to_vec());
        filters.retain(|filter| !self.depends_only_on(filter, &common));
        let (table, row_limit) = (self.clone(), limit.filter(|_| filters.is_empty()));
        let budget = Arc::new(DeleteBudget::new(&state.runtime_env().memory_pool));
        let _cancel = CancelOnDrop(Arc::clone(&budget));
        let open = move || {
            let open_first = |count: usize| table.open_datasets(&data[..count], &deletes, &budget);
            open_for_limit(data.iter().map(|file| file.row_count), row_limit, open_first)
        };
        let mut scans = Vec::new();
        for dataset in opener.run_blocking(open).await? {
            let projection = opener.project(&dataset, projection)?;
            let table =
                DatasetTable::new(Arc::new(dataset)).with_parquet_file_count(self.file_totals().0);
            scans.push(table.scan(state, Some(&projection), &filters, limit).await?);
        }
        match scans.len() {
            0 => Ok(Arc::new(EmptyExec::new(project_schema(&opener.schema, projection)?))),
            1 => Ok(scans.remove(0)),
            _ => UnionExec::try_new(scans),
        }
    }
}

impl TableProvider for IcebergTable {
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
        let common = self.common_partition_columns();
        let support = |filter: &&Expr| match self.depends_only_on(filter, &common) {
            true => TableProviderFilterPushDown::Exact,
            false => TableProviderFilterPushDown::Inexact,
        };
        Ok(filters.iter().map(support).collect())
    }

    fn statistics(&self) -> Option<Statistics> {
        Some(self.0.statistics.get_or_init(|| self.estimate_statistics()).clone())
    }

    forward_scan!(IcebergTable);
}
