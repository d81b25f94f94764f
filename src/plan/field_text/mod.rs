//! The text of fields: `$1,200` in a CSV file has the value 1200, and a cast of it to a string
//! returns it as it is written.
//!
//! The binder casts the operands that an operation reads as strings, and `optimizer::field_text`
//! carries the text from the scan to each cast. Both follow values as this module does.

mod blob_parts;
mod string_operands;

use std::collections::HashSet;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::ScalarValue;
use datafusion::datasource::source_as_provider;
use datafusion::logical_expr::utils::grouping_set_to_exprlist;
use datafusion::logical_expr::{Distinct, Expr, LogicalPlan, TableScan};
use swath_common::nested_types::list_item;
use swath_functions::cast::implicit::{self, Mode};
use swath_functions::datetime::units::{Extent, extent_of, is_current_time, is_fine_literal};
use swath_functions::registry::{Property, has_property, written_name};

pub use self::blob_parts::find_blob_parts;
pub use self::string_operands::{accepts_string, reads_as_string};
use crate::work_table::WorkTable;

/// The name of the column that holds the text of another.
pub fn text_name(column: &str) -> String {
    format!("__swath_text_{column}")
}

/// VARCHAR, or lists of it for lists.
pub fn text_type(data_type: &DataType) -> DataType {
    list_item(data_type)
        .map_or(DataType::Utf8View, |item| DataType::new_list(text_type(item.data_type()), true))
}

/// The operand of a cast to a string, a BLOB or a list of them.
pub fn printed_operand(expr: &Expr) -> Option<&Expr> {
    let (operand, mut target) = match expr {
        Expr::Cast(cast) => (&cast.expr, cast.field.data_type()),
        Expr::TryCast(cast) => (&cast.expr, cast.field.data_type()),
        _ => return None,
    };
    while let Some(item) = list_item(target) {
        target = item.data_type();
    }
    (target.is_string() || target.is_binary()).then_some(operand.as_ref())
}

/// The name and the arguments of a call of any kind.
pub fn call_parts(expr: &Expr) -> Option<(&str, &[Expr])> {
    let (name, args) = match expr {
        Expr::ScalarFunction(call) => (call.name(), &call.args),
        Expr::HigherOrderFunction(call) => (call.name(), &call.args),
        Expr::AggregateFunction(call) => (call.func.name(), &call.params.args),
        Expr::WindowFunction(call) => (call.fun.name(), &call.params.args),
        _ => return None,
    };
    Some((written_name(name), args.as_slice()))
}

/// The operands whose values an expression returns unchanged, alone or as the items of a list.
pub fn passed_operands(expr: &Expr) -> Vec<&Expr> {
    use Property::{CombinesLists, ListsArguments, PicksItem, PicksValue, UnifiesArguments};
    match (expr, call_parts(expr)) {
        (Expr::Alias(alias), _) => vec![alias.expr.as_ref()],
        (Expr::Unnest(unnest), _) => vec![unnest.expr.as_ref()],
        (Expr::Cast(cast), _) if implicit::is_cast(expr) && printed_operand(expr).is_none() => {
            vec![cast.expr.as_ref()]
        }
        (Expr::Case(case), _) => {
            let results = case.when_then_expr.iter().map(|(_, then)| then).chain(&case.else_expr);
            results.map(|result| &**result).collect()
        }
        // A median may lie between two values.
        (_, None | Some(("median" | "array_median", _))) => Vec::new(),
        (_, Some(("lag" | "lead", [value, _, default]))) => vec![value, default],
        (_, Some((name, args))) => {
            let has = |property| has_property(name, property);
            match has(UnifiesArguments) || has(ListsArguments) || has(CombinesLists) {
                true => args.iter().collect(),
                false => Vec::from_iter(args.first().filter(|_| has(PicksValue) || has(PicksItem))),
            }
        }
    }
}

