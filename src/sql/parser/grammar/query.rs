//! Queries: WITH, set operations, and the clauses that order and limit their result.

use datafusion::sql::sqlparser::ast::helpers::attached_token::AttachedToken;
use datafusion::sql::sqlparser::ast::{
    Cte, CteAsMaterialized, Expr, Ident, LimitClause, Query, SelectFlavor, SetExpr, SetOperator,
    TableAlias, TableAliasColumnDef, With,
};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::Parser;
use datafusion::sql::sqlparser::tokenizer::Token;

use super::{from, inspect, nest, pipe, pivot, sample, select};
use crate::ast::build;
use crate::ast::inspect::args_of_call;
use crate::parser::cursor::{Cursor, Parse, is_any_keyword, skip_to_closing};
use crate::parser::markers::using_key;
use crate::parser::names::{continues_operand, is_keyword};

/// Whether tokens start a query other than by a parenthesis. Some of the first words are also
/// names.
pub(super) fn starts_query<'t>(mut tokens: impl Iterator<Item = &'t Token>) -> bool {
    use Keyword::{FROM, PIVOT, ROW, SELECT, TABLE, UNPIVOT, VALUES, WITH};
    let Some(Token::Word(first)) = tokens.next() else { return false };
    let next = tokens.next().unwrap_or(&Token::EOF);
    match first.keyword {
        FROM | SELECT | WITH => true,
        VALUES => *next == Token::LParen || is_keyword(next, ROW),
        PIVOT | UNPIVOT => *next == Token::LParen || starts_table_name(next),
        TABLE => starts_table_name(next),
        _ => false,
    }
}

pub(super) fn starts_table_name(token: &Token) -> bool {
    matches!(token, Token::Word(_) | Token::SingleQuotedString(_) | Token::Placeholder(_))
        && !continues_operand(token)
}

/// What the parentheses hold that start at the next token.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Enclosed {
    Query,
    /// `((SELECT 1))`, which as an expression is a subquery in parentheses.
    ParenthesizedQuery,
    Other,
}

/// Distinguishes a query such as `((SELECT 1) UNION ..)` from `((SELECT 1) + 2)` and
/// `((SELECT 1) a JOIN ..)`.
pub(super) fn enclosed<'t>(tokens: impl Iterator<Item = &'t Token> + Clone) -> Enclosed {
    use Keyword::{EXCEPT, FETCH, INTERSECT, LIMIT, MINUS, OFFSET, ORDER, UNION};
    let mut tokens = tokens.peekable();
    let depth = std::iter::from_fn(|| tokens.next_if_eq(&&Token::LParen)).count();
    if depth == 0 || !(starts_query(tokens.clone()) || inspect::starts_inspection(tokens.clone())) {
        return Enclosed::Other;
    }
    let mut found = Enclosed::Query;
    for _ in 1..depth {
        skip_to_closing(&mut tokens);
        found = match tokens.peek() {
            // Without a closing parenthesis, the error is reported where one is missing.
            Some(Token::RParen) | None => Enclosed::ParenthesizedQuery,
            Some(Token::VerticalBarRightAngleBracket) => Enclosed::Query,
            Some(next)
                if is_any_keyword(
                    next,
                    &[EXCEPT, FETCH, INTERSECT, LIMIT, MINUS, OFFSET, ORDER, UNION],
                ) =>
            {
                Enclosed::Query
            }
            _ => return Enclosed::Other,
        };
    }
    found
}

pub(in crate::parser) fn is_query_in_parens(parser: &Parser<'_>) -> bool {
    enclosed(parser.remaining()) != Enclosed::Other
}

/// `(query)`, or a statement that returns rows, such as `(DESCRIBE t)`.
pub(super) fn parse_subquery(parser: &mut Parser<'_>) -> Parse<Box<Query>> {
    parser.in_parens(|parser| match inspect::starts_inspection(parser.remaining()) {
        true => nest(|| inspect::parse_as_query(parser)),
        false => parse_query(parser),
    })
}

