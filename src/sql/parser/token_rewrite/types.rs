//! The types `STRUCT(a T, ..)` and `ROW(a T, ..)`, which the parser knows as `Tuple(a T, ..)`.
//!
//! The same words are also functions, so they are replaced only where a type is expected: after
//! `::`, after the AS of a cast, and after the name of a column in CREATE TABLE.

use datafusion::sql::sqlparser::tokenizer::Token;

use super::TokenRewriter;

const STRUCTS: [&str; 2] = ["struct", "row"];

impl TokenRewriter<'_> {
    /// Rewrites a nested type, with all the types inside it.
    pub(super) fn rewrite_nested_type(
        &mut self,
        at: usize,
        start: usize,
        end: usize,
    ) -> Option<usize> {
        let has_arguments =
            |own: &Self, at: usize| matches!(own.token(at + 1), Some(Token::LParen));
        if !has_arguments(self, at)
            || !(self.is_any(at, &STRUCTS) || self.is_any(at, &["map", "tuple"]))
            || !self.expects_type(at, start)
        {
            return None;
        }
        let close = self.closing(at + 1, end)?;
        for at in at..=close {
            if self.token(at) == Some(&Token::Comma) && self.is_close(at + 1) {
                self.add(" ");
                continue;
            }
            match self.is_any(at, &STRUCTS) && has_arguments(self, at) {
                true => self.add(" Tuple"),
                false => self.copy(at),
            }
        }
        Some(close + 1)
    }

    /// `INTEGER ARRAY`, the standard spelling of `INTEGER[]`.
    pub(super) fn rewrite_array_suffix(&mut self, at: usize, start: usize) -> Option<usize> {
        let is_suffix = self.is(at, "array")
            && at > start
            && !self.is_open(at + 1)
            && !self.is(at - 1, "as")
            && self.unquoted(at - 1).is_some()
            && self.expects_type(at - 1, start);
        is_suffix.then(|| {
            self.add("[]");
            at + 1
        })
    }

    /// Quotes a column named `key` or `index` in CREATE TABLE, where the parser expects an index.
    pub(super) fn quote_column_definition(&mut self, at: usize, start: usize) -> Option<usize> {
        let name = ["key", "index"].into_iter().find(|name| self.is(at, name))?;
        (matches!(self.token(at + 1), Some(Token::Word(_)))
            && self.expects_type(at + 1, start)
            && !self.is(start, "select"))
        .then(|| {
            self.add(&format!(" \"{name}\""));
            at + 1
        })
    }

    /// `start` is the first token within the enclosing brackets.
    fn expects_type(&self, at: usize, start: usize) -> bool {
        if at == start {
            return false;
        }
        if matches!(self.token(at - 1), Some(Token::DoubleColon)) {
            return true;
        }
        if at > 3 && self.is(at - 1, "as") && self.is(at - 3, "type") {
            return true;
        }
        if at > 3
            && (self.is_any(at - 2, &["add", "column", "exists"]) || self.is(at - 1, "type"))
            && self.is(self.statement_start(at, start), "alter")
        {
            return true;
        }
        let Some(mut before) = start.checked_sub(2) else { return false };
        if self.is(at - 1, "as") {
            return self.is_any(before, &["cast", "try_cast", "safe_cast"]);
        }
        // The parentheses may follow a qualified name.
        while before >= 2 && matches!(self.token(before - 1), Some(Token::Period)) {
            before -= 2;
        }
        let is_second = at == start + 1 || matches!(self.token(at - 2), Some(Token::Comma));
        is_second
            && before > 0
            && self.is_any(before - 1, &["table", "exists"])
            && !self.is_any(at - 1, &["select", "distinct"])
    }
}

/// A printed expression with the names of its nested types as they are usually written.
pub(super) fn as_written(printed: &str) -> String {
    let mut pieces: Vec<String> = printed.split('\'').map(str::to_string).collect();
    // Every other piece is a string literal.
    for piece in pieces.iter_mut().step_by(2).filter(|piece| piece.contains('(')) {
        for (parsed, written) in [("Tuple(", "STRUCT("), ("Map(", "MAP(")] {
            for before in ["::", " ", "("] {
                *piece = piece.replace(&format!("{before}{parsed}"), &format!("{before}{written}"));
            }
        }
    }
    pieces.join("'")
}
