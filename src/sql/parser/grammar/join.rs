//! Joins. Without parentheses, each ON or USING belongs to the nearest JOIN that lacks one.

use datafusion::sql::sqlparser::ast::{
    Join, JoinConstraint, JoinOperator, TableFactor, TableWithJoins,
};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::Parser;
use datafusion::sql::sqlparser::tokenizer::Token;

use super::from::parse_table;
use super::nest;
use crate::ast::build;
use crate::parser::cursor::{Cursor, Parse, is_any_keyword, is_word};
use crate::parser::markers::{ASOF_INNER, ASOF_LEFT, POSITIONAL};

type Operator = fn(JoinConstraint) -> JoinOperator;

/// The joins that take a condition, by the words before JOIN.
const CONDITIONAL: [(&[Keyword], Operator); 14] = {
    use Keyword::{ANTI, FULL, INNER, LEFT, OUTER, RIGHT, SEMI};
    [
        (&[], JoinOperator::Join),
        (&[INNER], JoinOperator::Inner),
        (&[LEFT], JoinOperator::Left),
        (&[LEFT, OUTER], JoinOperator::LeftOuter),
        (&[LEFT, SEMI], JoinOperator::LeftSemi),
        (&[LEFT, ANTI], JoinOperator::LeftAnti),
        (&[RIGHT], JoinOperator::Right),
        (&[RIGHT, OUTER], JoinOperator::RightOuter),
        (&[RIGHT, SEMI], JoinOperator::RightSemi),
        (&[RIGHT, ANTI], JoinOperator::RightAnti),
        (&[FULL], JoinOperator::FullOuter),
        (&[FULL, OUTER], JoinOperator::FullOuter),
        (&[SEMI], JoinOperator::Semi),
        (&[ANTI], JoinOperator::Anti),
    ]
};

/// A join whose table is parsed, and whose condition may follow.
#[expect(clippy::large_enum_variant, reason = "it is only returned, never stored")]
enum Started {
    Complete(Join),
    Open { relation: TableFactor, global: bool, operator: Operator },
}

pub(super) fn parse_joined_table(parser: &mut Parser<'_>) -> Parse<TableWithJoins> {
    Ok(TableWithJoins { relation: parse_table(parser)?, joins: parse_joins(parser)? })
}

fn parse_joins(parser: &mut Parser<'_>) -> Parse<Vec<Join>> {
    let mut joins = Vec::new();
    while let Some(started) = start_join(parser)? {
        let (mut relation, global, operator) = match started {
            Started::Complete(join) => {
                joins.push(join);
                continue;
            }
            Started::Open { relation, global, operator } => (relation, global, operator),
        };
        let mut inner = match starts_join(parser) {
            true => nest(|| parse_joins(parser))?,
            false => Vec::new(),
        };
        let constraint = parse_constraint(parser)?;
        if !inner.is_empty() && constraint != JoinConstraint::None {
            let joins = std::mem::take(&mut inner);
            let table_with_joins = Box::new(TableWithJoins { relation, joins });
            relation = TableFactor::NestedJoin { table_with_joins, alias: None };
        }
        joins.push(Join { relation, global, join_operator: operator(constraint) });
        joins.append(&mut inner);
    }
    Ok(joins)
}

/// A join whose right side is one table, if one follows.
pub(super) fn parse_single_join(parser: &mut Parser<'_>) -> Parse<Option<Join>> {
    Ok(match start_join(parser)? {
        None => None,
        Some(Started::Complete(join)) => Some(join),
        Some(Started::Open { relation, global, operator }) => {
            Some(Join { relation, global, join_operator: operator(parse_constraint(parser)?) })
        }
    })
}

pub(super) fn starts_join(parser: &Parser<'_>) -> bool {
    use Keyword::{
        ANTI, ASOF, CROSS, FULL, GLOBAL, INNER, JOIN, LEFT, NATURAL, OUTER, RIGHT, SEMI,
    };
    let words = [ANTI, ASOF, CROSS, FULL, GLOBAL, INNER, JOIN, LEFT, NATURAL, OUTER, RIGHT, SEMI];
    is_any_keyword(parser.ahead(0), &words) || starts_positional_join(parser)
}

