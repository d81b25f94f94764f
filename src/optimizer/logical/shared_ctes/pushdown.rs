//! Pushdown into a shared CTE: it computes the columns that any scan reads, and the rows that any
//! scan may keep. Each scan still has its own filter above it.

use std::collections::{BTreeMap, BTreeSet};

use datafusion::common::tree_node::Transformed;
use datafusion::common::{Column, DFSchema, Result};
use datafusion::execution::SessionState;
use datafusion::logical_expr::utils::conjunction;
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, TableScan};
use swath_common::traverse::{Traverse, TraverseSubqueries};
use swath_exec::shared_subplan::column_name;
use swath_plan::builders::{columns_of, filter, projected};
use swath_plan::expr_properties::can_fail;
use swath_plan::inspect::any_node;
use swath_plan::outer_refs::with_subquery;
use swath_plan::repeatable::{has_side_effects, is_repeatable};

use super::guards::{add_guards, any_of, needs_guard};
use super::{Reader, SharedCte, cost};

/// Restricts a CTE to what its scans need.
pub(super) fn restrict(
    cte: &mut SharedCte,
    scans: &[&TableScan],
    state: &SessionState,
) -> Result<()> {
    if has_side_effects(&cte.plan) {
        return Ok(());
    }
    let mut columns = columns_read(cte, scans);
    // A batch without columns cannot be spilled.
    if columns.is_empty() {
        columns.extend(cte.columns.first());
    }
    let is_guarded = cte.varies() && may_lose_guard(cte, scans)?;
    let (rows, mut filters) = match is_guarded {
        true => add_guards(cte, scans)?,
        false => (cte.analyzed.clone(), Vec::new()),
    };
    let mut common = common_filters(scans);
    common.retain(|it| !filters.contains(it));
    filters.extend(common);
    if is_guarded || !filters.is_empty() || columns.len() < cte.columns.len() {
        let columns = Vec::from_iter(columns);
        cte.plan = select(cte, rows, filters, &columns, state)?;
        cte.columns = columns;
    }
    Ok(())
}

/// A plan for each scan of a CTE, if those plans cannot disagree: at most one of them needs the
/// columns that are not repeatable.
pub(super) fn consistent_copies(
    cte: &SharedCte,
    scans: &[&TableScan],
    state: &SessionState,
) -> Result<Option<Vec<(TableScan, LogicalPlan)>>> {
    if has_side_effects(&cte.plan) {
        return Ok(None);
    }
    let (mut copies, mut has_varying) = (Vec::new(), false);
    for scan in scans {
        let copy = copy_for(cte, scan, state)?;
        if !is_repeatable(&copy) && std::mem::replace(&mut has_varying, true) {
            return Ok(None);
        }
        copies.push((TableScan::clone(scan), copy));
    }
    Ok(Some(copies))
}

fn copy_for(cte: &SharedCte, scan: &TableScan, state: &SessionState) -> Result<LogicalPlan> {
    let all = || Vec::from_iter(0..cte.analyzed.schema().fields().len());
    with_filters(cte, scan.filters.clone(), &scan.projection.clone().unwrap_or_else(all), state)
}

/// The scan of a reader, which also has the filters with subqueries that the CTE can evaluate. It can
/// scan only `earlier` CTEs, so the subqueries get copies of the `others`.
pub(super) fn with_subquery_filters(
    reader: &Reader,
    earlier: &[SharedCte],
    others: &[&SharedCte],
    state: &SessionState,
) -> Result<TableScan> {
    let mut scan = reader.scan.clone();
    for condition in &reader.subquery_filters {
        let mut is_usable = !condition.is_volatile();
        let condition = condition.clone().transform_up(|part| {
            let Expr::ScalarSubquery(subquery) = &part else { return Ok(Transformed::no(part)) };
            let rows = subquery.subquery.as_ref().clone().transform_down_deep(|node| {
                let LogicalPlan::TableScan(scan) = &node else { return Ok(Transformed::no(node)) };
                if let Some(cte) = others.iter().find(|it| it.is_read_by(scan)) {
                    return copy_for(cte, scan, state).map(Transformed::yes);
                }
                is_usable &= !cost::is_shared(scan) || earlier.iter().any(|it| it.is_read_by(scan));
                Ok(Transformed::no(node))
            })?;
            is_usable &= is_repeatable(&rows.data);
            Ok(Transformed::yes(with_subquery(part, rows.data)))
        })?;
        scan.filters.extend(is_usable.then_some(condition.data));
    }
    Ok(scan)
}

