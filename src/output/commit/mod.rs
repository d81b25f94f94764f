//! Atomic multi-file commit: files appear in a directory together or not at all, even if a process
//! is killed at any point.
//!
//! A new directory, or one that replaces another as a whole, is staged next to the target and
//! renamed in one step. Adding files to a directory, or replacing some of them, goes through the
//! [`journal`]. On Windows, so does every write to a directory that exists.
//!
//! Invariant: a reader that follows the journal sees only complete commits; other readers see only
//! complete files. The directory is untrusted: whatever its journal says and wherever its symbolic
//! links point, nothing outside it is modified.
//!
//! Single files are published by [`atomic_file`], and directories in object stores by
//! [`store_directory`].

pub(super) mod atomic_file;
mod background_sync;
mod change;
mod declared;
pub(super) mod destination;
mod folded_names;
pub(super) mod fs_ops;
mod journal;
mod loaded;
mod origins;
mod pending;
mod prepared;
mod replace;
pub(super) mod stage;
pub(super) mod store_directory;
mod turn;

use std::collections::{BTreeSet, HashSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::SystemTime;
use std::{fs, io};

use self::atomic_file::OutputFile;
pub(crate) use self::change::{CreateFile, DirectoryChange, NewFiles};
use self::declared::read_declarations;
pub(crate) use self::declared::{
    DeclarationsChange, check_outside_declared, declarations_directory, has_declarations,
};
pub(crate) use self::folded_names::check_partition_spelling;
use self::fs_ops::Disk;
pub(super) use self::journal::check_journal;
use self::journal::{Change, Journal, done_name};
pub(crate) use self::journal::{JOURNAL, State};
pub(crate) use self::origins::{Origin, OriginFinder, origin_key};
use self::pending::Changes;
pub(crate) use self::pending::{DirectoryChanges, PendingDirectories};
pub(crate) use self::prepared::PreparedDirectory;
pub(crate) use self::replace::Replacement;
pub(crate) use self::stage::STAGED_SUFFIX;
use self::stage::Stage;
pub(crate) use self::turn::Turn;
use super::partition::names::{is_code, key_and_value, legacy_name};
use super::partition::writer::{PartitionedWriteOptions, RemovalObserver};
use super::transaction::PendingWrites;
use crate::common::commit_point::CommitPoint;
use crate::common::error::{Error, ErrorCode, Result};
use crate::common::platform::identity::DirectoryId;
use crate::common::platform::open_files::OpenFiles;
use crate::common::platform::paths::{canonicalize, portable_path};
use crate::common::platform::rename::REPLACES_DIRECTORIES;
use crate::storage::catalog::check_no_catalog_below;
use crate::storage::load_record::Load;
use crate::storage::sandbox::Sandbox;

/// In hexadecimal digits, the longest name of a batch fits into that of a file.
const BATCH_LEN_MAX: usize = 120;
/// Starts the name of a staging directory in the journal.
pub(super) const STAGE_PREFIX: &str = "stage-";

/// What to do when the folder already holds files.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum IfExists {
    /// Stop.
    #[default]
    Error,
    /// Put the new files in the place of all others.
    Overwrite,
    /// Add the new files.
    Append,
    /// Put the new files in the place of those in the partitions that they belong to.
    ReplacePartitions,
}

/// Files on their way into a folder. Dropped before it is published, nothing was.
#[derive(Debug)]
pub(crate) struct Commit {
    disk: Disk,
    commit_point: CommitPoint,
    target: PathBuf,
    if_exists: IfExists,
    batch: Option<String>,
    load: Option<Arc<Load>>,
    declarations: Option<DeclarationsChange>,
    made_from: Option<Version>,
    observer: Option<Arc<dyn RemovalObserver>>,
    id: String,
    stage: Stage,
    /// The staged files: folder below the target, and name.
    files: Vec<(String, String)>,
    /// The files that a [`Replacement`] removes, as they were when they were read.
    replaced: Vec<(PathBuf, fs::Metadata)>,
    /// The files on which a [`DirectoryChange`] depends, as they were when they were listed.
    read: Vec<(PathBuf, fs::Metadata)>,
    /// The markers that name the origins of compacted files.
    origin_markers: Vec<PathBuf>,
    /// Whether new files may have rows of files that the commit removes.
    moves_rows: bool,
    /// Those of the files with new rows, if not the default ones.
    permissions: Option<fs::Permissions>,
    /// The markers of the batches of a transaction.
    batch_markers: Vec<PathBuf>,
    /// Whether earlier batches and loads are forgotten.
    resets_markers: bool,
    /// Its transaction, and the earlier changes of that to the target. Dropped after the stage.
    transaction: Option<(Arc<PendingWrites>, Arc<Changes>)>,
}

