//! The files that some process has open for writing. What it writes after such a file is replaced
//! goes to a deleted file, and is lost.
//!
//! Linux lists the descriptors of each process in `/proc`. Only root sees those of other users, and
//! nobody sees those on another machine or outside the container. Other systems report no file.

use std::collections::HashSet;
use std::fs::Metadata;

/// The device and inode numbers of the files that were open for writing at one moment.
#[derive(Debug)]
pub(crate) struct OpenFiles(HashSet<(u64, u64)>);

impl OpenFiles {
    /// Looks at the descriptors of all processes that are visible, including this one.
    pub(crate) fn scan() -> Self {
        OpenFiles(find_written_files().iter().filter_map(file_id).collect())
    }

    pub(crate) fn contains(&self, file: &Metadata) -> bool {
        file_id(file).is_some_and(|id| self.0.contains(&id))
    }
}

#[cfg(target_os = "linux")]
fn file_id(file: &Metadata) -> Option<(u64, u64)> {
    use std::os::unix::fs::MetadataExt;
    Some((file.dev(), file.ino()))
}

#[cfg(target_os = "linux")]
fn find_written_files() -> Vec<Metadata> {
    use std::fs::{self, DirEntry};
    use std::os::unix::fs::MetadataExt;
    use std::path::PathBuf;

    /// The mode of the link of a descriptor says how the file was opened.
    const WRITABLE: u32 = 0o200;
    let entries = |directory: PathBuf| fs::read_dir(directory).into_iter().flatten().flatten();
    let is_process = |entry: &DirEntry| entry.file_name().to_string_lossy().parse::<u32>().is_ok();
    entries("/proc".into())
        .filter(is_process)
        .flat_map(|process| entries(process.path().join("fd")))
        .filter(|link| link.metadata().is_ok_and(|found| found.mode() & WRITABLE != 0))
        .filter_map(|link| fs::metadata(link.path()).ok())
        .filter(Metadata::is_file)
        .collect()
}

#[cfg(not(target_os = "linux"))]
fn file_id(_file: &Metadata) -> Option<(u64, u64)> {
    None
}

#[cfg(not(target_os = "linux"))]
fn find_written_files() -> Vec<Metadata> {
    Vec::new()
}
