//! The files of a persistent catalog, and how several processes change them safely.
//!
//! ```text
//! format-version              2, or 1 until the first change to a catalog of that version
//! views/ macros/ tables/      one .sql file for each definition
//! schemas/ sequences/         likewise
//! data/                       immutable Parquet files, which the tables list
//! .work/                      locks, the journal, and records of data files to delete
//! ```
//!
//! Invariant: a commit takes effect with one rename or unlink, of a definition or, if it changes
//! several, of the journal. Nothing after that step is an error. Definitions are read under a shared
//! lock and changed under an exclusive one; neither is held while rows are read or written.

mod names;
mod participant;
mod protect;
mod sweep;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use swath_common::error::{Error, ErrorCode, Place, Result};
use swath_common::platform::files::{sync_directory, sync_file};
use swath_common::platform::identity::Inode;
use swath_common::platform::paths::{canonicalize, has_drive};
use swath_common::platform::rename::rename;

pub use self::names::{FileId, Kind, listed_data_files, new_data_file, with_data_files};
pub use self::participant::CommitLock;
use self::participant::InDoubt;
pub(crate) use self::protect::check_outside_catalog;
pub use self::protect::{check_no_catalog_below, holds_catalog_files};
pub use self::sweep::{Lease, StagedFile, listed_files};
use super::sandbox::Sandbox;
use super::two_phase::{COMMIT, Effect};

/// That of a new catalog, which every release can open.
const FIRST_VERSION: u64 = 1;
const FORMAT_VERSION: u64 = 2;
const VERSION_FILE: &str = "format-version";
const DATA: &str = "data";
pub(crate) const WORK: &str = ".work";
const CACHE: &str = ".cache";
const JOURNAL: &str = "journal";
/// A file that changed more recently could change again without getting new timestamps.
const SETTLED: Duration = Duration::from_secs(2);

/// The content of a definition file, or why it cannot be read.
pub type Text = std::result::Result<Arc<str>, String>;
/// All definition files at one moment.
pub type Files = BTreeMap<FileId, Text>;

/// One state of a file. Any program can set the modification time, but none the time of the change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct FileState {
    len: u64,
    inode: u64,
    modified: SystemTime,
    changed: SystemTime,
}

impl FileState {
    /// `None` if a later state of the file might look the same.
    fn if_settled(path: &Path, metadata: &fs::Metadata) -> Option<Self> {
        let Inode { id: (_, inode), changed_ns } = Inode::from_path(path, metadata);
        let since_epoch =
            Duration::from_nanos(u64::try_from(changed_ns).ok().filter(|ns| *ns > 0)?);
        let changed = SystemTime::UNIX_EPOCH.checked_add(since_epoch)?;
        let modified = metadata.modified().ok()?;
        let state = FileState { len: metadata.len(), inode, modified, changed };
        (changed.max(modified).elapsed().ok()? > SETTLED).then_some(state)
    }
}

/// A definition file that a commit writes or, without a text, deletes.
#[derive(Debug, Serialize, Deserialize)]
pub struct Change {
    pub file: FileId,
    pub text: Option<String>,
}

/// A catalog directory.
#[derive(Debug)]
pub struct Store {
    /// Absolute and without links.
    directory: PathBuf,
    /// If statements are confined, links in the catalog must not lead out of it.
    sandbox: Sandbox,
    /// The content of the definitions that have not changed recently.
    known: Mutex<HashMap<FileId, (FileState, Arc<str>)>>,
    /// Whether the last read has found the record of a two-phase commit.
    has_records: AtomicBool,
    /// Why the last recovery with access to object stores has failed.
    store_failures: Mutex<InDoubt>,
}

impl Store {
    /// Opens a catalog, and creates it if the directory is missing or empty.
    pub fn open(path: &Path, is_confined: bool) -> Result<Self> {
        let name = path.display().to_string();
        if super::object_store::is_url(&name) || name.is_empty() || path.is_file() {
            return Err(Error::usage("a catalog must be a local directory")
                .hint("name a new or empty directory: --catalog my_catalog"));
        }
        let directory = fs::create_dir_all(path)
            .and_then(|()| canonicalize(path))
            .map_err(|error| Error::io("open the catalog", &name, &error))?;
        let sandbox = match is_confined {
            true => Sandbox::new(std::slice::from_ref(&directory))?,
            false => Sandbox::default(),
        };
        let (known, has_records, store_failures) = Default::default();
        let store = Store { directory, sandbox, known, has_records, store_failures };
        if !store.directory.join(VERSION_FILE).exists() {
            store.initialize()?;
        }
        store.check_version()?;
        // A catalog that cannot be written can still be read.
        let _ = store.clean_up();
        Ok(store)
    }