impl Commit {
    /// Starts to write into a folder; None if this batch is in already.
    ///
    /// # Errors
    /// When the folder holds files and `if_exists` says to stop, or it cannot be written to.
    pub(crate) fn begin(target: &Path, options: &PartitionedWriteOptions) -> Result<Option<Self>> {
        let (if_exists, batch) = (options.if_exists, options.batch.as_deref());
        let fail = |error: io::Error| Error::cannot_write(target, &error);
        let mut target = absolute(target).map_err(fail)?;
        if target.exists() && !target.is_dir() {
            return Err(Error::usage(format!("{} is a file, not a directory", target.display()))
                .with_code(ErrorCode::DuplicateFile)
                .hint("to write multiple files, specify a directory"));
        }
        if batch.is_some_and(|batch| batch.len() > BATCH_LEN_MAX) {
            return Err(Error::usage(format!(
                "BATCH name exceeds the maximum length of {BATCH_LEN_MAX} bytes"
            ))
            .hint("use a short name, such as a date or a run ID"));
        }
        check_journal(&target.join(JOURNAL)).map_err(fail)?;
        let (id, disk, mut transaction) = (new_id(), Disk(options.sandbox.clone()), None);
        if let Some(writes) = &options.transaction {
            let changes = writes.directories.open(&target, &disk)?;
            target.clone_from(&changes.workspace.root);
            transaction = Some((Arc::clone(writes), changes));
        }
        let earlier = transaction.as_ref().map(|(_, changes)| changes);
        let has_batch = |batch: &str| {
            earlier.is_some_and(|changes| changes.batches.contains(batch))
                || earlier.is_none_or(|changes| !changes.resets_markers)
                    && target.join(JOURNAL).join(done_name(batch)).exists()
        };
        if batch.is_some_and(has_batch) {
            return Ok(None);
        }
        let is_filled = earlier.is_some_and(|changes| !changes.added.is_empty())
            || holds_files(&target).map_err(fail)?;
        if is_filled && if_exists == IfExists::Error {
            return Err(Error::usage(format!("directory {} is not empty", target.display()))
                .with_code(ErrorCode::DuplicateFile)
                .hint("specify APPEND, OVERWRITE or REPLACE_PARTITIONS"));
        }
        if is_filled && if_exists == IfExists::Overwrite {
            check_no_catalog_below(&target, &target, &options.sandbox)?;
            check_safe_to_overwrite(&target, &options.sandbox)?;
        }
        let replaces = if_exists == IfExists::Overwrite
            || if_exists == IfExists::Error && !target.join(JOURNAL).is_dir();
        let is_whole = !target.is_dir() || replaces && REPLACES_DIRECTORIES && earlier.is_none();
        // There is no place beside a root.
        let is_root = target.parent().is_some_and(|parent| !options.sandbox.holds(parent))
            || target.file_name().is_some_and(|name| options.sandbox.conceals(name));
        let (outside, within) = (split(&target), target.join(JOURNAL));
        let outside = outside.map(|(parent, name)| (parent, format!(".{name}.swath-")));
        let within = (within.as_path(), STAGE_PREFIX.to_string());
        for (directory, prefix) in outside.iter().filter(|_| !is_root).chain([&within]) {
            disk.sweep(directory, prefix);
        }
        let (directory, prefix) =
            if is_whole && !is_root { outside.map_err(fail)? } else { within };
        disk.create_dir_all(directory).map_err(fail)?;
        let stage = Stage::new(&disk, directory, &prefix).map_err(fail)?;
        // Whoever could not look into the old folder cannot into the new one.
        let permissions = |path: &Path| fs::metadata(path).ok().map(|found| found.permissions());
        if let Some(old) = permissions(&target).filter(|_| is_whole)
            && permissions(&stage.path).as_ref() != Some(&old)
        {
            stage.set_permissions(old).map_err(fail)?;
        }
        let batch = batch.map(str::to_string);
        Ok(Some(Commit {
            disk,
            commit_point: options.commit_point.clone(),
            target,
            if_exists,
            batch,
            load: options.load.clone(),
            declarations: options.declarations.clone(),
            made_from: options.made_from.clone(),
            observer: options.observer.clone(),
            id,
            stage,
            files: Vec::new(),
            replaced: Vec::new(),
            read: Vec::new(),
            origin_markers: Vec::new(),
            permissions: options.permissions.clone(),
            moves_rows: options.moves_rows,
            batch_markers: Vec::new(),
            resets_markers: if_exists == IfExists::Overwrite && options.made_from.is_none(),
            transaction,
        }))
    }

    /// A new file in a folder below the target (`year=2024/month=01`, or empty).
    ///
    /// # Errors
    /// When it cannot be created.
    pub(crate) fn create(&mut self, directory: &str, extension: &str) -> Result<OutputFile> {
        let number = self.files.len();
        // Others write into a folder that exists.
        let name = if self.is_beside() {
            format!("part-{number:05}.{extension}")
        } else {
            let marker = if self.moves_rows { origins::MOVED_ROWS } else { "" };
            format!("part-{}-{number:05}{marker}.{extension}", self.id)
        };
        let file = self.stage_file(self.resolve_partition(directory), name)?;
        if let Some(permissions) = self.permissions.clone() {
            fs::set_permissions(file.target(), permissions).map_err(|it| self.to_error(&it))?;
        }
        Ok(file)
    }

