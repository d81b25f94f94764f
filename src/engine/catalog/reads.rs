//! What a transaction reads of a catalog, and the version of each table that a statement gets.
//!
//! Under READ COMMITTED, the changes of the transaction move onto the latest definitions before each
//! statement. An object with a conflict keeps its old version, so that the commit fails.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use swath_common::commit_point::transaction_ended;
use swath_common::error::Result;
use swath_storage::catalog::{FileId, Files, Text};

use super::pending::{Pending, changed_by_others, changed_files, check_tables, conflict, merge};
use super::store::Lease;
use super::stored::Catalog;

#[derive(Debug, Default)]
pub(super) struct Reads {
    pub(super) reads_latest: bool,
    /// The tables that statements have opened.
    pub(super) opened: BTreeSet<FileId>,
    copied: BTreeMap<FileId, Copied>,
    /// The objects that keep an old version because of a conflict, each with the lease of that.
    conflicts: BTreeMap<FileId, Arc<Lease>>,
    /// The writes that are running.
    writes: Vec<Arc<CatalogAccess>>,
}

/// The first version of a table from which a write has taken rows.
#[derive(Debug)]
struct Copied {
    text: Text,
    _lease: Arc<Lease>,
    /// Whether another write has taken rows from a later one.
    is_ambiguous: bool,
}

/// What a write does with the tables of the catalog.
#[derive(Debug)]
pub(crate) struct CatalogAccess {
    pub(crate) target: Option<FileId>,
    pub(crate) copies_rows: bool,
    pub(crate) removes_rows: bool,
    /// Whether it may remove other tables than its target.
    pub(crate) drops_tables: bool,
}

/// A write is running until this is dropped.
pub(crate) struct RunningWrite(Arc<Catalog>, Arc<CatalogAccess>);

impl Drop for RunningWrite {
    fn drop(&mut self) {
        if let Some(pending) = &self.0.pending {
            pending.reads.lock().writes.retain(|write| !Arc::ptr_eq(write, &self.1));
        }
    }
}

impl CatalogAccess {
    fn removes_from(&self, file: &FileId) -> bool {
        self.drops_tables || self.removes_rows && self.target.as_ref() == Some(file)
    }
}

impl Catalog {
    /// The session must refresh its definitions afterwards.
    pub(crate) fn begin_write(self: &Arc<Self>, access: CatalogAccess) -> RunningWrite {
        let access = Arc::new(access);
        if let Some(pending) = &self.pending {
            pending.reads.lock().writes.push(Arc::clone(&access));
        }
        RunningWrite(Arc::clone(self), access)
    }

    /// Records that a statement opens a table. Fails if it could remove rows that were not copied.
    pub(crate) fn record_read(&self, file: &FileId) -> Result<()> {
        let Some(pending) = &self.pending else { return Ok(()) };
        let (version, mut reads) = (pending.version()?, pending.reads.lock());
        if let Some(copied) = reads.copied.get(file)
            && (copied.is_ambiguous || reads.conflicts.contains_key(file))
            && reads.writes.iter().any(|write| write.removes_from(file))
        {
            return Err(conflict(file));
        }
        reads.opened.insert(file.clone());
        if reads.reads_latest
            && reads.writes.iter().any(|it| it.copies_rows && it.target.as_ref() != Some(file))
            && let Some(text) = version.base.files.get(file)
        {
            let first = Copied {
                text: text.clone(),
                _lease: Arc::clone(&version.lease),
                is_ambiguous: false,
            };
            let copied = reads.copied.entry(file.clone()).or_insert(first);
            copied.is_ambiguous |= copied.text != *text;
        }
        Ok(())
    }

    /// The number of tables that the transaction has read.
    pub(crate) fn read_count(&self) -> usize {
        self.pending.as_ref().map_or(0, |pending| pending.reads.lock().opened.len())
    }

    /// Fails if another transaction has changed one of them.
    pub(crate) fn check_reads(&self) -> Result<()> {
        let Some(pending) = &self.pending else { return Ok(()) };
        let opened = pending.reads.lock().opened.clone();
        check_tables(&pending.committed, &pending.version()?.base, &opened)
    }
}

impl Pending {
    /// Under READ COMMITTED, moves the changes onto the latest definitions. A table from which a
    /// running write removes rows gets the version from which rows were copied, if there is one.
    pub(super) fn rebase(&self) -> Result<()> {
        let (mut version, mut reads) = (self.version.lock(), self.reads.lock());
        let version = version.as_mut().ok_or_else(transaction_ended)?;
        if !reads.reads_latest {
            return Ok(());
        }
        let (store, mut base) = (&self.committed.store, Files::new());
        let lease = store.read(|files| base.clone_from(files))?;
        for (file, copied) in &reads.copied {
            if reads.writes.iter().any(|write| write.removes_from(file)) {
                base.insert(file.clone(), copied.text.clone());
            }
        }
        let mut leases = std::mem::take(&mut reads.conflicts);
        let old_lease = std::mem::replace(&mut version.lease, Arc::new(lease));
        if base == version.base.files {
            return Ok(());
        }
        let (old, pending) = (Arc::clone(&version.base), Arc::clone(&version.definitions));
        let (now, mut files) = (old.updated(&base, store), base.clone());
        let others = changed_by_others(&old, &now);
        for file in changed_files(&old, &pending) {
            copy_file(&pending.files, &mut files, file);
            if !others.contains(file) {
                continue;
            }
            if let Some(text) = merge([&old, &pending, &now], file) {
                files.insert(file.clone(), Ok(text.into()));
                version.has_merged = true;
            } else {
                copy_file(&old.files, &mut base, file);
                let lease = leases.remove(file).unwrap_or_else(|| Arc::clone(&old_lease));
                reads.conflicts.insert(file.clone(), lease);
            }
        }
        version.base = Arc::new(now.updated(&base, store));
        version.definitions = Arc::new(pending.updated(&files, store));
        Ok(())
    }
}

fn copy_file(from: &Files, to: &mut Files, file: &FileId) {
    match from.get(file) {
        Some(text) => to.insert(file.clone(), text.clone()),
        None => to.remove(file),
    };
}