pub(crate) fn parse_query(parser: &mut Parser<'_>) -> Parse<Box<Query>> {
    nest(|| {
        let with = parser.after(&[Keyword::WITH], parse_with)?;
        parse_after_with(parser, with)
    })
}

pub(super) fn parse_after_with(parser: &mut Parser<'_>, with: Option<With>) -> Parse<Box<Query>> {
    let mut query = parse_operand(parser).and_then(|first| parse_rest(parser, first))?;
    query.with = with;
    Ok(query)
}

/// What DESCRIBE and SUMMARIZE take: a query, or one without its `SELECT * FROM`.
pub(super) fn parse_query_or_tables(parser: &mut Parser<'_>) -> Parse<Box<Query>> {
    if *parser.ahead(0) == Token::LParen || starts_query(parser.remaining()) {
        return parse_query(parser);
    }
    let first = SetExpr::Select(select::parse_select_all(parser)?);
    parse_rest(parser, first)
}

/// The set operations, clauses and pipe operators after the first operand of a query.
pub(super) fn parse_rest(parser: &mut Parser<'_>, first: SetExpr) -> Parse<Box<Query>> {
    let mut query = Box::new(build::query(parse_set_operations(parser, first, 0)?));
    query.order_by = parser.parse_optional_order_by()?;
    parse_late_sample(parser, &mut query)?;
    query.limit_clause = parse_limit(parser)?;
    query.fetch = parser.after(&[Keyword::FETCH], Parser::parse_fetch)?;
    parse_late_sample(parser, &mut query)?;
    while parser.consume_token(&Token::VerticalBarRightAngleBracket) {
        query.pipe_operators.push(pipe::parse_pipe_operator(parser)?);
    }
    if let SetExpr::Select(select) = query.body.as_mut()
        && select.flavor == SelectFlavor::FromFirstNoSelect
        && !query.pipe_operators.is_empty()
    {
        (select.projection, select.flavor) = (vec![build::wildcard()], SelectFlavor::Standard);
    }
    Ok(query)
}

/// `USING SAMPLE` after ORDER BY or LIMIT, which samples the tables of the last SELECT.
fn parse_late_sample(parser: &mut Parser<'_>, query: &mut Query) -> Parse<()> {
    let mut last = query.body.as_mut();
    while let SetExpr::SetOperation { right, .. } = last {
        last = right;
    }
    match last {
        SetExpr::Select(select) => sample::parse_using_sample(parser, select),
        _ => Ok(()),
    }
}

fn parse_operand(parser: &mut Parser<'_>) -> Parse<SetExpr> {
    use Keyword::{FROM, PIVOT, SELECT, TABLE, UNPIVOT, VALUE, VALUES};
    if *parser.ahead(0) == Token::LParen {
        return Ok(SetExpr::Query(parse_subquery(parser)?));
    }
    let starts = [FROM, PIVOT, SELECT, TABLE, UNPIVOT, VALUE, VALUES];
    Ok(SetExpr::Select(match parser.parse_one_of_keywords(&starts) {
        Some(SELECT) => select::parse_select(parser)?,
        Some(FROM) => select::parse_from_first(parser)?,
        Some(TABLE) => select::parse_select_all(parser)?,
        Some(PIVOT) => pivot::parse_pivot_statement(parser)?,
        Some(UNPIVOT) => pivot::parse_unpivot_statement(parser)?,
        Some(values) => return Ok(SetExpr::Values(parser.parse_values(false, values == VALUE)?)),
        None => return parser.fail("SELECT, VALUES, or a subquery in the query body"),
    }))
}

/// Operator precedence: INTERSECT binds more tightly than the others, which associate to the left.
fn parse_set_operations(parser: &mut Parser<'_>, mut left: SetExpr, level: u8) -> Parse<SetExpr> {
    let level_of = |op: &SetOperator| 1 + u8::from(*op == SetOperator::Intersect);
    loop {
        let next = parser.ahead(0).clone();
        let Some(op) = parser.parse_set_operator(&next).filter(|op| level_of(op) > level) else {
            return Ok(left);
        };
        parser.advance_token();
        let set_quantifier = parser.parse_set_quantifier(&Some(op));
        let right = parse_operand(parser)?;
        let right = Box::new(parse_set_operations(parser, right, level_of(&op))?);
        left = SetExpr::SetOperation { left: Box::new(left), op, set_quantifier, right };
    }
}

