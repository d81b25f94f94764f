//! Lookahead and small productions, as methods of sqlparser's parser.

use datafusion::sql::sqlparser::ast::{Expr, Ident, Value};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::{Parser, ParserError};
use datafusion::sql::sqlparser::tokenizer::Token;
use swath_common::units::quote_literal;

use super::location_parameters::unmark;
use super::names::is_keyword;

pub(crate) type Parse<T> = Result<T, ParserError>;

/// Whether a token is an unquoted word, for words that sqlparser has no keyword for.
pub(crate) fn is_word(token: &Token, wanted: &str) -> bool {
    matches!(token, Token::Word(word) if word.quote_style.is_none() && word.value.eq_ignore_ascii_case(wanted))
}

pub(super) fn is_any_keyword(token: &Token, wanted: &[Keyword]) -> bool {
    matches!(token, Token::Word(word) if wanted.contains(&word.keyword))
}

pub(crate) trait Cursor: Sized {
    /// The token after the next `count` ones.
    fn ahead(&self, count: usize) -> &Token;

    /// The remaining tokens, without whitespace.
    fn remaining(&self) -> impl Iterator<Item = &Token> + Clone;

    /// The consumed tokens from the last one backwards, without whitespace.
    fn consumed(&self) -> impl Iterator<Item = &Token>;

    /// The SQL text of the tokens since `start`, which is a result of [`Parser::index`].
    fn text_since(&self, start: usize) -> String;

    /// The number of those tokens, without whitespace and comments.
    fn count_tokens_since(&self, start: usize) -> usize;

    /// Consumes a word that sqlparser has no keyword for, if it follows.
    fn consume_word(&mut self, wanted: &str) -> bool;

    /// `( inner )`
    fn in_parens<T>(&mut self, inner: impl FnOnce(&mut Self) -> Parse<T>) -> Parse<T>;

    /// `[keywords inner]`
    fn after<T>(
        &mut self,
        keywords: &[Keyword],
        inner: impl FnOnce(&mut Self) -> Parse<T>,
    ) -> Parse<Option<T>>;

    /// `[keywords item, ...]`
    fn list_after<T>(
        &mut self,
        keywords: &[Keyword],
        item: impl FnMut(&mut Self) -> Parse<T>,
    ) -> Parse<Vec<T>>;

    /// `[WHERE condition]`
    fn parse_where(&mut self) -> Parse<Option<Expr>>;

    /// `[name :]`, the alias before an item or a table.
    fn parse_prefix_alias(&mut self) -> Parse<Option<Ident>>;

    /// A syntax error at the next token.
    fn fail<T>(&self, expected: &str) -> Parse<T>;

    fn is_ahead(&self, count: usize, keyword: Keyword) -> bool {
        is_keyword(self.ahead(count), keyword)
    }

    fn is_at_end(&self) -> bool {
        matches!(self.ahead(0), Token::SemiColon | Token::EOF)
    }
}

impl Cursor for Parser<'_> {
    fn ahead(&self, count: usize) -> &Token {
        &self.peek_nth_token_ref(count).token
    }

    fn remaining(&self) -> impl Iterator<Item = &Token> + Clone {
        (self.index()..)
            .map(|at| &self.token_at(at).token)
            .take_while(|token| **token != Token::EOF)
            .filter(|token| !matches!(token, Token::Whitespace(_)))
    }

    fn consumed(&self) -> impl Iterator<Item = &Token> {
        let tokens = (0..self.index()).rev().map(|at| &self.token_at(at).token);
        tokens.filter(|token| !matches!(token, Token::Whitespace(_)))
    }

    fn count_tokens_since(&self, start: usize) -> usize {
        let tokens = (start..self.index()).map(|idx| &self.token_at(idx).token);
        tokens.filter(|token| !matches!(token, Token::Whitespace(_))).count()
    }

    fn text_since(&self, start: usize) -> String {
        // A token prints its content without the escapes that it was written with.
        let print = |token: &Token| match token {
            Token::Word(word) => match word.quote_style {
                Some(quote) => {
                    let escaped = word.value.replace(quote, &format!("{quote}{quote}"));
                    format!("{quote}{escaped}{quote}")
                }
                None => word.value.clone(),
            },
            Token::SingleQuotedString(text)
            | Token::NationalStringLiteral(text)
            | Token::UnicodeStringLiteral(text) => quote_literal(text),
            Token::EscapedStringLiteral(text) => {
                Value::EscapedStringLiteral(text.clone()).to_string()
            }
            other => other.to_string(),
        };
        let text: String =
            (start..self.index()).map(|at| print(&self.token_at(at).token)).collect();
        unmark(text.trim())
    }

    fn consume_word(&mut self, wanted: &str) -> bool {
        let is_next = is_word(self.ahead(0), wanted);
        if is_next {
            self.advance_token();
        }
        is_next
    }

    fn in_parens<T>(&mut self, inner: impl FnOnce(&mut Self) -> Parse<T>) -> Parse<T> {
        self.expect_token(&Token::LParen)?;
        let value = inner(self)?;
        self.expect_token(&Token::RParen)?;
        Ok(value)
    }

    fn after<T>(
        &mut self,
        keywords: &[Keyword],
        inner: impl FnOnce(&mut Self) -> Parse<T>,
    ) -> Parse<Option<T>> {
        self.parse_keywords(keywords).then(|| inner(self)).transpose()
    }

    fn list_after<T>(
        &mut self,
        keywords: &[Keyword],
        item: impl FnMut(&mut Self) -> Parse<T>,
    ) -> Parse<Vec<T>> {
        Ok(self.after(keywords, |parser| parser.parse_comma_separated(item))?.unwrap_or_default())
    }

    fn parse_where(&mut self) -> Parse<Option<Expr>> {
        self.after(&[Keyword::WHERE], Parser::parse_expr)
    }

    fn parse_prefix_alias(&mut self) -> Parse<Option<Ident>> {
        if !matches!((self.ahead(0), self.ahead(1)), (Token::Word(_), Token::Colon)) {
            return Ok(None);
        }
        let alias = self.parse_identifier()?;
        self.advance_token();
        Ok(Some(alias))
    }

    fn fail<T>(&self, expected: &str) -> Parse<T> {
        self.expected_ref(expected, self.peek_token_ref())
    }
}

/// Skips the tokens up to the parenthesis that closes one that is open. Returns whether there is
/// one.
pub(super) fn skip_to_closing<'t>(tokens: &mut impl Iterator<Item = &'t Token>) -> bool {
    let mut depth = 1_usize;
    tokens.any(|token| {
        depth += usize::from(*token == Token::LParen);
        depth -= usize::from(*token == Token::RParen);
        depth == 0
    })
}