pub(super) fn starts_positional_join(parser: &Parser<'_>) -> bool {
    is_word(parser.ahead(0), "positional") && parser.is_ahead(1, Keyword::JOIN)
}

fn start_join(parser: &mut Parser<'_>) -> Parse<Option<Started>> {
    use Keyword::{APPLY, ASOF, CROSS, GLOBAL, JOIN, NATURAL, OUTER};
    if !starts_join(parser) {
        return Ok(None);
    }
    // ClickHouse's GLOBAL only chooses a plan.
    let global = parser.parse_keyword(GLOBAL);
    let join_operator = if parser.parse_keywords(&[CROSS, JOIN]) {
        JoinOperator::CrossJoin(JoinConstraint::None)
    } else if parser.parse_keywords(&[CROSS, APPLY]) {
        JoinOperator::CrossApply
    } else if parser.parse_keywords(&[OUTER, APPLY]) {
        JoinOperator::OuterApply
    } else if parser.peek_keyword(ASOF) || starts_positional_join(parser) {
        return Ok(Some(Started::Complete(parse_asof_join(parser, global)?)));
    } else if parser.parse_keyword(NATURAL) {
        parse_operator(parser)?(JoinConstraint::Natural)
    } else {
        let operator = parse_operator(parser)?;
        return Ok(Some(Started::Open { relation: parse_table(parser)?, global, operator }));
    };
    Ok(Some(Started::Complete(Join { relation: parse_table(parser)?, global, join_operator })))
}

/// The words up to and including JOIN.
fn parse_operator(parser: &mut Parser<'_>) -> Parse<Operator> {
    let is_next = |words: &[Keyword]| {
        let words = words.iter().chain([&Keyword::JOIN]);
        words.enumerate().all(|(at, word)| parser.is_ahead(at, *word))
    };
    let Some((words, operator)) = CONDITIONAL.into_iter().find(|(words, _)| is_next(words)) else {
        return parser.fail("a join, such as JOIN, LEFT JOIN or CROSS JOIN");
    };
    (0..=words.len()).for_each(|_| parser.advance_token());
    Ok(operator)
}

/// `POSITIONAL JOIN table`, or `ASOF [LEFT] JOIN table [MATCH_CONDITION (..)] [condition]`. Without
/// a MATCH_CONDITION, the node has a marker for the kind in its place.
fn parse_asof_join(parser: &mut Parser<'_>, global: bool) -> Parse<Join> {
    use Keyword::{INNER, JOIN, LEFT, MATCH_CONDITION, OUTER};
    let is_positional = starts_positional_join(parser);
    parser.advance_token();
    let is_left = parser.parse_keyword(LEFT);
    let _ = parser.parse_keyword(if is_left { OUTER } else { INNER });
    parser.expect_keyword_is(JOIN)?;
    let relation = parse_table(parser)?;
    let match_condition = match (is_positional, is_left) {
        (true, _) => build::text(POSITIONAL),
        _ if parser.parse_keyword(MATCH_CONDITION) => parser.in_parens(Parser::parse_expr)?,
        (false, true) => build::text(ASOF_LEFT),
        (false, false) => build::text(ASOF_INNER),
    };
    let constraint = if is_positional { JoinConstraint::None } else { parse_constraint(parser)? };
    Ok(Join { relation, global, join_operator: JoinOperator::AsOf { match_condition, constraint } })
}

/// Without parentheses, USING starts a clause of the statement, as in `USING SAMPLE`.
fn parse_constraint(parser: &mut Parser<'_>) -> Parse<JoinConstraint> {
    // Without a list, USING belongs to a sample or to the enclosing statement.
    match parser.peek_keyword(Keyword::USING)
        && !matches!(parser.ahead(1), Token::LParen | Token::EOF)
    {
        true => Ok(JoinConstraint::None),
        false => parser.parse_join_constraint(false),
    }
}
