//! Makes a query read the small tables of its catalog from their
//! [decoded rows](crate::catalog::decoded_tables).

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::catalog::{MemTable, TableProvider};
use datafusion::common::TableReference;
use datafusion::common::tree_node::Transformed;
use datafusion::datasource::{provider_as_source, source_as_provider};
use datafusion::logical_expr::{LogicalPlan, TableScan};
use swath_common::error::Result;
use swath_common::relabel::relabel;
use swath_common::traverse::TraverseSubqueries;
use swath_dataset::Dataset;
use swath_dataset::provider::{DatasetTable, file_bytes};
use swath_plan::cte_marker::Marker;
use swath_plan::inspect::any_node;

use super::Planner;
use crate::catalog::decoded_tables::{DecodedTables, Rows, Use, Version};
use crate::runtime::direct;

/// A larger table gains more from pruning its files than from the shortcuts.
const FILES_LEN_MAX_BYTES: u64 = 2 << 20;
/// The rows times the columns, which bound the memory that a table of short values takes.
const VALUES_MAX: u64 = 2_000_000;
/// The decoded rows of all tables of a catalog take no more than this.
const KEPT_MAX_BYTES: usize = 64 << 20;
/// They take no more than this part of the memory limit either.
const MEMORY_DIVISOR: usize = 32;

impl Planner<'_> {
    /// For the bound plan of a query whose result goes to its caller.
    pub(crate) async fn use_decoded_tables(&self, plan: LogicalPlan) -> Result<LogicalPlan> {
        let Some(snapshot) = self.catalog.snapshot() else { return Ok(plan) };
        let mut stored: Vec<(TableReference, Arc<dyn TableProvider>)> = Vec::new();
        let mut has_shared_cte = false;
        any_node(&plan, |node| {
            if let LogicalPlan::TableScan(scan) = node
                && let Some(table) = self.as_stored(scan)
                && !stored.iter().any(|(_, known)| Arc::ptr_eq(known, &table))
            {
                stored.push((scan.table_name.clone(), table));
            }
            has_shared_cte |= Marker::from_plan(node).is_some();
            Ok(has_shared_cte && !stored.is_empty())
        })?;
        if has_shared_cte && !stored.is_empty() {
            // Replacing its scans would copy it for each reference.
            return direct::abandon().map(|()| plan);
        }
        let mut replacements = Vec::new();
        for (name, table) in stored {
            match self.find_rows(name, &table, &snapshot.catalog.decoded).await? {
                Some(rows) => replacements.push((table, provider_as_source(rows))),
                None => direct::abandon()?,
            }
        }
        if replacements.is_empty() {
            return Ok(plan);
        }
        let replace = |node: LogicalPlan| {
            let LogicalPlan::TableScan(scan) = node else { return Ok(Transformed::no(node)) };
            let table = self.as_stored(&scan);
            let found =
                table.and_then(|it| replacements.iter().find(|(old, _)| Arc::ptr_eq(old, &it)));
            let source = Arc::clone(found.map_or(&scan.source, |(_, rows)| rows));
            Ok(Transformed::yes(LogicalPlan::TableScan(TableScan { source, ..scan })))
        };
        Ok(plan.transform_up_deep(replace)?.data)
    }

    async fn find_rows(
        &self,
        name: TableReference,
        table: &Arc<dyn TableProvider>,
        decoded: &DecodedTables,
    ) -> Result<Option<Arc<MemTable>>> {
        let settings = self.executor.runtime.settings();
        // Rows in memory may get another plan, and so another order.
        let is_wanted = settings.column_cache
            && settings.small_plan_bytes > 0
            && !(settings.repeatable || settings.reuse || settings.low_memory)
            && settings.max_scan_bytes.is_none()
            && self.may_rewrite_inputs();
        let is_small = file_bytes(table.as_ref()).is_some_and(|len| len <= FILES_LEN_MAX_BYTES);
        if !is_wanted || !is_small {
            return Ok(None);
        }
        let dataset = table.downcast_ref::<DatasetTable>().expect("a stored table").dataset();
        let files = dataset.files.iter().map(|file| file.source.name.clone());
        let version = Version { table: name, files: files.collect(), schema: table.schema() };
        match decoded.begin_use(&version) {
            Use::ReadFiles => Ok(None),
            Use::ReadRows(rows) => Ok(Some(rows.table)),
            Use::Decode => {
                direct::abandon()?;
                // The query may not need the column or the memory for which this fails.
                let rows = self.decode(table, dataset).await.unwrap_or(None);
                let share_bytes = self.executor.runtime.memory_limit_bytes() / MEMORY_DIVISOR;
                decoded.keep(&version, rows.as_ref(), share_bytes.min(KEPT_MAX_BYTES));
                Ok(rows.map(|rows| rows.table))
            }
        }
    }

    /// All rows of a table, unless it has too many values.
    async fn decode(
        &self,
        table: &Arc<dyn TableProvider>,
        dataset: &Dataset,
    ) -> Result<Option<Rows>> {
        let schema = table.schema();
        if dataset.parquet_row_count()?.saturating_mul(schema.fields().len() as u64) > VALUES_MAX {
            return Ok(None);
        }
        let _paused = self.executor.timer.pause();
        let reader = self.detached();
        let batches =
            reader.executor.collect(reader.plan_full_scan(Arc::clone(table)).await?).await?;
        let batches = batches.iter().flatten().map(|batch| relabel(batch, &schema));
        let batches = batches.collect::<Result<Vec<_>, _>>()?;
        let len_bytes = batches.iter().map(RecordBatch::get_array_memory_size).sum();
        Ok(Some(Rows { table: Arc::new(MemTable::try_new(schema, vec![batches])?), len_bytes }))
    }

    /// The provider of a scan of a catalog table that has data files.
    fn as_stored(&self, scan: &TableScan) -> Option<Arc<dyn TableProvider>> {
        let table = source_as_provider(&scan.source).ok()?;
        (table.is::<DatasetTable>() && self.catalog.is_stored(&scan.table_name)).then_some(table)
    }
}
