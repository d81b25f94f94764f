//! Finds the files that the query of a COPY INTO selects by their paths. Only those are recorded.
//!
//! For each scan of the source, the plan is reduced to one with a row for each file, which has only
//! the columns and conditions that follow from partition keys and `filename`. The result depends on
//! what the conditions refer to, and not on what the optimizer can prune.
//!
//! Invariant: the rows of a file that a reduced plan drops do not affect the result of the query.
//! A condition on paths that the reduced plan cannot evaluate exactly is undecided, and stops the load.

use std::sync::Arc;

use datafusion::catalog::MemTable;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{Column, DFSchema, NullEquality, Result};
use datafusion::datasource::{provider_as_source, source_as_provider};
use datafusion::logical_expr::expr::{Exists, InSubquery, WindowFunction};
use datafusion::logical_expr::expr_rewriter::strip_outer_reference;
use datafusion::logical_expr::utils::{conjunction, split_conjunction};
use datafusion::logical_expr::{
    BinaryExpr, Distinct, Expr, Join, JoinType, LogicalPlan, LogicalPlanBuilder, Operator,
    Projection, TableScan, binary_expr, exists, ident, in_subquery, lit,
};
use swath_common::traverse::Traverse;
use swath_dataset::Dataset;
use swath_dataset::provider::DatasetTable;
use swath_plan::expr_properties::{is_volatile_call, may_need_guard};
use swath_plan::inspect::any_node;
use swath_plan::outer_refs::{outer_columns, subquery_of};
use swath_plan::repeatable::is_volatile;

use super::paths::PathColumns;

/// The column of a reduced plan that has the name of the file.
const FILE: &str = "__swath_file";

/// The new files, if a node is a scan of them.
pub(super) fn loaded_dataset(node: &LogicalPlan) -> Option<Arc<Dataset>> {
    let LogicalPlan::TableScan(scan) = node else { return None };
    let table = source_as_provider(&scan.source).ok()?;
    let dataset = table.downcast_ref::<DatasetTable>()?.dataset();
    dataset.options.earlier_loads.is_some().then(|| Arc::clone(dataset))
}

pub(super) fn reads_source(plan: &LogicalPlan) -> Result<bool> {
    any_node(plan, |node| Ok(loaded_dataset(node).is_some()))
}

/// Returns queries for the names of the selected files, or none if all are selected, and whether
/// a condition on paths is undecided.
pub(super) fn plan_selection(
    plan: &LogicalPlan,
    is_target: &dyn Fn(&TableScan) -> bool,
) -> Result<(Vec<LogicalPlan>, bool)> {
    let mut reducer = Reducer { is_target, is_undecided: false };
    let (mut reduced, _) = reducer.reduce(plan, &[])?;
    if !reduced.iter().all(has_conditions) {
        reduced.clear();
    }
    let names = |plan| LogicalPlanBuilder::from(plan).project([ident(FILE)])?.distinct()?.build();
    Ok((reduced.into_iter().map(names).collect::<Result<_>>()?, reducer.is_undecided))
}

fn has_conditions(plan: &LogicalPlan) -> bool {
    plan.exists(|it| Ok(matches!(it, LogicalPlan::Filter(_) | LogicalPlan::Join(_))))
        .unwrap_or(true)
}

/// A reduced plan for each scan of the source outside subqueries, and the path columns of a node.
type Reduced = (Vec<LogicalPlan>, PathColumns);

struct Reducer<'a> {
    is_target: &'a dyn Fn(&TableScan) -> bool,
    is_undecided: bool,
}

