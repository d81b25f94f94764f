//! The expressions that contain a query or a type, and those that sqlparser lacks: lists with
//! comprehensions, IN with a list, and `*COLUMNS(..)`. The dialect calls these before sqlparser's
//! rules.

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, CastKind, DataType, Expr, Function, FunctionArguments, Ident, LambdaFunction,
    LambdaFunctionParameter, LambdaSyntax, OneOrManyWithParens, UnaryOperator, Value,
};
use datafusion::sql::sqlparser::dialect::{Dialect, Precedence};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::Parser;
use datafusion::sql::sqlparser::tokenizer::Token;

use super::call::parse_call;
use super::query::{Enclosed, enclosed, parse_query, parse_subquery, starts_query};
use super::{nest, types};
use crate::ast::build;
use crate::parser::cursor::{Cursor, Parse, is_any_keyword, is_word};
use crate::parser::dialect::{IN_VALUE, NOT_IN_VALUE, SwathDialect};
use crate::parser::markers::UNPACK;

/// Before a parenthesis these words start an expression with a grammar of its own, not a call.
const SPECIAL_FORMS: [Keyword; 22] = {
    use Keyword::{
        CASE, CEIL, CONVERT, CURRENT_DATE, CURRENT_TIME, CURRENT_TIMESTAMP, EXTRACT, FALSE, FLOOR,
        INTERVAL, LAMBDA, LOCALTIME, LOCALTIMESTAMP, NOT, NULL, OVERLAY, POSITION, STRUCT, SUBSTR,
        SUBSTRING, TRUE, TRY_CONVERT,
    };
    [
        CASE,
        CEIL,
        CONVERT,
        CURRENT_DATE,
        CURRENT_TIME,
        CURRENT_TIMESTAMP,
        EXTRACT,
        FALSE,
        FLOOR,
        INTERVAL,
        LAMBDA,
        LOCALTIME,
        LOCALTIMESTAMP,
        NOT,
        NULL,
        OVERLAY,
        POSITION,
        STRUCT,
        SUBSTR,
        SUBSTRING,
        TRUE,
        TRY_CONVERT,
    ]
};

/// Parses an operand, or consumes nothing if sqlparser parses it.
pub(in crate::parser) fn parse_prefix(parser: &mut Parser<'_>) -> Parse<Option<Expr>> {
    let keyword = match (parser.ahead(0), parser.ahead(1)) {
        (Token::LParen, _) if enclosed(parser.remaining()) == Enclosed::Query => {
            return nest(|| parse_subquery(parser)).map(|query| Some(Expr::Subquery(query)));
        }
        (Token::LBracket, _) => return parse_list(parser).map(Some),
        // Before a letter, `@` starts a name.
        (Token::AtSign, Token::LParen | Token::Minus) => {
            parser.advance_token();
            let level = SwathDialect::default().prec_value(Precedence::PlusMinus) - 1;
            return Ok(Some(build::call("abs", [parser.parse_subexpr(level)?])));
        }
        // Before a word, the second colon starts a parameter.
        (Token::Minus, Token::Colon)
            if parser.consumed().next() == Some(&Token::Colon)
                && !matches!(parser.ahead(2), Token::Word(_)) =>
        {
            parser.advance_token();
            return Ok(Some(omitted_bound()));
        }
        (Token::Mul, _) if is_unpack(parser) => {
            parser.advance_token();
            return Ok(Some(build::call(UNPACK, [parse_call(parser)?])));
        }
        (Token::Word(_), _) if starts_quantified_query(parser) => {
            // In parentheses of its own, so that the printed form starts with SELECT.
            let rows = build::derived(*nest(|| parse_query(parser))?, None);
            return Ok(Some(Expr::Subquery(Box::new(build::select_all(rows)))));
        }
        (Token::Word(word), _) if word.keyword == Keyword::NOT => word.keyword,
        (Token::Word(word), Token::LParen) => word.keyword,
        _ => return Ok(None),
    };
    Ok(Some(match keyword {
        Keyword::CAST => parse_cast(parser, CastKind::Cast)?,
        Keyword::SAFE_CAST => parse_cast(parser, CastKind::SafeCast)?,
        Keyword::TRY_CAST => parse_cast(parser, CastKind::TryCast)?,
        Keyword::EXISTS => parse_exists(parser)?,
        Keyword::NOT
            if parser.is_ahead(1, Keyword::EXISTS) && *parser.ahead(2) == Token::LParen =>
        {
            parse_exists(parser)?
        }
        Keyword::ARRAY if enclosed(parser.remaining().skip(1)) != Enclosed::Other => {
            let name = parser.parse_identifier()?.into();
            let args = FunctionArguments::Subquery(nest(|| parse_subquery(parser))?);
            Expr::Function(Function { name, ..build::function_with("", args) })
        }
        Keyword::TRIM => return parse_trim_from(parser),
        _ if SPECIAL_FORMS.contains(&keyword) => return Ok(None),
        // Oracle's outer join `a(+)`, and a literal such as `DECIMAL(5, 2) '1.5'`.
        _ if (parser.ahead(2), parser.ahead(3)) == (&Token::Plus, &Token::RParen) => {
            return Ok(None);
        }
        _ if keyword != Keyword::NoKeyword && is_typed_literal(parser) => return Ok(None),
        _ => parse_call(parser)?,
    }))
}

