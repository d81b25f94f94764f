//! The listing of a load: the files of a source, each with its key in the load record.
//!
//! Invariant: a key depends neither on the working directory nor on how the location is spelled.

use std::collections::{HashMap, HashSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::pattern::has_glob;
use super::{SkipReason, StorageContext, list, resolve};
use crate::common::error::{Error, ErrorCode, Result};
use crate::common::notes::{NoteKind, NoteTag, Notes};
use crate::common::platform::paths::{FOLDS_NAMES, canonicalize};
use crate::dataset::options::ReadOptions;
use crate::dataset::snapshot::Snapshot;
use crate::formats::source_file::SourceFile;
use crate::storage::load_record::FileKey;

/// Lists the files in path order. There may be none. `outputs` are the directories that the load
/// writes to.
///
/// # Errors
/// When a location does not exist, is a stream or a table with a log, or includes an output.
pub(crate) fn list_loadable(
    locations: &[String],
    options: &ReadOptions,
    outputs: &[&Path],
    places: &StorageContext,
    notes: &Notes,
) -> Result<Vec<(Arc<SourceFile>, FileKey)>> {
    let mut files = Vec::new();
    // One by one, because an empty location must not hide the files of the others.
    for location in locations.chunks(1) {
        let mut listing = match list(location, places) {
            Err(error)
                if error.code() == ErrorCode::UndefinedFile && may_fill(&location[0], places) =>
            {
                notes.add_tagged(NoteKind::Skipped, NoteTag::Routine, error.message().to_string());
                continue;
            }
            listing => listing?,
        };
        if options.requires_log() || listing.find_table(location, places)?.is_some() {
            return Err(not_loadable("a table with a log, such as Delta Lake"));
        }
        if let Some(format) = options.format.format {
            listing.skip_other_formats(format, location);
        }
        listing.skipped.retain(|entry| entry.reason != SkipReason::NotData);
        Snapshot::report_skipped(&listing.skipped, notes);
        listing.notes.into_iter().for_each(|(kind, message)| notes.add(kind, message));
        files.extend(listing.files);
    }
    files.sort_by(|one, other| one.name.cmp(&other.name));
    let outputs = outputs.iter().filter_map(|path| canonical_address(path));
    let outputs: Vec<PathBuf> = outputs.map(|path| path.join("")).collect();
    let (mut directories, mut seen) = (HashMap::new(), HashSet::with_capacity(files.len()));
    let mut keyed = Vec::with_capacity(files.len());
    for file in files {
        let address = find_address(&file, &mut directories)?;
        let address = address.as_os_str().as_encoded_bytes();
        if outputs.iter().any(|output| address.starts_with(output.as_os_str().as_encoded_bytes())) {
            let message =
                format!("cannot load {}: the statement writes to its directory", file.name);
            return Err(Error::sql(message).hint("choose a target outside the source"));
        }
        let key = FileKey::new(address, &describe_version(&file));
        if seen.insert(key.address) {
            keyed.push((file, key));
        } else {
            let message = format!("skipped {}: the source has this file twice", file.name);
            notes.add(NoteKind::Duplicate, message);
        }
    }
    Ok(keyed)
}

/// Whether a location without files is a directory, a pattern or a URL, and not a misspelled path.
fn may_fill(location: &str, places: &StorageContext) -> bool {
    let Ok(path) = resolve(location, places) else { return true };
    has_glob(&path) || Path::new(&path).is_dir()
}

fn not_loadable(what: &str) -> Error {
    Error::unsupported(format!("COPY INTO from {what}"))
        .hint("to add all its rows: COPY (FROM ...) TO 'target' (APPEND)")
}

/// One spelling of a path or URL. `None` for a path that does not exist.
pub(crate) fn canonical_address(path: &Path) -> Option<PathBuf> {
    let Some((scheme, rest)) = path.to_str().and_then(|url| url.split_once("://")) else {
        return canonicalize(path).ok();
    };
    let (scheme, (bucket, key)) =
        (scheme.to_lowercase(), rest.split_once('/').unwrap_or((rest, "")));
    let scheme = match scheme.as_str() {
        "s3a" => "s3",
        "azure" | "abfs" | "abfss" => "az",
        other => other,
    };
    Some(format!("{scheme}://{bucket}/{}", key.trim_start_matches('/')).into())
}

fn find_address(file: &SourceFile, directories: &mut HashMap<PathBuf, PathBuf>) -> Result<PathBuf> {
    let stored = file.outermost();
    let address = match stored.path().and_then(|path| path.parent().zip(path.file_name())) {
        // Only the file system knows how the names are spelled.
        Some((parent, name)) if FOLDS_NAMES && !parent.join(name).is_symlink() => {
            canonicalize(parent.join(name))
                .map_err(|error| Error::io("open file", &stored.name, &error))?
        }
        Some((parent, name)) => resolve_directory(parent, directories)
            .map_err(|error| Error::io("read directory", &stored.name, &error))?
            .join(name),
        None => stored
            .as_object()
            .and_then(|object| canonical_address(Path::new(&object.listed_url())))
            .ok_or_else(|| not_loadable("a stream"))?,
    };
    // The name of a member continues that of its archive.
    let mut address = address.into_os_string();
    address.push(file.name.strip_prefix(&stored.name).unwrap_or(&file.name));
    Ok(address.into())
}

/// `canonicalize`, with one system call for each distinct directory.
fn resolve_directory(path: &Path, known: &mut HashMap<PathBuf, PathBuf>) -> io::Result<PathBuf> {
    if let Some(resolved) = known.get(path) {
        return Ok(resolved.clone());
    }
    let resolved = match path.parent().zip(path.file_name()) {
        Some((parent, name)) if !FOLDS_NAMES && !path.is_symlink() => {
            resolve_directory(parent, known)?.join(name)
        }
        _ => canonicalize(Path::new(".").join(path))?,
    };
    known.insert(path.to_path_buf(), resolved.clone());
    Ok(resolved)
}

/// It has no inode, so that a file that is restored with its times is unchanged.
fn describe_version(file: &SourceFile) -> String {
    let len = file.identity.len;
    match (file.archive_entry(), file.as_object().and_then(|object| object.listed_tag())) {
        (Some(entry), _) => format!("{len} {}", entry.crc32),
        (_, Some(tag)) => format!("{len} {tag}"),
        _ => format!("{len} {}", file.identity.modified_ns),
    }
}
