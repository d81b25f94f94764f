//! The start of CREATE, and the statements for macros. sqlparser parses the other objects.

use datafusion::sql::sqlparser::ast::{
    DropFunction, FunctionDesc, MacroArg, MacroDefinition, Statement,
};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::{IsOptional, Parser};
use datafusion::sql::sqlparser::tokenizer::Token;

use super::create_table::parse_create_table;
use super::create_view::{VIEW_STARTS, parse_create_view};
use super::query::parse_query;
use crate::sql::parser::cursor::{Cursor, Parse, is_any_keyword, skip_to_closing};
use crate::sql::parser::names::is_keyword;

/// The words between CREATE and the kind of object.
#[derive(Clone, Copy)]
pub(super) struct Modifiers {
    pub(super) or_replace: bool,
    pub(super) temporary: bool,
    /// GLOBAL or LOCAL before TEMPORARY.
    pub(super) global: Option<bool>,
}

/// Parses a CREATE, or consumes nothing if it is one that sqlparser parses.
pub(super) fn parse_create(parser: &mut Parser<'_>) -> Parse<Option<Statement>> {
    use Keyword::{GLOBAL, LOCAL, OR, REPLACE, TABLE, TEMP, TEMPORARY, VIEW};
    let Some(kind) = peek_kind(parser) else { return Ok(None) };
    parser.advance_token();
    let modifiers = Modifiers {
        or_replace: parser.parse_keywords(&[OR, REPLACE]),
        global: parser.parse_one_of_keywords(&[GLOBAL, LOCAL]).map(|word| word == GLOBAL),
        temporary: parser.parse_one_of_keywords(&[TEMP, TEMPORARY]).is_some(),
    };
    if kind == VIEW {
        return parse_create_view(parser, modifiers).map(Some);
    }
    parser.expect_keyword_is(kind)?;
    Ok(Some(match kind {
        TABLE => parse_create_table(parser, modifiers)?,
        _ => parse_macro(parser, modifiers)?,
    }))
}

/// The kind of object that a CREATE is for, if this grammar has it.
fn peek_kind(parser: &Parser<'_>) -> Option<Keyword> {
    use Keyword::{FUNCTION, GLOBAL, LOCAL, MACRO, OR, REPLACE, TABLE, TEMP, TEMPORARY, VIEW};
    let is_modifier =
        |it: &&Token| is_any_keyword(it, &[GLOBAL, LOCAL, OR, REPLACE, TEMP, TEMPORARY]);
    let mut rest = parser.remaining().skip(1).skip_while(is_modifier);
    let Token::Word(word) = rest.next()? else { return None };
    match word.keyword {
        MACRO | TABLE => Some(word.keyword),
        FUNCTION => is_macro(rest).then_some(FUNCTION),
        other => VIEW_STARTS.contains(&other).then_some(VIEW),
    }
}

/// Whether the tokens after FUNCTION are `name(parameters) AS body`, and the body is not a string.
fn is_macro<'t>(mut tokens: impl Iterator<Item = &'t Token>) -> bool {
    tokens.any(|token| matches!(token, Token::LParen | Token::SemiColon))
        && skip_to_closing(&mut tokens)
        && tokens.next().is_some_and(|word| is_keyword(word, Keyword::AS))
        && !matches!(
            tokens.next(),
            Some(Token::SingleQuotedString(_) | Token::DollarQuotedString(_))
        )
}

/// `name([parameter [:= default], ...]) AS {expression | TABLE query}`
fn parse_macro(parser: &mut Parser<'_>, modifiers: Modifiers) -> Parse<Statement> {
    let Modifiers { or_replace, temporary, global: _ } = modifiers;
    let name = parser.parse_object_name(false)?;
    let parameter = |parser: &mut Parser<'_>| {
        let name = parser.parse_identifier()?;
        let has_default =
            parser.consume_token(&Token::Assignment) || parser.consume_token(&Token::RArrow);
        Ok(MacroArg { name, default_expr: has_default.then(|| parser.parse_expr()).transpose()? })
    };
    let args =
        parser.in_parens(|parser| parser.parse_comma_separated0(parameter, Token::RParen))?;
    parser.expect_keyword_is(Keyword::AS)?;
    let definition = match parser.parse_keyword(Keyword::TABLE) {
        true => MacroDefinition::Table(parse_query(parser)?),
        false => MacroDefinition::Expr(parser.parse_expr()?),
    };
    let args = (!args.is_empty()).then_some(args);
    Ok(Statement::CreateMacro { or_replace, temporary, name, args, definition })
}

/// `DROP MACRO [TABLE] [IF EXISTS] name, ... [CASCADE | RESTRICT]`, if that follows.
pub(super) fn parse_drop_macro(parser: &mut Parser<'_>) -> Parse<Option<Statement>> {
    use Keyword::{CASCADE, DROP, EXISTS, IF, MACRO, RESTRICT, TABLE};
    parser.after(&[DROP, MACRO], |parser| {
        let _ = parser.parse_keyword(TABLE);
        let if_exists = parser.parse_keywords(&[IF, EXISTS]);
        let func_desc = parser.parse_comma_separated(|parser| {
            let name = parser.parse_object_name(false)?;
            // All overloads are dropped, whatever parameters are listed.
            parser.parse_parenthesized_column_list(IsOptional::Optional, true)?;
            Ok(FunctionDesc { name, args: None })
        })?;
        // Nothing depends on a macro: it is expanded where it is used.
        let _ = parser.parse_one_of_keywords(&[CASCADE, RESTRICT]);
        Ok(Statement::DropFunction(DropFunction { if_exists, func_desc, drop_behavior: None }))
    })
}
