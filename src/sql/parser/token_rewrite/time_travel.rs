//! Token rewrites for the versions of a Delta table.
//!
//! ```text
//! 't' AT (VERSION => 1), 't' VERSION AS OF 1    delta_scan('t', VERSION => 1)
//! v AS x AT (TIMESTAMP => $day)                 delta_scan((SELECT * FROM v), TIMESTAMP => $day) AS x
//! DESCRIBE HISTORY 't'                          SELECT * FROM history('t')
//! ```

use datafusion::sql::sqlparser::tokenizer::Token;

use super::TokenRewriter;

const UNITS: [&str; 2] = ["version", "timestamp"];

impl TokenRewriter<'_> {
    pub(super) fn rewrite_history(&mut self, at: usize, start: usize, end: usize) -> Option<usize> {
        if !self.is_any(at, &["describe", "desc"])
            || !self.is(at + 1, "history")
            || !self.begins(at, start)
        {
            return None;
        }
        // Otherwise `history` is the name of a table.
        let next = self.table_name_end(at + 2).filter(|next| {
            *next == end || self.token(*next) == Some(&Token::SemiColon) || self.is(*next, "limit")
        })?;
        self.add(" SELECT * FROM history(");
        self.write_table_argument(at + 2, next);
        self.add(")");
        Some(next)
    }

    pub(super) fn rewrite_time_travel(&mut self, at: usize, end: usize) -> Option<usize> {
        let before = at.checked_sub(1)?;
        let starts_table = self.token(before) == Some(&Token::Comma)
            || self.is_any(before, &["from", "join", "using", "describe", "summarize"]);
        if !starts_table || self.is(at, "from") || before > 0 && self.is(before - 1, "delete") {
            return None;
        }
        let name_end = self.table_name_end(at)?;
        let alias_len = usize::from(matches!(self.token(name_end), Some(Token::Word(_))))
            + usize::from(self.is(name_end, "as"));
        let is_at = |clause: &usize| {
            self.is(*clause, "at")
                && self.is_any(clause + 2, &UNITS)
                && self.token(clause + 3) == Some(&Token::RArrow)
        };
        let clause = [name_end, name_end + alias_len].into_iter().find(is_at);
        let (unit, value, next) = if let Some(clause) = clause {
            let close = self.closing(clause + 1, end)?;
            (clause + 2, clause + 4..close, close + 1)
        } else {
            let unit = name_end + usize::from(self.is(name_end, "for"));
            if !self.is_any(unit, &UNITS) || !self.is(unit + 1, "as") || !self.is(unit + 2, "of") {
                return None;
            }
            let next = unit
                + 4
                + usize::from(self.is_any(unit + 3, &["timestamp", "timestamptz", "date"]));
            let is_literal = matches!(
                self.token(next - 1)?,
                Token::Number(..) | Token::SingleQuotedString(_) | Token::Placeholder(_)
            );
            (is_literal && next <= end).then_some((unit, unit + 3..next, next))?
        };
        let option = format!(", {} => ", self.unquoted(unit)?.to_lowercase());
        self.add(" delta_scan(");
        self.write_table_argument(at, name_end);
        self.add(&option);
        self.write(value.start, value.end);
        self.add(")");
        (name_end..clause.unwrap_or(name_end)).for_each(|at| self.copy(at));
        Some(next)
    }

    /// The position after a location, a parameter or a name of up to three parts.
    fn table_name_end(&self, at: usize) -> Option<usize> {
        match self.token(at)? {
            Token::SingleQuotedString(_) | Token::Placeholder(_) => Some(at + 1),
            Token::Word(_) => [at + 1, at + 3, at + 5]
                .into_iter()
                .find(|next| self.token(*next) != Some(&Token::Period)),
            _ => None,
        }
    }

    /// A name becomes a subquery, so that it is resolved like any other name of a view.
    fn write_table_argument(&mut self, at: usize, end: usize) {
        if matches!(self.token(at), Some(Token::Word(_))) {
            self.add("(SELECT * FROM ");
            (at..end).for_each(|at| self.copy(at));
            self.add(")");
        } else if self.rewrite_token(at).is_none() {
            self.copy(at);
        }
    }
}
