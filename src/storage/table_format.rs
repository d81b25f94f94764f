//! Table format detection: finds the Delta Lake, Iceberg or Hudi table that a location belongs to.
//!
//! In these tables a log, not the directory, defines the set of files. Readers ignore a plain file
//! that is added, and fail if one is replaced or deleted, so plain writes are rejected. Files with
//! deleted rows stay in the directory, so plain reads are rejected too.
//!
//! Invariant: detection needs no more access than the statement does. A directory that cannot be
//! read, or that is outside the sandbox, is not a table.

use std::collections::{BTreeSet, HashSet};
use std::fmt;
use std::fs;
use std::path::{Component, Path, PathBuf};

use swath_common::error::{Error, ErrorCode, Result};
use swath_common::parallel::map_in_parallel;
use swath_common::platform::paths::path_text;

use super::archive::check_outside_archive;
use super::catalog::check_outside_catalog;
use super::object_store::{self, Objects};
use super::sandbox::Sandbox;

/// The prefix of the object in a log directory that exists while tasks write to a table in a store.
pub const LEASE_PREFIX: &str = "_writing-";
/// A store has no locks, so only their age shows that the files of a killed writer are abandoned.
pub const ABANDONED_AGE: std::time::Duration = std::time::Duration::from_secs(7 * 24 * 3600);

/// How many prefixes above an object are checked. Each costs one request per format.
const PREFIXES_MAX: usize = 8;
/// The same for a read, which is more frequent and less harmful. Partitions do not count.
/// Tables on web servers are not detected.
const READ_PREFIXES_MAX: usize = 4;
/// For how many locations of a read the prefixes are checked concurrently.
const SEARCHES_MAX: usize = 16;
/// The keys on one page of a listing.
const KEYS_MAX: usize = 1000;
/// Ends a loop of symbolic links.
const LINKS_MAX: usize = 40;

/// A format in which a log lists the files of a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum TableFormat {
    Delta,
    Iceberg,
    Hudi,
}

impl TableFormat {
    pub const ALL: [Self; 3] = [Self::Delta, Self::Iceberg, Self::Hudi];

    /// Those that this build reads. A table with two logs is read by the first.
    pub const READABLE: &[Self] = &[
        #[cfg(feature = "delta")]
        Self::Delta,
        #[cfg(feature = "iceberg")]
        Self::Iceberg,
    ];

