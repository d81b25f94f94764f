//! CASE to FILTER: a pivot that is written as many aggregates like
//! `sum(CASE WHEN k = 'a' THEN x END)` becomes `sum(x) FILTER (WHERE k = 'a')`.
//!
//! Hash aggregation evaluates all such filters with one lookup per row, and each aggregate then
//! reads only its own rows, whereas each CASE builds a whole column.

use std::sync::Arc;

use datafusion::common::{Column, DFSchema, Result, ScalarValue};
use datafusion::functions_aggregate::count::count;
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{
    Aggregate, Expr, ExprFunctionExt, ExprSchemable, LogicalPlan, Operator, Projection, lit, when,
};

use crate::functions::registry::{Property, has_property};
use crate::optimizer::rule::AggregateRule;

/// The rule.
pub(crate) const RULE: AggregateRule = AggregateRule { name: "case_to_filter", replacement };

/// Fewer CASE expressions cost too little to matter.
const CASES_MIN: usize = 4;

/// An aggregate whose CASE has become a FILTER.
struct Filtered {
    call: Expr,
    /// For `sum(CASE .. ELSE 0 END)`, the condition of the CASE.
    zero_unless: Option<Expr>,
}

fn replacement(aggregate: &Aggregate) -> Result<Option<LogicalPlan>> {
    if matches!(aggregate.group_expr.first(), None | Some(Expr::GroupingSet(_))) {
        return Ok(None);
    }
    let input = aggregate.input.schema();
    let filtered: Vec<_> = aggregate.aggr_expr.iter().map(|call| to_filter(call, input)).collect();
    if filtered.iter().flatten().count() < CASES_MIN {
        return Ok(None);
    }
    let mut calls: Vec<Expr> = Vec::new();
    let mut add = |call: Expr| {
        let idx = calls.iter().position(|known| *known == call).unwrap_or_else(|| {
            calls.push(call);
            calls.len() - 1
        });
        Expr::Column(Column::from_name(call_name(idx)))
    };
    let columns = aggregate.schema.columns();
    let (keys, results) = columns.split_at(columns.len() - filtered.len());
    let mut outputs: Vec<Expr> = keys.iter().cloned().map(Expr::Column).collect();
    for ((original, filtered), result) in aggregate.aggr_expr.iter().zip(filtered).zip(results) {
        let output = match filtered {
            None => add(original.clone().unalias()),
            Some(Filtered { call, zero_unless: None }) => add(call),
            // The sum is NULL only if no row takes the ELSE branch.
            Some(Filtered { call, zero_unless: Some(condition) }) => {
                let zero = ScalarValue::new_zero(&call.get_type(input)?)?;
                let matching = add(count(lit(1_i64)).filter(condition).build()?);
                let has_others = matching.lt(add(count(lit(1_i64))));
                let sum = add(call);
                when(sum.clone().is_null().and(has_others), lit(zero)).otherwise(sum)?
            }
        };
        outputs.push(output.alias_qualified(result.relation.clone(), result.name.as_str()));
    }
    let calls = calls.into_iter().enumerate().map(|(idx, call)| call.alias(call_name(idx)));
    let (input, keys) = (Arc::clone(&aggregate.input), aggregate.group_expr.clone());
    let groups =
        Arc::new(LogicalPlan::Aggregate(Aggregate::try_new(input, keys, calls.collect())?));
    Ok(Some(LogicalPlan::Projection(Projection::try_new(outputs, groups)?)))
}

fn call_name(idx: usize) -> String {
    format!("aggregate {idx}")
}

fn to_filter(call: &Expr, input: &DFSchema) -> Option<Filtered> {
    let call = match call {
        Expr::Alias(alias) => alias.expr.as_ref(),
        call => call,
    };
    let Expr::AggregateFunction(call) = call else { return None };
    let [Expr::Case(case)] = &call.params.args[..] else { return None };
    let ([(condition, value)], None) = (&case.when_then_expr[..], &case.expr) else { return None };
    // These aggregates all skip NULL. The value is now evaluated for every row, so it must not fail.
    let is_safe = has_property(call.func.name(), Property::OrderInsensitive)
        && !call.params.distinct
        && call.params.filter.is_none()
        && matches!(**value, Expr::Column(_) | Expr::Literal(..))
        && split_conjunction(condition).into_iter().all(is_equality);
    let data_type = value.get_type(input).ok()?;
    if !is_safe || data_type != call.params.args[0].get_type(input).ok()? {
        return None;
    }
    let is_sum = call.func.name() == "sum" && data_type.is_numeric();
    let zero_unless = match case.else_expr.as_deref() {
        None => None,
        Some(Expr::Literal(other, _)) if other.is_null() => None,
        Some(Expr::Literal(other, _))
            if is_sum && ScalarValue::new_zero(&data_type).is_ok_and(|zero| zero == *other) =>
        {
            Some(Expr::clone(condition))
        }
        Some(_) => return None,
    };
    let mut call = call.clone();
    call.params.args = vec![Expr::clone(value)];
    call.params.filter = Some(condition.clone());
    Some(Filtered { call: Expr::AggregateFunction(call), zero_unless })
}

fn is_equality(condition: &Expr) -> bool {
    matches!(condition, Expr::BinaryExpr(binary) if binary.op == Operator::Eq
        && matches!((&*binary.left, &*binary.right), (Expr::Column(_), Expr::Literal(..))))
}
