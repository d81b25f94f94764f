//! Keeps OVERWRITE from deleting a directory that contains more than a dataset.

use std::ffi::OsString;
use std::fs;
use std::path::Path;

use swath_common::error::{Error, Result};
use swath_formats::part_names::is_by_product;
use swath_storage::sandbox::Sandbox;

/// Fails if the directory contains the working directory, or hidden entries such as `.git` or
/// `.env`. A [`crate::RemovalObserver`] judges the other files.
pub(super) fn check_safe_to_overwrite(directory: &Path, sandbox: &Sandbox) -> Result<()> {
    let lost = if std::env::current_dir().is_ok_and(|current| current.starts_with(directory)) {
        "the current directory".to_string()
    } else {
        match find_hidden_entry(directory, sandbox) {
            None => return Ok(()),
            Some(name) if sandbox.conceals(&name) => "hidden files".to_string(),
            Some(name) => name.to_string_lossy().into_owned(),
        }
    };
    Err(Error::usage(format!("overwriting {} would delete {lost}", directory.display()))
        .hint("write to a directory that contains only data files, or use REPLACE_PARTITIONS"))
}

/// The name of a hidden or concealed entry at any depth, other than a by-product.
fn find_hidden_entry(directory: &Path, sandbox: &Sandbox) -> Option<OsString> {
    fs::read_dir(directory).ok()?.flatten().find_map(|entry| {
        let name = entry.file_name();
        if is_by_product(&name.to_string_lossy()) {
            None
        } else if name.as_encoded_bytes().starts_with(b".") || sandbox.conceals(&name) {
            Some(name)
        } else if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            find_hidden_entry(&entry.path(), sandbox)
        } else {
            None
        }
    })
}

/// The name of a hidden directory at any depth, other than journals, stages and Jupyter
/// checkpoints. In a worktree or a submodule, `.git` is a file, and it counts too.
pub fn find_foreign_directory(directory: &Path) -> Option<String> {
    let mut directories = fs::read_dir(directory).ok()?.flatten().filter(|entry| {
        entry.file_name() == ".git" || entry.file_type().is_ok_and(|kind| kind.is_dir())
    });
    directories.find_map(|entry| match entry.file_name().to_string_lossy() {
        name if is_by_product(&name) => None,
        name if name.starts_with('.') => Some(name.into_owned()),
        _ => find_foreign_directory(&entry.path()),
    })
}
