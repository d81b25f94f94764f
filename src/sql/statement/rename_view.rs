//! The text of a view after ALTER VIEW ... RENAME TO.

use datafusion::sql::sqlparser::ast::ObjectName;
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::tokenizer::Token;
use swath_common::error::Result;

use crate::error_span::Offsets;
use crate::parser::parse_with;

/// Replaces the name in the text of a CREATE VIEW, and keeps its layout and comments.
pub fn replace_view_name(text: &str, name: &ObjectName) -> Result<String> {
    let bounds = parse_with(text, |parser| {
        while !parser.parse_keyword(Keyword::VIEW) && parser.next_token().token != Token::EOF {}
        let _ = parser.parse_keywords(&[Keyword::IF, Keyword::NOT, Keyword::EXISTS]);
        let start = parser.peek_token_ref().span.start;
        parser.parse_object_name(false)?;
        Ok([start, parser.get_current_token().span.end])
    })?;
    let [start, end] = bounds.map(|location| Offsets::new(text).advance_to(location));
    // A quoted name needs no spaces around it, but the new one may.
    let (before, after) =
        (text[..start].trim_end_matches(' '), text[end..].trim_start_matches(' '));
    Ok(format!("{before} {name} {after}"))
}
