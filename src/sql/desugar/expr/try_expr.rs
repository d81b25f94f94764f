//! `TRY(expr)`: NULL for the rows where the expression fails.
//!
//! Casts to scalar types and `strptime` have variants that do not fail, and a zero divisor can be
//! replaced by NULL, which is faster than catching errors. Any other error is caught in a lambda.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{BinaryOperator, CastKind, DataType, Expr, VisitorMut};
use swath_common::error::{Error, Result};
use swath_functions::list::higher_order;

use crate::ast::build;
use crate::ast::inspect::{is_called, is_subquery, text_in, unparenthesized};
use crate::ast::visit::{
    flow, has, has_outside_subqueries, result, visit_expressions_mut, walk_mut,
};
use crate::desugar::{Budget, Functions, TRIED_DIVISION, rewrite_expr};

/// Rewrites `TRY(expr)`, with the variants that do not fail where they exist.
pub(super) fn rewrite_try(expr: &Expr, functions: Functions<'_>) -> Result<Option<Expr>> {
    let mut written_count = 0;
    has(expr, |_| {
        written_count += 1;
        false
    });
    // A cast may be hidden in the definition of a function.
    let mut plain = expr.clone();
    result(walk_mut(&mut plain, &mut Rewriter { functions, budget: Budget::new(written_count) }))?;
    Ok(try_plain(&plain, functions))
}

/// Rewrites all parts of an expression.
struct Rewriter<'a> {
    functions: Functions<'a>,
    budget: Budget,
}

impl VisitorMut for Rewriter<'_> {
    type Break = Error;

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        while let Some(plain) = flow(rewrite_expr(expr, self.functions))? {
            *expr = plain;
        }
        flow(self.budget.count_node())
    }
}

fn try_plain(expr: &Expr, functions: Functions<'_>) -> Option<Expr> {
    let is_failing_cast = |part: &Expr| matches!(part, Expr::Cast { .. }) && can_fail(part);
    let is_evaluated_separately = |part: &Expr| {
        is_subquery(part)
            || matches!(part, Expr::Function(call) if call.over.is_some())
                && has_outside_subqueries(part, is_failing_cast)
            || functions.is_aggregate_call(part) && has_outside_subqueries(part, can_fail)
    };
    if has_outside_subqueries(expr, is_evaluated_separately) {
        return None;
    }
    let mut tried = expr.clone();
    let (mut passes_null_on, mut may_fail) = (true, false);
    let _ = visit_expressions_mut(&mut tried, |part| {
        match part {
            // TRY_CAST would replace only the invalid elements by NULL.
            Expr::Cast { data_type, .. } if is_nested(data_type) => may_fail = true,
            // TRY_CAST returns NULL for an invalid value.
            Expr::Cast { kind, .. } => *kind = CastKind::TryCast,
            Expr::BinaryOp {
                op: BinaryOperator::Modulo | BinaryOperator::DuckIntegerDivide,
                ..
            } => {
                // A division can also overflow, or fail to convert an operand.
                may_fail = true;
                *part = build::call(TRIED_DIVISION, [std::mem::replace(part, build::null())]);
            }
            Expr::Function(function) if is_called(function, "strptime") => {
                function.name = build::object_name("try_strptime");
            }
            Expr::Identifier(_)
            | Expr::CompoundIdentifier(_)
            | Expr::Value(_)
            | Expr::Nested(_) => {}
            Expr::UnaryOp { .. }
            | Expr::BinaryOp {
                op:
                    BinaryOperator::Plus
                    | BinaryOperator::Minus
                    | BinaryOperator::Multiply
                    | BinaryOperator::Divide,
                ..
            } => may_fail = true,
            // Any other expression may turn a NULL into a value.
            _ => passes_null_on = false,
        }
        ControlFlow::<()>::Continue(())
    });
    match (passes_null_on, may_fail) {
        (true, false) => Some(Expr::Nested(Box::new(tried))),
        (true, true) => Some(catch_errors(tried)),
        (false, _) => Some(catch_errors(expr.clone())),
    }
}

/// An expression that is NULL for the rows where `expr` fails.
fn catch_errors(mut expr: Expr) -> Expr {
    // A cast of a constant is folded during planning, where nothing is caught.
    let _ = visit_expressions_mut(&mut expr, |part| {
        if can_fail(part)
            && let Expr::Cast { expr, data_type, .. } = part
            // Such a cast fails only at run time, and its literal gives an array its dimensions.
            && !(is_nested(data_type) && text_in(unparenthesized(expr)).is_some())
        {
            let value = std::mem::replace(&mut **expr, build::null());
            **expr = build::case([(build::identifier(higher_order::GIVEN), value)], None);
        }
        ControlFlow::<()>::Continue(())
    });
    build::call(higher_order::CAUGHT, [build::lambda(higher_order::GIVEN, build::nested(expr))])
}

fn is_nested(sql_type: &DataType) -> bool {
    matches!(
        sql_type,
        DataType::Array(_) | DataType::Map(..) | DataType::Struct(..) | DataType::Tuple(_)
    )
}

fn can_fail(expr: &Expr) -> bool {
    match expr {
        Expr::Cast { kind, .. } => !matches!(kind, CastKind::TryCast | CastKind::SafeCast),
        Expr::BinaryOp { op, .. } => {
            matches!(op, BinaryOperator::Modulo | BinaryOperator::DuckIntegerDivide)
        }
        Expr::Function(function) => is_called(function, "strptime"),
        _ => false,
    }
}
