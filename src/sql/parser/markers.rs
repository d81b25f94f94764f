//! Markers: calls that carry syntax for which the syntax tree of sqlparser has no node.
//!
//! Their names start with [`PREFIX`], which no macro may use. Catalogs can hold them without it, so
//! that spelling is read too, but only in the marker's position and after macros are expanded.

use datafusion::sql::sqlparser::ast::{ExceptSelectItem, Expr};

use super::token_rewrite::window::{self, EXCLUSION};
use super::token_rewrite::{
    ANSWER_OF, ASOF_INNER, ASOF_LEFT, GROUP_BY, PIVOT_VALUE, POSITIONAL, UNPIVOTED,
};
use crate::sql::ast::inspect::args_of_call;

/// Starts the names that swath reserves.
pub(crate) const PREFIX: &str = "__swath_";
/// Stands around the list of a desugared `x IN list`, in which a NULL matches nothing.
pub(crate) const LISTED: &str = "__swath_listed";
/// Stands around a value, a NULL with the type of the column that it is assigned to, and its name.
pub(crate) const ASSIGNED: &str = "__swath_assigned";
/// Stands around two points in time, and gives the first, as a TIMESTAMPTZ if the second is one.
pub(crate) const IN_ZONE_OF: &str = "__swath_in_zone_of";

/// An operator that selects the columns of a wildcard by name. It is carried as
/// `* EXCEPT (marker, 'pattern')`.
#[derive(Clone, Copy)]
pub(crate) enum NameFilter {
    NotLike,
    NotIlike,
    SimilarTo,
    NotSimilarTo,
}

impl NameFilter {
    pub(crate) const ALL: [Self; 4] =
        [Self::NotLike, Self::NotIlike, Self::SimilarTo, Self::NotSimilarTo];

    /// The filter and the pattern that an EXCEPT carries.
    pub(crate) fn parse(except: &ExceptSelectItem) -> Option<(Self, &str)> {
        let [pattern] = &except.additional_elements[..] else { return None };
        let filter =
            Self::ALL.into_iter().find(|own| own.marker() == except.first_element.value)?;
        Some((filter, pattern.value.as_str()))
    }

    pub(crate) fn keywords(self) -> &'static str {
        match self {
            Self::NotLike => "NOT LIKE",
            Self::NotIlike => "NOT ILIKE",
            Self::SimilarTo => "SIMILAR TO",
            Self::NotSimilarTo => "NOT SIMILAR TO",
        }
    }

    pub(crate) fn marker(self) -> String {
        format!("{PREFIX}{}", self.keywords().to_lowercase().replace(' ', "_"))
    }
}

/// Whether the name of a function is that of a marker.
pub(crate) fn is_marker(name: &str, marker: &str) -> bool {
    name == marker || marker.strip_prefix(PREFIX) == Some(name)
}

/// The arguments of an expression, if it is this marker.
pub(crate) fn marker_args<'a>(expr: &'a Expr, marker: &str) -> Option<Vec<&'a Expr>> {
    args_of_call(expr, marker).or_else(|| args_of_call(expr, marker.strip_prefix(PREFIX)?))
}

/// Printed SQL with the syntax that its markers stand for. The result is for people to read.
pub(crate) fn without_markers(printed: &str) -> String {
    let mut text = printed.to_string();
    if text.contains("ASOF JOIN ") {
        text = restore_joins(&text);
    }
    if !text.contains(PREFIX) {
        return text;
    }
    for (start, words) in [
        (format!("= ANY({LISTED}("), "IN "),
        (format!("<> ALL({LISTED}("), "NOT IN "),
        (format!(", {GROUP_BY}("), " GROUP BY "),
        (format!("{PIVOT_VALUE}("), ""),
    ] {
        replace_calls(&mut text, &start, |arguments| format!("{words}{arguments}"));
    }
    for start in [format!("SELECT * FROM {ANSWER_OF}("), format!("{UNPIVOTED}(")] {
        replace_calls(&mut text, &start, |literal| {
            let sql = literal.strip_prefix('\'').and_then(|rest| rest.strip_suffix('\''));
            sql.unwrap_or(literal).replace("''", "'")
        });
    }
    for filter in NameFilter::ALL {
        let start = format!("EXCEPT ({}, ", filter.marker());
        replace_calls(&mut text, &start, |pattern| format!("{} {pattern}", filter.keywords()));
    }
    if text.contains(EXCLUSION) { window::as_written(&text) } else { text }
}

/// Replaces each `start`, the arguments after it, and the parentheses that close it.
fn replace_calls(text: &mut String, start: &str, replace: impl Fn(&str) -> String) {
    let closing = ")".repeat(start.matches('(').count());
    let mut searched_from = text.len();
    while let Some(at) = text[..searched_from].rfind(start) {
        let rest = &text[at + start.len()..];
        if let Some(len) = arguments_len(rest).filter(|len| rest[*len..].starts_with(&closing)) {
            let replacement = replace(&rest[..len]);
            text.replace_range(at..at + start.len() + len + closing.len(), &replacement);
        }
        searched_from = at;
    }
}

/// The offset of the first unmatched closing parenthesis outside quotes.
fn arguments_len(text: &str) -> Option<usize> {
    let (mut depth, mut quote) = (0_usize, None::<char>);
    for (at, character) in text.char_indices() {
        match (quote, character) {
            (Some(open), _) if open == character => quote = None,
            (None, '\'' | '"') => quote = Some(character),
            (None, '(') => depth += 1,
            (None, ')') if depth == 0 => return Some(at),
            (None, ')') => depth -= 1,
            _ => {}
        }
    }
    None
}

/// Moves the kind of each ASOF or POSITIONAL join from its MATCH_CONDITION back to its keywords.
fn restore_joins(printed: &str) -> String {
    const CONDITION: &str = " MATCH_CONDITION (";
    let kinds = [(ASOF_INNER, "ASOF"), (ASOF_LEFT, "ASOF LEFT"), (POSITIONAL, "POSITIONAL")];
    // The offsets of the joins whose condition is still to come. Joins can be nested.
    let (mut text, mut open) = (String::new(), Vec::<usize>::new());
    for (idx, mut part) in printed.split(CONDITION).enumerate() {
        let kind = kinds.into_iter().find_map(|(kind, words)| {
            Some((words, part.strip_prefix(format!("'{kind}')").as_str())?))
        });
        if let Some((at, (words, rest))) = open.pop().zip(kind) {
            text.replace_range(at..at + "ASOF".len(), words);
            part = rest;
        } else if idx > 0 {
            text.push_str(CONDITION);
        }
        open.extend(part.match_indices("ASOF JOIN ").map(|(at, _)| text.len() + at));
        text.push_str(part);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(sql: &str) {
        let statement = crate::sql::parser::parse(sql).expect("parses").remove(0).statement;
        assert_eq!(without_markers(&statement.to_string()), sql);
    }

    #[test]
    fn statements_print_as_written() {
        check("SELECT a IN l, a NOT IN f(g(l), 1) FROM t LIMIT 10% OFFSET 1");
        check("SELECT a = ANY(listed(l)) FROM (DESCRIBE 'a).csv' x)");
        check("SELECT 1 FROM t ASOF LEFT JOIN (SELECT 1 FROM u POSITIONAL JOIN v) ON a > b");
        check("SELECT 1 FROM t ASOF JOIN u MATCH_CONDITION (a > b)");
        check("SELECT * NOT LIKE 'a%', t.* EXCLUDE (b) SIMILAR TO '(a)', a <-> b FROM t");
        check("SELECT sum(a) OVER (ROWS 1 PRECEDING EXCLUDE TIES)");
    }
}