    pub fn directory(&self) -> &Path {
        &self.directory
    }

    pub fn sandbox(&self) -> &Sandbox {
        &self.sandbox
    }

    /// The directory for files that can be recomputed.
    pub fn cache_directory(&self) -> PathBuf {
        self.directory.join(CACHE)
    }

    pub fn definition_path(&self, file: &FileId) -> PathBuf {
        self.directory.join(file.kind.directory()).join(format!("{}.sql", file.stem))
    }

    pub fn data_path(&self, name: &str) -> PathBuf {
        self.directory.join(DATA).join(name)
    }

    /// Passes the committed definitions to `load`. Their data files, and those of all later
    /// commits, exist for as long as the lease does.
    pub fn read(&self, load: impl FnOnce(&Files)) -> Result<Lease> {
        let in_doubt = self.recover(None)?;
        let lock = self.open_work_file("lock").ok();
        if let Some(lock) = &lock {
            lock.lock_shared().map_err(|error| self.cannot_read(&error))?;
        }
        let mut files = self.read_files()?;
        self.mark_in_doubt(&mut files, &in_doubt)?;
        load(&files);
        Ok(self.lease())
    }

    /// Makes the changes that `decide` derives from the latest definitions, all or none of them.
    pub fn commit(
        &self,
        lock: &mut CommitLock,
        staged: Vec<Arc<StagedFile>>,
        decide: impl FnOnce(&Files) -> Result<Vec<Change>>,
    ) -> Result<()> {
        let failed = |error: io::Error| self.cannot_write(&error);
        let _lock = self.lock_exclusive().map_err(failed)?;
        // Before the definitions are read, because an entry can be published at any time.
        self.replay_entries().map_err(failed)?;
        let before = self.read_files()?;
        self.replay_journal().map_err(failed)?;
        self.sweep(&before).map_err(failed)?;
        let changes = decide(&before)?;
        self.check_not_in_doubt(&changes, &lock.in_doubt)?;
        let mut after = before.clone();
        overlay(&mut after, &changes);
        staged.into_iter().for_each(|file| file.leave_to_sweep());
        if let Some(id) = &lock.two_phase_id {
            let keeps_files = sweep::retired_files(&before, &after).is_empty();
            let effect = if keeps_files { Effect::Adds } else { Effect::Changes };
            lock.prepared = Some(self.prepare(id, &changes, effect).map_err(failed)?);
            return Ok(());
        }
        self.retire(&before, &after).map_err(failed)?;
        let changed_directory = self.publish(&changes).map_err(failed)?;
        // The commit has taken effect, so an error would make clients repeat it. The next commit
        // completes and sweeps what this one leaves.
        let _ = changed_directory
            .map_or(Ok(()), |directory| sync_directory(&directory))
            .and_then(|()| self.replay_journal())
            .and_then(|()| self.sweep(&after));
        Ok(())
    }

    /// The lock by which the writers of one table take turns, or `None` if another one holds it.
    fn try_lock_table(&self, name: &str) -> Result<Option<File>> {
        let file = self.open_work_file(&format!("{}.lock", names::encode(name)));
        file.and_then(try_lock).map_err(|error| self.cannot_write(&error))
    }

    /// The locks of several tables, or `None` if another writer holds one.
    pub fn try_lock_tables(&self, names: &BTreeSet<String>) -> Result<Option<Vec<File>>> {
        // Long names can share a lock.
        let distinct: BTreeMap<_, _> = names.iter().map(|it| (names::encode(it), it)).collect();
        distinct.values().map(|name| self.try_lock_table(name)).collect()
    }

    fn initialize(&self) -> Result<()> {
        let is_own = |name: &str| {
            name.starts_with('.')
                || [VERSION_FILE, DATA].contains(&name)
                || Kind::ALL.iter().any(|kind| kind.directory() == name)
        };
        let entries = list(&self.directory).map_err(|error| self.cannot_read(&error))?;
        if !entries.iter().all(|name| is_own(name)) {
            let directory = self.directory.display();
            return Err(Error::usage(format!("{directory} is not a catalog and is not empty"))
                .hint(format!("use a new directory, such as {directory}/catalog")));
        }
        let write = || {
            let _lock = self.lock_exclusive()?;
            let (version, ignore) =
                (self.directory.join(VERSION_FILE), self.directory.join(".gitignore"));
            if version.exists() {
                return Ok(());
            }
            let rules = self.read_text(&ignore).unwrap_or_default();
            let required = format!("/{WORK}/\n/{CACHE}/\n");
            if !rules.contains(&required) {
                self.write_atomically(&ignore, &(required + &rules))?;
            }
            self.write_atomically(&version, &format!("{FORMAT_VERSION}\n"))
        };
        write().map_err(|error| self.cannot_write(&error))
    }

