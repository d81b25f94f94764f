//! `COPY ... TO` in the syntax of DuckDB and PostgreSQL: `COPY (SELECT ...) TO 'directory' (FORMAT
//! parquet, PARTITION_BY (year))`.
//!
//! The DataFusion syntax (`STORED AS`, `PARTITIONED BY`, `OPTIONS ('key' 'value')`) is accepted
//! too. `COPY ... FROM` is parsed here and lowered in [`super::copy_from`]. `COPY INTO`
//! is a `COPY ... TO` with the option [`INTO`].

use std::path::is_separator;

use datafusion::error::DataFusionError;
use datafusion::sql::parser::{CopyToSource, CopyToStatement, Statement};
use datafusion::sql::sqlparser::ast::helpers::stmt_create_table::CreateTableBuilder;
use datafusion::sql::sqlparser::ast::{
    ColumnDef, CreateTable, Expr, Ident, ObjectName, ObjectNamePart, Query, SelectItem,
    Statement as SqlStatement, Value,
};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::{IsOptional, Parser, ParserError};
use datafusion::sql::sqlparser::tokenizer::Token;

use crate::common::error::{Error, ErrorCode};
use crate::formats::InputFormat;
use crate::formats::compression::Compression;
use crate::sql::ast::build;
use crate::sql::binder::tables::takes_locations;
use crate::sql::parser::grammar::parse_query;
use crate::sql::parser::normalize;

/// The option that marks COPY INTO. It is `true` if the target is a location. Otherwise it occurs
/// once for each part of the name of the target.
pub(crate) const INTO: &str = "copy into";

/// Reads what follows the word COPY.
///
/// # Errors
/// When it is neither a COPY ... TO nor a COPY ... FROM.
pub(crate) fn parse(parser: &mut Parser<'_>) -> Result<Statement, DataFusionError> {
    if parser.consume_token(&Token::LParen) {
        let query = parse_query(parser)?;
        parser.expect_token(&Token::RParen)?;
        return parse_to(parser, CopyToSource::Query(query)).map(Statement::CopyTo);
    }
    // A table may be named `into`.
    let is_direction = |word: Keyword| matches!(word, Keyword::TO | Keyword::FROM);
    let starts_load = match parser.peek_nth_token(1).token {
        Token::Word(word) => !is_direction(word.keyword),
        other => other != Token::LParen && other != Token::Period,
    };
    if starts_load && parser.parse_keyword(Keyword::INTO) {
        return Ok(Statement::CopyTo(parse_into(parser)?));
    }
    let table = parser.parse_object_name(true)?;
    let columns = parser.parse_parenthesized_column_list(IsOptional::Optional, false)?;
    if parser.parse_keyword(Keyword::FROM) {
        return parse_from(parser, table, columns);
    }
    let source = if columns.is_empty() {
        CopyToSource::Relation(table)
    } else {
        let items = columns.into_iter().map(Expr::Identifier).map(SelectItem::UnnamedExpr);
        CopyToSource::Query(Box::new(build::select_from(items, build::table(table, None, None))))
    };
    parse_to(parser, source).map(Statement::CopyTo)
}

/// `target FROM source [WITH] (options)`
fn parse_into(parser: &mut Parser<'_>) -> Result<CopyToStatement, ParserError> {
    let (target, markers) = match parser.peek_token().token {
        Token::Word(_) => {
            let name = parser.parse_object_name(false)?;
            let parts = name.0.iter().filter_map(ObjectNamePart::as_ident);
            let parts = parts.map(|part| Value::SingleQuotedString(part.value.clone()));
            (name.to_string(), parts.collect())
        }
        _ => (parser.parse_literal_string()?, vec![Value::Boolean(true)]),
    };
    parser.expect_keyword(Keyword::FROM)?;
    let mut copy = CopyToStatement {
        source: CopyToSource::Query(parse_loaded_query(parser)?),
        target,
        partitioned_by: Vec::new(),
        stored_as: None,
        options: markers.into_iter().map(|value| (INTO.to_string(), value)).collect(),
    };
    if parser.parse_keyword(Keyword::WITH) || parser.peek_token().token == Token::LParen {
        options(parser, &mut copy.options, &mut copy.partitioned_by)?;
    }
    Ok(copy)
}

/// A query in parentheses, a call such as `read_csv(..)`, a location or a view.
fn parse_loaded_query(parser: &mut Parser<'_>) -> Result<Box<Query>, ParserError> {
    if parser.consume_token(&Token::LParen) {
        let query = parse_query(parser)?;
        parser.expect_token(&Token::RParen)?;
        return Ok(query);
    }
    let name = parser.parse_object_name(true)?;
    // After any other name, a parenthesis starts the options.
    let is_call =
        takes_locations(&name.to_string().to_lowercase()) && parser.consume_token(&Token::LParen);
    let args = is_call.then(|| parser.parse_optional_args()).transpose()?;
    Ok(Box::new(build::select_all(build::table(name, args, None))))
}

/// Whether the statement is a COPY INTO.
pub(crate) fn is_load(copy: &CopyToStatement) -> bool {
    copy.options.iter().any(|(name, _)| name == INTO)
}

