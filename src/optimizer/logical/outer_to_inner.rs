//! Outer join simplification by the keys of a later join.
//!
//! ```text
//! FROM sales LEFT JOIN returns ON ... JOIN reasons ON returns.reason = reasons.id
//! ```
//!
//! The second join drops the rows that the first one pads with NULLs, so the first is an inner
//! join, which can be reordered. DataFusion draws this conclusion only from filters.

use std::sync::Arc;

use datafusion::common::tree_node::Transformed;
use datafusion::common::{NullEquality, Result};
use datafusion::logical_expr::{Expr, JoinType, LogicalPlan};
use datafusion::optimizer::optimizer::ApplyOrder;
use datafusion::optimizer::{OptimizerConfig, OptimizerRule};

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
        let mut is_changed = false;
        if let LogicalPlan::Join(join) = &mut plan
            && matches!(join.join_type, JoinType::Inner | JoinType::LeftSemi | JoinType::RightSemi)
            && join.null_equality == NullEquality::NullEqualsNothing
        {
            for (left, right) in &join.on {
                for (key, input) in [(left, &mut join.left), (right, &mut join.right)] {
                    if let Some(simpler) = reject_nulls_of(key, input) {
                        *input = simpler;
                        is_changed = true;
                    }
                }
            }
        }
        Ok(Transformed::new_transformed(plan, is_changed))
    }
}

/// As [`reject_nulls`], if an expression is a column of the plan.
fn reject_nulls_of(expr: &Expr, plan: &LogicalPlan) -> Option<Arc<LogicalPlan>> {
    match expr {
        Expr::Alias(alias) => reject_nulls_of(&alias.expr, plan),
        Expr::Column(column) => reject_nulls(plan.schema().maybe_index_of_column(column)?, plan),
        _ => None,
    }
}

/// The plan without the outer joins that pad the column at `idx`; `None` if there are none.
fn reject_nulls(idx: usize, plan: &LogicalPlan) -> Option<Arc<LogicalPlan>> {
    Some(Arc::new(match plan {
        LogicalPlan::Projection(projection) => {
            let input = reject_nulls_of(projection.expr.get(idx)?, &projection.input)?;
            let mut projection = projection.clone();
            projection.input = input;
            LogicalPlan::Projection(projection)
        }
        LogicalPlan::Filter(filter) => {
            let input = reject_nulls(idx, &filter.input)?;
            let mut filter = filter.clone();
            filter.input = input;
            LogicalPlan::Filter(filter)
        }
        LogicalPlan::SubqueryAlias(alias) => {
            let input = reject_nulls(idx, &alias.input)?;
            let mut alias = alias.clone();
            alias.input = input;
            LogicalPlan::SubqueryAlias(alias)
        }
        LogicalPlan::Join(join) => {
            let right_idx = idx.checked_sub(join.left.schema().fields().len());
            let join_type = match (join.join_type, right_idx) {
                (JoinType::Full | JoinType::Left, None) => JoinType::Left,
                (JoinType::Full | JoinType::Right, Some(_)) => JoinType::Right,
                (JoinType::Inner | JoinType::Left | JoinType::Right, _) => JoinType::Inner,
                _ => return None,
            };
            let input = match right_idx {
                None => reject_nulls(idx, &join.left),
                Some(idx) => reject_nulls(idx, &join.right),
            };
            if input.is_none() && join_type == join.join_type {
                return None;
            }
            let mut join = join.clone();
            join.join_type = join_type;
            if let Some(input) = input {
                *(if right_idx.is_some() { &mut join.right } else { &mut join.left }) = input;
            }
            LogicalPlan::Join(join)
        }
        _ => return None,
    }))
}
