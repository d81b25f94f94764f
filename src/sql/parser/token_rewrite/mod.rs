//! Token rewriting: syntax of other SQL dialects is translated into syntax that the parser accepts.
//!
//! ```text
//! PIVOT t ON k USING sum(x) GROUP BY g    SELECT * FROM (SELECT * FROM t) PIVOT (sum(x), .. FOR k IN (ANY))
//! UNPIVOT t ON a, b                       SELECT * FROM (SELECT * FROM t) UNPIVOT (value FOR name IN (..))
//! SELECT a: x + 1                         SELECT x + 1 AS a
//! FROM a: 'path'                          FROM 'path' AS a
//! FROM t WHERE x                          FROM t SELECT * WHERE x
//! * REPLACE x + 1 AS x                    * REPLACE (x + 1 AS x)
//! CREATE FUNCTION f(a) AS a + 1           CREATE MACRO f(a) AS a + 1
//! [x * 2 FOR x IN list IF x > 1]          list_transform(list_filter(list, x -> (x > 1)), x -> (x * 2))
//! t ASOF LEFT JOIN u ON ..                t ASOF JOIN u MATCH_CONDITION ('left') ON ..
//! t POSITIONAL JOIN u                     t ASOF JOIN u MATCH_CONDITION ('positional')
//! t JOIN u JOIN v ON .. ON ..             t JOIN (u JOIN v ON ..) ON ..
//! * NOT LIKE 'a%'                         * EXCEPT (__swath_not_like, 'a%')
//! USING SAMPLE 10                         TABLESAMPLE (10 ROWS)
//! count(*) FILTER (x > 1)                 count(*) FILTER (WHERE x > 1)
//! PREPARE p AS SELECT ? + ?               PREPARE p AS SELECT $1 + $2
//! f(*COLUMNS(*))                          f(UNPACK(COLUMNS(*)))
//! x > ALL (FROM t)                        x > ALL (SELECT * FROM (FROM t))
//! SET default_order = DESC                SET swath.default_order = DESC
//! 0x1F ** 2                               31 ^ 2
//! TABLE t, DESCRIBE t, SHOW PARTITIONS p  SELECT * FROM t, DESCRIBE SELECT * FROM t, ... partitions(p)
//! SHOW COLUMNS FROM t                     DESCRIBE SELECT * FROM t
//! PRAGMA table_info(t)                    DESCRIBE SELECT * FROM t
//! (DESCRIBE t)                            (SELECT * FROM __swath_answer_of('DESCRIBE t'))
//! x IN [1, NULL]                          x IN (1)
//! ```
//!
//! The rewrite runs on tokens, before parsing, and recurses into brackets. The markers that it inserts
//! are described in `parser/markers.rs`. An offset map leads from the rewritten text back to
//! the original, so that errors point at what the user wrote.

mod clause;
mod cursor;
mod expr;
mod merge;
mod nested_join;
mod pivot;
mod statement;
mod table;
mod time_travel;
mod types;
pub(crate) mod using_key;
pub(crate) mod window;

use std::borrow::Cow;
use std::cell::Cell;
use std::ops::Range;

use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan};

use crate::sql::error_span::Offsets;
use cursor::{ENDS, match_brackets};

/// Stands for the columns of `INSERT INTO t BY NAME`, which are those of the query.
pub(crate) const BY_NAME: &str = "__swath_by_name";
/// Stands for the answer of a statement that is no query, where a query stands.
pub(crate) const ANSWER_OF: &str = "__swath_answer_of";
/// Qualifies a string that names a table if there is one, and otherwise a location.
pub(crate) const TABLE_OR_LOCATION: &str = "__swath_table_or_location";
/// Stands around `COLUMNS(..)` for the `*` before it.
pub(crate) const UNPACK: &str = "UNPACK";
/// Stands for the GROUP BY of a PIVOT, among its aggregates.
pub(crate) const GROUP_BY: &str = "__swath_pivot_group_by";
/// Stands around a value of a PIVOT that is more than a call.
pub(crate) const PIVOT_VALUE: &str = "__swath_pivot_value";
/// Stands for the columns of an UNPIVOT that are no plain list of names.
pub(crate) const UNPIVOTED: &str = "__swath_unpivoted_columns";
/// What stands in a MATCH_CONDITION instead of a condition.
pub(crate) const POSITIONAL: &str = "positional";
/// An ASOF JOIN that keeps only rows with a partner.
pub(crate) const ASOF_INNER: &str = "inner";
/// An ASOF LEFT JOIN.
pub(crate) const ASOF_LEFT: &str = "left";

