//! The isolation of one statement in a transaction: which versions of tables it gets, and what it
//! leaves for the commit to check.
//!
//! Invariant: a statement never removes rows that arrived after a write of its transaction copied
//! from the table. Otherwise `INSERT INTO lake FROM staging; DELETE FROM staging` would lose them.

use std::path::Path;
use std::sync::Arc;

use swath_common::error::Result;
use swath_common::platform::paths::path_text;
use swath_dataset::listing;
use swath_dataset::transaction::{Access, FileTransaction};
use swath_dataset::transaction_reads::{KeptFiles, ReadVersions, table_id};
use swath_sql::ast::ObjectName;
use swath_sql::binder::identifiers::view_key;
use swath_sql::statement::Statement as SqlStatement;
use swath_sql::statement::change::{Change, ChangeKind, Verb};
use swath_sql::statement::table_names::as_location;
use swath_storage::catalog::{FileId, Kind};
use swath_storage::object_store::is_url;
use swath_storage::sandbox::resolve_links;

use super::effect::{Effect, effect_of};
use super::targets::{find_locations, find_replaced};
use crate::catalog::reads::{CatalogAccess, RunningWrite};
use crate::catalog::transaction::SearchedTable;
use crate::planner::Planner;

/// An outermost statement of a transaction.
pub(super) struct IsolatedStatement {
    files: Arc<FileTransaction>,
    stored_target: Option<FileId>,
    is_write: bool,
    adds_rows: bool,
    _running: Option<RunningWrite>,
}

/// Requires resolved names, and the lock of the stored table that the statement changes.
pub(super) fn begin_statement(
    planner: &mut Planner<'_>,
    statement: &SqlStatement,
) -> Result<Option<IsolatedStatement>> {
    if let Some(outer) = &planner.inherited.transaction {
        planner.executor.storage.transaction = Some(Arc::clone(outer));
        planner.inherited.deferred_keys = None;
        return Ok(None);
    }
    let Some(files) = planner.executor.storage.transaction.clone() else { return Ok(None) };
    let adds_rows = match statement {
        SqlStatement::Change(change) => matches!(change.verb(), Verb::Insert | Verb::Merge),
        SqlStatement::CopyInto(_) | SqlStatement::CopyTo(_) | SqlStatement::CreateTable(_) => true,
        _ => false,
    };
    // ALTER TABLE keeps all rows, and must convert or check those that have arrived since.
    let removes_rows =
        !find_replaced(statement).is_empty() && !matches!(statement, SqlStatement::AlterTable(_));
    let copies_rows =
        adds_rows || removes_rows || matches!(statement, SqlStatement::SetVariable(..));
    let target = find_location(planner, statement);
    planner.inherited.deferred_keys =
        target.as_ref().filter(|_| copies_rows).map(|_| Arc::default());
    let files = files.for_statement(Access { target, copies_rows, removes_rows });
    planner.executor.storage.transaction = Some(Arc::clone(&files));
    planner.inherited.transaction = Some(Arc::clone(&files));
    files.begin_write()?;

    let stored_target = match statement {
        SqlStatement::CreateTable(table) if table.is_temporary => None,
        _ => statement.written_table().and_then(|name| find_stored(planner, name)),
    };
    let is_write = effect_of(planner.catalog, statement) == Effect::Write;
    let mut running = None;
    if let Some(now) = planner.catalog.snapshot()
        && files.reads_latest()
        && (is_write || copies_rows)
    {
        let drops_tables = matches!(statement, SqlStatement::Drop(_) | SqlStatement::Rename(_));
        let access = CatalogAccess {
            target: stored_target.clone(),
            copies_rows,
            removes_rows,
            drops_tables,
        };
        running = Some(now.catalog.begin_write(access));
        planner.executor.catalog_lease = planner.catalog.refresh_catalog()?.map(Arc::new);
        stored_target.iter().try_for_each(|file| now.catalog.record_read(file))?;
    }
    Ok(Some(IsolatedStatement { files, stored_target, is_write, adds_rows, _running: running }))
}

