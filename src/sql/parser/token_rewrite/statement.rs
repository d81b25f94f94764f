//! Token rewrites of whole statements: `DESCRIBE`, `SHOW`, `PRAGMA table_info`, macro and
//! variable statements, and statements used as subqueries.

use datafusion::sql::sqlparser::tokenizer::Token;

use super::{ANSWER_OF, TABLE_OR_LOCATION, TokenRewriter};
use crate::sql::statement::ddl::NO_DATA;

impl TokenRewriter<'_> {
    /// Rewrites the statement that starts at this token, if one does.
    pub(super) fn rewrite_statement(
        &mut self,
        at: usize,
        start: usize,
        end: usize,
    ) -> Option<usize> {
        let follows = |words: &[&str]| at > start && self.is_any(at - 1, words);
        let is_statement = self.begins(at, start)
            || follows(&["explain", "analyze", "stages"])
            || self.is_any(at, &["pivot", "unpivot"]) && self.follows_with_clause(at, start)
            || follows(&["as"])
                && self.is_any(at, &["pivot", "unpivot"])
                && self.is(self.statement_start(at, start), "create");
        if !is_statement || self.is_any(at, &["pivot", "unpivot"]) && self.is_in_query(at, start) {
            return None;
        }
        self.statement_as_subquery(at, end)
            .or_else(|| self.statement_form(at, end))
            .or_else(|| self.rewrite_setting(at))
    }

    /// `WITH [NO] DATA` at the end of a CREATE TABLE.
    pub(super) fn rewrite_with_data(&mut self, at: usize, start: usize) -> Option<usize> {
        let is_empty = self.is(at, "with").then(|| self.is(at + 1, "no"))?;
        let (first, last) = (self.statement_start(at, start), at + 1 + usize::from(is_empty));
        let prefixes = ["create", "or", "replace", "temp", "temporary"];
        let is_clause = self.is(last, "data")
            && matches!(self.token(last + 1), None | Some(Token::SemiColon))
            && self.is(first, "create")
            && self.is((first..at).find(|at| !self.is_any(*at, &prefixes))?, "table");
        is_clause.then(|| {
            self.add(&if is_empty { format!("; {NO_DATA}") } else { String::new() });
            last + 1
        })
    }

    /// Whether a query has begun before a token, as in `CREATE VIEW v AS SELECT a AS pivot`.
    fn is_in_query(&self, at: usize, start: usize) -> bool {
        let is_clause = |at: usize| self.is_any(at, &["select", "from"]);
        self.find_back(at, self.statement_start(at, start), is_clause).is_some()
    }

    /// Whether a token comes directly after the last table of a WITH.
    pub(super) fn follows_with_clause(&self, at: usize, start: usize) -> bool {
        let is_clause = |at: usize| {
            self.is_any(at, &["select", "from"])
                || self.is(at, "with") && !self.is(at + 1, "ordinality")
        };
        self.token(at - 1) == Some(&Token::RParen)
            && self.find_back(at, start, is_clause).is_some_and(|clause| self.is(clause, "with"))
    }

    /// SET, PRAGMA, RESET and SHOW of the settings that DuckDB has without the prefix `swath.`.
    fn rewrite_setting(&mut self, at: usize) -> Option<usize> {
        let name = at + 1 + usize::from(self.is_any(at + 1, &["session", "global"]));
        let (setting, default) = if self.is(name, "default_order") {
            ("default_order", "asc")
        } else if self.is_any(name, &["default_null_order", "null_order"]) {
            ("default_null_order", "nulls_last")
        } else {
            return None;
        };
        if self.is_any(at, &["set", "pragma"]) {
            self.add(&format!(" SET swath.{setting}"));
        } else if self.is(at, "reset") {
            self.add(&format!(" SET swath.{setting} = '{default}'"));
        } else if self.is(at, "show") {
            self.add(&format!(" SHOW swath.{setting}"));
        } else {
            return None;
        }
        Some(name + 1)
    }

    /// `(DESCRIBE t)`, `(SUMMARIZE t)` or `(SHOW ...)` where a subquery is expected.
    fn statement_as_subquery(&mut self, at: usize, end: usize) -> Option<usize> {
        let is_subquery = self.is_any(at, &["describe", "desc", "summarize", "show"])
            && matches!(
                self.token(at + 1),
                Some(Token::Word(_) | Token::SingleQuotedString(_) | Token::LParen)
            );
        // Elsewhere they are names of columns: `(show AND b)`.
        let can_be_query = |open: usize| {
            open == 0
                || matches!(self.token(open - 1), Some(Token::Comma | Token::LParen))
                || self.is_any(open - 1, &["from", "join", "as", "exists", "in"])
        };
        let is_subquery = is_subquery
            && !self.is_any(at + 1, &["and", "as", "between", "in", "is", "like", "not", "or"]);
        if is_subquery
            && at > 0
            && self.token(at - 1) == Some(&Token::LParen)
            && at + 1 < end
            && can_be_query(at - 1)
        {
            let text = &self.sql[self.tokens[at].1.start..self.tokens[end - 1].1.end];
            let text = crate::common::units::quote_literal(text);
            self.add(&format!("SELECT * FROM {ANSWER_OF}({text})"));
            return Some(end);
        }
        None
    }

    /// Statements that are recognized by their first words.
    fn statement_form(&mut self, at: usize, end: usize) -> Option<usize> {
        if self.is(at, "pivot") {
            return self.rewrite_pivot_without_on(at, end).or_else(|| self.rewrite_pivot(at, end));
        }
        if self.is(at, "unpivot") {
            return self.rewrite_unpivot(at, end);
        }
        if self.is(at, "create")
            && let Some(word) = self.macro_word(at)
        {
            (at..word).for_each(|at| self.copy(at));
            self.add(" MACRO");
            return Some(word + 1);
        }
        if self.is(at, "drop") && self.is(at + 1, "macro") {
            self.add(" DROP FUNCTION");
            return Some(at + 2 + usize::from(self.is(at + 2, "table")));
        }
        if self.is(at, "reset")
            && self.is(at + 1, "variable")
            && let Some(Token::Word(name)) = self.token(at + 2)
        {
            // As which macros hold them.
            let name = name.value.to_lowercase();
            self.add(&format!(" DROP FUNCTION \"${name}\""));
            return Some(at + 3);
        }
        let names_table = |own: &Self, at: usize| {
            matches!(own.token(at), Some(Token::Word(_) | Token::SingleQuotedString(_)))
        };
        let starts_query = ["select", "from", "with", "values", "table", "pivot", "unpivot"];
        if self.is_any(at, &["describe", "desc"])
            && names_table(self, at + 1)
            && !self.is_any(at + 1, &starts_query)
        {
            self.add(" DESCRIBE SELECT * FROM");
            return Some(at + 1);
        }
        if self.is(at, "show")
            && self.is(at + 1, "columns")
            && self.is_any(at + 2, &["from", "in"])
            && names_table(self, at + 3)
        {
            self.add(" DESCRIBE SELECT * FROM");
            return Some(at + 3);
        }
        if self.is(at, "pragma")
            && self.is(at + 1, "table_info")
            && self.token(at + 2) == Some(&Token::LParen)
            && names_table(self, at + 3)
            && let Some(close) = self.closing(at + 2, end)
            && (at + 4..close).step_by(2).all(|at| self.token(at) == Some(&Token::Period))
        {
            self.add(" DESCRIBE SELECT * FROM ");
            if matches!(self.token(at + 3), Some(Token::SingleQuotedString(_))) && close == at + 4 {
                self.add(&format!("{TABLE_OR_LOCATION}."));
            }
            (at + 3..close).for_each(|at| self.copy(at));
            return Some(close + 1);
        }
        if self.is(at, "show")
            && self.is(at + 1, "partitions")
            && matches!(self.token(at + 2), Some(Token::SingleQuotedString(_)))
        {
            self.add(" SELECT * FROM partitions(");
            self.copy(at + 2);
            self.add(")");
            return Some(at + 3);
        }
        None
    }

    /// Where FUNCTION stands in `CREATE FUNCTION f(a, b) AS a + b`, which makes a macro.
    fn macro_word(&self, create: usize) -> Option<usize> {
        let words = ["or", "replace", "temp", "temporary"];
        let word = (create + 1..).find(|at| !self.is_any(*at, &words))?;
        let open = word + if self.is(word + 1, "main") && !self.is_open(word + 2) { 4 } else { 2 };
        let close = self.closings.get(open).copied().flatten()?;
        let is_text = matches!(
            self.token(close + 2),
            Some(Token::SingleQuotedString(_) | Token::DollarQuotedString(_))
        );
        (self.is(word, "function") && self.is(close + 1, "as") && !is_text).then_some(word)
    }
}
