//! An error-tolerant SQL lexer for highlighting and completion. Its tokens cover the whole input,
//! even if a quote or comment is unclosed.

use std::ops::Range;

use datafusion::sql::sqlparser::tokenizer::{Token, Tokenizer, Whitespace, Word};
use swath_sql::error_span::Offsets;
use swath_sql::parser::dialect::SwathDialect;
use swath_sql::parser::is_complete;

use super::complete::is_keyword;

/// The category of a token.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Keyword,
    /// A name, quoted or not.
    Name,
    /// A name before a parenthesis.
    Function,
    Text,
    Number,
    Comment,
    Open,
    Close,
    /// An unterminated quote or comment, which extends to the end of the input.
    Unclosed,
    Whitespace,
    Other,
}

/// A token, as a byte range of the input.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Lexeme {
    pub(super) range: Range<usize>,
    pub(super) kind: Kind,
}

/// Splits the input into tokens that cover all of it.
pub(super) fn tokenize(text: &str) -> Vec<Lexeme> {
    let mut raw_tokens = Vec::new();
    let is_valid = Tokenizer::new(&SwathDialect::default(), text)
        .tokenize_with_location_into_buf(&mut raw_tokens)
        .is_ok();
    let mut offsets = Offsets::new(text);
    let mut tokens: Vec<Lexeme> = Vec::with_capacity(raw_tokens.len() + 1);
    for found in &raw_tokens {
        let range = offsets.advance_to(found.span.start)..offsets.advance_to(found.span.end);
        tokens.push(Lexeme { range, kind: token_kind(&found.token) });
    }
    let end = tokens.last().map_or(0, |token| token.range.end);
    if !is_valid && end < text.len() {
        tokens.push(Lexeme { range: end..text.len(), kind: Kind::Unclosed });
    }
    for idx in 0..tokens.len() {
        let is_called = tokens[idx + 1..]
            .iter()
            .find(|token| token.kind != Kind::Whitespace)
            .is_some_and(|token| &text[token.range.clone()] == "(");
        if tokens[idx].kind == Kind::Name && is_called {
            tokens[idx].kind = Kind::Function;
        }
    }
    tokens
}

/// Splits `SELECT 1; | sort` into the statements and the command that their results are piped to.
pub(super) fn split_pipe(text: &str) -> Option<(&str, &str)> {
    let tokens = tokenize(text);
    let mut tokens =
        tokens.iter().filter(|token| !matches!(token.kind, Kind::Whitespace | Kind::Comment));
    let text_of = |token: &Lexeme| &text[token.range.clone()];
    let mut is_end = false;
    let bar = tokens.find(|token| {
        std::mem::replace(&mut is_end, text_of(token) == ";") && text_of(token) == "|"
    })?;
    Some((&text[..bar.range.start], text[bar.range.end..].trim()))
}

/// The action of a backslash terminator, which ends statements in place of a semicolon.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Terminator {
    Run,
    /// Runs them with expanded output: one value per line.
    Expanded,
    Edit,
}

const TERMINATORS: [(&str, Terminator); 4] = [
    ("\\gx", Terminator::Expanded),
    ("\\G", Terminator::Expanded),
    ("\\g", Terminator::Run),
    ("\\e", Terminator::Edit),
];

/// Whether a line ends with a backslash terminator, even inside quotes.
pub(super) fn ends_with_terminator(line: &str) -> bool {
    TERMINATORS.iter().any(|(word, _)| line.ends_with(word))
}

/// Splits off a terminator of psql or mysql: `SELECT 1 \G`, or `\e` after an unfinished statement.
pub(super) fn split_terminator(text: &str) -> Option<(&str, Terminator)> {
    let text = text.trim_end();
    let found = TERMINATORS
        .iter()
        .find_map(|(word, terminator)| Some((text.strip_suffix(word)?, *terminator)));
    // Inside a string or a comment it is not a terminator.
    found.filter(|(sql, _)| {
        let last = tokenize(sql).pop();
        last.is_some_and(|last| !matches!(last.kind, Kind::Unclosed | Kind::Comment))
            && !sql.trim().is_empty()
    })
}