/// The `-` of `list[:-:step]`, which stands for a missing end.
pub(crate) fn omitted_bound() -> Expr {
    Expr::Identifier(Ident::new("-"))
}

/// Parses an operator and its right side, or consumes nothing if sqlparser parses them.
pub(in crate::parser) fn parse_infix(
    parser: &mut Parser<'_>,
    left: &Expr,
    precedence: u8,
) -> Parse<Option<Expr>> {
    let expr = || Box::new(left.clone());
    if *parser.ahead(0) == Token::DoubleColon && types::needs_grammar(parser, 1) {
        parser.advance_token();
        let (kind, data_type) = (CastKind::DoubleColon, types::parse_type(parser)?);
        return Ok(Some(Expr::Cast { kind, expr: expr(), data_type, array: false, format: None }));
    }
    let negated = parser.is_ahead(0, Keyword::NOT);
    let operand_at = 1 + usize::from(negated);
    if !parser.is_ahead(operand_at - 1, Keyword::IN) || parser.is_ahead(operand_at, Keyword::UNNEST)
    {
        return Ok(None);
    }
    (0..operand_at).for_each(|_| parser.advance_token());
    Ok(Some(match parser.ahead(0) {
        Token::LParen if enclosed(parser.remaining()) == Enclosed::Other => {
            let list =
                parser.in_parens(|parser| parser.parse_comma_separated(Parser::parse_expr))?;
            Expr::InList { expr: expr(), list, negated }
        }
        Token::LParen => {
            Expr::InSubquery { expr: expr(), subquery: nest(|| parse_subquery(parser))?, negated }
        }
        Token::LBracket | Token::Placeholder(_) | Token::SingleQuotedString(_) | Token::Word(_) => {
            search(expr(), parser.parse_subexpr(precedence)?, negated)
        }
        _ => return parser.fail("a list or a subquery"),
    }))
}

/// `value [NOT] IN list`. A NULL in a list matches nothing, while one in parentheses makes the
/// result unknown. So only a list of constants can become the latter form, by which scans prune.
fn search(value: Box<Expr>, searched: Expr, negated: bool) -> Expr {
    if let Expr::Array(array) = &searched
        && !array.named
    {
        let list =
            Vec::from_iter(array.elem.iter().filter(|item| **item != build::null()).cloned());
        if !list.is_empty() && list.iter().all(is_known_constant) {
            return Expr::InList { expr: value, list, negated };
        }
    }
    let op = BinaryOperator::Custom(if negated { NOT_IN_VALUE } else { IN_VALUE }.to_string());
    Expr::BinaryOp { left: value, op, right: Box::new(searched) }
}

/// Whether an expression is a literal other than NULL, possibly with a sign or a cast.
fn is_known_constant(expr: &Expr) -> bool {
    match expr {
        Expr::Value(literal) => !matches!(literal.value, Value::Null | Value::Placeholder(_)),
        Expr::TypedString(_) => true,
        // A nested type reads the string 'null' as NULL.
        Expr::Cast {
            data_type: DataType::Array(_) | DataType::Map(..) | DataType::Tuple(_),
            ..
        } => false,
        Expr::Cast { kind: CastKind::Cast | CastKind::DoubleColon, expr, .. }
        | Expr::UnaryOp { op: UnaryOperator::Minus | UnaryOperator::Plus, expr }
        | Expr::Nested(expr) => is_known_constant(expr),
        _ => false,
    }
}

/// Whether `*COLUMNS(` follows.
pub(super) fn is_unpack(parser: &Parser<'_>) -> bool {
    *parser.ahead(0) == Token::Mul
        && is_word(parser.ahead(1), "columns")
        && *parser.ahead(2) == Token::LParen
}

