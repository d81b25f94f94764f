//! Retry rewrites: applied by the engine after planning has failed with a type error, before it
//! plans again.
//!
//! They assume types that the syntax does not show, so each is valid only for a statement that
//! DataFusion rejected for that reason.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, DataType, Expr, FunctionArg, FunctionArgExpr, FunctionArguments, Select,
    Statement, TimezoneInfo, UnaryOperator, VisitorMut,
};

use super::syntax::text_in;
use crate::functions::registry::{Property, has_property};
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

/// Texts that are dates or times, among other values of which one is chosen, as such: `coalesce(day, '1900-01-01')`. For a
/// statement that the planner has refused for them.
pub(crate) fn type_string_alternatives(statement: &mut Statement) {
    let _ = visit_expressions_mut(statement, |expr| {
        if let Expr::Function(function) = expr
            && has_property(&function.name.to_string().to_lowercase(), Property::ChoosesArgument)
            && let FunctionArguments::List(list) = &mut function.args
        {
            for arg in &mut list.args {
                if let FunctionArg::Unnamed(FunctionArgExpr::Expr(arg)) = arg
                    && let Some(text) = text_in(arg)
                {
                    *arg = build::signed_number(text).unwrap_or_else(|| match text.len() {
                        10 => build::typed_string(DataType::Date, text),
                        _ => {
                            build::typed_string(DataType::Timestamp(None, TimezoneInfo::None), text)
                        }
                    });
                }
            }
        }
        ControlFlow::<()>::Continue(())
    });
}
