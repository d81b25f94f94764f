//! What a commit checks besides conflicts between writes: the reads and the keys of its transaction.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::path::PathBuf;

use swath_common::error::Result;
use swath_common::platform::paths::path_text;
use swath_dataset::transaction::reads::ReadVersions;

use super::key_conflicts::{check_added, check_merged};
use crate::catalog::pending::Prepared;
use crate::catalog::transaction::{Assumptions, Ended, SearchedTable};
use crate::planner::Planner;

pub(super) struct Validation<'a> {
    planner: &'a Planner<'a>,
    assumptions: &'a Assumptions,
    is_serializable: bool,
    locations: ReadVersions,
    /// The IDs of the locations to which any other commit is a conflict.
    unchanged: BTreeSet<String>,
    /// Checked once, because the catalog stays locked.
    catalog: Cell<Option<Prepared>>,
}

impl<'a> Validation<'a> {
    /// Must be called before the writes of the transaction are ended.
    pub(super) fn new(
        planner: &'a Planner<'a>,
        ended: &'a Ended,
        changes: Option<&Prepared>,
    ) -> Self {
        let exclusive = ended.files.writes.directories.changes().exclusive_directories();
        let searched = ended.assumptions.unchanged.iter().filter_map(|table| match table {
            SearchedTable::Files(id) => Some(id.clone()),
            SearchedTable::Stored(_) => None,
        });
        Validation {
            planner,
            assumptions: &ended.assumptions,
            is_serializable: ended.modes.is_serializable(),
            locations: ReadVersions::new(&ended.files),
            unchanged: exclusive.iter().map(|path| path_text(path)).chain(searched).collect(),
            catalog: Cell::new(changes.cloned()),
        }
    }

    /// The local directories and Delta tables that must not change during the commit.
    pub(super) fn read_locations(&self) -> Vec<PathBuf> {
        if self.is_serializable { self.locations.local_paths() } else { Vec::new() }
    }

    /// Whether the catalog must not change during the commit.
    pub(super) fn reads_catalog(&self) -> bool {
        self.is_serializable
    }

    /// Requires the locks of all tables, and that no part of the transaction is committed.
    pub(super) fn check(&self, has_writes: bool) -> Result<()> {
        let catalog = self.catalog.take();
        if !has_writes {
            return self.check_consistent(catalog);
        }
        catalog.map_or(Ok(()), |changes| self.check_catalog(&changes))?;
        match self.is_serializable {
            true => self.locations.check_all()?,
            false => self.unchanged.iter().try_for_each(|id| self.locations.check(id))?,
        }
        wait(check_added(self.planner, &self.assumptions.keys))
    }

    /// Queries check this themselves, but exports and writes to tables in memory do not.
    fn check_consistent(&self, catalog: Option<Prepared>) -> Result<()> {
        let stored_count = catalog.as_ref().map_or(0, |it| it.opened.len());
        if self.is_serializable
            && self.assumptions.may_be_inconsistent(self.locations.count(), stored_count)
        {
            self.locations.check_all()?;
            catalog.map_or(Ok(()), |it| it.check_tables(&it.opened))?;
        }
        Ok(())
    }

    fn check_catalog(&self, changes: &Prepared) -> Result<()> {
        if self.is_serializable {
            return changes.check_unchanged();
        }
        let searched = self.assumptions.unchanged.iter().filter_map(|table| match table {
            SearchedTable::Stored(file) => Some(file.clone()),
            SearchedTable::Files(_) => None,
        });
        changes.check_tables(&searched.collect())?;
        for merged in changes.merged_tables()? {
            wait(check_merged(self.planner, &changes.committed, merged))?;
        }
        Ok(())
    }
}

/// A commit does not yield, because it could be dropped there.
fn wait(check: impl Future<Output = Result<()>>) -> Result<()> {
    tokio::task::block_in_place(|| tokio::runtime::Handle::current().block_on(Box::pin(check)))
}
