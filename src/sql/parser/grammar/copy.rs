//! COPY in the syntax of DuckDB and PostgreSQL: `COPY (SELECT ...) TO 'directory' (FORMAT parquet,
//! PARTITION_BY (year))`. DataFusion's `STORED AS`, `PARTITIONED BY` and `OPTIONS ('key' 'value')`
//! are accepted too.

use std::collections::HashSet;

use datafusion::sql::sqlparser::ast::{Expr, Ident, ObjectName, Query, SetOperator, SetQuantifier};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::{IsOptional, Parser};
use datafusion::sql::sqlparser::tokenizer::Token;
use swath_common::error::Error;

use super::query::parse_query;
use super::{Checked, position, refuse};
use crate::ast::build;
use crate::binder::identifiers::name_parts;
use crate::locations::copy_from;
use crate::locations::import::ExportedCopy;
use crate::locations::sources::takes_locations;
use crate::parser::cursor::{Cursor, Parse};
use crate::statement::Statement;
use crate::statement::copy::{
    CopyInto, CopyTo, CopyValue, ExportDatabase, KV_METADATA, SHEET_PER_COLUMN, WrittenOptions,
};

pub(super) fn parse_copy(parser: &mut Parser<'_>) -> Checked<Statement> {
    parser.advance_token();
    if *parser.ahead(0) == Token::LParen {
        let query = parser.in_parens(parse_query)?;
        return match parser.is_ahead(0, Keyword::AS) {
            true => parse_sheets(parser, *query, None),
            false => Ok(parse_to(parser, query)?),
        };
    }
    // A table may be named `into`.
    let starts_load = match parser.ahead(1) {
        Token::Word(word) => !matches!(word.keyword, Keyword::TO | Keyword::FROM),
        other => *other != Token::LParen && *other != Token::Period,
    };
    if starts_load && parser.parse_keyword(Keyword::INTO) {
        return Ok(parse_into(parser)?);
    }
    let table = parser.parse_object_name(true)?;
    if parser.is_ahead(0, Keyword::AS) || *parser.ahead(0) == Token::Comma {
        return parse_sheets(parser, build::select_table(table.clone()), name_parts(&table).pop());
    }
    let columns = parser.parse_parenthesized_column_list(IsOptional::Optional, false)?;
    if parser.parse_keyword(Keyword::FROM) {
        return parse_from(parser, table, columns);
    }
    let table = build::table(table, None, None);
    let query = match columns.is_empty() {
        true => build::select_all(table),
        false => build::select_columns(columns.into_iter().map(Expr::Identifier), table),
    };
    Ok(parse_to(parser, Box::new(query))?)
}

/// `{table | (query)} [AS sheet], ... TO 'book.xlsx'`, after the first table. The queries become one:
/// `SELECT r AS a FROM (first) r UNION ALL BY NAME SELECT r AS b FROM (second) r`.
fn parse_sheets(
    parser: &mut Parser<'_>,
    mut query: Query,
    mut table: Option<Ident>,
) -> Checked<Statement> {
    let (row, mut names, mut sheets) = (Ident::new("__swath_row"), HashSet::new(), Vec::new());
    loop {
        let start = position(parser);
        let name = match (parser.parse_keyword(Keyword::AS), table) {
            (true, _) => parse_word(parser)?,
            (false, Some(table)) => table.value,
            (false, None) => parser.fail("AS and the name of a sheet")?,
        };
        if !names.insert(name.to_lowercase()) {
            return refuse(
                Error::sql(format!("two sheets are named `{name}`")).hint("rename one with AS"),
                start,
            );
        }
        let item = build::item(Expr::Identifier(row.clone()), build::name(name));
        sheets.push(
            *build::select_from([item], build::derived(query, Some(build::alias(row.clone()))))
                .body,
        );
        if !parser.consume_token(&Token::Comma) {
            break;
        }
        (query, table) = match parser.ahead(0) {
            Token::LParen => (*parser.in_parens(parse_query)?, None),
            _ => {
                let name = parser.parse_object_name(true)?;
                (build::select_table(name.clone()), name_parts(&name).pop())
            }
        };
    }
    let first = sheets.remove(0);
    let union =
        |all, next| build::set_operation(all, SetOperator::Union, SetQuantifier::AllByName, next);
    let mut copy = parse_to(parser, Box::new(build::query(sheets.into_iter().fold(first, union))))?;
    if let Statement::CopyTo(copy) = &mut copy {
        copy.options.values.push((SHEET_PER_COLUMN.into(), CopyValue::Omitted));
    }
    Ok(copy)
}