    fn stage_file(&mut self, directory: String, name: String) -> Result<OutputFile> {
        self.commit_point.check()?;
        self.stage.create_dir_all(Path::new(&directory)).map_err(|error| self.to_error(&error))?;
        let file = OutputFile::staged(&self.staged_path(&directory, &name), &name, &self.disk.0)?;
        self.files.push((directory, name));
        Ok(file)
    }

    /// The directory for a partition: the one with its legacy name, if only that exists and stays.
    fn resolve_partition(&self, directory: &str) -> String {
        if directory.is_ascii() || self.is_beside() || self.if_exists == IfExists::Overwrite {
            return directory.to_string();
        }
        let (mut parent, mut names) = (self.target.clone(), Vec::new());
        for name in directory.split('/') {
            let legacy = legacy_name(name);
            let is_legacy = !parent.join(name).is_dir() && parent.join(&legacy).is_dir();
            let name = if is_legacy { legacy } else { name.to_string() };
            parent.push(&name);
            names.push(name);
        }
        names.join("/")
    }

    /// Where a file waits.
    fn staged_path(&self, directory: &str, name: &str) -> PathBuf {
        let suffix = if self.is_beside() { "" } else { STAGED_SUFFIX };
        self.stage.path.join(directory).join(format!("{name}{suffix}"))
    }

    /// Fails if a staged file is gone, as when a writer that cannot see our locks swept the stage.
    fn check_staged(&self) -> io::Result<()> {
        let mut paths =
            self.files.iter().map(|(directory, name)| self.staged_path(directory, name));
        paths.try_for_each(|path| self.stage.check_exists(&path))
    }

    fn is_beside(&self) -> bool {
        !self.stage.path.starts_with(&self.target)
    }

    /// The partition and the final path of each file, in the order in which they were created.
    pub(crate) fn paths(&self) -> impl Iterator<Item = (&str, PathBuf)> {
        let files = self.files.iter();
        files.map(|(directory, name)| (directory.as_str(), self.target.join(directory).join(name)))
    }

    /// Makes all files appear; returns false if the batch got in meanwhile, through another writer.
    ///
    /// # Errors
    /// When the disk fails; the folder is then as it was.
    pub(crate) fn publish(mut self) -> Result<bool> {
        if self.files.is_empty()
            && self.batch.is_none()
            && self.load.is_none()
            && !self.is_beside()
            && self.if_exists != IfExists::Overwrite
        {
            return Ok(true);
        }
        if let Some((writes, earlier)) = &self.transaction {
            let deferred = self.defer(&writes.directories, earlier);
            return deferred.map(|()| true).map_err(|error| self.to_error(&error));
        }
        let done = self.lock_dataset().and_then(|held| {
            let done = if self.is_beside() {
                self.publish_by_rename()
            } else {
                self.publish_through_journal()
            };
            done.inspect(|_| bump_all(&held))
        });
        done.map_err(|error| self.to_error(&error))
    }

    fn to_error(&self, error: &io::Error) -> Error {
        let failed = Error::cannot_write(&self.target, error);
        match error.kind() {
            // Another writer has created, changed or replaced the directory, or swept the stage.
            io::ErrorKind::DirectoryNotEmpty
            | io::ErrorKind::ResourceBusy
            | io::ErrorKind::NotFound => {
                failed.with_code(ErrorCode::SerializationFailure).transient()
            }
            _ => failed,
        }
    }

    /// If the target is a partition, waits for the writers of the folders that it is part of, and ends what dead ones left.
    fn lock_dataset(&self) -> io::Result<Vec<Journal>> {
        use io::ErrorKind::{PermissionDenied, ReadOnlyFilesystem};
        let is_partition = |directory: &&Path| {
            split(directory).is_ok_and(|(_, name)| key_and_value(&name).is_some())
        };
        let above: Vec<_> =
            self.target.ancestors().take_while(is_partition).filter_map(Path::parent).collect();
        let mut held = Vec::new();
        for directory in above.into_iter().rev() {
            if held.is_empty() || directory.join(JOURNAL).is_dir() {
                match Journal::lock(directory, &self.disk, &self.commit_point) {
                    // A writer may have been given its partition only.
                    Err(error) if matches!(error.kind(), PermissionDenied | ReadOnlyFilesystem) => {
                    }
                    locked => held.push(locked?),
                }
            }
        }
        held.iter().try_for_each(Journal::recover)?;
        Ok(held)
    }

    /// Makes the names on the way to all files survive a power cut, from the folder down in which they lie now.
    fn sync_directories(&self, top: &Path) -> io::Result<()> {
        let ways = self.files.iter().flat_map(|(directory, _)| Path::new(directory).ancestors());
        let directories: BTreeSet<&Path> = ways.chain([Path::new("")]).collect();
        directories.into_iter().rev().try_for_each(|directory| {
            self.commit_point.check().map_err(io::Error::other)?;
            self.disk.sync_directory(&top.join(directory))
        })
    }