/// Whether the shared plan could fail on a row that the filters of every copy would have rejected:
/// only filtered scans read some column, and the plan has an expression that may need those
/// filters.
pub(super) fn may_lose_guard(cte: &SharedCte, scans: &[&TableScan]) -> Result<bool> {
    let is_complete =
        |scan: &&TableScan| scan.filters.iter().all(|predicate| is_in_all(predicate, scans));
    let complete = Vec::from_iter(scans.iter().copied().filter(is_complete));
    if !complete.is_empty() && columns_read(cte, &complete) == columns_read(cte, scans) {
        return Ok(false);
    }
    any_node(&cte.plan, needs_guard)
}

fn is_in_all(filter: &Expr, scans: &[&TableScan]) -> bool {
    scans.iter().all(|scan| scan.filters.contains(filter))
}

fn columns_read(cte: &SharedCte, scans: &[&TableScan]) -> BTreeSet<usize> {
    scans
        .iter()
        .flat_map(|scan| scan.projection.as_ref().unwrap_or(&cte.columns))
        .copied()
        .collect()
}

/// Some columns of the rows of a CTE that pass filters over the columns of its table, optimized.
pub(super) fn with_filters(
    cte: &SharedCte,
    filters: Vec<Expr>,
    columns: &[usize],
    state: &SessionState,
) -> Result<LogicalPlan> {
    select(cte, cte.analyzed.clone(), filters, columns, state)
}

fn select(
    cte: &SharedCte,
    rows: LogicalPlan,
    filters: Vec<Expr>,
    columns: &[usize],
    state: &SessionState,
) -> Result<LogicalPlan> {
    let numbered = columns_of(rows.schema()).into_iter().enumerate();
    let numbered = numbered.map(|(idx, output)| output.alias(column_name(idx))).collect();
    let rows = LogicalPlanBuilder::from(projected(rows, numbered)?);
    let rows = filter(rows.alias(cte.name.clone())?.build()?, filters)?;
    let column = |idx: &usize| Column::new(Some(cte.name.clone()), column_name(*idx));
    let plan = projected(rows, columns.iter().map(column).map(Expr::Column).collect())?;
    // There are no new expressions for the analyzer.
    crate::driver::optimize(state, plan)
}

/// Conditions that hold for every row that any of the scans keeps. Each is a filter of all scans,
/// or has one column, so that it can pass the aggregates and joins that its column passes.
pub(super) fn common_filters(scans: &[&TableScan]) -> Vec<Expr> {
    let Some(first) = scans.first() else { return Vec::new() };
    let mut common = first.filters.clone();
    common.retain(|predicate| is_in_all(predicate, scans));
    let by_column: Vec<_> = scans.iter().map(|scan| filters_by_column(scan, &common)).collect();
    for column in by_column[0].keys() {
        let alternatives =
            by_column.iter().map(|scan_filters| conjunction(scan_filters.get(column)?.clone()));
        common.extend(any_of(alternatives));
    }
    common
}

/// The filters of one column that are not in `common`. They will see the rows of other scans too,
/// so they must not fail.
fn filters_by_column<'a>(scan: &'a TableScan, common: &[Expr]) -> BTreeMap<&'a Column, Vec<Expr>> {
    let mut by_column: BTreeMap<_, Vec<_>> = BTreeMap::new();
    let schema: &DFSchema = &scan.projected_schema;
    for predicate in scan
        .filters
        .iter()
        .filter(|predicate| !common.contains(predicate) && !can_fail(predicate, schema))
    {
        if let [column] = Vec::from_iter(predicate.column_refs())[..] {
            by_column.entry(column).or_default().push(predicate.clone());
        }
    }
    by_column
}
