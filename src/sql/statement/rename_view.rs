//! ALTER VIEW ... RENAME TO, which sqlparser lacks. It is represented as an ALTER TABLE.

use datafusion::sql::sqlparser::ast::helpers::attached_token::AttachedToken;
use datafusion::sql::sqlparser::ast::{
    AlterTable, AlterTableOperation, ObjectName, RenameTableNameKind, Statement,
};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::{Parser, ParserError};
use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan};

use crate::common::error::Result;
use crate::sql::error_span::Offsets;
use crate::sql::parser::parse_with;

/// The end token of an ALTER TABLE that was written as ALTER VIEW.
const VIEW_ONLY: &str = "__swath_view_only";

/// Parses `ALTER [MATERIALIZED] VIEW [IF EXISTS] name RENAME TO name`, or consumes nothing.
pub(crate) fn parse(parser: &mut Parser<'_>) -> Result<Option<Statement>, ParserError> {
    use Keyword::{ALTER, EXISTS, IF, MATERIALIZED, RENAME, TO, VIEW};
    if !(parser.parse_keywords(&[ALTER, VIEW])
        || parser.parse_keywords(&[ALTER, MATERIALIZED, VIEW]))
    {
        return Ok(None);
    }
    let if_exists = parser.parse_keywords(&[IF, EXISTS]);
    let name = parser.parse_object_name(false)?;
    parser.expect_keywords(&[RENAME, TO])?;
    let table_name = RenameTableNameKind::To(parser.parse_object_name(false)?);
    Ok(Some(Statement::AlterTable(AlterTable {
        name,
        if_exists,
        only: false,
        operations: vec![AlterTableOperation::RenameTable { table_name }],
        location: None,
        on_cluster: None,
        table_type: None,
        end_token: AttachedToken(TokenWithSpan::wrap(Token::make_word(VIEW_ONLY, None))),
    })))
}

pub(crate) fn is_alter_view(alter: &AlterTable) -> bool {
    matches!(&alter.end_token.0.token, Token::Word(word) if word.value == VIEW_ONLY)
}

/// Replaces the name in the text of a CREATE VIEW, and keeps its layout and comments.
pub(crate) fn replace_view_name(text: &str, name: &ObjectName) -> Result<String> {
    let bounds = parse_with(text, |parser| {
        while !parser.parse_keyword(Keyword::VIEW) && parser.next_token().token != Token::EOF {}
        let _ = parser.parse_keywords(&[Keyword::IF, Keyword::NOT, Keyword::EXISTS]);
        let start = parser.peek_token_ref().span.start;
        parser.parse_object_name(false)?;
        Ok([start, parser.get_current_token().span.end])
    })?;
    let [start, end] = bounds.map(|location| Offsets::new(text).of(location));
    // A quoted name needs no spaces around it, but the new one may.
    let (before, after) =
        (text[..start].trim_end_matches(' '), text[end..].trim_start_matches(' '));
    Ok(format!("{before} {name} {after}"))
}
