//! COPY TO STDOUT and COPY FROM STDIN, in the text, CSV and binary formats of PostgreSQL.

mod format;
mod input;
mod output;
mod records;
mod spool;

use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::tokenizer::Token;

pub(super) use self::format::CopyFormat;
pub(super) use self::input::CopyIn;
pub(super) use self::output::CopyWriter;
use super::command::Command;
use super::query::Script;
use super::tokens::Tokens;
use crate::error::Result;

/// The signature, no flags and no header extension.
const BINARY_HEADER: &[u8] = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0";

/// Parses a COPY. One between files gives `None`, because the engine runs it.
pub(super) fn parse(tokens: &mut Tokens<'_>, script: &Script<'_>) -> Result<Option<Command>> {
    let is_direction = |token: &Token| matches!(token, Token::Word(word) if matches!(word.keyword, Keyword::TO | Keyword::FROM));
    tokens.advance();
    let table = tokens.until(|token| *token == Token::LParen || is_direction(token)).trim_start();
    let mut list = "*";
    if tokens.consume(&Token::LParen) {
        list = tokens.until(|token| *token == Token::RParen);
        tokens.advance();
    }
    let select = || script.query(format!("SELECT {list} FROM {table}").trim_end());
    if tokens.keywords("from stdin") {
        let columns = if list == "*" { String::new() } else { format!("({list})") };
        let insert = format!("INSERT INTO {table} {columns} SELECT * FROM public.{}", input::TABLE);
        let (target, insert) = (select()?, script.query(&insert)?);
        let format = CopyFormat::parse(tokens, true)?;
        return Ok(Some(Command::CopyIn(Box::new(CopyIn { target, insert, format }))));
    }
    if !tokens.keywords("to stdout") {
        return Ok(None);
    }
    let query = match script.session.split(list)?[..] {
        [query] if table.is_empty() => script.query(query)?,
        _ => select()?,
    };
    Ok(Some(Command::CopyOut(query, CopyFormat::parse(tokens, false)?)))
}
