//! Table format detection: finds the Delta Lake, Iceberg or Hudi table that a location belongs to.
//!
//! In these tables a log, not the directory, says which files count. Readers ignore a plain file
//! that is added, and fail if one is replaced or deleted, so plain writes are refused.
//!
//! Invariant: detection needs no more access than the write does. A directory that cannot be read,
//! or that is outside the sandbox, is not a table.

use std::collections::HashSet;
use std::fmt;
use std::fs;
use std::path::{Component, Path, PathBuf};

use super::object_store::{self, Objects};
use super::sandbox::Sandbox;
use crate::common::error::{Error, ErrorCode, Result};

/// How many prefixes above an object are checked. Each costs one request per format.
const PREFIXES_MAX: usize = 8;
/// The keys on one page of a listing.
const KEYS_MAX: usize = 1000;
/// Ends a loop of symbolic links.
const LINKS_MAX: usize = 40;

/// A format in which a log lists the files of a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TableFormat {
    Delta,
    Iceberg,
    Hudi,
}

impl TableFormat {
    const ALL: [Self; 3] = [Self::Delta, Self::Iceberg, Self::Hudi];

    /// The directory in the root of a table that holds its log.
    fn log_directory(self) -> &'static str {
        match self {
            Self::Delta => "_delta_log",
            Self::Iceberg => "metadata",
            Self::Hudi => ".hoodie",
        }
    }

    /// Whether a local directory is the root of a table of this format.
    fn is_root(self, directory: &Path, roots: &Sandbox) -> bool {
        let log = directory.join(self.log_directory());
        if !roots.holds(&log) || !log.is_dir() {
            return false;
        }
        let mut entries = fs::read_dir(log).into_iter().flatten().flatten();
        self != Self::Iceberg
            || entries.any(|entry| is_iceberg_metadata(&entry.file_name().to_string_lossy()))
    }
}

impl fmt::Display for TableFormat {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Delta => "Delta Lake",
            Self::Iceberg => "Iceberg",
            Self::Hudi => "Hudi",
        })
    }
}

/// Whether a file is named like `v3.metadata.json`, `00003-<uuid>.metadata.json` or
/// `<uuid>.metadata.json`. Other programs use the suffix too, as in `report.pdf.metadata.json`.
fn is_iceberg_metadata(name: &str) -> bool {
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit());
    let stem = name.split('.').next().unwrap_or_default();
    let version = stem.split('-').next().unwrap_or_default();
    let is_versioned = version.strip_prefix('v').is_some_and(is_number)
        || version.len() >= 5 && is_number(version)
        || stem.len() == 36 && stem.bytes().all(|b| b.is_ascii_hexdigit() || b == b'-');
    is_versioned && (name.ends_with(".metadata.json") || name.ends_with(".metadata.json.gz"))
}

/// A table that was found.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Table {
    pub(crate) format: TableFormat,
    /// The path or URL of its root directory, as messages show it.
    pub(crate) root: String,
}

impl Table {
    fn local(format: TableFormat, root: &Path) -> Self {
        Table { format, root: root.display().to_string() }
    }

    /// Finds the table that a local path is in or is the root of. The path need not exist.
    pub(crate) fn enclosing_path(path: &Path, roots: &Sandbox) -> Option<Self> {
        let mut seen = HashSet::new();
        // A partition may be a link to another disk, so the directory that holds a link counts as
        // well as the one that it leads to.
        for written in std::path::absolute(path).ok()?.ancestors() {
            let resolved = resolve(written);
            for directory in resolved.ancestors().take_while(|&up| seen.insert(up.to_path_buf())) {
                let mut formats = TableFormat::ALL.into_iter();
                if let Some(format) = formats.find(|format| format.is_root(directory, roots)) {
                    return Some(Table::local(format, directory));
                }
            }
            if written.ends_with("..") {
                break;
            }
        }
        None
    }

