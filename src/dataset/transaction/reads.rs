//! What a transaction has relied on in directories and tables with a log, in a form that its commit
//! can check after the transaction has ended.

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use swath_common::error::Result;
#[cfg(feature = "delta")]
use swath_storage::delta::DeltaLog;
#[cfg(feature = "delta")]
use swath_storage::delta::pending::{ReadTable, Removals};

use super::FileTransaction;
use crate::listing::StorageContext;

/// The versions of the locations that a transaction has read.
pub struct ReadVersions {
    files: Arc<FileTransaction>,
    #[cfg(feature = "delta")]
    tables: Vec<ReadTable>,
}

impl ReadVersions {
    pub fn new(files: &Arc<FileTransaction>) -> Self {
        ReadVersions {
            files: Arc::clone(files),
            #[cfg(feature = "delta")]
            tables: files.writes.tables.logs.read_tables(),
        }
    }

    pub fn count(&self) -> usize {
        let counts = [
            self.files.listings.count(),
            #[cfg(feature = "delta")]
            self.tables.len(),
            #[cfg(feature = "iceberg")]
            self.files.iceberg_tables.count(),
        ];
        counts.iter().sum()
    }

    /// The canonical paths of the local ones.
    pub fn local_paths(&self) -> Vec<PathBuf> {
        let paths = self.files.listings.directories().into_iter();
        #[cfg(feature = "delta")]
        let paths = paths.chain(self.tables.iter().filter_map(ReadTable::local_path));
        paths.collect()
    }

    /// Fails if another writer has changed any of them.
    pub fn check_all(&self) -> Result<()> {
        #[cfg(feature = "delta")]
        self.tables.iter().try_for_each(ReadTable::check_unchanged)?;
        #[cfg(feature = "iceberg")]
        self.files.iceberg_tables.check_unchanged()?;
        self.files.listings.check_unchanged(None)
    }

    /// Fails if another writer has changed the one with this [`table_id`].
    pub fn check(&self, id: &str) -> Result<()> {
        #[cfg(feature = "delta")]
        if let Some(table) = self.tables.iter().find(|table| table.url() == id) {
            return table.check_unchanged();
        }
        self.files.listings.check_unchanged(Some(Path::new(id)))
    }
}

/// The committed files of a table that a transaction had not removed at some point, together with
/// those that others add later.
pub struct KeptFiles {
    /// A canonical path or a URL.
    pub location: String,
    removed: Arc<HashSet<PathBuf>>,
    #[cfg(feature = "delta")]
    delta: Option<(ReadTable, Removals)>,
}

impl KeptFiles {
    /// Those of a table that the statement has opened.
    pub fn new(location: &str, storage: &StorageContext) -> Self {
        KeptFiles {
            location: location.to_string(),
            removed: Arc::new(storage.directory_changes().removed_files(Path::new(location))),
            #[cfg(feature = "delta")]
            delta: storage.pending_writes().and_then(|writes| {
                let log = DeltaLog::new(location, &storage.objects, &storage.sandbox).ok()?;
                writes.tables.logs.removals(log.url())
            }),
        }
    }

    fn table_id(&self) -> &str {
        #[cfg(feature = "delta")]
        if let Some((table, _)) = &self.delta {
            return table.url();
        }
        &self.location
    }

    /// Whether checking these files also checks the later ones.
    pub fn covers(&self, later: &KeptFiles) -> bool {
        #[cfg(feature = "delta")]
        if let (Some(old), Some(new)) = (&self.delta, &later.delta)
            && (old.1 != new.1 || old.0.version() > new.0.version())
        {
            return false;
        }
        self.table_id() == later.table_id() && self.removed == later.removed
    }

    /// A context in which the location has these files. `None` if it is known to have no new ones.
    pub fn open(&self, storage: &StorageContext) -> Result<Option<StorageContext>> {
        let view = FileTransaction::without_files(Arc::clone(&self.removed));
        #[cfg(feature = "delta")]
        if let Some((table, removals)) = &self.delta {
            if table.is_latest()? {
                return Ok(None);
            }
            let log = DeltaLog::new(&self.location, &storage.objects, &storage.sandbox)?;
            view.writes.tables.logs.open_without(&self.location, log, removals)?;
        }
        Ok(Some(StorageContext { transaction: Some(Arc::new(view)), ..storage.clone() }))
    }
}

/// The URL of a Delta table that the statement has opened, or else the canonical path `location`.
pub fn table_id(location: &str, storage: &StorageContext) -> String {
    KeptFiles::new(location, storage).table_id().to_string()
}