    /// Raises the format version to the latest. Requires the exclusive lock of a commit.
    pub fn upgrade_format(&self) -> Result<()> {
        if self.check_version()? == FORMAT_VERSION {
            return Ok(());
        }
        self.write_atomically(&self.directory.join(VERSION_FILE), &format!("{FORMAT_VERSION}\n"))
            .map_err(|error| self.cannot_write(&error))
    }

    fn check_version(&self) -> Result<u64> {
        let path = self.directory.join(VERSION_FILE);
        let name = path.display().to_string();
        let text =
            self.read_text(&path).map_err(|error| Error::io("read the catalog", &name, &error))?;
        let error = match text.trim().parse::<u64>() {
            Ok(version @ FIRST_VERSION..=FORMAT_VERSION) => return Ok(version),
            Ok(version) if version > FORMAT_VERSION => Error::data(format!(
                "the catalog has format version {version}, but this swath supports only versions up to {FORMAT_VERSION}"
            ))
            .with_code(ErrorCode::FeatureNotSupported)
            .hint("upgrade swath"),
            _ => Error::data("the format version of the catalog is invalid")
                .with_code(ErrorCode::BadFileFormat)
                .hint("restore the file from version control or a backup"),
        };
        Err(error.at(Place::file(name)))
    }

    /// The definitions, with the committed changes that are not yet applied to them.
    fn read_files(&self) -> Result<Files> {
        let (mut files, failed) =
            (self.read_definitions()?, |error: io::Error| self.cannot_read(&error));
        for name in
            self.list_entries(COMMIT).map_err(failed)?.iter().map(String::as_str).chain([JOURNAL])
        {
            overlay(&mut files, &self.read_journal(name).map_err(failed)?);
        }
        Ok(files)
    }

    fn read_definitions(&self) -> Result<Files> {
        self.check_version()?;
        let mut files = Files::new();
        for kind in Kind::ALL {
            let names = list(&self.directory.join(kind.directory()));
            for name in names.map_err(|error| self.cannot_read(&error))? {
                // Editors keep hidden files beside the ones that are open.
                if let Some(stem) = name.strip_suffix(".sql").filter(|_| !name.starts_with('.')) {
                    let file = FileId { kind, stem: stem.to_string() };
                    let text = self.read_definition(&file).map_err(|error| error.to_string());
                    files.insert(file, text);
                }
            }
        }
        Ok(files)
    }

    fn read_definition(&self, file: &FileId) -> io::Result<Arc<str>> {
        let path = self.definition_path(file);
        let metadata = fs::metadata(&path)?;
        if !metadata.is_file() {
            return Err(io::Error::other("not a regular file"));
        }
        let state = FileState::if_settled(&path, &metadata);
        if let Some((known, text)) = self.known.lock().get(file)
            && state == Some(*known)
        {
            return Ok(Arc::clone(text));
        }
        let text: Arc<str> = self.read_text(&path)?.trim_start_matches('\u{feff}').into();
        if let Some(state) = state {
            self.known.lock().insert(file.clone(), (state, Arc::clone(&text)));
        }
        Ok(text)
    }

    /// The changes in the journal or in an entry of a two-phase commit, which may be missing.
    fn read_journal(&self, name: &str) -> io::Result<Vec<Change>> {
        let Some(text) = unless_missing(self.read_text(&self.work_path(name)))? else {
            return Ok(Vec::new());
        };
        let changes: Vec<Change> = serde_json::from_str(&text)?;
        let is_path = |stem: &str| stem.contains(std::path::is_separator) || has_drive(stem);
        match changes.iter().any(|change| is_path(&change.file.stem)) {
            true => Err(io::Error::other("the journal names a file outside the catalog")),
            false => Ok(changes),
        }
    }

