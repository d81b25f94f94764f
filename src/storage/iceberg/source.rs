//! What names a table, and the loading of its metadata.

use std::collections::BTreeMap;
use std::io::Read;
use std::sync::Arc;

use bytes::Bytes;
use flate2::read::MultiGzDecoder;
use parking_lot::Mutex;
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::units::format_bytes;

use super::current::find_current;
use super::files::{TableFiles, path_below};
use super::metadata::TableMetadata;
use super::rest::CatalogTable;
use super::{TableState, invalid};
use crate::object_store::{Objects, shown};
use crate::sandbox::{Sandbox, resolve_links};

/// The limit for table metadata, after decompression.
/// Limit (Reading): Size of an Iceberg metadata file, after decompression
pub(super) const METADATA_LEN_MAX_BYTES: u64 = 512 << 20;
pub(super) const SUFFIXES: [&str; 3] = [".metadata.json", ".gz.metadata.json", ".metadata.json.gz"];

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
        let (metadata, file, note, root) = if matches!(self, TableSource::Directory(_)) {
            let (metadata, file, note) = find_current(path, &files)?;
            (metadata, file, note, Some(path.as_str()))
        } else {
            let (metadata, file) = parse_metadata(files.read(path, None)?)?;
            (metadata, file, None, find_root(path))
        };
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

/// Takes the contents and the name of a metadata file, and passes the name on.
pub(super) fn parse_metadata((bytes, file): (Bytes, String)) -> Result<(TableMetadata, String)> {
    Ok((TableMetadata::parse(&decompress(bytes, &file)?, &file)?, file))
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
        let pinned = self.0.lock().get(&key).map(|(_, state)| Arc::clone(state));
        if let Some(state) = pinned {
            // Vended credentials expire. If the table is gone, the old ones may still work.
            if state.files.is_remote
                && !state.files.vended.lock().is_empty()
                && let Ok(latest) = source.load(objects, sandbox)
                && latest.metadata.table_uuid == state.metadata.table_uuid
            {
                *state.files.vended.lock() = latest.files.vended.into_inner();
            }
            return Ok(state);
        }
        let state = Arc::new(source.load(objects, sandbox)?);
        Ok(Arc::clone(&self.0.lock().entry(key).or_insert((source.clone(), state)).1))
    }

    pub fn count(&self) -> usize {
        self.0.lock().len()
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