/// `LIMIT n [BY keys]` and `OFFSET n` in either order, or `LIMIT offset, n`.
fn parse_limit(parser: &mut Parser<'_>) -> Parse<Option<LimitClause>> {
    let mut offset = parser.after(&[Keyword::OFFSET], Parser::parse_offset)?;
    let (mut limit, mut limit_by) = (None, Vec::new());
    if parser.parse_keyword(Keyword::LIMIT) {
        limit = parser.parse_limit()?;
        if let Some(skipped) =
            limit.take_if(|_| offset.is_none() && parser.consume_token(&Token::Comma))
        {
            let limit = parser.parse_expr()?;
            return Ok(Some(LimitClause::OffsetCommaLimit { offset: skipped, limit }));
        }
        limit_by = parser.list_after(&[Keyword::BY], Parser::parse_expr)?;
        if offset.is_none() {
            offset = parser.after(&[Keyword::OFFSET], Parser::parse_offset)?;
        }
    }
    let is_given = limit.is_some() || offset.is_some() || !limit_by.is_empty();
    Ok(is_given.then_some(LimitClause::LimitOffset { limit, offset, limit_by }))
}

pub(super) fn parse_with(parser: &mut Parser<'_>) -> Parse<With> {
    let with_token = AttachedToken(parser.get_current_token().clone());
    let recursive = parser.parse_keyword(Keyword::RECURSIVE);
    Ok(With { with_token, recursive, cte_tables: parser.parse_comma_separated(parse_cte)? })
}

/// `name [(columns)] [USING KEY (items)] [AS] [[NOT] MATERIALIZED] (query)`
fn parse_cte(parser: &mut Parser<'_>) -> Parse<Cte> {
    use Keyword::{AS, KEY, MATERIALIZED, NOT, USING};
    let name = parser.parse_identifier()?;
    let mut columns = match is_query_in_parens(parser) {
        true => Vec::new(),
        false => from::parse_alias_columns(parser)?,
    };
    if parser.parse_keywords(&[USING, KEY]) {
        let items = parser.in_parens(|parser| parser.parse_comma_separated(Parser::parse_expr))?;
        let names = items.into_iter().flat_map(|item| key_columns(item, &name));
        columns.extend(names.map(|name| TableAliasColumnDef { name, data_type: None }));
    }
    let materialized = match parser.parse_keyword(AS) {
        true if parser.parse_keyword(MATERIALIZED) => Some(CteAsMaterialized::Materialized),
        true if parser.parse_keywords(&[NOT, MATERIALIZED]) => {
            Some(CteAsMaterialized::NotMaterialized)
        }
        _ => None,
    };
    let query = parse_subquery(parser)?;
    Ok(Cte {
        alias: TableAlias { explicit: false, name, columns, at: None },
        query,
        from: None,
        materialized,
        closing_paren_token: AttachedToken(parser.get_current_token().clone()),
    })
}

/// The names that stand for an item of USING KEY in the column list of a CTE.
fn key_columns(item: Expr, cte: &Ident) -> Vec<Ident> {
    let aggregated = |function: &str| match args_of_call(&item, function)?[..] {
        [Expr::Identifier(column)] => Some(column),
        _ => None,
    };
    let (marker, column) = match &item {
        Expr::Identifier(column) => (using_key::KEY, column),
        Expr::CompoundIdentifier(parts)
            if let [table, column] = &parts[..]
                && table.value.eq_ignore_ascii_case(&cte.value) =>
        {
            (using_key::KEY, column)
        }
        _ if let Some(column) = aggregated("min") => (using_key::MIN, column),
        _ if let Some(column) = aggregated("max") => (using_key::MAX, column),
        _ => return vec![Ident::new(using_key::OTHER)],
    };
    vec![Ident::new(marker), column.clone()]
}
