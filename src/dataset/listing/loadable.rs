//! The listing of a load: the files of a source, each with its address and its entry for the load
//! record.

use std::collections::{HashMap, HashSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use swath_common::error::{Error, ErrorCode, Result};
use swath_common::notes::{NoteKind, NoteTag, Notes};
use swath_common::platform::paths::{FOLDS_NAMES, canonicalize, path_text};
use swath_formats::excel::SheetChoice;
use swath_formats::source_file::SourceFile;
use swath_storage::load_record::{FileEntry, hash};
use swath_storage::object_store::is_url;
use swath_storage::sandbox::resolve_links;
use swath_storage::table_format::TableFormat;

use super::file_entry::{EntryBuilder, find_partition, strip_extensions};
use super::pattern::has_glob;
use super::{SkipReason, StorageContext, list, resolve};
use crate::options::ReadOptions;
use crate::partitions::path_keys::PathKeys;
use crate::snapshot::Snapshot;

const LOGGED_TABLE: &str = "a table with a log, such as Delta Lake";

pub struct LoadableFile {
    pub file: Arc<SourceFile>,
    /// Its canonical path or URL.
    pub address: PathBuf,
    /// It has no fingerprint until the file is read.
    pub entry: FileEntry,
    /// Finds the keys that are part of its fingerprint.
    pub path_keys: PathKeys,
}

impl LoadableFile {
    /// Whether its path is that of an entry of its source with more directories in front, as
    /// `done/a.csv` is for `a.csv`.
    pub fn is_filed_from(&self, recorded: &FileEntry) -> bool {
        let path = strip_extensions(&self.file.name);
        let mut places = path.match_indices('/').map(|(at, _)| hash(&path[at + 1..]) as u32);
        self.entry.source == recorded.source
            && self.entry.place != recorded.place
            && places.any(|place| place == recorded.place)
    }
}

/// Lists the files in path order. There may be none. The load writes to the directories `target`
/// and `rejects`.
///
/// # Errors
/// When a location does not exist, is a stream or a table with a log, or includes an output.
pub fn list_loadable(
    locations: &[String],
    options: &ReadOptions,
    (target, rejects): (Option<&Path>, &Path),
    storage: &StorageContext,
    notes: &Notes,
) -> Result<Vec<LoadableFile>> {
    let excel = &options.format.excel;
    if !excel.more_sheets.is_empty() || excel.sheet == Some(SheetChoice::All) {
        // The load record has one entry for each sheet of a file.
        return Err(Error::unsupported("COPY INTO with a list of sheets")
            .hint("use one COPY INTO statement for each sheet"));
    }
    let base = target.and_then(find_parent);
    let (mut files, mut directories) = (Vec::new(), HashMap::new());
    // One by one, because an empty location must not hide the files of the others.
    for location in locations.chunks(1) {
        if swath_storage::attachments::is_attached_location(&location[0]) {
            return Err(not_loadable("a table of an attached database"));
        }
        let is_table =
            |path: String| TableFormat::from_root(Path::new(&path), &storage.sandbox).is_some();
        let mut listing = match list(location, storage) {
            // The data files of a table that the transaction has created are not in place yet.
            Err(_)
                if storage.transaction.is_some()
                    && resolve(&location[0], storage).is_ok_and(is_table) =>
            {
                return Err(not_loadable(LOGGED_TABLE));
            }
            Err(error)
                if error.code() == ErrorCode::UndefinedFile && may_fill(&location[0], storage) =>
            {
                notes.add_tagged(NoteKind::Skipped, NoteTag::Routine, error.message().to_string());
                continue;
            }
            listing => listing?,
        };
        if options.requires_log() || listing.find_table(location, storage)?.is_some() {
            return Err(not_loadable(LOGGED_TABLE));
        }
        if let Some(format) = options.format.format {
            listing.skip_other_formats(format, location);
        }
        if !options.ignore_table_log {
            listing.follow_commit_records(storage);
        }
        listing.skipped.retain(|entry| entry.reason != SkipReason::NotData);
        Snapshot::report_skipped(&listing.skipped, notes);
        listing.notes.iter().for_each(|note| notes.add_file_note(note));
        let names = listing.files.iter().map(|file| file.name.as_str());
        // The query gives the notes, for the new files only.
        let keys =
            PathKeys::new(options, (location, storage), names, &Notes::default())?.with_hive();
        let mut entries = None;
        for file in listing.files {
            if swath_formats::sqlite::is_in_use(&file) {
                return Err(Error::data("cannot load an SQLite file that is in use")
                    .at(swath_common::error::Place::file(&file.name))
                    .hint("a load knows a file by its bytes, which lack the changes in its -wal file; load it once it is closed, or use INSERT"));
            }
            let name = Path::new(&file.name);
            let address = match listing.staged.find_staged(name).and_then(|_| resolve_links(name)) {
                Some(after_commit) => after_commit,
                None => find_address(&file, &mut directories)?,
            };
            let entries = entries.get_or_insert_with(|| {
                let root = find_root(&location[0], &address, storage);
                EntryBuilder::new(base.as_deref(), root, &options.format.excel)
            });
            let entry = entries.build(&file, &address);
            files.push(LoadableFile { file, address, entry, path_keys: keys.clone() });
        }
    }
    files.sort_by(|one, other| one.file.name.cmp(&other.file.name));
    for output in target.into_iter().chain([rejects]).filter_map(canonical_address) {
        let prefix = output.join("").into_os_string().into_encoded_bytes();
        let is_inside =
            |it: &&LoadableFile| it.address.as_os_str().as_encoded_bytes().starts_with(&prefix);
        if let Some(LoadableFile { file, .. }) = files.iter().find(is_inside) {
            let message =
                format!("cannot load {}: the statement writes to its directory", file.name);
            return Err(Error::sql(message).hint("choose a target outside the source"));
        }
    }
    let mut seen = HashSet::with_capacity(files.len());
    for LoadableFile { file, .. } in files.extract_if(.., |it| !seen.insert(it.entry.address)) {
        let message = format!("skipped {}: the source has this file twice", file.name);
        notes.add(NoteKind::Duplicate, message);
    }
    Ok(files)
}

/// The [`FileEntry::address`] of each file in the partition of a file. Empty if that cannot be
/// listed.
pub fn list_partition_addresses(file: &LoadableFile, storage: &StorageContext) -> HashSet<u64> {
    let partition = file.address.parent().and_then(find_partition);
    let listing = partition.and_then(|it| list(&[format!("{}/", path_text(it))], storage).ok());
    let mut directories = HashMap::new();
    let files = listing.into_iter().flat_map(|listing| listing.files);
    let addresses = files.filter_map(|file| find_address(&file, &mut directories).ok());
    addresses.map(|address| hash(address.as_os_str().as_encoded_bytes())).collect()
}

/// The address of the directory that contains a target, neither of which need exist.
fn find_parent(target: &Path) -> Option<PathBuf> {
    let target = match is_url(&target.to_string_lossy()) {
        true => target.to_path_buf(),
        false => std::path::absolute(target).ok()?,
    };
    let resolve = |existing: &Path| {
        Some(canonical_address(existing)?.join(target.strip_prefix(existing).ok()?))
    };
    Some(target.ancestors().find_map(resolve)?.parent()?.to_path_buf())
}

/// The deepest directory that a location names and that contains its first file.
fn find_root(location: &str, first: &Path, storage: &StorageContext) -> PathBuf {
    let path = PathBuf::from(resolve(location, storage).unwrap_or_else(|_| location.to_string()));
    let directory = first.parent().unwrap_or(first);
    let named = path.ancestors().map(|it| if it == Path::new("") { Path::new(".") } else { it });
    let root = named.filter_map(canonical_address).find(|root| directory.starts_with(root));
    root.unwrap_or_else(|| directory.to_path_buf())
}

/// Whether a location without files is a directory, a pattern or a URL, and not a misspelled path.
fn may_fill(location: &str, storage: &StorageContext) -> bool {
    let Ok(path) = resolve(location, storage) else { return true };
    has_glob(&path) || Path::new(&path).is_dir()
}

fn not_loadable(what: &str) -> Error {
    Error::unsupported(format!("COPY INTO from {what}"))
        .hint("to add all its rows: COPY (FROM ...) TO 'target' (APPEND)")
}

/// The canonical form of a path or URL. `None` for a path that does not exist.
pub fn canonical_address(path: &Path) -> Option<PathBuf> {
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

pub(super) fn find_address(
    file: &SourceFile,
    directories: &mut HashMap<PathBuf, PathBuf>,
) -> Result<PathBuf> {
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
