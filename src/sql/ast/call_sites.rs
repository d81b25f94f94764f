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

/// Whether a user wrote the name of a call. Only then may it mean one of the user's macros.
pub(crate) fn is_written(name: &ObjectName) -> bool {
    name.0.iter().filter_map(ObjectNamePart::as_ident).any(|part| part.span.end.line > 0)
}

/// Makes the calls in a tree that was parsed from a text of swath count as not written.
pub(crate) fn mark_built_in(tree: &mut impl VisitMut) {
    let _ = visit_expressions_mut(tree, |expr| {
        if let Expr::Function(function) = expr
            && let [ObjectNamePart::Identifier(name)] = &mut function.name.0[..]
        {
            name.span = Span::empty();
        }
        ControlFlow::<()>::Continue(())
    });
}

/// Makes the calls in a template, such as the body of a macro, independent in each of its copies.
/// They still count as written.
pub(crate) fn forget_call_sites(template: &mut impl VisitMut) {
    change_sites(template, |span| span.start = Location::empty());
}

/// Gives each call without a site one of its own, on line 0, which no text has.
pub(crate) fn assign_call_sites(tree: &mut impl VisitMut) {
    let mut count = 0;
    change_sites(tree, |span| {
        if span.start == Location::empty() {
            count += 1;
            let location = Location::new(0, count);
            *span = Span::new(location, location);
        }
    });
}

fn change_sites(tree: &mut impl VisitMut, mut change: impl FnMut(&mut Span)) {
    let _ = visit_expressions_mut(tree, |expr| {
        if let Expr::Function(function) = expr
            && needs_site(function)
            && let Some(ObjectNamePart::Identifier(name)) = function.name.0.first_mut()
        {
            change(&mut name.span);
        }
        ControlFlow::<()>::Continue(())
    });
}