impl IsolatedStatement {
    /// Called when a write has ended, or a query has opened its tables.
    pub(super) fn finish(self, planner: &Planner<'_>) -> Result<()> {
        let (catalog, storage) = (planner.catalog, &planner.executor.storage);
        if !self.is_write {
            return check_consistent(planner, &self.files);
        }
        self.files.finish_write(storage)?;
        if let (Some(location), Some(deferred)) =
            (&self.files.access.target, &planner.inherited.deferred_keys)
        {
            for keys in deferred.lock().drain(..) {
                let kept = KeptFiles::new(location, storage);
                catalog.with_assumptions(|all| all.keys.add(kept, keys))??;
            }
        }
        if self.adds_rows
            && catalog.with_assumptions(|all| !all.searched.is_empty())?
            && let Some(table) = identify_target(planner, self.stored_target)
        {
            catalog.with_assumptions(|all| all.unchanged.extend(all.searched.take(&table)))?;
        }
        Ok(())
    }
}

/// Records a change that has found no rows. Two runs of `DELETE ... WHERE day = 3; INSERT ...` then
/// replace no common file, and yet only one of them may commit.
pub(super) fn record_empty_change(planner: &Planner<'_>, change: &Change) {
    if planner.executor.storage.transaction.as_ref().is_some_and(|files| !files.reads_latest())
        && matches!(change.kind, ChangeKind::Filtered(_))
        && let Some(table) = identify_target(planner, find_stored(planner, &change.table))
    {
        let _ = planner.catalog.with_assumptions(|all| all.searched.insert(table));
    }
}

/// Each location gets its version at its first read. Those of a serializable transaction belong to
/// one moment if the earlier ones are still current then.
fn check_consistent(planner: &Planner<'_>, files: &Arc<FileTransaction>) -> Result<()> {
    let catalog = planner.catalog;
    if !catalog.modes().is_ok_and(|modes| modes.is_serializable()) {
        return Ok(());
    }
    let (locations, stored) = (ReadVersions::new(files), catalog.snapshot());
    let (count, stored_count) =
        (locations.count(), stored.as_ref().map_or(0, |it| it.catalog.read_count()));
    if catalog.with_assumptions(|all| all.may_be_inconsistent(count, stored_count))? {
        locations.check_all()?;
        stored.map_or(Ok(()), |it| it.catalog.check_reads())?;
        catalog.with_assumptions(|all| all.consistent_count = count + stored_count)?;
    }
    Ok(())
}

fn identify_target(planner: &Planner<'_>, stored: Option<FileId>) -> Option<SearchedTable> {
    let storage = &planner.executor.storage;
    let location = storage.transaction.as_ref()?.access.target.as_ref();
    location
        .map(|it| SearchedTable::Files(table_id(it, storage)))
        .or(stored.map(SearchedTable::Stored))
}

fn find_stored(planner: &Planner<'_>, name: &ObjectName) -> Option<FileId> {
    let (key, now) = (view_key(name), planner.catalog.snapshot()?);
    let is_stored =
        as_location(name).is_none() && planner.catalog.stored_kind(&key) == Some(Kind::Table);
    now.definitions.relations.get(&key).filter(|_| is_stored).map(|entry| entry.file.clone())
}

/// The canonical path or the URL that a statement writes to. It reports an invalid one itself.
fn find_location(planner: &Planner<'_>, statement: &SqlStatement) -> Option<String> {
    let location = match statement {
        SqlStatement::CopyTo(copy) => copy.target.clone(),
        // These replace a view, and leave its files alone.
        SqlStatement::CreateTable(table) => as_location(&table.name)?.to_string(),
        SqlStatement::Drop(_) | SqlStatement::Rename(_) => return None,
        _ => {
            let name =
                statement.written_table().cloned().or_else(|| find_replaced(statement).pop())?;
            find_locations(planner, &name).pop()?
        }
    };
    if is_url(&location) {
        return Some(location);
    }
    let path = listing::resolve(&location, &planner.executor.storage).ok()?;
    resolve_links(Path::new(&path)).map(|path| path_text(&path))
}