    /// Finds the table that an object is in. The object need not exist.
    ///
    /// # Errors
    /// When the store fails. A listing that it refuses is not an error.
    pub(crate) fn enclosing_object(url: &str, objects: &Objects) -> Result<Option<Self>> {
        let (bucket, key) = object_store::bucket_and_key(url)?;
        let parents = key.rmatch_indices('/').map(|(at, _)| &key[..=at]).chain([""]);
        let candidates: Vec<(&str, TableFormat)> = parents
            .take(PREFIXES_MAX)
            .flat_map(|parent| TableFormat::ALL.map(|format| (parent, format)))
            .collect();
        let logs: Vec<String> = candidates
            .iter()
            .map(|(parent, format)| format!("{parent}{}", format.log_directory()))
            .collect();
        let listings = objects.probe_prefixes(url, &logs, KEYS_MAX)?;
        for ((parent, format), names) in candidates.into_iter().zip(listings) {
            let root = format!("{bucket}/{parent}");
            let is_table = match format {
                TableFormat::Delta | TableFormat::Hudi => !names.is_empty(),
                // `v3.metadata.json` is listed after all manifests, but comes with a version hint.
                TableFormat::Iceberg => {
                    names.iter().any(|name| is_iceberg_metadata(name))
                        || names.len() == KEYS_MAX
                            && objects
                                .is_known_to_exist(&format!("{root}metadata/version-hint.text"))?
                }
            };
            if is_table {
                let root = object_store::shown(root.trim_end_matches('/'));
                return Ok(Some(Table { format, root }));
            }
        }
        Ok(None)
    }

    /// Finds a table at any depth in a local directory. Links below it are not followed, because
    /// deleting a link leaves its target unchanged.
    fn below(directory: &Path, roots: &Sandbox) -> Option<Self> {
        let mut pending = vec![resolve(&std::path::absolute(directory).ok()?)];
        while let Some(directory) = pending.pop() {
            for entry in fs::read_dir(&directory).into_iter().flatten().flatten() {
                let name = entry.file_name();
                let format = TableFormat::ALL.into_iter().find(|one| name == one.log_directory());
                if let Some(format) = format.filter(|format| format.is_root(&directory, roots)) {
                    return Some(Table::local(format, &directory));
                }
                if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                    pending.push(entry.path());
                }
            }
        }
        None
    }
}

/// Refuses a write to a path or URL in a table.
///
/// # Errors
/// When the target is in a table, or its object store fails.
pub(crate) fn check_outside_table(target: &Path, objects: &Objects, roots: &Sandbox) -> Result<()> {
    let name = target.to_string_lossy();
    let table = match object_store::is_url(&name) {
        true => Table::enclosing_object(&name, objects)?,
        false => Table::enclosing_path(target, roots),
    };
    table.map_or(Ok(()), |table| Err(refusal(target, "it is part of", &table)))
}

/// Refuses to replace the contents of a local directory that contains a table.
///
/// # Errors
/// When there is a table at any depth.
pub(crate) fn check_no_table_below(directory: &Path, roots: &Sandbox) -> Result<()> {
    let table = Table::below(directory, roots);
    table.map_or(Ok(()), |table| Err(refusal(directory, "it contains", &table)))
}

fn refusal(target: &Path, relation: &str, Table { format, root }: &Table) -> Error {
    let target = object_store::shown(&target.to_string_lossy());
    Error::usage(format!("cannot write {target}: {relation} the {format} table {root}"))
        .with_code(ErrorCode::FeatureNotSupported)
        .hint(format!(
            "write to another directory; to change the table, use a tool that supports {format}"
        ))
}

/// An absolute path without links and `..`. Unlike [`fs::canonicalize`], it accepts directories
/// that do not exist and links to missing files, because a write may create them.
fn resolve(path: &Path) -> PathBuf {
    fn follow(path: &Path, link_count: &mut usize) -> PathBuf {
        let mut resolved = PathBuf::new();
        for component in path.components() {
            if component == Component::ParentDir {
                resolved.pop();
                continue;
            }
            let next = resolved.join(component);
            resolved = match fs::read_link(&next) {
                Ok(destination) if *link_count < LINKS_MAX => {
                    *link_count += 1;
                    follow(&resolved.join(destination), link_count)
                }
                _ => next,
            };
        }
        resolved
    }
    follow(path, &mut 0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::storage::object_store::in_memory;

    #[test]
    fn an_iceberg_table_is_found_when_manifests_fill_the_first_page() {
        let mut keys: Vec<_> = (0..KEYS_MAX).map(|n| format!("t/metadata/{n}-m0.avro")).collect();
        keys.extend(
            ["t/metadata/v9.metadata.json", "t/metadata/version-hint.text"].map(String::from),
        );
        let contents: Vec<(&str, &[u8])> = keys.iter().map(|key| (&key[..], &b"9"[..])).collect();
        let objects = Objects::default();
        objects.register("s3://b", in_memory(&contents));
        let table = Table::enclosing_object("s3://b/t/data/x.parquet", &objects).expect("listed");
        assert_eq!(table, Some(Table { format: TableFormat::Iceberg, root: "s3://b/t".into() }));
    }
}
