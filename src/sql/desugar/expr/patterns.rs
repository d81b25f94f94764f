//! Pattern matching: the ESCAPE clause of LIKE, SIMILAR TO, GLOB, and the replacement string of
//! `regexp_replace`.
//!
//! Literal patterns are translated here; other patterns are wrapped in an expression that
//! translates them for each row.

use datafusion::sql::sqlparser::ast::{Expr, Value, ValueWithSpan};
use swath_functions::string::{glob, similar_to};

use crate::ast::build;
use crate::ast::inspect::text_in;

/// Rewrites a LIKE pattern to use a backslash as its escape character, the only one that the
/// planner accepts. `None` if it needs no change. Without ESCAPE, a backslash is an ordinary
/// character.
pub(super) fn escape_like_pattern(
    pattern: &Expr,
    escape: Option<&ValueWithSpan>,
) -> Option<Box<Expr>> {
    let escape = match escape {
        Some(escape) => build::text_of(&escape.value)?,
        None => "",
    };
    if matches!(pattern, Expr::Value(value) if value.value == Value::Null) {
        return None;
    }
    let Some(pattern) = text_in(pattern) else {
        return match escape {
            "" => Some(Box::new(double_backslashes(pattern))),
            "\\" => None,
            _ => Some(Box::new(replace_escapes(pattern, escape))),
        };
    };
    if escape == "\\" || escape.is_empty() && !pattern.contains('\\') {
        return None;
    }
    let mut spelled = String::new();
    let mut rest = pattern.chars();
    while let Some(part) = rest.next() {
        let next = escape.starts_with(part).then(|| rest.next()).flatten();
        match next {
            Some(next) => spelled.extend(['\\', next]),
            None if part == '\\' => spelled.push_str("\\\\"),
            None => spelled.push(part),
        }
    }
    Some(Box::new(build::text(spelled)))
}

/// A computed pattern with each backslash escaped.
fn double_backslashes(pattern: &Expr) -> Expr {
    let has_backslash = build::call("contains", [pattern.clone(), build::text("\\")]);
    let doubled = build::call("replace", [pattern.clone(), build::text("\\"), build::text("\\\\")]);
    build::case([(has_backslash, doubled)], Some(pattern.clone()))
}

/// A computed pattern with a backslash in place of each escape character, and before each
/// backslash.
fn replace_escapes(pattern: &Expr, escape: &str) -> Expr {
    let escaped = format!(r"(?s){}(.)|(\\)", regex::escape(escape));
    let arguments = [escaped.as_str(), r"\${1}${2}", "g"].map(build::text);
    build::call("regexp_replace", [pattern.clone()].into_iter().chain(arguments))
}

/// `expr [NOT] SIMILAR TO pattern [ESCAPE escape]`
pub(super) fn rewrite_similar_to(
    expr: &Expr,
    pattern: &Expr,
    escape: Option<&ValueWithSpan>,
    negated: bool,
) -> Option<Expr> {
    let escape = match escape {
        Some(escape) => Some(build::text_of(&escape.value)?),
        None => None,
    };
    let regex = match text_in(pattern).map(|pattern| similar_to::translate(pattern, escape)) {
        Some(Ok(regex)) => build::text(regex),
        // The function also reports the error of a malformed literal.
        _ => {
            let escape = escape.map_or_else(build::null, build::text);
            build::call(similar_to::TO_REGEX, [pattern.clone(), escape])
        }
    };
    Some(build::nested(build::not_if(negated, build::call("regexp_like", [expr.clone(), regex]))))
}

/// `value [NOT] GLOB pattern`
pub(super) fn rewrite_glob(value: &Expr, pattern: &Expr, negated: bool) -> Expr {
    let regex = build::call(glob::TO_REGEX, [pattern.clone()]);
    build::nested(build::not_if(negated, build::call("regexp_like", [value.clone(), regex])))
}

/// The replacement argument of `regexp_replace` in the syntax of the `regex` crate.
pub(super) fn rewrite_replacement(replacement: &Expr) -> Expr {
    match text_in(replacement) {
        Some(text) => build::text(replacement_of(text)),
        None => build::call("replace", [replacement.clone(), build::text("$"), build::text("$$")]),
    }
}

/// Translates a replacement string in which `\\` is a backslash, `\&` the whole match, and `$` an
/// ordinary character.
fn replacement_of(text: &str) -> String {
    let (mut written, mut rest) = (String::with_capacity(text.len()), text.chars().peekable());
    while let Some(c) = rest.next() {
        match (c, rest.peek()) {
            ('$', _) => written.push_str("$$"),
            ('\\', Some('&')) => {
                rest.next();
                written.push_str("${0}");
            }
            ('\\', Some('\\')) => {
                rest.next();
                written.push('\\');
                if rest.peek().is_some_and(|next| next.is_ascii_digit() || *next == '\\') {
                    // No group has this name. Without it, the backslash would begin a reference.
                    written.push_str("${_}");
                }
            }
            _ => written.push(c),
        }
    }
    written
}
