//! CREATE TABLE and the definitions of columns.

use datafusion::sql::sqlparser::ast::{
    ColumnDef, ColumnOption, ColumnOptionDef, CommentDef, DataType, GeneratedAs, Ident,
    LimitClause, PipeOperator, Query, SqlOption, TableConstraint,
};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::{IsOptional, Parser};
use datafusion::sql::sqlparser::tokenizer::Token;
use swath_common::error::{Error, Result};

use super::copy::parse_list;
use super::create::{Modifiers, parse_sequence_options};
use super::query::parse_query;
use super::types::parse_type;
use super::{Checked, position, refuse};
use crate::ast::build;
use crate::parser::cursor::{Cursor, Parse, is_any_keyword};
use crate::statement::Statement;
use crate::statement::create::{
    CreateTable, DELTA_HINT, SequenceOptions, is_generated, is_identity,
};

/// What follows CREATE TABLE: `[IF NOT EXISTS] name [(definitions)] [USING delta ...]
/// [COMMENT text] [AS query [WITH [NO] DATA]]`.
pub(super) fn parse_create_table(
    parser: &mut Parser<'_>,
    modifiers: Modifiers,
) -> Checked<Statement> {
    use Keyword::{AS, DATA, EXISTS, IF, NO, NOT, WITH};
    let if_not_exists = parser.parse_keywords(&[IF, NOT, EXISTS]);
    let name = parser.parse_object_name(false)?;
    // `CREATE TABLE t (a, b) AS ..` only names the columns of its query.
    let has_names = *parser.ahead(0) == Token::LParen
        && matches!(
            (parser.ahead(1), parser.ahead(2)),
            (Token::Word(_), Token::Comma | Token::RParen)
        );
    let (mut names, mut definitions, start) = (Vec::new(), Default::default(), position(parser));
    if has_names {
        names = parser.parse_parenthesized_column_list(IsOptional::Mandatory, false)?;
        if !parser.peek_keyword(AS) {
            return Ok(parser.fail("AS and a query after column names without types")?);
        }
    } else {
        definitions = parse_columns(parser)?;
    }
    let delta_keys = parse_delta_clause(parser)?;
    skip_storage_parameters(parser)?;
    let comment = parse_comment(parser)?;
    if starts_partitioning(parser) {
        let error = Error::unsupported("CREATE TABLE with PARTITION BY")
            .hint("to write partitions: COPY (SELECT ...) TO 'directory' (PARTITION_BY (day))")
            .hint(DELTA_HINT);
        return refuse(error, position(parser));
    }
    let mut query = parser.after(&[AS], parse_query)?;
    if let Some(query) = &mut query {
        if parser.parse_keywords(&[WITH, NO, DATA]) {
            limit_to_no_rows(query);
        } else {
            let _ = parser.parse_keywords(&[WITH, DATA]);
        }
    }
    if has_names {
        let alias = build::alias_with_columns(Ident::new("renamed"), names);
        query = query.map(|rows| Box::new(build::select_all(build::derived(*rows, Some(alias)))));
    }
    let (columns, constraints) = definitions;
    let table = CreateTable::new(name, modifiers.if_exists(if_not_exists), query);
    let table = CreateTable {
        is_temporary: modifiers.is_temporary,
        columns,
        constraints,
        comment,
        delta_keys,
        ..table
    };
    for mut column in table.columns.iter().cloned() {
        column.options.retain(|it| !is_identity(&it.option));
        check_column(&column).or_else(|error| refuse(error, column.name.span.start))?;
    }
    if table.query.is_some() && table.columns.iter().any(is_generated) {
        let error = Error::unsupported("a generated column in CREATE TABLE ... AS")
            .hint("create the table first, and then use INSERT");
        return refuse(error, start);
    }
    Ok(Statement::CreateTable(Box::new(table)))
}

/// `[USING delta [PARTITIONED BY (column, ...)]]`, as in Spark. Returns the partition columns.
fn parse_delta_clause(parser: &mut Parser<'_>) -> Parse<Option<Vec<String>>> {
    if !parser.parse_keyword(Keyword::USING) {
        return Ok(None);
    }
    if !matches!(parser.ahead(0), Token::Word(word) if word.value.eq_ignore_ascii_case("delta")) {
        return parser.fail("delta after USING");
    }
    parser.advance_token();
    if !starts_partitioning(parser) {
        return Ok(Some(Vec::new()));
    }
    parser.advance_token();
    parser.expect_keyword_is(Keyword::BY)?;
    parse_list(parser).map(Some)
}

