//! The changes of a transaction to local directories, which wait for its commit.
//!
//! A statement stages its files as usual, and then moves them to a stage that lasts as long as the
//! transaction. Listings of the transaction show them at their final paths.
//!
//! Invariant: until the commit, only staging directories are added to a directory or removed.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::fs::{self, Metadata};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use swath_common::commit_point::transaction_ended;
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::platform::identity::is_same_file;
use swath_common::platform::paths::canonicalize;
use swath_storage::load_record::Load;
use swath_storage::sandbox::resolve_links;

use super::declarations::read_declarations;
use super::directory_schema::DirectorySchema;
use super::fs_ops::Disk;
use super::journal::{JournalState, check_journal};
use super::listing::collect_files;
use super::load_record::{PART_LEN_MAX_BYTES, read_load_record};
use super::stage::{STAGED_SUFFIX, Stage};
use super::{
    Commit, DeclarationsChange, DirectoryVersion, IfExists, JOURNAL, STAGE_PREFIX, check_name_free,
};

/// The directories that an open transaction has changed.
#[derive(Debug)]
pub struct PendingDirectories(Mutex<Option<DirectoryChanges>>);

/// The changes of a transaction at one moment, by canonical directory path. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct DirectoryChanges(pub(super) BTreeMap<PathBuf, Arc<PendingChanges>>);

/// The net effect of some statements on one directory. Paths are relative to it.
#[derive(Debug, Clone)]
pub(super) struct PendingChanges {
    pub(super) workspace: Arc<Workspace>,
    pub(super) added: BTreeSet<PathBuf>,
    pub(super) removed: BTreeMap<PathBuf, Metadata>,
    /// The committed files on which row changes depend; `None` without a row change.
    pub(super) read: Option<BTreeMap<PathBuf, Metadata>>,
    /// The number of row changes that depend on more than their keys and files.
    pub(super) search_count: usize,
    /// The version that was read. If it is set, any later commit of another writer is a conflict.
    pub(super) read_version: Option<DirectoryVersion>,
    /// Whether the markers of committed batches and loads are removed.
    pub(super) resets_markers: bool,
    pub(super) batches: BTreeSet<String>,
    pub(super) load: Option<Arc<Load>>,
    pub(super) declarations: Option<DeclarationsChange>,
}

/// What a transaction keeps on disk for one directory.
#[derive(Debug)]
pub(super) struct Workspace {
    pub(super) root: PathBuf,
    /// Dropped before the directories that contain it.
    stage: Stage,
    /// The schema of the directory before the first write.
    pub(super) schema: DirectorySchema,
    _created: CreatedDirectories,
}

/// The directories that were created for a new table, innermost first. Empty ones are deleted.
#[derive(Debug)]
struct CreatedDirectories(Disk, Vec<PathBuf>);

impl Drop for CreatedDirectories {
    fn drop(&mut self) {
        for directory in &self.1 {
            let _ = self.0.0.pin(directory).and_then(fs::remove_dir);
        }
    }
}

impl Workspace {
    fn new(root: &Path, disk: &Disk) -> io::Result<Self> {
        let journal = root.join(JOURNAL);
        check_journal(&journal)?;
        let missing = journal.ancestors().take_while(|it| !root.is_dir() && !it.is_dir());
        let created = CreatedDirectories(disk.clone(), missing.map(Path::to_path_buf).collect());
        disk.create_dir_all(&journal)?;
        let (root, stage) = (canonicalize(root)?, Stage::new(disk, &journal, STAGE_PREFIX)?);
        Ok(Workspace {
            schema: DirectorySchema::read(&root, &disk.0)?,
            root,
            stage,
            _created: created,
        })
    }

    pub(super) fn staged_path(&self, file: &Path) -> PathBuf {
        let mut path = self.stage.path.join(file).into_os_string();
        path.push(STAGED_SUFFIX);
        path.into()
    }
}

impl Default for PendingDirectories {
    fn default() -> Self {
        PendingDirectories(Mutex::new(Some(DirectoryChanges::default())))
    }
}

impl PendingDirectories {
    pub fn changes(&self) -> DirectoryChanges {
        self.0.lock().clone().unwrap_or_default()
    }

    /// Records that the last row change of a directory depends only on its keys and files.
    pub fn record_keyed_change(&self, root: &Path) {
        if let Some(changes) = self.0.lock().as_mut().and_then(|all| all.0.get_mut(root)) {
            let changes = Arc::make_mut(changes);
            changes.search_count = changes.search_count.saturating_sub(1);
        }
    }

    pub(crate) fn restore(&self, changes: DirectoryChanges) {
        *self.0.lock() = Some(changes);
    }

    /// Ends the transaction, so that later writes fail. Dropping the result undoes its writes.
    pub(crate) fn end(&self) -> DirectoryChanges {
        self.0.lock().take().unwrap_or_default()
    }

