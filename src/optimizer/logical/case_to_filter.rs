//! CASE to FILTER: a pivot that is written as many aggregates like
//! `sum(CASE WHEN k = 'a' THEN x END)` becomes `sum(x) FILTER (WHERE k = 'a')`.
//!
//! Hash aggregation evaluates all such filters with one lookup per row, and each aggregate then
//! reads only its own rows, whereas each CASE builds a whole column. A computed `x` is evaluated
//! once for all aggregates that have it. If it can fail, it is evaluated only for the rows that
//! meet one of their conditions.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{DFSchema, Result, ScalarValue};
use datafusion::functions_aggregate::expr_fn::{count, max, min};
use datafusion::logical_expr::expr::AggregateFunction;
use datafusion::logical_expr::{
    Aggregate, BinaryExpr, Expr, ExprFunctionExt, ExprSchemable, LogicalPlan, Operator, lit, when,
};
use swath_common::traverse::contains_subquery;
use swath_functions::registry::{Property, has_property};
use swath_plan::builders::{add_column, column, count_star, projected};
use swath_plan::expr_properties::can_fail;

use crate::rule::AggregateRule;

/// The rule.
pub(crate) const RULE: AggregateRule = AggregateRule { name: "case_to_filter", replacement };

/// Fewer CASE expressions cost too little to matter.
const CASES_MIN: usize = 4;

/// An aggregate of `CASE WHEN condition THEN value END`.
struct Conditional<'a> {
    call: &'a AggregateFunction,
    condition: &'a Expr,
    value: &'a Expr,
    /// Whether it is a sum, and the CASE has `ELSE 0`.
    has_zero: bool,
}

fn replacement(aggregate: &Aggregate) -> Result<Option<LogicalPlan>> {
    if matches!(aggregate.group_expr.first(), Some(Expr::GroupingSet(_))) {
        return Ok(None);
    }
    let schema = aggregate.input.schema();
    let searched: Vec<_> = aggregate.aggr_expr.iter().map(with_searched_case).collect();
    let mut found: Vec<_> = searched.iter().map(|it| conditional(it, schema)).collect();
    let mut conditions: HashMap<&Expr, Vec<&Expr>> = HashMap::new();
    for case in found.iter().flatten() {
        conditions.entry(case.value).or_default().push(case.condition);
    }
    // For one aggregate alone, a CASE is the cheapest way to compute a value.
    for case in &mut found {
        case.take_if(|case| is_computed(case.value) && conditions[case.value].len() == 1);
    }
    if found.iter().flatten().count() < CASES_MIN {
        return Ok(None);
    }

    let (mut input, mut computed) = (Arc::clone(&aggregate.input), HashMap::new());
    for value in found.iter().flatten().map(|case| case.value).filter(|it| is_computed(it)) {
        let Some(conditions) = conditions.remove(value) else { continue };
        let guarded = match can_fail(value, schema) {
            true => when(any_of(&conditions), value.clone()).end()?,
            false => value.clone(),
        };
        computed.insert(value, add_column(&mut input, guarded)?);
    }

    // Three aggregates of a key replace a count for each of its values.
    let is_pivot_key = |key: &Expr| {
        let keys = found.iter().flatten().filter_map(|case| equality(case.condition));
        keys.filter(|(other, _)| *other == key).nth(CASES_MIN).is_some()
            && key.get_type(schema).is_ok_and(|it| it.is_integer() || it.is_string())
    };
    let mut calls: Vec<Expr> = Vec::new();
    let mut add = |call: Expr| {
        let idx = calls.iter().position(|known| *known == call).unwrap_or_else(|| {
            calls.push(call);
            calls.len() - 1
        });
        column(&call_name(idx))
    };
    let columns = aggregate.schema.columns();
    let (keys, results) = columns.split_at(columns.len() - found.len());
    let mut outputs: Vec<Expr> = keys.iter().cloned().map(Expr::Column).collect();
    for ((original, case), result) in aggregate.aggr_expr.iter().zip(&found).zip(results) {
        let mut output = add(match case {
            Some(case) => case.with_filter(computed.get(case.value).unwrap_or(case.value)),
            None => original.clone().unalias(),
        });
        if let Some(case) = case.as_ref().filter(|case| case.has_zero) {
            // The sum is NULL only if no row takes the ELSE branch.
            let zero = ScalarValue::new_zero(&original.get_type(schema)?)?;
            let has_others = match equality(case.condition).filter(|it| is_pivot_key(it.0)) {
                Some((key, value)) => {
                    let has_no_nulls = add(count(key.clone())).eq(add(count_star()));
                    let [low, high] = [min, max].map(|it| add(it(key.clone())).eq(value.clone()));
                    !has_no_nulls.and(low).and(high)
                }
                None => {
                    add(count_star().filter(case.condition.clone()).build()?).lt(add(count_star()))
                }
            };
            output = when(output.clone().is_null().and(has_others), lit(zero)).otherwise(output)?;
        }
        outputs.push(output.alias_qualified(result.relation.clone(), result.name.as_str()));
    }
    let calls = calls.into_iter().enumerate().map(|(idx, call)| call.alias(call_name(idx)));
    let groups = Aggregate::try_new(input, aggregate.group_expr.clone(), calls.collect())?;
    projected(LogicalPlan::Aggregate(groups), outputs).map(Some)
}