    /// Waits for the commits before this one; None if one of them has brought its batch.
    fn lock_journal(&self) -> io::Result<Option<Journal>> {
        let journal = Journal::lock(&self.target, &self.disk, &self.commit_point)?;
        if let Some(read) = &self.made_from
            && *read != Version::of(&self.target)?
        {
            let message = "another writer modified the directory after it was read";
            return Err(io::Error::new(io::ErrorKind::ResourceBusy, message));
        }
        journal.recover()?;
        self.check_declarations()?;
        let is_in =
            self.batch.as_deref().is_some_and(|batch| journal.at(&done_name(batch)).exists());
        Ok((!is_in).then_some(journal))
    }

    /// The staged folder becomes the target.
    fn publish_by_rename(&mut self) -> io::Result<bool> {
        self.check_not_folded(&self.stage.path)?;
        let mut markers =
            [self.load_markers(&HashSet::new())?, self.declaration_markers()].concat();
        markers.extend(self.moves_rows.then(origins::overwrite_marker));
        markers.extend(self.batch.iter().map(|batch| Path::new(JOURNAL).join(done_name(batch))));
        self.write_markers(&self.stage.path, &markers)?;
        self.sync_directories(&self.stage.path)?;
        if REPLACES_DIRECTORIES && self.if_exists == IfExists::Overwrite && self.target.is_dir() {
            // Whoever adds to the old folder comes before, or finds that it is another one.
            let Some(journal) = self.lock_journal()? else { return Ok(false) };
            // Rows that are written anew are still those of their batches and loads.
            if self.made_from.is_some() {
                self.write_markers(&self.stage.path, &journal.markers()?)?;
            }
            let mut replaced = Vec::new();
            files_below(&self.target, Path::new(""), &mut replaced)?;
            self.announce_removal(&replaced);
            self.check_rewritten_closed(&replaced)?;
            self.seal_stage()?;
            self.disk.exchange(&self.stage.path, &self.target)?;
            // The old folder is deleted with the stage.
        } else {
            self.seal_stage()?;
            self.disk.rename(&self.stage.path, &self.target)?;
        }
        let _ = split(&self.target).and_then(|(parent, _)| self.disk.sync_directory(parent));
        Ok(true)
    }

    fn announce_removal(&self, removed: &[PathBuf]) {
        if let Some(observer) = &self.observer {
            observer
                .observe(&removed.iter().map(|path| self.target.join(path)).collect::<Vec<_>>());
        }
    }

    /// Refuses to rewrite a directory from itself while a program adds to a file that is replaced.
    fn check_rewritten_closed(&self, replaced: &[PathBuf]) -> io::Result<()> {
        if self.made_from.is_none() {
            return Ok(());
        }
        let open = OpenFiles::scan();
        let is_open =
            |path: &PathBuf| path.symlink_metadata().is_ok_and(|it| open.contains(path, &it));
        let Some(path) = replaced.iter().map(|path| self.target.join(path)).find(is_open) else {
            return Ok(());
        };
        let message = format!(
            "cannot replace {}: it is open for writing, and what is added to it would be lost",
            path.display()
        );
        let error = Error::data(message).with_code(ErrorCode::IoError);
        Err(io::Error::other(error.hint("run the statement again once the file is closed")))
    }

    /// The last steps before the stage is renamed, after all waiting for other writers.
    fn seal_stage(&mut self) -> io::Result<()> {
        self.check_staged()?;
        self.stage.remove_lock_file()?;
        self.commit_point.pass().map_err(io::Error::other)
    }

    /// The staged files go to their places, by the journal.
    fn publish_through_journal(&self) -> io::Result<bool> {
        let Some(journal) = self.lock_journal()? else { return Ok(false) };
        self.check_staged()?;
        self.check_replaced()?;
        if !REPLACES_DIRECTORIES && self.if_exists == IfExists::Error && holds_files(&self.target)?
        {
            return Err(io::ErrorKind::DirectoryNotEmpty.into());
        }
        self.check_not_folded(&self.stage.path)?;
        self.check_not_folded(&self.target)?;
        let [declared, mut remove] = self.changed_declaration_markers()?;
        let loaded = self.load_markers(&loaded::list_parts(&self.target)?)?;
        let markers =
            [loaded, declared, self.origin_markers.clone(), self.new_batch_markers()?].concat();
        let add = self.files.iter().map(|(directory, name)| Path::new(directory).join(name));
        let add: Vec<PathBuf> = add.chain(markers.iter().cloned()).collect();
        remove.extend(self.replaced.iter().map(|(path, _)| path.clone()));
        if self.if_exists == IfExists::ReplacePartitions {
            for partition in self.find_replaced_partitions(&[&self.target])? {
                files_below(&self.target, &partition, &mut remove)?;
            }
        }
        if self.if_exists == IfExists::Overwrite {
            files_below(&self.target, Path::new(""), &mut remove)?;
        }
        if self.resets_markers {
            let mut kept: HashSet<PathBuf> =
                self.load_markers(&HashSet::new())?.into_iter().collect();
            kept.extend(self.batch_markers.iter().cloned());
            remove.extend(journal.markers()?.into_iter().filter(|it| !kept.contains(it)));
        }
        remove.extend(origins::obsolete_markers(&self.target, &remove)?);
        journal.check_within(add.iter().chain(&remove))?;
        self.announce_removal(&remove);
        self.check_rewritten_closed(&remove)?;
        let [add, remove] =
            [add, remove].map(|paths| paths.into_iter().map(portable_path).collect::<Vec<_>>());
        let mut change = Change { add, remove, batch: self.batch.clone() };
        let begin = journal.at(&format!("begin-{}", self.id));
        let committed = journal.at(&format!("commit-{}", self.id));
        let published = (|| {
            let text = serde_json::to_vec(&change).map_err(io::Error::other)?;
            journal.write(&begin, &text)?;
            journal.bump()?;
            for (directory, name) in &self.files {
                let parent = self.target.join(directory);
                self.disk.create_dir_all(&parent)?;
                self.disk.rename(&self.staged_path(directory, name), &parent.join(name))?;
            }
            self.sync_directories(&self.target)?;
            self.write_markers(&self.target, &markers)?;
            // Other programs take no lock, so this comes as late as it can.
            self.check_replaced_idle()?;
            self.commit_point.pass().map_err(io::Error::other)?;
            self.disk.rename(&begin, &committed)
        })();
        if let Err(error) = published {
            // What cannot be undone now is left out by readers, and undone by the next writer.
            let _ = journal.roll_back(&begin, &change);
            return Err(error);
        }
        // It is in: whatever fails from here on, the next writer finishes.
        let _ = self.disk.sync_directory(&journal.directory);
        let moved = self.move_replaced_to_stage();
        change.remove.retain(|path| !moved.contains_key(path));
        let _ = journal.finish(&committed, &change);
        if !REPLACES_DIRECTORIES && self.if_exists == IfExists::Overwrite {
            self.remove_empty(&self.parents_of(change.remove.iter()));
        }
        self.keep_late_writes(&moved).map(|()| true)
    }