/// Brackets within each other that are looked into.
const DEPTH_MAX: usize = 250;
/// Tokens that searches may look at beside a few for each: a text of nothing but clauses has each search through all others.
const STEPS_MAX: usize = 10_000_000;

/// The rewritten SQL text, with a map back to the original.
pub(crate) struct RewrittenSql<'a> {
    /// The text.
    pub text: Cow<'a, str>,
    /// Where pieces of it came from: offsets in it and in the text before, growing.
    anchors: Vec<(usize, usize)>,
}

impl RewrittenSql<'_> {
    /// The offset in the text before of an offset in this one.
    pub(crate) fn origin(&self, offset: usize) -> usize {
        let at = self.anchors.partition_point(|(new, _)| *new <= offset);
        match at.checked_sub(1).map(|at| self.anchors[at]) {
            Some((new, old)) => old + (offset - new),
            None => offset,
        }
    }
}

/// Rewrites a SQL text, given its tokens. Returns `None` if the search budget runs out.
pub(crate) fn rewrite_tokens<'a>(
    sql: &'a str,
    tokens: &[TokenWithSpan],
) -> Option<RewrittenSql<'a>> {
    let mut offsets = Offsets::new(sql);
    let tokens: Vec<_> = tokens
        .iter()
        .filter(|found| !matches!(found.token, Token::Whitespace(_)))
        .map(|found| (&found.token, offsets.of(found.span.start)..offsets.of(found.span.end)))
        .collect();
    let closings = match_brackets(&tokens);
    let is = |token: &Token, wanted: &str| matches!(token, Token::Word(word) if word.value.eq_ignore_ascii_case(wanted));
    let samples = tokens.windows(2).any(|pair| is(pair[0].0, "using") && is(pair[1].0, "sample"));
    let semicolons = (0..tokens.len()).filter(|at| *tokens[*at].0 == Token::SemiColon).collect();
    let questions = (0..tokens.len()).filter(|at| expr::is_question(tokens[*at].0)).collect();
    let steps_left = Cell::new(STEPS_MAX + 20 * tokens.len());
    let mut writer = TokenRewriter {
        samples,
        semicolons,
        steps_left,
        sql,
        tokens,
        text: String::new(),
        anchors: Vec::new(),
        changed: false,
        closings,
        depth: 0,
        questions,
    };
    writer.write(0, writer.tokens.len());
    (writer.steps_left.get() > 0).then(|| match writer.changed {
        true => RewrittenSql { text: Cow::Owned(writer.text), anchors: writer.anchors },
        false => RewrittenSql { text: Cow::Borrowed(sql), anchors: Vec::new() },
    })
}

/// The part of a SELECT that is being written.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Clause {
    Items,
    From,
    Other,
}

struct TokenRewriter<'a> {
    sql: &'a str,
    tokens: Vec<(&'a Token, Range<usize>)>,
    text: String,
    anchors: Vec<(usize, usize)>,
    changed: bool,
    /// For each opening bracket the one that closes it.
    closings: Vec<Option<usize>>,
    depth: usize,
    /// Whether USING SAMPLE stands anywhere.
    samples: bool,
    semicolons: Vec<usize>,
    /// How many more tokens searches may look at.
    steps_left: Cell<usize>,
    /// The positions of the `?` parameters.
    questions: Vec<usize>,
}

