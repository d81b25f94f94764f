//! Applies the checks that a client has attached to a statement: of its notes, and for lost updates.

use swath_common::error::Result;
use swath_sql::ast::ObjectName;
use swath_sql::binder::identifiers::{name_parts, table_reference};
use swath_sql::statement::Statement as SqlStatement;
use swath_storage::object_store;

use super::find_table::names_files;
use super::targets::{find_locations, find_replaced};
use crate::catalog::names::relation_key;
use crate::planner::Planner;
use crate::planner::statement::Statement;
use crate::runtime::update_check::TableId;

pub(super) fn install(planner: &mut Planner<'_>, statement: &Statement) {
    if let Some(check) = &statement.note_check {
        let executor = &mut planner.executor;
        executor.notes.set_check(check.clone());
        executor.cancellation.commit_point.fail_on_warnings(&executor.notes);
    }
    if statement.update_check.is_some() && !statement.parsed.only_inspects() {
        planner.inherited.update_check.clone_from(&statement.update_check);
    }
}

/// Fails if a statement with resolved names may overwrite a change that its client has not seen.
pub(super) fn check_lost_update(planner: &mut Planner<'_>, statement: &SqlStatement) -> Result<()> {
    let Some(check) = planner.inherited.update_check.clone() else { return Ok(()) };
    for name in find_replaced(statement) {
        // The table itself isolates the reads of a write, which may restart after a conflict.
        planner.inherited.update_check = None;
        let last = name_parts(&name).pop().map(|part| part.value).unwrap_or_default();
        for table in identify(planner, &name) {
            check.record_replacement(table, &object_store::shown(&last))?;
        }
    }
    Ok(())
}

/// The handler of the statement reports a name that is invalid.
fn identify(planner: &Planner<'_>, name: &ObjectName) -> Vec<TableId> {
    let locate = |location: &str| TableId::from_location(location, &planner.executor.storage);
    if !names_files(planner, name) {
        return table_reference(name).iter().map(|it| TableId::Key(relation_key(it))).collect();
    }
    find_locations(planner, name).iter().map(|it| locate(it)).collect()
}
