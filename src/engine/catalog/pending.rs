//! The changes of a transaction to a catalog, which no other session sees until it commits.
//!
//! The statements of a transaction use a [`Catalog`] that reads one committed version, and applies
//! their changes to a copy of it in memory. Data files are staged as usual, and stay so.
//!
//! Invariant: a commit fails if another one has changed what it changes, apart from other data
//! files of a table without keys.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use swath_common::commit_point::transaction_ended;
use swath_common::error::{Error, ErrorCode, Result};
use swath_storage::catalog::{Change, FileId, Kind, Lease, StagedFile, overlay, with_data_files};

use super::definitions::{Definitions, Object};
use super::stored::Catalog;
use super::table::StoredTable;
use crate::runtime::executor::Executor;

#[derive(Debug)]
pub(super) struct Pending {
    pub(super) committed: Arc<Catalog>,
    /// The committed version that the transaction reads.
    base: Arc<Definitions>,
    /// `None` once the transaction has ended.
    version: Mutex<Option<Version>>,
}

/// The definitions at one point of a transaction. It keeps their data files from being deleted.
#[derive(Debug, Clone)]
pub(super) struct Version {
    pub(super) definitions: Arc<Definitions>,
    staged: Vec<Arc<StagedFile>>,
    lease: Arc<Lease>,
}

impl Version {
    pub(super) fn into_lease(self) -> Lease {
        Lease::shared(self.lease, self.staged)
    }
}

impl Pending {
    pub(super) fn new(committed: Arc<Catalog>, base: Arc<Definitions>, lease: Lease) -> Self {
        let version =
            Version { definitions: Arc::clone(&base), staged: Vec::new(), lease: Arc::new(lease) };
        Pending { committed, base, version: Mutex::new(Some(version)) }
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
        let pending = self.version()?.definitions;
        let file = pending.sequences.get(key).map(|entry| &entry.file);
        Ok(file.is_some_and(|file| pending.files.get(file) != self.base.files.get(file)))
    }

    /// Makes the changes that `decide` derives from the definitions of the transaction.
    pub(super) fn apply(
        &self,
        staged: Vec<Arc<StagedFile>>,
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
        let Version { definitions, staged, .. } =
            self.version.lock().take().ok_or_else(transaction_ended)?;
        let (committed, base) = (Arc::clone(&self.committed), Arc::clone(&self.base));
        Ok(Prepared { committed, base, pending: definitions, staged })
    }
}

/// The changes of a transaction that has ended.
pub(crate) struct Prepared {
    pub(crate) committed: Arc<Catalog>,
    base: Arc<Definitions>,
    pending: Arc<Definitions>,
    staged: Vec<Arc<StagedFile>>,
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

    /// Requires the locks of [`Self::table_keys`]. If it `is_serializable`, any change by others is
    /// a conflict, because it may have read that object.
    pub(crate) fn commit(self, executor: &Executor, is_serializable: bool) -> Result<()> {
        let Prepared { committed, base, pending, staged } = self;
        let changed = changed_files(&base, &pending);
        committed.commit_files(staged, executor, |now| {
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

fn changed_by_others<'a>(base: &'a Definitions, now: &'a Definitions) -> BTreeSet<&'a FileId> {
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

fn changed_files<'a>(old: &'a Definitions, new: &'a Definitions) -> BTreeSet<&'a FileId> {
    let files = old.files.keys().chain(new.files.keys());
    files.filter(|file| old.files.get(file) != new.files.get(file)).collect()
}

/// The text of a table with the changes of two transactions, if they only replace different data
/// files or add new ones. Both could have added the same key.
fn merge(versions: [&Definitions; 3], file: &FileId) -> Option<String> {
    let table = |version: &Definitions| match &version.entry(file)?.object {
        Ok(Object::Table(table)) => Some(Arc::<StoredTable>::clone(table)),
        _ => None,
    };
    let [Some(base), Some(pending), Some(now)] = versions.map(table) else { return None };
    let is_removed = |name: &String| base.files.contains(name) && !pending.files.contains(name);
    let is_independent = pending.definition == base.definition
        && now.definition == base.definition
        && base.declared.keys.is_empty()
        && base.files.iter().all(|name| !is_removed(name) || now.files.contains(name));
    let kept = now.files.iter().filter(|name| !is_removed(name));
    let added = pending.files.iter().filter(|name| !base.files.contains(name));
    let files = Vec::from_iter(kept.chain(added).cloned());
    is_independent.then(|| with_data_files(&base.definition, &files))
}

fn conflict(file: &FileId) -> Error {
    let (kind, name) = (file.kind.name(), file.likely_name());
    Error::data(format!("another transaction has changed {kind} `{name}`"))
        .with_code(ErrorCode::SerializationFailure)
}