    /// The partitions in some trees, relative to those, that the staged files belong to.
    fn find_replaced_partitions(&self, trees: &[&PathBuf]) -> io::Result<Vec<PathBuf>> {
        let directories: BTreeSet<&str> =
            self.files.iter().map(|(directory, _)| directory.as_str()).collect();
        let depth = directories.first().map_or(0, |directory| directory.split('/').count());
        let (mut text_keys, mut found) = (BTreeSet::new(), Vec::new());
        for tree in trees.iter().chain([&&self.stage.path]) {
            find_text_keys(tree, depth, &mut text_keys)?;
        }
        for (tree, directory) in
            trees.iter().flat_map(|tree| directories.iter().map(move |it| (tree, it)))
        {
            for same in same_partition(tree, directory, &text_keys)? {
                check_no_catalog_below(&self.target, &self.target.join(&same), &self.disk.0)
                    .map_err(io::Error::other)?;
                found.push(same);
            }
        }
        Ok(found)
    }

    /// The directories between the target and some files below it.
    fn parents_of<'a>(&self, files: impl Iterator<Item = &'a PathBuf>) -> BTreeSet<PathBuf> {
        let parents = files.flat_map(|path| path.ancestors().skip(1));
        let parents = parents.filter(|directory| !directory.as_os_str().is_empty());
        parents.map(|directory| self.target.join(directory)).collect()
    }

    /// Deletes those of the directories that are empty. The caller holds the lock.
    fn remove_empty(&self, directories: &BTreeSet<PathBuf>) {
        for directory in directories.iter().rev() {
            let _ = self.disk.0.pin(directory).and_then(fs::remove_dir);
        }
    }
}

/// A folder at one moment: each commit makes it another one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Version {
    directory: DirectoryId,
    journal: State,
    /// Other programs, and writers into a folder below, leave the journal as it is, and may use a name again.
    files: Vec<(PathBuf, Option<(u64, SystemTime)>)>,
}

impl Version {
    /// Looks at a folder.
    ///
    /// # Errors
    /// When it, or its journal, cannot be read.
    pub(crate) fn of(directory: &Path) -> io::Result<Self> {
        let (found, journal) =
            (DirectoryId::read(directory)?, State::of(directory)?.unwrap_or_default());
        let mut files = Vec::new();
        files_below(directory, Path::new(""), &mut files)?;
        files.sort();
        let state = |file: fs::Metadata| Ok((file.len(), file.modified()?));
        let with_state = |path: PathBuf| {
            (path.clone(), directory.join(path).symlink_metadata().and_then(state).ok())
        };
        let files = files.into_iter().map(with_state).collect();
        Ok(Version { directory: found, journal, files })
    }
}

/// Tells the transactions that have read some datasets of a commit to one of their partitions.
fn bump_all(datasets: &[Journal]) {
    for journal in datasets {
        // The commit has taken effect.
        let _ = journal.bump();
    }
}

/// A name that no other commit has.
fn new_id() -> String {
    static COUNT: AtomicU64 = AtomicU64::new(0);
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let count = COUNT.fetch_add(1, Ordering::Relaxed);
    format!("{:x}-{:x}-{count:x}", since.as_nanos(), std::process::id())
}

/// The path from the root; through a link the folder that it points to.
fn absolute(target: &Path) -> io::Result<PathBuf> {
    match canonicalize(target) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            let plain: PathBuf = std::path::absolute(target)?.components().collect();
            Ok(plain)
        }
        found => found,
    }
}

