//! Token rewrites of query clauses: FROM-first queries, prefix aliases, sampling, wildcard
//! options, ASOF and POSITIONAL joins, and `INSERT ... BY NAME`.

use datafusion::sql::sqlparser::tokenizer::Token;

use super::{ASOF_INNER, ASOF_LEFT, BY_NAME, Clause, POSITIONAL, TokenRewriter};
use crate::sql::parser::markers::NameFilter;
use crate::sql::statement::on_conflict::INSERT_ALIAS;

/// Words that begin what follows the tables of a FROM.
const CLAUSES: [&str; 7] = ["where", "group", "having", "order", "limit", "qualify", "window"];

impl TokenRewriter<'_> {
    /// `* REPLACE expression AS name`, for which the parser requires parentheses.
    pub(super) fn rewrite_wildcard_replace(
        &mut self,
        at: usize,
        start: usize,
        end: usize,
    ) -> Option<usize> {
        if !self.is(at, "replace") || !self.follows_wildcard(at, start) {
            return None;
        }
        let alias = self.find(at + 1, self.item_end(at + 1, end), |own, at| {
            own.is_any(at, &["as", "rename"])
                || own.token(at) == Some(&Token::VerticalBarRightAngleBracket)
        });
        if alias + 1 >= end || !self.is(alias, "as") {
            return None;
        }
        self.copy(at);
        self.add(" (");
        self.write(at + 1, alias + 2);
        self.add(")");
        Some(alias + 2)
    }

    /// Whether a token follows a wildcard or its EXCLUDE, as opposed to a multiplication.
    fn follows_wildcard(&self, at: usize, start: usize) -> bool {
        let is_star = |at: usize| self.token(at) == Some(&Token::Mul);
        let ends_search = |at: usize| {
            is_star(at)
                || matches!(self.token(at), Some(Token::Comma | Token::SemiColon))
                || self.is_any(at, &["replace", "select", "from"])
        };
        self.find_back(at, start, ends_search).is_some_and(|star| {
            let starts_item = star == start
                || matches!(self.token(star - 1), Some(Token::Comma | Token::Period))
                || self.is_any(star - 1, &["select", "distinct", "all"]);
            let has_exclude = star + 2 < at && self.is_any(star + 1, &["exclude", "except"]);
            is_star(star) && starts_item && (star + 1 == at || has_exclude)
        })
    }

    /// Adds the `SELECT *` that a FROM-first query omits.
    pub(super) fn insert_missing_select(&mut self, at: usize, start: usize, end: usize) {
        // FROM t WHERE x: the parser wants a SELECT before the WHERE.
        let is_clause = self.is_any(at, &["where", "group", "having", "qualify"])
            || self.is(at, "window") && self.is(at + 2, "as") && self.is_open(at + 3);
        if is_clause && self.lacks_select(at, start) {
            self.add(" SELECT *");
            return;
        }
        // FROM t |> WHERE x: the parser wants a SELECT before the FROM.
        if self.is(at, "from") && self.begins(at, start) {
            let is_part = |own: &Self, at: usize| {
                own.token(at) == Some(&Token::VerticalBarRightAngleBracket)
                    || own.token(at) == Some(&Token::SemiColon)
                    || own.is_any(at, &["select", "where", "group", "having", "qualify"])
            };
            let next = self.find(at + 1, end, is_part);
            if next < end && self.token(next) == Some(&Token::VerticalBarRightAngleBracket) {
                self.add(" SELECT * ");
            }
        }
    }

    /// Whether the clause at this token directly follows the tables of a FROM that begins a query.
    fn lacks_select(&self, at: usize, start: usize) -> bool {
        let is_from = |at: usize| self.is(at, "from") && !(at > 0 && self.is(at - 1, "distinct"));
        // `* EXCEPT (a)` is no set operation.
        let precedes_query = |at: usize| {
            self.is_any(at, &["union", "intersect", "except"]) && !self.is_open(at + 1)
                || self.token(at) == Some(&Token::SemiColon)
        };
        let is_clause = |at: usize| {
            is_from(at)
                || precedes_query(at)
                || self.is_any(at, &CLAUSES)
                || self.is_any(at, &["select", "delete", "update", "copy", "show"])
                || self.token(at) == Some(&Token::VerticalBarRightAngleBracket)
        };
        let from = self.find_back(at, start, is_clause).filter(|from| is_from(*from));
        from.is_some_and(|from| self.find_back(from, start, is_clause).is_none_or(precedes_query))
    }

    /// Drops the materialization hint of a CTE.
    pub(super) fn drop_materialized(&mut self, at: usize, start: usize) -> Option<usize> {
        // [NOT] MATERIALIZED only asks for speed.
        let words = if self.is(at, "not") { 2 } else { 1 };
        if at > start
            && self.is(at - 1, "as")
            && self.is(at + words - 1, "materialized")
            && self.token(at + words) == Some(&Token::LParen)
        {
            self.add(" ");
            return Some(at + words);
        }
        None
    }

    /// `SELECT * LIKE 'pattern'`.
    pub(super) fn rewrite_wildcard_like(&mut self, at: usize, start: usize) -> Option<usize> {
        // Columns match without regard to case: LIKE is ILIKE.
        if self.is(at, "like")
            && at > start + 1
            && self.token(at - 1) == Some(&Token::Mul)
            && (self.is(at - 2, "select")
                || matches!(self.token(at - 2), Some(Token::Comma | Token::Period)))
        {
            self.add(" ILIKE");
            return Some(at + 1);
        }
        None
    }

    /// `* [EXCLUDE ..] NOT LIKE 'pattern'`, and the other forms of [`NameFilter`].
    pub(super) fn rewrite_name_filter(&mut self, at: usize, start: usize) -> Option<usize> {
        if !self.is_any(at, &["not", "similar"]) {
            return None;
        }
        let (filter, pattern) = NameFilter::ALL.into_iter().find_map(|filter| {
            let mut words = filter.keywords().split(' ');
            Some((filter, words.try_fold(at, |at, word| self.is(at, word).then_some(at + 1))?))
        })?;
        // A single token, or the opening parenthesis of a list.
        let before = self.find_back(at, start, |_| true)?;
        let has_exclude = before > start + 1 && self.is(before - 1, "exclude");
        let star = if has_exclude { before - 2 } else { before };
        let is_filter = self.token(star) == Some(&Token::Mul)
            && matches!(self.token(pattern), Some(Token::SingleQuotedString(_)))
            && self.follows_wildcard(star + 1, start);
        is_filter.then(|| {
            self.add(&format!(" EXCEPT ({},", filter.marker()));
            self.copy(pattern);
            self.add(")");
            pattern + 1
        })
    }

    /// `INSERT INTO t BY NAME`.
    pub(super) fn rewrite_by_name(&mut self, at: usize, start: usize) -> Option<usize> {
        if !self.is(at, "by") || !self.is(at + 1, "name") {
            return None;
        }
        let has_alias = at > start + 1 && self.is(at - 2, "as");
        self.find_into(if has_alias { at - 2 } else { at }, start)?;
        self.add(&format!(" ({BY_NAME})"));
        Some(at + 2)
    }

    /// `INSERT INTO t AS alias`. The parser's own support would take the FROM of a query for an alias.
    pub(super) fn rewrite_insert_alias(&mut self, at: usize, start: usize) -> Option<usize> {
        let into = self.is(at, "as").then(|| self.find_into(at, start))??;
        self.is_any(into.checked_sub(1)?, &["insert", "ignore", "replace"]).then(|| {
            self.add(&format!(".{INSERT_ALIAS}."));
            at + 1
        })
    }

    /// The INTO before the table name that ends before this token.
    fn find_into(&self, at: usize, start: usize) -> Option<usize> {
        let mut before = (start..at).rev().skip(1).step_by(2);
        before.find(|at| self.token(*at) != Some(&Token::Period)).filter(|at| self.is(*at, "into"))
    }

    /// Writes a trailing `USING SAMPLE` directly after the table that it samples.
    pub(super) fn hoist_late_sample(&mut self, at: usize, start: usize, end: usize) {
        if self.samples
            && self.is_any(at, &CLAUSES)
            && let Some((clause, sample)) = self.late_sample(at, start, end)
            && clause == at
        {
            self.sample(sample + 2);
        }
    }

    /// `USING SAMPLE` and `TABLESAMPLE`. A sample that was hoisted is not written again.
    pub(super) fn rewrite_sample(&mut self, at: usize, start: usize, end: usize) -> Option<usize> {
        if self.is(at, "using") && self.is(at + 1, "sample") {
            let is_late = self.late_sample(at, start, end).is_some();
            let len = self.text.len();
            let next = self.sample(at + 2);
            if is_late {
                self.text.truncate(len);
            }
            return next;
        }
        if self.is(at, "tablesample") {
            return self.sample(at + 1);
        }
        None
    }

    /// FROM t WHERE x USING SAMPLE 10 takes a sample of the table before it looks at x. Returns where the words behind
    /// the table begin, and the sample.
    fn late_sample(&self, at: usize, start: usize, end: usize) -> Option<(usize, usize)> {
        let is_from =
            |own: &Self, at: usize| own.is(at, "from") && !(at > 0 && own.is(at - 1, "distinct"));
        let mut from = self.find(self.statement_start(at, start), at, is_from);
        loop {
            match self.find(from + 1, at, is_from) {
                next if next < at => from = next,
                _ => break,
            }
        }
        let ends = |own: &Self, at: usize| {
            own.token(at) == Some(&Token::SemiColon)
                || own.is_any(at, &["union", "intersect", "except", "select"])
        };
        let clause = self.find(from + 1, end, |own, at| own.is_any(at, &CLAUSES) || ends(own, at));
        let is_one = self.find(from + 1, clause, |own, at| {
            own.token(at) == Some(&Token::Comma) || own.is(at, "join")
        }) == clause;
        let sample = self.find(clause, end, |own, at| {
            ends(own, at) || own.is(at, "using") && own.is(at + 1, "sample")
        });
        (from < at && is_one && clause < sample && self.is(sample, "using"))
            .then_some((clause, sample))
    }

    /// `10`, `10%`, `10 ROWS`, `BERNOULLI (10)`, `reservoir(10 ROWS)` and `10 PERCENT (bernoulli)`: a number alone
    /// counts rows, behind a method that looks at each row it is a percentage.
    fn sample(&mut self, at: usize) -> Option<usize> {
        const BY_ROW: [&str; 2] = ["bernoulli", "system"];
        let has_method = self.is_any(at, &BY_ROW) || self.is(at, "reservoir");
        let open = at + usize::from(has_method);
        let in_brackets = self.token(open) == Some(&Token::LParen);
        if has_method && !in_brackets {
            return None;
        }
        let mut next = open + usize::from(in_brackets);
        let Some(Token::Number(number, _)) = self.token(next) else { return None };
        let number = number.clone();
        next += 1;
        let is_percent = self.is(next, "percent") || self.token(next) == Some(&Token::Mod);
        let is_count = self.is(next, "rows");
        next += usize::from(is_percent || is_count);
        if in_brackets {
            if self.token(next) != Some(&Token::RParen) {
                return None;
            }
            next += 1;
        }
        let mut seed = String::new();
        if !in_brackets
            && self.token(next) == Some(&Token::LParen)
            && (self.is_any(next + 1, &BY_ROW) || self.is(next + 1, "reservoir"))
        {
            match [next + 2, next + 3, next + 4].map(|at| self.token(at)) {
                [Some(Token::RParen), ..] => next += 3,
                [Some(Token::Comma), Some(Token::Number(number, _)), Some(Token::RParen)] => {
                    seed = format!(" REPEATABLE ({number})");
                    next += 5;
                }
                _ => {}
            }
        }
        if is_percent && self.is(at, "reservoir") {
            // It promises an exact share, which is not known before all rows are: refused by this method's name.
            self.add(&format!(" TABLESAMPLE BLOCK ({number} PERCENT)"));
            return Some(next);
        }
        let is_percent = is_percent || !is_count && self.is_any(at, &BY_ROW);
        let unit = if is_percent { "PERCENT" } else { "ROWS" };
        self.add(&format!(" TABLESAMPLE ({number} {unit}){seed}"));
        Some(next)
    }

    /// `a: expression` in a list of items, `a: table` in a FROM.
    pub(super) fn rewrite_prefix_alias(
        &mut self,
        at: usize,
        end: usize,
        clause: Clause,
    ) -> Option<usize> {
        let is_alias = matches!(self.token(at), Some(Token::Word(_)))
            && self.token(at + 1) == Some(&Token::Colon)
            && at + 2 < end;
        if !is_alias {
            return None;
        }
        let name = self.sql[self.tokens[at].1.clone()].to_string();
        let last = match clause {
            Clause::From => self.table_end(at + 2, end),
            _ => self.item_end(at + 2, end),
        };
        self.add(" ");
        self.write(at + 2, last);
        self.add(&format!(" AS {name}"));
        Some(last)
    }

    /// ASOF [LEFT] JOIN and POSITIONAL JOIN.
    pub(super) fn rewrite_join(&mut self, at: usize, end: usize) -> Option<usize> {
        let words = match (self.is(at, "asof"), self.is(at, "positional")) {
            (true, _) if self.is(at + 1, "left") && self.is(at + 2, "outer") => 3,
            (true, _) if self.is_any(at + 1, &["left", "inner"]) => 2,
            (true, _) | (_, true) => 1,
            _ => return None,
        };
        if !self.is(at + words, "join") {
            return None;
        }
        let table = at + words + 1;
        let last = self.table_end(table, end);
        let kind = if self.is(at, "positional") {
            POSITIONAL
        } else if self.is(at + 1, "left") {
            ASOF_LEFT
        } else {
            ASOF_INNER
        };
        let has_condition = self.is(last, "match_condition");
        if has_condition && words == 1 {
            return None;
        }
        self.add(" ASOF JOIN");
        self.write(table, last);
        if !has_condition {
            self.add(&format!(" MATCH_CONDITION ('{kind}')"));
        }
        Some(last)
    }
}
