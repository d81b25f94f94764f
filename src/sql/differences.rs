//! Finds each [`Difference`] that syntax alone shows. The binder finds those that depend on types.

use datafusion::sql::sqlparser::ast::{BinaryOperator, DataType, Expr};
use swath_common::notes::{Difference, NoteKind, Notes};
use swath_functions::registry::{Property, has_property};
use swath_functions::string::re2;

use crate::ast::inspect::{arguments, is_called, positional, text_in, unparenthesized};
use crate::ast::visit::has;
use crate::statement::Statement;

/// Adds the remarks on a definition, whose macros are not expanded.
pub fn remark_on_syntax(statement: &Statement, notes: &Notes) {
    has(statement, |expr| {
        remark_on_expr(expr, notes);
        false
    });
}

/// The same for one node.
pub(crate) fn remark_on_expr(expr: &Expr, notes: &Notes) {
    find_difference(expr).into_iter().for_each(|found| found.remark(notes));
    if let Expr::Cast { data_type, .. } = expr {
        remark_on_type(data_type, notes);
    }
}

/// Notes the first string type of a statement that has a length limit.
pub(crate) fn remark_on_type(sql_type: &DataType, notes: &Notes) {
    use DataType::{Char, CharVarying, Character, CharacterVarying, Nvarchar, Varchar};
    const REMARK: &str = "is treated as VARCHAR: the length limit is not enforced";
    if let Varchar(Some(_))
    | Nvarchar(Some(_))
    | Char(Some(_))
    | Character(Some(_))
    | CharVarying(Some(_))
    | CharacterVarying(Some(_)) = sql_type
        && !notes.list().iter().any(|note| note.message.ends_with(REMARK))
    {
        notes.add(NoteKind::Widened, format!("{sql_type} {REMARK}"));
    }
}

fn find_difference(expr: &Expr) -> Option<Difference> {
    use BinaryOperator::{PGRegexIMatch, PGRegexMatch, PGRegexNotIMatch, PGRegexNotMatch};
    // A pattern that RE2 rejects is not translated, and keeps its word boundaries.
    let has_literal_bracket =
        |text: &str| has_escape(text, '\\', "<>") && re2::translate(text) != text;
    let in_regex =
        |it: &Expr| has_string(it, &has_literal_bracket).then_some(Difference::AngleBracketEscape);
    match expr {
        Expr::BinaryOp { op: PGRegexMatch | PGRegexNotMatch, right, .. }
        | Expr::BinaryOp { op: PGRegexIMatch | PGRegexNotIMatch, right, .. } => in_regex(right),
        Expr::SimilarTo { pattern, escape_char: None, .. } => {
            let has_percent = has_string(pattern, &|text| text.contains('%'));
            if has_percent { Some(Difference::SimilarToPercent) } else { in_regex(pattern) }
        }
        Expr::Function(call) if is_called(call, "listagg") => {
            (arguments(call).len() == 1).then_some(Difference::ListaggSeparator)
        }
        Expr::Function(call) if is_called(call, "strftime") => {
            let mut args = arguments(call).iter().filter_map(positional);
            args.any(|arg| has_string(arg, &|text| has_escape(text, '%', "cnx")))
                .then_some(Difference::TimeSpecifier)
        }
        Expr::Function(call) => in_regex(positional(arguments(call).get(1)?)?)
            .filter(|_| has_property(&call.name.to_string().to_lowercase(), Property::TakesRegex)),
        _ => None,
    }
}

/// Whether an expression is a certain string literal, or a concatenation with one.
fn has_string(expr: &Expr, is_wanted: &dyn Fn(&str) -> bool) -> bool {
    match unparenthesized(expr) {
        Expr::BinaryOp { left, op: BinaryOperator::StringConcat, right } => {
            has_string(right, is_wanted) || has_string(left, is_wanted)
        }
        other => text_in(other).is_some_and(is_wanted),
    }
}

fn has_escape(text: &str, escape: char, letters: &str) -> bool {
    let mut rest = text.chars();
    let next_escaped = || rest.find(|it| *it == escape).and_then(|_| rest.next());
    std::iter::from_fn(next_escaped).any(|it| letters.contains(it))
}
