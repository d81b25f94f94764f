//! Call sites: the identity of a written call that has no arguments, such as `random()`, or of
//! `nextval`.
//!
//! Macros, aliases and rewrites copy expressions. All copies of one written call must give the same
//! value for a row, and two written calls must not. The span of the function's name tells them
//! apart, because it survives copying and affects neither printing nor equality.
//!
//! A call that swath makes has an empty span, by which [`is_written`] tells it from a user's.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    Expr, Function, FunctionArguments, ObjectName, ObjectNamePart, VisitMut,
};
use datafusion::sql::sqlparser::tokenizer::{Location, Span};

use super::visit::visit_expressions_mut;

/// Whether a call has an empty argument list.
pub(crate) fn is_nullary(function: &Function) -> bool {
    matches!(&function.args, FunctionArguments::List(list) if list.args.is_empty())
}

/// Whether the copies of a call must share its value, if the function is volatile.
pub(crate) fn needs_site(function: &Function) -> bool {
    is_nullary(function)
        || matches!(&function.name.0[..], [ObjectNamePart::Identifier(name)]
        if name.value.eq_ignore_ascii_case("nextval"))
}

/// The site of a call, if it has one.
pub(crate) fn call_site(function: &Function) -> Option<Span> {
    let span = function.name.0.first()?.as_ident()?.span;
    (needs_site(function) && span.start != Location::empty()).then_some(span)
}

/// Whether a user wrote the name of a call. Only then may it mean a macro or a function of the
/// user.
pub(crate) fn is_written(name: &ObjectName) -> bool {
    name.0.iter().filter_map(ObjectNamePart::as_ident).any(|part| part.span.end.line > 0)
}

/// Makes the calls in a template, such as the body of a macro, independent in each of its copies.
/// They still count as written.
pub(crate) fn forget_call_sites(template: &mut impl VisitMut) {
    let _ = visit_expressions_mut(template, |expr| {
        if let Some(span) = site_mut(expr) {
            span.start = Location::empty();
        }
        ControlFlow::<()>::Continue(())
    });
}

/// Gives a call without a site one of its own, on line 0, which no text has. `count` is the number
/// of such sites so far.
pub(crate) fn assign_call_site(expr: &mut Expr, count: &mut u64) {
    if let Some(span) = site_mut(expr).filter(|span| span.start == Location::empty()) {
        *count += 1;
        span.start = Location::new(0, *count);
    }
}

fn site_mut(expr: &mut Expr) -> Option<&mut Span> {
    match expr {
        Expr::Function(call) if needs_site(call) => match call.name.0.first_mut()? {
            ObjectNamePart::Identifier(name) => Some(&mut name.span),
            ObjectNamePart::Function(_) => None,
        },
        _ => None,
    }
}
