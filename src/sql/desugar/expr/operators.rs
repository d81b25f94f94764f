//! Operators that DataFusion lacks or defines differently: `^`, `~`, `&&`, `^@`, `<->`, and forms
//! of IN.

use datafusion::sql::sqlparser::ast::{BinaryOperator, Expr, SetExpr, UnaryOperator};

use crate::ast::build::{self, nested};
use crate::parser::markers::LISTED;

/// The function that a binary operator is shorthand for.
pub(super) fn function_for_operator(op: &BinaryOperator) -> Option<&'static str> {
    match op {
        BinaryOperator::BitwiseXor => Some("power"),
        BinaryOperator::LtDashGt => Some("array_distance"),
        BinaryOperator::PGOverlap => Some("array_has_any"),
        BinaryOperator::PGStartsWith => Some("starts_with"),
        _ => None,
    }
}

/// `~x` as `-1 - x`.
pub(super) fn rewrite_bitwise_not(operand: &Expr) -> Expr {
    nested(build::binary(build::minus_one(), BinaryOperator::Minus, nested(operand.clone())))
}

/// The negation of an operand, if that is a power. `-x ^ 2` is `(-x) ^ 2`: a sign binds first.
pub(super) fn negate_base(operand: &Expr) -> Option<Expr> {
    if !matches!(operand, Expr::BinaryOp { op: BinaryOperator::BitwiseXor, .. }) {
        return None;
    }
    let mut power = operand.clone();
    let mut base = &mut power;
    while let Expr::BinaryOp { left, op: BinaryOperator::BitwiseXor, .. } = base {
        base = left;
    }
    let unsigned = std::mem::replace(base, build::null());
    *base = nested(Expr::UnaryOp { op: UnaryOperator::Minus, expr: Box::new(unsigned) });
    Some(power)
}

/// `x IN (VALUES (1), (2))` as `x IN (1, 2)`, which is also valid as an operand of OR.
pub(super) fn rewrite_in_values(expr: &Expr) -> Option<Expr> {
    let Expr::InSubquery { expr, subquery, negated } = expr else { return None };
    let SetExpr::Values(values) = subquery.body.as_ref() else { return None };
    if subquery.order_by.is_some() || subquery.limit_clause.is_some() || subquery.fetch.is_some() {
        return None;
    }
    let only = |row: &[Expr]| if let [value] = row { Some(value.clone()) } else { None };
    let list = values.rows.iter().map(|row| only(&row.content)).collect::<Option<_>>()?;
    Some(Expr::InList { expr: expr.clone(), list, negated: *negated })
}

/// `x = ANY (subquery)` and `x <> ALL (subquery)` as IN and NOT IN.
pub(super) fn rewrite_membership(left: &Expr, right: &Expr, negated: bool) -> Option<Expr> {
    let Expr::Subquery(subquery) = right else { return None };
    Some(Expr::InSubquery { expr: Box::new(left.clone()), subquery: subquery.clone(), negated })
}

/// `x IN list` and `x NOT IN list` as quantified comparisons.
pub(super) fn quantify_list_search(value: &Expr, list: &Expr, negated: bool) -> Expr {
    let left = Box::new(value.clone());
    let right = Box::new(build::call(LISTED, [list.clone()]));
    if negated {
        Expr::AllOp { left, compare_op: BinaryOperator::NotEq, right }
    } else {
        Expr::AnyOp { left, compare_op: BinaryOperator::Eq, right, is_some: false }
    }
}