impl TokenRewriter<'_> {
    /// Writes a token as it stands, with the blanks and comments before it.
    fn copy(&mut self, at: usize) {
        let range = self.tokens[at].1.clone();
        let before = match at.checked_sub(1) {
            Some(before) => self.tokens[before].1.end,
            None => 0,
        };
        self.text.push_str(&self.sql[before..range.start]);
        self.anchors.push((self.text.len(), range.start));
        self.text.push_str(&self.sql[range]);
    }

    /// Writes words that do not stand in the text.
    fn add(&mut self, text: &str) {
        self.changed = true;
        self.text.push_str(text);
    }

    /// Writes the tokens from `start` up to `end`.
    fn write(&mut self, start: usize, end: usize) {
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            // The parser refuses it anyway.
            (start..end).for_each(|at| self.copy(at));
        } else {
            self.write_within(start, end);
        }
        self.depth -= 1;
    }

    fn write_within(&mut self, start: usize, end: usize) {
        let mut at = start;
        let mut clause = Clause::Other;
        let mut is_item = false;
        while at < end {
            if let Some(next) = self.rewrite_construct(at, start, end).or_else(|| {
                let next = if is_item { self.rewrite_prefix_alias(at, end, clause) } else { None };
                let is_table = is_item && clause == Clause::From;
                next.or_else(|| if is_table { self.rewrite_unnest(at, start) } else { None })
                    .or_else(|| self.rewrite_join(at, end))
                    .or_else(|| self.rewrite_nested_join(at, start, end))
            }) {
                is_item = false;
                at = next;
                continue;
            }
            is_item = match clause {
                Clause::Other => false,
                _ => matches!(self.token(at), Some(Token::Comma)),
            };
            if self.is(at, "select") {
                (clause, is_item) = (Clause::Items, true);
            } else if self.is(at, "from") && !(at > 0 && self.is(at - 1, "distinct")) {
                (clause, is_item) = (Clause::From, true);
            } else if self.is(at, "join") {
                is_item = clause == Clause::From;
            } else if clause == Clause::Items && self.is_any(at, &["distinct", "all"]) {
                is_item = true;
            } else if (self.is_any(at, &ENDS) || matches!(self.token(at), Some(Token::SemiColon)))
                && !self.is_any(at, &["on", "using", "from"])
            {
                clause = Clause::Other;
            }
            self.copy(at);
            if self.is_open(at)
                && let Some(close) = self.closing(at, end)
            {
                is_item |= at > 1 && self.is(at - 2, "distinct") && self.is(at - 1, "on");
                self.write(at + 1, close);
                self.copy(close);
                at = close;
            }
            at += 1;
        }
        // What stands behind the last token, comments included.
        if end == self.tokens.len() && start == 0 {
            let last = self.tokens.last().map_or(0, |(_, range)| range.end);
            self.text.push_str(&self.sql[last..]);
        }
    }

    /// Rewrites the construct that starts at a token, and returns the position after it. `None`
    /// means that the token is still to be written, possibly after words that were inserted here.
    fn rewrite_construct(&mut self, at: usize, start: usize, end: usize) -> Option<usize> {
        if self.begins_filter(at) {
            self.add(" WHERE ");
            return self.rewrite_token(at).or_else(|| self.rewrite_comprehension(at, end));
        }
        let next = self
            .rewrite_time_travel(at, end)
            .or_else(|| self.rewrite_history(at, start, end))
            .or_else(|| self.rewrite_token(at))
            .or_else(|| self.separate_operator(at))
            .or_else(|| self.drop_trim_from(at, start))
            .or_else(|| self.rewrite_interval_unit(at, start))
            .or_else(|| self.rewrite_array_suffix(at, start))
            .or_else(|| self.rewrite_table_query(at, start))
            .or_else(|| self.rewrite_pivot_operator(at, end))
            .or_else(|| self.rewrite_using_key(at, end))
            .or_else(|| self.rewrite_with_data(at, start))
            .or_else(|| self.rewrite_merge(at, start, end))
            .or_else(|| self.rewrite_nested_type(at, start, end))
            .or_else(|| self.quote_column_definition(at, start))
            .or_else(|| self.rewrite_window(at, start, end))
            .or_else(|| self.rewrite_in_list(at, start, end))
            .or_else(|| self.rewrite_unpack(at, end))
            .or_else(|| self.rewrite_quantified_query(at, end))
            .or_else(|| self.rewrite_statement(at, start, end))
            .or_else(|| self.rewrite_comprehension(at, end))
            .or_else(|| self.rewrite_wildcard_replace(at, start, end));
        if next.is_some() {
            return next;
        }
        // In this order: the sample belongs to the table, so it precedes an inserted SELECT.
        self.hoist_late_sample(at, start, end);
        self.insert_missing_select(at, start, end);
        self.drop_materialized(at, start)
            .or_else(|| self.rewrite_wildcard_like(at, start))
            .or_else(|| self.rewrite_name_filter(at, start))
            .or_else(|| self.rewrite_insert_alias(at, start))
            .or_else(|| self.rewrite_by_name(at, start))
            .or_else(|| self.rewrite_sample(at, start, end))
    }
}

