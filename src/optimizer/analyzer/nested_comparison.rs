//! `<` and `greatest` of lists and structs keep to the order of ORDER BY: NULL within them comes last.
//!
//! DataFusion (55) compares them with NULL first. Runs behind type coercion, which makes both sides one type.
//! What `count(DISTINCT (a, b))` remembers of each value is its bytes: a struct holds on to the batch that it came in.

use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::{BinaryExpr, Expr, ExprSchemable, Operator};

use crate::functions::list::compare::{self, OPERATORS};
use crate::optimizer::Rewriting;

/// The rule.
pub(crate) const RULE: Rewriting =
    Rewriting { name: "nested_order", is_wanted: orders, change: ordered };

fn orders(expr: &Expr) -> bool {
    match expr {
        Expr::BinaryExpr(both) => OPERATORS.contains(&both.op),
        Expr::Between(_) => true,
        Expr::AggregateFunction(call) => call.params.distinct && call.func.name() == "count",
        Expr::ScalarFunction(call) => compare::extreme(call.name()).is_some(),
        _ => false,
    }
}

fn ordered(expr: Expr, schema: &DFSchema) -> Result<Transformed<Expr>> {
    if !orders(&expr) {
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
