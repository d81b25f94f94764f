//! INSERT, UPDATE and DELETE.

use datafusion::sql::sqlparser::ast::{
    AssignmentTarget, Expr, Ident, ObjectName, Query, SetExpr, TableFactor, TableWithJoins, With,
};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::{IsOptional, Parser};
use datafusion::sql::sqlparser::tokenizer::Token;
use swath_common::error::{Error, Result};

use super::query::{is_query_in_parens, parse_query};
use super::{Checked, from, join, merge, position, refuse, sample, select};
use crate::ast::build;
use crate::ast::visit::{break_if, visit_relations};
use crate::binder::identifiers::{ctes_of, name_parts, normalize, written_name};
use crate::parser::cursor::{Cursor, Parse, is_any_keyword};
use crate::statement::change::{
    Action, Assignment, Change, ChangeKind, Clause, FilteredChange, Insert, InsertColumns, Rows,
    Verb,
};
use crate::statement::merge::{Merge, visible_name};
use crate::statement::on_conflict::{ConflictKey, OnConflict, Resolution};

/// Parses an INSERT, UPDATE, DELETE or MERGE, or consumes nothing.
pub(super) fn parse_change(parser: &mut Parser<'_>) -> Checked<Option<Change>> {
    use Keyword::{DELETE, INSERT, MERGE, REPLACE, UPDATE};
    let mut change = match parser.parse_one_of_keywords(&[DELETE, INSERT, MERGE, REPLACE, UPDATE]) {
        None => return Ok(None),
        Some(DELETE) => parse_delete(parser)?,
        Some(MERGE) => merge::parse_merge(parser)?,
        Some(UPDATE) => parse_update(parser)?,
        Some(verb) => parse_insert(parser, verb == REPLACE)?,
    };
    change.returning = parser.after(&[Keyword::RETURNING], select::parse_items)?;
    let is_limited = is_any_keyword(parser.ahead(0), &[Keyword::LIMIT, Keyword::ORDER]);
    match change.verb() {
        Verb::Delete if is_limited => refuse(unsupported_form("DELETE"), position(parser)),
        Verb::Update if is_limited => refuse(unsupported_form("UPDATE"), position(parser)),
        _ => Ok(Some(change)),
    }
}

/// Gives a change the WITH clause before it.
pub(super) fn attach_ctes(change: &mut Change, with: With) -> Result<()> {
    let scope = Query { with: Some(with), ..build::select_query(build::select([], [])) };
    let find_cte = |name: &ObjectName| {
        let name = written_name(name).to_lowercase();
        break_if(ctes_of(&scope).any(|cte| cte == name))
    };
    match &mut change.kind {
        ChangeKind::Insert(Insert { source, .. }) => {
            *source = source.take().map(|rows| {
                let rows =
                    if rows.with.is_some() { build::query(SetExpr::Query(rows)) } else { *rows };
                Box::new(Query { with: scope.with, ..rows })
            });
        }
        ChangeKind::Merge(Merge { source, condition, clauses }) => {
            // These run as separate queries, so each could get other rows from a CTE.
            if visit_relations(&*condition, find_cte).is_break()
                || visit_relations(&*clauses, find_cte).is_break()
            {
                return Err(Error::unsupported("reading a CTE in the ON or WHEN clause of MERGE").hint(
                    "compute the value in the source: USING (SELECT *, (SELECT ...) AS x FROM s)",
                ));
            }
            let rows = Query { with: scope.with, ..build::select_all(source.clone()) };
            *source = build::derived(rows, visible_name(source).map(build::alias));
        }
        ChangeKind::Filtered(_) if find_cte(&change.table).is_break() => {
            return Err(Error::unsupported("a CTE with the name of the target table")
                .hint("rename the CTE"));
        }
        ChangeKind::Filtered(_) => change.with = Some(Box::new(scope)),
    }
    Ok(())
}

