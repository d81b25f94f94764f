//! ATTACH and DETACH. No error quotes the value of an option, which may be a secret.

use datafusion::sql::sqlparser::keywords::Keyword::{AS, DATABASE, EXISTS, IF, NOT};
use datafusion::sql::sqlparser::parser::Parser;
use datafusion::sql::sqlparser::tokenizer::Token;
use swath_common::error::{Error, ErrorCode};

use super::{Checked, position, refuse};
use crate::parser::cursor::Cursor;
use crate::parser::location_parameters::marked;
use crate::statement::Statement;
use crate::statement::attach::{Attach, Attachment, DatabaseKind, SecretOptions};

const USAGE: &str = "ATTACH 'postgresql://user@host/database' AS name, ATTACH 'file.sqlite' AS name, \
    or ATTACH 'warehouse' AS name (TYPE iceberg, ENDPOINT 'https://host/path')";

/// `ATTACH [DATABASE] [IF NOT EXISTS] 'target' [AS name] [(option [value], ...)]`
pub(super) fn parse_attach(parser: &mut Parser<'_>) -> Checked<Statement> {
    let start = position(parser);
    parser.advance_token();
    let _ = parser.parse_keyword(DATABASE);
    let if_not_exists = parser.parse_keywords(&[IF, NOT, EXISTS]);
    let target = match parser.ahead(0) {
        Token::Placeholder(_) => parse_value(parser).unwrap_or_default(),
        _ => parser.parse_literal_string()?,
    };
    let name = parser.after(&[AS], Parser::parse_identifier)?.map(|name| name.value);
    let mut options =
        if parser.consume_token(&Token::LParen) { parse_options(parser, USAGE)? } else { vec![] };
    let mut take = |name: &str| {
        let taken = options.extract_if(.., |(key, _)| key == name).last();
        taken.map(|(_, value)| value.to_lowercase())
    };
    if target.starts_with(":memory:") {
        let error = Error::unsupported("ATTACH of a database in memory");
        return refuse(error.hint("to group tables under a name, use CREATE SCHEMA name"), start);
    }
    let (prefix, target) = split_prefix(&target);
    let kind = match take("type").as_deref().or(prefix) {
        Some("iceberg") => DatabaseKind::Iceberg,
        Some("postgres" | "postgresql" | "postgres_scanner") => DatabaseKind::Postgres,
        Some("sqlite" | "sqlite3" | "sqlite_scanner") | None => DatabaseKind::Sqlite,
        Some(_) => {
            let error = Error::unsupported("ATTACH of this type of database");
            return refuse(error.hint(format!("use {USAGE}")), start);
        }
    };
    if take("read_only").is_some_and(|value| value != "true") || take("read_write").is_some() {
        return refuse(Error::unsupported("writing to an attached database"), start);
    }
    let target = target.to_string();
    let options = SecretOptions(options);
    let attach = Attach { kind, target, name, options, if_not_exists };
    Ok(Statement::Attachment(Attachment::Attach(attach)))
}

/// The type that a target names, as in `sqlite:app.db`, and the rest. A URL stays whole.
fn split_prefix(target: &str) -> (Option<&str>, &str) {
    match target.split_once(':') {
        Some((kind @ ("postgres" | "postgresql"), rest)) if rest.starts_with("//") => {
            (Some(kind), target)
        }
        Some((kind @ ("postgres" | "sqlite" | "mysql" | "md" | "ducklake"), rest)) => {
            (Some(kind), rest)
        }
        _ if has_connection_parameters(target) => (Some("postgres"), target),
        _ => (None, target),
    }
}

/// Whether a target is such as `host=db dbname=shop`. A path may start with `host=db/` too.
fn has_connection_parameters(target: &str) -> bool {
    let mut names =
        target.split('=').rev().skip(1).filter_map(|part| part.split_whitespace().last());
    names.any(|name| matches!(name, "dbname" | "password"))
}

/// A syntax error that does not quote the token.
pub(super) fn expected<T>(what: &str, usage: &str, parser: &Parser<'_>) -> Checked<T> {
    let error = Error::sql(format!("expected {what}")).with_code(ErrorCode::SyntaxError);
    refuse(error.hint(format!("use {usage}")), position(parser))
}

/// A string, a word, a number or a parameter, if one follows.
pub(super) fn parse_value(parser: &mut Parser<'_>) -> Option<String> {
    let value = match parser.ahead(0) {
        Token::SingleQuotedString(text) | Token::Number(text, _) => text.clone(),
        Token::Word(word) if word.quote_style.is_none() => word.value.clone(),
        Token::Placeholder(name) => marked(name),
        _ => return None,
    };
    parser.advance_token();
    Some(value)
}

/// The options up to the closing parenthesis. One without a value is true.
pub(super) fn parse_options(
    parser: &mut Parser<'_>,
    usage: &str,
) -> Checked<Vec<(String, String)>> {
    let mut options = Vec::new();
    loop {
        let Token::Word(name) = parser.ahead(0).clone() else {
            return expected("the name of an option", usage, parser);
        };
        parser.advance_token();
        let value = match parse_value(parser) {
            Some(value) => value,
            None if matches!(parser.ahead(0), Token::Comma | Token::RParen) => "true".into(),
            None => return expected("a value in single quotes", usage, parser),
        };
        options.push((name.value.to_lowercase(), value));
        if parser.consume_token(&Token::RParen) {
            return Ok(options);
        }
        if !parser.consume_token(&Token::Comma) {
            return expected(", or )", usage, parser);
        }
    }
}

/// `DETACH [DATABASE] [IF EXISTS] name`
pub(super) fn parse_detach(parser: &mut Parser<'_>) -> Checked<Statement> {
    parser.advance_token();
    let _ = parser.parse_keyword(DATABASE);
    let if_exists = parser.parse_keywords(&[IF, EXISTS]);
    let name = parser.parse_identifier()?.value;
    Ok(Statement::Attachment(Attachment::Detach { name, if_exists }))
}
