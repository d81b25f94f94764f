//! A token cursor for the short commands that the server runs itself.

use datafusion::sql::sqlparser::dialect::GenericDialect;
use datafusion::sql::sqlparser::tokenizer::{Location, Token, TokenWithSpan, Tokenizer};

use crate::error::{ClientError, Result, sqlstate};
use crate::limits::NAME_BYTES_MAX;

pub(super) struct Tokens<'a> {
    sql: &'a str,
    tokens: Vec<TokenWithSpan>,
    next: usize,
}

impl<'a> Tokens<'a> {
    pub(super) fn new(sql: &'a str) -> Result<Self> {
        let mut tokens =
            Tokenizer::new(&GenericDialect {}, sql).tokenize_with_location().map_err(|error| {
                ClientError::new(sqlstate::SYNTAX_ERROR, format!("syntax error: {}", error.message))
                    .at(error.location.line, error.location.column)
            })?;
        tokens.retain(|token| !matches!(token.token, Token::Whitespace(_)));
        Ok(Tokens { sql, tokens, next: 0 })
    }

    pub(super) fn peek(&self) -> &Token {
        self.tokens.get(self.next).map_or(&Token::EOF, |token| &token.token)
    }

    pub(super) fn advance(&mut self) -> Token {
        let token = self.peek().clone();
        self.next = self.tokens.len().min(self.next + 1);
        token
    }

    pub(super) fn is_at_end(&self) -> bool {
        self.next == self.tokens.len()
    }

    pub(super) fn consume(&mut self, token: &Token) -> bool {
        let is_next = self.peek() == token;
        self.next += usize::from(is_next);
        is_next
    }

    /// Consumes keywords, given with spaces between them, if all of them follow.
    pub(super) fn keywords(&mut self, keywords: &str) -> bool {
        let mut rest = self.tokens[self.next..].iter();
        let all_follow = keywords.split(' ').all(|keyword| {
            rest.next().is_some_and(|next| {
                matches!(&next.token, Token::Word(word)
                    if word.quote_style.is_none() && word.value.eq_ignore_ascii_case(keyword))
            })
        });
        if all_follow {
            self.next = self.tokens.len() - rest.len();
        }
        all_follow
    }

    /// Consumes the first of these sequences of keywords that follows.
    pub(super) fn one_of(&mut self, choices: &[&'static str]) -> Option<&'static str> {
        choices.iter().copied().find(|keywords| self.keywords(keywords))
    }

    /// An identifier, in lower case unless it is quoted.
    pub(super) fn name(&mut self) -> Result<String> {
        let Token::Word(word) = self.peek() else { return Err(self.expected("a name")) };
        let name = word.quote_style.map_or(word.value.to_lowercase(), |_| word.value.clone());
        self.next += 1;
        check_name(&name).map(|()| name)
    }

    /// A word, a string or a signed number.
    pub(super) fn value(&mut self) -> Result<String> {
        let sign = if self.consume(&Token::Minus) { "-" } else { "" };
        self.consume(&Token::Plus);
        let value = match self.peek() {
            Token::Word(word) => &word.value,
            Token::SingleQuotedString(text)
            | Token::EscapedStringLiteral(text)
            | Token::Number(text, _) => text,
            _ => return Err(self.expected("a value")),
        };
        let value = format!("{sign}{value}");
        self.next += 1;
        Ok(value)
    }

    /// The text from the next token on.
    pub(super) fn rest(&self) -> &'a str {
        let start = self.tokens.get(self.next).map(|token| self.offset(token.span.start));
        &self.sql[start.unwrap_or(self.sql.len())..]
    }

    /// Consumes tokens until one outside of parentheses matches, and returns the text before it.
    pub(super) fn until(&mut self, is_end: impl Fn(&Token) -> bool) -> &'a str {
        let (start, mut depth) = (self.rest(), 0_usize);
        while !self.is_at_end() && (depth > 0 || !is_end(self.peek())) {
            match self.advance() {
                Token::LParen => depth += 1,
                Token::RParen => depth = depth.saturating_sub(1),
                _ => {}
            }
        }
        &start[..start.len() - self.rest().len()]
    }

    pub(super) fn expect_end(&self) -> Result<()> {
        if self.is_at_end() { Ok(()) } else { Err(self.expected("the end of the statement")) }
    }

    pub(super) fn expected(&self, what: &str) -> ClientError {
        let Some(found) = self.tokens.get(self.next) else {
            let message = format!("syntax error at the end of the statement: expected {what}");
            return ClientError::new(sqlstate::SYNTAX_ERROR, message);
        };
        let message = format!("syntax error at `{}`: expected {what}", found.token);
        ClientError::new(sqlstate::SYNTAX_ERROR, message)
            .at(found.span.start.line, found.span.start.column)
    }

    fn offset(&self, location: Location) -> usize {
        let lines = self.sql.split_inclusive('\n').take(location.line.saturating_sub(1) as usize);
        let start: usize = lines.map(str::len).sum();
        let column =
            self.sql[start..].char_indices().nth(location.column.saturating_sub(1) as usize);
        column.map_or(self.sql.len(), |(offset, _)| start + offset)
    }
}

pub(super) fn check_name(name: &str) -> Result<()> {
    if name.len() <= NAME_BYTES_MAX {
        return Ok(());
    }
    let message = format!("a name can have at most {NAME_BYTES_MAX} bytes");
    Err(ClientError::new(sqlstate::LIMIT_EXCEEDED, message))
}
