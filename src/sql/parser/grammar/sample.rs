//! Samples. `TABLESAMPLE` belongs to the table before it. `USING SAMPLE` belongs to all tables of a
//! SELECT, unless the FROM clause continues after it.

use datafusion::sql::sqlparser::ast::{
    Expr, Select, TableFactor, TableSample, TableSampleKind, TableSampleMethod,
    TableSampleModifier, TableSampleQuantity, TableSampleSeed, TableSampleSeedModifier,
    TableSampleUnit, TableWithJoins,
};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::Parser;
use datafusion::sql::sqlparser::tokenizer::Token;

use super::join::starts_join;
use crate::parser::cursor::{Cursor, Parse, is_any_keyword, is_word};
use crate::parser::markers::sample_of_tables;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Method {
    /// Draws for each row, so a number without a unit is a percentage.
    ByRow,
    Reservoir,
    Block,
}

fn method_of(token: &Token) -> Option<Method> {
    use Keyword::{BERNOULLI, BLOCK, ROW, SYSTEM};
    match token {
        _ if is_any_keyword(token, &[BERNOULLI, ROW, SYSTEM]) => Some(Method::ByRow),
        _ if is_any_keyword(token, &[BLOCK]) => Some(Method::Block),
        _ => is_word(token, "reservoir").then_some(Method::Reservoir),
    }
}

/// Whether `USING SAMPLE` follows, as opposed to the USING of a table named `sample`.
fn starts_using_sample(parser: &Parser<'_>) -> bool {
    parser.is_ahead(0, Keyword::USING)
        && parser.is_ahead(1, Keyword::SAMPLE)
        && match parser.ahead(2) {
            Token::Number(..) | Token::Placeholder(_) => true,
            Token::LParen => matches!(parser.ahead(3), Token::Number(..)),
            other => method_of(other).is_some() && *parser.ahead(3) == Token::LParen,
        }
}

fn sample_slot(table: &mut TableFactor) -> Option<&mut Option<TableSampleKind>> {
    match table {
        TableFactor::Table { sample, .. } | TableFactor::Derived { sample, .. } => {
            sample.is_none().then_some(sample)
        }
        _ => None,
    }
}

/// The sample after a table, if there is one.
pub(super) fn parse_table_sample(parser: &mut Parser<'_>, table: &mut TableFactor) -> Parse<()> {
    use Keyword::{MATCH_CONDITION, ON, PIVOT, SAMPLE, TABLESAMPLE, UNPIVOT, USING};
    let Some(slot) = sample_slot(table) else { return Ok(()) };
    let sample = if parser.parse_keyword(TABLESAMPLE) {
        Some(parse_sample(parser, TableSampleModifier::TableSample)?)
    } else if parser.parse_keyword(SAMPLE) {
        Some(parse_sample(parser, TableSampleModifier::Sample)?)
    } else if starts_using_sample(parser) {
        parser.maybe_parse(|parser| {
            let sample = parse_using(parser)?;
            let continues = *parser.ahead(0) == Token::Comma
                || starts_join(parser)
                || is_any_keyword(parser.ahead(0), &[MATCH_CONDITION, ON, PIVOT, UNPIVOT, USING]);
            if continues { Ok(sample) } else { parser.fail("more of the FROM clause") }
        })?
    } else {
        None
    };
    *slot = sample.map(TableSampleKind::AfterTableAlias);
    Ok(())
}

/// The `USING SAMPLE` of a SELECT, if it follows.
pub(super) fn parse_using_sample(parser: &mut Parser<'_>, select: &mut Select) -> Parse<()> {
    parse_sample_of_table(parser, &mut select.from)?;
    if select.prewhere.is_none() {
        select.prewhere = match starts_using_sample(parser) {
            true => Some(sample_of_tables::to_marker(&*parse_using(parser)?)),
            // A printed query has the marker.
            false if parser.ahead(1).to_string() == sample_of_tables::NAME => {
                parser.after(&[Keyword::PREWHERE], Parser::parse_expr)?
            }
            false => None,
        };
    }
    Ok(())
}