/// `target FROM source [WITH] (options)`
fn parse_into(parser: &mut Parser<'_>) -> Parse<Statement> {
    let table = match parser.ahead(0) {
        Token::Word(_) => parser.parse_object_name(false)?,
        _ => Ident::with_quote('\'', parser.parse_literal_string()?).into(),
    };
    parser.expect_keyword(Keyword::FROM)?;
    let (query, mut options) = (parse_loaded_query(parser)?, WrittenOptions::default());
    if parser.parse_keyword(Keyword::WITH) || *parser.ahead(0) == Token::LParen {
        parse_options(parser, &mut options)?;
    }
    Ok(Statement::CopyInto(Box::new(CopyInto { table, query, options })))
}

/// A query in parentheses, a call such as `read_csv(..)`, a location or a view.
fn parse_loaded_query(parser: &mut Parser<'_>) -> Parse<Box<Query>> {
    if *parser.ahead(0) == Token::LParen {
        return parser.in_parens(parse_query);
    }
    let name = parser.parse_object_name(true)?;
    // After any other name, a parenthesis starts the options.
    let is_call =
        takes_locations(&name.to_string().to_lowercase()) && parser.consume_token(&Token::LParen);
    let args = is_call.then(|| parser.parse_optional_args()).transpose()?;
    Ok(Box::new(build::select_all(build::table(name, args, None))))
}

/// `'file' [WITH] (options)`
fn parse_from(
    parser: &mut Parser<'_>,
    table: ObjectName,
    columns: Vec<Ident>,
) -> Checked<Statement> {
    let (location, mut options) = (parse_word(parser)?, WrittenOptions::default());
    let _ = parser.parse_keyword(Keyword::WITH);
    let start = position(parser);
    if *parser.ahead(0) == Token::LParen {
        parse_options(parser, &mut options)?;
    }
    if !options.partition_by.is_empty() {
        return refuse(Error::sql("PARTITION_BY applies only to COPY ... TO"), start);
    }
    parse_bare_options(parser, &mut options)?;
    Ok(Statement::Change(Box::new(copy_from::as_insert(table, columns, location, options.values)?)))
}

/// `COPY table [(columns)] FROM 'file' (options)`, as DuckDB's EXPORT DATABASE writes it.
pub(crate) fn parse_exported_copy(parser: &mut Parser<'_>) -> Parse<ExportedCopy> {
    parser.expect_keyword(Keyword::COPY)?;
    let table = parser.parse_object_name(true)?;
    let columns = parser.parse_parenthesized_column_list(IsOptional::Optional, false)?;
    parser.expect_keyword(Keyword::FROM)?;
    let location = parse_word(parser)?;
    let mut options = WrittenOptions::default();
    parse_options(parser, &mut options)?;
    if !parser.is_at_end() {
        return parser.fail("end of statement");
    }
    Ok(ExportedCopy { table, columns, location, options: options.values })
}

/// `DATABASE [name TO] 'directory' [[WITH] (options)]`, after EXPORT.
pub(super) fn parse_export(parser: &mut Parser<'_>) -> Parse<Statement> {
    parser.expect_keyword_is(Keyword::DATABASE)?;
    let mut database = None;
    if parser.is_ahead(1, Keyword::TO) {
        database = Some(parse_word(parser)?);
    }
    let _ = parser.parse_keyword(Keyword::TO);
    if !matches!(parser.ahead(0), Token::SingleQuotedString(_) | Token::EscapedStringLiteral(_)) {
        return parser.fail("'directory', or the name of a database and TO 'directory'");
    }
    let target = parse_word(parser)?;
    let mut options = WrittenOptions::default();
    if parser.parse_keyword(Keyword::WITH) || *parser.ahead(0) == Token::LParen {
        parse_options(parser, &mut options)?;
    }
    Ok(Statement::ExportDatabase(Box::new(ExportDatabase { database, target, options })))
}

/// The older options of PostgreSQL, without parentheses: `DELIMITER ';' CSV HEADER`.
fn parse_bare_options(parser: &mut Parser<'_>, options: &mut WrittenOptions) -> Parse<()> {
    use Keyword::{AS, CSV, DELIMITER, ESCAPE, HEADER, NULL, QUOTE};
    let words = [CSV, DELIMITER, ESCAPE, HEADER, NULL, QUOTE];
    while let Some(keyword) = parser.parse_one_of_keywords(&words) {
        options.values.push(match keyword {
            CSV => ("format".into(), CopyValue::Text("csv".into())),
            HEADER => ("header".into(), CopyValue::Omitted),
            _ => {
                let _ = parser.parse_keyword(AS);
                (format!("{keyword:?}").to_lowercase(), CopyValue::Text(parse_word(parser)?))
            }
        });
    }
    Ok(())
}

