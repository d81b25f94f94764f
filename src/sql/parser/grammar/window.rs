//! Window specifications and their frames.

use datafusion::sql::sqlparser::ast::{
    NamedWindowDefinition, NamedWindowExpr, WindowFrame, WindowFrameBound, WindowSpec, WindowType,
};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::Parser;
use datafusion::sql::sqlparser::tokenizer::Token;

use crate::ast::build;
use crate::parser::cursor::{Cursor, Parse, is_any_keyword, is_word};
use crate::parser::markers::EXCLUSION;

const UNITS: [Keyword; 3] = [Keyword::GROUPS, Keyword::RANGE, Keyword::ROWS];
const EXCLUDED: [&str; 4] = ["CURRENT ROW", "GROUP", "TIES", "NO OTHERS"];

/// What follows OVER.
pub(super) fn parse_window(parser: &mut Parser<'_>) -> Parse<WindowType> {
    Ok(match parser.ahead(0) {
        Token::LParen => WindowType::WindowSpec(parser.in_parens(parse_specification)?),
        _ => WindowType::NamedWindow(parser.parse_identifier()?),
    })
}

/// `name AS window`
pub(super) fn parse_named_window(parser: &mut Parser<'_>) -> Parse<NamedWindowDefinition> {
    let name = parser.parse_identifier()?;
    parser.expect_keyword_is(Keyword::AS)?;
    let window = match parse_window(parser)? {
        WindowType::WindowSpec(specification) => NamedWindowExpr::WindowSpec(specification),
        WindowType::NamedWindow(other) => NamedWindowExpr::NamedWindow(other),
    };
    Ok(NamedWindowDefinition(name, window))
}

/// `[name] [PARTITION BY keys] [ORDER BY keys] [frame]`
fn parse_specification(parser: &mut Parser<'_>) -> Parse<WindowSpec> {
    use Keyword::{BY, ORDER, PARTITION};
    let first = parser.ahead(0);
    let has_name = matches!(first, Token::Word(_))
        && !is_any_keyword(first, &[ORDER, PARTITION])
        && !is_any_keyword(first, &UNITS);
    Ok(WindowSpec {
        window_name: has_name.then(|| parser.parse_identifier()).transpose()?,
        partition_by: parser.list_after(&[PARTITION, BY], Parser::parse_expr)?,
        order_by: parser.list_after(&[ORDER, BY], Parser::parse_order_by_expr)?,
        window_frame: (*parser.ahead(0) != Token::RParen)
            .then(|| parse_frame(parser))
            .transpose()?,
    })
}

/// A frame. With an EXCLUDE clause, a marker takes the place of its last bound.
fn parse_frame(parser: &mut Parser<'_>) -> Parse<WindowFrame> {
    let mut frame = parser.parse_window_frame()?;
    if !parser.parse_keyword(Keyword::EXCLUDE) {
        return Ok(frame);
    }
    let is_next = |phrase: &&str| {
        phrase.split(' ').enumerate().all(|(at, word)| is_word(parser.ahead(at), word))
    };
    let Some(excluded) = EXCLUDED.into_iter().find(is_next) else {
        return parser.fail("CURRENT ROW, GROUP, TIES or NO OTHERS");
    };
    excluded.split(' ').for_each(|_| parser.advance_token());
    let last = frame.end_bound.as_mut().unwrap_or(&mut frame.start_bound);
    let (offset, bound) = match std::mem::replace(last, WindowFrameBound::CurrentRow) {
        WindowFrameBound::Preceding(Some(offset)) => (Some(*offset), "PRECEDING".to_string()),
        WindowFrameBound::Following(Some(offset)) => (Some(*offset), "FOLLOWING".to_string()),
        fixed => (None, fixed.to_string()),
    };
    let args = offset.into_iter().chain([build::text(format!("{bound} EXCLUDE {excluded}"))]);
    *last = WindowFrameBound::Following(Some(Box::new(build::call(EXCLUSION, args))));
    Ok(frame)
}
