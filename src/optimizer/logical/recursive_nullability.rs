//! Makes all columns of a recursive CTE nullable.
//!
//! Its schema is derived before rules rewrite its terms. If a column of a term is nullable after
//! that, as with a cast of `row_number()`, the operator would reject it. The rule runs last,
//! because other rules recompute the schema.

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
