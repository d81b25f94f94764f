//! The text of each statement in a script, as the user wrote it.

use datafusion::sql::sqlparser::tokenizer::{Token, Tokenizer};

use super::dialect::SwathDialect;
use crate::error_span::Offsets;

/// The statements of a text, without semicolons and without the comments around them.
pub fn split_statements(sql: &str) -> Vec<&str> {
    let dialect = SwathDialect::default();
    let tokens = Tokenizer::new(&dialect, sql).tokenize_with_location().unwrap_or_default();
    let mut offsets = Offsets::new(sql);
    let statements = tokens.split(|found| found.token == Token::SemiColon).filter_map(|tokens| {
        let mut words = tokens.iter().filter(|found| !matches!(found.token, Token::Whitespace(_)));
        let first = words.next()?;
        let last = words.next_back().unwrap_or(first);
        sql.get(offsets.advance_to(first.span.start)..offsets.advance_to(last.span.end))
    });
    statements.collect()
}