fn split(target: &Path) -> io::Result<(&Path, String)> {
    let name = target.file_name().map(|name| name.to_string_lossy().into_owned());
    target.parent().zip(name).ok_or_else(|| io::Error::other("the path has no parent directory"))
}

/// Whether there is anything in a folder but its journal.
pub(crate) fn holds_files(directory: &Path) -> io::Result<bool> {
    match fs::read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
        Ok(listing) => {
            for entry in listing {
                if entry?.file_name() != JOURNAL {
                    return Ok(true);
                }
            }
            Ok(false)
        }
    }
}

/// The folders below `target` that readers take for this partition: `month=01` is `month=1`.
fn same_partition(
    target: &Path,
    directory: &str,
    text_keys: &BTreeSet<String>,
) -> io::Result<Vec<PathBuf>> {
    let means = |directory: &str| means(directory, text_keys);
    let mut found = vec![PathBuf::new()];
    for component in directory.split('/') {
        let mut next = Vec::new();
        for parent in &found {
            let listing = match fs::read_dir(target.join(parent)) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                listing => listing?,
            };
            for entry in listing {
                let name = entry?.file_name();
                if name.to_str().is_some_and(|name| means(name) == means(component)) {
                    next.push(parent.join(name));
                }
            }
        }
        found = next;
    }
    Ok(found)
}

/// Key and value of a partition's folder; a number without the zero that stands before a month, a day or an hour.
fn means(directory: &str, text_keys: &BTreeSet<String>) -> Option<(String, Option<String>)> {
    let (mut key, value) = key_and_value(directory)?;
    key.make_ascii_lowercase();
    let value = value.map(|value| match value.as_bytes() {
        [b'0', digit @ b'0'..=b'9'] if !text_keys.contains(&key) => char::from(*digit).to_string(),
        _ => value,
    });
    Some((key, value))
}

/// Adds the keys, down to some depth below a folder, that have a value which readers take for no number.
fn find_text_keys(directory: &Path, depth: usize, keys: &mut BTreeSet<String>) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let Some((key, value)) = key_and_value(&entry.file_name().to_string_lossy()) else {
            continue;
        };
        if !entry.file_type()?.is_dir() {
            continue;
        }
        let key = key.to_ascii_lowercase();
        if !keys.contains(&key)
            && value.is_some_and(|value| is_code(&value) || value.parse::<i64>().is_err())
        {
            let mut files = Vec::new();
            files_below(&entry.path(), Path::new(""), &mut files)?;
            keys.extend((!files.is_empty()).then_some(key));
        }
        if depth > 1 {
            find_text_keys(&entry.path(), depth - 1, keys)?;
        }
    }
    Ok(())
}

/// Refuses to overwrite what is more than a dataset: the folder that the user works in, or one with a `.git` or the like.
fn check_safe_to_overwrite(directory: &Path, sandbox: &Sandbox) -> Result<()> {
    let lost = match std::env::current_dir().is_ok_and(|here| here.starts_with(directory)) {
        true => Some("the current directory".to_string()),
        false if sandbox.excludes_hidden() => {
            has_concealed_entry(directory, sandbox).then(|| "hidden files".to_string())
        }
        false => find_foreign_directory(directory),
    };
    lost.map_or(Ok(()), |lost| {
        Err(Error::usage(format!("overwriting {} would delete {lost}", directory.display()))
            .hint("write to a directory that contains only data files, or use REPLACE_PARTITIONS"))
    })
}

/// Whether the sandbox conceals an entry at any depth that is more than a by-product of the data.
fn has_concealed_entry(directory: &Path, sandbox: &Sandbox) -> bool {
    fs::read_dir(directory).into_iter().flatten().flatten().any(|entry| {
        let name = entry.file_name();
        if !sandbox.conceals(&name) {
            return entry.file_type().is_ok_and(|kind| kind.is_dir())
                && has_concealed_entry(&entry.path(), sandbox);
        }
        let name = name.to_string_lossy();
        !(name.contains(JOURNAL) || name.ends_with(".crc") || name == ".DS_Store")
    })
}

/// The name of a hidden folder at any depth that is neither ours nor a mere copy.
pub(crate) fn find_foreign_directory(directory: &Path) -> Option<String> {
    let within = fs::read_dir(directory).ok()?.flatten();
    let mut directories = within.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    directories.find_map(|entry| match entry.file_name().to_string_lossy() {
        name if name.contains(JOURNAL) || name == ".ipynb_checkpoints" => None,
        name if name.starts_with('.') => Some(name.into_owned()),
        _ => find_foreign_directory(&entry.path()),
    })
}