fn starts_partitioning(parser: &Parser<'_>) -> bool {
    is_any_keyword(parser.ahead(0), &[Keyword::PARTITION, Keyword::PARTITIONED])
        && parser.is_ahead(1, Keyword::BY)
}

/// `[WITH (name = value, ...)]`, with those parameters of PostgreSQL that cannot affect a result.
fn skip_storage_parameters(parser: &mut Parser<'_>) -> Checked<()> {
    let start = position(parser);
    let is_harmless = |option: &SqlOption| {
        matches!(option, SqlOption::KeyValue { key, .. }
            if ["fillfactor", "autovacuum_enabled"].contains(&key.value.to_lowercase().as_str()))
    };
    if !parser.is_ahead(0, Keyword::WITH) || *parser.ahead(1) != Token::LParen {
        return Ok(());
    }
    match parser.parse_options(Keyword::WITH)?.iter().find(|option| !is_harmless(option)) {
        Some(option) => refuse(
            Error::unsupported(format!("the table option {option}"))
                .hint("remove it")
                .hint(DELTA_HINT),
            start,
        ),
        None => Ok(()),
    }
}

/// `[COMMENT [=] text]`
fn parse_comment(parser: &mut Parser<'_>) -> Checked<Option<String>> {
    let start = position(parser);
    match &parser.parse_plain_options()?[..] {
        [] => Ok(None),
        [SqlOption::Comment(CommentDef::WithEq(text) | CommentDef::WithoutEq(text))] => {
            Ok(Some(text.clone()))
        }
        [.., last] => {
            refuse(Error::unsupported(format!("the table option {last}")).hint("remove it"), start)
        }
    }
}

fn limit_to_no_rows(query: &mut Query) {
    let zero = build::number(0);
    if query.pipe_operators.is_empty() {
        query.fetch = None;
        query.limit_clause = Some(LimitClause::LimitOffset {
            limit: Some(zero),
            offset: None,
            limit_by: Vec::new(),
        });
    } else {
        query.pipe_operators.push(PipeOperator::Limit { expr: zero, offset: None });
    }
}

/// `[(column or constraint, ...)]`
pub(super) fn parse_columns(
    parser: &mut Parser<'_>,
) -> Parse<(Vec<ColumnDef>, Vec<TableConstraint>)> {
    let (mut columns, mut constraints) = (Vec::new(), Vec::new());
    if !parser.consume_token(&Token::LParen) {
        return Ok((columns, constraints));
    }
    while !parser.consume_token(&Token::RParen) {
        // sqlparser takes these words for the start of an index, as in MySQL.
        let is_name = is_any_keyword(parser.ahead(0), &[Keyword::INDEX, Keyword::KEY])
            && matches!(parser.ahead(1), Token::Word(_));
        if is_name {
            let mut column = parse_column(parser)?;
            let Ident { value, span, .. } = &column.name;
            column.name = Ident::with_quote_and_span('"', *span, value.to_lowercase());
            columns.push(column);
        } else if let Some(constraint) = parser.parse_optional_table_constraint()? {
            constraints.push(constraint);
        } else if matches!(parser.ahead(0), Token::Word(_)) {
            columns.push(parse_column(parser)?);
        } else {
            return parser.fail("column name or constraint definition");
        }
        if !parser.consume_token(&Token::Comma) && *parser.ahead(0) != Token::RParen {
            return parser.fail("',' or ')' after column definition");
        }
    }
    Ok((columns, constraints))
}

/// `name type [[CONSTRAINT name] option]...`. A generated column may lack the type.
pub(super) fn parse_column(parser: &mut Parser<'_>) -> Parse<ColumnDef> {
    let name = parser.parse_identifier()?;
    let data_type =
        if starts_generation(parser) { DataType::Unspecified } else { parse_type(parser)? };
    let mut column = ColumnDef { name, data_type, options: Vec::new() };
    loop {
        let name = parser.after(&[Keyword::CONSTRAINT], Parser::parse_identifier)?;
        let option = match starts_generation(parser) {
            true => Some(parse_generation(parser)?),
            false if parser.is_ahead(0, Keyword::GENERATED) => Some(parse_identity(parser)?),
            false => parser.parse_optional_column_option()?,
        };
        match option {
            Some(option) => column.options.push(ColumnOptionDef { name, option }),
            None if name.is_some() => return parser.fail("a constraint after its name"),
            None => return Ok(column),
        }
    }
}