    /// Takes the one step that commits. Returns the directory that it has changed and not synced.
    fn publish(&self, changes: &[Change]) -> io::Result<Option<PathBuf>> {
        match changes {
            [] => Ok(None),
            [change] => self.change_definition(change).map(Some),
            _ => {
                self.replace_file(&self.work_path(JOURNAL), &serde_json::to_string(changes)?)?;
                Ok(Some(self.directory.join(WORK)))
            }
        }
    }

    fn replay_journal(&self) -> io::Result<()> {
        let changes = self.read_journal(JOURNAL)?;
        if changes.is_empty() {
            return Ok(());
        }
        changes.iter().try_for_each(|change| self.apply(change))?;
        self.remove(&self.work_path(JOURNAL))?;
        sync_directory(&self.directory.join(WORK))
    }

    fn apply(&self, change: &Change) -> io::Result<()> {
        sync_directory(&self.change_definition(change)?)
    }

    /// Replaces or deletes a definition. Returns its directory, which is not yet synced.
    fn change_definition(&self, change: &Change) -> io::Result<PathBuf> {
        let path = self.definition_path(&change.file);
        let directory = self.subdirectory(change.file.kind.directory())?;
        match &change.text {
            Some(text) => self.replace_file(&path, text)?,
            None => self.remove(&path)?,
        }
        Ok(directory)
    }

    fn write_atomically(&self, path: &Path, text: &str) -> io::Result<()> {
        self.replace_file(path, text)?;
        path.parent().map_or(Ok(()), sync_directory)
    }

    /// An error means that the file is unchanged. Requires the exclusive lock, under which every
    /// temporary file is a leftover.
    fn replace_file(&self, path: &Path, text: &str) -> io::Result<()> {
        let temporary = self.work_path(&format!("{}.tmp", uuid::Uuid::new_v4().simple()));
        let mut file =
            self.sandbox.open_with(&temporary, File::options().write(true).create_new(true))?;
        file.write_all(text.as_bytes())?;
        sync_file(&file)?;
        rename(self.sandbox.pin(&temporary)?, self.sandbox.pin(path)?)
    }

    fn read_text(&self, path: &Path) -> io::Result<String> {
        io::read_to_string(self.sandbox.open(path)?)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        unless_missing(self.sandbox.pin(path).and_then(fs::remove_file)).map(drop)
    }

    /// Creates a directory of the catalog if it is missing: git does not keep empty ones.
    fn subdirectory(&self, name: &str) -> io::Result<PathBuf> {
        let path = self.directory.join(name);
        match fs::create_dir(&path) {
            Ok(()) => sync_directory(&self.directory)?,
            Err(_) if path.is_dir() => {}
            Err(error) => return Err(error),
        }
        Ok(path)
    }

    fn work_path(&self, name: &str) -> PathBuf {
        self.directory.join(WORK).join(name)
    }

    /// Opens or creates a file to lock. Read access is enough for that.
    fn open_work_file(&self, name: &str) -> io::Result<File> {
        let path = self.subdirectory(WORK)?.join(name);
        let mut options = File::options();
        options.read(true).write(true).create(true).truncate(false);
        let opened = self.sandbox.open_with(&path, &mut options);
        opened.or_else(|error| self.sandbox.open(&path).map_err(|_| error))
    }

    fn lock_exclusive(&self) -> io::Result<File> {
        let file = self.open_work_file("lock")?;
        file.lock()?;
        Ok(file)
    }

    fn cannot_read(&self, error: &io::Error) -> Error {
        Error::io("read the catalog", &self.directory.display().to_string(), error)
    }

    pub fn cannot_write(&self, error: &io::Error) -> Error {
        Error::cannot_write(&self.directory, error)
    }
}

pub fn overlay(files: &mut Files, changes: &[Change]) {
    for Change { file, text } in changes {
        match text {
            Some(text) => files.insert(file.clone(), Ok(text.as_str().into())),
            None => files.remove(file),
        };
    }
}

/// The names in a directory, which may be missing.
pub(crate) fn list(directory: &Path) -> io::Result<Vec<String>> {
    let entries = unless_missing(fs::read_dir(directory))?.into_iter().flatten();
    entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
}

pub(crate) fn unless_missing<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}

/// The file with an exclusive lock, or `None` if it is locked already.
fn try_lock(file: File) -> io::Result<Option<File>> {
    match file.try_lock() {
        Ok(()) => Ok(Some(file)),
        Err(fs::TryLockError::WouldBlock) => Ok(None),
        Err(fs::TryLockError::Error(error)) => Err(error),
    }
}