    /// The name of the Cargo feature that reads it, and with `_scan` that of its table function.
    pub fn short_name(self) -> &'static str {
        match self {
            Self::Delta => "delta",
            Self::Iceberg => "iceberg",
            Self::Hudi => "hudi",
        }
    }

    /// The directory in the root of a table that holds its log.
    pub fn log_directory(self) -> &'static str {
        match self {
            Self::Delta => "_delta_log",
            Self::Iceberg => "metadata",
            Self::Hudi => ".hoodie",
        }
    }

    /// The format of the table whose root is a local directory.
    pub fn from_root(directory: &Path, sandbox: &Sandbox) -> Option<Self> {
        Self::ALL.into_iter().find(|format| format.is_root(directory, sandbox))
    }

    /// The first of `formats` that has a table whose root is this path or URL. A directory that may
    /// not be listed is not a table.
    ///
    /// # Errors
    /// When an object store fails.
    pub fn find_at(
        location: &str,
        formats: &[Self],
        objects: &Objects,
        sandbox: &Sandbox,
    ) -> Result<Option<Self>> {
        if object_store::is_web(location) {
            return Ok(None);
        }
        if !object_store::is_url(location) {
            return Ok(formats.iter().copied().find(|it| it.is_root(Path::new(location), sandbox)));
        }
        let (_, key) = object_store::bucket_and_key(location)?;
        let as_prefix = format!("{}/", key.trim_end_matches('/'));
        let candidates = formats.iter().map(|format| (as_prefix.trim_start_matches('/'), *format));
        Ok(Table::probe(location, candidates.collect(), objects)?.map(|table| table.format))
    }

    /// The format of the table whose log contains a file, and the start of the path up to the log.
    pub fn from_log_file(path: &str) -> Option<(&str, Self)> {
        let mut rest = path;
        while let Some((directory, below)) = rest.split_once('/') {
            let is_log = |format: &Self| {
                directory == format.log_directory()
                    && (*format != Self::Iceberg || is_iceberg_metadata(below))
            };
            if let Some(format) = Self::ALL.into_iter().find(is_log) {
                return Some((&path[..path.len() - rest.len()], format));
            }
            rest = below;
        }
        None
    }

    /// Whether a path or a pattern is the log directory of this format or is in it.
    pub fn is_in_log(self, path: &str) -> bool {
        // Other directories may be named `metadata`, but the log of Iceberg has no subdirectories.
        let depth = if self == Self::Iceberg { 2 } else { usize::MAX };
        path.trim_end_matches('/').rsplit('/').take(depth).any(|name| name == self.log_directory())
    }

    /// Whether a local directory is the root of a table of this format.
    pub(crate) fn is_root(self, directory: &Path, sandbox: &Sandbox) -> bool {
        let log = directory.join(self.log_directory());
        if !sandbox.allows_metadata(&log) || !log.is_dir() {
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
pub fn is_iceberg_metadata(name: &str) -> bool {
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
pub struct Table {
    pub format: TableFormat,
    /// The path or URL of its root directory, as messages show it.
    pub root: String,
}

impl Table {
    fn local(format: TableFormat, root: &Path) -> Self {
        Table { format, root: path_text(root) }
    }

    /// Finds the table that an object is in, or whose root has its name. The object need not exist.
    ///
    /// # Errors
    /// When the store fails. A listing that is denied is not an error.
    fn enclosing_object(url: &str, objects: &Objects) -> Result<Option<Self>> {
        let (_, key) = object_store::bucket_and_key(url)?;
        let as_prefix = format!("{}/", key.trim_end_matches('/'));
        let candidates = parents(key)
            .take(PREFIXES_MAX)
            .flat_map(|parent| TableFormat::ALL.map(|format| (parent, format)))
            .chain([TableFormat::Delta, TableFormat::Iceberg].map(|it| (as_prefix.as_str(), it)));
        Table::probe(url, candidates.collect(), objects)
    }

    /// Finds the table that each object or prefix is in, unless it was found for an earlier one. A
    /// log that several may share is listed once.
    ///
    /// # Errors
    /// As [`Table::enclosing_object`].
    pub fn near_objects(urls: &[String], objects: &Objects) -> Result<Vec<Option<Self>>> {
        let (mut seen, mut searches) = (BTreeSet::new(), Vec::new());
        for url in urls {
            let (bucket, key) = object_store::bucket_and_key(url)?;
            let mut candidates = Table::likely_roots(key);
            // A log may be read as plain files, so it does not stand in for the data of its table.
            candidates.retain(|&root| seen.insert((bucket, root, root.1.is_in_log(url))));
            searches.push((url, candidates));
        }
        let tables = map_in_parallel(searches, SEARCHES_MAX, |(url, candidates)| {
            Table::probe(url, candidates, objects)
        });
        tables.into_iter().collect()
    }

    /// At most 12 candidates for the root and the format of the table that a key is in.
    fn likely_roots(key: &str) -> Vec<(&str, TableFormat)> {
        let is_partition =
            |parent: &&str| parent.rsplit('/').nth(1).is_some_and(|up| up.contains('='));
        let nearest = parents(key).take(1);
        let others = parents(key).skip(1).filter(|up| !is_partition(up)).take(READ_PREFIXES_MAX);
        let mut candidates: Vec<(&str, TableFormat)> = nearest
            .clone()
            .chain(others)
            .flat_map(|parent| [(parent, TableFormat::Delta), (parent, TableFormat::Hudi)])
            .collect();
        // Iceberg keeps its files under `data`, at any depth.
        let is_above_data = |parent: &&str| key[parent.len()..].split('/').next() == Some("data");
        let above_data = parents(key).skip(1).find(is_above_data);
        candidates.extend(nearest.chain(above_data).map(|parent| (parent, TableFormat::Iceberg)));
        candidates
    }

    /// Finds the first candidate whose log exists in the bucket of `url`.
    fn probe(
        url: &str,
        candidates: Vec<(&str, TableFormat)>,
        objects: &Objects,
    ) -> Result<Option<Self>> {
        let (bucket, _) = object_store::bucket_and_key(url)?;
        let logs: Vec<String> = candidates
            .iter()
            .map(|(parent, format)| format!("{parent}{}", format.log_directory()))
            .collect();
        let listings = objects.probe_prefixes(url, &logs, KEYS_MAX)?;
        for ((parent, format), names) in candidates.into_iter().zip(listings) {
            let root = format!("{bucket}/{parent}");
            let hint = format!("{root}metadata/version-hint.text");
            let is_table = match format {
                TableFormat::Delta | TableFormat::Hudi => !names.is_empty(),
                // `v3.metadata.json` is listed after all manifests, which may fill the page.
                TableFormat::Iceberg => {
                    names.iter().any(|name| is_iceberg_metadata(name))
                        || names.len() == KEYS_MAX
                            && (names.iter().any(|name| name.ends_with("-m0.avro"))
                                || objects.is_known_to_exist(&hint)?)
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
    fn below(directory: &Path, sandbox: &Sandbox) -> Option<Self> {
        let mut pending = vec![resolve(&std::path::absolute(directory).ok()?)];
        while let Some(directory) = pending.pop() {
            for entry in fs::read_dir(&directory).into_iter().flatten().flatten() {
                let name = entry.file_name();
                let format = TableFormat::ALL.into_iter().find(|one| name == one.log_directory());
                if let Some(format) = format.filter(|format| format.is_root(&directory, sandbox)) {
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

/// The prefixes above a key, nearest first. Each ends with `/`, except for that of the bucket.
fn parents(key: &str) -> impl Iterator<Item = &str> + Clone {
    key.rmatch_indices('/').map(|(at, _)| &key[..=at]).chain([""])
}

/// A search for the tables above local paths, which checks each directory once.
#[derive(Debug, Default)]
pub struct LocalSearch {
    written: HashSet<PathBuf>,
    resolved: HashSet<PathBuf>,
}

impl LocalSearch {
    /// Finds the table that a path is in or is the root of, unless an earlier call found it. The
    /// path need not exist.
    pub fn enclosing(&mut self, path: &Path, sandbox: &Sandbox) -> Option<Table> {
        // A partition may be a link to another disk, so the directory that holds a link counts as
        // well as the one that it leads to.
        let path = std::path::absolute(path).ok()?;
        for written in path.ancestors().take_while(|up| self.written.insert(up.to_path_buf())) {
            let resolved = resolve(written);
            let is_new = |up: &&Path| self.resolved.insert(up.to_path_buf());
            for directory in resolved.ancestors().take_while(is_new) {
                if let Some(format) = TableFormat::from_root(directory, sandbox) {
                    return Some(Table::local(format, directory));
                }
            }
            if written.ends_with("..") {
                break;
            }
        }
        None
    }
}

/// Rejects a write to a path or URL in a table, an archive or a catalog.
///
/// # Errors
/// When the target is in one of those, or its object store fails.
pub fn check_outside_table(target: &Path, objects: &Objects, sandbox: &Sandbox) -> Result<()> {
    let name = target.to_string_lossy();
    check_outside_archive(&name, objects, sandbox)?;
    let table = match object_store::is_url(&name) {
        true => Table::enclosing_object(&name, objects)?,
        false => {
            check_outside_catalog(target, sandbox)?;
            LocalSearch::default().enclosing(target, sandbox)
        }
    };
    table.map_or(Ok(()), |table| Err(protected_target(target, "it is part of", &table)))
}

/// Rejects replacing the contents of a local directory that contains a table.
///
/// # Errors
/// When there is a table at any depth.
pub fn check_no_table_below(directory: &Path, sandbox: &Sandbox) -> Result<()> {
    let table = Table::below(directory, sandbox);
    table.map_or(Ok(()), |table| Err(protected_target(directory, "it contains", &table)))
}

/// The error for a version that a table does not have.
#[cfg(any(feature = "delta", feature = "iceberg"))]
pub(crate) fn time_travel_error(table: &str, message: String) -> Error {
    let quoted = swath_common::units::quote_literal(table);
    Error::sql(message)
        .with_code(ErrorCode::InvalidParameterValue)
        .at(swath_common::error::Place::file(table))
        .hint(format!("to list the versions: FROM history({quoted})"))
}

fn protected_target(target: &Path, relation: &str, Table { format, root }: &Table) -> Error {
    let target = object_store::shown(&target.to_string_lossy());
    let hint = match format {
        TableFormat::Delta => "write to another directory; to change the table, write to its \
            root: COPY ... (FORMAT delta, APPEND)"
            .to_string(),
        _ => {
            format!("swath cannot write {format} tables; use a tool that can, or another directory")
        }
    };
    Error::usage(format!("cannot write {target}: {relation} the {format} table {root}"))
        .with_code(ErrorCode::FeatureNotSupported)
        .hint(hint)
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
    use swath_testing::in_memory;

    use super::*;

    #[test]
    fn an_iceberg_table_is_found_when_manifests_fill_the_first_page() {
        for (suffix, last, is_table) in [
            ("-m0.avro", "v9.metadata.json", true),
            (".avro", "version-hint.text", true),
            (".avro", "other.txt", false),
        ] {
            let names = (0..KEYS_MAX).map(|n| format!("{n}{suffix}")).chain([last.into()]);
            let keys: Vec<_> = names.map(|name| format!("t/metadata/{name}")).collect();
            let contents: Vec<(&str, &[u8])> =
                keys.iter().map(|key| (&key[..], &b"9"[..])).collect();
            let objects = Objects::default();
            objects.register("s3://b", in_memory(&contents));
            let found =
                Table::enclosing_object("s3://b/t/data/x.parquet", &objects).expect("listed");
            let table = Table { format: TableFormat::Iceberg, root: "s3://b/t".into() };
            assert_eq!(found, is_table.then_some(table), "{last}");
        }
    }
}
