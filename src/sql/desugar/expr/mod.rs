//! Expression desugaring: dispatches each operator, call and literal to the rewrite for its topic.
//!
//! A rewrite returns `None` when it does not apply. Its result is rewritten in turn, so it must not
//! apply to that. Those that keep their function apply only to the calls that a user wrote.

mod casts;
mod intervals;
mod nested;
mod operators;
mod patterns;
mod try_expr;
mod window;
mod workarounds;

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, CastKind, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments,
    UnaryOperator, Value,
};
pub(super) use intervals::rewrite_interval;
use swath_common::error::Result;
use swath_functions::datetime::parts::canonical_date_part;
pub(super) use window::is_general_window;
pub(super) use workarounds::check_clauses;

use super::{Functions, row_values, subqueries, to_char};
use crate::ast::build;
use crate::ast::call_sites::is_written;
use crate::ast::inspect::{arguments, is_called, only_arg, text_in};
use crate::parser::dialect::{GLOB, IN_VALUE, NOT_GLOB, NOT_IN_VALUE};

/// The replacement for an expression, if it needs one.
pub(super) fn rewrite_expr(expr: &Expr, functions: Functions<'_>) -> Result<Option<Expr>> {
    match expr {
        Expr::Function(call) if is_called(call, "try") => {
            only_arg(call).map_or(Ok(None), |tried| try_expr::rewrite_try(tried, functions))
        }
        Expr::Function(call) => Ok(rewrite_call(call)),
        _ => Ok(subqueries::quantified_value_as_comparison(expr, functions)
            .or_else(|| rewrite_operation(expr, functions))),
    }
}

fn rewrite_operation(expr: &Expr, functions: Functions<'_>) -> Option<Expr> {
    let is_ilike = matches!(expr, Expr::ILike { .. });
    match expr {
        Expr::BinaryOp { left, op: BinaryOperator::Custom(op), right }
            if op == GLOB || op == NOT_GLOB =>
        {
            Some(patterns::rewrite_glob(left, right, op == NOT_GLOB))
        }
        Expr::BinaryOp { left, op: BinaryOperator::Custom(op), right }
            if op == IN_VALUE || op == NOT_IN_VALUE =>
        {
            Some(operators::quantify_list_search(left, right, op == NOT_IN_VALUE))
        }
        Expr::BinaryOp { left, op, right } => match operators::function_for_operator(op) {
            Some(name) => Some(build::call(name, [left.as_ref().clone(), right.as_ref().clone()])),
            None => row_values::rewrite_row_comparison(expr, functions),
        },
        Expr::UnaryOp { op: UnaryOperator::PGPostfixFactorial, expr } => {
            Some(build::call("factorial", [expr.as_ref().clone()]))
        }
        Expr::UnaryOp { op: UnaryOperator::BitwiseNot, expr } => {
            Some(operators::rewrite_bitwise_not(expr))
        }
        Expr::UnaryOp { op: UnaryOperator::Minus, expr }
            if matches!(&**expr, Expr::Interval(_)) =>
        {
            Some(workarounds::negate_interval(expr))
        }
        Expr::UnaryOp { op: UnaryOperator::Minus, expr } => operators::negate_base(expr),
        Expr::Cast { kind, expr, data_type, .. } => casts::rewrite_cast(
            data_type,
            expr,
            matches!(kind, CastKind::TryCast | CastKind::SafeCast),
        ),
        Expr::TypedString(typed) => {
            casts::rewrite_cast(&typed.data_type, &Expr::Value(typed.value.clone()), false)
        }
        Expr::AnyOp { left, right, .. } | Expr::AllOp { left, right, .. }
            if matches!((&**left, &**right), (Expr::Tuple(_), Expr::Subquery(_))) =>
        {
            row_values::rewrite_row_comparison(expr, functions)
        }
        Expr::AnyOp { left, compare_op: BinaryOperator::Eq, right, .. } => {
            operators::rewrite_membership(left, right, false)
        }
        Expr::AllOp { left, compare_op: BinaryOperator::NotEq, right } => {
            operators::rewrite_membership(left, right, true)
        }
        Expr::Subquery(subquery) => subqueries::inline_scalar_subquery(subquery, functions),
        Expr::Like { negated, any: false, expr, pattern, escape_char }
        | Expr::ILike { negated, any: false, expr, pattern, escape_char } => {
            let pattern = patterns::escape_like_pattern(pattern, escape_char.as_ref())?;
            let (negated, any, expr) = (*negated, false, expr.clone());
            let escape_char = Some(Value::SingleQuotedString("\\".into()).into());
            Some(match is_ilike {
                true => Expr::ILike { negated, any, expr, pattern, escape_char },
                false => Expr::Like { negated, any, expr, pattern, escape_char },
            })
        }
        Expr::SimilarTo { negated, expr, pattern, escape_char } => {
            patterns::rewrite_similar_to(expr, pattern, escape_char.as_ref(), *negated)
        }
        Expr::AtTimeZone { timestamp, time_zone } => Some(build::call(
            "at_time_zone",
            [timestamp.as_ref().clone(), time_zone.as_ref().clone()],
        )),
        Expr::InList { .. } => row_values::rewrite_row_comparison(expr, functions)
            .or_else(|| workarounds::literal_in_list_as_or(expr)),
        Expr::InSubquery { .. } => row_values::rewrite_row_comparison(expr, functions)
            .or_else(|| operators::rewrite_in_values(expr)),
        _ => None,
    }
}

