//! Saves what another program writes to a replaced file between a crash and its recovery.
//!
//! Invariant: recovery deletes a file only as it was at the commit. A changed one gets a hidden
//! name, because some of its rows may also be in the new files.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};
use std::{fs, io};

use swath_common::error::{Error, ErrorCode};

use super::fs_ops::Disk;
use super::{JOURNAL, check_within, new_id};

/// The size and the modification time of a file.
type Stamp = (u64, Option<Duration>);
/// By path below the target.
pub(super) type Stamps = BTreeMap<PathBuf, Stamp>;

fn read_stamp(path: &Path) -> Option<Stamp> {
    let metadata = fs::symlink_metadata(path).ok()?;
    Some((
        metadata.len(),
        metadata.modified().ok().and_then(|it| it.duration_since(UNIX_EPOCH).ok()),
    ))
}

pub(super) fn read_stamps(target: &Path, removed: &[PathBuf]) -> Stamps {
    let files = removed.iter().filter(|path| !path.starts_with(JOURNAL));
    files.filter_map(|path| Some((path.clone(), read_stamp(&target.join(path))?))).collect()
}

/// The files that have changed, each with its earlier size.
pub(super) fn find_changed(target: &Path, stamps: &Stamps) -> Vec<(PathBuf, u64)> {
    let files = stamps.iter().map(|(path, then)| (target.join(path), *then));
    let changed = files.filter(|(path, then)| read_stamp(path).is_some_and(|now| now != *then));
    changed.map(|(path, (len, _))| (path, len)).collect()
}

/// Renames the files that have changed, and fails with their new names. So it fails only once.
pub(super) fn keep_changed_files(target: &Path, stamps: &Stamps, disk: &Disk) -> io::Result<()> {
    check_within(target, stamps.keys())?;
    let mut hints = Vec::new();
    for (path, len) in find_changed(target, stamps) {
        let kept = path.with_file_name(format!(".unmerged-{}", new_id()));
        disk.rename(&path, &kept)?;
        let (path, kept) = (path.display(), kept.display());
        hints.push(format!("{path} is now {kept}; it had {len} bytes when it was replaced"));
    }
    if hints.is_empty() {
        return Ok(());
    }
    let error =
        Error::data("another program wrote to files that an interrupted commit had replaced")
            .with_code(ErrorCode::IoError);
    let error = hints.into_iter().fold(error, Error::hint);
    Err(io::Error::other(
        error.hint("add their new rows to the table, and run the statement again"),
    ))
}
