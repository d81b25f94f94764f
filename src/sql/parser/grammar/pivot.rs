//! PIVOT and UNPIVOT: the table operators of the standard, and DuckDB's statements, which give the
//! same nodes. `sql/binder/pivot.rs` expands them.

use datafusion::sql::sqlparser::ast::{
    Expr, ExprWithAlias, GroupByExpr, Ident, NullInclusion, PivotValueSource, Select, SelectItem,
    TableFactor,
};
use datafusion::sql::sqlparser::dialect::{Dialect, Precedence};
use datafusion::sql::sqlparser::keywords::{Keyword, RESERVED_FOR_COLUMN_ALIAS};
use datafusion::sql::sqlparser::parser::Parser;
use datafusion::sql::sqlparser::tokenizer::Token;

use super::query::{parse_query, starts_query};
use super::{from, sample, select};
use crate::ast::build;
use crate::ast::inspect::{pivot_value_name, row_fields};
use crate::parser::cursor::{Cursor, Parse};
use crate::parser::dialect::SwathDialect;
use crate::parser::markers::{GROUP_BY, PIVOT_VALUE, UNPIVOTED};

/// Applies the PIVOT and UNPIVOT operators that follow a table.
pub(super) fn parse_pivot_operators(
    parser: &mut Parser<'_>,
    mut table: TableFactor,
) -> Parse<TableFactor> {
    loop {
        table = match parser.parse_one_of_keywords(&[Keyword::PIVOT, Keyword::UNPIVOT]) {
            Some(Keyword::PIVOT) => parse_pivot_operator(parser, table)?,
            Some(_) => parse_unpivot_operator(parser, table)?,
            None => return Ok(table),
        };
    }
}

/// `(values FOR {keys IN (..)}... [GROUP BY columns]) [alias]`
fn parse_pivot_operator(parser: &mut Parser<'_>, table: TableFactor) -> Parse<TableFactor> {
    use Keyword::{BY, FOR, GROUP, IN};
    parser.expect_token(&Token::LParen)?;
    let mut values = vec![parse_value(parser)?];
    while parser.consume_token(&Token::Comma) && !parser.peek_keyword(FOR) {
        values.push(parse_value(parser)?);
    }
    parser.expect_keyword_is(FOR)?;
    let (mut keys, mut source) = (Vec::new(), None);
    while keys.is_empty() || !(*parser.ahead(0) == Token::RParen || parser.peek_keyword(GROUP)) {
        keys.extend(unpack_keys(vec![parse_key(parser)?]));
        parser.expect_keyword_is(IN)?;
        source = Some(parse_more_key_values(parser, source)?);
    }
    let groups = parser.list_after(&[GROUP, BY], Parser::parse_expr)?;
    parser.expect_token(&Token::RParen)?;
    let mut pivot = pivot(table, values, keys, source, groups);
    if let TableFactor::Pivot { alias, .. } = &mut pivot {
        *alias = from::parse_alias(parser)?;
    }
    Ok(pivot)
}

/// What follows the word PIVOT: `tables [ON keys [IN (..)], ...] [USING values] [GROUP BY
/// columns]`.
pub(super) fn parse_pivot_statement(parser: &mut Parser<'_>) -> Parse<Box<Select>> {
    use Keyword::{BY, GROUP, IN, ON, USING};
    let mut rows = parse_source(parser)?;
    if !parser.parse_keyword(ON) {
        return parse_aggregation(parser, rows);
    }
    let mut keys = unpack_keys(parser.parse_comma_separated(parse_key)?);
    let mut source = parser.after(&[IN], parse_key_values)?;
    while source.is_some() && parser.consume_token(&Token::Comma) {
        keys.extend(unpack_keys(vec![parse_key(parser)?]));
        parser.expect_keyword_is(IN)?;
        source = Some(parse_more_key_values(parser, source)?);
    }
    let mut values = parser.list_after(&[USING], parse_value)?;
    if values.is_empty() {
        values.push(ExprWithAlias { expr: build::count_star(), alias: None });
    }
    let groups = parser.list_after(&[GROUP, BY], Parser::parse_expr)?;
    rows.projection.push(build::wildcard());
    let table = build::derived(build::select_query(*rows), None);
    Ok(Box::new(build::select([build::wildcard()], [pivot(table, values, keys, source, groups)])))
}

