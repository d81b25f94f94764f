//! Follows the result columns of a COPY INTO back to its source: which of them have the name of the
//! file, and which get their default because the file of a row lacks them.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::Transformed;
use datafusion::datasource::provider_as_source;
use datafusion::logical_expr::{
    Distinct, Expr, ExprSchemable, LogicalPlan, LogicalPlanBuilder, Projection, lit, when,
};
use swath_common::notes::NoteKind;
use swath_common::traverse::Traverse;
use swath_dataset::provider::DatasetTable;
use swath_functions::cast::common_type::{Context, common_type};
use swath_plan::cte_marker::Marker;
use swath_sql::binder::identifiers::is_same_name;
use swath_sql::types::assignment::TargetColumn;

use super::selection::loaded_dataset;
use crate::planner::Planner;

/// The first column of a query that has the names of the files unchanged.
pub(super) fn find_name_column(plan: &LogicalPlan) -> Option<usize> {
    let has_names = |it: &LogicalPlan| Ok(loaded_dataset(it).is_some_and(|it| it.options.filename));
    if matches!(plan.exists(has_names), Ok(false)) {
        return None;
    }
    (0..plan.schema().fields().len()).find(|idx| is_name(plan, *idx))
}

/// The values of a column of a node, each with the position of the input that it refers to.
fn values_of(node: &LogicalPlan, idx: usize) -> Vec<(usize, Expr)> {
    let inputs = node.inputs().into_iter().enumerate();
    let value = match node {
        LogicalPlan::Projection(projection) => projection.expr.get(idx),
        LogicalPlan::Distinct(Distinct::On(on)) => on.select_expr.get(idx),
        LogicalPlan::Aggregate(it) if !matches!(it.group_expr[..], [Expr::GroupingSet(_)]) => {
            it.group_expr.iter().chain(&it.aggr_expr).nth(idx)
        }
        LogicalPlan::SubqueryAlias(_) | LogicalPlan::Union(_) => {
            return inputs.map(|(at, it)| (at, it.schema().qualified_field(idx).into())).collect();
        }
        _ => {
            let column = node.schema().qualified_field(idx);
            let having = inputs.filter(|(_, it)| it.schema().has_column(&column.into()));
            return having.map(|(at, _)| (at, column.into())).collect();
        }
    };
    Vec::from_iter(value.map(|value| (0, value.clone())))
}

/// The column of `input` that a value passes on.
fn find_copied(value: &Expr, input: &LogicalPlan) -> Option<usize> {
    match value {
        Expr::Alias(alias) => find_copied(&alias.expr, input),
        Expr::Column(column) => input.schema().maybe_index_of_column(column),
        _ => None,
    }
}

fn is_name_of_scan(node: &LogicalPlan, idx: usize) -> bool {
    loaded_dataset(node).is_some_and(|it| it.filename_position() == Some(idx))
}

fn is_name(node: &LogicalPlan, idx: usize) -> bool {
    let (values, inputs) = (values_of(node, idx), node.inputs());
    let is_copy = |(at, value): &(usize, Expr)| {
        find_copied(value, inputs[*at]).is_some_and(|idx| is_name(inputs[*at], idx))
    };
    is_name_of_scan(node, idx) || !values.is_empty() && values.iter().all(is_copy)
}

/// The column of the source that a column of a node has unchanged, other than `filename`.
pub(super) fn find_source_column(node: &LogicalPlan, idx: usize) -> Option<String> {
    if loaded_dataset(node).is_some() {
        return (!is_name_of_scan(node, idx)).then(|| node.schema().field(idx).name().clone());
    }
    let values = values_of(node, idx);
    let [(at, value)] = &values[..] else { return None };
    let input = node.inputs()[*at];
    find_source_column(input, find_copied(value, input)?)
}

