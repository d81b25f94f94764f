//! A shared subplan as a table, which logical plans scan. Its columns are `c0`, `c1` and so on.
//!
//! The table of a CTE gets its physical plan late, once its scans have shown which columns and rows
//! they need.

use std::sync::{Arc, OnceLock};

use datafusion::arrow::datatypes::{Schema, SchemaRef};
use datafusion::catalog::{Session, TableProvider};
use datafusion::common::stats::Precision;
use datafusion::common::{Result, Statistics, internal_datafusion_err};
use datafusion::logical_expr::{Expr, TableProviderFilterPushDown, TableType};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_plan::projection::ProjectionExec;
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties};
use swath_common::forward_scan;
use swath_common::units::HIDDEN;

use super::SharedSubplanExec;

/// A session extension: as many tasks read a shared table as have computed it, and the physical
/// optimizer knows its size.
pub struct PartitionsSharedRows;

/// The table.
#[derive(Debug)]
pub struct SharedTable {
    schema: SchemaRef,
    estimate: Option<Statistics>,
    /// It has the columns that any scan reads.
    plan: OnceLock<SharedSubplanExec>,
}

impl SharedTable {
    /// Makes a table of a plan, the `id`th of its statement.
    pub fn new(id: usize, inner: Arc<dyn ExecutionPlan>, estimate: Option<Statistics>) -> Self {
        let schema = numbered_schema(&inner.schema());
        let plan = SharedSubplanExec::new(id, inner, Arc::clone(&schema)).into();
        SharedTable { schema, estimate, plan }
    }

    /// A table that needs [`SharedTable::set_plan`] before its scans are planned.
    pub fn unplanned(schema: &Schema, estimate: Option<Statistics>) -> Self {
        // A physical plan may consider a column nullable that its logical plan does not.
        let fields = schema.fields().iter().map(|field| field.as_ref().clone().with_nullable(true));
        let schema = numbered_schema(&Schema::new(fields.collect::<Vec<_>>()));
        SharedTable { schema, estimate, plan: OnceLock::new() }
    }

    /// Sets the plan that computes the columns at the given positions.
    pub fn set_plan(
        &self,
        id: usize,
        inner: Arc<dyn ExecutionPlan>,
        columns: &[usize],
    ) -> Result<()> {
        let plan = SharedSubplanExec::new(id, inner, Arc::new(self.schema.project(columns)?));
        self.plan.set(plan).map_err(|_| internal_datafusion_err!("a CTE was planned twice"))
    }

    /// Replaces the estimate once the plan has run.
    pub fn set_row_count(&mut self, count: usize) {
        let unknown = Statistics::new_unknown(&self.schema);
        self.estimate = Some(unknown.with_num_rows(Precision::Inexact(count.max(1))));
    }

    /// The estimated size of its values, or the largest number if that is unknown.
    pub fn estimated_len_bytes(&self) -> u64 {
        let row_count = self.estimate.as_ref().and_then(|it| it.num_rows.get_value());
        let row_len = self.schema.fields().len() * size_of::<u64>();
        row_count.map_or(u64::MAX, |count| count.saturating_mul(row_len) as u64)
    }

    async fn plan_scan(
        &self,
        state: &dyn Session,
        projection: Option<&Vec<usize>>,
        _filters: &[Expr],
        _limit: Option<usize>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let plan = self.plan.get().ok_or_else(|| internal_datafusion_err!("a CTE has no plan"))?;
        let plan = Arc::new(match state.config().get_extension::<PartitionsSharedRows>() {
            Some(_) => {
                let computed = plan.inner.output_partitioning().partition_count();
                let count = computed.min(state.config().target_partitions()).max(1);
                let rows = self.estimate.as_ref().and_then(|it| it.num_rows.get_value());
                SharedSubplanExec { row_estimate: rows.copied(), ..plan.new_consumer(count) }
            }
            None => plan.new_consumer(1),
        });
        let Some(projection) = projection else { return Ok(plan) };
        let schema = plan.schema();
        let columns = projection.iter().map(|idx| {
            let name = column_name(*idx);
            Ok((Arc::new(Column::new_with_schema(&name, &schema)?) as Arc<dyn PhysicalExpr>, name))
        });
        Ok(Arc::new(ProjectionExec::try_new(columns.collect::<Result<Vec<_>>>()?, plan)?))
    }
}

impl TableProvider for SharedTable {
    fn schema(&self) -> SchemaRef {
        Arc::clone(&self.schema)
    }

    fn table_type(&self) -> TableType {
        TableType::Temporary
    }

    fn statistics(&self) -> Option<Statistics> {
        self.estimate.clone()
    }

    /// Scans only record their filters.
    fn supports_filters_pushdown(
        &self,
        filters: &[&Expr],
    ) -> Result<Vec<TableProviderFilterPushDown>> {
        Ok(vec![TableProviderFilterPushDown::Inexact; filters.len()])
    }

    forward_scan!(SharedTable);
}

pub fn column_name(position: usize) -> String {
    format!("{HIDDEN}column{position}")
}

/// The same columns, named by [`column_name`].
pub fn numbered_schema(schema: &Schema) -> SchemaRef {
    let fields = schema.fields().iter().enumerate();
    let fields = fields.map(|(idx, field)| field.as_ref().clone().with_name(column_name(idx)));
    Arc::new(Schema::new(fields.collect::<Vec<_>>()))
}
