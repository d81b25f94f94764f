//! Workaround: corrects the schema of each table in FROM before the query over it is planned.
//!
//! Until type coercion, DataFusion gives a union the types of its first input. Operators are chosen
//! before that, so in a query over `SELECT NULL AS a UNION ALL SELECT 3`, `a / 2` would truncate.
//!
//! Its planner also adds to GROUP BY the columns that depend on the written keys, so wrong
//! functional dependencies would split groups.

use std::cell::Cell;
use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::logical_expr::planner::{
    PlannedRelation, RelationPlanner, RelationPlannerContext, RelationPlanning,
};
use datafusion::logical_expr::{Expr, LogicalPlan, Projection, Union, cast};
use datafusion::sql::sqlparser::ast::TableFactor;

use super::workarounds::functional_dependencies;

thread_local! {
    /// DataFusion's own planning of a table starts by offering it to this planner again.
    static IS_DELEGATING: Cell<bool> = const { Cell::new(false) };
}

/// Plans a table as DataFusion does, and corrects its schema.
#[derive(Debug)]
pub(crate) struct RelationSchemaPlanner;

impl RelationPlanner for RelationSchemaPlanner {
    fn plan_relation(
        &self,
        table: TableFactor,
        context: &mut dyn RelationPlannerContext,
    ) -> Result<RelationPlanning> {
        if IS_DELEGATING.replace(false) {
            return Ok(RelationPlanning::Original(Box::new(table)));
        }
        IS_DELEGATING.set(true);
        let mut plan = context.plan(table)?;
        if plan.schema().fields().iter().any(|field| field.data_type().is_null()) {
            let typed = plan.transform_up(|node| match node {
                LogicalPlan::Union(union) => type_null_columns(union).map(Transformed::yes),
                other => other.recompute_schema().map(Transformed::yes),
            });
            plan = typed?.data;
        }
        if !plan.schema().functional_dependencies().is_empty() {
            plan = functional_dependencies::recompute(plan)?.data;
        }
        Ok(RelationPlanning::Planned(Box::new(PlannedRelation::new(plan, None))))
    }
}

fn type_null_columns(Union { mut inputs, .. }: Union) -> Result<LogicalPlan> {
    let first = Arc::clone(&inputs[0]);
    let mut exprs = Vec::new();
    for (position, (table, field)) in first.schema().iter().enumerate() {
        let column = Expr::from((table, field));
        let mut types = inputs.iter().map(|input| input.schema().field(position).data_type());
        exprs.push(match types.find(|own| !own.is_null()) {
            Some(other) if field.data_type().is_null() => {
                cast(column, other.clone()).alias_qualified(table.cloned(), field.name())
            }
            _ => column,
        });
    }
    if exprs.iter().any(|expr| expr.try_as_col().is_none()) {
        inputs[0] = Arc::new(LogicalPlan::Projection(Projection::try_new(exprs, first)?));
    }
    Union::try_new_with_loose_types(inputs).map(LogicalPlan::Union)
}
