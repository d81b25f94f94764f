//! SELECT: its clauses, its list of items, and the options of a wildcard.

use datafusion::sql::sqlparser::ast::helpers::attached_token::AttachedToken;
use datafusion::sql::sqlparser::ast::{
    ExceptSelectItem, ExcludeSelectItem, Expr, GroupByExpr, Ident, IlikeSelectItem,
    ReplaceSelectItem, Select, SelectFlavor, SelectInto, SelectItem,
    SelectItemQualifiedWildcardKind, WildcardAdditionalOptions,
};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::{IsOptional, Parser};
use datafusion::sql::sqlparser::tokenizer::Token;

use super::expr::is_unpack;
use super::sample::parse_using_sample;
use super::{from, window};
use crate::ast::build;
use crate::parser::cursor::{Cursor, Parse, is_word, skip_to_closing};
use crate::parser::markers::NameFilter;
use crate::parser::names::continues_operand;

/// An empty SELECT that starts at the last consumed token.
fn begin(parser: &Parser<'_>) -> Box<Select> {
    let select_token = AttachedToken(parser.get_current_token().clone());
    Box::new(Select { select_token, ..build::select([], []) })
}

/// What follows the word SELECT.
pub(super) fn parse_select(parser: &mut Parser<'_>) -> Parse<Box<Select>> {
    let mut select = begin(parser);
    parse_projection(parser, &mut select)?;
    select.from = parser.after(&[Keyword::FROM], from::parse_tables)?.unwrap_or_default();
    parse_clauses(parser, &mut select)?;
    Ok(select)
}

/// What follows a FROM that starts a query: `tables [SELECT items] clauses`.
pub(super) fn parse_from_first(parser: &mut Parser<'_>) -> Parse<Box<Select>> {
    let mut select = begin(parser);
    (select.from, select.flavor) = (from::parse_tables(parser)?, SelectFlavor::FromFirst);
    parse_using_sample(parser, &mut select)?;
    let has_items = parser.parse_keyword(Keyword::SELECT);
    if has_items {
        parse_projection(parser, &mut select)?;
    }
    let tables_end = parser.index();
    parse_clauses(parser, &mut select)?;
    match has_items {
        true => {}
        false if parser.index() == tables_end && select.prewhere.is_none() => {
            select.flavor = SelectFlavor::FromFirstNoSelect;
        }
        false => select.projection.push(build::wildcard()),
    }
    Ok(select)
}

/// What follows words that stand for `SELECT * FROM`, such as TABLE.
pub(super) fn parse_select_all(parser: &mut Parser<'_>) -> Parse<Box<Select>> {
    let mut select = begin(parser);
    (select.projection, select.from) = (vec![build::wildcard()], from::parse_tables(parser)?);
    parse_clauses(parser, &mut select)?;
    Ok(select)
}

/// `[ALL | DISTINCT [ON (keys)]] [items] [INTO table]`
fn parse_projection(parser: &mut Parser<'_>, select: &mut Select) -> Parse<()> {
    use Keyword::{FROM, INTO, TABLE, TEMP, TEMPORARY, UNLOGGED};
    select.distinct = parser.parse_all_or_distinct()?;
    if !parser.peek_keyword(FROM) {
        select.projection = parse_items(parser)?;
    }
    select.into = parser.after(&[INTO], |parser| {
        Ok(SelectInto {
            temporary: parser.parse_one_of_keywords(&[TEMP, TEMPORARY]).is_some(),
            unlogged: parser.parse_keyword(UNLOGGED),
            table: parser.parse_keyword(TABLE),
            name: parser.parse_object_name(false)?,
        })
    })?;
    Ok(())
}

/// The clauses after FROM. `USING SAMPLE` may follow any of them.
fn parse_clauses(parser: &mut Parser<'_>, select: &mut Select) -> Parse<()> {
    use Keyword::{HAVING, QUALIFY, WINDOW};
    parse_using_sample(parser, select)?;
    select.selection = parser.parse_where()?;
    parse_using_sample(parser, select)?;
    select.group_by = parse_group_by(parser)?;
    parse_using_sample(parser, select)?;
    select.having = parser.after(&[HAVING], Parser::parse_expr)?;
    parse_using_sample(parser, select)?;
    select.named_window = parser.list_after(&[WINDOW], window::parse_named_window)?;
    select.window_before_qualify = !select.named_window.is_empty();
    select.qualify = parser.after(&[QUALIFY], Parser::parse_expr)?;
    if !select.window_before_qualify {
        select.named_window = parser.list_after(&[WINDOW], window::parse_named_window)?;
    }
    parse_using_sample(parser, select)
}

pub(super) fn parse_group_by(parser: &mut Parser<'_>) -> Parse<GroupByExpr> {
    let none = || GroupByExpr::Expressions(Vec::new(), Vec::new());
    Ok(parser.parse_optional_group_by()?.unwrap_or_else(none))
}

