//! Edits of the text of a definition, which keep its layout and comments.

use std::collections::BTreeMap;

use datafusion::sql::sqlparser::ast::{ObjectName, Spanned};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::tokenizer::{Span, Token};
use swath_common::error::Result;

use crate::error_span::Offsets;
pub use crate::parser::grammar::split_overloads;
use crate::parser::{parse, parse_with};

/// Replaces the name in a CREATE VIEW.
pub fn replace_view_name(text: &str, name: &ObjectName) -> Result<String> {
    let span = parse_with(text, |parser| {
        while !parser.parse_keyword(Keyword::VIEW) && parser.next_token().token != Token::EOF {}
        let _ = parser.parse_keywords(&[Keyword::IF, Keyword::NOT, Keyword::EXISTS]);
        let start = parser.peek_token_ref().span.start;
        parser.parse_object_name(false)?;
        Ok(Span::new(start, parser.get_current_token().span.end))
    })?;
    Ok(splice(text, [(span, name.to_string())].into()))
}

/// Replaces the names of the tables that a statement reads.
pub fn replace_references(text: &str, change: &dyn Fn(&mut ObjectName, bool)) -> Result<String> {
    let mut edits = BTreeMap::new();
    for mut statement in parse(text)? {
        statement.change_references(&mut |name, has_cte| {
            let written = name.clone();
            change(name, has_cte);
            if *name != written && written.span() != Span::empty() {
                edits.insert(written.span(), name.to_string());
            }
        });
    }
    Ok(splice(text, edits))
}

pub(crate) fn splice(text: &str, edits: BTreeMap<Span, String>) -> String {
    let (mut offsets, mut edited, mut end) = (Offsets::new(text), String::new(), 0);
    for (span, new) in edits {
        edited.push_str(&text[end..offsets.advance_to(span.start)]);
        end = offsets.advance_to(span.end);
        // A quoted name needs no spaces around it, but the new one may.
        edited.extend(edited.ends_with(char::is_alphanumeric).then_some(' '));
        edited.push_str(&new);
        edited.extend(text[end..].starts_with(char::is_alphanumeric).then_some(' '));
    }
    edited + &text[end..]
}
