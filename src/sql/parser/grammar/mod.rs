//! The grammar: recursive descent for every construct that contains a query, a table, a type or a
//! window. sqlparser parses the operators between them, and calls back through the dialect.
//!
//! The result is sqlparser's syntax tree. A shorthand gives the nodes of its long form, and syntax
//! without a node gives a [marker](super::markers). Lookahead decides between alternatives, so
//! a syntax error is reported where it is.

mod call;
mod create;
mod create_table;
mod create_view;
mod dml;
mod expr;
mod from;
mod inspect;
mod join;
mod merge;
mod pipe;
mod pivot;
mod query;
mod sample;
mod select;
mod types;
mod window;

use std::cell::Cell;

use datafusion::sql::sqlparser::ast::{SetExpr, Statement};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::{Parser, ParserError};
use datafusion::sql::sqlparser::tokenizer::Token;

use super::cursor::{Cursor, Parse, is_word};
use crate::sql::ast::build;
use crate::sql::complexity_limits::DEPTH_MAX;
use crate::sql::statement::no_effect::CHECKPOINT;
pub(crate) use create_table::parse_columns;
pub(crate) use expr::omitted_bound;
pub(super) use expr::{parse_infix, parse_prefix};
pub(super) use query::is_query_in_parens;
pub(crate) use query::{parse_query, parse_query_or_tables};
pub(crate) use select::parse_items;
pub(crate) use types::parse_type;

/// Parses a statement, or consumes nothing if it is one that sqlparser parses.
pub(super) fn parse_statement(parser: &mut Parser<'_>) -> Parse<Option<Statement>> {
    let keyword = match parser.ahead(0) {
        Token::Word(word) => word.keyword,
        _ => Keyword::NoKeyword,
    };
    let statement = match keyword {
        Keyword::ALTER => create_table::parse_alter_table(parser)?,
        Keyword::CREATE => create::parse_create(parser)?,
        Keyword::DROP => create::parse_drop_macro(parser)?,
        Keyword::DELETE | Keyword::INSERT | Keyword::MERGE | Keyword::REPLACE | Keyword::UPDATE => {
            parse_change(parser)?.map(|(statement, _)| statement)
        }
        Keyword::FORCE if parser.is_ahead(1, Keyword::INSTALL) => {
            parser.expect_keywords(&[Keyword::FORCE, Keyword::INSTALL])?;
            Some(parser.parse_install()?)
        }
        _ if is_word(parser.ahead(usize::from(keyword == Keyword::FORCE)), CHECKPOINT) => {
            let _ = parser.parse_keyword(Keyword::FORCE);
            parser.advance_token();
            Some(Statement::Call(build::function(CHECKPOINT, [])))
        }
        Keyword::DESC | Keyword::DESCRIBE => Some(inspect::parse_describe(parser)?),
        Keyword::PRAGMA | Keyword::RESET | Keyword::SET | Keyword::SHOW => {
            inspect::parse_alias_statement(parser)?
        }
        // Its statement is parsed through the dialect, so only the depth is of concern.
        Keyword::PREPARE => Some(nest(|| {
            parser.advance_token();
            parser.parse_prepare()
        })?),
        _ if *parser.ahead(0) == Token::LParen || query::starts_query(parser.remaining()) => {
            Some(Statement::Query(parse_query(parser)?))
        }
        _ => None,
    };
    Ok(statement)
}

/// Makes a statement the body of a query, as it is after WITH.
type AsBody = fn(Statement) -> SetExpr;

fn parse_change(parser: &mut Parser<'_>) -> Parse<Option<(Statement, AsBody)>> {
    let Token::Word(word) = parser.ahead(0) else { return Ok(None) };
    Ok(Some(match word.keyword {
        Keyword::DELETE => (dml::parse_delete(parser)?, SetExpr::Delete),
        Keyword::INSERT | Keyword::REPLACE => (dml::parse_insert(parser)?, SetExpr::Insert),
        Keyword::MERGE => (merge::parse_merge(parser)?, SetExpr::Merge),
        Keyword::UPDATE => (dml::parse_update(parser)?, SetExpr::Update),
        _ => return Ok(None),
    }))
}

/// Runs a production that can contain itself, with a bounded depth and enough stack.
///
/// sqlparser counts only its own recursion, and its parser has no room for other state.
fn nest<T>(production: impl FnOnce() -> Parse<T>) -> Parse<T> {
    thread_local!(static DEPTH: Cell<usize> = const { Cell::new(0) });
    struct Restore(usize);
    impl Drop for Restore {
        fn drop(&mut self) {
            DEPTH.set(self.0);
        }
    }
    let outer = Restore(DEPTH.replace(DEPTH.get() + 1));
    if outer.0 >= DEPTH_MAX {
        return Err(ParserError::RecursionLimitExceeded);
    }
    stacker::maybe_grow(512 << 10, 4 << 20, production)
}
