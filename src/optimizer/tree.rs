//! Plan and expression traversal helpers that the rules share.

use std::mem::take;
use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::expr::{Cast, TryCast};
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{Expr, ExprSchemable, LogicalPlan};
use datafusion::optimizer::optimizer::ApplyOrder;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::windows::{BoundedWindowAggExec, WindowAggExec};
use swath_common::traverse::{Traverse, TraverseSubqueries};
use swath_plan::inspect::{any_expr, any_node, is_subquery, schema_within};

pub(super) type Plan = Arc<dyn ExecutionPlan>;

/// Runs one step of a recursion, on a new stack if little is left. Long chains of joins, unions or
/// operators are deep.
pub(super) fn recurse<T>(step: impl FnOnce() -> T) -> T {
    stacker::maybe_grow(256 << 10, 4 << 20, step)
}

/// Whether an expression of one plan node has a subquery.
pub(super) fn has_subquery(node: &LogicalPlan) -> Result<bool> {
    any_expr(node, |part| Ok(is_subquery(part)))
}

/// Rewrites each node outside subqueries, and returns whether a change was reported. As in
/// DataFusion's optimizer, a node gets a new schema if that of an input has changed.
pub(super) fn rewrite_in_place(
    plan: &mut LogicalPlan,
    order: ApplyOrder,
    rewrite: &mut dyn FnMut(LogicalPlan) -> Result<Transformed<LogicalPlan>>,
) -> Result<bool> {
    let (mut is_changed, mut is_stale) = (false, false);
    if order == ApplyOrder::TopDown {
        let new = rewrite(take(plan))?;
        (*plan, is_changed) = (new.data, new.transformed);
    }
    recurse(|| {
        for_each_input(plan, |input| {
            let schema = Arc::clone(input.schema());
            if rewrite_in_place(input, order, rewrite)? {
                is_changed = true;
                is_stale |= schema != *input.schema();
            }
            Ok(())
        })
    })?;
    if is_stale {
        *plan = take(plan).recompute_schema()?;
    }
    if order == ApplyOrder::BottomUp {
        let new = rewrite(take(plan))?;
        (*plan, is_changed) = (new.data, is_changed || new.transformed);
    }
    Ok(is_changed)
}

/// `map_children` allocates each input again, so the most frequent nodes avoid it.
fn for_each_input(
    plan: &mut LogicalPlan,
    mut change: impl FnMut(&mut LogicalPlan) -> Result<()>,
) -> Result<()> {
    let last = match plan {
        LogicalPlan::TableScan(_) => return Ok(()),
        LogicalPlan::Projection(node) => &mut node.input,
        LogicalPlan::Filter(node) => &mut node.input,
        LogicalPlan::SubqueryAlias(node) => &mut node.input,
        LogicalPlan::Join(join) => {
            change(Arc::make_mut(&mut join.left))?;
            &mut join.right
        }
        _ => {
            let map = |mut input: LogicalPlan| change(&mut input).map(|()| Transformed::yes(input));
            *plan = take(plan).map_children(map)?.data;
            return Ok(());
        }
    };
    change(Arc::make_mut(last))
}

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
    // A search costs less than a rewrite, which moves every node.
    if !any_node(&plan, |node| any_expr(node, |expr| Ok(is_wanted(expr))))? {
        return Ok(plan);
    }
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
