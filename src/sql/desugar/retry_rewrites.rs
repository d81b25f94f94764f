//! Retry rewrites: applied by the engine after planning has failed with a type error, before it
//! plans again.
//!
//! They assume types that the syntax does not show, so each is valid only for a statement that
//! DataFusion rejected for that reason.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, DataType, Expr, Select, Statement, UnaryOperator, VisitorMut,
};

use crate::sql::ast::build;
use crate::sql::ast::visit::{visit_expressions_mut, walk_mut};

/// Puts `CAST(x AS BOOLEAN)` for a column x that is a whole WHERE or stands behind NOT. Only for statements that the
/// planner refused because x is a number.
pub(crate) fn cast_conditions_to_boolean(statement: &mut Statement) {
    struct Flags;
    fn condition(flag: &mut Expr) {
        if matches!(flag, Expr::Identifier(_) | Expr::CompoundIdentifier(_)) {
            *flag = build::cast(flag.clone(), DataType::Boolean);
        }
    }
    impl VisitorMut for Flags {
        type Break = ();
        fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
            select.selection.iter_mut().for_each(condition);
            ControlFlow::Continue(())
        }
        fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
            if let Expr::UnaryOp { op: UnaryOperator::Not, expr } = expr {
                condition(expr);
            }
            ControlFlow::Continue(())
        }
    }
    let _ = walk_mut(statement, &mut Flags);
}

/// `-x` as `x * -1`, for a statement that the planner has refused for it: it knows no minus of positions of rows, nor of what lies
/// between two times.
pub(crate) fn negate_by_multiplication(statement: &mut Statement) {
    let _ = visit_expressions_mut(statement, |expr| {
        if let Expr::UnaryOp { op: UnaryOperator::Minus, expr: inner } = &*expr
            && !matches!(**inner, Expr::Value(_))
        {
            let inner = Expr::Nested(inner.clone());
            *expr =
                build::nested(build::binary(inner, BinaryOperator::Multiply, build::minus_one()));
        }
        ControlFlow::<()>::Continue(())
    });
}
