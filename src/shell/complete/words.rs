//! Word lists for completion and highlighting: keywords, type names and date parts.

use std::collections::HashSet;
use std::sync::LazyLock;

use crate::shell::lexer::tokenize;
use crate::sql::parser::{Following, following};

/// What statements are made of. Where several words follow each other, Tab gives all of them.
pub(super) const KEYWORDS: [&str; 104] = [
    "ALL",
    "ANALYZE",
    "AND",
    "ANTI JOIN",
    "AS",
    "ASC",
    "ASOF JOIN",
    "BETWEEN",
    "BY",
    "CASE",
    "CAST",
    "COPY",
    "CREATE",
    "CREATE MACRO",
    "CREATE OR REPLACE",
    "CREATE TABLE",
    "CREATE VIEW",
    "CROSS JOIN",
    "CURRENT ROW",
    "DATE",
    "DESC",
    "DESCRIBE",
    "DISTINCT",
    "DISTINCT ON",
    "DROP TABLE",
    "DROP VIEW",
    "ELSE",
    "END",
    "ESCAPE",
    "EXCEPT",
    "EXCLUDE",
    "EXISTS",
    "EXPLAIN",
    "EXPLAIN ANALYZE",
    "EXPLAIN STAGES",
    "FALSE",
    "FETCH FIRST",
    "FILTER",
    "FOLLOWING",
    "FROM",
    "FULL JOIN",
    "GROUP BY",
    "GROUP BY ALL",
    "GROUPING SETS",
    "HAVING",
    "ILIKE",
    "IN",
    "INNER JOIN",
    "INSERT INTO",
    "INTERSECT",
    "INTERVAL",
    "INTO",
    "IS NOT NULL",
    "IS NULL",
    "JOIN",
    "LEFT JOIN",
    "LIKE",
    "LIMIT",
    "NATURAL JOIN",
    "NOT",
    "NULL",
    "NULLS FIRST",
    "NULLS LAST",
    "OFFSET",
    "ON",
    "OR",
    "ORDER BY",
    "ORDER BY ALL",
    "OUTER",
    "OVER",
    "PARTITION BY",
    "PIVOT",
    "POSITIONAL JOIN",
    "PRECEDING",
    "QUALIFY",
    "RANGE",
    "RECURSIVE",
    "RENAME",
    "REPLACE",
    "RIGHT JOIN",
    "ROWS BETWEEN",
    "SELECT",
    "SEMI JOIN",
    "SET",
    "SHOW TABLES",
    "SUMMARIZE",
    "TABLESAMPLE",
    "THEN",
    "TIMESTAMP",
    "TO",
    "TRUE",
    "TRY_CAST",
    "UNBOUNDED",
    "UNION",
    "UNION ALL",
    "UNPIVOT",
    "USING",
    "USING SAMPLE",
    "VALUES",
    "WHEN",
    "WHERE",
    "WINDOW",
    "WITH",
    "WITHIN GROUP",
];
/// Those that are values, or begin one, although the parser also takes them for names.
pub(super) const VALUES: [&str; 11] = [
    "CASE",
    "CAST",
    "DATE",
    "EXISTS",
    "FALSE",
    "INTERVAL",
    "NOT",
    "NULL",
    "TIMESTAMP",
    "TRUE",
    "TRY_CAST",
];

/// Types, by the names that people use most.
pub(super) const TYPES: [&str; 20] = [
    "BIGINT",
    "BLOB",
    "BOOLEAN",
    "DATE",
    "DECIMAL",
    "DOUBLE",
    "FLOAT",
    "HUGEINT",
    "INTEGER",
    "INTERVAL",
    "JSON",
    "REAL",
    "SMALLINT",
    "TEXT",
    "TIME",
    "TIMESTAMP",
    "TIMESTAMPTZ",
    "TINYINT",
    "UUID",
    "VARCHAR",
];

/// Parts of dates and times, for functions that take one first.
pub(super) const PARTS: [&str; 13] = [
    "century",
    "day",
    "decade",
    "epoch",
    "hour",
    "microsecond",
    "millisecond",
    "minute",
    "month",
    "quarter",
    "second",
    "week",
    "year",
];

/// What follows a word that says nothing by itself: BY behind ORDER, JOIN behind LEFT.
pub(super) fn keyword_continuations(last: &str) -> Vec<&'static str> {
    let last = last.to_uppercase();
    if last != "CREATE" && KEYWORDS.contains(&last.as_str()) {
        return Vec::new();
    }
    KEYWORDS
        .iter()
        .filter_map(|phrase| phrase.strip_prefix(last.as_str())?.strip_prefix(' '))
        .collect()
}

/// Whether a word is one of SQL's, for colours.
pub(in crate::shell) fn is_keyword(word: &str) -> bool {
    static WORDS: LazyLock<HashSet<&str>> =
        LazyLock::new(|| KEYWORDS.into_iter().flat_map(|phrase| phrase.split(' ')).collect());
    WORDS.contains(word.to_uppercase().as_str())
}

/// The keywords that may follow a text, as the parser sees it; all where the text itself is wrong.
pub(super) fn valid_keywords(before: &str) -> impl Iterator<Item = &'static str> {
    let before = before.trim_end().to_string();
    let here = following(&before);
    let goes_on = {
        let before = before.clone();
        move |text: &str| following(&format!("{before} {text}")) != Following::Nothing
    };
    // Where a name may stand, the parser takes many a keyword for one; a comma or a
    // closing parenthesis after it tells which.
    let takes_names = goes_on("a_name");
    // One row needs no FETCH FIRST, and FROM begins with the same letter.
    let reads = tokenize(&before)
        .iter()
        .any(|piece| before[piece.range.clone()].eq_ignore_ascii_case("from"));
    let keywords = KEYWORDS.into_iter().filter(move |keyword| reads || *keyword != "FETCH FIRST");
    keywords.filter(move |keyword| {
        let is_value = here == Following::Value && VALUES.contains(keyword);
        let first = keyword.split(' ').next().unwrap_or_default();
        let is_name = || {
            takes_names && [", a_name", ")"].iter().any(|next| goes_on(&format!("{first}{next}")))
        };
        // The parser sees this one respelled.
        let is_own = *keyword == "POSITIONAL JOIN" && here == Following::Other;
        // Without a number it is nothing yet.
        let written = keyword.replace("SAMPLE", "SAMPLE 10");
        here == Following::Nothing || goes_on(&written) && (is_value || is_own || !is_name())
    })
}