fn parse_to(parser: &mut Parser<'_>, query: Box<Query>) -> Parse<Statement> {
    use Keyword::{AS, BY, OPTIONS, PARTITIONED, STDOUT, STORED, TO, WITH};
    let (mut target, mut options) = (None, WrittenOptions::default());
    loop {
        if *parser.ahead(0) == Token::LParen && target.is_some() {
            parse_options(parser, &mut options)?;
            continue;
        }
        match parser.parse_one_of_keywords(&[TO, STORED, PARTITIONED, OPTIONS, WITH]) {
            Some(TO) if parser.parse_keyword(STDOUT) => target = Some("/dev/stdout".to_string()),
            Some(TO) => target = Some(parser.parse_literal_string()?),
            Some(STORED) => {
                parser.expect_keyword(AS)?;
                // The option FORMAT takes precedence.
                options.values.insert(0, ("format".into(), CopyValue::Text(parse_word(parser)?)));
            }
            Some(PARTITIONED) => {
                parser.expect_keyword(BY)?;
                options.partition_by = parse_list(parser)?;
            }
            Some(_) if target.is_some() && *parser.ahead(0) == Token::LParen => {}
            _ => break,
        }
    }
    let Some(target) = target else { return parser.fail("TO 'path'") };
    parse_bare_options(parser, &mut options)?;
    Ok(Statement::CopyTo(Box::new(CopyTo { query, target, options })))
}

/// `(name, name value, name (a, b), ...)`
fn parse_options(parser: &mut Parser<'_>, options: &mut WrittenOptions) -> Parse<()> {
    parser.expect_token(&Token::LParen)?;
    while !parser.consume_token(&Token::RParen) {
        let mut name = parse_word(parser)?.to_lowercase();
        if name == "replace" && parser.parse_keyword(Keyword::PARTITIONS) {
            name = "replace_partitions".into();
        }
        while parser.consume_token(&Token::Period) {
            name = format!("{name}.{}", parse_word(parser)?.to_lowercase());
        }
        let _ = parser.consume_token(&Token::Eq) || parser.consume_token(&Token::RArrow);
        let is_partitions = matches!(name.as_str(), "partition_by" | "partitioned_by");
        let values = &mut options.values;
        match parser.ahead(0) {
            Token::Comma | Token::RParen => values.push((name, CopyValue::Omitted)),
            Token::LParen if is_partitions => options.partition_by = parse_list(parser)?,
            Token::LParen => values.push((name, CopyValue::Text(parse_list(parser)?.join(",")))),
            _ if is_partitions => options.partition_by = vec![parse_word(parser)?],
            Token::LBrace if name == KV_METADATA => values.extend(parse_key_values(parser)?),
            Token::Mul => values.push((name, CopyValue::Text(parser.next_token().to_string()))),
            Token::Number(..) | Token::Minus => {
                let sign = if parser.consume_token(&Token::Minus) { "-" } else { "" };
                let digits = parser.parse_number_value()?.to_string().replace('_', "");
                values.push((name, CopyValue::Number(format!("{sign}{digits}"))));
            }
            _ => values.push((name, CopyValue::Text(parse_word(parser)?))),
        }
        if !parser.consume_token(&Token::Comma) && *parser.ahead(0) != Token::RParen {
            return parser.fail(", or )");
        }
    }
    Ok(())
}

pub(super) fn parse_list(parser: &mut Parser<'_>) -> Parse<Vec<String>> {
    parser.in_parens(|parser| parser.parse_comma_separated(parse_word))
}

/// `{key: 'value', ...}`, as an option `kv_metadata.key` for each pair.
fn parse_key_values(parser: &mut Parser<'_>) -> Parse<Vec<(String, CopyValue)>> {
    parser.advance_token();
    let pairs = parser.parse_comma_separated(|parser| {
        let key = parse_word(parser)?;
        parser.expect_token(&Token::Colon)?;
        let value = match parser.ahead(0) {
            Token::Number(..) => CopyValue::Number(parser.parse_number_value()?.to_string()),
            _ => CopyValue::Text(parse_word(parser)?),
        };
        Ok((format!("{KV_METADATA}.{key}"), value))
    })?;
    parser.expect_token(&Token::RBrace)?;
    Ok(pairs)
}

/// A word, quoted or not, or a string.
fn parse_word(parser: &mut Parser<'_>) -> Parse<String> {
    let found = parser.next_token();
    match found.token {
        Token::Word(word) => Ok(word.value),
        Token::SingleQuotedString(text)
        | Token::DoubleQuotedString(text)
        | Token::EscapedStringLiteral(text) => Ok(text),
        _ => parser.expected("a name or a string", found),
    }
}