/// The target of a COPY INTO, unless it is a location.
pub(crate) fn loaded_table(copy: &CopyToStatement) -> Option<ObjectName> {
    let markers = copy.options.iter().filter(|(name, _)| name == INTO);
    let parts: Vec<Ident> =
        markers.filter_map(|(_, part)| build::text_of(part)).map(Ident::new).collect();
    (!parts.is_empty()).then(|| parts.into())
}

/// `'file' [WITH] (options)`
fn parse_from(
    parser: &mut Parser<'_>,
    table: ObjectName,
    columns: Vec<Ident>,
) -> Result<Statement, DataFusionError> {
    let location = word(parser)?;
    let _ = parser.parse_keyword(Keyword::WITH);
    let (mut given, mut partitioned_by) = (Vec::new(), Vec::new());
    if parser.peek_token().token == Token::LParen {
        options(parser, &mut given, &mut partitioned_by)?;
    }
    if !partitioned_by.is_empty() {
        return Err(Error::sql("PARTITION_BY applies only to COPY ... TO").into());
    }
    bare_options(parser, &mut given)?;
    Ok(build::statement(super::copy_from::as_insert(table, columns, location, given)?))
}

/// The older options of PostgreSQL, without parentheses: `DELIMITER ';' CSV HEADER`.
fn bare_options(
    parser: &mut Parser<'_>,
    given: &mut Vec<(String, Value)>,
) -> Result<(), ParserError> {
    use Keyword::{AS, CSV, DELIMITER, ESCAPE, HEADER, NULL, QUOTE};
    let words = [CSV, DELIMITER, ESCAPE, HEADER, NULL, QUOTE];
    while let Some(keyword) = parser.parse_one_of_keywords(&words) {
        given.push(match keyword {
            CSV => ("format".into(), Value::SingleQuotedString("csv".into())),
            HEADER => ("header".into(), Value::Boolean(true)),
            _ => {
                let _ = parser.parse_keyword(AS);
                (format!("{keyword:?}").to_lowercase(), Value::SingleQuotedString(word(parser)?))
            }
        });
    }
    Ok(())
}

fn parse_to(
    parser: &mut Parser<'_>,
    source: CopyToSource,
) -> Result<CopyToStatement, DataFusionError> {
    let mut copy = CopyToStatement {
        source,
        target: String::new(),
        partitioned_by: Vec::new(),
        stored_as: None,
        options: Vec::new(),
    };
    let words =
        [Keyword::TO, Keyword::STORED, Keyword::PARTITIONED, Keyword::OPTIONS, Keyword::WITH];
    let mut has_target = false;
    loop {
        if parser.peek_token().token == Token::LParen && has_target {
            options(parser, &mut copy.options, &mut copy.partitioned_by)?;
            continue;
        }
        match parser.parse_one_of_keywords(&words) {
            Some(Keyword::TO) => {
                copy.target = match parser.parse_keyword(Keyword::STDOUT) {
                    true => "/dev/stdout".to_string(),
                    false => parser.parse_literal_string()?,
                };
                has_target = true;
            }
            Some(Keyword::STORED) => {
                parser.expect_keyword(Keyword::AS)?;
                copy.stored_as = Some(word(parser)?);
            }
            Some(Keyword::PARTITIONED) => {
                parser.expect_keyword(Keyword::BY)?;
                copy.partitioned_by = list(parser)?;
            }
            // The parenthesis follows.
            Some(_) if has_target && parser.peek_token().token == Token::LParen => {}
            Some(_) | None if has_target => {
                bare_options(parser, &mut copy.options)?;
                return Ok(copy);
            }
            _ => return Ok(parser.expected("TO 'path'", parser.peek_token())?),
        }
    }
}

/// `CREATE TABLE 'file.parquet' AS SELECT ...` or `CREATE TABLE 'directory/' (columns)`, which is a
/// COPY, and whether it may replace a file.
///
/// # Errors
/// When the statement says more than a COPY can.
pub(crate) fn from_create_table(statement: &Statement) -> Result<Option<(Statement, bool)>, Error> {
    let Statement::Statement(statement) = statement else { return Ok(None) };
    let SqlStatement::CreateTable(table) = statement.as_ref() else { return Ok(None) };
    let [ObjectNamePart::Identifier(name)] = &table.name.0[..] else { return Ok(None) };
    if name.quote_style != Some('\'') {
        return Ok(None);
    }
    let bare = CreateTableBuilder::new(table.name.clone()).or_replace(table.or_replace);
    let bare = bare.build().to_string();
    let query = match &table.query {
        Some(query) if (CreateTable { query: None, ..table.clone() }).to_string() == bare => {
            query.clone()
        }
        Some(_) => {
            return Err(Error::sql(
                "CREATE TABLE for a file does not accept a column list, IF NOT EXISTS or other clauses",
            )
            .with_code(ErrorCode::FeatureNotSupported)
            .hint("to name the columns: CREATE TABLE 'file.parquet' AS SELECT a AS x, ...")
            .hint("to set options: COPY (SELECT ...) TO 'directory' (PARTITION_BY (day))"));
        }
        // As in SQLite, a name may be in single quotes.
        None if !looks_like_location(&name.value) => return Ok(None),
        None => {
            let has_only_columns = !table.columns.is_empty()
                && table.columns.iter().all(|column| column.options.is_empty())
                && (CreateTable { columns: Vec::new(), ..table.clone() }).to_string() == bare;
            if !name.value.ends_with(is_separator) || !has_only_columns {
                return Err(empty_location_error(&name.value));
            }
            Box::new(select_no_rows(&table.columns))
        }
    };
    let copy = CopyToStatement {
        source: CopyToSource::Query(query),
        target: name.value.clone(),
        partitioned_by: Vec::new(),
        stored_as: None,
        options: Vec::new(),
    };
    Ok(Some((Statement::CopyTo(copy), table.or_replace)))
}

