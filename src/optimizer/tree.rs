//! Plan and expression traversal helpers that the rules share.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::expr::{Cast, TryCast};
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{Expr, ExprSchemable, LogicalPlan};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::windows::{BoundedWindowAggExec, WindowAggExec};
use swath_common::traverse::{Traverse, TraverseSubqueries};
use swath_plan::inspect::{any_expr, schema_within};

pub(super) type Plan = Arc<dyn ExecutionPlan>;

/// Whether a plan computes window functions.
pub(super) fn has_windows(plan: &Plan) -> Result<bool> {
    plan.exists(|plan| Ok(plan.is::<WindowAggExec>() || plan.is::<BoundedWindowAggExec>()))
}

/// Replaces, bottom-up, each operator for which `replacement` returns a plan.
pub(super) fn replace_operators(
    plan: Arc<dyn ExecutionPlan>,
    replacement: impl Fn(&Arc<dyn ExecutionPlan>) -> Result<Option<Arc<dyn ExecutionPlan>>>,
) -> Result<Arc<dyn ExecutionPlan>> {
    plan.transform_up(|plan| {
        Ok(match replacement(&plan)? {
            Some(new) => Transformed::yes(new),
            None => Transformed::no(plan),
        })
    })
    .data()
}

/// Rewrites the expressions of one plan node bottom-up, preserving its column names.
pub(super) fn with_expressions(
    plan: LogicalPlan,
    change: impl Fn(Expr) -> Result<Transformed<Expr>>,
) -> Result<Transformed<LogicalPlan>> {
    let names = NamePreserver::new(&plan);
    let rewrite = |expr: Expr| -> Result<Transformed<Expr>> {
        let name = names.save(&expr);
        Ok(expr.transform_up(&change)?.update_data(|expr| name.restore(expr)))
    };
    map_named_expressions(plan, rewrite)
}

/// Maps the expressions of a node, and of grouping sets their keys, each of which names a column.
pub(super) fn map_named_expressions(
    plan: LogicalPlan,
    mut rewrite: impl FnMut(Expr) -> Result<Transformed<Expr>>,
) -> Result<Transformed<LogicalPlan>> {
    plan.map_expressions(|expr| match expr {
        sets @ Expr::GroupingSet(_) => sets.map_children(&mut rewrite),
        other => rewrite(other),
    })
}

pub(super) fn is_cast(expr: &Expr) -> bool {
    matches!(expr, Expr::Cast(_) | Expr::TryCast(_))
}

/// The operand and target type of a CAST or TRY_CAST.
pub(super) fn cast_parts(expr: &mut Expr) -> Option<(&mut Expr, &DataType)> {
    match expr {
        Expr::Cast(Cast { expr, field }) | Expr::TryCast(TryCast { expr, field }) => {
            Some((expr, field.data_type()))
        }
        _ => None,
    }
}

/// Rewrites the expressions of a plan and its subqueries, and recomputes the schemas of changed
/// nodes. Nodes in which no expression matches `is_wanted` are skipped, which avoids building their
/// input schema.
pub(super) fn rewrite_exprs(
    plan: LogicalPlan,
    is_wanted: fn(&Expr) -> bool,
    change: impl Fn(Expr, &DFSchema) -> Result<Transformed<Expr>>,
) -> Result<LogicalPlan> {
    plan.transform_up_deep(|plan| {
        if !any_expr(&plan, |expr| Ok(is_wanted(expr)))? {
            return Ok(Transformed::no(plan));
        }
        let schema = schema_within(&plan)?;
        let changed = with_expressions(plan, |expr| change(expr, &schema))?;
        match changed.transformed {
            true => Ok(Transformed::yes(changed.data.recompute_schema()?)),
            false => Ok(changed),
        }
    })
    .data()
}

/// Whether an expression is a binary operation whose right operand has a matching type. Rules ask
/// this first: in `a + b + c + ...`, finding the type of each left operand takes quadratic time.
pub(super) fn has_right_operand(
    expr: &Expr,
    schema: &DFSchema,
    is_match: fn(&DataType) -> bool,
) -> bool {
    matches!(expr, Expr::BinaryExpr(both) if both.right.get_type(schema).is_ok_and(|data_type| is_match(&data_type)))
}
