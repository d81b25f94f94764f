//! Macro arguments: reads them from a call and substitutes them for the parameters in a body.

use std::collections::HashMap;
use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments, MacroArg, ObjectName,
    VisitMut, VisitorMut,
};

use crate::common::error::{Error, ErrorCode, Result};
use crate::sql::ast::visit::walk_mut;

/// The positional arguments, and the named arguments by lower-case name.
type Args = (Vec<Expr>, Vec<(String, Expr)>);

/// The arguments of a call, if all are expressions and the call could be that of a macro.
pub(super) fn plain_args(function: &Function) -> Option<Args> {
    let FunctionArguments::List(list) = &function.args else { return None };
    if !function.within_group.is_empty() || function.null_treatment.is_some() {
        return None;
    }
    split_args(&list.args)
}

/// Separates positional from named arguments, if all are expressions.
pub(super) fn split_args(given: &[FunctionArg]) -> Option<Args> {
    let (mut args, mut named) = (Vec::new(), Vec::new());
    for arg in given {
        match arg {
            FunctionArg::Named { name, arg: FunctionArgExpr::Expr(value), .. } => {
                named.push((name.value.to_lowercase(), value.clone()));
            }
            other => args.push(value_of(other)?),
        }
    }
    Some((args, named))
}

fn value_of(arg: &FunctionArg) -> Option<Expr> {
    match arg {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) => Some(value.clone()),
        _ => None,
    }
}

/// Rejects a named argument that matches no parameter of the macro.
pub(super) fn check_names(
    name: &ObjectName,
    args: &[MacroArg],
    named: &[(String, Expr)],
) -> Result<()> {
    let is_known =
        |wanted: &String| args.iter().any(|arg| arg.name.value.eq_ignore_ascii_case(wanted));
    let Some((wanted, _)) = named.iter().find(|(wanted, _)| !is_known(wanted)) else {
        return Ok(());
    };
    let all: Vec<_> = args.iter().map(|arg| arg.name.value.as_str()).collect();
    Err(Error::sql(format!("macro {name} has no parameter `{wanted}`"))
        .with_code(ErrorCode::UndefinedFunction)
        .hint(format!("valid parameters: {}", all.join(", "))))
}

/// Replaces the parameters in a body with the arguments, or with their defaults.
pub(super) fn substitute_args(
    body: &mut impl VisitMut,
    names: &[MacroArg],
    values: &[Expr],
    named: &[(String, Expr)],
) {
    let values = names.iter().enumerate().filter_map(|(idx, arg)| {
        let lower = arg.name.value.to_lowercase();
        let by_name = named.iter().find(|(name, _)| *name == lower).map(|(_, value)| value);
        let value = values.get(idx).or(by_name).or(arg.default_expr.as_ref())?.clone();
        Some((lower, value))
    });
    let _ = walk_mut(body, &mut Substitution { values: values.collect() });
}

struct Substitution {
    values: HashMap<String, Expr>,
}

impl VisitorMut for Substitution {
    type Break = ();

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        if let Expr::Identifier(name) = expr
            && let Some(value) = self.values.get(&name.value.to_lowercase())
        {
            let is_whole = matches!(
                value,
                Expr::Identifier(_)
                    | Expr::CompoundIdentifier(_)
                    | Expr::Value(_)
                    | Expr::Function(_)
                    | Expr::Lambda(_)
                    | Expr::Interval(_)
                    | Expr::TypedString(_)
                    | Expr::Nested(_)
            );
            *expr = if is_whole { value.clone() } else { Expr::Nested(Box::new(value.clone())) };
        }
        ControlFlow::Continue(())
    }
}