/// An expression as it was written, without the names that this module puts in.
pub(crate) fn as_written(printed: &str) -> String {
    let printed = types::as_written(&window::as_written(printed));
    super::markers::without_markers(&crate::sql::ast::build::in_plain_quotes(&printed))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::parser::dialect::SwathDialect;
    use datafusion::sql::sqlparser::tokenizer::Tokenizer;

    fn check(sql: &str, expected: &str) {
        let tokens =
            Tokenizer::new(&SwathDialect::default(), sql).tokenize_with_location().expect("tokens");
        let found = rewrite_tokens(sql, &tokens)
            .expect("short")
            .text
            .split_whitespace()
            .collect::<Vec<_>>()
            .join(" ");
        assert_eq!(found, expected, "{sql}");
    }

    #[test]
    fn syntax_of_other_dialects_is_rewritten() {
        check("SELECT 1 -- a: b\n", "SELECT 1 -- a: b");
        check("SELECT a: 1 + f(b, c), d FROM t", "SELECT 1 + f(b, c) AS a, d FROM t");
        check(
            "SELECT DISTINCT a: x IS DISTINCT FROM y FROM z: t JOIN u: v ON 1 = 1",
            "SELECT DISTINCT x IS DISTINCT FROM y AS a FROM t AS z JOIN v AS u ON 1 = 1",
        );
        check("SELECT {a: 1}, l[a:b], x::INT", "SELECT {a: 1}, l[a:b], x::INT");
        check("SELECT sum(a) FILTER (a > 1)", "SELECT sum(a) FILTER ( WHERE a > 1)");
        check(
            "SELECT sum(a) FILTER (WHERE a > 1) FROM (SELECT 1) filter (a), (f(2)) filter (b)",
            "SELECT sum(a) FILTER (WHERE a > 1) FROM (SELECT 1) filter (a), (f(2)) filter (b)",
        );
        check(
            "FROM (PIVOT t ON k USING sum(n) GROUP BY a, b ORDER BY a) LIMIT 5 %",
            "FROM ( SELECT * FROM (SELECT * FROM t) PIVOT ( sum(n), __swath_pivot_group_by( a, b) FOR k IN (ANY)) ORDER BY a) LIMIT 5 %",
        );
        check(
            "PIVOT 'a.csv' ON k IN ('x', 'y')",
            "SELECT * FROM (SELECT * FROM 'a.csv') PIVOT (count(*) FOR k IN ('x', 'y'))",
        );
        check(
            "UNPIVOT t ON a, b INTO NAME n VALUE v",
            "SELECT * FROM (SELECT * FROM t) UNPIVOT (v FOR n IN ( a, b))",
        );
        check(
            "UNPIVOT t ON COLUMNS('x.*')",
            "SELECT * FROM (SELECT * FROM t) UNPIVOT (value FOR name IN (__swath_unpivoted_columns('COLUMNS(''x.*'')')))",
        );
        check(
            "SELECT [y + 1 FOR y IN [x FOR x IN l IF x > 1]]",
            "SELECT list_transform( list_transform(list_filter( l, x -> ( x > 1)), x -> (x)), y -> (y + 1))",
        );
        check("t ASOF LEFT JOIN u ON a", "t ASOF JOIN u MATCH_CONDITION ('left') ON a");
        check(
            "SELECT a FROM t POSITIONAL JOIN u WHERE 1",
            "SELECT a FROM t ASOF JOIN u MATCH_CONDITION ('positional') WHERE 1",
        );
        check("t ASOF JOIN u MATCH_CONDITION (a)", "t ASOF JOIN u MATCH_CONDITION (a)");
        check(
            "TABLE t; DESCRIBE 'x'; DESCRIBE SELECT 1; SHOW COLUMNS FROM 'x'",
            "SELECT * FROM t; DESCRIBE SELECT * FROM 'x'; DESCRIBE SELECT 1; DESCRIBE SELECT * FROM 'x'",
        );
        check(
            "SELECT 1; CREATE VIEW v AS PIVOT t ON k",
            "SELECT 1; CREATE VIEW v AS SELECT * FROM (SELECT * FROM t) PIVOT (count(*) FOR k IN (ANY))",
        );
        check("SELECT a AS pivot FROM t JOIN u ON b", "SELECT a AS pivot FROM t JOIN u ON b");
        check("EXPLAIN ANALYZE TABLE t", "EXPLAIN ANALYZE SELECT * FROM t");
        check("EXPLAIN TABLE t", "EXPLAIN SELECT * FROM t");
        check(
            "WITH a AS NOT MATERIALIZED (SELECT 1) SELECT * LIKE 'i%' FROM a",
            "WITH a AS (SELECT 1) SELECT * ILIKE 'i%' FROM a",
        );
        check(
            "CREATE TABLE t AS SELECT 1; DROP TABLE t",
            "CREATE TABLE t AS SELECT 1; DROP TABLE t",
        );
        check(
            "SELECT x FROM t USING SAMPLE 5 % WHERE a",
            "SELECT x FROM t TABLESAMPLE (5 PERCENT) WHERE a",
        );
        check(
            "PREPARE p AS SELECT ? + f(?); SELECT ?",
            "PREPARE p AS SELECT $1 + f( $2); SELECT $1",
        );
        check(
            "FROM t WHERE a; SELECT (FROM u WHERE b GROUP BY c), x FROM v WHERE d",
            "FROM t SELECT * WHERE a; SELECT (FROM u SELECT * WHERE b GROUP BY c), x FROM v WHERE d",
        );
        check("FROM t SELECT a WHERE b", "FROM t SELECT a WHERE b");
        check("EXPLAIN SELECT a FROM t WHERE b", "EXPLAIN SELECT a FROM t WHERE b");
        check("EXPLAIN STAGES FROM t WHERE b", "EXPLAIN STAGES FROM t SELECT * WHERE b");
        check("SELECT 7 % 3 LIMIT 1", "SELECT 7 % 3 LIMIT 1");
        check("FROM t TABLESAMPLE 20", "FROM t TABLESAMPLE (20 ROWS)");
        check("FROM t TABLESAMPLE BERNOULLI (20)", "FROM t TABLESAMPLE (20 PERCENT)");
        check("FROM t TABLESAMPLE reservoir(20 ROWS) x", "FROM t TABLESAMPLE (20 ROWS) x");
        check("FROM t TABLESAMPLE reservoir(20%)", "FROM t TABLESAMPLE BLOCK (20 PERCENT)");
        check(
            "SELECT a FROM t WHERE b ORDER BY c USING SAMPLE 2",
            "SELECT a FROM t TABLESAMPLE (2 ROWS) WHERE b ORDER BY c",
        );
        check(
            "SELECT a FROM t JOIN u USING (c) WHERE b; FROM t USING SAMPLE 3",
            "SELECT a FROM t JOIN u USING (c) WHERE b; FROM t TABLESAMPLE (3 ROWS)",
        );
        check("FROM t WHERE a USING SAMPLE 3", "FROM t TABLESAMPLE (3 ROWS) SELECT * WHERE a");
        check("DROP MACRO TABLE f", "DROP FUNCTION f");
        check("RESET VARIABLE A", "DROP FUNCTION \"$a\"");
        check(
            "CREATE TABLE x (show INT); SELECT count(*) AS in, t.in, CAST(summarize AS INT) FROM x WHERE (show AND b)",
            "CREATE TABLE x (show INT); SELECT count(*) AS in, t.in, CAST(summarize AS INT) FROM x WHERE (show AND b)",
        );
        assert_eq!(as_written("x = ANY(__swath_listed(t.l))"), "x IN t.l");
        assert_eq!(as_written("(SELECT * FROM __swath_answer_of('SHOW TABLES'))"), "(SHOW TABLES)");
        check(
            "SELECT name FROM (SHOW TABLES) JOIN (DESCRIBE 'a b') ON (show)",
            "SELECT name FROM (SELECT * FROM __swath_answer_of('SHOW TABLES')) JOIN (SELECT * FROM __swath_answer_of('DESCRIBE ''a b''')) ON (show)",
        );
        check(
            "SELECT a IN b, a + 1 NOT IN t.l[1:2] AND c IN [1, 2], position('x' IN y), a IN (1)",
            "SELECT a IN b, a + 1 NOT IN t.l[1:2] AND c IN (1, 2), position('x' IN y), a IN (1)",
        );
        check(
            "PIVOT t ON a, b",
            "SELECT * FROM (SELECT * FROM t) PIVOT (count(*) FOR ( a, b) IN (ANY))",
        );
        check("FROM t USING SAMPLE 10 PERCENT (system)", "FROM t TABLESAMPLE (10 PERCENT)");
        check(
            "FROM t USING SAMPLE 10% (bernoulli, 42)",
            "FROM t TABLESAMPLE (10 PERCENT) REPEATABLE (42)",
        );
        check("FROM t |> WHERE a", "SELECT * FROM t |> WHERE a");
        check("SELECT 0x1F ** 2, x'1F', 2 * 3", "SELECT 31 ^ 2, x'1F', 2 * 3");
    }

    #[test]
    fn offsets_lead_back() {
        let sql = "SELECT a: x, y FROM t";
        let tokens =
            Tokenizer::new(&SwathDialect::default(), sql).tokenize_with_location().expect("tokens");
        let rewritten = rewrite_tokens(sql, &tokens).expect("short");
        let at = rewritten.text.find("y FROM").expect("there");
        assert_eq!(rewritten.origin(at), sql.find("y FROM").expect("there"));
    }
}
