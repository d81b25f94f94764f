//! Left join postponement: inner joins that do not add rows run before a left join.
//!
//! ```text
//! (sales LEFT JOIN returns) JOIN dates   becomes   (sales JOIN dates) LEFT JOIN returns
//! ```
//!
//! This is valid if the inner join does not refer to the padded input. The left join then sees only
//! the rows that remain, and can build on them. [`super::join_reorder`] orders the inner joins.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::{Expr, Join, JoinType, LogicalPlan, Projection};
use datafusion::optimizer::optimizer::ApplyOrder;
use datafusion::optimizer::{OptimizerConfig, OptimizerRule};

use crate::cardinality::estimate;
use crate::thresholds::Threshold;

/// With fewer rows in the padded input, the order does not matter.
const ROWS_MIN: Threshold = Threshold::new(2_000);
/// The inner join may be estimated to return this many times its input, to allow for rounding.
const GROWTH_MAX: f64 = 1.05;

/// The rule.
#[derive(Debug)]
pub(crate) struct PostponeLeftJoin;

impl OptimizerRule for PostponeLeftJoin {
    fn name(&self) -> &str {
        "postpone_left_join"
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        Some(ApplyOrder::BottomUp)
    }

    fn rewrite(
        &self,
        plan: LogicalPlan,
        _: &dyn OptimizerConfig,
    ) -> Result<Transformed<LogicalPlan>> {
        Ok(exchange_joins(&plan)?.map_or(Transformed::no(plan), Transformed::yes))
    }
}

fn exchange_joins(plan: &LogicalPlan) -> Result<Option<LogicalPlan>> {
    let LogicalPlan::Join(inner) = plan else { return Ok(None) };
    if inner.join_type != JoinType::Inner || inner.on.is_empty() {
        return Ok(None);
    }
    let Some(outer) = left_join(&inner.left) else { return Ok(None) };
    let uses_padded = conditions(inner)
        .flat_map(Expr::column_refs)
        .any(|column| outer.right.schema().has_column(column));
    if uses_padded || conditions(inner).chain(conditions(outer)).any(Expr::is_volatile) {
        return Ok(None);
    }
    // A projection may have dropped a column whose name occurs in the other input.
    if outer.schema.join(inner.right.schema()).is_err() {
        return Ok(None);
    }
    let first = Arc::new(with_left_input(inner, Arc::clone(&outer.left))?);
    let rows = |plan: &LogicalPlan| estimate(plan).map(|estimate| estimate.row_count);
    let (Some(before), Some(after), Some(padded)) =
        (rows(&outer.left), rows(&first), rows(&outer.right))
    else {
        return Ok(None);
    };
    if padded < ROWS_MIN.get() || after > before * GROWTH_MAX {
        return Ok(None);
    }
    let columns = plan.schema().columns().into_iter().map(Expr::Column).collect();
    let second = Arc::new(with_left_input(outer, first)?);
    Ok(Some(LogicalPlan::Projection(Projection::try_new(columns, second)?)))
}

/// The left join that a plan is, or of which it selects columns.
fn left_join(plan: &LogicalPlan) -> Option<&Join> {
    match plan {
        LogicalPlan::Projection(projection)
            if projection.expr.iter().all(|expr| expr.try_as_col().is_some()) =>
        {
            left_join(&projection.input)
        }
        LogicalPlan::Join(join) if join.join_type == JoinType::Left => Some(join),
        _ => None,
    }
}

fn conditions(join: &Join) -> impl Iterator<Item = &Expr> {
    join.on.iter().flat_map(|(left, right)| [left, right]).chain(&join.filter)
}

fn with_left_input(join: &Join, left: Arc<LogicalPlan>) -> Result<LogicalPlan> {
    Ok(LogicalPlan::Join(Join::try_new(
        left,
        Arc::clone(&join.right),
        join.on.clone(),
        join.filter.clone(),
        join.join_type,
        join.join_constraint,
        join.null_equality,
        false,
    )?))
}