impl Conditional<'_> {
    fn with_filter(&self, value: &Expr) -> Expr {
        let mut call = self.call.clone();
        call.params.args = vec![value.clone()];
        call.params.filter = Some(Box::new(self.condition.clone()));
        Expr::AggregateFunction(call)
    }
}

fn call_name(idx: usize) -> String {
    format!("aggregate {idx}")
}

fn is_computed(value: &Expr) -> bool {
    !matches!(value, Expr::Column(_) | Expr::Literal(..))
}

/// A call without its alias, with `CASE WHEN x = 1` for an argument `CASE x WHEN 1`.
fn with_searched_case(call: &Expr) -> Expr {
    let mut call = call.clone().unalias();
    if let Expr::AggregateFunction(call) = &mut call
        && let [Expr::Case(case)] = &mut call.params.args[..]
        && let [(value, _)] = &mut case.when_then_expr[..]
        && is_exact_literal(value)
        && let Some(operand) = case.expr.take()
    {
        **value = (*operand).eq(std::mem::take(value));
    }
    call
}

/// An IN list and a simple CASE compare the bits of floats.
fn is_exact_literal(expr: &Expr) -> bool {
    let is_exact = |it: DataType| !it.is_floating() && !it.is_nested();
    expr.as_literal().is_some_and(|value| !value.is_null() && is_exact(value.data_type()))
}

fn conditional<'a>(call: &'a Expr, input: &DFSchema) -> Option<Conditional<'a>> {
    let Expr::AggregateFunction(call) = call else { return None };
    let [argument @ Expr::Case(case)] = &call.params.args[..] else { return None };
    let ([(condition, value)], None) = (&case.when_then_expr[..], &case.expr) else { return None };
    // These aggregates all skip NULL.
    let is_eligible = has_property(call.func.name(), Property::OrderInsensitive)
        && !call.params.distinct
        && call.params.filter.is_none()
        && !argument.is_volatile()
        && !contains_subquery(argument);
    let data_type = value.get_type(input).ok()?;
    if !is_eligible || data_type != argument.get_type(input).ok()? {
        return None;
    }
    let is_sum = call.func.name() == "sum" && data_type.is_numeric();
    let has_zero = match case.else_expr.as_deref() {
        None => false,
        Some(Expr::Literal(other, _)) if other.is_null() => false,
        Some(Expr::Literal(other, _))
            if is_sum && ScalarValue::new_zero(&data_type).is_ok_and(|zero| zero == *other) =>
        {
            true
        }
        Some(_) => return None,
    };
    // Other conditions would be evaluated several times, once for each filter and for a guard.
    let is_cheap = !can_fail(condition, input);
    is_cheap.then_some(Conditional { call, condition, value, has_zero })
}

/// The disjunction of at least one condition, as an IN list if they compare one operand with
/// constants.
fn any_of(conditions: &[&Expr]) -> Expr {
    let equalities: Option<Vec<_>> = conditions.iter().map(|it| equality(it)).collect();
    if let Some(equalities) = equalities
        && let [(operand, _), ..] = equalities[..]
        && equalities.iter().all(|(other, _)| *other == operand)
    {
        let constants = equalities.iter().map(|(_, constant)| (*constant).clone()).collect();
        return operand.clone().in_list(constants, false);
    }
    // A balanced tree stays shallow for thousands of conditions.
    match conditions.split_at(conditions.len() / 2) {
        ([], rest) => rest.first().map_or(lit(false), |only| (*only).clone()),
        (left, right) => any_of(left).or(any_of(right)),
    }
}

fn equality(condition: &Expr) -> Option<(&Expr, &Expr)> {
    match condition {
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::Eq, right }) => {
            is_exact_literal(right).then_some((left, right))
        }
        _ => None,
    }
}
