//! Operators that DataFusion lacks or defines differently: `^`, `~`, `&&`, `^@`, `<->`, and forms
//! of IN.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{BinaryOperator, Expr, Ident, SetExpr, UnaryOperator};

use crate::ast::build::{self, nested};
use crate::ast::visit::visit_expressions_mut;
use crate::parser::dialect::{IN_VALUE, NOT_IN_VALUE};
use crate::parser::markers::LISTED;
use crate::statement::Statement;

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

/// `-x ^ 2` is `(-x) ^ 2`: a sign binds before a power.
pub(crate) fn negate_base(expr: &mut Expr) {
    let is_power =
        |expr: &Expr| matches!(expr, Expr::BinaryOp { op: BinaryOperator::BitwiseXor, .. });
    let Expr::UnaryOp { op: op @ UnaryOperator::Minus, expr: inner } = expr else { return };
    if !is_power(inner) {
        return;
    }
    let (op, mut power) = (*op, inner.as_ref().clone());
    let mut base = &mut power;
    while let Expr::BinaryOp { left, op: BinaryOperator::BitwiseXor, .. } = base {
        base = left;
    }
    let unsigned = std::mem::replace(base, Expr::Identifier(Ident::new("")));
    *base = Expr::Nested(Box::new(Expr::UnaryOp { op, expr: Box::new(unsigned) }));
    *expr = power;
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

/// `x IN list` and `x NOT IN list` as quantified comparisons, which the later rewrites know.
pub(crate) fn quantify_list_searches(statement: &mut Statement) {
    let _ = visit_expressions_mut(statement, |expr| {
        if let Expr::BinaryOp { left, op: BinaryOperator::Custom(op), right } = &*expr
            && (op == IN_VALUE || op == NOT_IN_VALUE)
        {
            let left = left.clone();
            let right = Box::new(build::call(LISTED, [right.as_ref().clone()]));
            *expr = match op == IN_VALUE {
                true => Expr::AnyOp { left, compare_op: BinaryOperator::Eq, right, is_some: false },
                false => Expr::AllOp { left, compare_op: BinaryOperator::NotEq, right },
            };
        }
        ControlFlow::<()>::Continue(())
    });
}
