//! Filters the outer rows of a subquery before its domain is derived from them.
//!
//! ```text
//! FROM t, LATERAL (...) WHERE t.score < 20
//! FROM (FROM t WHERE t.score < 20), LATERAL (...) WHERE t.score < 20
//! ```
//!
//! Filter pushdown comes after decorrelation, and reaches only one of the two readings of `t`. The
//! subquery would then be computed for all its rows.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{Expr, JoinType, LogicalPlan};
use swath_common::traverse::Traverse;
use swath_plan::builders::filter;
use swath_plan::expr_properties::is_volatile_call;
use swath_plan::outer_refs::lateral_of;

use super::join_conditions::has_subquery;
use crate::tree::recurse;

/// The rows that pass those conjuncts of a predicate that pushdown would move to them.
pub(super) fn filter_early(rows: LogicalPlan, predicate: &Expr) -> Result<LogicalPlan> {
    let mut early = Vec::new();
    for conjunct in split_conjunction(predicate) {
        if !conjunct.contains_outer()
            && !has_subquery(conjunct)?
            && conjunct.column_refs().iter().all(|column| rows.schema().has_column(column))
            && !conjunct.exists(|part| Ok(is_volatile_call(part)))?
        {
            early.push(conjunct.clone());
        }
    }
    filter(rows, early)
}

/// Repeats a filter on the left inputs of the LATERAL joins below it.
pub(super) fn filter_lateral_inputs(plan: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    let LogicalPlan::Filter(mut above) = plan else { return Ok(Transformed::no(plan)) };
    let Some(input) = filter_joins(&above.input, &above.predicate)? else {
        return Ok(Transformed::no(LogicalPlan::Filter(above)));
    };
    above.input = Arc::new(input);
    Ok(Transformed::yes(LogicalPlan::Filter(above)))
}

/// `None` if a chain of joins that pass on their left columns has no LATERAL subquery.
fn filter_joins(plan: &LogicalPlan, predicate: &Expr) -> Result<Option<LogicalPlan>> {
    let LogicalPlan::Join(join) = plan else { return Ok(None) };
    if !matches!(join.join_type, JoinType::Inner | JoinType::Left) {
        return Ok(None);
    }
    let mut left = recurse(|| filter_joins(&join.left, predicate))?;
    if lateral_of(&join.right).is_some() {
        left = Some(filter_early(left.unwrap_or_else(|| join.left.as_ref().clone()), predicate)?);
    }
    Ok(left.map(|left| {
        let mut join = join.clone();
        join.left = Arc::new(left);
        LogicalPlan::Join(join)
    }))
}
