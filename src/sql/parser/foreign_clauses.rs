//! Clauses of other dialects that the grammar does not have. A syntax error at one of them is
//! reported as an unsupported feature, with the form to use instead.

use datafusion::sql::sqlparser::tokenizer::{Location, Token};
use swath_common::error::Error;

use super::errors::place_of;
use super::lexer::tokenize;

const ROLLUP: (&str, &str) = ("WITH ROLLUP / CUBE / TOTALS", "use GROUP BY ROLLUP(a, b)");
const LOCK: (&str, &str) = ("FOR UPDATE", "remove it: files are never locked");
const DOCUMENT: (&str, &str) = ("FOR XML / FOR JSON", "use --format json");
const HIERARCHY: (&str, &str) = ("CONNECT BY", "use WITH RECURSIVE");
const SORT: (&str, &str) = ("CLUSTER BY or SORT BY", "use ORDER BY");
const UPSERT: &str = "use ON CONFLICT (key) DO UPDATE SET x = excluded.x, or DO NOTHING";
const PIPE: (&str, &str) = ("this pipe operator", "use |> SELECT, as in |> SELECT * EXCLUDE (a)");

/// The tokens of a clause, its name and a hint. The parser stops at the token after `^`, or else at
/// the first.
const CLAUSES: &[(&str, (&str, &str))] = &[
    ("array join", ("ARRAY JOIN", "use unnest(...)")),
    ("cluster by", SORT),
    ("connect by", HIERARCHY),
    ("distribute by", ("DISTRIBUTE BY", "remove it")),
    ("for json", DOCUMENT),
    ("for share", LOCK),
    ("for update", LOCK),
    ("for xml", DOCUMENT),
    ("format", ("FORMAT", "use --format")),
    ("insert ignore ^", ("INSERT with IGNORE", UPSERT)),
    ("insert overwrite ^", ("INSERT OVERWRITE", "recreate the table with CREATE OR REPLACE TABLE")),
    ("lateral view", ("LATERAL VIEW", "use unnest(...)")),
    ("match_recognize", ("MATCH_RECOGNIZE", "use window functions, such as lag and lead")),
    ("on duplicate", ("this conflict clause of INSERT", UPSERT)),
    ("output", ("OUTPUT", "use RETURNING")),
    ("partition (", ("PARTITION (...)", "use WHERE key = value")),
    ("prewhere", ("PREWHERE", "use WHERE")),
    ("settings", ("SETTINGS", "use SET name = value")),
    ("sort by", SORT),
    ("start with", HIERARCHY),
    ("top ^", ("TOP", "use LIMIT")),
    ("with (", ("WITH (hints)", "remove it")),
    ("with cube", ROLLUP),
    ("with offset", ("WITH OFFSET", "use WITH ORDINALITY")),
    ("with rollup", ROLLUP),
    ("with totals", ROLLUP),
    ("|> ^ drop", PIPE),
    ("|> ^ rename", PIPE),
    ("|> ^ set", PIPE),
];

/// The error for the clause at which the parser stopped, if it is one of these.
pub(super) fn find_foreign_clause(sql: &str, stop: Location) -> Option<Error> {
    let mut tokens = tokenize(sql).ok()?;
    tokens.retain(|found| !matches!(found.token, Token::Whitespace(_)));
    let at = tokens.iter().position(|found| found.span.start == stop)?;
    CLAUSES.iter().find_map(|(pattern, (feature, hint))| {
        let words = pattern.split(' ');
        let start = at.checked_sub(words.clone().position(|word| word == "^").unwrap_or(0))?;
        let is_match = words.filter(|word| *word != "^").zip(start..).all(|(word, at)| {
            tokens.get(at).is_some_and(|found| found.token.to_string().eq_ignore_ascii_case(word))
        });
        is_match.then(|| {
            Error::unsupported(*feature).hint(*hint).at(place_of(tokens[start].span.start))
        })
    })
}
