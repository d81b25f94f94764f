//! NOT IN as a plain anti join, if the subquery is small.
//!
//! A null-aware anti join must build on its left input, however large that is. The rules for NULL
//! can be applied by a filter instead, at the price of running the subquery twice:
//!
//! ```text
//! x NOT IN (S)  =  NOT EXISTS (S WHERE y = x)
//!                  AND (S is empty OR (S has no NULL AND x IS NOT NULL))
//! ```

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Column, Result};
use datafusion::functions_aggregate::count::count;
use datafusion::logical_expr::{
    Expr, Filter, Join, JoinType, LogicalPlan, LogicalPlanBuilder, cast, lit, scalar_subquery, when,
};
use swath_common::traverse::TraverseSubqueries;
use swath_plan::repeatable::is_repeatable;

use crate::cardinality::estimate;
use crate::thresholds::Threshold;

/// Fewer rows are put into a hash table in less time than the second subquery takes to start.
const ROWS_MIN: Threshold = Threshold::new(50_000);
/// The left input must have this many times the rows that the subquery reads.
const RATIO_MIN: f64 = 4.0;

/// Replaces null-aware anti joins where that pays.
///
/// # Errors
/// When the plan cannot be rebuilt.
pub(crate) fn use_plain_anti_joins(plan: LogicalPlan) -> Result<LogicalPlan> {
    plan.transform_up_deep(|node| match node {
        LogicalPlan::Join(join) if is_worthwhile(&join) && is_repeatable(&join.right) => {
            rewrite(join).map(Transformed::yes)
        }
        other => Ok(Transformed::no(other)),
    })
    .data()
}

fn is_worthwhile(join: &Join) -> bool {
    let [(Expr::Column(_), Expr::Column(key))] = &join.on[..] else { return false };
    let is_not_in = join.null_aware && join.join_type == JoinType::LeftAnti;
    if !is_not_in || join.filter.is_some() || !is_filtered_scan(&join.right) {
        return false;
    }
    estimate(&join.left).zip(estimate(&join.right)).is_some_and(|(left, right)| {
        // A stream, which cannot be read twice, has no column statistics.
        right.domains.contains_key(key)
            && left.row_count >= ROWS_MIN.get().max(right.unfiltered * RATIO_MIN)
    })
}

fn is_filtered_scan(plan: &LogicalPlan) -> bool {
    match plan {
        LogicalPlan::TableScan(_) => true,
        LogicalPlan::Projection(_) | LogicalPlan::Filter(_) | LogicalPlan::SubqueryAlias(_) => {
            !swath_plan::inspect::any_expr(plan, |expr| Ok(matches!(expr, Expr::ScalarSubquery(_))))
                .unwrap_or(true)
                && plan.inputs().into_iter().all(is_filtered_scan)
        }
        _ => false,
    }
}

fn rewrite(mut join: Join) -> Result<LogicalPlan> {
    let (value, key) = join.on[0].clone();
    let column = |name: &str| Expr::Column(Column::from_name(name));
    // A row passes if `x IS NOT NULL`, as a number, is at least this.
    let required = when(column("rows").eq(lit(0_i64)), lit(0_i32))
        .when(column("rows").eq(column("values")), lit(1_i32))
        .otherwise(lit(2_i32))?;
    let counts = [count(lit(1_i64)).alias("rows"), count(key).alias("values")];
    let required = LogicalPlanBuilder::from(Arc::clone(&join.right))
        .aggregate(Vec::<Expr>::new(), counts)?
        .project([required.alias("required")])?
        .build()?;
    let passes =
        cast(value.is_not_null(), DataType::Int32).gt_eq(scalar_subquery(Arc::new(required)));
    join.null_aware = false;
    Ok(LogicalPlan::Filter(Filter::try_new(passes, Arc::new(LogicalPlan::Join(join)))?))
}
