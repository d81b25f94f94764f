//! Finds and loads the current metadata of a table.
//!
//! A catalog or a version hint names that file. Without either, the highest version is a guess,
//! because a commit that failed leaves its file behind.

use std::collections::BTreeMap;
use std::io::Read;
use std::sync::Arc;

use bytes::Bytes;
use flate2::read::MultiGzDecoder;
use parking_lot::Mutex;
use swath_common::error::{Error, ErrorCode, Place, Result};
use swath_common::units::{format_bytes, quote_literal};

use super::files::{TableFiles, path_below};
use super::metadata::TableMetadata;
use super::rest::CatalogTable;
use super::{TableState, invalid};
use crate::file_location::FileLocation;
use crate::object_store::{Objects, Scope, is_web, shown};
use crate::sandbox::{Sandbox, resolve_links};
use crate::table_format::is_iceberg_metadata;

/// The limit for table metadata, after decompression.
pub(super) const METADATA_LEN_MAX_BYTES: u64 = 512 << 20;
const SUFFIXES: [&str; 3] = [".metadata.json", ".gz.metadata.json", ".metadata.json.gz"];
const LISTED_FILES_MAX: usize = 2_000_000;

/// What names a table. Paths are local, with `~` resolved, or URLs.
#[derive(Debug, Clone)]
pub enum TableSource {
    Directory(String),
    MetadataFile(String),
    Catalog(CatalogTable),
}

impl TableSource {
    pub fn from_path(path: String) -> Self {
        match SUFFIXES.iter().any(|suffix| path.ends_with(suffix)) {
            true => TableSource::MetadataFile(path),
            false => TableSource::Directory(path.trim_end_matches('/').to_string()),
        }
    }

    pub fn load(&self, objects: &Objects, sandbox: &Sandbox) -> Result<TableState> {
        let path = match self {
            TableSource::Catalog(table) => return table.load(objects, sandbox),
            TableSource::Directory(path) | TableSource::MetadataFile(path) => path,
        };
        let mut files = TableFiles::new(path, objects, sandbox);
        let (bytes, file, note, root) = if matches!(self, TableSource::Directory(_)) {
            let (bytes, file, note) = find_current(path, &files)?;
            (bytes, file, note, Some(path.as_str()))
        } else {
            let (bytes, file) = files.read(path, None)?;
            (bytes, file, None, find_root(path))
        };
        let metadata = TableMetadata::parse(&decompress(bytes, &file)?, &file)?;
        let root = root.filter(|_| !has_separate_metadata(&metadata));
        files.moved = root.map(|root| (metadata.location.clone(), root.to_string()));
        Ok(TableState {
            name: shown(path),
            is_attached: false,
            metadata_file: file,
            metadata,
            files,
            note,
        })
    }

    /// The same for all spellings of one table.
    fn key(&self) -> String {
        match self {
            TableSource::Catalog(table) => table.url(),
            TableSource::Directory(path) | TableSource::MetadataFile(path) => {
                let local = resolve_links(path.as_ref()).filter(|_| !path.contains("://"));
                local.map_or_else(|| path.clone(), |path| path.display().to_string())
            }
        }
    }
}

/// The directory above the `metadata` directory that contains a file.
fn find_root(file: &str) -> Option<&str> {
    let (directory, _) = file.rsplit_once('/')?;
    if directory == "metadata" { Some(".") } else { directory.strip_suffix("/metadata") }
}

/// Whether a table is configured to store its metadata separately, so that the location of its data
/// cannot be derived from that of the metadata.
fn has_separate_metadata(metadata: &TableMetadata) -> bool {
    metadata.property("write.metadata.path").is_some_and(|path| {
        path_below(path.trim_end_matches('/'), &metadata.location) != Some("metadata")
    })
}

fn decompress(bytes: Bytes, file: &str) -> Result<Bytes> {
    if !bytes.starts_with(&[0x1f, 0x8b]) {
        return Ok(bytes);
    }
    let (mut decoder, mut json) =
        (MultiGzDecoder::new(&*bytes).take(METADATA_LEN_MAX_BYTES), vec![]);
    decoder.read_to_end(&mut json).map_err(|error| invalid(file, error))?;
    if decoder.limit() == 0 {
        let limit = format_bytes(METADATA_LEN_MAX_BYTES);
        return Err(invalid(file, format!("the metadata is larger than {limit}")));
    }
    Ok(json.into())
}

