//! The lexer: sqlparser's tokenizer, with the lexical rules in which swath's dialect differs.
//!
//! Every token keeps its span in the text that the user wrote.

use std::borrow::Cow;
use std::collections::HashSet;

use datafusion::sql::sqlparser::tokenizer::{
    Token, TokenWithSpan, Tokenizer, TokenizerError, Word,
};

use super::dialect::SwathDialect;
use crate::error_span::Offsets;

/// The tokens of a text, including whitespace and comments.
pub(super) fn tokenize(sql: &str) -> Result<Vec<TokenWithSpan>, TokenizerError> {
    let raw = tokenize_with_at_signs(sql)?;
    let mut tokens = Vec::with_capacity(raw.len());
    let (mut offsets, mut parameter_count) = (Offsets::new(sql), 0);
    let mut at = 0;
    while let Some(TokenWithSpan { token, span }) = raw.get(at) {
        at += 1;
        if let Some((joined, name)) = raw.get(at).and_then(|_| join_with_next(token, &raw[at..])) {
            tokens.extend(name.map(|name| TokenWithSpan::new(name, *span)));
            tokens.push(TokenWithSpan::new(joined, span.union(&raw[at].span)));
            at += 1;
            continue;
        }
        let token = match token {
            Token::SemiColon => {
                parameter_count = 0;
                Token::SemiColon
            }
            Token::Placeholder(text) if text == "?" => {
                parameter_count += 1;
                Token::Placeholder(format!("${parameter_count}"))
            }
            // `0x1F` is a number, and `X'1F'` a BLOB.
            Token::HexStringLiteral(digits)
                if sql[offsets.advance_to(span.start)..].starts_with("0x")
                    && let Ok(number) = u128::from_str_radix(digits, 16) =>
            {
                Token::Number(number.to_string(), false)
            }
            // sqlparser reserves this word, but swath has no TOP clause.
            Token::Word(word)
                if word.quote_style.is_none()
                    && word.value.eq_ignore_ascii_case("top")
                    && !matches!(
                        visible(&raw[at..]).next(),
                        Some(Token::Number(..) | Token::LParen)
                    ) =>
            {
                Token::make_word("top", Some('"'))
            }
            other => other.clone(),
        };
        tokens.push(TokenWithSpan::new(token, *span));
    }
    Ok(tokens)
}

/// sqlparser's tokens, with the operator in `@(x)` and `@-1`. Its tokenizer takes `@` and any next
/// character for the start of a name, so it is shown a comma in that place.
fn tokenize_with_at_signs(sql: &str) -> Result<Vec<TokenWithSpan>, TokenizerError> {
    let (mut text, mut starts) = (Cow::Borrowed(sql), HashSet::new());
    loop {
        let mut tokens =
            Tokenizer::new(&SwathDialect::default(), &text).tokenize_with_location()?;
        let (mut offsets, known_count) = (Offsets::new(sql), starts.len());
        for TokenWithSpan { token, span } in &mut tokens {
            match token {
                Token::Word(Word { value, quote_style: None, .. })
                    if value.starts_with("@(") || value.starts_with("@-") =>
                {
                    let at = offsets.advance_to(span.start);
                    text.to_mut().replace_range(at..=at, ",");
                    starts.insert(span.start);
                }
                Token::Comma if starts.contains(&span.start) => *token = Token::AtSign,
                _ => {}
            }
        }
        if starts.len() == known_count {
            return Ok(tokens);
        }
    }
}

fn visible(tokens: &[TokenWithSpan]) -> impl Iterator<Item = &Token> {
    tokens.iter().map(|found| &found.token).filter(|token| !matches!(token, Token::Whitespace(_)))
}

/// The token that ends with the first of `rest`, if the tokenizer has split one. Also returns the
/// name before it, if that has swallowed its first character.
fn join_with_next(token: &Token, rest: &[TokenWithSpan]) -> Option<(Token, Option<Token>)> {
    match (token, &rest[0].token) {
        (Token::Mul, Token::Mul) => Some((Token::Caret, None)),
        // `1e1_0`
        (Token::Number(number, is_long), Token::Word(digits)) => {
            let mut groups = digits.value.strip_prefix('_')?.split('_');
            let is_exponent = number.contains(['e', 'E'])
                && digits.quote_style.is_none()
                && groups.all(|group| group.parse::<u32>().is_ok());
            let number = format!("{number}{}", digits.value.replace('_', ""));
            is_exponent.then_some((Token::Number(number, *is_long), None))
        }
        // `l@>[1]` and `j#>'{a}'`. Without a path, `n#>1` compares a column whose name ends with
        // `#`.
        (Token::Word(word), next @ (Token::Gt | Token::ShiftRight))
            if word.quote_style.is_none() =>
        {
            let name = word.value.strip_suffix(['@', '#']).filter(|name| !name.is_empty())?;
            let has_path = matches!(visible(rest).nth(1), Some(Token::SingleQuotedString(path)) if path.starts_with('{'));
            let operator = match (word.value.ends_with('@'), next) {
                (true, Token::Gt) => Token::AtArrow,
                (false, Token::Gt) if has_path => Token::HashArrow,
                (false, _) if has_path => Token::HashLongArrow,
                _ => return None,
            };
            Some((operator, Some(Token::make_word(name, None))))
        }
        _ => None,
    }
}
