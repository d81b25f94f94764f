//! A DESCRIBE, SUMMARIZE or SHOW that is used as a subquery.
//!
//! It is the call of a table function, whose arguments are its query or the parts of its name. So
//! macros, parameters and the search path apply to that query as they do to any other.
//!
//! ```text
//! FROM (DESCRIBE t)   ->  FROM (SELECT * FROM __swath_describe((SELECT * FROM t)))
//! ```

use datafusion::sql::sqlparser::ast::{
    self, Cte, Expr, FunctionArg, FunctionArgExpr, Ident, ObjectName, ObjectNamePart, Query,
    TableFactor, VisitMut, With,
};
use swath_common::error::{Error, Result};

use super::Statement;
use super::delegated::{Delegated, DelegatedKind};
use super::table_names::{change_references, visit_tables};
use crate::ast::build;
use crate::ast::inspect::{positional, text_in};
use crate::binder::identifiers::{is_same_name, name_parts};
use crate::parser::markers::{PREFIX, is_marker};
use crate::parser::parse;

pub(crate) const DESCRIBE: &str = "__swath_describe";
pub(crate) const SUMMARIZE: &str = "__swath_summarize";
const SHOW: &str = "__swath_show";
const SHOW_CREATE: &str = "__swath_show_create";
const SHOW_FUNCTIONS: &str = "__swath_show_functions";
const SHOW_TABLES: &str = "__swath_show_tables";
/// A stored definition may have this marker, with the text of the statement as its argument.
const STORED: &str = "__swath_answer_of";

/// The query that has the rows of a statement, if that can be a subquery.
pub(crate) fn to_query(statement: Statement) -> Option<Query> {
    let words = |parts: Vec<Ident>| parts.into_iter().map(|it| build::text(it.value)).collect();
    let (marker, args): (&str, Vec<Expr>) = match statement {
        Statement::Query(query) => return Some(*query),
        Statement::Describe(query) => (DESCRIBE, vec![Expr::Subquery(query)]),
        Statement::Summarize(query) => (SUMMARIZE, vec![Expr::Subquery(query)]),
        Statement::Show(name) => (SHOW, words(name)),
        Statement::ShowCreate(name) => (SHOW_CREATE, words(name_parts(&name))),
        Statement::ShowTables => (SHOW_TABLES, Vec::new()),
        Statement::ShowTablesIn(schema) => (SHOW_TABLES, words(name_parts(&schema))),
        other if other == show_functions() => (SHOW_FUNCTIONS, Vec::new()),
        _ => return None,
    };
    let args = args.into_iter().map(build::argument).collect();
    Some(build::select_all(build::table(build::object_name(marker), Some(args), None)))
}

/// The statement whose rows a table has, if it is such a call.
pub(crate) fn to_statement(table: &TableFactor) -> Option<Statement> {
    let (marker, args) = as_call(table).filter(|(name, _)| name.starts_with(PREFIX))?;
    let values = args.iter().map(positional).collect::<Option<Vec<_>>>()?;
    let words = || {
        let words = values.iter().map(|word| text_in(word).map(Ident::new));
        words.collect::<Option<Vec<_>>>()
    };
    Some(match (marker, &values[..]) {
        (DESCRIBE, [Expr::Subquery(query)]) => Statement::Describe(query.clone()),
        (SUMMARIZE, [Expr::Subquery(query)]) => Statement::Summarize(query.clone()),
        (SHOW, [_, ..]) => Statement::Show(words()?),
        (SHOW_CREATE, [_, ..]) => Statement::ShowCreate(words()?.into()),
        (SHOW_FUNCTIONS, []) => show_functions(),
        (SHOW_TABLES, []) => Statement::ShowTables,
        (SHOW_TABLES, _) => Statement::ShowTablesIn(words()?.into()),
        _ => return None,
    })
}

fn show_functions() -> Statement {
    Delegated::wrap(DelegatedKind::Show, ast::Statement::ShowFunctions { filter: None })
}

fn as_call(table: &TableFactor) -> Option<(&str, &[FunctionArg])> {
    let TableFactor::Table { name, args: Some(call), .. } = table else { return None };
    let [ObjectNamePart::Identifier(name)] = &name.0[..] else { return None };
    Some((&name.value, &call.args))
}

/// The query that a table describes or summarizes, if it is such a call.
pub(crate) fn query_mut(table: &mut TableFactor) -> Option<&mut Query> {
    as_call(table).filter(|(name, _)| [DESCRIBE, SUMMARIZE].contains(name))?;
    let TableFactor::Table { args: Some(call), .. } = table else { return None };
    match &mut call.args[..] {
        [FunctionArg::Unnamed(FunctionArgExpr::Expr(Expr::Subquery(query)))] => Some(query),
        _ => None,
    }
}

/// The query for a table in a stored definition that holds a statement as its text.
///
/// # Errors
/// When the text is not one statement that can be a subquery.
pub(crate) fn parse_stored(table: &TableFactor) -> Result<Option<(Query, &Expr)>> {
    let Some((_, [argument])) = as_call(table).filter(|(name, _)| is_marker(name, STORED)) else {
        return Ok(None);
    };
    let Some((literal, text)) = positional(argument).and_then(|it| Some((it, text_in(it)?))) else {
        return Ok(None);
    };
    let statement = <[Statement; 1]>::try_from(parse(text).map_err(Error::without_place)?).ok();
    let query = statement.and_then(|[only]| to_query(only)).ok_or_else(|| {
        Error::sql("this statement cannot be used as a table")
            .hint("use FROM (DESCRIBE t), FROM (SUMMARIZE t) or FROM (SHOW TABLES)")
    })?;
    Ok(Some((query, literal)))
}

/// Gives the statements within a query those of its CTEs that they can see, if they read one. Each
/// of them runs by itself.
pub(crate) fn pass_ctes(query: &mut Query) {
    let Some(mut with) = query.with.take() else { return };
    let visible = |with: &With, count: usize| With {
        cte_tables: with.cte_tables[..count].to_vec(),
        ..with.clone()
    };
    for position in 1..with.cte_tables.len() {
        let earlier = visible(&with, position);
        add_ctes(with.cte_tables[position].query.as_mut(), &earlier);
    }
    add_ctes(query, &with);
    query.with = Some(with);
}

/// The same for the CTEs before a change, which are visible in its other parts.
pub(crate) fn pass_ctes_of_change(statement: &mut Statement) {
    let Statement::Change(change) = statement else { return };
    let Some(ctes) = change.with.take() else { return };
    ctes.with.iter().for_each(|with| add_ctes(change.as_mut(), with));
    change.with = Some(ctes);
}

fn add_ctes(enclosing: &mut impl VisitMut, with: &With) {
    visit_tables(enclosing, &mut |table, _| {
        let Some(query) = query_mut(table) else { return };
        let mut reads_cte = false;
        change_references(query, &mut |name: &mut ObjectName, _| {
            let is_named = |cte: &Cte| matches!(&name_parts(name)[..], [it] if is_same_name(&it.value, &cte.alias.name.value));
            reads_cte |= with.cte_tables.iter().any(is_named);
        });
        if reads_cte {
            if query.with.is_some() {
                *query = build::select_all(build::derived(query.clone(), None));
            }
            query.with = Some(with.clone());
        }
    });
}