impl Reducer<'_> {
    /// `above` has conditions that will be applied to the rows of this node, which may link the
    /// inputs of a join.
    fn reduce(&mut self, plan: &LogicalPlan, above: &[&Expr]) -> Result<Reduced> {
        let (mut all, mut paths) = Reduced::default();
        match plan {
            LogicalPlan::TableScan(scan) => {
                let Some(dataset) = loaded_dataset(plan) else { return Ok((all, paths)) };
                let rows = DatasetTable::new(dataset).path_columns(FILE)?;
                let table = Arc::new(MemTable::try_new(rows.schema(), vec![vec![rows]])?);
                let name = scan.table_name.clone();
                all.push(LogicalPlanBuilder::scan(name, provider_as_source(table), None)?.build()?);
                paths.add_all(all[0].schema());
            }
            LogicalPlan::Filter(filter) => {
                let conditions = split_conjunction(&filter.predicate);
                (all, paths) = self.reduce(&filter.input, &[above, &conditions].concat())?;
                for condition in conditions {
                    if all.is_empty() || !all.iter().all(|it| is_known(condition, &[it.schema()])) {
                        self.leave_to_rows(condition, &paths)?;
                    }
                }
                let apply = |input| filter_files(input, std::slice::from_ref(&filter.predicate));
                all = all.into_iter().map(apply).collect::<Result<_>>()?;
            }
            LogicalPlan::Join(join) => return self.reduce_join(plan, join, above),
            _ => {
                for input in plan.inputs() {
                    let (reduced, below) = self.reduce(input, &[])?;
                    paths.extend(&below.after(plan, input));
                    for files in reduced {
                        all.push(project(files, plan, row_values(plan, input))?);
                    }
                }
            }
        }
        Ok((all, paths))
    }

    /// Takes note of a condition that is not evaluated for each file.
    fn leave_to_rows(&mut self, condition: &Expr, paths: &PathColumns) -> Result<()> {
        let excluded = match condition {
            Expr::Not(test) if matches!(**test, Expr::Exists(Exists { negated: false, .. })) => {
                subquery_of(test)
            }
            Expr::Exists(Exists { negated: true, .. })
            | Expr::InSubquery(InSubquery { negated: true, .. }) => subquery_of(condition),
            _ => None,
        };
        if excluded.is_some_and(|it| self.reads_only_target(&it.subquery)) {
            return Ok(());
        }
        let has_paths_in_subquery = condition.exists(|part| match subquery_of(part) {
            Some(it) if reads_source(&it.subquery)? => {
                let (reduced, paths) = self.reduce(&it.subquery, &[])?;
                Ok(!paths.is_empty() || reduced.iter().any(has_conditions))
            }
            _ => Ok(false),
        })?;
        self.is_undecided |= has_paths_in_subquery || paths.are_used_by(condition);
        Ok(())
    }

    /// Rows that are dropped because the target has them are not lost.
    fn reads_only_target(&self, plan: &LogicalPlan) -> bool {
        let is_other = |node: &LogicalPlan| match node {
            LogicalPlan::TableScan(scan) => Ok(!(self.is_target)(scan)),
            _ => Ok(node.inputs().is_empty()),
        };
        matches!(any_node(plan, is_other), Ok(false))
    }

    fn reduce_join(&mut self, plan: &LogicalPlan, join: &Join, above: &[&Expr]) -> Result<Reduced> {
        let operator = match join.null_equality {
            NullEquality::NullEqualsNull => Operator::IsNotDistinctFrom,
            NullEquality::NullEqualsNothing => Operator::Eq,
        };
        let keys =
            join.on.iter().map(|(left, right)| binary_expr(left.clone(), operator, right.clone()));
        let join_conditions: Vec<Expr> = keys.chain(join.filter.clone()).collect();
        let own: Vec<&Expr> = join_conditions.iter().flat_map(split_conjunction).collect();
        let mut conditions = own.clone();
        let is_inner = join.join_type == JoinType::Inner;
        conditions.extend(above.iter().filter(|_| is_inner));
        let passed = if is_inner { conditions.as_slice() } else { &[] };
        let sides = [self.reduce(&join.left, passed)?, self.reduce(&join.right, passed)?];
        let is_self_join = sides.iter().all(|(side, _)| !side.is_empty());
        // The files that one input excludes are still selected by the other.
        let is_restricted = |(side, _): &Reduced| side.iter().all(has_conditions);
        self.is_undecided |= is_self_join && is_restricted(&sides[0]) != is_restricted(&sides[1]);
        let (mut all, mut joined) = Reduced::default();
        for ((side, paths), is_left) in sides.into_iter().zip([true, false]) {
            let other = if is_left { &join.right } else { &join.left };
            let can_run_alone =
                !is_self_join && !is_volatile(other) && other.all_out_ref_exprs().is_empty();
            // As if the files were the left input.
            let join_type = if is_left { join.join_type } else { join.join_type.swap() };
            let may_be_anti = matches!(join_type, JoinType::Left | JoinType::LeftAnti);
            let skips_loaded = may_be_anti && self.reads_only_target(other);
            let drops_rows = !skips_loaded
                && !matches!(join_type, JoinType::Left | JoinType::Full | JoinType::LeftMark);
            let is_correlated = paths.correlate(other);
            self.is_undecided |= drops_rows && is_correlated && has_conditions(other);
            let links = |it: &&Expr| {
                paths.are_used_by(it)
                    && it.column_refs().iter().any(|it| other.schema().has_column(it))
            };
            if !skips_loaded
                && (is_correlated
                    || conditions.iter().any(links)
                    || !is_inner && own.iter().any(|it| paths.are_used_by(it)))
            {
                joined.add_all(other.schema());
            }
            joined.extend(&paths);
            for files in side {
                let schemas = [files.schema(), other.schema()];
                let known = conditions.iter().filter_map(|it| path_condition(it, &schemas, false));
                let known: Vec<Expr> = known.collect();
                let is_linked = can_run_alone
                    && known.iter().any(|it| schemas.iter().all(|one| !is_known(it, &[one])));
                let is_exact = is_linked && conditions.iter().all(|it| is_known(it, &schemas));
                let is_decided = |condition: &Expr| match join_type {
                    JoinType::Inner | JoinType::LeftSemi | JoinType::Right if is_linked => {
                        is_known(condition, &schemas)
                    }
                    JoinType::Inner | JoinType::LeftSemi => is_known(condition, &schemas[..1]),
                    _ => join_type == JoinType::LeftAnti && is_exact,
                };
                for condition in own.iter().filter(|it| drops_rows && !is_decided(it)) {
                    self.leave_to_rows(condition, &paths)?;
                }
                let join_other = |files, join_type| {
                    let other = LogicalPlan::clone(other);
                    LogicalPlanBuilder::from(files)
                        .join_on(other, join_type, conjunction(known))?
                        .build()
                };
                all.push(match join_type {
                    JoinType::Inner | JoinType::LeftSemi if is_linked => {
                        join_other(files, join_type)?
                    }
                    JoinType::Left | JoinType::LeftAnti if is_exact => {
                        join_other(files, join_type)?
                    }
                    JoinType::Inner | JoinType::LeftSemi => filter_files(files, &join_conditions)?,
                    JoinType::Left | JoinType::LeftAnti => files,
                    // Without a file, rows of the other input would be padded with NULL, so no later
                    // condition can be applied.
                    JoinType::Right if is_linked => {
                        project(join_other(files, JoinType::LeftSemi)?, plan, Vec::new())?
                    }
                    _ => project(files, plan, Vec::new())?,
                });
            }
        }
        Ok((all, joined))
    }
}

