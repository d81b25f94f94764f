//! Finds each [`Difference`] that syntax alone shows. The binder finds those that depend on types.

use datafusion::sql::sqlparser::ast::{BinaryOperator, Expr};
use swath_common::notes::{Difference, Notes};
use swath_functions::registry::{Property, has_property};

use crate::ast::inspect::{arguments, is_called, positional, text_in};
use crate::ast::visit::has;
use crate::statement::Statement;

/// Adds the remarks on a statement whose macros are not yet expanded.
pub fn remark_on_syntax(statement: &Statement, notes: &Notes) {
    has(statement, |expr| {
        find_difference(expr).into_iter().for_each(|found| found.remark(notes));
        false
    });
}

fn find_difference(expr: &Expr) -> Option<Difference> {
    use BinaryOperator::{PGRegexIMatch, PGRegexMatch, PGRegexNotIMatch, PGRegexNotMatch};
    let in_regex = |it: &Expr| has_escape(it, '\\', "<>").then_some(Difference::AngleBracketEscape);
    match expr {
        Expr::BinaryOp { op: PGRegexMatch | PGRegexNotMatch, right, .. }
        | Expr::BinaryOp { op: PGRegexIMatch | PGRegexNotIMatch, right, .. } => in_regex(right),
        Expr::SimilarTo { pattern, escape_char: None, .. } => {
            let has_percent = has(&**pattern, |it| text_in(it).is_some_and(|it| it.contains('%')));
            if has_percent { Some(Difference::SimilarToPercent) } else { in_regex(pattern) }
        }
        Expr::Function(call) if is_called(call, "listagg") => {
            (arguments(call).len() == 1).then_some(Difference::ListaggSeparator)
        }
        Expr::Function(call) if is_called(call, "strftime") => {
            let mut args = arguments(call).iter().filter_map(positional);
            args.any(|arg| has_escape(arg, '%', "cnx")).then_some(Difference::TimeSpecifier)
        }
        Expr::Function(call) => in_regex(positional(arguments(call).get(1)?)?)
            .filter(|_| has_property(&call.name.to_string().to_lowercase(), Property::TakesRegex)),
        _ => None,
    }
}

/// Whether a string literal, or one in a concatenation, has `escape` before one of `letters`.
fn has_escape(expr: &Expr, escape: char, letters: &str) -> bool {
    if let Expr::BinaryOp { left, op: BinaryOperator::StringConcat, right } = expr {
        return has_escape(right, escape, letters) || has_escape(left, escape, letters);
    }
    let mut rest = text_in(expr).unwrap_or_default().chars();
    let next_escaped = || rest.find(|it| *it == escape).and_then(|_| rest.next());
    std::iter::from_fn(next_escaped).any(|it| letters.contains(it))
}
