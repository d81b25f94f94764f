//! JSON constructors: `json_object` and `to_json`.
//!
//! JSON values are strings in swath. An argument that is itself JSON must be embedded as a value,
//! not quoted as a string, so it is unwrapped or marked for the JSON writer.

use datafusion::sql::sqlparser::ast::{
    Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments,
};

use crate::functions::registry::{Property, has_property};
use crate::output::JSON_WITHIN;
use crate::sql::ast::build;
use crate::sql::desugar::syntax::{is_called, only_arg};

/// `json_object('a', 1)` as `to_json(named_struct('a', 1))`.
pub(super) fn rewrite_json_object(function: &Function) -> Expr {
    let mut args = function.args.clone();
    all_within_json(args_in(&mut args));
    build::call("to_json", [Expr::Function(build::function_with("named_struct", args))])
}

/// A call of `to_json` whose argument contains JSON, with that JSON embedded.
pub(super) fn rewrite_to_json(function: &Function) -> Option<Expr> {
    let mut args = function.args.clone();
    let has_json = all_within_json(args_in(&mut args));
    has_json.then(|| Expr::Function(build::function_with("to_json", args)))
}

fn args_in(args: &mut FunctionArguments) -> impl Iterator<Item = &mut Expr> {
    let args = match args {
        FunctionArguments::List(list) => &mut list.args[..],
        _ => &mut [],
    };
    args.iter_mut().filter_map(|arg| match arg {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => Some(expr),
        _ => None,
    })
}

/// [`within_json`] of each of them: whether there was any.
fn all_within_json<'e>(exprs: impl Iterator<Item = &'e mut Expr>) -> bool {
    let mut found = false;
    for expr in exprs {
        found |= within_json(expr);
    }
    found
}

/// Puts what JSON is made of in the place of its text, in lists and structs too: an object within another one is no text there.
/// Whether there was any.
fn within_json(expr: &mut Expr) -> bool {
    match expr {
        Expr::Nested(inner) => within_json(inner),
        Expr::Dictionary(fields) => {
            all_within_json(fields.iter_mut().map(|field| &mut *field.value))
        }
        Expr::Function(function) if is_called(function, "to_json") => {
            let made = only_arg(&function.args).cloned();
            *expr = made.unwrap_or_else(|| expr.clone());
            within_json(expr);
            true
        }
        Expr::Function(function)
            if has_property(&function.name.to_string().to_lowercase(), Property::ReturnsJson) =>
        {
            *expr = build::call("named_struct", [build::text(JSON_WITHIN), expr.clone()]);
            true
        }
        Expr::Function(function)
            if has_property(&function.name.to_string().to_lowercase(), Property::Constructor) =>
        {
            all_within_json(args_in(&mut function.args))
        }
        _ => false,
    }
}