pub(crate) fn parse_items(parser: &mut Parser<'_>) -> Parse<Vec<SelectItem>> {
    parser.parse_comma_separated(parse_item)
}

fn parse_item(parser: &mut Parser<'_>) -> Parse<SelectItem> {
    if let Some(alias) = parser.parse_prefix_alias()? {
        return Ok(build::item(parser.parse_expr()?, alias));
    }
    if is_unpack(parser) {
        return Ok(SelectItem::UnnamedExpr(parser.parse_expr()?));
    }
    if !is_wildcard(parser) {
        return parser.parse_select_item();
    }
    Ok(match parser.parse_wildcard_expr()? {
        Expr::QualifiedWildcard(table, star) => SelectItem::QualifiedWildcard(
            SelectItemQualifiedWildcardKind::ObjectName(table),
            parse_wildcard_options(parser, star)?,
        ),
        Expr::Wildcard(star) => SelectItem::Wildcard(parse_wildcard_options(parser, star)?),
        _ => return parser.fail("a wildcard"),
    })
}

/// Whether `*` or `table.*` follows.
fn is_wildcard(parser: &Parser<'_>) -> bool {
    let mut tokens = parser.remaining();
    loop {
        match tokens.next() {
            Some(Token::Mul) => return true,
            Some(Token::Word(_) | Token::SingleQuotedString(_))
                if tokens.next() == Some(&Token::Period) => {}
            _ => return false,
        }
    }
}

/// `[LIKE pattern | EXCLUDE names] [EXCEPT names | name filter] [REPLACE items] [RENAME items]`
pub(super) fn parse_wildcard_options(
    parser: &mut Parser<'_>,
    wildcard_token: AttachedToken,
) -> Parse<WildcardAdditionalOptions> {
    let mut options = WildcardAdditionalOptions { wildcard_token, ..Default::default() };
    // Names match without regard to case, so LIKE is ILIKE. The token records it for a remark.
    if parser.is_ahead(0, Keyword::LIKE) {
        options.wildcard_token.0.token = parser.ahead(0).clone();
    }
    if parser.parse_one_of_keywords(&[Keyword::LIKE, Keyword::ILIKE]).is_some() {
        options.opt_ilike = Some(IlikeSelectItem { pattern: parse_pattern(parser)? });
    } else {
        options.opt_exclude = parser.parse_optional_select_item_exclude()?;
    }
    if let Some(filter) = parse_name_filter(parser) {
        let pattern = Ident::with_quote('\'', parse_pattern(parser)?);
        let first_element = Ident::new(filter.marker());
        options.opt_except =
            Some(ExceptSelectItem { first_element, additional_elements: vec![pattern] });
    } else if options.opt_exclude.is_none() && has_qualified_except(parser) {
        // The node of EXCEPT has no room for a qualifier.
        parser.advance_token();
        let names =
            parser.parse_parenthesized_qualified_column_list(IsOptional::Mandatory, false)?;
        options.opt_exclude = Some(ExcludeSelectItem::Multiple(names));
    } else {
        options.opt_except = parser.parse_optional_select_item_except()?;
    }
    options.opt_replace = match *parser.ahead(1) == Token::LParen && is_replace_list(parser) {
        true => parser.parse_optional_select_item_replace()?,
        false => parser.after(&[Keyword::REPLACE], |parser| {
            Ok(ReplaceSelectItem { items: vec![Box::new(parser.parse_replace_elements()?)] })
        })?,
    };
    options.opt_rename = parser.parse_optional_select_item_rename()?;
    Ok(options)
}

/// Whether the parentheses after the next word enclose items, unlike those of
/// `REPLACE (a) + 1 AS a`.
fn is_replace_list(parser: &Parser<'_>) -> bool {
    let mut tokens = parser.remaining().skip(2);
    skip_to_closing(&mut tokens);
    match tokens.next() {
        Some(next @ Token::Word(_)) => !continues_operand(next),
        Some(Token::Comma | Token::RParen | Token::SemiColon) | None => true,
        Some(other) => *other == Token::VerticalBarRightAngleBracket,
    }
}

fn has_qualified_except(parser: &Parser<'_>) -> bool {
    let mut list = parser.remaining().skip(2).take_while(|token| **token != Token::RParen);
    parser.peek_keyword(Keyword::EXCEPT)
        && *parser.ahead(1) == Token::LParen
        && list.any(|token| *token == Token::Period)
}

fn parse_name_filter(parser: &mut Parser<'_>) -> Option<NameFilter> {
    let filter = NameFilter::ALL.into_iter().find(|filter| {
        filter.keywords().split(' ').enumerate().all(|(at, word)| is_word(parser.ahead(at), word))
    })?;
    filter.keywords().split(' ').for_each(|_| parser.advance_token());
    Some(filter)
}

fn parse_pattern(parser: &mut Parser<'_>) -> Parse<String> {
    let Token::SingleQuotedString(pattern) = parser.ahead(0).clone() else {
        return parser.fail("a pattern in single quotes");
    };
    parser.advance_token();
    Ok(pattern)
}
