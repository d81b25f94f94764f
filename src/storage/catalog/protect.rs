//! Catalog detection, which keeps COPY, INSERT and compaction away from the files of a catalog.
//!
//! Only the definitions say which table a data file belongs to, so a file that is merged, replaced
//! or deleted without them is lost. Other files and directories in a catalog are the user's.
//!
//! Invariant: a directory outside the sandbox is not a catalog, as in `storage::table_format`.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use swath_common::error::{Error, ErrorCode, Result};

use super::names::mentioned_data_files;
use super::{DATA, Kind, VERSION_FILE, WORK, list};
use crate::sandbox::{Sandbox, resolve_links};

/// The subdirectories that only a catalog has. A clone of its git repository lacks the empty ones.
fn marker_directories() -> impl Iterator<Item = &'static str> {
    Kind::ALL.into_iter().map(Kind::directory).chain([WORK])
}

fn is_catalog(directory: &Path, sandbox: &Sandbox) -> bool {
    let version = directory.join(VERSION_FILE);
    version.is_file()
        && sandbox.allows(&version)
        && marker_directories().any(|name| directory.join(name).is_dir())
}

/// The catalog that keeps its definitions, data files or locks directly in `directory`.
fn find_owner<'a>(directory: &'a Path, sandbox: &Sandbox) -> Option<&'a Path> {
    let is_own = marker_directories().chain([DATA]).any(|name| directory.ends_with(name));
    directory.parent().filter(|parent| is_own && is_catalog(parent, sandbox))
}

/// Whether a directory is a catalog, or one in which a catalog keeps its files.
pub fn holds_catalog_files(directory: &Path, sandbox: &Sandbox) -> bool {
    is_catalog(directory, sandbox) || find_owner(directory, sandbox).is_some()
}

/// The catalog that needs an existing file.
fn find_user<'a>(file: &'a Path, sandbox: &Sandbox) -> Option<&'a Path> {
    let (directory, name) = (file.parent()?, file.file_name()?.to_str()?);
    if name == VERSION_FILE {
        return is_catalog(directory, sandbox).then_some(directory);
    }
    let catalog = find_owner(directory, sandbox)?;
    let tables = catalog.join(Kind::Table.directory());
    let lists_file = |definition: &String| {
        let path = tables.join(definition);
        let text = path.is_file().then(|| sandbox.open(&path).and_then(io::read_to_string));
        text.and_then(|text| text.ok())
            .is_some_and(|text| mentioned_data_files(&text).any(|listed| listed == name))
    };
    let is_needed =
        !directory.ends_with(DATA) || list(&tables).unwrap_or_default().iter().any(lists_file);
    is_needed.then_some(catalog)
}

/// The catalog that would take a new file or directory for a definition, a lock or its journal.
fn find_reader<'a>(path: &'a Path, sandbox: &Sandbox) -> Option<&'a Path> {
    let (directory, name) = (path.parent()?, path.file_name()?);
    let is_definition = name.as_encoded_bytes().ends_with(b".sql") && !directory.ends_with(DATA);
    find_owner(directory, sandbox).filter(|_| is_definition || directory.ends_with(WORK))
}

/// Rejects a write to a catalog, to one of its own directories, over one of its files, or to a name
/// that it would read.
///
/// # Errors
/// When the local path is one of those.
pub(crate) fn check_outside_catalog(target: &Path, sandbox: &Sandbox) -> Result<()> {
    // The directory of the data files may be a link to another disk.
    for path in std::path::absolute(target).ok().into_iter().chain(resolve_links(target)) {
        if is_catalog(&path, sandbox) {
            return Err(protected_target(target, "it is", &path));
        }
        let owner =
            if path.is_file() { find_user(&path, sandbox) } else { find_owner(&path, sandbox) };
        let reader = || path.ancestors().find_map(|it| find_reader(it, sandbox));
        if let Some(catalog) = owner.or_else(reader) {
            return Err(protected_target(target, "it is part of", catalog));
        }
    }
    Ok(())
}

/// Rejects replacing the contents of a directory below `target`, or of `target` itself, if there is
/// a catalog in it. Links are not followed, because deleting one leaves its target unchanged.
///
/// # Errors
/// When there is a catalog at any depth.
pub fn check_no_catalog_below(target: &Path, replaced: &Path, sandbox: &Sandbox) -> Result<()> {
    let mut pending: Vec<PathBuf> = vec![replaced.to_path_buf()];
    while let Some(directory) = pending.pop() {
        for entry in fs::read_dir(&directory).into_iter().flatten().flatten() {
            if entry.file_name() == VERSION_FILE && is_catalog(&directory, sandbox) {
                return Err(protected_target(target, "it contains", &directory));
            }
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                pending.push(entry.path());
            }
        }
    }
    Ok(())
}

fn protected_target(target: &Path, relation: &str, catalog: &Path) -> Error {
    let (target, catalog) = (target.display(), catalog.display());
    Error::usage(format!("cannot write {target}: {relation} the catalog {catalog}"))
        .with_code(ErrorCode::FeatureNotSupported)
        .hint(format!(
            "name another directory; to change a table of the catalog: swath --catalog {catalog} \"INSERT INTO name ...\""
        ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::Store;

    #[test]
    fn a_new_name_is_rejected_only_if_the_catalog_would_read_it() {
        let dir = tempfile::tempdir().expect("a directory");
        Store::open(dir.path(), false).expect("a catalog");
        let check = |path| check_outside_catalog(&dir.path().join(path), &Sandbox::default());
        for path in ["tables/new.sql", "views/new.sql/below", ".work/journal", ".work/a/b"] {
            assert!(check(path).is_err(), "{path}");
        }
        for path in ["own.sql", "data/own.sql", "tables/own.csv", "tables/own/a.sql"] {
            assert!(check(path).is_ok(), "{path}");
        }
    }
}