/// Applies to a reduced plan what `conditions` imply for its columns.
fn filter_files(files: LogicalPlan, conditions: &[Expr]) -> Result<LogicalPlan> {
    let known = conditions.iter().filter_map(|it| path_condition(it, &[files.schema()], false));
    let Some(condition) = conjunction(known) else { return Ok(files) };
    LogicalPlanBuilder::from(files).filter(condition)?.build()
}

/// For the first columns of a node, their values in terms of `input`, where a condition on them
/// could as well be applied to that input.
fn row_values(node: &LogicalPlan, input: &LogicalPlan) -> Vec<Option<Expr>> {
    let columns = || input.schema().columns().into_iter().map(Expr::Column);
    match node {
        LogicalPlan::Projection(projection) => projection.expr.iter().cloned().map(Some).collect(),
        LogicalPlan::SubqueryAlias(_)
        | LogicalPlan::Union(_)
        | LogicalPlan::Sort(_)
        | LogicalPlan::Distinct(Distinct::All(_)) => columns().map(Some).collect(),
        LogicalPlan::Distinct(Distinct::On(on)) => {
            let is_key = |value: &Expr| on.on_expr.contains(&value.clone().unalias());
            on.select_expr.iter().map(|value| is_key(value).then(|| value.clone())).collect()
        }
        LogicalPlan::Aggregate(aggregate)
            if !matches!(aggregate.group_expr[..], [Expr::GroupingSet(_)]) =>
        {
            aggregate.group_expr.iter().cloned().map(Some).collect()
        }
        LogicalPlan::Window(window) => {
            let is_key = |column: &Expr| {
                window.window_expr.iter().all(|call| match call.clone().unalias() {
                    Expr::WindowFunction(call) => {
                        let WindowFunction { params, .. } = *call;
                        params.partition_by.contains(column)
                    }
                    _ => false,
                })
            };
            columns().map(|column| is_key(&column).then_some(column)).collect()
        }
        LogicalPlan::Unnest(unnest) => {
            let is_kept = |column: &Column| {
                input.schema().has_column(column) && !unnest.exec_columns.contains(column)
            };
            let node_columns = node.schema().columns().into_iter();
            node_columns.map(|column| is_kept(&column).then_some(Expr::Column(column))).collect()
        }
        _ => Vec::new(),
    }
}

/// Gives a reduced plan those columns of `node` whose `values` it can compute.
fn project(
    reduced: LogicalPlan,
    node: &LogicalPlan,
    values: Vec<Option<Expr>>,
) -> Result<LogicalPlan> {
    let columns =
        values.into_iter().zip(node.schema().iter()).filter_map(|(value, (table, field))| {
            let value = value.filter(|value| is_known(value, &[reduced.schema()]))?;
            Some(value.unalias().alias_qualified(table.cloned(), field.name()))
        });
    let file = Expr::from(reduced.schema().qualified_field_with_unqualified_name(FILE)?);
    let columns = columns.chain([file]).collect();
    Projection::try_new(columns, Arc::new(reduced)).map(LogicalPlan::Projection)
}

