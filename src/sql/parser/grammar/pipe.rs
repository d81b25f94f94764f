//! Pipe operators: the steps of `FROM t |> WHERE .. |> AGGREGATE ..`.

use datafusion::sql::sqlparser::ast::{PipeOperator, Query, SetOperator};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::Parser;

use super::query::parse_subquery;
use super::{join, select};
use crate::parser::cursor::{Cursor, Parse};

/// What follows `|>`.
pub(super) fn parse_pipe_operator(parser: &mut Parser<'_>) -> Parse<PipeOperator> {
    use Keyword::{
        AGGREGATE, AS, BY, DISTINCT, EXCEPT, EXTEND, GROUP, INTERSECT, LIMIT, OFFSET, ORDER,
        SELECT, UNION, WHERE,
    };
    if let Some(join) = join::parse_single_join(parser)? {
        return Ok(PipeOperator::Join(join));
    }
    let starts = [AGGREGATE, AS, EXCEPT, EXTEND, INTERSECT, LIMIT, ORDER, SELECT, UNION, WHERE];
    let Some(keyword) = parser.parse_one_of_keywords(&starts) else {
        return parser.fail("a pipe operator, such as WHERE, SELECT, EXTEND or AGGREGATE");
    };
    Ok(match keyword {
        SELECT => PipeOperator::Select { exprs: select::parse_items(parser)? },
        EXTEND => PipeOperator::Extend { exprs: select::parse_items(parser)? },
        AS => PipeOperator::As { alias: parser.parse_identifier()? },
        WHERE => PipeOperator::Where { expr: parser.parse_expr()? },
        LIMIT => PipeOperator::Limit {
            expr: parser.parse_expr()?,
            offset: parser.after(&[OFFSET], Parser::parse_expr)?,
        },
        ORDER => {
            parser.expect_keyword_is(BY)?;
            let exprs = parser.parse_comma_separated(Parser::parse_order_by_expr)?;
            PipeOperator::OrderBy { exprs }
        }
        AGGREGATE => {
            let item = Parser::parse_expr_with_alias_and_order_by;
            let full_table_exprs = match parser.peek_keyword(GROUP) {
                true => Vec::new(),
                false => parser.parse_comma_separated(item)?,
            };
            let group_by_expr = parser.list_after(&[GROUP, BY], item)?;
            PipeOperator::Aggregate { full_table_exprs, group_by_expr }
        }
        UNION => PipeOperator::Union {
            set_quantifier: parser.parse_set_quantifier(&Some(SetOperator::Union)),
            queries: parse_queries(parser)?,
        },
        _ => {
            if !parser.peek_keyword(DISTINCT) {
                return parser.fail("DISTINCT");
            }
            let set_quantifier = parser.parse_set_quantifier(&Some(SetOperator::Except));
            let queries = parse_queries(parser)?;
            match keyword {
                EXCEPT => PipeOperator::Except { set_quantifier, queries },
                _ => PipeOperator::Intersect { set_quantifier, queries },
            }
        }
    })
}

fn parse_queries(parser: &mut Parser<'_>) -> Parse<Vec<Query>> {
    parser.parse_comma_separated(|parser| parse_subquery(parser).map(|query| *query))
}
