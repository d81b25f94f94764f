//! Token rewrites of the short forms of MERGE: `USING (id)`, `UPDATE` and `INSERT` without columns,
//! and `DO NOTHING`. A marker takes the place of the columns; `sql/statement/merge.rs` reads it.

use datafusion::sql::sqlparser::tokenizer::Token;

use super::{BY_NAME, TokenRewriter};
use crate::sql::statement::merge::{
    ALL_COLUMNS, BY_POSITION, DEFAULT_VALUES, DO_NOTHING, USING_COLUMNS,
};

impl TokenRewriter<'_> {
    pub(super) fn rewrite_merge(&mut self, at: usize, start: usize, end: usize) -> Option<usize> {
        if !self.is_any(at, &["then", "using"]) {
            return None;
        }
        let mut first = self.statement_start(at, start);
        if self.is(first, "with") {
            first = self.find(first, at, |own, at| {
                own.is(at + 1, "into") || own.is_any(at, &["select", "from", "update"])
            });
        }
        if !self.is(first, "merge") {
            return None;
        }
        if self.is(at, "using") {
            self.find_back(at, first, |before| self.is(before, "using"))?;
            if self.token(at + 1) != Some(&Token::LParen) {
                return None;
            }
            self.add(&format!(" ON {USING_COLUMNS}"));
            return Some(at + 1);
        }
        let (marker, next) = self.short_action(at + 1, end)?;
        let matched = self.find_back(at, first, |before| self.is(before, "matched"))?;
        let lacks_target = self.is(matched - 1, "not") && !self.is(matched + 2, "source");
        self.add(&match self.is(at + 1, "insert") || marker == DO_NOTHING && lacks_target {
            true => format!(" THEN INSERT ({marker}) VALUES (NULL)"),
            false => format!(" THEN UPDATE SET {marker} = NULL"),
        });
        Some(next)
    }

    /// The marker for the action that starts here, and the position after it.
    fn short_action(&self, at: usize, end: usize) -> Option<(&'static str, usize)> {
        let is_star = |at: usize| self.token(at) == Some(&Token::Mul);
        let (marker, next) = if self.is(at, "do") && self.is(at + 1, "nothing") {
            (DO_NOTHING, at + 2)
        } else if !self.is_any(at, &["insert", "update"]) {
            return None;
        } else if self.is(at + 1, "default") && self.is(at + 2, "values") && self.is(at, "insert") {
            (DEFAULT_VALUES, at + 3)
        } else {
            let (marker, next) = match self.is(at + 1, "by") {
                true if self.is(at + 2, "name") => (BY_NAME, at + 3),
                true if self.is(at + 2, "position") => (BY_POSITION, at + 3),
                _ => (ALL_COLUMNS, at + 1),
            };
            match self.is(next, "set") && is_star(next + 1) {
                true => (marker, next + 2),
                false => (marker, next + usize::from(is_star(next))),
            }
        };
        let is_last = next >= end || self.token(next) == Some(&Token::SemiColon);
        (is_last || self.is_any(next, &["when", "returning"])).then_some((marker, next))
    }
}
