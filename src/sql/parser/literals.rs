//! The text of a statement without the values in it, for logs.

use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan, Tokenizer, Whitespace};

use super::dialect::SwathDialect;
use super::lexer;
use crate::error_span::Offsets;

/// Replaces each string and number by `?`, and each comment by a space.
///
/// `sql` must be a statement that parses, or the start of one: after a stray quote, the contents of
/// strings look like names. The result ends before the first token that is not complete.
pub fn mask_literals(sql: &str) -> String {
    let tokens = lexer::tokenize(sql).or_else(|_| lexer::tokenize(complete_tokens(sql)));
    let mut offsets = Offsets::new(sql);
    let mut masked = String::new();
    for TokenWithSpan { token, span } in tokens.unwrap_or_default() {
        let start = offsets.advance_to(span.start);
        let text = &sql[start..offsets.advance_to(span.end)];
        masked.push_str(mask_token(&token, text));
    }
    masked
}

/// The text before the first token that cannot be read.
fn complete_tokens(sql: &str) -> &str {
    let mut tokens = Vec::new();
    let _ =
        Tokenizer::new(&SwathDialect::default(), sql).tokenize_with_location_into_buf(&mut tokens);
    let end = tokens.last().map_or(0, |last| Offsets::new(sql).advance_to(last.span.end));
    &sql[..end]
}

fn mask_token<'a>(token: &Token, text: &'a str) -> &'a str {
    // Every kind of literal has one of these, and no operator does.
    let is_of_literal = |c: char| c.is_alphanumeric() || matches!(c, '\'' | '"' | '$');
    match token {
        Token::Word(_)
        | Token::Placeholder(_)
        | Token::Whitespace(Whitespace::Space | Whitespace::Tab | Whitespace::Newline) => text,
        Token::Whitespace(_) => " ",
        _ if text.contains(is_of_literal) => "?",
        _ => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_and_syntax_stay() {
        for (sql, expected) in [
            ("SELECT a1, \"b 2\" FROM t WHERE c >= $1", "SELECT a1, \"b 2\" FROM t WHERE c >= $1"),
            ("SELECT 'ä''b', E'a\\'b', N'a', U&'a', X'1F', B'1'", "SELECT ?, ?, ?, ?, ?, ?"),
            ("SELECT $$!$$, $t$ a $$ b $t$, '!'", "SELECT ?, ?, ?"),
            ("SELECT 1, -2.5e3, .5, 1_000, 0x1F, 1e1_0, @-1", "SELECT ?, -?, ?, ?, ?, ?, @-?"),
            ("SELECT/* a /* b */ c */x,\n'a\nb'::DATE-- d", "SELECT x,\n?::DATE "),
            ("SELECT 1, 'not closed", "SELECT ?, "),
            ("SELECT $t$ not closed", "SELECT "),
            ("SELECT /* not closed", "SELECT "),
        ] {
            assert_eq!(mask_literals(sql), expected, "{sql}");
        }
    }
}
