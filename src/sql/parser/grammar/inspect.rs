//! Statements that inspect tables or settings and are other names for a query, a DESCRIBE or a SET:
//! CALL, `DESCRIBE HISTORY`, `SHOW COLUMNS`, `SHOW PARTITIONS`, PRAGMA, and DuckDB's settings.

use datafusion::sql::sqlparser::ast::{self, Expr, Ident, ObjectName, Query, Set, SetExpr};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::Parser;
use datafusion::sql::sqlparser::tokenizer::Token;

use super::from::{parse_table, parse_table_name, table_argument};
use super::other_statements;
use super::query::{parse_query_or_tables, parse_rest, starts_query, starts_table_name};
use super::select::parse_select_all;
use crate::ast::build;
use crate::parser::cursor::{Cursor, Parse, is_any_keyword, is_word};
use crate::parser::dialect::SwathDialect;
use crate::parser::markers::{TABLE_INFO, TABLE_OR_LOCATION};
use crate::statement::delegated::{Delegated, DelegatedKind};
use crate::statement::{Statement, nested, no_effect};

/// The settings that DuckDB has without the prefix `swath.`: their names there, here, and their
/// defaults.
const SETTINGS: [(&str, &str, &str); 3] = [
    ("default_order", "default_order", "asc"),
    ("default_null_order", "default_null_order", "nulls_last"),
    ("null_order", "default_null_order", "nulls_last"),
];

/// Whether tokens start a DESCRIBE, SHOW or SUMMARIZE, and not an expression with a column of that
/// name.
pub(super) fn starts_inspection<'t>(mut tokens: impl Iterator<Item = &'t Token> + Clone) -> bool {
    use Keyword::{DESC, DESCRIBE, SHOW};
    let is_verb = |it| is_any_keyword(it, &[DESC, DESCRIBE, SHOW]) || is_word(it, "summarize");
    tokens.next().is_some_and(is_verb)
        && match tokens.clone().next() {
            // Not through `enclosed` again, so that the lookahead does not recurse.
            Some(Token::LParen) => starts_query(tokens.skip_while(|it| **it == Token::LParen)),
            next => next.is_some_and(starts_table_name),
        }
}

/// Such a statement as a subquery.
pub(super) fn parse_as_query(parser: &mut Parser<'_>) -> Parse<Box<Query>> {
    let statement = if parser.consume_word("summarize") {
        Some(Statement::Summarize(parse_query_or_tables(parser)?))
    } else if !parser.is_ahead(0, Keyword::SHOW) {
        Some(parse_describe(parser)?)
    } else if let Some(alias) = parse_alias_statement(parser)? {
        Some(alias)
    } else {
        other_statements::convert(parse_enclosed_show(parser)?).ok()
    };
    match statement.and_then(nested::to_query) {
        Some(query) => Ok(Box::new(query)),
        None => parser.fail("a SHOW without a filter"),
    }
}

/// sqlparser would take all words up to the end of the text for the name of a setting.
fn parse_enclosed_show(parser: &mut Parser<'_>) -> Parse<ast::Statement> {
    let mut tokens = Vec::new();
    while !matches!(parser.ahead(0), Token::RParen | Token::EOF) {
        tokens.push(parser.next_token());
    }
    let dialect = SwathDialect::default();
    let mut enclosed = Parser::new(&dialect).with_tokens_with_locations(tokens);
    let statement = enclosed.parse_statement()?;
    enclosed.expect_token(&Token::EOF)?;
    Ok(statement)
}

fn select_from_call(function: &str, argument: Expr) -> Query {
    let args = vec![build::argument(argument)];
    build::select_all(build::table(build::object_name(function), Some(args), None))
}

/// A query over a table function, which ORDER BY and LIMIT may follow.
fn parse_call_query(parser: &mut Parser<'_>, function: &str) -> Parse<Statement> {
    let table = table_argument(parse_table_name(parser)?);
    let mut query = select_from_call(function, table);
    if let SetExpr::Select(select) = query.body.as_mut() {
        select.selection = parser.parse_where()?;
    }
    Ok(Statement::Query(parse_rest(parser, *query.body)?))
}

/// `CALL function(arguments)` returns the rows of a table function.
pub(super) fn parse_call(parser: &mut Parser<'_>) -> Parse<Statement> {
    parser.advance_token();
    if *parser.ahead(1) != Token::LParen {
        return parser.fail("a table function");
    }
    Ok(Statement::Query(Box::new(build::select_all(parse_table(parser)?))))
}

/// `DESCRIBE {query | table | HISTORY table}`
pub(super) fn parse_describe(parser: &mut Parser<'_>) -> Parse<Statement> {
    parser.advance_token();
    if is_history(parser) {
        parser.advance_token();
        return parse_call_query(parser, "history");
    }
    parse_query_or_tables(parser).map(Statement::Describe)
}

/// Whether `HISTORY table` follows. Otherwise `history` is the name of a table.
fn is_history(parser: &Parser<'_>) -> bool {
    let name_end = (2..).step_by(2).find(|at| *parser.ahead(*at) != Token::Period).unwrap_or(2);
    is_word(parser.ahead(0), "history")
        && starts_table_name(parser.ahead(1))
        && (matches!(parser.ahead(name_end), Token::SemiColon | Token::RParen | Token::EOF)
            || parser.is_ahead(name_end, Keyword::LIMIT))
}