/// The files that readers would find below a folder.
fn files_below(target: &Path, directory: &Path, found: &mut Vec<PathBuf>) -> io::Result<()> {
    let listing = match fs::read_dir(target.join(directory)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        listing => listing?,
    };
    for entry in listing {
        let entry = entry?;
        let (name, path) = (entry.file_name(), directory.join(entry.file_name()));
        if name.to_string_lossy().starts_with('.') {
            continue;
        }
        if entry.file_type()?.is_dir() {
            files_below(target, &path, found)?;
        } else {
            found.push(path);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;

    /// What a reader finds: each file's path without its number, and its text.
    pub(super) fn read(target: &Path) -> BTreeSet<(String, String)> {
        let state = State::of(target).expect("readable").unwrap_or_default();
        let left_out: BTreeSet<&Path> = state.left_out().collect();
        let mut files = Vec::new();
        files_below(target, Path::new(""), &mut files).expect("lists");
        let files = files.iter().filter(|path| !left_out.contains(path.as_path()));
        files
            .map(|path| {
                let directory = path.parent().expect("below").display().to_string();
                (directory, fs::read_to_string(target.join(path)).expect("reads"))
            })
            .collect()
    }

    pub(super) fn write(
        target: &Path,
        how: IfExists,
        batch: Option<&str>,
        files: &[(&str, &str)],
    ) -> Result<bool> {
        let options = PartitionedWriteOptions {
            if_exists: how,
            batch: batch.map(str::to_string),
            ..PartitionedWriteOptions::default()
        };
        let Some(mut commit) = Commit::begin(target, &options)? else {
            return Ok(false);
        };
        add_files(&mut commit, files)?;
        commit.publish()
    }

    fn add_files(commit: &mut Commit, files: &[(&str, &str)]) -> Result<()> {
        for (directory, text) in files {
            let file = commit.create(directory, "csv")?;
            file.handle().write_all(text.as_bytes()).expect("written");
            file.publish()?;
        }
        Ok(())
    }

    fn begin(target: &Path, if_exists: IfExists) -> Commit {
        let options = PartitionedWriteOptions { if_exists, ..PartitionedWriteOptions::default() };
        Commit::begin(target, &options).expect("begins").expect("has no batch")
    }

    pub(super) fn set(files: &[(&str, &str)]) -> BTreeSet<(String, String)> {
        files.iter().map(|(directory, text)| ((*directory).into(), (*text).into())).collect()
    }

    pub(super) const OLD: [(&str, &str); 3] = [("k=1", "a"), ("k=2", "b"), ("k=2", "c")];
    const NEW: [(&str, &str); 2] = [("k=2", "d"), ("k=3", "e")];

    #[test]
    fn each_way_to_write_does_what_it_says() {
        let dir = tempfile::tempdir().expect("dir");
        let target = dir.path().join("deep/t");
        assert!(write(&target, IfExists::Error, None, &OLD).expect("new"));
        assert_eq!(read(&target), set(&OLD));
        let error = write(&target, IfExists::Error, None, &NEW).expect_err("not empty");
        assert!(error.to_string().contains("is not empty"), "{error}");
        let means = |directory| means(directory, &BTreeSet::new());
        assert_eq!(means("month=01"), means("month=1"));
        assert_eq!(means("k=a%20b"), means("k=a b"));
        assert_ne!(means("id=007"), means("id=7"));
        assert!(write(&target, IfExists::ReplacePartitions, None, &NEW).expect("replaced"));
        assert_eq!(read(&target), set(&[("k=1", "a"), ("k=2", "d"), ("k=3", "e")]));
        // The same batch again changes nothing.
        for expected in [true, false] {
            let added = write(&target, IfExists::Append, Some("b/1"), &[("k=1", "f")]);
            assert_eq!(added.expect("added"), expected);
        }
        let all = [("k=1", "a"), ("k=1", "f"), ("k=2", "d"), ("k=3", "e")];
        assert_eq!(read(&target), set(&all));
        assert!(write(&target, IfExists::Overwrite, None, &OLD).expect("over"));
        assert_eq!(read(&target), set(&OLD));
        // Nothing else is left beside it.
        assert_eq!(fs::read_dir(dir.path().join("deep")).expect("lists").count(), 1);
    }

    #[test]
    fn a_write_that_loses_staged_files_publishes_nothing() {
        use IfExists::{Append, Overwrite, ReplacePartitions};
        for how in [IfExists::Error, Overwrite, Append, ReplacePartitions] {
            for loses_stage in [false, true] {
                let dir = tempfile::tempdir().expect("dir");
                let target = dir.path().join("t");
                if how != IfExists::Error {
                    write(&target, IfExists::Error, None, &OLD).expect("old");
                }
                let before = read(&target);
                let mut commit = begin(&target, how);
                add_files(&mut commit, &NEW).expect("staged");
                let stage = commit.stage.path.clone();
                if loses_stage {
                    fs::remove_dir_all(&stage).expect("deleted");
                } else {
                    let (directory, name) = &commit.files[0];
                    fs::remove_file(commit.staged_path(directory, name)).expect("deleted");
                }
                assert_eq!(add_files(&mut commit, &NEW).is_err(), loses_stage, "{how:?}");
                assert_eq!(stage.exists(), !loses_stage, "{how:?}");
                commit.publish().expect_err("a file is missing");
                assert_eq!(read(&target), before, "{how:?}");
            }
        }
    }

    /// Another NFS client sees only the lock of the file. The first release locks the directory.
    #[cfg(unix)]
    #[test]
    fn either_lock_keeps_a_stage_from_being_swept() {
        let dir = tempfile::tempdir().expect("dir");
        let target = dir.path().join("t");
        let live = begin(&target, IfExists::Overwrite);
        for locked in ["", fs_ops::STAGE_LOCK] {
            let lock = fs::File::open(live.stage.path.join(locked)).expect("opens");
            assert!(lock.try_lock().is_err(), "{locked}");
            let stage = dir.path().join(".t.swath-other");
            fs::create_dir(&stage).expect("created");
            fs::write(stage.join(fs_ops::STAGE_LOCK), "").expect("written");
            let lock = fs::File::open(stage.join(locked)).expect("opens");
            lock.lock().expect("locked");
            write(&target, IfExists::Overwrite, None, &OLD).expect("written");
            assert!(stage.exists(), "{locked}");
            lock.unlock().expect("unlocked");
            write(&target, IfExists::Overwrite, None, &OLD).expect("written");
            assert!(!stage.exists(), "{locked}");
        }
        assert!(!target.join(fs_ops::STAGE_LOCK).exists());
    }

    #[test]
    fn commits_of_any_release_are_noticed_and_ours_leave_only_empty_files() {
        let dir = tempfile::tempdir().expect("dir");
        let (target, journal) = (dir.path().join("t"), dir.path().join("t").join(JOURNAL));
        write(&target, IfExists::Error, Some("b"), &OLD).expect("old");
        let mut states = Vec::new();
        let mut check_changed = || {
            let state = State::of(&target).expect("readable");
            assert!(!states.contains(&state), "{state:?}");
            states.push(state);
        };
        check_changed();
        for legacy_version in ["/t/.swath/commit-1", "/t/.swath/commit-2"] {
            fs::write(journal.join("version"), legacy_version).expect("written");
            check_changed();
            write(&target, IfExists::Append, None, &NEW).expect("appends");
            check_changed();
            let mut files = Vec::new();
            files_below(&journal, Path::new(""), &mut files).expect("lists");
            let is_empty = |file: &PathBuf| fs::read(journal.join(file)).expect("reads").is_empty();
            // The lock, the batch and the version.
            assert!(files.len() == 3 && files.iter().all(is_empty), "{files:?}");
        }
    }

    /// Each step that changes the disk fails once, and all after it: as if the process died there.
    #[test]
    fn whatever_fails_a_reader_sees_the_old_or_the_new() {
        let cases: [(IfExists, &[(&str, &str)]); 3] = [
            (
                IfExists::Append,
                &[("k=1", "a"), ("k=2", "b"), ("k=2", "c"), ("k=2", "d"), ("k=3", "e")],
            ),
            (IfExists::ReplacePartitions, &[("k=1", "a"), ("k=2", "d"), ("k=3", "e")]),
            (IfExists::Overwrite, &NEW),
        ];
        for (how, new) in cases {
            for dies in [false, true] {
                let mut steps = 0;
                while fails_at(steps, dies, how, new) {
                    steps += 1;
                }
                assert!(steps >= 3, "{how:?}: {steps}");
            }
        }
    }

    /// Lets a step fail; returns false if the commit takes fewer steps.
    fn fails_at(steps: usize, dies: bool, how: IfExists, new: &[(&str, &str)]) -> bool {
        let dir = tempfile::tempdir().expect("dir");
        let target = dir.path().join("t");
        write(&target, IfExists::Error, None, &OLD).expect("old");
        fs_ops::STEPS_LEFT.set(steps);
        fs_ops::DIES.set(dies);
        let written = write(&target, how, None, &NEW);
        let left = fs_ops::STEPS_LEFT.replace(usize::MAX);
        let mut found = read(&target);
        let what = format!("{how:?} after {steps} steps, {dies}: {written:?}");
        assert_eq!(found, set(if written.is_ok() { new } else { &OLD }), "{what}");
        // The next writer mends what is left.
        write(&target, IfExists::Append, None, &[("k=9", "z")]).expect("appends");
        found.insert(("k=9".into(), "z".into()));
        assert_eq!(read(&target), found, "{what}");
        let journal = State::of(&target).expect("readable").expect("there");
        assert!(journal.changes.is_empty(), "{what}: {journal:?}");
        if dies { left == 0 } else { left > usize::MAX / 2 }
    }

    #[test]
    fn writers_at_the_same_time_lose_nothing() {
        let dir = tempfile::tempdir().expect("dir");
        let target = dir.path().join("t");
        write(&target, IfExists::Error, None, &OLD[..1]).expect("old");
        std::thread::scope(|scope| {
            for writer in 0..4 {
                let target = &target;
                scope.spawn(move || {
                    for round in 0..10 {
                        let text = format!("{writer} {round}");
                        let files = [("k=1", text.as_str()), ("k=2", text.as_str())];
                        write(target, IfExists::Append, None, &files).expect("appends");
                    }
                });
            }
            for _ in 0..100 {
                let before = State::of(&target).expect("readable");
                let found = read(&target);
                if State::of(&target).expect("readable") == before {
                    // Two files for each commit.
                    assert_eq!(found.len() % 2, 1, "{found:?}");
                }
            }
        });
        assert_eq!(read(&target).len(), 81);
    }
}