/// A `USING SAMPLE` after a FROM clause that is one table, whose node has room for it.
pub(super) fn parse_sample_of_table(
    parser: &mut Parser<'_>,
    tables: &mut [TableWithJoins],
) -> Parse<()> {
    if let [only] = tables
        && only.joins.is_empty()
        && starts_using_sample(parser)
        && let Some(slot) = sample_slot(&mut only.relation)
    {
        *slot = Some(TableSampleKind::AfterTableAlias(parse_using(parser)?));
    }
    Ok(())
}

fn parse_using(parser: &mut Parser<'_>) -> Parse<Box<TableSample>> {
    parser.expect_keywords(&[Keyword::USING, Keyword::SAMPLE])?;
    parse_sample(parser, TableSampleModifier::TableSample)
}

/// `10`, `10%`, `10 ROWS`, `BERNOULLI (10)`, `reservoir(10 ROWS)` or
/// `10 PERCENT (bernoulli, seed)`, and an optional `REPEATABLE (seed)`.
fn parse_sample(parser: &mut Parser<'_>, modifier: TableSampleModifier) -> Parse<Box<TableSample>> {
    let method = method_of(parser.ahead(0));
    if method.is_some() {
        parser.advance_token();
    }
    let has_parens = *parser.ahead(0) == Token::LParen;
    let (value, mut unit) =
        if has_parens { parser.in_parens(parse_size)? } else { parse_size(parser)? };
    let mut seed = None;
    if !has_parens && *parser.ahead(0) == Token::LParen && method_of(parser.ahead(1)).is_some() {
        seed = parser.in_parens(|parser| {
            parser.advance_token();
            parser.consume_token(&Token::Comma).then(|| parser.parse_number_value()).transpose()
        })?;
    }
    if seed.is_none()
        && parser.parse_one_of_keywords(&[Keyword::REPEATABLE, Keyword::SEED]).is_some()
    {
        seed = Some(parser.in_parens(Parser::parse_number_value)?);
    }
    // An exact share of the rows is not known before all are read, so the binder rejects it.
    let is_block = method == Some(Method::Block)
        || method == Some(Method::Reservoir) && unit == Some(TableSampleUnit::Percent);
    let is_number = !matches!(&value, Expr::Value(literal) if literal.to_string().starts_with('$'));
    if modifier == TableSampleModifier::TableSample && is_number {
        let by_row = matches!(method, Some(Method::ByRow | Method::Block));
        unit.get_or_insert(if by_row { TableSampleUnit::Percent } else { TableSampleUnit::Rows });
    }
    Ok(Box::new(TableSample {
        modifier,
        name: is_block.then_some(TableSampleMethod::Block),
        quantity: Some(TableSampleQuantity {
            parenthesized: has_parens || modifier == TableSampleModifier::TableSample,
            value,
            unit,
        }),
        seed: seed
            .map(|value| TableSampleSeed { modifier: TableSampleSeedModifier::Repeatable, value }),
        bucket: None,
        offset: None,
    }))
}

fn parse_size(parser: &mut Parser<'_>) -> Parse<(Expr, Option<TableSampleUnit>)> {
    if !matches!(parser.ahead(0), Token::Number(..) | Token::Placeholder(_)) {
        return parser.fail("the size of a sample, such as 100 ROWS or 10 PERCENT");
    }
    let size = Expr::Value(parser.parse_value()?);
    let unit = if parser.consume_token(&Token::Mod) || parser.parse_keyword(Keyword::PERCENT) {
        Some(TableSampleUnit::Percent)
    } else {
        parser.parse_keyword(Keyword::ROWS).then_some(TableSampleUnit::Rows)
    };
    Ok((size, unit))
}