/// Where some of the values of an expression come from.
pub enum Source<'a> {
    /// With its position in the schema of the table.
    Column(&'a TableScan, usize),
    Literal(&'a ScalarValue),
    /// A number that a CASE has turned into a string.
    PrintedNumber,
    /// A TIMESTAMP literal with nanoseconds, or the current time.
    ConstantTime(&'a Expr),
    /// A field of a struct: the arguments of `get_field`, and the plans that they refer to.
    Member(&'a [Expr], Vec<&'a LogicalPlan>),
    Computed,
}

/// The sources of an expression over the columns of `inputs`, the innermost query first. `anchors`
/// has the name and the first term of each recursive CTE.
pub fn find_sources<'a>(
    value: &'a Expr,
    inputs: &[&'a LogicalPlan],
    anchors: &'a [(String, LogicalPlan)],
) -> Vec<Source<'a>> {
    let outer = inputs.to_vec();
    let mut search = Search { outer, anchors, pending: Vec::new(), found: Vec::new() };
    search.visit_expr(value, inputs);
    // The references to a CTE share its nodes.
    let mut visited = HashSet::new();
    while let Some((plan, idx)) = search.pending.pop() {
        if visited.insert((std::ptr::from_ref(plan), idx)) {
            search.visit_column(plan, idx);
        }
    }
    search.found
}

/// The constant that decides which unit a timestamp needs, if it comes only from constants.
pub fn find_constant_time(value: &Expr, inputs: &[&LogicalPlan]) -> Option<Expr> {
    let constants = find_sources(value, inputs, &[]).into_iter().map(|source| match source {
        Source::ConstantTime(time) => Some(time.clone()),
        Source::Literal(time) => Some(Expr::Literal(time.clone(), None)),
        _ => None,
    });
    let constants = constants.collect::<Option<Vec<_>>>()?.into_iter();
    // A number that is cast to a timestamp may count nanoseconds.
    let is_number = |it: &Expr| it.as_literal().is_some_and(|it| it.data_type().is_numeric());
    let rank = |it: &Expr| (is_number(it), is_fine_literal(it), extent_of(it) != Extent::Near);
    constants.max_by_key(rank).filter(|it| !is_number(it))
}

struct Search<'a> {
    /// The plans that outer references may refer to.
    outer: Vec<&'a LogicalPlan>,
    anchors: &'a [(String, LogicalPlan)],
    pending: Vec<(&'a LogicalPlan, usize)>,
    found: Vec<Source<'a>>,
}

impl<'a> Search<'a> {
    fn visit_expr(&mut self, expr: &'a Expr, inputs: &[&'a LogicalPlan]) {
        match expr {
            Expr::Column(column) | Expr::OuterReferenceColumn(_, column) => {
                let found = (inputs.iter().chain(self.outer.iter().rev()))
                    .find_map(|plan| Some((*plan, plan.schema().maybe_index_of_column(column)?)));
                self.found.extend(found.is_none().then_some(Source::Computed));
                self.pending.extend(found);
            }
            Expr::ScalarSubquery(subquery) => {
                self.outer.extend(inputs);
                self.pending.push((subquery.subquery.as_ref(), 0));
            }
            Expr::Literal(value, _) => self.found.push(Source::Literal(value)),
            _ if Mode::from_cast(expr) == Some(Mode::Printed) => {
                self.found.push(Source::PrintedNumber)
            }
            _ if is_fine_literal(expr) || is_current_time(expr) => {
                self.found.push(Source::ConstantTime(expr))
            }
            Expr::ScalarFunction(call) if call.name() == "get_field" => {
                let plans = inputs.iter().chain(self.outer.iter().rev()).copied();
                self.found.push(Source::Member(&call.args, plans.collect()));
            }
            Expr::Cast(cast) if cast.expr.as_literal().is_some() => {
                self.visit_expr(&cast.expr, inputs);
            }
            _ => {
                let passed = passed_operands(expr);
                self.found.extend(passed.is_empty().then_some(Source::Computed));
                passed.into_iter().for_each(|operand| self.visit_expr(operand, inputs));
            }
        }
    }

    fn visit_column(&mut self, plan: &'a LogicalPlan, idx: usize) {
        let inputs = plan.inputs();
        // Aggregates and window calls are the last columns of their nodes.
        let from_end = plan.schema().fields().len().saturating_sub(idx + 1);
        let definition = match plan {
            LogicalPlan::TableScan(scan) => {
                let anchor = self.anchors.iter().rfind(|(name, _)| name == scan.table_name.table());
                let anchor = anchor.filter(|_| is_work_table(scan));
                self.pending.extend(anchor.map(|(_, first)| (first, idx)));
                let column = scan.projection.as_ref().map_or(idx, |projection| projection[idx]);
                return self.found.push(Source::Column(scan, column));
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
                return values.values.iter().for_each(|row| self.visit_expr(&row[idx], &[]));
            }
            LogicalPlan::Join(_) | LogicalPlan::Unnest(_) => {
                let (table, field) = plan.schema().qualified_field(idx);
                self.outer.push(inputs[0]);
                return self.pending.extend(inputs.into_iter().find_map(|input| {
                    Some((input, input.schema().index_of_column_by_name(table, field.name())?))
                }));
            }
            LogicalPlan::EmptyRelation(_) | LogicalPlan::Extension(_) => None,
            _ => return self.pending.extend(inputs.into_iter().map(|input| (input, idx))),
        };
        match definition {
            Some(expr) => self.visit_expr(expr, &inputs),
            None => self.found.push(Source::Computed),
        }
    }
}

fn is_work_table(scan: &TableScan) -> bool {
    source_as_provider(&scan.source).is_ok_and(|table| table.is::<WorkTable>())
}
