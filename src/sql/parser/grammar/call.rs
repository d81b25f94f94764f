//! Function calls, with the clauses of aggregate and window functions.

use datafusion::sql::sqlparser::ast::helpers::attached_token::AttachedToken;
use datafusion::sql::sqlparser::ast::{
    DuplicateTreatment, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArgumentClause,
    FunctionArgumentList, FunctionArguments, NullTreatment, WildcardAdditionalOptions,
};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::Parser;
use datafusion::sql::sqlparser::tokenizer::Token;

use super::expr::is_unpack;
use super::select::parse_wildcard_options;
use super::window::parse_window;
use crate::ast::build;
use crate::parser::cursor::{Cursor, Parse};

/// `name(arguments) [WITHIN GROUP (..)] [FILTER (..)] [IGNORE NULLS] [OVER window]`
pub(super) fn parse_call(parser: &mut Parser<'_>) -> Parse<Expr> {
    use Keyword::{BY, FILTER, GROUP, ORDER, OVER, WHERE, WITHIN};
    let name = parser.parse_identifier()?.into();
    let args = parser.in_parens(parse_arguments)?;
    let within_group = parser.after(&[WITHIN, GROUP], |parser| {
        parser.in_parens(|parser| {
            parser.expect_keywords(&[ORDER, BY])?;
            parser.parse_comma_separated(Parser::parse_order_by_expr)
        })
    })?;
    // Without a parenthesis, the word is an alias.
    let filter = match *parser.ahead(1) == Token::LParen && parser.parse_keyword(FILTER) {
        true => Some(Box::new(parser.in_parens(|parser| {
            let _ = parser.parse_keyword(WHERE);
            parser.parse_expr()
        })?)),
        false => None,
    };
    let is_treated = |it: &_| matches!(it, FunctionArgumentClause::IgnoreOrRespectNulls(_));
    let null_treatment =
        if args.clauses.iter().any(is_treated) { None } else { parse_null_treatment(parser) };
    Ok(Expr::Function(Function {
        name,
        uses_odbc_syntax: false,
        parameters: FunctionArguments::None,
        args: FunctionArguments::List(args),
        within_group: within_group.unwrap_or_default(),
        filter,
        null_treatment,
        over: parser.after(&[OVER], parse_window)?,
    }))
}

/// `[ALL | DISTINCT] [argument, ...] [IGNORE NULLS] [ORDER BY keys]`
fn parse_arguments(parser: &mut Parser<'_>) -> Parse<FunctionArgumentList> {
    use Keyword::{ALL, BY, DISTINCT, ORDER};
    let mut list = build::argument_list([]);
    if *parser.ahead(0) == Token::RParen {
        return Ok(list);
    }
    list.duplicate_treatment = parser.parse_one_of_keywords(&[ALL, DISTINCT]).map(|word| {
        if word == ALL { DuplicateTreatment::All } else { DuplicateTreatment::Distinct }
    });
    list.args = match parser.is_ahead(0, ORDER) && parser.is_ahead(1, BY) {
        // `rank(ORDER BY x)`. Printed without an argument, it would not parse as sqlparser's.
        true => vec![FunctionArg::Unnamed(FunctionArgExpr::Wildcard)],
        false => parser.parse_comma_separated(parse_argument)?,
    };
    let mut treatment = parse_null_treatment(parser);
    let order = parser.list_after(&[ORDER, BY], Parser::parse_order_by_expr)?;
    treatment = treatment.or_else(|| parse_null_treatment(parser));
    list.clauses.extend(treatment.map(FunctionArgumentClause::IgnoreOrRespectNulls));
    list.clauses.extend((!order.is_empty()).then_some(FunctionArgumentClause::OrderBy(order)));
    Ok(list)
}

/// An expression, a named argument, or a wildcard with its options.
pub(super) fn parse_argument(parser: &mut Parser<'_>) -> Parse<FunctionArg> {
    if is_unpack(parser) {
        return parser.parse_expr().map(build::argument);
    }
    if *parser.ahead(0) != Token::Mul {
        return parser.parse_function_args();
    }
    let star = AttachedToken(parser.next_token());
    let options = parse_wildcard_options(parser, star)?;
    Ok(FunctionArg::Unnamed(match options == WildcardAdditionalOptions::default() {
        true => FunctionArgExpr::Wildcard,
        false => FunctionArgExpr::WildcardWithOptions(options),
    }))
}

fn parse_null_treatment(parser: &mut Parser<'_>) -> Option<NullTreatment> {
    use Keyword::{IGNORE, NULLS, RESPECT};
    match parser.parse_keywords(&[IGNORE, NULLS]) {
        true => Some(NullTreatment::IgnoreNulls),
        false => parser.parse_keywords(&[RESPECT, NULLS]).then_some(NullTreatment::RespectNulls),
    }
}