fn looks_like_location(name: &str) -> bool {
    let lower = name.to_lowercase();
    let extension = Compression::strip_extension(&lower).rsplit_once('.');
    name.contains(is_separator)
        || extension.is_some_and(|(_, extension)| InputFormat::is_known_extension(extension))
}

fn select_no_rows(columns: &[ColumnDef]) -> Query {
    let item = |column: &ColumnDef| {
        let null = build::cast(build::null(), column.data_type.clone());
        build::item(null, build::name(&column.name.value))
    };
    let mut select = build::select(columns.iter().map(item), []);
    select.selection = Some(build::boolean(false));
    build::select_query(select)
}

fn empty_location_error(location: &str) -> Error {
    Error::sql(format!(
        "cannot create '{location}' without a query: that needs a directory that ends with /, and only column names and types"
    ))
    .with_code(ErrorCode::FeatureNotSupported)
    .hint("to create an empty directory for INSERT: CREATE TABLE 'directory/' (a INTEGER, b VARCHAR)")
    .hint("to create a directory if it is missing: COPY (SELECT ...) TO 'directory/' (APPEND)")
    .hint(format!("to create a table of this name, use double quotes: {}", build::name(location)))
}

/// The query whose rows are copied.
///
/// # Errors
/// Never.
pub(crate) fn query_of(copy: &CopyToStatement) -> Result<Statement, Error> {
    Ok(match &copy.source {
        CopyToSource::Query(query) => build::statement(query.clone()),
        CopyToSource::Relation(name) => {
            normalize(build::statement(build::select_all(build::table(name.clone(), None, None))))
        }
    })
}

/// `(name, name value, name (a, b), ...)`.
fn options(
    parser: &mut Parser<'_>,
    given: &mut Vec<(String, Value)>,
    partitioned_by: &mut Vec<String>,
) -> Result<(), ParserError> {
    parser.expect_token(&Token::LParen)?;
    while !parser.consume_token(&Token::RParen) {
        let mut name = word(parser)?.to_lowercase();
        if name == "replace" && parser.parse_keyword(Keyword::PARTITIONS) {
            name = "replace_partitions".into();
        }
        while parser.consume_token(&Token::Period) {
            name = format!("{name}.{}", word(parser)?.to_lowercase());
        }
        let _ = parser.consume_token(&Token::Eq) || parser.consume_token(&Token::RArrow);
        let is_partitions = matches!(name.as_str(), "partition_by" | "partitioned_by");
        match parser.peek_token().token {
            Token::Comma | Token::RParen => given.push((name, Value::Boolean(true))),
            Token::LParen if is_partitions => *partitioned_by = list(parser)?,
            Token::LParen => {
                let text = list(parser)?.join(",");
                given.push((name, Value::SingleQuotedString(text)));
            }
            _ if is_partitions => *partitioned_by = vec![word(parser)?],
            Token::Number(..) => {
                let digits = parser.parse_number_value()?.to_string().replace('_', "");
                given.push((name, Value::Number(digits, false)));
            }
            Token::Minus => {
                parser.next_token();
                let number = format!("-{}", parser.parse_number_value()?);
                given.push((name, Value::Number(number, false)));
            }
            _ => given.push((name, Value::SingleQuotedString(word(parser)?))),
        }
        if !parser.consume_token(&Token::Comma) && parser.peek_token().token != Token::RParen {
            return parser.expected(", or )", parser.peek_token());
        }
    }
    Ok(())
}

fn list(parser: &mut Parser<'_>) -> Result<Vec<String>, ParserError> {
    parser.expect_token(&Token::LParen)?;
    let words = parser.parse_comma_separated(word)?;
    parser.expect_token(&Token::RParen)?;
    Ok(words)
}

/// A word, quoted or not, or a text.
fn word(parser: &mut Parser<'_>) -> Result<String, ParserError> {
    let found = parser.next_token();
    match found.token {
        Token::Word(word) => Ok(word.value),
        Token::SingleQuotedString(text)
        | Token::DoubleQuotedString(text)
        | Token::EscapedStringLiteral(text) => Ok(text),
        _ => parser.expected("a name or a string", found),
    }
}
