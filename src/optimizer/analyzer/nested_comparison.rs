//! Comparison of nested types: `<`, `greatest` and `max` on lists and structs follow ORDER BY,
//! where a nested NULL sorts last.
//!
//! DataFusion (55) compares them with NULL first. The rule also makes `count(DISTINCT (a, b))`
//! store each value as bytes, because a stored struct keeps its whole batch alive. Runs after type
//! coercion, which gives both sides one type.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result};
use datafusion::functions_aggregate::first_last::first_value_udaf;
use datafusion::logical_expr::expr::AggregateFunction;
use datafusion::logical_expr::{BinaryExpr, Expr, ExprSchemable, Operator};

use crate::functions::list::compare::{self, OPERATORS};
use crate::optimizer::rule::ExprRule;

/// The rule.
pub(crate) const RULE: ExprRule =
    ExprRule { name: "nested_comparison", is_wanted: is_candidate, change: rewrite_comparison };

fn is_candidate(expr: &Expr) -> bool {
    match expr {
        Expr::BinaryExpr(both) => OPERATORS.contains(&both.op),
        Expr::Between(_) => true,
        Expr::AggregateFunction(call) => {
            is_min_or_max(call) || call.params.distinct && call.func.name() == "count"
        }
        Expr::ScalarFunction(call) => compare::extreme(call.name()).is_some(),
        _ => false,
    }
}

fn rewrite_comparison(expr: Expr, schema: &DFSchema) -> Result<Transformed<Expr>> {
    if !is_candidate(&expr) {
        return Ok(Transformed::no(expr));
    }
    let compared = |left: Expr, op, right: Expr| compare::function(op).call(vec![left, right]);
    let is_nested = |expr: &Expr| expr.get_type(schema).is_ok_and(|given| given.is_nested());
    Ok(match expr {
        Expr::BinaryExpr(BinaryExpr { left, op, right })
            if OPERATORS.contains(&op) && is_nested(&left) =>
        {
            Transformed::yes(compared(*left, op, *right))
        }
        Expr::Between(between) if is_nested(&between.expr) => {
            let (value, low, high) = (*between.expr, *between.low, *between.high);
            let is_within = compared(value.clone(), Operator::GtEq, low).and(compared(
                value,
                Operator::LtEq,
                high,
            ));
            Transformed::yes(if between.negated { !is_within } else { is_within })
        }
        Expr::AggregateFunction(call) if is_min_or_max(&call) => {
            match call.params.args[0].get_type(schema) {
                Ok(DataType::Struct(_)) => Transformed::yes(first_in_order(call)),
                _ => Transformed::no(Expr::AggregateFunction(call)),
            }
        }
        Expr::AggregateFunction(mut call) if call.params.args.iter().any(is_nested) => {
            for value in call.params.args.iter_mut().filter(|value| is_nested(value)) {
                *value = compare::key().call(vec![std::mem::take(value)]);
            }
            Transformed::yes(Expr::AggregateFunction(call))
        }
        Expr::ScalarFunction(call) if call.args.first().is_some_and(is_nested) => {
            match compare::extreme(call.name()) {
                Some(function) => Transformed::yes(function.call(call.args)),
                None => Transformed::no(Expr::ScalarFunction(call)),
            }
        }
        other => Transformed::no(other),
    })
}

fn is_min_or_max(call: &AggregateFunction) -> bool {
    ["min", "max"].contains(&call.func.name())
}

/// `min` or `max` of structs by sorting, because DataFusion skips NULL fields when it compares.
fn first_in_order(mut call: AggregateFunction) -> Expr {
    let is_min = call.func.name() == "min";
    let value = call.params.args.swap_remove(0);
    let has_value = value.clone().is_not_null();
    let filter = match call.params.filter {
        Some(filter) => (*filter).and(has_value),
        None => has_value,
    };
    let order = vec![value.clone().sort(is_min, !is_min)];
    let (function, filter) = (first_value_udaf(), Some(Box::new(filter)));
    Expr::AggregateFunction(AggregateFunction::new_udf(
        function,
        vec![value],
        false,
        filter,
        order,
        None,
    ))
}
