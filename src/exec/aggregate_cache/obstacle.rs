//! Explains why a plan reads files that the aggregate cache does not cover.

use std::sync::Arc;

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{JoinType, Result};
use datafusion::datasource::{TableProvider, source_as_provider};
use datafusion::logical_expr::utils::find_aggregate_exprs;
use datafusion::logical_expr::{Aggregate, Expr, Join, LogicalPlan};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::aggregates::AggregateExec;
use swath_common::units::format_bytes;
use swath_functions::registry::{Property, has_property};

use super::join::{SMALL_INPUT_LEN_MAX_BYTES, as_file_scan, is_row_by_row};
use super::key::CacheKey;

const NOT_AGGREGATED: &str = "it returns rows that are not aggregated";
pub(super) const GROUPING_SETS: &str = "it has grouping sets";
pub(super) const NOT_EQUI_JOIN: &str = "it has a join that is not on equal keys alone";
pub(super) const SEVERAL_INPUTS: &str = "it aggregates a union, or files of several formats";
pub(super) const OTHER_OPERATOR: &str =
    "only filters and joins with small tables may come before its aggregate";

/// The first reason, as a clause such as "it joins two large inputs"; `None` if the cache covers
/// every scan of files. The plan must have been through [`super::reuse`].
pub fn find_obstacle(plan: &Arc<dyn ExecutionPlan>) -> Option<String> {
    find_below(plan, None)
}

fn find_below(node: &Arc<dyn ExecutionPlan>, nearest: Option<&AggregateExec>) -> Option<String> {
    if as_file_scan(node).is_none() {
        let nearest = node.downcast_ref().or(nearest);
        return node.children().into_iter().find_map(|child| find_below(child, nearest));
    }
    Some(match nearest.map(|aggregate| (aggregate, CacheKey::new(aggregate, ""))) {
        None => NOT_AGGREGATED.into(),
        Some((_, Err(reason))) => reason,
        Some((aggregate, _)) if aggregate.limit_options().is_some() => {
            "it has a LIMIT on its groups".into()
        }
        Some(_) => "it reads a single large file".into(),
    })
}

/// Whether a table reads files.
pub type ReadsFiles = fn(&dyn TableProvider) -> bool;

/// For each scan of files in an optimized logical plan, why it cannot be cached; `None` if that
/// depends on the physical plan. This selects optimizations; [`CacheKey`] alone decides what is
/// cached.
///
/// # Errors
/// When traversing the plan fails.
pub fn predict_obstacles(
    plan: &LogicalPlan,
    reads_files: ReadsFiles,
) -> Result<Vec<Option<String>>> {
    let mut found = Vec::new();
    predict_below(plan, reads_files, Some(NOT_AGGREGATED.into()), &mut found)?;
    Ok(found)
}

/// `above` is the first obstacle on the way from the nearest aggregate down to `node`.
fn predict_below(
    node: &LogicalPlan,
    reads_files: ReadsFiles,
    above: Option<String>,
    found: &mut Vec<Option<String>>,
) -> Result<()> {
    let obstacle = match node {
        LogicalPlan::Aggregate(aggregate) => check_aggregate(aggregate).err(),
        LogicalPlan::Join(join) => above.or_else(|| check_join(join, reads_files).err()),
        LogicalPlan::Union(_) | LogicalPlan::Unnest(_) | LogicalPlan::Window(_) => {
            above.or_else(|| Some(OTHER_OPERATOR.into()))
        }
        _ => above,
    };
    for input in node.inputs() {
        predict_below(input, reads_files, obstacle.clone(), found)?;
    }
    if is_file_scan(node, reads_files) {
        found.push(obstacle);
    }
    node.apply_subqueries(|subquery| {
        found.extend(predict_obstacles(subquery, reads_files)?);
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(())
}

fn is_file_scan(node: &LogicalPlan, reads_files: ReadsFiles) -> bool {
    let LogicalPlan::TableScan(scan) = node else { return false };
    source_as_provider(&scan.source).is_ok_and(|table| reads_files(table.as_ref()))
}

fn has_file_scan(plan: &LogicalPlan, reads_files: ReadsFiles) -> bool {
    is_file_scan(plan, reads_files)
        || plan.inputs().into_iter().any(|input| has_file_scan(input, reads_files))
}

fn check_aggregate(aggregate: &Aggregate) -> Result<(), String> {
    if matches!(aggregate.group_expr[..], [Expr::GroupingSet(_)]) {
        return Err(GROUPING_SETS.into());
    }
    for call in find_aggregate_exprs(&aggregate.aggr_expr) {
        if let Expr::AggregateFunction(call) = call {
            check_function(call.func.name(), !call.params.order_by.is_empty())?;
        }
    }
    Ok(())
}

fn check_join(join: &Join, reads_files: ReadsFiles) -> Result<(), String> {
    if join.on.is_empty() {
        return Err(NOT_EQUI_JOIN.into());
    }
    let is_left_scanned = has_file_scan(&join.left, reads_files);
    if is_left_scanned && has_file_scan(&join.right, reads_files)
        || !is_row_by_row(join.join_type, is_left_scanned)
    {
        return Err(join_obstacle(join.join_type));
    }
    Ok(())
}

/// Fails with the reason if the states of an aggregate function cannot be cached.
pub(super) fn check_function(function: &str, is_ordered: bool) -> Result<(), String> {
    let name = function.trim_start_matches("swath_");
    if has_property(function, Property::Holistic) {
        return Err(format!("{name}() needs the values of all files"));
    }
    if is_ordered || !has_property(function, Property::OrderInsensitive) {
        return Err(format!("{name}() cannot be combined from the results of single files"));
    }
    Ok(())
}

/// The reason for a join that cannot be computed file by file.
pub(super) fn join_obstacle(join_type: JoinType) -> String {
    match join_type {
        JoinType::Inner => {
            format!("it joins inputs that each exceed {}", format_bytes(SMALL_INPUT_LEN_MAX_BYTES))
        }
        _ => "it has a join whose result depends on which rows of all files match".into(),
    }
}
