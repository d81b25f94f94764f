//! Syntax errors: translation of the messages of sqlparser into errors with a code, a position and
//! a hint.
//!
//! sqlparser reports only a string, so this module matches on its wording.

use datafusion::error::DataFusionError;
use datafusion::sql::sqlparser::tokenizer::Location;
use swath_common::error::{Detail, Error, ErrorCode, Place};

use super::foreign_clauses::find_foreign_clause;
use crate::complexity_limits::too_deep;

/// The error for a statement on which the parser was stopped because it backtracked too much.
pub(super) fn backtracking_limit(location: Location) -> Error {
    Error::sql("the enclosing expression is nested too deeply or has a syntax error")
        .with_code(ErrorCode::SyntaxError)
        .at(place_of(location))
        .hint("to find the cause, run the inner expressions separately")
}

/// Translates an error of the parser; "at Line: 1, Column: 8" becomes a position.
pub(super) fn translate(error: DataFusionError, sql: &str) -> Error {
    let is_from_grammar = matches!(error, DataFusionError::External(_));
    let error = Error::from(error);
    if is_from_grammar {
        return error;
    }
    let mut message = error.message();
    for prefix in ["sql parser error: ", "parserError(\"", "ParserError(\"", "tokenizerError(\""] {
        if let Some(rest) = message.strip_prefix(prefix) {
            message = rest.trim_end_matches("\")");
        }
    }
    if message.contains("recursionLimitExceeded") {
        return too_deep();
    }
    let expected = message.strip_prefix("Expected: ");
    let syntax_error = |text: String| {
        let error = Error::sql(text).with_code(ErrorCode::SyntaxError);
        match expected.unwrap_or_default() {
            what if what.starts_with("an expression") => {
                error.with_detail(Detail::ExpectedExpression)
            }
            what if what.starts_with("an SQL statement") => {
                error.with_detail(Detail::ExpectedStatement)
            }
            _ => error,
        }
    };
    if let Some(wanted) = message.strip_suffix(", found: EOF") {
        let wanted = wanted.replacen("Expected: ", "expected ", 1);
        let error = syntax_error(format!("{wanted}, found end of input"));
        return error.with_detail(Detail::EndOfInput).at(end_of(sql));
    }
    let positioned = message.rsplit_once(" at Line: ").and_then(|(text, position)| {
        let (line, column) = position.split_once(", Column: ")?;
        let number = |text: &str| {
            text.chars().take_while(char::is_ascii_digit).collect::<String>().parse::<u64>().ok()
        };
        Some((text, Location { line: number(line)?, column: number(column)? }))
    });
    let (text, place) = positioned.map_or((message, None), |(text, at)| (text, Some(place_of(at))));
    if let Some(error) = positioned.and_then(|(_, location)| find_foreign_clause(sql, location)) {
        return error;
    }
    // These are sqlparser's messages: "Expected: X, found: Y", and one for an unknown operator.
    let mismatch = match text.split_once("No infix parser for token Word(Word { value: \\\"") {
        Some((_, rest)) => Some(("an operator", rest.split('\\').next().unwrap_or_default())),
        None => text.strip_prefix("Expected: ").and_then(|rest| rest.split_once(", found: ")),
    };
    let error = match mismatch {
        Some(("an operator", "DIV")) => {
            Error::unsupported("DIV").hint("for integer division, use a // b")
        }
        Some((wanted, found)) => syntax_error(format!("expected {wanted}, found {found}")),
        None => syntax_error(text.replacen("Expected: ", "expected ", 1).replacen(
            "Unterminated",
            "unterminated",
            1,
        )),
    };
    let found = mismatch.filter(|_| error.code() == ErrorCode::SyntaxError).map(|(_, found)| found);
    let is_first = error.has_detail(&Detail::ExpectedStatement);
    let error = match found.and_then(|found| suggest_fix(sql, &place, found, is_first)) {
        Some(hint) => error.hint(hint),
        None => error,
    };
    match place {
        Some(place) => error.at(place),
        None => error,
    }
}

/// A hint for the token at which the parser stopped: a path that lacks quotes, or a misspelled
/// keyword.
fn suggest_fix(sql: &str, place: &Option<Place>, found: &str, is_first: bool) -> Option<String> {
    const FIRST: [&str; 13] = [
        "SELECT",
        "FROM",
        "WITH",
        "EXPLAIN",
        "CREATE",
        "INSERT",
        "UPDATE",
        "DELETE",
        "DESCRIBE",
        "SUMMARIZE",
        "COPY",
        "SHOW",
        "DROP",
    ];
    const INNER: [&str; 8] =
        ["FROM", "WHERE", "GROUP BY", "ORDER BY", "HAVING", "LIMIT", "JOIN", "UNION"];
    let alike = |word: &str, words: &[&'static str]| {
        let upper = word.to_uppercase();
        let is_alike = |known: &&&str| {
            let first = known.split(' ').next().unwrap_or(known);
            let is_close = strsim::damerau_levenshtein(first, &upper) <= 2;
            first.len().min(upper.len()) > 3 && is_close && first != upper
        };
        words.iter().find(is_alike).copied()
    };
    if is_first {
        return Some(format!("did you mean {}?", alike(found, &FIRST)?));
    }
    let Some(Place::Sql { line, column }) = place else { return None };
    let line = sql.lines().nth(usize::try_from(*line).ok()?.checked_sub(1)?)?;
    let at = line.char_indices().nth(usize::try_from(*column).ok()?.checked_sub(1)?)?.0;
    let (before, after) = line.split_at(at);
    let start = before.trim_end().rfind(char::is_whitespace).map_or(0, |at| at + 1);
    let word = before[start..].trim_end();
    let verb = before[..start].trim_end().rsplit(char::is_whitespace).next().unwrap_or_default();
    if after.starts_with(['/', '.', '*', '-', '~'])
        && ["from", "join", "describe", "summarize"].contains(&verb.to_lowercase().as_str())
        && before.ends_with(word)
    {
        let rest = after.split([' ', ';', ')', ',']).next().unwrap_or_default();
        return Some(format!("to read a path, quote it: {verb} '{word}{rest}'"));
    }
    Some(format!("did you mean {}?", alike(word, &INNER)?))
}

pub(super) fn place_of(location: Location) -> Place {
    Place::Sql { line: location.line, column: location.column }
}

/// The position after the last word of the SQL text.
fn end_of(sql: &str) -> Place {
    let text = sql.trim_end();
    let last = text.lines().last().unwrap_or_default();
    Place::Sql { line: text.lines().count().max(1) as u64, column: last.chars().count() as u64 + 1 }
}