/// The contents and the name of the current metadata file, and a note if that is a guess.
fn find_current(root: &str, files: &TableFiles) -> Result<(Bytes, String, Option<String>)> {
    let directory = format!("{root}/metadata");
    let (hint, hint_file) = files.try_read(&format!("{directory}/version-hint.text"), None)?;
    let hint = hint.map(|hint| String::from_utf8_lossy(&hint).trim().to_string());
    if let Some((bytes, file)) =
        hint.as_ref().map_or(Ok(None), |it| follow_hint(&directory, it, files))?
    {
        return Ok((bytes, file, None));
    }
    let names = list_metadata_files(&directory, files)?;
    let mut versions = Vec::from_iter(names.iter().filter_map(|it| Some((version_of(it)?, it))));
    versions.sort();
    let call = |name: &str| {
        format!("iceberg_scan({})", quote_literal(&format!("{}/{name}", shown(&directory))))
    };
    let Some(latest) = versions.last().map(|(_, name)| *name).or(names.last()) else {
        return Err(Error::data("not an Iceberg table: there is no metadata file")
            .with_code(ErrorCode::UndefinedFile)
            .at(Place::file(shown(root)))
            .hint("name the directory that contains `metadata`, or a file in it that ends in .metadata.json"));
    };
    // Two first versions are left by a table that was dropped and created again.
    let is_tied = |pair: Option<&[(u64, &String); 2]>| pair.is_some_and(|[a, b]| a.0 == b.0);
    let is_unordered = versions.is_empty() && names.len() > 1;
    if is_unordered || is_tied(versions.first_chunk()) || is_tied(versions.last_chunk()) {
        return Err(Error::data("cannot tell which metadata file of the Iceberg table is current")
            .at(Place::file(shown(&directory)))
            .hint(format!(
                "ATTACH its catalog, or name the file, such as: FROM {}",
                call(latest)
            )));
    }
    let reason = match hint {
        Some(_) => format!("{hint_file} names no metadata file"),
        None => format!("the Iceberg table {} has no version hint", shown(root)),
    };
    let note = format!(
        "{reason}, so its highest version is read, which may not have been committed; to name it: {}",
        call(latest)
    );
    let (bytes, file) = files.read(&format!("{directory}/{latest}"), None)?;
    Ok((bytes, file, Some(note)))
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

/// The names of the metadata files in a directory, sorted.
fn list_metadata_files(directory: &str, files: &TableFiles) -> Result<Vec<String>> {
    let mut names: Vec<String> = match files.locate(directory)?.0 {
        FileLocation::Object(url) if is_web(&url) => Vec::new(),
        FileLocation::Object(url) => {
            let request = [(url.clone(), Scope::Children)];
            let listed = files.objects.list_directories(&url, &request, LISTED_FILES_MAX)?.pop();
            let objects = listed.transpose()?.into_iter().flat_map(|entries| entries.objects);
            objects.filter_map(|it| Some(it.url.rsplit('/').next()?.to_string())).collect()
        }
        FileLocation::Local(path) if !path.is_dir() => Vec::new(),
        FileLocation::Local(path) => std::fs::read_dir(path)
            .and_then(|all| all.map(|it| Ok(it?.file_name().to_string_lossy().into())).collect())
            .map_err(|error| Error::io("list the directory", directory, &error))?,
    };
    names.retain(|name| is_iceberg_metadata(name));
    names.sort();
    Ok(names)
}

/// The tables that a transaction has read, each as it was then.
#[derive(Debug, Default)]
pub struct PinnedTables(Mutex<BTreeMap<String, (TableSource, Arc<TableState>)>>);

impl PinnedTables {
    pub fn load(
        &self,
        source: &TableSource,
        objects: &Objects,
        sandbox: &Sandbox,
    ) -> Result<Arc<TableState>> {
        let key = source.key();
        if let Some((_, state)) = self.0.lock().get(&key) {
            return Ok(Arc::clone(state));
        }
        let state = Arc::new(source.load(objects, sandbox)?);
        Ok(Arc::clone(&self.0.lock().entry(key).or_insert((source.clone(), state)).1))
    }

    /// Fails if one of the tables has a new commit.
    pub fn check_unchanged(&self) -> Result<()> {
        let pinned = Vec::from_iter(self.0.lock().values().cloned());
        for (source, state) in pinned {
            let latest = source.load(&state.files.objects, &state.files.sandbox)?;
            if latest.commit_key() != state.commit_key() {
                let message =
                    format!("another writer has changed {} after it was read", state.name);
                return Err(Error::data(message).with_code(ErrorCode::SerializationFailure));
            }
        }
        Ok(())
    }
}
