//! The tables of a FROM clause: names, locations, calls and subqueries, with their aliases and the
//! version of a table with a log.

use datafusion::sql::sqlparser::ast::{
    Expr, FunctionArg, FunctionArgExpr, FunctionArgOperator, Ident, ObjectName, SetExpr,
    TableAlias, TableAliasColumnDef, TableFactor, TableWithJoins, Value,
};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::Parser;
use datafusion::sql::sqlparser::tokenizer::Token;

use super::query::{is_query_in_parens, parse_subquery};
use super::{call, join, nest, pivot, sample, types};
use crate::ast::build;
use crate::ast::visit::alias_mut;
use crate::parser::cursor::{Cursor, Parse, is_any_keyword};
use crate::parser::location_parameters::marked;
use crate::parser::names::ends_table_list;

const VERSION_UNITS: [Keyword; 2] = [Keyword::VERSION, Keyword::TIMESTAMP];

/// A list of joined tables, which may end with a comma.
pub(super) fn parse_tables(parser: &mut Parser<'_>) -> Parse<Vec<TableWithJoins>> {
    let mut tables = vec![join::parse_joined_table(parser)?];
    while parser.consume_token(&Token::Comma) {
        let is_end = match parser.next_token().token {
            Token::Word(word) => ends_table_list(word.keyword, parser),
            other => matches!(other, Token::RParen | Token::SemiColon | Token::EOF),
        };
        parser.prev_token();
        if is_end {
            break;
        }
        tables.push(join::parse_joined_table(parser)?);
    }
    Ok(tables)
}

/// `[alias :] table [alias] [sample] [PIVOT .. | UNPIVOT ..]...`
pub(super) fn parse_table(parser: &mut Parser<'_>) -> Parse<TableFactor> {
    nest(|| {
        let prefix = parser.parse_prefix_alias()?;
        let mut table = parse_aliased_table(parser)?;
        sample::parse_table_sample(parser, &mut table)?;
        let mut table = pivot::parse_pivot_operators(parser, table)?;
        set_alias(parser, &mut table, prefix.map(build::alias))?;
        Ok(table)
    })
}

fn parse_aliased_table(parser: &mut Parser<'_>) -> Parse<TableFactor> {
    use Keyword::{LATERAL, UNNEST, VALUES};
    let lateral = parser.parse_keyword(LATERAL);
    let is_call = *parser.ahead(1) == Token::LParen;
    let mut table = if *parser.ahead(0) == Token::LParen {
        match lateral || is_query_in_parens(parser) {
            true => {
                let subquery = parse_subquery(parser)?;
                TableFactor::Derived { lateral, subquery, alias: None, sample: None }
            }
            false => parse_nested_join(parser)?,
        }
    } else if lateral {
        let name = parser.parse_object_name(false)?;
        let (args, with_ordinality) = (parse_arguments(parser)?, parse_ordinality(parser));
        TableFactor::Function { lateral, name, args, with_ordinality, alias: None }
    } else if is_call && parser.parse_keyword(VALUES) {
        build::derived(build::query(SetExpr::Values(parser.parse_values(false, false)?)), None)
    } else if is_call && parser.parse_keyword(UNNEST) {
        TableFactor::UNNEST {
            array_exprs: parser
                .in_parens(|parser| parser.parse_comma_separated(Parser::parse_expr))?,
            with_ordinality: parse_ordinality(parser),
            alias: None,
            with_offset: false,
            with_offset_alias: None,
        }
    } else {
        return parse_named_table(parser);
    };
    let alias = parse_alias(parser)?;
    set_alias(parser, &mut table, alias)?;
    Ok(table)
}

/// A join in parentheses. Around a single table they mean nothing.
fn parse_nested_join(parser: &mut Parser<'_>) -> Parse<TableFactor> {
    let inner = parser.in_parens(|parser| {
        let mut tables = [join::parse_joined_table(parser)?];
        sample::parse_sample_of_table(parser, &mut tables)?;
        let [inner] = tables;
        Ok(inner)
    })?;
    if inner.joins.is_empty() && !matches!(inner.relation, TableFactor::NestedJoin { .. }) {
        return Ok(inner.relation);
    }
    Ok(TableFactor::NestedJoin { table_with_joins: Box::new(inner), alias: None })
}

/// A name, a location or a parameter that stands for one.
pub(super) fn parse_table_name(parser: &mut Parser<'_>) -> Parse<ObjectName> {
    let next = parser.peek_token();
    let name = match &next.token {
        Token::Placeholder(key) => Ident::with_quote_and_span('\'', next.span, marked(key)),
        // Printed without quotes, it would be a keyword to sqlparser.
        Token::Word(word)
            if word.keyword == Keyword::UNNEST && *parser.ahead(1) != Token::Period =>
        {
            Ident::with_quote_and_span('"', next.span, &word.value)
        }
        _ => return parser.parse_object_name(true),
    };
    parser.advance_token();
    Ok(name.into())
}

