//! The changes of a transaction to a catalog, which no other session sees until it commits.
//!
//! The statements of a transaction use a [`Catalog`] that reads one committed version, and applies
//! their changes to a copy of it in memory. Data files are staged as usual, and stay so.
//!
//! Invariant: a commit fails if another one has changed what it changes, apart from other data
//! files of a table.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use swath_common::commit_point::transaction_ended;
use swath_common::error::{Error, ErrorCode, Result};
use swath_storage::catalog::{Change, FileId, Kind, overlay, with_data_files};
use swath_storage::load_record::are_independent;

use super::definitions::{Definitions, Object};
use super::reads::Reads;
use super::store::{CommitLock, Lease, StagedFile};
use super::stored::Catalog;
use super::table::{StoredTable, with_load_record};
use crate::runtime::executor::Executor;

#[derive(Debug)]
pub(super) struct Pending {
    pub(super) committed: Arc<Catalog>,
    /// `None` once the transaction has ended.
    pub(super) version: Mutex<Option<Version>>,
    pub(super) reads: Mutex<Reads>,
}

/// The definitions at one point of a transaction. It keeps their data files from being deleted.
#[derive(Debug, Clone)]
pub(super) struct Version {
    pub(super) definitions: Arc<Definitions>,
    staged: Vec<StagedFile>,
    pub(super) lease: Arc<Lease>,
    /// The committed definitions to which the changes were made.
    pub(super) base: Arc<Definitions>,
    /// Whether a changed table has been given the data files of another transaction.
    pub(super) has_merged: bool,
}

impl Version {
    pub(super) fn into_lease(self) -> Lease {
        Lease::Transaction { _outer: self.lease, _staged: self.staged }
    }
}

impl Pending {
    pub(super) fn new(committed: Arc<Catalog>, base: Arc<Definitions>, lease: Lease) -> Self {
        let version = Version {
            definitions: Arc::clone(&base),
            staged: Vec::new(),
            lease: Arc::new(lease),
            base,
            has_merged: false,
        };
        Pending { committed, version: Mutex::new(Some(version)), reads: Mutex::default() }
    }

    pub(super) fn version(&self) -> Result<Version> {
        self.version.lock().clone().ok_or_else(transaction_ended)
    }

    pub(super) fn restore(&self, version: Version) {
        *self.version.lock() = Some(version);
    }

    /// Whether the transaction has written this data file.
    pub(super) fn has_staged(&self, name: &str) -> bool {
        self.version.lock().iter().flat_map(|it| &it.staged).any(|file| file.name() == name)
    }

    /// Whether the transaction has created or replaced the sequence with this key.
    pub(super) fn has_sequence(&self, key: &str) -> Result<bool> {
        let Version { definitions: pending, base, .. } = self.version()?;
        let file = pending.sequences.get(key).map(|entry| &entry.file);
        Ok(file.is_some_and(|file| pending.files.get(file) != base.files.get(file)))
    }

    /// Makes the changes that `decide` derives from the definitions of the transaction.
    pub(super) fn apply(
        &self,
        staged: Vec<StagedFile>,
        decide: impl FnOnce(&Definitions) -> Result<Vec<Change>>,
    ) -> Result<()> {
        let mut version = self.version.lock();
        let version = version.as_mut().ok_or_else(transaction_ended)?;
        let mut files = version.definitions.files.clone();
        overlay(&mut files, &decide(&version.definitions)?);
        version.staged.extend(staged);
        version.staged.retain(|file| files.values().flatten().any(|it| it.contains(file.name())));
        version.definitions = Arc::new(version.definitions.updated(&files, &self.committed.store));
        Ok(())
    }

    /// Ends the transaction. Dropping the result undoes its changes.
    pub(super) fn end(&self) -> Result<Prepared> {
        let Version { definitions, staged, base, has_merged, .. } =
            self.version.lock().take().ok_or_else(transaction_ended)?;
        let committed = Arc::clone(&self.committed);
        let opened = self.reads.lock().opened.clone();
        Ok(Prepared { committed, base, pending: definitions, staged, has_merged, opened })
    }
}

/// The changes of a transaction that has ended.
#[derive(Clone)]
pub(crate) struct Prepared {
    pub(crate) committed: Arc<Catalog>,
    base: Arc<Definitions>,
    pending: Arc<Definitions>,
    staged: Vec<StagedFile>,
    has_merged: bool,
    /// The tables that it has read.
    pub(crate) opened: BTreeSet<FileId>,
}

/// A table with keys whose rows come from a transaction and from concurrent ones.
pub(crate) struct MergedTable {
    pub(crate) table: Arc<StoredTable>,
    pub(crate) own_files: Vec<String>,
    pub(crate) other_files: Vec<String>,
}

impl Prepared {
    pub(crate) fn is_empty(&self) -> bool {
        changed_files(&self.base, &self.pending).is_empty()
    }

    /// The lower-case names of the tables that it creates, changes or drops.
    pub(crate) fn table_keys(&self) -> BTreeSet<String> {
        let changed = changed_files(&self.base, &self.pending);
        let relations = self.base.relations.iter().chain(&self.pending.relations);
        let tables = relations.filter(|(_, entry)| entry.file.kind == Kind::Table);
        tables.filter(|(_, entry)| changed.contains(&entry.file)).map(|it| it.0.clone()).collect()
    }

    /// Fails if others have changed anything in the catalog since the transaction began.
    pub(crate) fn check_unchanged(&self) -> Result<()> {
        let now = self.committed.read_latest()?;
        changed_by_others(&self.base, &now).first().map_or(Ok(()), |file| Err(conflict(file)))
    }

