//! Syntax that stands for a call, or for a part of one. It takes the form of a call before macros
//! are looked up.

use datafusion::sql::sqlparser::ast::{
    AccessExpr, DataType as SqlType, Expr, Function, FunctionArg, FunctionArgExpr,
    FunctionArgumentClause, FunctionArguments, ObjectName,
};
use swath_functions::datetime::parts::KERNEL_PARTS;
use swath_functions::window::general::Positional;

use crate::ast::build;
use crate::ast::inspect::{text_in, unparenthesized};
use crate::binder::identifiers::name_parts;

/// Rewrites method chaining: `g.upper().lower()` becomes `lower(upper(g))`.
pub(super) fn rewrite_method_chain(expr: &mut Expr) {
    let called_on = |root: Expr, function: &Function| {
        let mut function = function.clone();
        if let FunctionArguments::List(list) = &mut function.args {
            list.args.insert(0, FunctionArg::Unnamed(FunctionArgExpr::Expr(root)));
        }
        function
    };
    match expr {
        Expr::Function(function) if function.name.0.len() > 1 => {
            let parts = name_parts(&function.name);
            let Some((last, before)) = parts.split_last() else { return };
            let root = match before {
                [only] => Expr::Identifier(only.clone()),
                many => Expr::CompoundIdentifier(many.to_vec()),
            };
            let mut call = called_on(root, function);
            call.name = ObjectName::from(vec![last.clone()]);
            *expr = Expr::Function(call);
        }
        Expr::CompoundFieldAccess { root, access_chain } => {
            let is_call =
                |access: &AccessExpr| matches!(access, AccessExpr::Dot(Expr::Function(_)));
            if !access_chain.iter().any(is_call) {
                return;
            }
            let mut value = root.as_ref().clone();
            let mut fields = Vec::new();
            let with_fields = |value: Expr, fields: Vec<AccessExpr>| match fields.is_empty() {
                true => value,
                false => Expr::CompoundFieldAccess { root: Box::new(value), access_chain: fields },
            };
            for access in access_chain.drain(..) {
                if let AccessExpr::Dot(Expr::Function(function)) = &access {
                    let root = with_fields(value, std::mem::take(&mut fields));
                    value = Expr::Function(called_on(root, function));
                } else {
                    fields.push(access);
                }
            }
            *expr = with_fields(value, fields);
        }
        _ => {}
    }
}

/// Moves the IGNORE NULLS of `lead(1 + abs(x) IGNORE NULLS)` to `lead`: the parser gives it to the
/// call that it follows. An aggregate keeps it, unless a window function picks one of its results.
pub(super) fn hoist_null_treatment(
    function: &mut Function,
    is_aggregate: impl Fn(&Function) -> bool,
) {
    let FunctionArguments::List(list) = &mut function.args else { return };
    let Some(FunctionArg::Unnamed(FunctionArgExpr::Expr(last))) = list.args.last_mut() else {
        return;
    };
    let Some(inner) = last_call(last).filter(|inner| inner.over.is_none()) else { return };
    let Some(treatment) = inner.null_treatment else { return };
    let name = function.name.to_string().to_lowercase();
    if function.over.is_some() && Positional::from_name(&name).is_some() || !is_aggregate(inner) {
        inner.null_treatment = None;
        list.clauses.insert(0, FunctionArgumentClause::IgnoreOrRespectNulls(treatment));
    }
}

/// The call that the text of an expression ends with.
fn last_call(mut expr: &mut Expr) -> Option<&mut Function> {
    loop {
        expr = match expr {
            Expr::Function(call) => return Some(call),
            Expr::BinaryOp { right: last, .. }
            | Expr::UnaryOp { expr: last, .. }
            | Expr::IsDistinctFrom(_, last)
            | Expr::IsNotDistinctFrom(_, last)
            | Expr::Between { high: last, .. }
            | Expr::Like { pattern: last, .. }
            | Expr::ILike { pattern: last, .. }
            | Expr::SimilarTo { pattern: last, .. }
            | Expr::AtTimeZone { time_zone: last, .. } => last.as_mut(),
            Expr::CompoundFieldAccess { access_chain, .. } => match access_chain.last_mut()? {
                AccessExpr::Dot(last) => last,
                AccessExpr::Subscript(_) => return None,
            },
            _ => return None,
        };
    }
}

/// Rewrites `extract(part FROM x)` to `date_part('part', x)` if the kernel may not know the part.
pub(super) fn rewrite_extract(expr: &mut Expr) {
    let Expr::Extract { field, expr: from, .. } = expr else { return };
    let written = field.to_string().to_lowercase();
    if !KERNEL_PARTS.contains(&written.as_str()) {
        let part = build::text(written.trim_matches(['\'', '"']));
        *expr = build::call("date_part", [part, from.as_ref().clone()]);
    }
}

/// Gives its type to a step of `range` or `generate_series` that is written as `'1 day'`.
pub(super) fn cast_series_step(args: &mut [FunctionArg]) {
    if let [_, _, FunctionArg::Unnamed(FunctionArgExpr::Expr(step))] = args
        && text_in(unparenthesized(step)).is_some_and(|text| text.ends_with(char::is_alphabetic))
    {
        *step = build::cast(step.clone(), SqlType::Interval { fields: None, precision: None });
    }
}