/// `name [(arguments)] [WITH ORDINALITY] [alias]`, or a version of a table before or after its
/// alias.
fn parse_named_table(parser: &mut Parser<'_>) -> Parse<TableFactor> {
    let name = parse_table_name(parser)?;
    let args = (*parser.ahead(0) == Token::LParen).then(|| parse_arguments(parser)).transpose()?;
    let has_ordinality = parse_ordinality(parser);
    let mut version = if args.is_none() { parse_version(parser)? } else { None };
    let alias = parse_alias(parser)?;
    if args.is_none() && version.is_none() {
        version = parse_version(parser)?;
    }
    let mut table = match version {
        Some(version) => {
            let args = vec![build::argument(table_argument(name)), version];
            build::table(build::object_name("read_parquet"), Some(args), alias)
        }
        None => build::table(name, args, alias),
    };
    if let TableFactor::Table { with_ordinality, .. } = &mut table {
        *with_ordinality = has_ordinality;
    }
    Ok(table)
}

fn parse_arguments(parser: &mut Parser<'_>) -> Parse<Vec<FunctionArg>> {
    parser.in_parens(|parser| parser.parse_comma_separated0(call::parse_argument, Token::RParen))
}

fn parse_ordinality(parser: &mut Parser<'_>) -> bool {
    parser.parse_keywords(&[Keyword::WITH, Keyword::ORDINALITY])
}

fn starts_at_clause(parser: &Parser<'_>) -> bool {
    parser.is_ahead(0, Keyword::AT)
        && *parser.ahead(1) == Token::LParen
        && is_any_keyword(parser.ahead(2), &VERSION_UNITS)
        && *parser.ahead(3) == Token::RArrow
}

/// `AT (unit => value)` or `[FOR] unit AS OF literal`, as a named argument of `read_parquet`.
fn parse_version(parser: &mut Parser<'_>) -> Parse<Option<FunctionArg>> {
    use Keyword::{AS, FOR, OF};
    let unit_at = usize::from(parser.is_ahead(0, FOR));
    let (unit, value) = if starts_at_clause(parser) {
        parser.advance_token();
        parser.in_parens(|parser| {
            let unit = parser.parse_identifier()?;
            parser.advance_token();
            Ok((unit, parser.parse_expr()?))
        })?
    } else if is_any_keyword(parser.ahead(unit_at), &VERSION_UNITS)
        && parser.is_ahead(unit_at + 1, AS)
        && parser.is_ahead(unit_at + 2, OF)
    {
        let _ = parser.parse_keyword(FOR);
        let unit = parser.parse_identifier()?;
        parser.expect_keywords(&[AS, OF])?;
        (unit, parser.parse_prefix()?)
    } else {
        return Ok(None);
    };
    let (name, arg) = (Ident::new(unit.value.to_lowercase()), FunctionArgExpr::Expr(value));
    Ok(Some(FunctionArg::Named { name, arg, operator: FunctionArgOperator::RightArrow }))
}

/// A table as the argument of a function. A name becomes a subquery, so that it is resolved like
/// any other name of a view.
pub(super) fn table_argument(name: ObjectName) -> Expr {
    match name.0.first().and_then(|part| part.as_ident()) {
        Some(Ident { value, quote_style: Some('\''), span }) if name.0.len() == 1 => {
            Expr::Value(Value::SingleQuotedString(value.clone()).with_span(*span))
        }
        _ => Expr::Subquery(Box::new(build::select_all(build::table(name, None, None)))),
    }
}

/// `[[AS] name [(columns)]]`
pub(super) fn parse_alias(parser: &mut Parser<'_>) -> Parse<Option<TableAlias>> {
    if starts_at_clause(parser) || join::starts_positional_join(parser) {
        return Ok(None);
    }
    parser.maybe_parse_table_alias()
}

/// `[(name [type], ...)]`
pub(super) fn parse_alias_columns(parser: &mut Parser<'_>) -> Parse<Vec<TableAliasColumnDef>> {
    if *parser.ahead(0) != Token::LParen {
        return Ok(Vec::new());
    }
    let column = |parser: &mut Parser<'_>| {
        let name = parser.parse_identifier()?;
        let has_type = matches!(parser.ahead(0), Token::Word(_));
        Ok(TableAliasColumnDef {
            name,
            data_type: has_type.then(|| types::parse_type(parser)).transpose()?,
        })
    };
    parser.in_parens(|parser| parser.parse_comma_separated(column))
}

fn set_alias(parser: &Parser<'_>, table: &mut TableFactor, new: Option<TableAlias>) -> Parse<()> {
    let Some(alias) = alias_mut(table) else { return Ok(()) };
    if new.is_some() && alias.is_some() {
        return parser.expected_ref("only one alias for a table", parser.get_current_token());
    }
    *alias = alias.take().or(new);
    Ok(())
}