fn starts_generation(parser: &Parser<'_>) -> bool {
    let is_long = parser.is_ahead(0, Keyword::GENERATED) && parser.is_ahead(1, Keyword::ALWAYS);
    let at = if is_long { 2 } else { 0 };
    parser.is_ahead(at, Keyword::AS) && *parser.ahead(at + 1) == Token::LParen
}

/// `[GENERATED ALWAYS] AS (expression) [VIRTUAL | STORED]`. The value is always stored.
fn parse_generation(parser: &mut Parser<'_>) -> Parse<ColumnOption> {
    use Keyword::{ALWAYS, AS, GENERATED, STORED, VIRTUAL};
    let _ = parser.parse_keywords(&[GENERATED, ALWAYS]);
    parser.expect_keyword_is(AS)?;
    let value = parser.in_parens(Parser::parse_expr)?;
    let _ = parser.parse_one_of_keywords(&[STORED, VIRTUAL]);
    Ok(ColumnOption::Generated {
        generated_as: GeneratedAs::Always,
        sequence_options: None,
        generation_expr: Some(value),
        generation_expr_mode: None,
        generated_keyword: true,
    })
}

/// `GENERATED {ALWAYS | BY DEFAULT} AS IDENTITY [(option...)]`
fn parse_identity(parser: &mut Parser<'_>) -> Parse<ColumnOption> {
    use Keyword::{ALWAYS, AS, BY, DEFAULT, GENERATED, IDENTITY};
    let is_always = parser.parse_keywords(&[GENERATED, ALWAYS]);
    if !is_always {
        parser.expect_keywords(&[GENERATED, BY, DEFAULT])?;
    }
    parser.expect_keywords(&[AS, IDENTITY])?;
    let options =
        (*parser.ahead(0) == Token::LParen).then(|| parser.in_parens(parse_sequence_options));
    Ok(ColumnOption::Generated {
        generated_as: if is_always { GeneratedAs::Always } else { GeneratedAs::ByDefault },
        sequence_options: options.transpose()?.map(SequenceOptions::into_nodes),
        generation_expr: None,
        generation_expr_mode: None,
        generated_keyword: true,
    })
}

/// Rejects the options of a column that would have no effect.
pub(super) fn check_column(column: &ColumnDef) -> Result<()> {
    let unsupported = |feature: &str, hint: &str| Error::unsupported(feature).hint(hint);
    let unsupported_option = |option: &ColumnOption| match option {
        ColumnOption::Default(_) if is_generated(column) => {
            Some(unsupported("DEFAULT for a generated column", "remove it"))
        }
        ColumnOption::Generated { generation_expr: Some(_), .. } => None,
        ColumnOption::Generated { .. }
        | ColumnOption::Collation(_)
        | ColumnOption::DialectSpecific(_)
        | ColumnOption::Identity(_)
        | ColumnOption::Materialized(_)
        | ColumnOption::Alias(_) => Some(unsupported(
            "this form of generated column, AUTO_INCREMENT or COLLATE",
            "to compute a column: b INTEGER GENERATED ALWAYS AS (a * 2); \
             to number rows: SERIAL in CREATE TABLE; \
             to compare strings case-insensitively: lower(a) = 'x'",
        )),
        ColumnOption::OnUpdate(_) => {
            Some(unsupported("ON UPDATE for a column", "assign the column in each UPDATE"))
        }
        ColumnOption::OnConflict(_) => Some(unsupported(
            "ON CONFLICT for a column",
            "put it in the statement: INSERT OR REPLACE, or INSERT OR IGNORE",
        )),
        ColumnOption::Ephemeral(_)
        | ColumnOption::Invisible
        | ColumnOption::Policy(_)
        | ColumnOption::Srid(_) => {
            Some(unsupported(&format!("the column option {option}"), "remove it"))
        }
        // Enforced, or refused when the table is created.
        ColumnOption::Check(_)
        | ColumnOption::Default(_)
        | ColumnOption::ForeignKey(_)
        | ColumnOption::NotNull
        | ColumnOption::Null
        | ColumnOption::PrimaryKey(_)
        | ColumnOption::Unique(_) => None,
        // They cannot affect a result.
        ColumnOption::CharacterSet(_)
        | ColumnOption::Comment(_)
        | ColumnOption::Options(_)
        | ColumnOption::Tags(_) => None,
    };
    column.options.iter().find_map(|it| unsupported_option(&it.option)).map_or(Ok(()), Err)
}
