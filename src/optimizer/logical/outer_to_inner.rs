//! Outer join simplification by a later filter or join.
//!
//! ```text
//! FROM sales LEFT JOIN returns ON ... WHERE upper(returns.reason) = 'LATE'
//! FROM sales LEFT JOIN returns ON ... JOIN reasons ON returns.reason = reasons.id
//! ```
//!
//! Both drop the rows that the first join pads with NULLs, so it is an inner join, which can be
//! reordered. DataFusion draws this conclusion only from filters, and not through most functions.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::common::tree_node::Transformed;
use datafusion::common::{Column, DFSchema, NullEquality, Result};
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{Expr, JoinType, LogicalPlan};
use datafusion::optimizer::optimizer::ApplyOrder;
use datafusion::optimizer::{OptimizerConfig, OptimizerRule};
use swath_plan::expr_properties::{propagates_null, rejects_null};

/// The positions of the columns of a plan in which NULL drops a row.
type Positions = BTreeSet<usize>;

/// The rule.
#[derive(Debug)]
pub(crate) struct OuterToInner;

impl OptimizerRule for OuterToInner {
    fn name(&self) -> &str {
        "outer_to_inner"
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        Some(ApplyOrder::TopDown)
    }

    fn rewrite(
        &self,
        mut plan: LogicalPlan,
        _: &dyn OptimizerConfig,
    ) -> Result<Transformed<LogicalPlan>> {
        let is_changed = match &mut plan {
            LogicalPlan::Filter(filter) => {
                simplify(&mut filter.input, split_conjunction(&filter.predicate), rejects_null)
            }
            LogicalPlan::Join(join)
                if join.null_equality == NullEquality::NullEqualsNothing
                    && matches!(
                        join.join_type,
                        JoinType::Inner | JoinType::LeftSemi | JoinType::RightSemi
                    ) =>
            {
                let (left, right) = join.on.iter().map(|(left, right)| (left, right)).unzip();
                simplify(&mut join.left, left, propagates_null)
                    | simplify(&mut join.right, right, propagates_null)
            }
            _ => false,
        };
        Ok(Transformed::new_transformed(plan, is_changed))
    }
}

/// Simplifies the outer joins that pad a column for which `drops_row` holds in one of the
/// expressions. Returns whether there were any.
fn simplify(
    plan: &mut Arc<LogicalPlan>,
    exprs: Vec<&Expr>,
    drops_row: fn(&Expr, &Column, &DFSchema) -> bool,
) -> bool {
    if !has_outer_join(plan) {
        return false;
    }
    let (schema, mut positions) = (plan.schema(), Positions::new());
    for expr in exprs {
        let columns = expr.column_refs().into_iter().filter(|it| drops_row(expr, it, schema));
        positions.extend(columns.filter_map(|column| schema.maybe_index_of_column(column)));
    }
    simplify_at(plan, &positions)
}

fn has_outer_join(plan: &LogicalPlan) -> bool {
    match plan {
        LogicalPlan::Projection(projection) => has_outer_join(&projection.input),
        LogicalPlan::Filter(filter) => has_outer_join(&filter.input),
        LogicalPlan::SubqueryAlias(alias) => has_outer_join(&alias.input),
        LogicalPlan::Join(join) => {
            join.join_type.is_outer() || has_outer_join(&join.right) || has_outer_join(&join.left)
        }
        _ => false,
    }
}

fn simplify_at(plan: &mut Arc<LogicalPlan>, positions: &Positions) -> bool {
    if positions.is_empty() || !has_outer_join(plan) {
        return false;
    }
    match Arc::make_mut(plan) {
        LogicalPlan::Projection(projection) => {
            let exprs = positions.iter().filter_map(|at| projection.expr.get(*at)).collect();
            simplify(&mut projection.input, exprs, propagates_null)
        }
        LogicalPlan::Filter(filter) => simplify_at(&mut filter.input, positions),
        LogicalPlan::SubqueryAlias(alias) => simplify_at(&mut alias.input, positions),
        LogicalPlan::Join(join) => {
            let width = join.left.schema().fields().len();
            let left: Positions = positions.range(..width).copied().collect();
            let right: Positions = positions.range(width..).map(|at| at - width).collect();
            let (pads_left, pads_right) = match join.join_type {
                JoinType::Inner => (false, false),
                JoinType::Left => (false, true),
                JoinType::Right => (true, false),
                JoinType::Full => (true, true),
                _ => return false,
            };
            let join_type = match (pads_left && left.is_empty(), pads_right && right.is_empty()) {
                (false, false) => JoinType::Inner,
                (false, true) => JoinType::Left,
                (true, false) => JoinType::Right,
                (true, true) => JoinType::Full,
            };
            (std::mem::replace(&mut join.join_type, join_type) != join_type)
                | simplify_at(&mut join.left, &left)
                | simplify_at(&mut join.right, &right)
        }
        _ => false,
    }
}