/// The tables of a PIVOT or UNPIVOT statement, in a SELECT without items.
fn parse_source(parser: &mut Parser<'_>) -> Parse<Box<Select>> {
    let mut rows = Box::new(Select { from: from::parse_tables(parser)?, ..build::select([], []) });
    sample::parse_using_sample(parser, &mut rows)?;
    Ok(rows)
}

/// The rest of a PIVOT without ON, which is a plain aggregation.
fn parse_aggregation(parser: &mut Parser<'_>, mut rows: Box<Select>) -> Parse<Box<Select>> {
    let values = parser.after(&[Keyword::USING], select::parse_items)?.unwrap_or_default();
    rows.group_by = select::parse_group_by(parser)?;
    if let GroupByExpr::Expressions(keys, _) = &rows.group_by {
        rows.projection.extend(keys.iter().cloned().map(SelectItem::UnnamedExpr));
    }
    rows.projection.extend(values);
    if rows.projection.is_empty() { parser.fail("ON, USING or GROUP BY") } else { Ok(rows) }
}

fn pivot(
    table: TableFactor,
    mut aggregate_functions: Vec<ExprWithAlias>,
    value_column: Vec<Expr>,
    value_source: Option<PivotValueSource>,
    groups: Vec<Expr>,
) -> TableFactor {
    if !groups.is_empty() {
        aggregate_functions
            .push(ExprWithAlias { expr: build::call(GROUP_BY, groups), alias: None });
    }
    TableFactor::Pivot {
        table: Box::new(table),
        aggregate_functions,
        value_column,
        value_source: value_source.unwrap_or(PivotValueSource::Any(Vec::new())),
        default_on_null: None,
        alias: None,
    }
}

/// An expression that ends before IN.
fn parse_key(parser: &mut Parser<'_>) -> Parse<Expr> {
    parser.parse_subexpr(SwathDialect::default().prec_value(Precedence::Between))
}

/// Parentheses around all keys only group them.
fn unpack_keys(keys: Vec<Expr>) -> Vec<Expr> {
    match <[Expr; 1]>::try_from(keys) {
        Ok([Expr::Nested(key)]) => vec![*key],
        Ok([Expr::Tuple(keys)]) | Err(keys) => keys,
        Ok([key]) => vec![key],
    }
}

/// `(ANY [ORDER BY keys])`, `(query)` or `(value [alias], ...)`
fn parse_key_values(parser: &mut Parser<'_>) -> Parse<PivotValueSource> {
    use Keyword::{ANY, BY, ORDER};
    parser.in_parens(|parser| {
        Ok(if parser.parse_keyword(ANY) {
            PivotValueSource::Any(parser.list_after(&[ORDER, BY], Parser::parse_order_by_expr)?)
        } else if starts_query(parser.remaining()) {
            PivotValueSource::Subquery(parse_query(parser)?)
        } else {
            PivotValueSource::List(parser.parse_comma_separated(parse_aliased)?)
        })
    })
}

/// The values of a further key. Each is combined with each of the `earlier` ones, in a row.
fn parse_more_key_values(
    parser: &mut Parser<'_>,
    earlier: Option<PivotValueSource>,
) -> Parse<PivotValueSource> {
    const COMBINATIONS_MAX: usize = 10_000;
    let start = parser.peek_token();
    let (earlier, added) = match (earlier, parse_key_values(parser)?) {
        (None, added) => return Ok(added),
        (Some(PivotValueSource::List(earlier)), PivotValueSource::List(added))
            if earlier.len() * added.len() <= COMBINATIONS_MAX =>
        {
            (earlier, added)
        }
        _ => {
            let expected = format!("lists of values with at most {COMBINATIONS_MAX} combinations");
            return parser.expected(&expected, start);
        }
    };
    let combine = |pair: [&ExprWithAlias; 2]| {
        let fields = pair.iter().flat_map(|value| row_fields(&value.expr)).cloned().collect();
        let has_alias = pair.iter().any(|value| value.alias.is_some());
        let alias = has_alias.then(|| build::name(pair.map(pivot_value_name).join("_")));
        ExprWithAlias { expr: Expr::Tuple(fields), alias }
    };
    let rows = earlier.iter().flat_map(|first| added.iter().map(move |second| [first, second]));
    Ok(PivotValueSource::List(rows.map(combine).collect()))
}

