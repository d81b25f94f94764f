//! Runs subplans while their statement is planned, and decides which are cheap enough for that.
//!
//! A subplan becomes a shared table, so the statement uses the very rows by which it was pruned. If
//! the statement is planned again for more files, the subplan runs again. It must therefore not be
//! volatile, or read a stream or a table of an unknown kind.

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::compute::concat_batches;
use datafusion::catalog::{MemTable, TableProvider};
use datafusion::datasource::source_as_provider;
use datafusion::execution::SessionState;
use datafusion::functions_table::generate_series::GenerateSeriesTable;
use datafusion::logical_expr::{LogicalPlan, TableScan};
use datafusion::physical_plan::ExecutionPlan;
use futures::TryStreamExt;
use swath_common::error::Result;
use swath_dataset::provider::{DatasetTable, file_bytes, file_count};
use swath_exec::shared_subplan::SharedTable;
use swath_optimizer::logical::common_subplan::replace_with_table;
use swath_optimizer::synthetic_scan::ScanId;
use swath_plan::inspect::any_node;
use swath_plan::repeatable::varies_by_mention;

use super::Pruner;
use super::keys::ScanKey;
use crate::planner::needs::{Need, Planning, Unplanned};
use crate::planner::physical::order_shared_plan;

/// A subplan with more rows prunes nothing.
pub(super) const ROWS_MAX: usize = 10_000;
/// A subplan may read this much, or else a quarter of what the pruned scan would read.
const SMALL_LEN_MAX_BYTES: u64 = 8 * 1024 * 1024;

/// What a plan reads.
#[derive(Clone, Copy, Default)]
pub(super) struct InputSize {
    file_count: usize,
    len_bytes: u64,
}

/// The shared subplans of a statement.
#[derive(Default)]
pub(in crate::planner) struct SharedPlans {
    /// The number of the last one.
    pub(in crate::planner) count: usize,
    /// Those that may run during planning.
    sizes: Vec<(Arc<SharedTable>, InputSize)>,
}

impl SharedPlans {
    /// Records the optimized plan of a shared CTE.
    pub(in crate::planner) fn add_cte(
        &mut self,
        table: &Arc<SharedTable>,
        plan: &LogicalPlan,
        state: &SessionState,
    ) {
        let size = self.measure(plan, state);
        self.sizes.extend(size.map(|size| (Arc::clone(table), size)));
    }

    /// `None` if a plan must not run during planning, or if its inputs do not bound its cost.
    pub(super) fn measure(&self, plan: &LogicalPlan, state: &SessionState) -> Option<InputSize> {
        let mut total = InputSize::default();
        let has_obstacle = any_node(plan, |node| {
            Ok(match node {
                _ if node.contains_outer_reference() => true,
                LogicalPlan::TableScan(scan) => {
                    let Some(size) = self.measure_scan(scan, state) else { return Ok(true) };
                    total.file_count = total.file_count.saturating_add(size.file_count);
                    total.len_bytes = total.len_bytes.saturating_add(size.len_bytes);
                    false
                }
                LogicalPlan::Join(join) => join.on.is_empty(),
                _ => matches!(node, LogicalPlan::RecursiveQuery(_) | LogicalPlan::Extension(_)),
            })
        });
        (!has_obstacle.ok()? && !varies_by_mention(plan)).then_some(total)
    }

    fn measure_scan(&self, scan: &TableScan, state: &SessionState) -> Option<InputSize> {
        let provider = source_as_provider(&scan.source).ok()?;
        let (file_count, len_bytes) = if let Some(table) = provider.downcast_ref::<DatasetTable>() {
            table.estimate_scan(state, &scan.filters)?
        } else if let Some(table) = provider.downcast_ref::<SharedTable>() {
            let found = self.sizes.iter().find(|(known, _)| std::ptr::eq(known.as_ref(), table));
            return Some(found?.1);
        } else if let Some(table) = provider.downcast_ref::<MemTable>() {
            let mut row_count = 0;
            for partition in &table.batches {
                let batches = partition.try_read().ok()?;
                row_count += batches.iter().map(RecordBatch::num_rows).sum::<usize>();
            }
            (0, (row_count * scan.projected_schema.fields().len() * size_of::<u64>()) as u64)
        } else if let Some(series) = provider.downcast_ref::<GenerateSeriesTable>() {
            let generator = series.as_generator(ROWS_MAX + 1).ok()?;
            let first = generator.write().generate_next_batch().ok()?;
            first.is_none_or(|batch| batch.num_rows() <= ROWS_MAX).then_some((0, 0))?
        } else {
            (file_count(provider.as_ref())?, file_bytes(provider.as_ref())?)
        };
        Some(InputSize { file_count, len_bytes })
    }
}

/// A subplan that has run.
pub(super) struct Evaluated {
    /// A scan of its rows, to take its place. If the subplan has failed, the scan fails too.
    pub(super) scan: LogicalPlan,
    /// `None` if it has failed.
    pub(super) row_count: Option<usize>,
    /// `None` also if there are too many.
    pub(super) rows: Option<RecordBatch>,
}

impl Pruner<'_> {
    /// Whether a subplan may run now, and reads much less than one of the scans that it may prune.
    pub(super) fn is_worth_running(&self, plan: &LogicalPlan, keys: &[ScanKey<'_>]) -> bool {
        keys.iter().any(|key| {
            let sizes = self.shared.measure(plan, self.state);
            sizes.zip(self.shared.measure_scan(key.scan, self.state)).is_some_and(|(own, scan)| {
                own.file_count <= scan.file_count / 2
                    && own.len_bytes <= SMALL_LEN_MAX_BYTES.max(scan.len_bytes / 4)
            })
        })
    }

    pub(super) async fn evaluate(&mut self, plan: &LogicalPlan) -> Planning<Evaluated> {
        let mut state = self.state.clone();
        let planned = self.passes.plan(&mut state, plan.clone(), &mut self.shared.count);
        let physical = Box::pin(planned).await?;
        if self.executor.files.has_requests() {
            return Err(Unplanned::Needs(Need::RequestedFiles));
        }
        self.shared.count += 1;
        let number = self.shared.count;
        let mut table = SharedTable::new(number, order_shared_plan(physical, self.state)?, None);
        let all_rows = table.scan(self.state, None, &[], None).await?;
        // The statement reports an error only if it needs the rows.
        let (row_count, rows) = self.read_rows(all_rows).await.ok().unzip();
        table.set_row_count(row_count.unwrap_or(0));
        let table = Arc::new(table);
        self.shared.sizes.push((Arc::clone(&table), InputSize::default()));
        let id = |_| ScanId::PruningInput(number);
        let scan = replace_with_table(plan.clone(), plan, id, table)?;
        Ok(Evaluated { scan, row_count, rows: rows.flatten() })
    }

    /// Counts the rows of a plan, and returns them if they are few.
    async fn read_rows(
        &self,
        plan: Arc<dyn ExecutionPlan>,
    ) -> Result<(usize, Option<RecordBatch>)> {
        let schema = plan.schema();
        let mut stream = self.executor.stream_rows(plan).await?;
        let _paused = self.executor.timer.pause();
        let (mut count, mut batches) = (0, Vec::new());
        while let Some(batch) = stream.try_next().await? {
            count += batch.num_rows();
            batches.extend((count <= ROWS_MAX).then_some(batch));
        }
        Ok((count, concat_batches(&schema, &batches).ok().filter(|_| count <= ROWS_MAX)))
    }
}
