//! Follows a value back through a plan, to the columns and literals that it comes from.

use std::collections::HashSet;

use datafusion::common::ScalarValue;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::datasource::source_as_provider;
use datafusion::logical_expr::utils::grouping_set_to_exprlist;
use datafusion::logical_expr::{Distinct, Expr, ExprSchemable, LogicalPlan, TableScan};
use swath_common::traverse::Traverse;
use swath_functions::cast::implicit;
use swath_functions::datetime::units::{Extent, extent_of, is_fine_literal};
use swath_functions::string::number_key;

use super::nesting::{Nesting, Path, path_before_cast};
use super::{passed_operands, printed_operand};
use crate::work_table::WorkTable;

/// Where some of the values of an expression come from.
pub enum ValueSource<'a> {
    /// With its position in the schema of the table.
    Column(&'a TableScan, usize),
    /// A field of the structs or maps in such a column, by its position at each level.
    Part(&'a TableScan, usize, Vec<usize>),
    Literal(&'a ScalarValue),
    /// A TIMESTAMP literal with nanoseconds, or the current time.
    ConstantTime(&'a Expr),
    Computed,
}

/// How far a value is followed. Each includes the ones before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reach {
    /// As long as it is unchanged. A list stands for its items.
    Values,
    /// Also into all fields of a struct or a map, and through implicit casts to strings.
    Contents,
    /// Also into the operands that it is computed from.
    Inputs,
}

/// The result of [`trace`].
#[derive(Default)]
pub struct Trace<'a> {
    /// Where the value starts.
    pub sources: Vec<ValueSource<'a>>,
    /// The nodes that it passes.
    pub nodes: Vec<&'a LogicalPlan>,
    /// Whether the value is the sort key of a number that is kept as a string.
    pub is_number_key: bool,
}

/// The sources of an expression over the columns of `inputs`, the innermost query first. `anchors`
/// has the name and the first term of each recursive CTE.
pub fn find_sources<'a>(
    value: &'a Expr,
    inputs: &[&'a LogicalPlan],
    anchors: &'a [(String, LogicalPlan)],
) -> Vec<ValueSource<'a>> {
    trace(value, inputs, anchors, Reach::Values).sources
}

/// The general form of [`find_sources`].
pub fn trace<'a>(
    value: &'a Expr,
    inputs: &[&'a LogicalPlan],
    anchors: &'a [(String, LogicalPlan)],
    reach: Reach,
) -> Trace<'a> {
    let (outer, parameters, pending) = (inputs.to_vec(), Vec::new(), Vec::new());
    let found = Trace::default();
    let mut search =
        Search { reach, outer, anchors, parameters, pending, found, is_number_key: None };
    search.visit_expr(value, &[], inputs);
    // The references to a CTE share its nodes.
    let mut visited = HashSet::new();
    while let Some((plan, idx, path)) = search.pending.pop() {
        if visited.insert((std::ptr::from_ref(plan), idx, path.clone())) {
            search.found.nodes.push(plan);
            search.visit_column(plan, idx, &path);
        }
    }
    Trace { is_number_key: search.is_number_key == Some(true), ..search.found }
}

/// The constant that decides which unit a timestamp needs, if it comes only from constants.
pub fn find_constant_time(value: &Expr, inputs: &[&LogicalPlan]) -> Option<Expr> {
    let constants = find_sources(value, inputs, &[]).into_iter().map(|source| match source {
        ValueSource::ConstantTime(time) => Some(time.clone()),
        ValueSource::Literal(time) => Some(Expr::Literal(time.clone(), None)),
        _ => None,
    });
    let constants = constants.collect::<Option<Vec<_>>>()?.into_iter();
    constants.max_by_key(|it| (is_fine_literal(it), extent_of(it) != Extent::Near))
}

struct Search<'a> {
    reach: Reach,
    /// The plans that outer references may refer to.
    outer: Vec<&'a LogicalPlan>,
    anchors: &'a [(String, LogicalPlan)],
    /// The parameters of the enclosing lambdas, each with the operand that supplies its values.
    parameters: Vec<(&'a String, &'a Expr)>,
    pending: Vec<(&'a LogicalPlan, usize, Path)>,
    found: Trace<'a>,
    /// What the outermost function of [`number_key`] returns, once one is found.
    is_number_key: Option<bool>,
}

