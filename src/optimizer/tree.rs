//! Plan and expression traversal helpers that the rules share.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::common::{DFSchema, DFSchemaRef, Result};
use datafusion::logical_expr::expr::{Cast, TryCast};
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{Expr, ExprSchemable, LogicalPlan, Operator};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::windows::{BoundedWindowAggExec, WindowAggExec};

use crate::common::traverse::{Traverse, TraverseSubqueries};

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

/// Whether an operator is a comparison.
pub(crate) fn compares(op: Operator) -> bool {
    use Operator::{Eq, Gt, GtEq, IsDistinctFrom, IsNotDistinctFrom, Lt, LtEq, NotEq};
    matches!(op, Eq | NotEq | Lt | LtEq | Gt | GtEq | IsDistinctFrom | IsNotDistinctFrom)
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

/// Whether any node of a plan or of its subqueries matches.
pub(crate) fn any_node(
    plan: &LogicalPlan,
    mut is_it: impl FnMut(&LogicalPlan) -> Result<bool>,
) -> Result<bool> {
    let mut is_found = false;
    plan.apply_deep(|node| {
        is_found = is_found || is_it(node)?;
        Ok(if is_found { TreeNodeRecursion::Stop } else { TreeNodeRecursion::Continue })
    })?;
    Ok(is_found)
}

/// Whether any expression or subexpression of one plan node matches.
pub(crate) fn any_expr(
    node: &LogicalPlan,
    mut is_it: impl FnMut(&Expr) -> Result<bool>,
) -> Result<bool> {
    let mut is_found = false;
    node.apply_expressions(|expr| {
        is_found = is_found || expr.exists(&mut is_it)?;
        Ok(if is_found { TreeNodeRecursion::Stop } else { TreeNodeRecursion::Continue })
    })?;
    Ok(is_found)
}

/// The columns that the expressions of a plan node can refer to.
pub(crate) fn schema_within(plan: &LogicalPlan) -> Result<DFSchemaRef> {
    Ok(match (plan, &plan.inputs()[..]) {
        (_, [input]) => Arc::clone(input.schema()),
        // Building a schema hashes every column, and a node without expressions needs none.
        _ if !any_expr(plan, |_| Ok(true))? => Arc::clone(plan.schema()),
        (LogicalPlan::TableScan(scan), _) => {
            let name = scan.table_name.clone();
            Arc::new(DFSchema::try_from_qualified_schema(name, &scan.source.schema())?)
        }
        (_, inputs) => Arc::new(merge_schema(inputs)),
    })
}

/// Whether an expression is a binary operation whose right operand has a matching type. Rules ask
/// this first: in `a + b + c + ...`, finding the type of each left operand takes quadratic time.
pub(super) fn has_right_operand(
    expr: &Expr,
    schema: &DFSchema,
    is_it: fn(&DataType) -> bool,
) -> bool {
    matches!(expr, Expr::BinaryExpr(both) if both.right.get_type(schema).is_ok_and(|given| is_it(&given)))
}
