//! INSERT, UPDATE and DELETE.

use datafusion::sql::sqlparser::ast::helpers::attached_token::AttachedToken;
use datafusion::sql::sqlparser::ast::{
    ConflictTarget, Delete, DoUpdate, FromTable, Insert, OnConflict, OnConflictAction, OnInsert,
    SelectItem, SqliteOnConflict, Statement, TableAliasWithoutColumns, TableWithJoins, Update,
    UpdateTableFromKind,
};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::{IsOptional, Parser};
use datafusion::sql::sqlparser::tokenizer::Token;

use super::query::{is_query_in_parens, parse_query};
use super::{from, join, sample, select};
use crate::sql::ast::build;
use crate::sql::parser::cursor::{Cursor, Parse};
use crate::sql::parser::markers::BY_NAME;

/// ```text
/// {INSERT [OR {IGNORE | REPLACE}] | REPLACE} [INTO] [TABLE] name [AS alias] [(columns)]
///     [BY {NAME | POSITION}] {query | DEFAULT VALUES} [ON CONFLICT ..] [RETURNING items]
/// ```
pub(super) fn parse_insert(parser: &mut Parser<'_>) -> Parse<Statement> {
    use Keyword::{
        AS, BY, CONFLICT, DEFAULT, IGNORE, INTO, NAME, ON, OR, POSITION, REPLACE, TABLE, VALUES,
    };
    let replace_into = parser.is_ahead(0, REPLACE);
    let insert_token = AttachedToken(parser.next_token());
    let or = match parser.parse_keywords(&[OR, REPLACE]) || parser.parse_keyword(REPLACE) {
        true => Some(SqliteOnConflict::Replace),
        false => parser.parse_keywords(&[OR, IGNORE]).then_some(SqliteOnConflict::Ignore),
    };
    let (into, has_table_keyword) = (parser.parse_keyword(INTO), parser.parse_keyword(TABLE));
    let table = from::parse_table_name(parser)?;
    let mut insert =
        Insert { insert_token, or, into, has_table_keyword, replace_into, ..build::insert(table) };
    let alias = parser.after(&[AS], Parser::parse_identifier)?;
    insert.table_alias = alias.map(|alias| TableAliasWithoutColumns { explicit: true, alias });
    if parser.parse_keywords(&[BY, NAME]) {
        insert.columns.push(build::object_name(BY_NAME));
    } else {
        let _ = parser.parse_keywords(&[BY, POSITION]);
        if !is_query_in_parens(parser) {
            insert.columns =
                parser.parse_parenthesized_qualified_column_list(IsOptional::Optional, false)?;
        }
    }
    if !(insert.columns.is_empty() && parser.parse_keywords(&[DEFAULT, VALUES])) {
        insert.source = Some(parse_query(parser)?);
    }
    insert.on = parser.after(&[ON, CONFLICT], parse_on_conflict)?.map(OnInsert::OnConflict);
    insert.returning = parse_returning(parser)?;
    Ok(Statement::Insert(insert))
}

/// `[(columns) | ON CONSTRAINT name] DO {NOTHING | UPDATE SET assignments [WHERE condition]}`
fn parse_on_conflict(parser: &mut Parser<'_>) -> Parse<OnConflict> {
    use Keyword::{CONSTRAINT, DO, NOTHING, ON, SET, UPDATE};
    let conflict_target = match parser.ahead(0) {
        Token::LParen => Some(ConflictTarget::Columns(
            parser.parse_parenthesized_column_list(IsOptional::Mandatory, false)?,
        )),
        _ => parser
            .after(&[ON, CONSTRAINT], |parser| parser.parse_object_name(false))?
            .map(ConflictTarget::OnConstraint),
    };
    parser.expect_keyword_is(DO)?;
    let action = if parser.parse_keyword(NOTHING) {
        OnConflictAction::DoNothing
    } else {
        parser.expect_keywords(&[UPDATE, SET])?;
        let assignments = parser.parse_comma_separated(Parser::parse_assignment)?;
        OnConflictAction::DoUpdate(DoUpdate { assignments, selection: parser.parse_where()? })
    };
    Ok(OnConflict { conflict_target, action })
}

/// `UPDATE table SET assignments [FROM tables] [WHERE condition] [RETURNING items]`, with FROM before
/// or after SET.
pub(super) fn parse_update(parser: &mut Parser<'_>) -> Parse<Statement> {
    let update_token = AttachedToken(parser.next_token());
    let table = join::parse_joined_table(parser)?;
    let mut from =
        parser.after(&[Keyword::FROM], parse_others)?.map(UpdateTableFromKind::BeforeSet);
    parser.expect_keyword_is(Keyword::SET)?;
    let assignments = parser.parse_comma_separated(Parser::parse_assignment)?;
    if from.is_none() {
        from = parser.after(&[Keyword::FROM], parse_others)?.map(UpdateTableFromKind::AfterSet);
    }
    Ok(Statement::Update(Update {
        update_token,
        table,
        assignments,
        from,
        selection: parser.parse_where()?,
        returning: parse_returning(parser)?,
        // Lowering refuses these two with a hint.
        order_by: parser.list_after(&[Keyword::ORDER, Keyword::BY], Parser::parse_order_by_expr)?,
        limit: parser.after(&[Keyword::LIMIT], Parser::parse_expr)?,
        optimizer_hints: Vec::new(),
        output: None,
        or: None,
    }))
}

/// `DELETE [FROM] table [USING tables] [WHERE condition] [RETURNING items]`
pub(super) fn parse_delete(parser: &mut Parser<'_>) -> Parse<Statement> {
    let delete_token = AttachedToken(parser.next_token());
    let from = match parser.parse_keyword(Keyword::FROM) {
        true => FromTable::WithFromKeyword(from::parse_tables(parser)?),
        false => FromTable::WithoutKeyword(from::parse_tables(parser)?),
    };
    Ok(Statement::Delete(Delete {
        delete_token,
        from,
        using: parser.after(&[Keyword::USING], parse_others)?,
        selection: parser.parse_where()?,
        returning: parse_returning(parser)?,
        // Lowering refuses these two with a hint.
        order_by: parser.list_after(&[Keyword::ORDER, Keyword::BY], Parser::parse_order_by_expr)?,
        limit: parser.after(&[Keyword::LIMIT], Parser::parse_expr)?,
        optimizer_hints: Vec::new(),
        tables: Vec::new(),
        output: None,
    }))
}

/// The tables that a statement reads beside its target.
fn parse_others(parser: &mut Parser<'_>) -> Parse<Vec<TableWithJoins>> {
    let mut tables = from::parse_tables(parser)?;
    sample::parse_sample_of_table(parser, &mut tables)?;
    Ok(tables)
}

pub(super) fn parse_returning(parser: &mut Parser<'_>) -> Parse<Option<Vec<SelectItem>>> {
    parser.after(&[Keyword::RETURNING], select::parse_items)
}