    /// Fails if others have changed one of these tables.
    pub(crate) fn check_tables(&self, tables: &BTreeSet<FileId>) -> Result<()> {
        check_tables(&self.committed, &self.base, tables)
    }

    /// The tables in which the commit could repeat a key. Requires their locks.
    pub(crate) fn merged_tables(&self) -> Result<Vec<MergedTable>> {
        let (now, mut merged) = (self.committed.read_latest()?, Vec::new());
        for file in changed_files(&self.base, &self.pending) {
            let table = find_table(&self.pending, file).filter(|it| !it.declared.keys.is_empty());
            let Some(table) = table else { continue };
            let files = match now.files.get(file) == self.base.files.get(file) {
                true if self.has_merged => table.files.clone(),
                true => continue,
                false => merge_files([&self.base, &self.pending, &now], file)
                    .ok_or_else(|| conflict(file))?,
            };
            let is_own = |name: &String| self.staged.iter().any(|it| it.name() == name.as_str());
            let (own_files, other_files) = files.into_iter().partition(is_own);
            merged.push(MergedTable { table, own_files, other_files });
        }
        Ok(merged)
    }

    /// Requires the locks of [`Self::table_keys`]. If it `is_serializable`, any change by others is
    /// a conflict, because it may have read that object.
    pub(crate) fn commit(
        self,
        executor: &Executor,
        is_serializable: bool,
        lock: &mut CommitLock,
    ) -> Result<()> {
        let Prepared { committed, base, pending, staged, .. } = self;
        let changed = changed_files(&base, &pending);
        committed.commit_files(lock, staged, executor, |now| {
            let others = changed_by_others(&base, now);
            let is_taken = |(key, file): &(&String, &FileId)| {
                changed.contains(file)
                    && now.relations.get(*key).is_some_and(|it| !changed.contains(&it.file))
            };
            let taken = pending.relations.iter().map(|(key, it)| (key, &it.file)).find(is_taken);
            let read = others.first().copied().filter(|_| is_serializable);
            if let Some(file) = taken.map(|(_, file)| file).or(read) {
                return Err(conflict(file));
            }
            let change = |file: &&FileId| {
                let text = match others.contains(file) {
                    true => {
                        Some(merge([&base, &pending, now], file).ok_or_else(|| conflict(file))?)
                    }
                    false => {
                        pending.files.get(file).and_then(|it| it.as_deref().ok()).map(String::from)
                    }
                };
                Ok(Change { file: FileId::clone(file), text })
            };
            changed.iter().map(change).collect()
        })
    }
}

pub(super) fn changed_by_others<'a>(
    base: &'a Definitions,
    now: &'a Definitions,
) -> BTreeSet<&'a FileId> {
    let mut changed = changed_files(base, now);
    // Drawing values changes the file of a sequence.
    changed.retain(|file| !is_same_sequence([base, now], file));
    changed
}

/// Whether a file defines the same sequence in both versions, whatever its position.
fn is_same_sequence(versions: [&Definitions; 2], file: &FileId) -> bool {
    let definition = |version: &Definitions| match &version.entry(file)?.object {
        Ok(Object::Sequence(sequence)) => Some((sequence.to_sql(), sequence.is_owned)),
        _ => None,
    };
    let [old, new] = versions.map(definition);
    old.is_some() && old == new
}

pub(super) fn changed_files<'a>(
    old: &'a Definitions,
    new: &'a Definitions,
) -> BTreeSet<&'a FileId> {
    let files = old.files.keys().chain(new.files.keys());
    files.filter(|file| old.files.get(file) != new.files.get(file)).collect()
}

pub(super) fn check_tables(
    catalog: &Catalog,
    base: &Definitions,
    tables: &BTreeSet<FileId>,
) -> Result<()> {
    if tables.is_empty() {
        return Ok(());
    }
    let now = catalog.read_latest()?;
    let changed = tables.iter().find(|file| base.files.get(*file) != now.files.get(*file));
    changed.map_or(Ok(()), |file| Err(conflict(file)))
}

fn find_table(version: &Definitions, file: &FileId) -> Option<Arc<StoredTable>> {
    match &version.entry(file)?.object {
        Ok(Object::Table(table)) => Some(Arc::clone(table)),
        _ => None,
    }
}

/// The text of a table with the changes of two transactions, if they only replace different data
/// files or add new ones. Both could have added the same key.
pub(super) fn merge(versions: [&Definitions; 3], file: &FileId) -> Option<String> {
    let files = merge_files(versions, file)?;
    let (pending, now) = (find_table(versions[1], file)?, find_table(versions[2], file)?);
    let added = &pending.load_record() - &now.load_record();
    Some(with_data_files(&with_load_record(&now.definition, &added), &files))
}

fn merge_files(versions: [&Definitions; 3], file: &FileId) -> Option<Vec<String>> {
    let table = |version: &Definitions| find_table(version, file);
    let [Some(base), Some(pending), Some(now)] = versions.map(table) else { return None };
    let is_removed = |name: &String| base.files.contains(name) && !pending.files.contains(name);
    let is_independent = pending.is_defined_as(&base)
        && now.is_defined_as(&base)
        && are_independent(&[&base, &pending, &now].map(|it| it.load_record()))
        && base.files.iter().all(|name| !is_removed(name) || now.files.contains(name));
    let kept = now.files.iter().filter(|name| !is_removed(name));
    let added = pending.files.iter().filter(|name| !base.files.contains(name));
    is_independent.then(|| kept.chain(added).cloned().collect())
}

pub(super) fn conflict(file: &FileId) -> Error {
    let (kind, name) = (file.kind.name(), file.likely_name());
    Error::data(format!("another transaction has changed {kind} `{name}`"))
        .with_code(ErrorCode::SerializationFailure)
        .hint("run ROLLBACK, and then the transaction again")
}
