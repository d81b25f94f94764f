//! An error-tolerant SQL lexer for highlighting and completion. Its tokens cover the whole input,
//! even if a quote or comment is unclosed.

use std::ops::Range;

use datafusion::sql::sqlparser::tokenizer::{Token, Tokenizer, Whitespace, Word};

use super::complete::is_keyword;
use crate::sql::error_span::Offsets;
use crate::sql::parser::dialect::SwathDialect;
use crate::sql::parser::is_complete;

/// What a piece of a text is.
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
    /// A quote or comment that has no end yet, up to the end of the text.
    Unclosed,
    Whitespace,
    Other,
}

/// A piece of a text, by bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Lexeme {
    pub(super) range: Range<usize>,
    pub(super) kind: Kind,
}

/// Cuts a text into pieces that cover all of it.
pub(super) fn tokenize(text: &str) -> Vec<Lexeme> {
    let mut tokens = Vec::new();
    let is_whole = Tokenizer::new(&SwathDialect::default(), text)
        .tokenize_with_location_into_buf(&mut tokens)
        .is_ok();
    let mut offsets = Offsets::new(text);
    let mut pieces: Vec<Lexeme> = Vec::with_capacity(tokens.len() + 1);
    for found in &tokens {
        let range = offsets.of(found.span.start)..offsets.of(found.span.end);
        pieces.push(Lexeme { range, kind: kind_of(&found.token) });
    }
    let end = pieces.last().map_or(0, |piece| piece.range.end);
    if !is_whole && end < text.len() {
        pieces.push(Lexeme { range: end..text.len(), kind: Kind::Unclosed });
    }
    for idx in 0..pieces.len() {
        let is_called = pieces[idx + 1..]
            .iter()
            .find(|piece| piece.kind != Kind::Whitespace)
            .is_some_and(|piece| &text[piece.range.clone()] == "(");
        if pieces[idx].kind == Kind::Name && is_called {
            pieces[idx].kind = Kind::Function;
        }
    }
    pieces
}

/// Statements and the command behind a bar that their answer goes to: `SELECT 1; | sort`.
pub(super) fn piped(text: &str) -> Option<(&str, &str)> {
    let said = tokenize(text);
    let mut said =
        said.iter().filter(|piece| !matches!(piece.kind, Kind::Whitespace | Kind::Comment));
    let shown = |piece: &Lexeme| &text[piece.range.clone()];
    let mut is_end = false;
    let bar = said
        .find(|piece| std::mem::replace(&mut is_end, shown(piece) == ";") && shown(piece) == "|")?;
    Some((&text[..bar.range.start], text[bar.range.end..].trim()))
}

/// What the last word of statements asks for that end without a semicolon.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Ending {
    Run,
    /// One value a line.
    Upright,
    Edit,
}

const LAST_WORDS: [(&str, Ending); 4] = [
    ("\\gx", Ending::Upright),
    ("\\G", Ending::Upright),
    ("\\g", Ending::Run),
    ("\\e", Ending::Edit),
];

/// Whether a line has such a word at its end, within quotes or not.
pub(super) fn ends_by_word(line: &str) -> bool {
    LAST_WORDS.iter().any(|(word, _)| line.ends_with(word))
}

/// Statements that end with a word of other shells: `SELECT 1 \G`, and `\e` behind what is not done yet.
pub(super) fn ended(text: &str) -> Option<(&str, Ending)> {
    let text = text.trim_end();
    let found =
        LAST_WORDS.iter().find_map(|(word, ending)| Some((text.strip_suffix(word)?, *ending)));
    // Within a text or a comment it is one of its words.
    found.filter(|(sql, _)| {
        let last = tokenize(sql).pop();
        last.is_some_and(|last| !matches!(last.kind, Kind::Unclosed | Kind::Comment))
            && !sql.trim().is_empty()
    })
}

/// Whether a text of statements has come to its end.
pub(super) fn is_whole(text: &str) -> bool {
    is_complete(text) || piped(text).is_some() || ended(text).is_some()
}

fn kind_of(token: &Token) -> Kind {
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

    /// The pieces that are not blank, with their kinds.
    fn cut(text: &str) -> Vec<(&str, Kind)> {
        let pieces = tokenize(text);
        assert!(pieces.windows(2).all(|pair| pair[0].range.end == pair[1].range.start));
        assert_eq!(pieces.last().map_or(0, |piece| piece.range.end), text.len());
        let shown = pieces.into_iter().filter(|piece| piece.kind != Kind::Whitespace);
        shown.map(|piece| (&text[piece.range], piece.kind)).collect()
    }

    #[test]
    fn a_bar_behind_the_end_of_a_statement_is_a_pipe() {
        assert_eq!(piped("SELECT 1 | 2; | grep 'x"), Some(("SELECT 1 | 2; ", "grep 'x")));
        assert_eq!(
            piped("SELECT 1;\n-- to\n|sort -r | uniq"),
            Some(("SELECT 1;\n-- to\n", "sort -r | uniq"))
        );
        for text in
            ["SELECT 1 | 2;", "SELECT '; | x';", "SELECT 1; SELECT 2 | 3", "| sort", "SELECT 1;"]
        {
            assert_eq!(piped(text), None, "{text}");
        }
    }

    #[test]
    fn words_of_other_shells_end_a_statement() {
        assert_eq!(ended("SELECT 1\\G\n"), Some(("SELECT 1", Ending::Upright)));
        assert_eq!(
            ended("SELECT 1; SELECT 2 \\gx"),
            Some(("SELECT 1; SELECT 2 ", Ending::Upright))
        );
        assert_eq!(ended("SELECT 3 +\n\\e"), Some(("SELECT 3 +\n", Ending::Edit)));
        for text in ["SELECT '\\G", "SELECT 1 -- \\G", "\\e", "SELECT '\\G';"] {
            assert_eq!(ended(text), None, "{text}");
        }
    }

    #[test]
    fn all_of_a_text_is_cut() {
        assert_eq!(
            cut("select sum (x) -- ö;\nFROM 'ä b', \"from\""),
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
            cut("SELECT 1, 'to be").as_slice(),
            [
                ("SELECT", Kind::Keyword),
                ("1", Kind::Number),
                (",", Kind::Other),
                ("'to be", Kind::Unclosed),
            ]
        );
        assert!(cut("").is_empty());
    }
}
