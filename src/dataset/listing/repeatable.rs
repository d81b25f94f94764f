//! Repeatable reads of local directories in a transaction.
//!
//! A directory keeps no old versions. If a location is listed again after another writer's commit,
//! files that were added since are skipped. If files are gone, or the first listing was of another
//! location in the same directory, the statement fails.
//!
//! Only commits of swath count. Files that other programs write are read as they are, and
//! [`super::seen`] keeps changes away from them.

use std::collections::{BTreeMap, HashSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::platform::identity::DirectoryId;
use swath_common::platform::paths::canonicalize;
use swath_formats::source_file::{Identity, SourceFile};
use swath_output::commit::{JournalState, JournalStep};

use super::Listing;

/// The canonical directory at which a walk starts, and the pattern below it.
pub(super) type Patterns = BTreeMap<(PathBuf, String), Option<DirectoryId>>;

/// The first listing of each location that a transaction has read.
#[derive(Debug, Default)]
pub struct FirstListings(Mutex<Vec<FirstListing>>);

#[derive(Debug)]
struct FirstListing {
    patterns: Patterns,
    /// The journal of each directory that it has entered, and those above its start, by canonical
    /// path. Having none is the default state.
    journals: BTreeMap<PathBuf, JournalState>,
    /// An overwrite replaces a directory by another one.
    inodes: BTreeMap<PathBuf, (u64, u64)>,
    files: HashSet<u64>,
    /// The files that the transaction has merged into another one of `files`.
    merged: HashSet<u64>,
    /// Whether a later listing has found another version.
    is_outdated: bool,
}

impl FirstListing {
    fn new(listing: &Listing) -> Self {
        let canonical = |(path, state): (&PathBuf, &JournalState)| {
            (canonicalize(path).unwrap_or_else(|_| path.clone()), state.after_recovery())
        };
        let mut journals: BTreeMap<_, _> =
            listing.directories.journals.iter().map(canonical).collect();
        let entered = listing.directories.inodes.iter();
        let inodes: BTreeMap<_, _> =
            entered.filter_map(|(path, inode)| Some((canonicalize(path).ok()?, *inode))).collect();
        for directory in inodes.keys() {
            journals.entry(directory.clone()).or_default();
        }
        let is_partition = |path: &&Path| {
            path.file_name().is_some_and(|name| name.as_encoded_bytes().contains(&b'='))
        };
        for (start, _) in listing.patterns.keys() {
            let above = start.ancestors().take_while(is_partition).filter_map(Path::parent);
            for directory in above.chain([start.as_path()]) {
                journals.entry(directory.to_path_buf()).or_default();
            }
        }
        let files = listing.files.iter().filter_map(|file| committed_id(file, listing)).collect();
        FirstListing {
            patterns: listing.patterns.clone(),
            journals,
            inodes,
            files,
            merged: HashSet::new(),
            is_outdated: false,
        }
    }

    /// One of the directories that pass a test, if it has had a commit since.
    fn find_changed(&self, is_relevant: impl Fn(&Path) -> bool) -> Option<&PathBuf> {
        let has_commit = |(path, state): &(&PathBuf, &JournalState)| {
            is_relevant(path)
                && !JournalState::read(path)
                    .is_ok_and(|it| it.unwrap_or_default().after_recovery() == **state)
        };
        let starts = self.patterns.iter().map(|((start, _), id)| (start, id));
        let mut replaced = starts.filter(|(start, id)| {
            is_relevant(start) && id.is_some() && DirectoryId::read(start).ok() != **id
        });
        let is_replaced = |(path, inode): &(&PathBuf, &(u64, u64))| {
            is_relevant(path)
                && path.metadata().is_ok_and(|it| Identity::from_path(path, &it).inode != **inode)
        };
        let changed = self.journals.iter().find(has_commit).map(|(path, _)| path);
        let changed =
            changed.or_else(|| self.inodes.iter().find(is_replaced).map(|(path, _)| path));
        changed.or_else(|| replaced.next().map(|(start, _)| start))
    }
}

impl FirstListings {
    /// Makes a listing agree with the earlier ones.
    pub(super) fn repeat(&self, listing: &mut Listing) -> Result<()> {
        if listing.patterns.is_empty() {
            return Ok(());
        }
        let (now, mut all) = (FirstListing::new(listing), self.0.lock());
        let Some(first) = all.iter_mut().find(|it| it.patterns.keys().eq(now.patterns.keys()))
        else {
            let is_read = |path: &Path| now.journals.contains_key(path);
            if let Some(directory) = all.iter().find_map(|it| it.find_changed(is_read)) {
                return Err(changed(directory));
            }
            all.push(now);
            return Ok(());
        };
        let is_new = |(path, state): &(&PathBuf, &JournalState)| {
            !first.journals.contains_key(*path) && **state != JournalState::default()
        };
        let new_journal = now.journals.iter().find(is_new).map(|(path, _)| path);
        let Some(directory) = new_journal.or_else(|| first.find_changed(|_| true)) else {
            first.files = now.files;
            return Ok(());
        };
        if !first.files.difference(&now.files).all(|id| first.merged.contains(id)) {
            return Err(changed(directory));
        }
        first.is_outdated = true;
        let mut files = std::mem::take(&mut listing.files);
        files.retain(|file| committed_id(file, listing).is_none_or(|id| first.files.contains(&id)));
        listing.files = files;
        Ok(())
    }

    pub(crate) fn count(&self) -> usize {
        self.0.lock().len()
    }

    /// The directories at which a listing has started, or whose journal it has read.
    pub(crate) fn directories(&self) -> Vec<PathBuf> {
        let mut found = Vec::new();
        for first in self.0.lock().iter() {
            let written = first.journals.iter().filter(|it| *it.1 != JournalState::default());
            found.extend(written.map(|(path, _)| path.clone()));
            found.extend(first.patterns.keys().map(|(start, _)| start.clone()));
        }
        found
    }

    /// Fails if a directory has had a commit since it was read: any, or one at or below
    /// `directory`.
    pub(crate) fn check_unchanged(&self, directory: Option<&Path>) -> Result<()> {
        let is_relevant = |path: &Path| directory.is_none_or(|it| path.starts_with(it));
        for first in self.0.lock().iter() {
            let mut starts = first.patterns.keys().map(|(start, _)| start);
            let outdated = starts.find(|start| first.is_outdated && is_relevant(start));
            if let Some(directory) = outdated.or_else(|| first.find_changed(is_relevant)) {
                return Err(changed(directory));
            }
        }
        Ok(())
    }

    /// Accepts the commit of the transaction's own OPTIMIZE, unless another one came before it.
    pub fn follow_commit(&self, steps: &[JournalStep]) {
        for first in self.0.lock().iter_mut() {
            for JournalStep { directory, before, after } in steps {
                if let Some(state) = first.journals.get_mut(directory)
                    && *state == *before
                {
                    state.clone_from(after);
                }
            }
        }
    }

    /// Lets a file that this commit has added take the place of its origins, if all were read.
    pub(super) fn follow_merge(&self, merged: u64, origins: &HashSet<u64>) {
        for first in self.0.lock().iter_mut().filter(|first| origins.is_subset(&first.files)) {
            first.merged.extend(origins);
            first.files.insert(merged);
        }
    }
}

/// `None` for a file that the transaction has written.
pub(super) fn committed_id(file: &SourceFile, listing: &Listing) -> Option<u64> {
    let is_committed = listing.staged.find_staged(Path::new(&file.name)).is_none();
    is_committed.then(|| file_id(&file.name, file.identity))
}

pub(super) fn file_id(name: &str, identity: Identity) -> u64 {
    let mut hasher = DefaultHasher::new();
    (name.rsplit('/').next(), identity).hash(&mut hasher);
    hasher.finish()
}

pub(crate) fn changed(directory: &Path) -> Error {
    let name = directory.display();
    Error::data(format!("another writer has changed {name} after this transaction read it"))
        .with_code(ErrorCode::SerializationFailure)
        .hint("run ROLLBACK, and then the transaction again")
}
