//! Decides which statements run as a single task: small ones whose row order is visible. That costs
//! less than restoring the order, and also makes the order after a join repeatable.

use datafusion::catalog::MemTable;
use datafusion::datasource::source_as_provider;
use datafusion::functions_table::generate_series::{GenerateSeriesTable, GenericSeriesState};
use datafusion::logical_expr::{Expr, FetchType, LogicalPlan, SkipType, TableScan};
use swath_dataset::provider::file_bytes;
use swath_exec::ordered_coalesce::HEAD_ROWS_MAX;
use swath_functions::registry::{Property, has_property};
use swath_optimizer::memory_tables::count_rows;
use swath_plan::input_order::follows_input_order;
use swath_plan::inspect::{any_expr, any_node, is_subquery};

use crate::catalog::seeded_random::SeededRandom;

/// The assumed size of a row that is not in a file.
const ROW_BYTES: u64 = 32;
/// An expensive function makes its input count as this many times larger.
const EXPENSIVE_FACTOR: u64 = 32;

/// How many tasks a plan may have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Tasks {
    All,
    /// One that keeps the row order, also on a cluster.
    One,
}

pub(super) fn prefers_single_task(plan: &LogicalPlan, len_max_bytes: usize) -> bool {
    let has = |is_it: fn(&Expr) -> bool| {
        any_node(plan, |node| any_expr(node, |expr| Ok(is_it(expr)))).unwrap_or(false)
    };
    if has(follows_setseed) {
        return true;
    }
    let len_bytes = match streamed_bytes(plan, false, false) {
        // A subquery may run as a join, which several tasks would reorder.
        Some(len @ 1..) if has(is_expensive) && !has(is_subquery) => {
            len.saturating_mul(EXPENSIVE_FACTOR)
        }
        Some(len) => len,
        None if has(follows_input_order) => total_bytes(plan),
        None => return false,
    };
    let is_small = |len_bytes: u64| len_bytes < len_max_bytes as u64;
    is_small(len_bytes) && is_small(scalar_subquery_bytes(plan)) || has(draws_in_order)
}

/// The input of the subqueries that run by themselves, and so cannot reorder the rows of the plan.
fn scalar_subquery_bytes(plan: &LogicalPlan) -> u64 {
    let mut total = 0_u64;
    let seen = any_node(plan, |node| {
        any_expr(node, |expr| {
            if let Expr::ScalarSubquery(scalar) = expr
                && scalar.outer_ref_columns.is_empty()
            {
                total = total.saturating_add(total_bytes(&scalar.subquery));
            }
            Ok(false)
        })
    });
    seen.map_or(u64::MAX, |_| total)
}

/// A sequence, and a sample with a seed, must give each row the same number in every run.
fn draws_in_order(expr: &Expr) -> bool {
    matches!(expr, Expr::ScalarFunction(call) if matches!(call.name(), "nextval" | "seeded_random"))
}

/// After `setseed`, so must `random`, whatever is done with the rows.
fn follows_setseed(expr: &Expr) -> bool {
    matches!(expr, Expr::ScalarFunction(call) if call.func.inner().is::<SeededRandom>())
}

fn is_expensive(expr: &Expr) -> bool {
    matches!(expr, Expr::ScalarFunction(call) if has_property(call.name(), Property::Expensive))
}

/// The size of the input of a plan that returns rows as it reads them, and otherwise `None`.
fn streamed_bytes(plan: &LogicalPlan, is_head: bool, is_filtered: bool) -> Option<u64> {
    match plan {
        LogicalPlan::Limit(limit) => {
            let is_small = match (limit.get_skip_type(), limit.get_fetch_type()) {
                (Ok(SkipType::Literal(skip)), Ok(FetchType::Literal(fetch))) => {
                    fetch.is_some_and(|count| count.saturating_add(skip) <= HEAD_ROWS_MAX)
                }
                _ => true,
            };
            streamed_bytes(&limit.input, is_head || is_small, is_filtered)
        }
        LogicalPlan::Filter(filter) => streamed_bytes(&filter.input, is_head, true),
        LogicalPlan::Projection(_) | LogicalPlan::SubqueryAlias(_) | LogicalPlan::Union(_) => {
            plan.inputs().into_iter().try_fold(0_u64, |sum, input| {
                Some(sum.saturating_add(streamed_bytes(input, is_head, is_filtered)?))
            })
        }
        LogicalPlan::TableScan(scan) if !is_head || is_filtered => Some(scanned_bytes(scan)),
        LogicalPlan::TableScan(_) | LogicalPlan::EmptyRelation(_) | LogicalPlan::Values(_) => {
            Some(0)
        }
        _ => None,
    }
}

fn total_bytes(plan: &LogicalPlan) -> u64 {
    let mut total = 0_u64;
    let seen = any_node(plan, |node| {
        if let LogicalPlan::TableScan(scan) = node {
            total = total.saturating_add(scanned_bytes(scan));
        }
        Ok(false)
    });
    seen.map_or(u64::MAX, |_| total)
}

fn scanned_bytes(scan: &TableScan) -> u64 {
    series_len(scan).map_or_else(|| stored_bytes(scan), |count| count.saturating_mul(ROW_BYTES))
}

fn series_len(scan: &TableScan) -> Option<u64> {
    let provider = source_as_provider(&scan.source).ok()?;
    let generator = provider.downcast_ref::<GenerateSeriesTable>()?.as_generator(1).ok()?;
    let generator = generator.read();
    let series = generator.as_any().downcast_ref::<GenericSeriesState<i64>>()?;
    series.start().abs_diff(*series.end()).checked_div(series.step().unsigned_abs())
}

fn stored_bytes(scan: &TableScan) -> u64 {
    let Ok(provider) = source_as_provider(&scan.source) else { return u64::MAX };
    match provider.is::<MemTable>() {
        true => count_rows(provider.as_ref()).unwrap_or(0) as u64 * ROW_BYTES,
        false => file_bytes(provider.as_ref()).unwrap_or(0),
    }
}

#[cfg(test)]
mod tests {
    use datafusion::prelude::SessionContext;
    use swath_testing::block_on;

    use super::*;

    #[test]
    fn a_large_scalar_subquery_gets_all_tasks() {
        let state = SessionContext::new().state();
        for (sql, is_single) in [
            ("SELECT (SELECT sum(value) FROM range(10))", true),
            ("SELECT (SELECT sum(value) FROM range(1000))", false),
            ("SELECT * FROM range(9) WHERE value < (SELECT max(value) FROM range(1000))", false),
            // As a join, it would reorder the rows.
            ("SELECT * FROM range(9) WHERE value IN (SELECT value FROM range(1000))", true),
        ] {
            let plan = block_on(state.create_logical_plan(sql)).expect("it binds");
            assert_eq!(prefers_single_task(&plan, 1000), is_single, "{sql}");
        }
    }
}
