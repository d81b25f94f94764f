//! Word lists for completion and highlighting: keywords, type names and date parts.

use std::collections::HashSet;
use std::sync::LazyLock;

use swath_sql::parser::{Following, following};

use crate::shell::lexer::tokenize;

/// Keywords and phrases. Tab completes a phrase of several words at once.
pub const KEYWORDS: [&str; 104] = [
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
/// The keywords that are values or begin one, although the parser also accepts them as names.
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

/// The most common names of types.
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

/// Date parts, for the functions that take one as their first argument.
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

/// The rest of the phrases that begin with an incomplete keyword: BY after ORDER, JOIN after LEFT.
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

/// Whether a word is highlighted as a keyword.
pub(in crate::shell) fn is_keyword(word: &str) -> bool {
    static WORDS: LazyLock<HashSet<&str>> =
        LazyLock::new(|| KEYWORDS.into_iter().flat_map(|phrase| phrase.split(' ')).collect());
    WORDS.contains(word.to_uppercase().as_str())
}

/// The keywords that the parser accepts after `before`, or all if `before` is already invalid.
pub(super) fn valid_keywords(before: &str) -> impl Iterator<Item = &'static str> {
    let before = before.trim_end().to_string();
    let expected = following(&before);
    let accepts = {
        let before = before.clone();
        move |text: &str| following(&format!("{before} {text}")) != Following::Nothing
    };
    // Where a name is allowed, the parser accepts many keywords as names. Appending a comma or a
    // closing parenthesis reveals whether it did.
    let takes_names = accepts("a_name");
    // A query without FROM needs no FETCH FIRST, which would compete with FROM for `F`.
    let reads = tokenize(&before)
        .iter()
        .any(|token| before[token.range.clone()].eq_ignore_ascii_case("from"));
    let keywords = KEYWORDS.into_iter().filter(move |keyword| reads || *keyword != "FETCH FIRST");
    keywords.filter(move |keyword| {
        let is_value = expected == Following::Value && VALUES.contains(keyword);
        let first = keyword.split(' ').next().unwrap_or_default();
        let is_name = || {
            takes_names && [", a_name", ")"].iter().any(|next| accepts(&format!("{first}{next}")))
        };
        // A token rewrite replaces this phrase before the parser sees it.
        let is_rewritten = *keyword == "POSITIONAL JOIN" && expected == Following::Other;
        // SAMPLE does not parse without a size.
        let written = keyword.replace("SAMPLE", "SAMPLE 10");
        expected == Following::Nothing
            || accepts(&written) && (is_value || is_rewritten || !is_name())
    })
}
