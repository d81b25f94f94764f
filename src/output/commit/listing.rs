//! Listings of a target directory, and the version by which a writer detects that it has changed.

use std::path::{Path, PathBuf};
use std::time::SystemTime;
use std::{fs, io};

use swath_common::platform::identity::DirectoryId;

use super::{JOURNAL, JournalState};

/// The state of a directory at one moment, for optimistic concurrency control. Every commit changes
/// it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DirectoryVersion {
    directory: DirectoryId,
    journal: JournalState,
    /// The size and modification time of each file. Other programs and writers to a subdirectory do
    /// not change the journal, and may reuse a file name.
    files: Vec<(PathBuf, Option<(u64, SystemTime)>)>,
}

impl DirectoryVersion {
    /// Reads the current version of a directory.
    ///
    /// # Errors
    /// When the directory or its journal cannot be read.
    pub fn read(directory: &Path) -> io::Result<Self> {
        let (found, journal) =
            (DirectoryId::read(directory)?, JournalState::read(directory)?.unwrap_or_default());
        let mut files = Vec::new();
        collect_files(directory, Path::new(""), &mut files)?;
        files.sort();
        let state = |file: fs::Metadata| Ok((file.len(), file.modified()?));
        let with_state = |path: PathBuf| {
            (path.clone(), directory.join(path).symlink_metadata().and_then(state).ok())
        };
        let files = files.into_iter().map(with_state).collect();
        Ok(DirectoryVersion { directory: found, journal, files })
    }

    /// The paths of the files, relative to the directory.
    pub fn paths(&self) -> impl Iterator<Item = &Path> {
        self.files.iter().map(|(path, _)| path.as_path())
    }
}

/// Whether a directory has any entry other than its journal.
pub fn contains_files(directory: &Path) -> io::Result<bool> {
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

/// Recursively collects the files in `directory`, skipping hidden entries. `directory` and the
/// collected paths are relative to `target`.
pub(super) fn collect_files(
    target: &Path,
    directory: &Path,
    found: &mut Vec<PathBuf>,
) -> io::Result<()> {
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
            collect_files(target, &path, found)?;
        } else {
            found.push(path);
        }
    }
    Ok(())
}
