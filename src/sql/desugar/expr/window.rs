//! Window calls that DataFusion cannot evaluate as written: `lag` and `lead` with a default that is
//! not a literal, and `bool_or` and `bool_and` over a sliding frame.

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, DataType, Expr, Function, NullTreatment, WindowFrameBound, WindowType,
};
use swath_common::error::Result;

use crate::ast::build;
use crate::ast::inspect::{ignores_nulls, only_arg, positional_args};
use crate::ast::window_call::{WindowCall, classify_window_call};
use crate::binder::identifiers::written_name;
use crate::desugar::Functions;

/// Whether a call is a general window call. Its evaluator needs no workaround.
///
/// # Errors
/// When the frame or the clauses of a window call are invalid.
pub(in crate::desugar) fn is_general_window(
    call: &Function,
    functions: Functions<'_>,
) -> Result<bool> {
    let Some(WindowType::WindowSpec(window)) = &call.over else { return Ok(false) };
    let name = written_name(&call.name).to_lowercase();
    let form = classify_window_call(call, window, &name, functions.is_aggregate(&name))?;
    Ok(matches!(form, WindowCall::General { .. }))
}

/// Rewrites `lag(x, 1, y)` where `y` is not a literal. `lag(true, 1)` is NULL exactly where the
/// default applies.
pub(super) fn rewrite_computed_default(function: &Function) -> Option<Expr> {
    let [value, offset, default] = positional_args(function)?[..] else { return None };
    let over = function.over.as_ref()?;
    let literal = match default {
        Expr::UnaryOp { expr, .. } => expr.as_ref(),
        other => other,
    };
    if matches!(literal, Expr::Value(_)) {
        return None;
    }
    let shifted = |value: Expr| {
        let call = build::function("lag", [value, offset.clone()]);
        let (name, over) = (function.name.clone(), Some(over.clone()));
        Function { name, over, ..call }
    };
    if ignores_nulls(function) {
        // The result is NULL only where there is no such row, unless the offset is 0.
        let found =
            Function { null_treatment: Some(NullTreatment::IgnoreNulls), ..shifted(value.clone()) };
        let found = Expr::Function(found);
        let moves = build::binary(offset.clone(), BinaryOperator::NotEq, build::number(0));
        return Some(build::call(
            "coalesce",
            [found, build::case([(moves, default.clone())], None)],
        ));
    }
    let shifted = |value| Expr::Function(shifted(value));
    let is_outside = build::is_null(shifted(build::boolean(true)));
    Some(build::case([(is_outside, default.clone())], Some(shifted(value.clone()))))
}

/// Rewrites `bool_or` and `bool_and` over a sliding frame to the maximum or minimum of 1 and 0.
pub(super) fn rewrite_sliding_bool_aggregate(function: &Function) -> Option<Expr> {
    let bound = match function.name.to_string().to_lowercase().as_str() {
        "bool_or" => "max",
        "bool_and" => "min",
        _ => return None,
    };
    let Some(WindowType::WindowSpec(window)) = &function.over else { return None };
    let frame = window.window_frame.as_ref()?;
    if matches!(frame.start_bound, WindowFrameBound::Preceding(None)) {
        return None;
    }
    let condition = build::cast(only_arg(function)?.clone(), DataType::Int(None));
    let (filter, over) = (function.filter.clone(), function.over.clone());
    let bound = Function { filter, over, ..build::function(bound, [condition]) };
    Some(build::nested(build::eq(Expr::Function(bound), build::number(1))))
}
