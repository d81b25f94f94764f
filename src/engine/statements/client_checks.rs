//! Applies the checks that a client has attached to a statement: of its notes, and for lost updates.

use swath_common::error::Result;
use swath_sql::ast::inspect::text_in;
use swath_sql::ast::{ObjectName, build};
use swath_sql::binder::identifiers::{name_parts, table_reference};
use swath_sql::statement::change::{ChangeKind, Insert};
use swath_sql::statement::copy::WrittenOptions;
use swath_sql::statement::create::IfExists;
use swath_sql::statement::maintain::{Command, MaintainedTable};
use swath_sql::statement::on_conflict::{OnConflict, Resolution};
use swath_sql::statement::table_names::{as_location, location_name};
use swath_sql::statement::{ObjectKind, Statement as SqlStatement};
use swath_storage::object_store;

use crate::catalog::names::relation_key;
use crate::planner::Planner;
use crate::planner::statement::Statement;
use crate::runtime::update_check::TableId;
use crate::table::names_files;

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
    if let Some(location) = as_location(name) {
        return vec![locate(location)];
    }
    if !names_files(planner, name) {
        return table_reference(name).iter().map(|it| TableId::Key(relation_key(it))).collect();
    }
    let sources = planner.resolver().bind(&mut build::select_table(name.clone()).into());
    sources.iter().flatten().flat_map(|it| &it.locations).map(|it| locate(it)).collect()
}

/// The tables whose existing rows a statement can change or remove.
fn find_replaced(statement: &SqlStatement) -> Vec<ObjectName> {
    let has = |options: &WrittenOptions, name: &str, value: &str| {
        options.values.iter().any(|it| it.0 == name && it.1.text().eq_ignore_ascii_case(value))
    };
    match statement {
        SqlStatement::Change(change) => match &change.kind {
            ChangeKind::Insert(Insert {
                on_conflict: None | Some(OnConflict { resolution: Resolution::Ignore, .. }),
                ..
            }) => Vec::new(),
            _ => vec![change.table.clone()],
        },
        SqlStatement::AlterTable(alter) => vec![alter.table.clone()],
        SqlStatement::CopyInto(copy) if has(&copy.options, "on_changed", "replace") => {
            vec![copy.table.clone()]
        }
        SqlStatement::CopyTo(copy) if !has(&copy.options, "append", "true") => {
            vec![location_name(copy.target.as_str())]
        }
        SqlStatement::CreateTable(table) if table.if_exists == IfExists::Replace => {
            vec![table.name.clone()]
        }
        SqlStatement::Drop(drop) if drop.kind.is_relation() && drop.kind != ObjectKind::View => {
            drop.names.clone()
        }
        SqlStatement::Maintenance(it)
            if matches!(it.command, Command::RestoreVersion(_) | Command::RestoreTimestamp(_)) =>
        {
            match &it.table {
                MaintainedTable::Name(name) => vec![name.clone()],
                MaintainedTable::Location(path) => Vec::from_iter(text_in(path).map(location_name)),
            }
        }
        SqlStatement::Rename(rename) => vec![rename.old.clone()],
        _ => Vec::new(),
    }
}