fn parse_aliased(parser: &mut Parser<'_>) -> Parse<ExprWithAlias> {
    let expr = parser.parse_expr()?;
    let alias = match parser.peek_keyword(Keyword::FOR) {
        true => None,
        false => parser.parse_optional_alias(RESERVED_FOR_COLUMN_ALIAS)?,
    };
    Ok(ExprWithAlias { expr, alias })
}

/// A value of a PIVOT. In sqlparser's node it must be a call.
fn parse_value(parser: &mut Parser<'_>) -> Parse<ExprWithAlias> {
    let ExprWithAlias { expr, alias } = parse_aliased(parser)?;
    let is_call = matches!(expr, Expr::Function(_));
    Ok(ExprWithAlias { expr: if is_call { expr } else { build::call(PIVOT_VALUE, [expr]) }, alias })
}

/// `[INCLUDE NULLS | EXCLUDE NULLS] (value FOR name IN (columns)) [alias]`
fn parse_unpivot_operator(parser: &mut Parser<'_>, table: TableFactor) -> Parse<TableFactor> {
    use Keyword::{EXCLUDE, FOR, IN, INCLUDE, NULLS};
    let null_inclusion = match parser.parse_keywords(&[INCLUDE, NULLS]) {
        true => Some(NullInclusion::IncludeNulls),
        false => parser.parse_keywords(&[EXCLUDE, NULLS]).then_some(NullInclusion::ExcludeNulls),
    };
    parser.expect_token(&Token::LParen)?;
    let value = parser.parse_expr()?;
    parser.expect_keyword_is(FOR)?;
    let name = parser.parse_identifier()?;
    parser.expect_keyword_is(IN)?;
    let columns =
        parser.in_parens(|parser| parser.parse_comma_separated(Parser::parse_expr_with_alias))?;
    parser.expect_token(&Token::RParen)?;
    let (table, alias) = (Box::new(table), from::parse_alias(parser)?);
    Ok(TableFactor::Unpivot { table, value, name, columns, null_inclusion, alias })
}

/// What follows the word UNPIVOT: `tables ON columns [INTO NAME name VALUE values]`.
pub(super) fn parse_unpivot_statement(parser: &mut Parser<'_>) -> Parse<Box<Select>> {
    use Keyword::{INTO, NAME, ON, VALUE, VALUES};
    let mut rows = parse_source(parser)?;
    rows.projection.push(build::wildcard());
    parser.expect_keyword_is(ON)?;
    let columns = parse_unpivoted(parser)?;
    let (mut name, mut values) = (Ident::new("name"), vec![build::identifier("value")]);
    if parser.parse_keywords(&[INTO, NAME]) {
        name = parser.parse_identifier()?;
        parser.expect_one_of_keywords(&[VALUE, VALUES])?;
        values = parser
            .parse_comma_separated(|parser| parser.parse_identifier().map(Expr::Identifier))?;
    }
    let unpivot = TableFactor::Unpivot {
        table: Box::new(build::derived(build::select_query(*rows), None)),
        value: <[Expr; 1]>::try_from(values).map_or_else(Expr::Tuple, |[value]| value),
        name,
        columns,
        null_inclusion: None,
        alias: None,
    };
    Ok(Box::new(build::select([build::wildcard()], [unpivot])))
}

/// The columns of an UNPIVOT statement. Unless all are names or lists of names, a marker holds
/// their text.
fn parse_unpivoted(parser: &mut Parser<'_>) -> Parse<Vec<ExprWithAlias>> {
    let start = parser.index();
    let plain = select::parse_items(parser)?.into_iter().map(|item| match item {
        SelectItem::UnnamedExpr(expr @ (Expr::Identifier(_) | Expr::Tuple(_))) => {
            Some(ExprWithAlias { expr, alias: None })
        }
        SelectItem::ExprWithAlias {
            expr: expr @ (Expr::Identifier(_) | Expr::Tuple(_)),
            alias,
        } => Some(ExprWithAlias { expr, alias: Some(alias) }),
        _ => None,
    });
    Ok(plain.collect::<Option<_>>().unwrap_or_else(|| {
        let expr = build::call(UNPIVOTED, [build::text(parser.text_since(start))]);
        vec![ExprWithAlias { expr, alias: None }]
    }))
}