/// Whether the input ends with a complete statement.
pub(super) fn is_complete_input(text: &str) -> bool {
    is_complete(text) || split_pipe(text).is_some() || split_terminator(text).is_some()
}

fn token_kind(token: &Token) -> Kind {
    match token {
        Token::Word(Word { value, quote_style: None, .. }) if is_keyword(value) => Kind::Keyword,
        Token::Word(_) => Kind::Name,
        Token::Number(..) => Kind::Number,
        Token::Whitespace(
            Whitespace::SingleLineComment { .. } | Whitespace::MultiLineComment(_),
        ) => Kind::Comment,
        Token::Whitespace(_) => Kind::Whitespace,
        Token::LParen | Token::LBracket | Token::LBrace => Kind::Open,
        Token::RParen | Token::RBracket | Token::RBrace => Kind::Close,
        Token::SingleQuotedString(_)
        | Token::DollarQuotedString(_)
        | Token::EscapedStringLiteral(_)
        | Token::UnicodeStringLiteral(_)
        | Token::NationalStringLiteral(_)
        | Token::HexStringLiteral(_) => Kind::Text,
        _ => Kind::Other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The tokens other than whitespace, with their kinds.
    fn visible_tokens(text: &str) -> Vec<(&str, Kind)> {
        let tokens = tokenize(text);
        assert!(tokens.windows(2).all(|pair| pair[0].range.end == pair[1].range.start));
        assert_eq!(tokens.last().map_or(0, |token| token.range.end), text.len());
        let shown = tokens.into_iter().filter(|token| token.kind != Kind::Whitespace);
        shown.map(|token| (&text[token.range], token.kind)).collect()
    }

    #[test]
    fn a_bar_after_a_statement_is_a_pipe() {
        assert_eq!(split_pipe("SELECT 1 | 2; | grep 'x"), Some(("SELECT 1 | 2; ", "grep 'x")));
        assert_eq!(
            split_pipe("SELECT 1;\n-- to\n|sort -r | uniq"),
            Some(("SELECT 1;\n-- to\n", "sort -r | uniq"))
        );
        for text in
            ["SELECT 1 | 2;", "SELECT '; | x';", "SELECT 1; SELECT 2 | 3", "| sort", "SELECT 1;"]
        {
            assert_eq!(split_pipe(text), None, "{text}");
        }
    }

    #[test]
    fn backslash_terminators_end_a_statement() {
        assert_eq!(split_terminator("SELECT 1\\G\n"), Some(("SELECT 1", Terminator::Expanded)));
        assert_eq!(
            split_terminator("SELECT 1; SELECT 2 \\gx"),
            Some(("SELECT 1; SELECT 2 ", Terminator::Expanded))
        );
        assert_eq!(split_terminator("SELECT 3 +\n\\e"), Some(("SELECT 3 +\n", Terminator::Edit)));
        for text in ["SELECT '\\G", "SELECT 1 -- \\G", "\\e", "SELECT '\\G';"] {
            assert_eq!(split_terminator(text), None, "{text}");
        }
    }

    #[test]
    fn tokens_cover_the_whole_input() {
        assert_eq!(
            visible_tokens("select sum (x) -- ö;\nFROM 'ä b', \"from\""),
            [
                ("select", Kind::Keyword),
                ("sum", Kind::Function),
                ("(", Kind::Open),
                ("x", Kind::Name),
                (")", Kind::Close),
                ("-- ö;\n", Kind::Comment),
                ("FROM", Kind::Keyword),
                ("'ä b'", Kind::Text),
                (",", Kind::Other),
                ("\"from\"", Kind::Name),
            ]
        );
        assert_eq!(
            visible_tokens("SELECT 1, 'to be").as_slice(),
            [
                ("SELECT", Kind::Keyword),
                ("1", Kind::Number),
                (",", Kind::Other),
                ("'to be", Kind::Unclosed),
            ]
        );
        assert!(visible_tokens("").is_empty());
    }
}
