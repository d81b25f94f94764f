//! Reads the entries of a local directory with as few system calls as possible.

use std::fs::{self, DirEntry, FileType, Metadata};
use std::io;
use std::path::Path;

use swath_common::platform::paths::is_trimmed;
use swath_output::commit::{DirectoryChanges, STAGED_SUFFIX};

/// An entry of a directory. It keeps the directory open.
pub(super) struct Entry {
    pub name: String,
    /// `None` if the type could not be read.
    kind: Option<FileType>,
    handle: DirEntry,
}

impl Entry {
    pub(super) fn is_symlink(&self) -> bool {
        self.kind.is_some_and(|kind| kind.is_symlink())
    }

    /// Whether this is a directory or a link to one.
    pub(super) fn is_dir(&self) -> bool {
        match self.kind {
            Some(kind) if !kind.is_symlink() => kind.is_dir(),
            _ => self.handle.path().is_dir(),
        }
    }

    /// Whether this is a directory itself, not a link.
    pub(super) fn is_plain_dir(&self) -> bool {
        self.kind.is_some_and(|kind| kind.is_dir())
    }

    /// The metadata of the entry, or of the target of a link.
    pub(super) fn metadata(&self) -> io::Result<Metadata> {
        // On Unix, this resolves one name instead of the whole path. Elsewhere it may be outdated.
        if cfg!(unix) && !self.is_symlink() {
            let metadata = self.handle.metadata()?;
            if !metadata.is_symlink() {
                return Ok(metadata);
            }
        }
        fs::metadata(self.handle.path())
    }
}

/// The entries of a directory sorted by name, and separately those whose names are not UTF-8.
pub(super) fn read_entries(path: &Path) -> io::Result<(Vec<Entry>, Vec<DirEntry>)> {
    let (mut entries, mut invalid) = (Vec::new(), Vec::new());
    for handle in fs::read_dir(path)? {
        let handle = handle?;
        match handle.file_name().into_string() {
            // Its rows would be missed, or those of another entry read twice.
            Ok(name) if is_trimmed(&name) => {
                let message =
                    format!("Windows cannot open {name:?}: it ends with a period or space");
                return Err(io::Error::new(io::ErrorKind::InvalidFilename, message));
            }
            Ok(name) => entries.push(Entry { name, kind: handle.file_type().ok(), handle }),
            Err(_) => invalid.push(handle),
        }
    }
    entries.sort_unstable_by(|left, right| left.name.cmp(&right.name));
    Ok((entries, invalid))
}

/// The entries that a transaction has staged for a directory, sorted by their final names.
pub(super) fn read_staged_entries(
    path: &Path,
    changes: &DirectoryChanges,
) -> io::Result<Vec<Entry>> {
    let Some(stage) = changes.find_staged(path) else { return Ok(Vec::new()) };
    let (mut entries, names) = (read_entries(&stage)?.0, changes.staged_names(path));
    for entry in entries.iter_mut().filter(|entry| !entry.is_plain_dir()) {
        entry.name = entry.name.strip_suffix(STAGED_SUFFIX).unwrap_or_default().to_string();
    }
    entries.retain(|entry| names.contains(&entry.name));
    entries.sort_unstable_by(|left, right| left.name.cmp(&right.name));
    Ok(entries)
}
