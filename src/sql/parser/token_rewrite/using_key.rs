//! Token rewrite of the `USING KEY` clause of a recursive CTE. Its items move to the end of the column
//! list, each after a marker, where `sql/binder/using_key.rs` reads them. Stored views contain the
//! markers, so their names must not change.
//!
//! ```text
//! t(a, b) USING KEY (a, min(b)) AS (..)    t(a, b, __swath_key, a, __swath_min, b) AS (..)
//! ```

use datafusion::sql::sqlparser::tokenizer::Token;

use super::TokenRewriter;

/// Precedes a key column.
pub(crate) const KEY: &str = "__swath_key";
/// Precedes the argument of `min`.
pub(crate) const MIN: &str = "__swath_min";
/// Precedes the argument of `max`.
pub(crate) const MAX: &str = "__swath_max";
/// Stands for any other item, which the binder rejects.
pub(crate) const OTHER: &str = "__swath_other";

impl TokenRewriter<'_> {
    /// `at` is the start of the column list, or of the clause if there is no list.
    pub(super) fn rewrite_using_key(&mut self, at: usize, end: usize) -> Option<usize> {
        let has_list = self.token(at) == Some(&Token::LParen);
        let using = if has_list { self.closing(at, end)? + 1 } else { at };
        if !self.is(using, "using")
            || !self.is(using + 1, "key")
            || self.token(using + 2) != Some(&Token::LParen)
        {
            return None;
        }
        let close = self.closing(using + 2, end)?;
        let has_query = self.token(close + 2) == Some(&Token::LParen)
            || self.is_any(close + 2, &["materialized", "not"]);
        if !self.is(close + 1, "as") || !has_query {
            return None;
        }
        if has_list {
            let has_comma = self.token(using - 2) == Some(&Token::Comma);
            (at..using - 1 - usize::from(has_comma)).for_each(|at| self.copy(at));
        }
        self.add(if has_list { ", " } else { " (" });
        let mut item = using + 3;
        loop {
            let next = self.find(item, close, |own, at| own.token(at) == Some(&Token::Comma));
            self.write_key_item(item, next, at.saturating_sub(1));
            item = next + 1;
            if item >= close {
                self.add(")");
                return Some(close + 1);
            }
            self.add(", ");
        }
    }

    /// `cte` is the position of the name of the CTE, which alone can qualify a column.
    fn write_key_item(&mut self, start: usize, end: usize, cte: usize) {
        use Token::{LParen, Period, RParen, Word};
        let tokens: Vec<&Token> = self.tokens[start..end].iter().map(|(token, _)| *token).collect();
        let (marker, name) = match tokens[..] {
            [Word(_)] => (KEY, start),
            [Word(table), Period, Word(_)] if matches!(self.token(cte), Some(Word(own)) if own.value.eq_ignore_ascii_case(&table.value)) => {
                (KEY, end - 1)
            }
            [_, LParen, Word(_), RParen] if self.is(start, "min") => (MIN, start + 2),
            [_, LParen, Word(_), RParen] if self.is(start, "max") => (MAX, start + 2),
            _ => {
                self.add(OTHER);
                return;
            }
        };
        self.add(&format!("{marker}, "));
        self.copy(name);
    }
}