/// Gives the rows of a file that lacks a column its default, as a load of that file alone would.
/// `rows` converts the columns of the query, to those of the table that are called `names`.
pub(super) fn fill_defaults(
    planner: &Planner<'_>,
    mut rows: Projection,
    names: &[String],
    table: &[TargetColumn],
) -> swath_common::error::Result<LogicalPlan> {
    for column in table {
        let Some(default) = &column.default else { continue };
        let Some(idx) = names.iter().position(|it| is_same_name(it, column.field.name())) else {
            continue;
        };
        let (value, schema) = (rows.expr[idx].clone(), Arc::clone(rows.input.schema()));
        let Some(given) = value.column_refs().into_iter().next().cloned() else { continue };
        let (qualifier, field) = rows.schema.qualified_field(idx);
        let common = common_type(field.data_type(), column.field.data_type(), Context::Rows);
        let (Some(common), flag) = (common, format!("__swath_lacks_{idx}")) else { continue };
        let Some(input) = add_flag(&rows.input, schema.index_of_column(&given)?, &flag)? else {
            continue;
        };
        let state = planner.executor.borrow_state();
        let default = column.assign(default.clone(), None, &schema, &state)?;
        let convert = |value: Expr| value.unalias().cast_to(&common, schema.as_ref());
        // The columns of a JSON file are those of its start, so it may have a value after all.
        let is_missing = named_column(&input, &flag)?.and(Expr::Column(given).is_null());
        let filled = when(is_missing, convert(default)?).otherwise(convert(value)?)?;
        rows.expr[idx] = filled.alias_qualified(qualifier.cloned(), field.name());
        rows = Projection::try_new(rows.expr, Arc::new(input))?;
    }
    Ok(LogicalPlan::Projection(rows))
}

fn named_column(plan: &LogicalPlan, name: &str) -> Result<Expr> {
    Ok(plan.schema().qualified_field_with_unqualified_name(name)?.into())
}

/// Adds the column `flag`, which is true where the column `idx` is passed on from a file that lacks
/// it. `None` if there are no such rows, or if the query has combined them with others.
fn add_flag(node: &LogicalPlan, idx: usize, flag: &str) -> Result<Option<LogicalPlan>> {
    if let (Some(dataset), LogicalPlan::TableScan(scan)) = (loaded_dataset(node), node) {
        let lacking: Vec<Expr> = dataset.files_without(idx).map(lit).collect();
        if lacking.is_empty() {
            return Ok(None);
        }
        dataset.notes.withdraw(NoteKind::MissingColumn, node.schema().field(idx).name());
        let dataset = Arc::new(dataset.with_filename());
        let source = provider_as_source(Arc::new(DatasetTable::new(Arc::clone(&dataset))));
        let scan = LogicalPlanBuilder::scan(scan.table_name.clone(), source, None)?;
        let name = named_column(scan.plan(), dataset.options.filename_column())?;
        let columns = node.schema().columns().into_iter().map(Expr::Column);
        let flag = name.in_list(lacking, false).alias(flag);
        return scan.project(columns.chain([flag]))?.build().map(Some);
    }
    let keeps_rows = match node {
        // All copies of a shared CTE must stay the same.
        LogicalPlan::SubqueryAlias(_) => Marker::from_plan(node).is_none(),
        LogicalPlan::Distinct(_)
        | LogicalPlan::Filter(_)
        | LogicalPlan::Join(_)
        | LogicalPlan::Projection(_)
        | LogicalPlan::Sort(_)
        | LogicalPlan::Unnest(_)
        | LogicalPlan::Window(_) => true,
        _ => false,
    };
    let Some((at, value)) = values_of(node, idx).pop().filter(|_| keeps_rows) else {
        return Ok(None);
    };
    let input = node.inputs()[at];
    let Some(idx) = find_copied(&value, input) else { return Ok(None) };
    let Some(flagged) = add_flag(input, idx, flag)? else { return Ok(None) };
    let mut positions = 0..;
    let replace = |old: LogicalPlan| {
        Ok(Transformed::yes(if positions.next() == Some(at) { flagged.clone() } else { old }))
    };
    let mut node = node.clone().map_children(replace)?.data;
    match &mut node {
        LogicalPlan::Projection(it) => it.expr.push(named_column(&flagged, flag)?),
        LogicalPlan::Distinct(Distinct::On(it)) => {
            it.select_expr.push(named_column(&flagged, flag)?)
        }
        _ => {}
    }
    node.recompute_schema().map(Some)
}
