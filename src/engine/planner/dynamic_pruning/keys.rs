//! Follows an expression down a plan to the scans in which it depends only on the paths of files.

use datafusion::arrow::array::AsArray;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Column, Result};
use datafusion::datasource::DefaultTableSource;
use datafusion::execution::SessionState;
use datafusion::logical_expr::{Expr, JoinType, LogicalPlan, TableScan};
use swath_common::traverse::Traverse;
use swath_dataset::provider::DatasetTable;

/// An expression is not followed through more plan nodes than this.
const DEPTH_MAX: usize = 64;

/// A scan, and an expression over its partition keys.
pub(super) struct ScanKey<'a> {
    pub(super) scan: &'a TableScan,
    pub(super) table: &'a DatasetTable,
    pub(super) key: Expr,
    /// The position of the input at each node on the way to the scan.
    route: Vec<usize>,
}

/// The table of a scan, if a filter could skip some of its files by their paths.
pub(super) fn partitioned_table(scan: &TableScan) -> Option<&DatasetTable> {
    let source = scan.source.downcast_ref::<DefaultTableSource>()?;
    let table = source.table_provider.downcast_ref::<DatasetTable>()?;
    let dataset = table.dataset();
    let has_keys = !dataset.partitions.fields.is_empty() || dataset.options.filename;
    (has_keys && dataset.files.len() > 1 && scan.fetch.is_none()).then_some(table)
}

/// The scans whose files decide the value of an expression over the output of a plan.
pub(super) fn find_scan_keys<'a>(plan: &'a LogicalPlan, expr: &Expr) -> Vec<ScanKey<'a>> {
    let on_paths = trace_to_scans(plan, expr).into_iter().filter_map(|(scan, key, route)| {
        let table = partitioned_table(scan).filter(|table| table.decides_by_path(&key))?;
        Some(ScanKey { scan, table, key, route })
    });
    on_paths.collect()
}

/// The scans from which an expression gets all its columns, each with the expression over its own
/// columns and with its route.
pub(super) fn trace_to_scans<'a>(
    plan: &'a LogicalPlan,
    expr: &Expr,
) -> Vec<(&'a TableScan, Expr, Vec<usize>)> {
    let (mut found, mut pending) = (Vec::new(), vec![(plan, expr.clone(), Vec::<usize>::new())]);
    while let Some((node, key, route)) = pending.pop() {
        if let LogicalPlan::TableScan(scan) = node {
            found.push((scan, key, route));
        } else if route.len() < DEPTH_MAX && key.any_column_refs() {
            for (idx, input) in node.inputs().into_iter().enumerate() {
                let below = replace_columns(&key, &|column| input_value(node, idx, input, column));
                pending.extend(below.map(|key| (input, key, [&route[..], &[idx]].concat())));
            }
        }
    }
    found
}

/// The value of an output column in one input of a node. `None` unless removing the input rows with
/// some value removes only output rows with that value.
pub(in crate::planner) fn input_value(
    node: &LogicalPlan,
    input_idx: usize,
    input: &LogicalPlan,
    column: &Column,
) -> Option<Expr> {
    let position = node.schema().maybe_index_of_column(column)?;
    let is_kept = match node {
        LogicalPlan::Projection(projection) => {
            return Some(projection.expr.get(position)?.clone().unalias());
        }
        LogicalPlan::Aggregate(aggregate) => {
            let key = aggregate.group_expr.get(position)?.clone().unalias();
            return Some(key).filter(|key| !matches!(key, Expr::GroupingSet(_)));
        }
        LogicalPlan::SubqueryAlias(_) | LogicalPlan::Union(_) => {
            return Some(Expr::Column(input.schema().iter().nth(position)?.into()));
        }
        LogicalPlan::Filter(_) => true,
        LogicalPlan::Sort(sort) => sort.fetch.is_none(),
        LogicalPlan::Join(join) => match join.join_type {
            JoinType::Inner => true,
            JoinType::Full => false,
            JoinType::Left | JoinType::LeftSemi | JoinType::LeftAnti | JoinType::LeftMark => {
                input_idx == 0
            }
            JoinType::Right | JoinType::RightSemi | JoinType::RightAnti | JoinType::RightMark => {
                input_idx == 1
            }
        },
        _ => false,
    };
    (is_kept && input.schema().has_column(column)).then(|| Expr::Column(column.clone()))
}

/// `None` if a column has no replacement, or if the expression grows too much.
pub(in crate::planner) fn replace_columns(
    expr: &Expr,
    replace: &dyn Fn(&Column) -> Option<Expr>,
) -> Option<Expr> {
    const COLUMNS_MAX: usize = 1000;
    let (mut is_complete, mut count) = (true, 0);
    let replaced = expr.clone().transform_up(|part| {
        let Expr::Column(column) = &part else { return Ok(Transformed::no(part)) };
        count += 1;
        let value = replace(column).filter(|_| count <= COLUMNS_MAX);
        is_complete &= value.is_some();
        Ok(Transformed::yes(value.unwrap_or(part)))
    });
    replaced.data().ok().filter(|_| is_complete)
}

/// Lets the scans of a plan skip files. Only rows for which `condition` is not true get lost.
pub(super) fn prune_scans(
    plan: &LogicalPlan,
    condition: &Expr,
    state: &SessionState,
) -> Result<LogicalPlan> {
    let mut pruned = plan.clone();
    for ScanKey { table, key, route, .. } in find_scan_keys(plan, condition) {
        // A plain equality that matches no partition would be reported as a misspelling.
        let filter = key.is_true();
        // The condition may fail for partitions that the statement excludes in another way.
        let Ok(holds) = table.evaluate_on_paths(state, &filter) else { continue };
        if holds.as_boolean().false_count() > 0 {
            pruned = add_filter(pruned, &route, &filter)?;
        }
    }
    Ok(pruned)
}

fn add_filter(mut node: LogicalPlan, route: &[usize], filter: &Expr) -> Result<LogicalPlan> {
    if let LogicalPlan::TableScan(scan) = &mut node {
        scan.filters.push(filter.clone());
    }
    let Some((wanted, rest)) = route.split_first() else { return Ok(node) };
    let mut positions = 0..;
    node.map_children(|input| match positions.next() == Some(*wanted) {
        true => add_filter(input, rest, filter).map(Transformed::yes),
        false => Ok(Transformed::no(input)),
    })
    .data()
}
