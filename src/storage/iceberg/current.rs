//! Finds the current metadata file in the directory of a table.
//!
//! A version hint names that file. Without one, the highest version is a guess, because a commit
//! that failed leaves its file behind. Either choice is checked against the other files: a catalog
//! does not update the hint, and a table that was dropped leaves its files too.

use std::collections::{BTreeMap, BTreeSet};
use std::time::UNIX_EPOCH;

use bytes::Bytes;
use swath_common::error::{Error, ErrorCode, Place, Result};
use swath_common::units::quote_literal;

use super::files::TableFiles;
use super::metadata::TableMetadata;
use super::source::{SUFFIXES, parse_metadata};
use crate::file_location::FileLocation;
use crate::object_store::{Scope, is_web, shown};
use crate::table_format::is_iceberg_metadata;

const LISTED_FILES_MAX: usize = 2_000_000;

/// The modification time of each metadata file in nanoseconds, by name.
type Listing = BTreeMap<String, i128>;

/// The current metadata, the name of its file, and a warning if another file may be current.
pub(super) fn find_current(
    root: &str,
    files: &TableFiles,
) -> Result<(TableMetadata, String, Option<String>)> {
    let directory = format!("{root}/metadata");
    // First, so that a commit in the meantime does not make the hint look stale.
    let listing = list_metadata_files(&directory, files);
    let (hint, hint_file) = files.try_read(&format!("{directory}/version-hint.text"), None)?;
    let hint = hint.map(|hint| String::from_utf8_lossy(&hint).trim().to_string());
    let hinted = hint.as_ref().map_or(Ok(None), |it| follow_hint(&directory, it, files))?;
    let is_hinted = hinted.is_some();
    let listing = match listing {
        // Reading a table with a hint needs no permission to list.
        Err(error) if is_hinted && error.code() == ErrorCode::InsufficientPrivilege => {
            Listing::new()
        }
        listing => listing?,
    };
    let (metadata, file) = parse_metadata(match hinted {
        Some(found) => found,
        None => files.read(&format!("{directory}/{}", find_highest(root, &listing)?), None)?,
    })?;
    let mut newest = (metadata.last_updated_ms, base_name(&file));
    for name in choose_rivals(&listing, base_name(&file), &metadata) {
        let (bytes, path) = files.try_read(&format!("{directory}/{name}"), None)?;
        // It may have expired since, or be half written.
        let Some(Ok((rival, _))) = bytes.map(|it| parse_metadata((it, path))) else { continue };
        let is_newer = rival.last_updated_ms > metadata.last_updated_ms;
        if rival.last_updated_ms > newest.0 {
            newest = (rival.last_updated_ms, name);
        }
        let uuids = rival.table_uuid.as_ref().zip(metadata.table_uuid.as_ref());
        if uuids.is_some_and(|(one, other)| one != other) && (is_newer || !is_hinted) {
            let cause = format!("{} and {name} belong to different tables", base_name(&file));
            return Err(ambiguous(root, newest.1).because(&cause));
        }
    }
    let (table, call) = (shown(root), format_scan(root, newest.1));
    let guess = "so its highest version is read";
    let note = match hint {
        _ if newest.1 != base_name(&file) => Some(format!(
            "the Iceberg table {table} is read as of {}, but has newer metadata, which a catalog may have committed; to read that: {call}",
            base_name(&file)
        )),
        _ if is_hinted => None,
        Some(_) => Some(format!("{hint_file} names no metadata file, {guess}; to name it: {call}")),
        None => Some(format!(
            "the Iceberg table {table} has no version hint, {guess}; to name it: {call}"
        )),
    };
    Ok((metadata, file, note))
}

fn base_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

fn format_scan(root: &str, name: &str) -> String {
    format!("iceberg_scan({})", quote_literal(&format!("{}/metadata/{name}", shown(root))))
}

fn ambiguous(root: &str, likely: &str) -> Error {
    let call = format_scan(root, likely);
    Error::data("cannot tell which metadata file of the Iceberg table is current")
        .at(Place::file(format!("{}/metadata", shown(root))))
        .hint(format!("ATTACH its catalog, or name the file, such as: FROM {call}"))
}

fn find_highest<'a>(root: &str, listing: &'a Listing) -> Result<&'a str> {
    let mut versions = Vec::from_iter(listing.keys().filter_map(|it| Some((version_of(it)?, it))));
    versions.sort();
    let Some(highest) = versions.last().map(|(_, name)| *name).or(listing.keys().next_back())
    else {
        return Err(Error::data("not an Iceberg table: there is no metadata file")
            .with_code(ErrorCode::UndefinedFile)
            .at(Place::file(shown(root)))
            .hint("name the directory that contains `metadata`, or a file in it that ends in .metadata.json"));
    };
    // Two first versions are left by a table that was dropped and created again.
    let is_tied = |pair: Option<&[(u64, &String); 2]>| pair.is_some_and(|[a, b]| a.0 == b.0);
    let is_unordered = versions.is_empty() && listing.len() > 1;
    if is_unordered || is_tied(versions.first_chunk()) || is_tied(versions.last_chunk()) {
        return Err(ambiguous(root, highest));
    }
    Ok(highest.as_str())
}

