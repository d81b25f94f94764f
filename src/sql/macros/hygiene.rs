//! Macro hygiene: an argument keeps the meaning that it has where the macro is called.
//!
//! If the body of a macro has a subquery or a lambda, their names could capture an argument. The
//! body and the arguments are then annotated with the id of the call, for the binder.

use datafusion::sql::sqlparser::ast;

use crate::ast::build;
use crate::ast::inspect::{self, arguments, is_called, positional};
use crate::ast::visit::has;

const BODY: &str = "__swath_macro_body";
const ARGUMENT: &str = "__swath_macro_argument";

/// The expanded body of a macro, or an argument within it.
pub(crate) struct MacroPart<'q> {
    pub(crate) expr: &'q ast::Expr,
    pub(crate) call_id: usize,
    pub(crate) is_argument: bool,
}

impl<'q> MacroPart<'q> {
    pub(crate) fn parse(call: &'q ast::Function) -> Option<Self> {
        let [expr, call_id] = arguments(call) else { return None };
        let is_argument = is_called(call, ARGUMENT);
        if !is_argument && !is_called(call, BODY) {
            return None;
        }
        Some(MacroPart {
            expr: positional(expr)?,
            call_id: call_id.to_string().parse().ok()?,
            is_argument,
        })
    }
}

/// Whether a body introduces names of its own.
pub(super) fn may_capture(body: &ast::Expr) -> bool {
    has(body, |part| match part {
        ast::Expr::Function(call) => matches!(call.args, ast::FunctionArguments::Subquery(_)),
        other => matches!(other, ast::Expr::Lambda(_)) || inspect::is_subquery(other),
    })
}

pub(super) fn annotate_body(body: ast::Expr, call_id: usize) -> ast::Expr {
    build::call(BODY, [body, build::number(call_id)])
}

/// Arguments without names stay as they are, because some uses need a literal.
pub(super) fn annotate_argument(argument: &mut ast::Expr, call_id: usize) {
    let has_name = has(&*argument, |part| {
        matches!(part, ast::Expr::Identifier(_) | ast::Expr::CompoundIdentifier(_))
    });
    if has_name && !matches!(argument, ast::Expr::Lambda(_)) {
        *argument = build::call(ARGUMENT, [argument.clone(), build::number(call_id)]);
    }
}

/// An argument that is used as a name or a keyword instead of a value.
pub(crate) fn without_annotation(mut expr: &ast::Expr) -> &ast::Expr {
    while let ast::Expr::Function(call) = expr
        && let Some(part) = MacroPart::parse(call)
    {
        expr = part.expr;
    }
    expr
}