/// A condition on the columns of `schemas` that holds for every row for which `condition` does, or
/// for which it is false if it `is_negated`.
fn path_condition(condition: &Expr, schemas: &[&Arc<DFSchema>], is_negated: bool) -> Option<Expr> {
    match condition {
        _ if is_known(condition, schemas) => {
            Some(if is_negated { !condition.clone() } else { condition.clone() })
        }
        Expr::Not(inner) => path_condition(inner, schemas, !is_negated),
        Expr::BinaryExpr(BinaryExpr { left, op: op @ (Operator::And | Operator::Or), right }) => {
            let [left, right] = [left, right].map(|it| path_condition(it, schemas, is_negated));
            match (*op == Operator::And) != is_negated {
                true => conjunction(left.into_iter().chain(right)),
                false => Some(left?.or(right?)),
            }
        }
        Expr::Exists(Exists { negated, .. }) | Expr::InSubquery(InSubquery { negated, .. })
            if *negated == is_negated =>
        {
            subquery_condition(condition, schemas)
        }
        _ => None,
    }
}

/// A condition on the columns of `schemas` that holds if the subquery of EXISTS or IN has a match.
fn subquery_condition(test: &Expr, schemas: &[&Arc<DFSchema>]) -> Option<Expr> {
    let plan = Arc::new(widen(&subquery_of(test)?.subquery, schemas).ok()?);
    // Unlike `is_known`, this sees the outer references of nested subqueries.
    let is_complete = outer_columns(&plan).ok()?.iter().all(|it| has_column(schemas, it));
    let condition = match test {
        Expr::InSubquery(test) if is_known(&test.expr, schemas) => {
            in_subquery(Expr::clone(&test.expr), plan)
        }
        _ => exists(plan),
    };
    let is_linked = !is_known(&condition, &[]);
    (is_complete && is_linked && is_known(&condition, schemas)).then_some(condition)
}

/// A superset of the rows of a subquery, without its conditions on other outer columns.
fn widen(plan: &LogicalPlan, schemas: &[&Arc<DFSchema>]) -> Result<LogicalPlan> {
    let mut plan = plan.clone();
    match &mut plan {
        LogicalPlan::Filter(filter) => {
            let is_missing = |part: &Expr| {
                Ok(matches!(part, Expr::OuterReferenceColumn(_, it) if !has_column(schemas, it)))
            };
            let mut kept = split_conjunction(&filter.predicate);
            kept.retain(|it| matches!(it.exists(is_missing), Ok(false)));
            kept.retain(|it| !relies_on_others(it, filter.input.schema()));
            filter.predicate = conjunction(kept.into_iter().cloned()).unwrap_or_else(|| lit(true));
        }
        LogicalPlan::Limit(limit) => return widen(&limit.input, schemas),
        LogicalPlan::Projection(_)
        | LogicalPlan::SubqueryAlias(_)
        | LogicalPlan::Sort(_)
        | LogicalPlan::Distinct(Distinct::All(_)) => {}
        _ => return Ok(plan),
    }
    Ok(plan.map_children(|input| widen(&input, schemas).map(Transformed::yes))?.data)
}

/// Whether a condition of a subquery may fail for pairs of rows that its other conditions exclude.
/// The keys of a join are computed for all rows in any case.
fn relies_on_others(condition: &Expr, schema: &DFSchema) -> bool {
    let are_keys = |inner: &Expr, outer: &Expr| !inner.contains_outer() && !outer.any_column_refs();
    let is_join_key = matches!(condition, Expr::BinaryExpr(BinaryExpr { left, op, right })
        if *op == Operator::Eq && (are_keys(left, right) || are_keys(right, left)));
    condition.contains_outer()
        && !is_join_key
        && may_need_guard(&strip_outer_reference(condition.clone()), schema)
}

fn has_column(schemas: &[&Arc<DFSchema>], column: &Column) -> bool {
    schemas.iter().any(|schema| schema.has_column(column))
}

/// Whether an expression refers only to these columns, and has the same value each time.
fn is_known(value: &Expr, schemas: &[&Arc<DFSchema>]) -> bool {
    let has = |column: &Column| has_column(schemas, column);
    let is_unknown = |part: &Expr| {
        let subquery = match part {
            Expr::Column(column) => return Ok(!has(column)),
            Expr::OuterReferenceColumn(..) => return Ok(true),
            Expr::ScalarSubquery(subquery) => subquery,
            Expr::InSubquery(test) => &test.subquery,
            Expr::Exists(test) => &test.subquery,
            Expr::SetComparison(test) => &test.subquery,
            _ => return Ok(is_volatile_call(part)),
        };
        let is_missing =
            |outer: &Expr| !matches!(outer, Expr::OuterReferenceColumn(_, it) if has(it));
        Ok(is_volatile(&subquery.subquery) || subquery.outer_ref_columns.iter().any(is_missing))
    };
    matches!(value.exists(is_unknown), Ok(false))
}