impl<'a> Search<'a> {
    fn visit_expr(&mut self, expr: &'a Expr, path: &[usize], inputs: &[&'a LogicalPlan]) {
        match expr {
            Expr::Column(column) | Expr::OuterReferenceColumn(_, column) => {
                let found = inputs.iter().chain(self.outer.iter().rev()).find_map(|plan| {
                    Some((*plan, plan.schema().maybe_index_of_column(column)?, path.to_vec()))
                });
                self.found.sources.extend(found.is_none().then_some(ValueSource::Computed));
                self.pending.extend(found);
            }
            Expr::ScalarSubquery(subquery) => {
                self.outer.extend(inputs);
                self.pending.push((subquery.subquery.as_ref(), 0, path.to_vec()));
            }
            Expr::LambdaVariable(variable) => {
                let mut names = self.parameters.iter().map(|(name, _)| *name);
                let Some(at) = names.rposition(|name| *name == variable.name) else {
                    return self.found.sources.push(ValueSource::Computed);
                };
                let inner = self.parameters.split_off(at);
                self.visit_expr(inner[0].1, path, inputs);
                self.parameters.extend(inner);
            }
            Expr::Literal(value, _) if path.is_empty() => {
                self.found.sources.push(ValueSource::Literal(value));
            }
            _ if is_fine_literal(expr) => {
                self.found.sources.push(ValueSource::ConstantTime(expr));
            }
            Expr::Cast(cast) if cast.expr.as_literal().is_some() => {
                self.visit_expr(&cast.expr, path, inputs);
            }
            _ => self.visit_operands(expr, path, inputs),
        }
    }

    fn visit_operands(&mut self, expr: &'a Expr, path: &[usize], inputs: &[&'a LogicalPlan]) {
        if let Expr::ScalarFunction(call) = expr {
            self.is_number_key = self.is_number_key.or(number_key::returns_key(call.name()));
        }
        let type_of = |value: &Expr| inputs.iter().find_map(|it| value.get_type(it.schema()).ok());
        let (depth, is_exact) = (self.parameters.len(), self.reach == Reach::Values);
        let mut operands: Vec<(&'a Expr, Path)> = match (expr, Nesting::from_call(expr)) {
            (_, Some(Nesting::Builds(_))) if is_exact && path.is_empty() => Vec::new(),
            (_, Some(nesting)) => {
                if let Nesting::Applies(given, lambda) = nesting {
                    self.parameters.extend(lambda.params.iter().zip(given));
                }
                nesting.follow(expr, path, &type_of).unwrap_or_default()
            }
            (Expr::Cast(cast), _) if implicit::is_cast(expr) => {
                let before = match path {
                    [] => (!is_exact || printed_operand(expr).is_none()).then(Path::new),
                    _ => type_of(&cast.expr)
                        .and_then(|given| path_before_cast(path, &given, cast.field.data_type())),
                };
                Vec::from_iter(before.map(|path| (cast.expr.as_ref(), path)))
            }
            _ => passed_operands(expr).into_iter().map(|it| (it, path.to_vec())).collect(),
        };
        self.found.sources.extend(operands.is_empty().then_some(ValueSource::Computed));
        if operands.is_empty() && self.reach == Reach::Inputs {
            // The closure does not fail.
            let _ = expr.apply_children(|child| {
                operands.push((child, Path::new()));
                Ok(TreeNodeRecursion::Continue)
            });
        }
        operands.into_iter().for_each(|(operand, path)| self.visit_expr(operand, &path, inputs));
        self.parameters.truncate(depth);
    }

    fn visit_column(&mut self, plan: &'a LogicalPlan, idx: usize, path: &[usize]) {
        let inputs = plan.inputs();
        // Aggregates and window calls are the last columns of their nodes.
        let from_end = plan.schema().fields().len().saturating_sub(idx + 1);
        let definition = match plan {
            LogicalPlan::TableScan(scan) => {
                let anchor = self.anchors.iter().rfind(|(name, _)| name == scan.table_name.table());
                let anchor = anchor.filter(|_| is_work_table(scan));
                self.pending.extend(anchor.map(|(_, first)| (first, idx, path.to_vec())));
                let column = scan.projection.as_ref().map_or(idx, |projection| projection[idx]);
                return self.found.sources.push(match path {
                    [] => ValueSource::Column(scan, column),
                    _ => ValueSource::Part(scan, column, path.to_vec()),
                });
            }
            LogicalPlan::Projection(projection) => projection.expr.get(idx),
            LogicalPlan::Distinct(Distinct::On(distinct)) => distinct.select_expr.get(idx),
            LogicalPlan::Window(window) if from_end < window.window_expr.len() => {
                window.window_expr.iter().nth_back(from_end)
            }
            LogicalPlan::Aggregate(aggregate) => {
                let keys = grouping_set_to_exprlist(&aggregate.group_expr).unwrap_or_default();
                aggregate.aggr_expr.iter().nth_back(from_end).or(keys.get(idx).copied())
            }
            LogicalPlan::Values(values) => {
                return values.values.iter().for_each(|row| self.visit_expr(&row[idx], path, &[]));
            }
            LogicalPlan::Join(_) | LogicalPlan::Unnest(_) => {
                let (table, field) = plan.schema().qualified_field(idx);
                self.outer.push(inputs[0]);
                return self.pending.extend(inputs.into_iter().find_map(|input| {
                    let idx = input.schema().index_of_column_by_name(table, field.name())?;
                    Some((input, idx, path.to_vec()))
                }));
            }
            LogicalPlan::EmptyRelation(_) | LogicalPlan::Extension(_) => None,
            _ => return self.pending.extend(inputs.into_iter().map(|it| (it, idx, path.to_vec()))),
        };
        match definition {
            Some(expr) => self.visit_expr(expr, path, &inputs),
            None => self.found.sources.push(ValueSource::Computed),
        }
    }
}

fn is_work_table(scan: &TableScan) -> bool {
    source_as_provider(&scan.source).is_ok_and(|table| table.is::<WorkTable>())
}