    /// The changes so far to a directory that a statement is about to write to. `read_schema` is
    /// what the statement found when it opened the directory.
    pub(super) fn open(
        &self,
        target: &Path,
        disk: &Disk,
        read_schema: Option<&DirectorySchema>,
    ) -> Result<Arc<PendingChanges>> {
        let (all, fail) = (self.changes(), |error| Error::cannot_write(target, &error));
        let root = resolve_links(target).ok_or_else(|| fail(io::ErrorKind::NotFound.into()))?;
        if let Some(changes) = all.0.get(&root) {
            return Ok(Arc::clone(changes));
        }
        if let Some(other) = all.find_overlap(&root) {
            let (root, other) = (root.display(), other.display());
            return Err(Error::unsupported(format!(
                "writing to {other} and {root} in a transaction"
            ))
            .hint("name the outer directory in all statements"));
        }
        let workspace = Workspace::new(&root, disk).map_err(fail)?;
        // The commit of the transaction detects only the changes from here on.
        if let Some(read) = read_schema {
            let conflict = |it| fail(it).with_code(ErrorCode::SerializationFailure).transient();
            read.check_append(&root, &disk.0, &BTreeSet::new()).map_err(conflict)?;
        }
        Ok(Arc::new(PendingChanges {
            workspace: Arc::new(workspace),
            added: BTreeSet::new(),
            removed: BTreeMap::new(),
            read: None,
            search_count: 0,
            read_version: None,
            resets_markers: false,
            batches: BTreeSet::new(),
            load: None,
            declarations: None,
        }))
    }
}

impl DirectoryChanges {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Finds a changed directory that equals, contains or is inside the canonical `path`.
    pub(crate) fn find_overlap(&self, path: &Path) -> Option<&PathBuf> {
        self.0.keys().find(|root| root.starts_with(path) || path.starts_with(root))
    }

    /// The changes to the directory that contains a path, and the rest of the path.
    fn locate(&self, path: &Path) -> Option<(&PendingChanges, PathBuf)> {
        let path = (!self.is_empty()).then(|| resolve_links(&Path::new(".").join(path)))??;
        let below = |root| Some(path.strip_prefix(root).ok()?.to_path_buf());
        self.0.iter().find_map(|(root, changes)| Some((changes.as_ref(), below(root)?)))
    }

    fn get(&self, directory: &Path) -> Option<&PendingChanges> {
        self.locate(directory).filter(|(_, rest)| rest == Path::new("")).map(|(it, _)| it)
    }

    /// The staged path of a new file, or of a directory that contains new files.
    pub fn find_staged(&self, path: &Path) -> Option<PathBuf> {
        let (changes, path) = self.locate(path)?;
        Some(match *changes.added_below(&path).next()? == path {
            true => changes.workspace.staged_path(&path),
            false => changes.workspace.stage.path.join(&path),
        })
    }

    /// The names of the new files in a directory, and of its subdirectories that have some.
    pub fn staged_names(&self, directory: &Path) -> BTreeSet<String> {
        let Some((changes, path)) = self.locate(directory) else { return BTreeSet::new() };
        let names = changes.added_below(&path).filter_map(|it| it.iter().nth(path.iter().count()));
        names.map(|name| name.to_string_lossy().into_owned()).collect()
    }

    pub fn is_removed(&self, file: &Path) -> bool {
        self.locate(file).is_some_and(|(changes, path)| changes.removed.contains_key(&path))
    }

    /// The canonical paths of the committed files that are removed from a directory.
    pub fn removed_files(&self, directory: &Path) -> HashSet<PathBuf> {
        let Some(changes) = self.get(directory) else { return HashSet::new() };
        changes.removed.keys().map(|path| changes.workspace.root.join(path)).collect()
    }

    /// The directories to which any commit since the transaction first read them is a conflict.
    pub fn exclusive_directories(&self) -> Vec<PathBuf> {
        let exclusive = self.0.iter().filter(|(_, changes)| changes.read_version.is_some());
        exclusive.map(|(root, _)| root.clone()).collect()
    }

    /// Finds a directory around or below `path` to which the changes no longer apply: another
    /// writer has replaced it, or a file that they replace. Readers skip the `invisible` files.
    pub fn find_outdated(&self, path: &Path, invisible: &HashSet<PathBuf>) -> Option<&PathBuf> {
        let is_gone = |file: PathBuf, then: &Metadata| {
            invisible.contains(&file)
                || !fs::symlink_metadata(&file).is_ok_and(|now| is_same_file(then, &now))
        };
        let outdated = self.0.iter().find(|(root, changes)| {
            (root.starts_with(path) || path.starts_with(root))
                && (!changes.workspace.stage.path.is_dir()
                    || changes.removed.iter().any(|(file, then)| is_gone(root.join(file), then)))
        });
        outdated.map(|(root, _)| root)
    }

    /// The declarations of a directory, as the transaction sees them.
    pub fn read_declarations(&self, directory: &Path) -> io::Result<Option<String>> {
        match self.get(directory).and_then(|changes| changes.declarations.as_ref()) {
            Some(change) => Ok(change.after.clone()),
            None => read_declarations(directory),
        }
    }

