//! Workaround: a recursive CTE fails if a column is NOT NULL only in the logical plan.
//!
//! In DataFusion 55 the operators of some expressions, such as `row_number()`, declare a nullable
//! column where the logical plan does not, and the recursion rejects it. The rule makes all columns
//! of a recursive CTE nullable. It runs last, because other rules recompute the schema.

use std::sync::Arc;

use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::LogicalPlan;
use datafusion::optimizer::optimizer::ApplyOrder;
use datafusion::optimizer::{OptimizerConfig, OptimizerRule};

/// The rule.
#[derive(Debug)]
pub(crate) struct RecursiveNullability;

impl OptimizerRule for RecursiveNullability {
    fn name(&self) -> &str {
        "recursive_nullability"
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        Some(ApplyOrder::BottomUp)
    }

    fn rewrite(
        &self,
        plan: LogicalPlan,
        _: &dyn OptimizerConfig,
    ) -> Result<Transformed<LogicalPlan>> {
        let LogicalPlan::RecursiveQuery(mut query) = plan else { return Ok(Transformed::no(plan)) };
        let fields = query.schema.iter().map(|(table, field)| {
            (table.cloned(), Arc::new(field.as_ref().clone().with_nullable(true)))
        });
        let schema =
            DFSchema::new_with_metadata(fields.collect(), query.schema.metadata().clone())?;
        query.schema = Arc::new(schema);
        Ok(Transformed::yes(LogicalPlan::RecursiveQuery(query)))
    }
}
