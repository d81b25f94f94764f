//! The writes of a transaction to directories and Delta tables. Each location gets one commit.

use std::path::Path;

use swath_common::commit_point::CommitPoint;
use swath_common::error::Result;
use swath_common::notes::Notes;
use swath_common::platform::paths::path_text;
#[cfg(feature = "delta")]
use swath_storage::delta::pending::SavedLogs;
use swath_storage::sandbox::Sandbox;

use super::commit::{DirectoryChanges, PendingDirectories, PreparedDirectory};
#[cfg(feature = "delta")]
use super::delta::pending::{PendingTables, PreparedTable};

/// The uncommitted writes of a transaction. Dropping it undoes them.
#[derive(Debug, Default)]
pub struct PendingWrites {
    pub directories: PendingDirectories,
    #[cfg(feature = "delta")]
    pub tables: PendingTables,
}

/// The writes up to a savepoint.
#[derive(Debug, Clone, Default)]
pub struct SavedWrites {
    directories: DirectoryChanges,
    #[cfg(feature = "delta")]
    tables: SavedLogs,
}

/// The commit of one location, which had no conflict when it was prepared.
pub enum PreparedWrite {
    Directory(Box<PreparedDirectory>),
    #[cfg(feature = "delta")]
    Table(Box<PreparedTable>),
}

impl PendingWrites {
    pub fn save(&self) -> SavedWrites {
        SavedWrites {
            directories: self.directories.changes(),
            #[cfg(feature = "delta")]
            tables: self.tables.logs.save(),
        }
    }

    pub fn restore(&self, saved: SavedWrites) {
        self.directories.restore(saved.directories);
        #[cfg(feature = "delta")]
        self.tables.restore(&saved.tables);
    }

    /// Whether a canonical path is a changed directory, or overlaps with one.
    pub fn has_changed_directory(&self, path: &Path) -> bool {
        self.directories.changes().find_overlap(path).is_some()
    }

    /// Ends the transaction without its writes. Statements that still run fail.
    pub fn roll_back(&self) {
        self.directories.end();
        #[cfg(feature = "delta")]
        self.tables.roll_back();
    }

    /// Ends the transaction, and checks all its locations for conflicts.
    pub fn prepare(
        &self,
        sandbox: &Sandbox,
        commit_point: &CommitPoint,
    ) -> Result<Vec<PreparedWrite>> {
        let directories = self.directories.end().prepare(sandbox, commit_point)?.into_iter();
        let writes = directories.map(|it| PreparedWrite::Directory(Box::new(it)));
        // Delta writers take no locks, so these commit first, soon after their conflict check.
        #[cfg(feature = "delta")]
        let writes = (self.tables.prepare()?.into_iter())
            .map(|it| PreparedWrite::Table(Box::new(it)))
            .chain(writes);
        Ok(writes.collect())
    }
}

impl PreparedWrite {
    /// Its location, for messages.
    pub fn shown(&self) -> String {
        match self {
            PreparedWrite::Directory(directory) => path_text(directory.path()),
            #[cfg(feature = "delta")]
            PreparedWrite::Table(table) => table.shown().to_string(),
        }
    }

    #[cfg_attr(not(feature = "delta"), expect(unused_variables))]
    pub fn commit(self, notes: &Notes) -> Result<()> {
        match self {
            PreparedWrite::Directory(directory) => directory.commit(),
            #[cfg(feature = "delta")]
            PreparedWrite::Table(table) => table.commit(notes),
        }
    }
}