/// Parses a PRAGMA, RESET, SET or SHOW that is another name for a statement, or consumes nothing.
pub(super) fn parse_alias_statement(parser: &mut Parser<'_>) -> Parse<Option<Statement>> {
    use Keyword::{COLUMNS, FROM, IN, PRAGMA, RESET, SHOW, VARIABLE};
    if parser.parse_keywords(&[SHOW, COLUMNS, FROM]) || parser.parse_keywords(&[SHOW, COLUMNS, IN])
    {
        let first = SetExpr::Select(parse_select_all(parser)?);
        return Ok(Some(Statement::Describe(parse_rest(parser, first)?)));
    }
    if parser.is_ahead(0, PRAGMA) && is_word(parser.ahead(1), "show_tables") {
        (0..2).for_each(|_| parser.advance_token());
        return Ok(Some(Statement::ShowTables));
    }
    if parser.is_ahead(0, PRAGMA) && is_word(parser.ahead(1), "version") {
        (0..2).for_each(|_| parser.advance_token());
        let version = build::text(concat!("v", env!("CARGO_PKG_VERSION")));
        let version = build::item(version, build::name("library_version"));
        return Ok(Some(build::select_query(build::select([version], [])).into()));
    }
    if parser.is_ahead(0, SHOW) && is_word(parser.ahead(1), "databases") {
        (0..2).for_each(|_| parser.advance_token());
        let databases =
            build::table(build::object_name("duckdb_databases"), Some(Vec::new()), None);
        return Ok(Some(
            build::select_columns([build::identifier("database_name")], databases).into(),
        ));
    }
    let is_partitions = parser.is_ahead(0, SHOW)
        && is_word(parser.ahead(1), "partitions")
        && matches!(parser.ahead(2), Token::SingleQuotedString(_));
    let is_table_info = parser.is_ahead(0, PRAGMA) && is_word(parser.ahead(1), "table_info");
    let is_variable = parser.is_ahead(0, RESET)
        && parser.is_ahead(1, VARIABLE)
        && matches!(parser.ahead(2), Token::Word(_));
    if !(is_partitions || is_table_info || is_variable) {
        return parse_set_variable(parser)?
            .map_or_else(|| parse_setting(parser), |it| Ok(Some(it)));
    }
    parser.advance_token();
    parser.advance_token();
    Ok(Some(if is_partitions {
        parse_call_query(parser, "partitions")?
    } else if is_table_info {
        parser.in_parens(parse_table_info)?
    } else {
        Statement::ResetVariable(parser.parse_identifier()?.value)
    }))
}

/// `SET VARIABLE name {= | TO} value`, if that follows.
fn parse_set_variable(parser: &mut Parser<'_>) -> Parse<Option<Statement>> {
    if !matches!(parser.ahead(2), Token::Word(_)) {
        return Ok(None);
    }
    parser.after(&[Keyword::SET, Keyword::VARIABLE], |parser| {
        let name = parser.parse_identifier()?.value;
        if !parser.consume_token(&Token::Eq) {
            parser.expect_keyword(Keyword::TO)?;
        }
        Ok(Statement::SetVariable(name, Box::new(parser.parse_expr()?)))
    })
}

fn parse_table_info(parser: &mut Parser<'_>) -> Parse<Statement> {
    let is_string = matches!(parser.ahead(0), Token::SingleQuotedString(_));
    let mut name = parser.parse_object_name(false)?;
    if is_string && name.0.len() == 1 {
        name.0.splice(..0, build::object_name(TABLE_OR_LOCATION).0);
    }
    let alias = build::alias(Ident::new(TABLE_INFO));
    let query = build::select_all(build::table(name, None, Some(alias)));
    Ok(Statement::Describe(Box::new(query)))
}

/// SET, PRAGMA, RESET or SHOW of one of [`SETTINGS`], if that follows.
fn parse_setting(parser: &mut Parser<'_>) -> Parse<Option<Statement>> {
    use Keyword::{GLOBAL, RESET, SESSION, SHOW, TO};
    let name_at = 1 + usize::from(is_any_keyword(parser.ahead(1), &[GLOBAL, SESSION]));
    if let Token::Word(name) = parser.ahead(name_at)
        && let Some(ignored) = no_effect::setting(&name.value).filter(|_| !parser.is_ahead(0, SHOW))
    {
        (0..=name_at).for_each(|_| parser.advance_token());
        if parser.consume_token(&Token::Eq) || parser.parse_keyword(TO) {
            parser.parse_expr()?;
        }
        return Ok(Some(ignored));
    }
    let Some((_, name, default)) =
        SETTINGS.into_iter().find(|(it, ..)| is_word(parser.ahead(name_at), it))
    else {
        return Ok(None);
    };
    let (is_shown, is_reset) = (parser.is_ahead(0, SHOW), parser.is_ahead(0, RESET));
    (0..=name_at).for_each(|_| parser.advance_token());
    let variable = vec![Ident::new("swath"), Ident::new(name)];
    if is_shown {
        return Ok(Some(Statement::Show(variable)));
    }
    let value = if is_reset {
        build::text(default)
    } else if parser.consume_token(&Token::Eq) || parser.parse_keyword(TO) {
        parser.parse_expr()?
    } else {
        return parser.fail("= or TO");
    };
    let (variable, values) = (ObjectName::from(variable), vec![value]);
    let set = Set::SingleAssignment { scope: None, hivevar: false, variable, values };
    Ok(Some(Delegated::wrap(DelegatedKind::Set, ast::Statement::Set(set))))
}
