//! INSERT ... ON CONFLICT, lowered to a MERGE whose source has the rows of the INSERT.
//!
//! The columns of that source have generated names, so a name without `excluded.` is the target's.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    AccessExpr, ConflictTarget, DoUpdate, Expr, Ident, Insert, OnConflictAction, OnInsert,
    SqliteOnConflict, Statement, TableAliasWithoutColumns, TableObject,
};

use super::dml::{Action, Clause, Rows, lower_assignments};
use super::merge::{LoweredMerge, Side};
use crate::common::error::{Error, Result};
use crate::sql::ast::build;
use crate::sql::ast::visit::visit_expressions_mut;
use crate::sql::binder::identifiers::name_parts;

const EXCLUDED: &str = "excluded";
/// Stands between the table of an INSERT and its alias, which are parsed as one name.
pub(crate) const INSERT_ALIAS: &str = "__swath_insert_alias";

pub(crate) fn split_insert_alias(statement: &mut Statement) {
    match statement {
        Statement::Prepare { statement, .. } => split_insert_alias(statement),
        Statement::Insert(Insert { table: TableObject::TableName(name), table_alias, .. }) => {
            if let [table @ .., marker, alias] = &name_parts(name)[..]
                && marker.value == INSERT_ALIAS
            {
                *table_alias =
                    Some(TableAliasWithoutColumns { explicit: true, alias: alias.clone() });
                *name = table.to_vec().into();
            }
        }
        _ => {}
    }
}

/// What becomes of a row whose key is taken.
#[derive(Debug)]
pub(crate) enum Resolution {
    Ignore,
    /// Updates the columns that the INSERT lists.
    Replace,
    Update(Box<DoUpdate>),
}

/// Removes the conflict clause of an INSERT, and returns it with the key that it names.
///
/// # Errors
/// When it has several, or one of another dialect.
pub(crate) fn take_conflict_clause(
    insert: &mut Insert,
) -> Result<Option<(Resolution, Option<ConflictTarget>)>> {
    let replaces = std::mem::take(&mut insert.replace_into).then_some(SqliteOnConflict::Replace);
    Ok(Some(match (insert.on.take(), insert.or.take().or(replaces)) {
        (None, None) => return Ok(None),
        (None, Some(SqliteOnConflict::Ignore)) => (Resolution::Ignore, None),
        (None, Some(SqliteOnConflict::Replace)) => (Resolution::Replace, None),
        (Some(OnInsert::OnConflict(clause)), None) => match clause.action {
            OnConflictAction::DoNothing => (Resolution::Ignore, clause.conflict_target),
            OnConflictAction::DoUpdate(update) => {
                (Resolution::Update(Box::new(update)), clause.conflict_target)
            }
        },
        _ => {
            return Err(Error::unsupported("this conflict clause of INSERT")
                .hint("use ON CONFLICT (key) DO UPDATE SET x = excluded.x, or DO NOTHING"));
        }
    }))
}

/// The source of the MERGE.
pub(crate) fn excluded_side(target: &Side) -> Side {
    let columns = (0..target.columns.len()).map(|idx| format!("__swath_excluded{idx}"));
    Side { alias: Ident::new(EXCLUDED), schema: None, columns: columns.collect() }
}

/// `keys` and `listed` are indices of columns: those of the keys to match, and those with values.
pub(crate) fn lower_conflict_clause(
    resolution: Resolution,
    keys: &[Vec<usize>],
    listed: &[usize],
    target: &Side,
) -> Result<LoweredMerge> {
    let source = excluded_side(target);
    let column = |side: &Side, idx: usize| side.column(build::name(&side.columns[idx]));
    let assign =
        |idx: usize| (build::object_name(&target.columns[idx]), Some(column(&source, idx)));
    let matches_key = |key: &Vec<usize>| {
        let equal = |idx: &usize| build::eq(column(target, *idx), column(&source, *idx));
        build::nested(build::conjunction(key.iter().map(equal)))
    };
    let (action, condition, assignments) = match resolution {
        Resolution::Ignore => (Action::Nothing, None, Vec::new()),
        Resolution::Replace => (Action::Update, None, listed.iter().copied().map(assign).collect()),
        Resolution::Update(mut update) => {
            let _: ControlFlow<()> = visit_expressions_mut(update.as_mut(), |expr| {
                if let Some(name) = excluded_column(expr)
                    && let Some(idx) =
                        target.columns.iter().position(|it| it.eq_ignore_ascii_case(&name.value))
                {
                    name.value.clone_from(&source.columns[idx]);
                }
                ControlFlow::Continue(())
            });
            (Action::Update, update.selection, lower_assignments(&update.assignments)?)
        }
    };
    let matched = Clause { rows: Rows::Matched, condition, action, assignments };
    let assignments = (0..target.columns.len()).map(assign).collect();
    let new =
        Clause { rows: Rows::SourceOnly, condition: None, action: Action::Insert, assignments };
    let condition = build::disjunction(keys.iter().map(matches_key));
    Ok(LoweredMerge { condition, clauses: vec![matched, new] })
}

/// The `x` of `excluded.x` or `excluded.x[1]`.
fn excluded_column(expr: &mut Expr) -> Option<&mut Ident> {
    let (table, column) = match expr {
        Expr::CompoundIdentifier(parts) => match &mut parts[..] {
            [table, column, ..] => (table, column),
            _ => return None,
        },
        Expr::CompoundFieldAccess { root, access_chain } => {
            match (root.as_mut(), access_chain.first_mut()?) {
                (Expr::Identifier(table), AccessExpr::Dot(Expr::Identifier(column))) => {
                    (table, column)
                }
                _ => return None,
            }
        }
        _ => return None,
    };
    table.value.eq_ignore_ascii_case(EXCLUDED).then_some(column)
}