/// Whether a query follows `ANY (`. sqlparser consumes that parenthesis unless SELECT or WITH
/// follows.
fn starts_quantified_query(parser: &Parser<'_>) -> bool {
    use Keyword::{ALL, ANY, SOME};
    let mut before = parser.consumed();
    before.next() == Some(&Token::LParen)
        && before.next().is_some_and(|word| is_any_keyword(word, &[ALL, ANY, SOME]))
        && starts_query(parser.remaining())
}

fn is_typed_literal(parser: &mut Parser<'_>) -> bool {
    let mut is_literal = false;
    // It always fails, so that nothing is consumed.
    let _ = parser.try_parse(|parser| {
        let is_built_in = !matches!(parser.parse_data_type()?, DataType::Custom(..));
        is_literal = is_built_in && matches!(parser.ahead(0), Token::SingleQuotedString(_));
        parser.fail::<()>("nothing")
    });
    is_literal
}

/// `CAST(value AS type [FORMAT ..])`
fn parse_cast(parser: &mut Parser<'_>, kind: CastKind) -> Parse<Expr> {
    parser.advance_token();
    parser.in_parens(|parser| {
        let expr = Box::new(parser.parse_expr()?);
        parser.expect_keyword_is(Keyword::AS)?;
        let (data_type, format) =
            (types::parse_type(parser)?, parser.parse_optional_cast_format()?);
        Ok(Expr::Cast { kind, expr, data_type, array: false, format })
    })
}

fn parse_exists(parser: &mut Parser<'_>) -> Parse<Expr> {
    let negated = parser.parse_keyword(Keyword::NOT);
    parser.advance_token();
    Ok(Expr::Exists { subquery: nest(|| parse_subquery(parser))?, negated })
}

/// `trim([side] FROM string)`, if that follows. sqlparser requires characters before FROM.
fn parse_trim_from(parser: &mut Parser<'_>) -> Parse<Option<Expr>> {
    use Keyword::{BOTH, FROM, LEADING, TRAILING};
    let has_side = is_any_keyword(parser.ahead(2), &[BOTH, LEADING, TRAILING]);
    if !parser.is_ahead(2 + usize::from(has_side), FROM) {
        return Ok(None);
    }
    parser.advance_token();
    parser.in_parens(|parser| {
        let trim_where = has_side.then(|| parser.parse_trim_where()).transpose()?;
        parser.advance_token();
        let expr = Box::new(parser.parse_expr()?);
        Ok(Some(Expr::Trim { expr, trim_where, trim_what: None, trim_characters: None }))
    })
}

/// `[item, ...]` or `[item FOR x [, number] IN list [IF condition]]`
fn parse_list(parser: &mut Parser<'_>) -> Parse<Expr> {
    parser.advance_token();
    let mut items = parser.parse_comma_separated0(Parser::parse_expr, Token::RBracket)?;
    let list = match items.len() == 1 && parser.parse_keyword(Keyword::FOR) {
        true => parse_comprehension(parser, items.remove(0))?,
        false => build::array(items),
    };
    parser.expect_token(&Token::RBracket)?;
    Ok(list)
}

/// What follows FOR, as calls of `list_transform` and `list_filter`.
fn parse_comprehension(parser: &mut Parser<'_>, item: Expr) -> Parse<Expr> {
    let parameter = |name: Ident| LambdaFunctionParameter { name, data_type: None };
    let element = parameter(parser.parse_identifier()?);
    let has_number = parser.consume_token(&Token::Comma);
    let params = match has_number {
        true => OneOrManyWithParens::Many(vec![element, parameter(parser.parse_identifier()?)]),
        false => OneOrManyWithParens::One(element),
    };
    let apply = |function: &str, list: Expr, body: Expr| {
        let (params, body) = (params.clone(), Box::new(body));
        let lambda = LambdaFunction { params, body, syntax: LambdaSyntax::Arrow };
        build::call(function, [list, Expr::Lambda(lambda)])
    };
    let nested = |expr: Expr| Expr::Nested(Box::new(expr));
    parser.expect_keyword_is(Keyword::IN)?;
    let list = parser.parse_expr()?;
    Ok(match parser.after(&[Keyword::IF], Parser::parse_expr)?.map(nested) {
        None => apply("list_transform", list, nested(item)),
        // The items that remain keep their numbers, so the filter comes last.
        Some(condition) if has_number => {
            let kept = build::case([(condition, build::array([item]))], None);
            let is_kept = build::lambda("item", build::is_not_null(build::identifier("item")));
            let lists = build::call("list_filter", [apply("list_transform", list, kept), is_kept]);
            build::call("flatten", [lists])
        }
        Some(condition) => {
            apply("list_transform", apply("list_filter", list, condition), nested(item))
        }
    })
}
