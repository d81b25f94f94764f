//! The writes of a transaction to directories and Delta tables. Each location gets one commit.

use std::path::Path;

#[cfg(feature = "delta")]
use swath_storage::delta::pending::SavedLogs;

use super::commit::{DirectoryChanges, PendingDirectories};
#[cfg(feature = "delta")]
use super::delta::pending::PendingTables;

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
}
