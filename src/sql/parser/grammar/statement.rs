//! The start of a statement, and the statements that are too short for a file of their own.

use datafusion::sql::parser::DFParser;
use datafusion::sql::sqlparser::ast::{SelectInto, SetExpr};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::Parser;
use datafusion::sql::sqlparser::tokenizer::Token;

use super::types::parse_type;
use super::{
    Checked, alter, attach, copy, create, dml, explain, inspect, maintain, nest, other_statements,
    position, query, refuse, secret,
};
use crate::parser::cursor::{Cursor, is_word};
use crate::statement::Statement;
use crate::statement::create::{CreateTable, IfExists};
use crate::statement::no_effect::{self, CHECKPOINT};
use crate::statement::prepare::{Prepared, PreparedAction};

pub(in crate::parser) fn parse_statement(outer: &mut DFParser<'_>) -> Checked<Statement> {
    let parser = &mut outer.parser;
    if let Some(action) = secret::parse_secret(parser)? {
        return Ok(Statement::Secret(action));
    }
    let keyword = match parser.ahead(0) {
        Token::Word(word) => word.keyword,
        _ => Keyword::NoKeyword,
    };
    if let Some(statement) = maintain::parse_database_vacuum(parser) {
        return Ok(statement);
    }
    if let Some(maintenance) = maintain::parse_maintenance(parser)? {
        return Ok(Statement::Maintenance(Box::new(maintenance)));
    }
    if let Some(change) = dml::parse_change(parser)? {
        return Ok(Statement::Change(Box::new(change)));
    }
    let statement = match keyword {
        Keyword::ALTER => alter::parse_alter(parser)?,
        Keyword::ATTACH => Some(attach::parse_attach(parser)?),
        Keyword::CALL if !is_word(parser.ahead(1), CHECKPOINT) => {
            Some(inspect::parse_call(parser)?)
        }
        Keyword::COPY => Some(copy::parse_copy(parser)?),
        Keyword::CREATE => create::parse_create(parser)?,
        Keyword::DESC | Keyword::DESCRIBE => Some(inspect::parse_describe(parser)?),
        Keyword::DETACH => Some(attach::parse_detach(parser)?),
        Keyword::DROP => create::parse_drop(parser)?,
        Keyword::EXPLAIN => return explain::parse_explain(outer),
        Keyword::PRAGMA | Keyword::RESET | Keyword::SET | Keyword::SHOW => {
            inspect::parse_alias_statement(parser)?
        }
        Keyword::PREPARE => return nest(|| parse_prepare(outer)),
        _ if *parser.ahead(0) == Token::LParen || query::starts_query(parser.remaining()) => {
            Some(parse_query_statement(parser)?)
        }
        _ if parser.consume_word("summarize") => {
            Some(Statement::Summarize(query::parse_query_or_tables(parser)?))
        }
        _ if parser.is_ahead(1, Keyword::DATABASE) && parser.consume_word("import") => {
            parser.expect_keyword_is(Keyword::DATABASE)?;
            Some(Statement::ImportDatabase(parser.parse_literal_string()?))
        }
        _ if parser.is_ahead(1, Keyword::DATABASE) && parser.consume_word("export") => {
            Some(copy::parse_export(parser)?)
        }
        _ if parser.consume_word("refresh") => {
            parser.expect_keywords(&[Keyword::MATERIALIZED, Keyword::VIEW])?;
            // No refresh blocks readers.
            let _ = parser.parse_keyword(Keyword::CONCURRENTLY);
            Some(Statement::RefreshView(parser.parse_object_name(false)?))
        }
        _ if is_word(parser.ahead(usize::from(keyword == Keyword::FORCE)), CHECKPOINT) => {
            let _ = parser.parse_keyword(Keyword::FORCE);
            parser.advance_token();
            Some(no_effect::checkpoint())
        }
        _ => None,
    };
    statement.map_or_else(|| other_statements::parse_other(outer), Ok)
}

/// A query, a SELECT ... INTO, or a change after a WITH clause.
fn parse_query_statement(parser: &mut Parser<'_>) -> Checked<Statement> {
    let start = position(parser);
    let with = nest(|| parser.after(&[Keyword::WITH], query::parse_with))?;
    if let Some(with) = &with
        && let Some(mut change) = dml::parse_change(parser)?
    {
        dml::attach_ctes(&mut change, with.clone()).or_else(|error| refuse(error, start))?;
        return Ok(Statement::Change(Box::new(change)));
    }
    let mut query = query::parse_after_with(parser, with)?;
    let mut first = query.body.as_mut();
    while let SetExpr::SetOperation { left, .. } = first {
        first = left;
    }
    let SetExpr::Select(select) = first else { return Ok(Statement::Query(query)) };
    let Some(SelectInto { temporary, name, unlogged: _, table: _ }) = select.into.take() else {
        return Ok(Statement::Query(query));
    };
    let table = CreateTable::new(name, IfExists::Fail, Some(query));
    let table = CreateTable { is_temporary: temporary, is_select_into: true, ..table };
    Ok(Statement::CreateTable(Box::new(table)))
}

/// `PREPARE name [(types)] AS statement`
fn parse_prepare(outer: &mut DFParser<'_>) -> Checked<Statement> {
    let parser = &mut outer.parser;
    parser.advance_token();
    let name = parser.parse_identifier()?.value.to_lowercase();
    let types = match parser.ahead(0) {
        Token::LParen => parser.in_parens(|parser| parser.parse_comma_separated(parse_type))?,
        _ => Vec::new(),
    };
    parser.expect_keyword_is(Keyword::AS)?;
    let (start, statement) = (parser.index(), parse_statement(outer)?);
    let text_len = outer.parser.text_since(start).len();
    let token_count = outer.parser.count_tokens_since(start);
    Ok(Statement::Prepared(PreparedAction::Keep(
        name,
        Box::new(Prepared { statement, types, text_len, token_count }),
    )))
}