/// ```text
/// {INSERT [OR {IGNORE | REPLACE}] | REPLACE} [INTO] [TABLE] name [AS alias] [(columns)]
///     [BY {NAME | POSITION}] {query | DEFAULT VALUES} [ON CONFLICT ..]
/// ```
fn parse_insert(parser: &mut Parser<'_>, is_replace: bool) -> Checked<Change> {
    use Keyword::{
        AS, BY, CONFLICT, DEFAULT, IGNORE, INTO, NAME, ON, OR, POSITION, REPLACE, TABLE, VALUES,
    };
    let short = match parser.parse_keywords(&[OR, REPLACE]) || parser.parse_keyword(REPLACE) {
        true => Some(Resolution::Replace),
        false if parser.parse_keywords(&[OR, IGNORE]) => Some(Resolution::Ignore),
        false => is_replace.then_some(Resolution::Replace),
    };
    let mut on_conflict = short.map(|resolution| OnConflict {
        key: ConflictKey::Unstated,
        resolution,
        is_shorthand: true,
    });
    let _ = (parser.parse_keyword(INTO), parser.parse_keyword(TABLE));
    let table = from::parse_table_name(parser)?;
    let alias = parser.after(&[AS], Parser::parse_identifier)?;
    let mut columns = InsertColumns::ByName;
    if !parser.parse_keywords(&[BY, NAME]) {
        let _ = parser.parse_keywords(&[BY, POSITION]);
        columns = InsertColumns::All;
        if !is_query_in_parens(parser) && *parser.ahead(0) == Token::LParen {
            let names =
                parser.parse_parenthesized_qualified_column_list(IsOptional::Mandatory, false)?;
            let name = |name: &ObjectName| {
                Vec::from_iter(name_parts(name).iter().map(normalize)).join(".")
            };
            columns = InsertColumns::Listed(names.iter().map(name).collect());
        }
    }
    let has_no_query = columns == InsertColumns::All && parser.parse_keywords(&[DEFAULT, VALUES]);
    let source = if has_no_query { None } else { Some(parse_query(parser)?) };
    let start = position(parser);
    if parser.parse_keywords(&[ON, CONFLICT])
        && on_conflict.replace(parse_on_conflict(parser)?).is_some()
    {
        let error = Error::unsupported("this conflict clause of INSERT")
            .hint("use ON CONFLICT (key) DO UPDATE SET x = excluded.x, or DO NOTHING");
        return refuse(error, start);
    }
    let insert = Insert { columns, source, on_conflict, is_copy: false, is_import: false };
    Ok(Change { alias, ..Change::new(table, ChangeKind::Insert(insert)) })
}

/// `[(columns) | ON CONSTRAINT name] DO {NOTHING | UPDATE SET assignments [WHERE condition]}`
fn parse_on_conflict(parser: &mut Parser<'_>) -> Checked<OnConflict> {
    use Keyword::{CONSTRAINT, DO, NOTHING, ON, SET, UPDATE};
    let key = if *parser.ahead(0) == Token::LParen {
        ConflictKey::Columns(parser.parse_parenthesized_column_list(IsOptional::Mandatory, false)?)
    } else if parser.parse_keywords(&[ON, CONSTRAINT]) {
        ConflictKey::Constraint(parser.parse_object_name(false)?)
    } else {
        ConflictKey::Unstated
    };
    parser.expect_keyword_is(DO)?;
    let resolution = if parser.parse_keyword(NOTHING) {
        Resolution::Ignore
    } else {
        parser.expect_keywords(&[UPDATE, SET])?;
        let (assignments, condition) = (parse_assignments(parser)?, parser.parse_where()?);
        let (rows, action) = (Rows::Matched, Action::Update);
        Resolution::Update(Box::new(Clause { rows, condition, action, assignments }))
    };
    Ok(OnConflict { key, resolution, is_shorthand: false })
}