/// The few files that are most likely to be newer than the chosen one: the last to be modified, and
/// for each naming scheme the highest version that is not known to precede it. A copy of a table
/// has no useful modification times.
fn choose_rivals<'a>(
    listing: &'a Listing,
    chosen: &str,
    metadata: &TableMetadata,
) -> BTreeSet<&'a str> {
    let Some(chosen_ns) = listing.get(chosen) else { return BTreeSet::new() };
    let logged = metadata.metadata_log.iter().filter_map(|entry| entry["metadata-file"].as_str());
    let earlier = BTreeSet::from_iter(logged.map(base_name).chain([chosen]));
    // Two tables in one directory cannot both have a file such as `v3.metadata.json`.
    let is_sequential = |name: &str| name.starts_with('v');
    let precedes = |name: &str| {
        earlier.contains(name)
            || is_sequential(name) && is_sequential(chosen) && version_of(name) < version_of(chosen)
    };
    let highest = [true, false].map(|scheme| {
        let others = listing.keys().filter(|name| is_sequential(name) == scheme && !precedes(name));
        others.max_by_key(|name| version_of(name))
    });
    let last = listing.iter().filter(|(_, ns)| *ns > chosen_ns).max_by_key(|(_, ns)| **ns);
    highest.into_iter().flatten().chain(last.map(|(name, _)| name)).map(String::as_str).collect()
}

/// The file that a hint names, by its version or its name. The hint is written after a commit, so
/// later versions count too.
fn follow_hint(directory: &str, hint: &str, files: &TableFiles) -> Result<Option<(Bytes, String)>> {
    let read = |stem: &str, suffixes: &[&str]| -> Result<Option<(Bytes, String)>> {
        for suffix in suffixes {
            if let (Some(bytes), name) =
                files.try_read(&format!("{directory}/{stem}{suffix}"), None)?
            {
                return Ok(Some((bytes, name)));
            }
        }
        Ok(None)
    };
    let Ok(first) = hint.parse::<u32>() else {
        if hint.is_empty() || hint.len() > 200 || hint.contains(['/', '\\', '\0']) {
            return Ok(None);
        }
        return read(hint, if is_iceberg_metadata(hint) { &[""] } else { &SUFFIXES });
    };
    let mut current = None;
    for version in u64::from(first).. {
        let Some(found) = read(&format!("v{version}"), &SUFFIXES)? else { break };
        current = Some(found);
    }
    Ok(current)
}

/// The number in `v3.metadata.json` or `00003-<uuid>.metadata.json`.
fn version_of(name: &str) -> Option<u64> {
    let stem = name.split('.').next()?;
    // A bare UUID may start with digits.
    let number = stem.trim_start_matches('v').split('-').next().filter(|_| stem.len() != 36);
    number?.parse().ok()
}

fn list_metadata_files(directory: &str, files: &TableFiles) -> Result<Listing> {
    let mut listing = Listing::new();
    match files.locate(directory)?.0 {
        FileLocation::Object(url) if is_web(&url) => {}
        FileLocation::Object(url) => {
            let request = [(url.clone(), Scope::Children)];
            let listed = files.objects.list_directories(&url, &request, LISTED_FILES_MAX)?.pop();
            let objects = listed.transpose()?.into_iter().flat_map(|entries| entries.objects);
            let all = objects.map(|it| (base_name(&it.url).to_string(), it.modified_ns()));
            listing.extend(all.filter(|(name, _)| is_iceberg_metadata(name)));
        }
        FileLocation::Local(path) if !path.is_dir() => {}
        FileLocation::Local(path) => {
            let failed = |error: std::io::Error| Error::io("list the directory", directory, &error);
            for entry in std::fs::read_dir(path).map_err(failed)? {
                let entry = entry.map_err(failed)?;
                let name = entry.file_name().to_string_lossy().into_owned();
                if is_iceberg_metadata(&name) {
                    let modified = entry.metadata().and_then(|it| it.modified()).ok();
                    let age = modified.and_then(|time| time.duration_since(UNIX_EPOCH).ok());
                    listing.insert(name, age.unwrap_or_default().as_nanos().cast_signed());
                }
            }
        }
    }
    Ok(listing)
}
