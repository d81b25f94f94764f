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
use swath_dataset::transaction::reads::{KeptFiles, ReadVersions, table_id};
use swath_dataset::transaction::{FileAccess, FileTransaction};
use swath_storage::catalog::{FileId, Kind};
use swath_storage::object_store::is_url;
use swath_storage::sandbox::resolve_links;

use super::access::Access;
use super::effect::Effect;
use crate::catalog::reads::{CatalogAccess, RunningWrite};
use crate::catalog::stored::renew_lease;
use crate::catalog::transaction::SearchedTable;
use crate::planner::{Planned, Planner};

/// An outermost statement of a transaction.
pub(super) struct IsolatedStatement {
    files: Arc<FileTransaction>,
    stored_target: Option<FileId>,
    is_write: bool,
    adds_rows: bool,
    _running: Option<RunningWrite>,
}

/// Requires the lock of the stored table that the statement changes.
pub(super) fn begin_statement(
    planner: &mut Planner<'_>,
    access: &Access,
) -> Result<Option<IsolatedStatement>> {
    if let Some(outer) = &planner.inherited.transaction {
        planner.executor.storage.transaction = Some(Arc::clone(outer));
        planner.inherited.deferred_keys = None;
        return Ok(None);
    }
    let Some(files) = planner.executor.storage.transaction.clone() else { return Ok(None) };
    let copies_rows = access.copies_rows();
    let removes_rows = access.removes_rows();
    let target = access.location().and_then(|location| to_canonical(planner, location));
    planner.inherited.deferred_keys = (copies_rows && target.is_some()).then(Arc::default);
    let files = files.for_statement(FileAccess { target, copies_rows, removes_rows });
    planner.executor.storage.transaction = Some(Arc::clone(&files));
    planner.inherited.transaction = Some(Arc::clone(&files));
    files.begin_write()?;

    let stored_target = access.stored_key().and_then(|key| find_stored(planner, key));
    let is_write = access.effect == Effect::Write;
    let mut running = None;
    if let Some(now) = planner.catalog.snapshot()
        && files.reads_latest()
        && (is_write || copies_rows)
    {
        running = Some(now.catalog.begin_write(CatalogAccess {
            target: stored_target.clone(),
            copies_rows,
            removes_rows,
            drops_tables: access.drops_tables(),
        }));
        renew_lease(planner.catalog, &mut planner.executor)?;
        stored_target.iter().try_for_each(|file| now.catalog.record_read(file))?;
    }
    let adds_rows = access.adds_rows();
    Ok(Some(IsolatedStatement { files, stored_target, is_write, adds_rows, _running: running }))
}

impl IsolatedStatement {
    /// Called when a write has ended, or a query has opened its tables.
    pub(super) fn finish(self, planner: &Planner<'_>, result: &Planned) -> Result<()> {
        let (catalog, storage) = (planner.catalog, &planner.executor.storage);
        if !self.is_write {
            return check_consistent(planner, &self.files);
        }
        self.files.finish_write(storage)?;
        if let (Some(location), Some(deferred)) =
            (&self.files.access.target, &planner.inherited.deferred_keys)
        {
            for keys in deferred.lock().drain(..) {
                #[cfg(feature = "delta")]
                storage.record_new_keys(location);
                let kept = KeptFiles::new(location, storage);
                catalog.with_assumptions(|all| all.keys.add(kept, keys))??;
            }
        }
        if result.has_matched_nothing {
            self.record_empty_change(planner);
        }
        if self.adds_rows
            && catalog.with_assumptions(|all| !all.searched.is_empty())?
            && let Some(table) = identify_target(planner, self.stored_target)
        {
            catalog.with_assumptions(|all| all.unchanged.extend(all.searched.take(&table)))?;
        }
        Ok(())
    }

    /// Records a change that has found no rows. Two runs of `DELETE ... WHERE day = 3; INSERT ...`
    /// then replace no common file, and yet only one of them may commit.
    fn record_empty_change(&self, planner: &Planner<'_>) {
        if !self.files.reads_latest()
            && let Some(table) = identify_target(planner, self.stored_target.clone())
        {
            let _ = planner.catalog.with_assumptions(|all| all.searched.insert(table));
        }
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

fn find_stored(planner: &Planner<'_>, key: &str) -> Option<FileId> {
    if planner.catalog.stored_kind(key) != Some(Kind::Table) {
        return None;
    }
    Some(planner.catalog.snapshot()?.definitions.relations.get(key)?.file.clone())
}

/// The canonical path or the URL of a location. The handler reports an invalid one.
fn to_canonical(planner: &Planner<'_>, location: &str) -> Option<String> {
    if is_url(location) {
        return Some(location.to_string());
    }
    let path = listing::resolve(location, &planner.executor.storage).ok()?;
    resolve_links(Path::new(&path)).map(|path| path_text(&path))
}