/// What follows UPDATE: `table SET assignments [FROM tables] [WHERE condition]`, with FROM before
/// or after SET.
fn parse_update(parser: &mut Parser<'_>) -> Checked<Change> {
    let target =
        parse_target(parser, "UPDATE", |parser| Ok(vec![join::parse_joined_table(parser)?]))?;
    let mut others = parser.after(&[Keyword::FROM], parse_others)?;
    parser.expect_keyword_is(Keyword::SET)?;
    let assignments = parse_assignments(parser)?;
    if others.is_none() {
        others = parser.after(&[Keyword::FROM], parse_others)?;
    }
    parse_filter(parser, target, (Action::Update, assignments), others)
}

/// What follows DELETE: `[FROM] table [USING tables] [WHERE condition]`
fn parse_delete(parser: &mut Parser<'_>) -> Checked<Change> {
    let _ = parser.parse_keyword(Keyword::FROM);
    let target = parse_target(parser, "DELETE", from::parse_tables)?;
    let others = parser.after(&[Keyword::USING], parse_others)?;
    parse_filter(parser, target, (Action::Delete, Vec::new()), others)
}

fn parse_filter(
    parser: &mut Parser<'_>,
    (table, alias): (ObjectName, Option<Ident>),
    (action, assignments): (Action, Vec<Assignment>),
    others: Option<Vec<TableWithJoins>>,
) -> Checked<Change> {
    let change = FilteredChange {
        clause: Clause { rows: Rows::TargetOnly, condition: None, action, assignments },
        others: others.unwrap_or_default(),
        selection: parser.parse_where()?,
        is_truncate: false,
        restarts_identity: false,
    };
    Ok(Change { alias, ..Change::new(table, ChangeKind::Filtered(change)) })
}

/// The name and the alias of the target. It is parsed as a FROM clause, so that the error can say
/// what to write in place of a join.
pub(super) fn parse_target(
    parser: &mut Parser<'_>,
    verb: &str,
    parse: impl FnOnce(&mut Parser<'_>) -> Parse<Vec<TableWithJoins>>,
) -> Checked<(ObjectName, Option<Ident>)> {
    let (start, tables) = (position(parser), parse(parser)?);
    if let [TableWithJoins { relation, joins }] = &tables[..]
        && let TableFactor::Table { name, alias, .. } = relation
        && joins.is_empty()
        && alias.as_ref().is_none_or(|alias| alias.columns.is_empty())
        && *relation == build::table(name.clone(), None, alias.clone())
    {
        return Ok((name.clone(), alias.as_ref().map(|alias| alias.name.clone())));
    }
    refuse(unsupported_form(verb), start)
}

/// The tables that a statement reads beside its target.
fn parse_others(parser: &mut Parser<'_>) -> Parse<Vec<TableWithJoins>> {
    let mut tables = from::parse_tables(parser)?;
    sample::parse_sample_of_table(parser, &mut tables)?;
    Ok(tables)
}

/// `column = value, ...` or `(columns) = (values), ...`
pub(super) fn parse_assignments(parser: &mut Parser<'_>) -> Checked<Vec<Assignment>> {
    let (start, mut all) = (position(parser), Vec::new());
    for written in parser.parse_comma_separated(Parser::parse_assignment)? {
        let (columns, values) = match (written.target.clone(), written.value) {
            (AssignmentTarget::ColumnName(name), value) => (vec![name], vec![value]),
            (AssignmentTarget::Tuple(names), Expr::Tuple(values)) => (names, values),
            (AssignmentTarget::Tuple(names), value) => (names, vec![value]),
        };
        if columns.len() != values.len() {
            let (target, count) = (written.target, columns.len());
            let error = Error::sql(format!("SET {target} requires a list of {count} values")).hint(
                "example: SET (a, b) = (1, 2); to take them from a query, use UPDATE ... FROM",
            );
            return refuse(error, start);
        }
        all.extend(columns.into_iter().zip(values).map(|(it, value)| Assignment::new(it, value)));
    }
    Ok(all)
}

pub(super) fn unsupported_form(verb: &str) -> Error {
    Error::unsupported(format!("{verb} with more than one target table or with additional clauses"))
        .hint("to refer to another table, use a subquery: WHERE id IN (SELECT id FROM other)")
}
