//! Applies the checks that a client has attached to a statement: of its notes, and for lost updates.

use swath_common::error::Result;
use swath_sql::binder::identifiers::{name_parts, table_reference};
use swath_storage::object_store;

use super::access::{Access, Home, Target};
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

/// Fails if a statement may overwrite a change that its client has not seen.
pub(super) fn check_lost_update(planner: &mut Planner<'_>, access: &Access) -> Result<()> {
    if !access.replaces_rows() {
        return Ok(());
    }
    // The table itself isolates the reads of a write, which may restart after a conflict.
    let Some(check) = planner.inherited.update_check.take() else { return Ok(()) };
    for target in &access.targets {
        let last = name_parts(&target.name).pop().map(|part| part.value).unwrap_or_default();
        for table in identify(planner, target) {
            check.record_replacement(table, &object_store::shown(&last))?;
        }
    }
    Ok(())
}

/// The handler of the statement reports a name that is invalid.
fn identify(planner: &Planner<'_>, target: &Target) -> Vec<TableId> {
    let Home::Files(locations) = &target.home else {
        let reference = table_reference(&target.name);
        return reference.iter().map(|it| TableId::Key(relation_key(it))).collect();
    };
    locations.iter().map(|it| TableId::from_location(it, &planner.executor.storage)).collect()
}