/// The replacement for a function call, if it needs one.
fn rewrite_call(function: &Function) -> Option<Expr> {
    let is_written = is_written(&function.name);
    match function.name.to_string().to_ascii_lowercase().as_str() {
        "struct_pack" => nested::pack_fields(arguments(function)),
        "struct_insert" | "struct_update" => nested::pack_named_arguments(function),
        "regexp_replace" if is_written => {
            with_arg(function, 2, |replacement| Some(patterns::rewrite_replacement(replacement)))
        }
        "to_char" | "date_format" | "to_date" | "to_timestamp" if is_written => {
            to_char::rewrite_template_call(function)
        }
        // `date_trunc('months', d)`
        "date_trunc" | "datetrunc" | "date_part" | "datepart" => with_arg(function, 0, |part| {
            let part = text_in(part)?;
            let known = canonical_date_part(part);
            (known != part).then(|| build::text(known))
        }),
        "list_transform" | "array_transform" | "array_filter" => {
            nested::rewrite_indexed_lambda(function)
        }
        "lag" | "lead" if is_written => workarounds::shift_without_offset(function)
            .or_else(|| window::rewrite_computed_default(function)),
        _ => window::rewrite_sliding_bool_aggregate(function)
            .or_else(|| workarounds::sort_distinct_aggregate(function)),
    }
}

/// The start of a substring, where a negative `from` counts from the end, as in all engines but
/// PostgreSQL. It lies before the string if that is too short.
pub(crate) fn substring_start(text: &Expr, from: &Expr, functions: Functions<'_>) -> Option<Expr> {
    use BinaryOperator::{Lt, Minus, Plus};
    let end =
        || build::binary(build::call("character_length", [text.clone()]), Plus, build::number(1));
    match from {
        Expr::Value(_) => None,
        Expr::UnaryOp { op: UnaryOperator::Minus, expr: count }
            if matches!(count.as_ref(), Expr::Value(_)) =>
        {
            Some(build::binary(end(), Minus, count.as_ref().clone()))
        }
        _ if functions.has_volatile_call(text) || functions.has_volatile_call(from) => None,
        // The direction is known only row by row.
        _ => {
            let is_negative = build::binary(build::nested(from.clone()), Lt, build::number(0));
            let from_end = build::binary(end(), Plus, build::nested(from.clone()));
            Some(build::case([(is_negative, from_end)], Some(from.clone())))
        }
    }
}

/// A call with an argument changed. It no longer counts as written.
fn with_arg(
    function: &Function,
    at: usize,
    change: impl FnOnce(&Expr) -> Option<Expr>,
) -> Option<Expr> {
    let mut function = function.clone();
    let FunctionArguments::List(list) = &mut function.args else { return None };
    let FunctionArg::Unnamed(FunctionArgExpr::Expr(arg)) = list.args.get_mut(at)? else {
        return None;
    };
    *arg = change(arg)?;
    function.name = build::object_name(function.name.to_string());
    Some(Expr::Function(function))
}
