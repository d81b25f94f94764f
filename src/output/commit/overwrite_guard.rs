//! Keeps OVERWRITE from deleting a directory that contains more than a dataset.

use std::fs;
use std::path::Path;

use swath_common::error::{Error, Result};
use swath_storage::sandbox::Sandbox;

use super::JOURNAL;

/// Fails if the directory contains the working directory, or hidden entries such as `.git`.
pub(super) fn check_safe_to_overwrite(directory: &Path, sandbox: &Sandbox) -> Result<()> {
    let lost = match std::env::current_dir().is_ok_and(|current| current.starts_with(directory)) {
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

/// Whether the sandbox conceals an entry at any depth, other than journals, stages, checksum files
/// and `.DS_Store`.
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

/// The name of a hidden directory at any depth, other than journals, stages and Jupyter
/// checkpoints. In a worktree or a submodule, `.git` is a file, and it counts too.
pub fn find_foreign_directory(directory: &Path) -> Option<String> {
    let mut directories = fs::read_dir(directory).ok()?.flatten().filter(|entry| {
        entry.file_name() == ".git" || entry.file_type().is_ok_and(|kind| kind.is_dir())
    });
    directories.find_map(|entry| match entry.file_name().to_string_lossy() {
        name if name.contains(JOURNAL) || name == ".ipynb_checkpoints" => None,
        name if name.starts_with('.') => Some(name.into_owned()),
        _ => find_foreign_directory(&entry.path()),
    })
}
