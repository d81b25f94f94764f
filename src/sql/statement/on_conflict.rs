//! INSERT ... ON CONFLICT, lowered to a MERGE whose source has the rows of the INSERT.
//!
//! That source is named `excluded`. A name without that qualifier is a column of the target.

use datafusion::sql::sqlparser::ast::{
    ConflictTarget, DoUpdate, Ident, Insert, OnConflictAction, OnInsert, SqliteOnConflict,
};

use super::dml::{Action, Clause, Rows, lower_assignments};
use super::merge::{LoweredMerge, Side};
use crate::common::error::{Error, Result};
use crate::sql::ast::build;

const EXCLUDED: &str = "excluded";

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
    let columns = target.columns.clone();
    Side { alias: Ident::new(EXCLUDED), schema: None, columns, needs_qualifier: true }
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
        Resolution::Update(update) => {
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