    /// The parts of the load record of a directory, as the transaction sees them.
    pub fn read_load_record(&self, directory: &Path) -> io::Result<HashSet<String>> {
        let changes = self.get(directory);
        let load = changes.and_then(|changes| changes.load.as_deref());
        let mut parts = match load.and_then(|load| load.base.clone()) {
            Some(base) => base,
            None if changes.is_some_and(|changes| changes.resets_markers) => HashSet::new(),
            None => read_load_record(directory)?,
        };
        parts.extend(load.into_iter().flat_map(|load| load.added.encode(PART_LEN_MAX_BYTES)));
        Ok(parts)
    }
}

impl PendingChanges {
    fn added_below<'a>(&'a self, path: &'a Path) -> impl Iterator<Item = &'a PathBuf> {
        self.added.range(path.to_path_buf()..).take_while(move |file| file.starts_with(path))
    }

    fn add_load(&mut self, load: &Load) {
        let earlier = self.load.take();
        let first = earlier.as_deref().unwrap_or(load);
        let base = first.base.clone();
        let mut added = first.to_record();
        if earlier.is_some() {
            added.extend(&load.to_record());
        }
        let is_inherited = first.is_inherited && load.is_inherited;
        self.load = Some(Arc::new(Load {
            base: base.filter(|_| !self.resets_markers),
            added,
            is_inherited,
            ..Load::default()
        }));
    }
}

impl Commit {
    /// Adds the write to its transaction instead of publishing it. `before` has the changes of the
    /// transaction when the write began.
    pub(super) fn defer(
        &self,
        pending: &PendingDirectories,
        before: &PendingChanges,
    ) -> io::Result<()> {
        self.check_staged()?;
        let read_version = match &self.options.read_version {
            None if self.options.if_exists != IfExists::Append => {
                Some(DirectoryVersion::read(&self.target)?)
            }
            version => version.clone(),
        };
        let removed = self.find_removed(before)?;
        self.notify_removal(&Vec::from_iter(removed.keys().cloned()))?;

        let mut all = pending.0.lock();
        let all = all.as_mut().ok_or_else(|| io::Error::other(transaction_ended()))?;
        let mut changes = all.0.get(&self.target).map_or(before, Arc::as_ref).clone();
        let is_current = |path: &PathBuf| {
            changes.added.contains(path)
                || !changes.removed.contains_key(path) && self.target.join(path).exists()
        };
        if !self.read.iter().all(|(path, _)| is_current(path)) {
            let message = "another statement changed the directory after it was read";
            return Err(io::Error::new(io::ErrorKind::ResourceBusy, message));
        }
        if !self.read.is_empty() {
            changes.search_count += 1;
            let read = changes.read.get_or_insert_default();
            for (path, then) in self.read.iter().filter(|(path, _)| !changes.added.contains(path)) {
                read.entry(path.clone()).or_insert_with(|| then.clone());
            }
        }
        for (path, then) in removed {
            if !changes.added.remove(&path) {
                changes.removed.insert(path, then);
            }
        }
        for (directory, name) in &self.files {
            let path = Path::new(directory).join(name);
            changes.workspace.stage.create_dir_all(Path::new(directory))?;
            let staged = changes.workspace.staged_path(&path);
            check_name_free(&staged)?;
            self.disk.rename(&self.staged_path(directory, name), &staged)?;
            changes.added.insert(path);
        }
        if self.resets_markers {
            (changes.resets_markers, changes.load, changes.batches) = (true, None, BTreeSet::new());
        }
        changes.read_version = changes.read_version.or(read_version);
        changes.batches.extend(self.options.batch.clone());
        self.options.load.iter().for_each(|load| changes.add_load(load));
        if let Some(change) = &self.options.declarations {
            changes.declarations.get_or_insert_with(|| change.clone()).after = change.after.clone();
        }
        self.options.commit_point.pass().map_err(io::Error::other)?;
        all.0.insert(self.target.clone(), Arc::new(changes));
        Ok(())
    }

    /// The committed and the staged files that the write removes.
    fn find_removed(&self, changes: &PendingChanges) -> io::Result<BTreeMap<PathBuf, Metadata>> {
        let mut removed = BTreeMap::from_iter(self.replaced.iter().cloned());
        let directories = match self.options.if_exists {
            IfExists::Overwrite => vec![PathBuf::new()],
            IfExists::ReplacePartitions => {
                self.find_replaced_partitions(&[&self.target, &changes.workspace.stage.path])?
            }
            IfExists::Append | IfExists::Error => return Ok(removed),
        };
        // Recovery deletes the files that a crashed writer has left.
        let journal = JournalState::read(&self.target)?.unwrap_or_default();
        let invisible: HashSet<&Path> = journal.invisible_files().collect();
        for directory in directories {
            let mut committed = Vec::new();
            collect_files(&self.target, &directory, &mut committed)?;
            committed.retain(|path| !invisible.contains(path.as_path()));
            committed.retain(|path| !changes.removed.contains_key(path));
            for path in self.select_removed(committed)? {
                removed.insert(path.clone(), self.target.join(path).symlink_metadata()?);
            }
            for path in self.select_removed(changes.added_below(&directory).cloned().collect())? {
                removed.insert(path.clone(), changes.workspace.staged_path(&path).metadata()?);
            }
        }
        Ok(removed)
    }
}
