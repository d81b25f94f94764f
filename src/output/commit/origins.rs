//! File lineage: marks the files that replace others, so that COPY INTO does not load their rows
//! again.
//!
//! ```text
//! STEM.patch-ID-N.EXT           has the rows of one file, some with other values
//! STEM.patch-ID-N-from-KEY.EXT  has some rows of the file KEY, unchanged
//! part-ID-N.patch-new.EXT       may have rows of any file of the directory
//! STEM.compacted-ID-N.EXT       has all rows of the files in .swath/origins/ID-N.KEYS
//! part-N.EXT                    may have rows of any file, if .swath/origins/overwritten exists
//! NAME                          has some rows of the file in .swath/origins/KEY.KEYS, if KEY is its own
//! ```
//!
//! These names are a stored format.

use std::collections::HashMap;
use std::fs::Metadata;
use std::io;
use std::path::{Path, PathBuf};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
pub(super) use swath_formats::part_names::{COMPACTED, PATCH};
use swath_formats::source_file::Identity;
use swath_storage::load_record::{hash, hash_stamp};
use swath_storage::sandbox::Sandbox;

use super::JOURNAL;
use super::markers::list_markers;

pub(super) const MOVED_ROWS: &str = ".patch-new";
pub(super) const FROM: &str = "-from-";

const ORIGINS: &str = "origins";
const OVERWRITTEN: &str = "overwritten";
/// The number of keys that fit in a file name.
const KEYS_PER_MARKER: usize = 16;

/// Identifies one version of a file within a dataset, independently of the location of the dataset.
/// A file that was made by deleting rows from another inherits its key.
pub fn origin_key(path: &Path, stamp: u64) -> u64 {
    let mut names = path.iter().rev().map(|name| name.to_string_lossy());
    let name = names.next().unwrap_or_default();
    inherited_key(&name).unwrap_or_else(|| {
        let partition = names.take_while(|name| name.contains('='));
        hash(partition.fold(format!("{stamp} {name}"), |text, name| text + "/" + &name))
    })
}

pub(super) fn origin_key_from_metadata(path: &Path, metadata: &Metadata) -> u64 {
    let Identity { len, modified_ns, .. } = Identity::from_path(path, metadata);
    origin_key(path, hash_stamp(len, modified_ns))
}

fn inherited_key(name: &str) -> Option<u64> {
    let (_, key) = name.rsplit_once(PATCH)?.1.split_once('.')?.0.split_once(FROM)?;
    u64::from_str_radix(key, 16).ok().filter(|_| compaction_id(name).is_none())
}

/// The `ID-N` part of a name, if the file was last written by compaction.
fn compaction_id(name: &str) -> Option<&str> {
    let (_, rest) = name.rsplit_once(COMPACTED)?;
    let (id, _) = rest.split_once('.')?;
    (!rest.contains(PATCH)).then_some(id)
}

fn marker_path(name: &str) -> PathBuf {
    Path::new(JOURNAL).join(ORIGINS).join(name)
}

/// The marker of a directory that was overwritten with rows computed from its previous rows.
pub(super) fn overwrite_marker() -> PathBuf {
    marker_path(OVERWRITTEN)
}

/// The markers that list the files which were merged into the file `name`.
pub(super) fn compaction_markers(name: &str, keys: &[u64]) -> Vec<PathBuf> {
    let id = compaction_id(name).unwrap_or_default();
    keys.chunks(KEYS_PER_MARKER).map(|keys| format_marker(id, keys)).collect()
}

fn format_marker(id: &str, keys: &[u64]) -> PathBuf {
    let bytes: Vec<u8> = keys.iter().flat_map(|key| key.to_le_bytes()).collect();
    marker_path(&format!("{id}.{}", URL_SAFE_NO_PAD.encode(bytes)))
}

/// The markers of compacted files that are removed.
pub(super) fn obsolete_markers(target: &Path, removed: &[PathBuf]) -> io::Result<Vec<PathBuf>> {
    let ids = removed.iter().filter_map(|path| compaction_id(path.file_name()?.to_str()?));
    let mut ids = ids.peekable();
    if ids.peek().is_none() {
        return Ok(Vec::new());
    }
    let markers = read_markers_by_id(target)?;
    Ok(ids.filter_map(|id| markers.get(id)).flatten().map(|name| marker_path(name)).collect())
}

/// The changes to the markers of a directory that keep the origins of renamed files.
pub(super) struct OriginMarkers {
    existing: MarkersById,
    pub(super) added: Vec<PathBuf>,
    pub(super) removed: Vec<PathBuf>,
}

impl OriginMarkers {
    pub(super) fn read(directory: &Path) -> io::Result<Self> {
        let existing = read_markers_by_id(directory)?;
        Ok(OriginMarkers { existing, added: Vec::new(), removed: Vec::new() })
    }

    /// Moves the origin in the name of a file to a marker.
    pub(super) fn follow_rename(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        let name = from.file_name().unwrap_or_default().to_string_lossy();
        let Some(key) = inherited_key(&name) else { return Ok(()) };
        let mut keys = vec![key];
        // The replaced file may have had an origin itself.
        if let Some([earlier]) = self.existing.get(&key_id(key)).map(Vec::as_slice) {
            keys = decode_keys(earlier).unwrap_or(keys);
            self.removed.push(marker_path(earlier));
        }
        let own_key = origin_key_from_metadata(to, &from.metadata()?);
        self.added.push(format_marker(&key_id(own_key), &keys));
        Ok(())
    }
}

fn key_id(key: u64) -> String {
    format!("{key:016x}")
}

type MarkersById = HashMap<String, Vec<String>>;

fn read_markers_by_id(directory: &Path) -> io::Result<MarkersById> {
    let mut markers = MarkersById::new();
    for name in list_markers(directory, ORIGINS)? {
        let id = name.split('.').next().unwrap_or_default().to_string();
        markers.entry(id).or_default().push(name);
    }
    Ok(markers)
}

/// Where the rows of a file come from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Origin {
    /// The file replaced no other file.
    Original,
    /// Its rows are unchanged rows of the files with these keys.
    Files(Vec<u64>),
    /// Its rows may be those of files that it has replaced.
    Rewritten,
}

/// Finds the origins of files. It reads the journal of each directory once.
pub struct OriginFinder {
    sandbox: Sandbox,
    markers: HashMap<PathBuf, MarkersById>,
}

impl OriginFinder {
    pub fn new(sandbox: Sandbox) -> Self {
        OriginFinder { sandbox, markers: HashMap::new() }
    }

    /// `key` is the [`origin_key`] of the file.
    pub fn find(&mut self, path: &Path, key: u64) -> Origin {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        if let Some(key) = inherited_key(&name) {
            return Origin::Files(vec![key]);
        }
        let compaction = compaction_id(&name);
        let markers =
            self.find_markers(path, &compaction.map_or_else(|| key_id(key), String::from));
        if compaction.is_some() || markers.is_some() {
            let keys = markers.and_then(|names| names.iter().map(|it| decode_keys(it)).collect());
            return keys
                .map_or(Origin::Rewritten, |all: Vec<Vec<u64>>| Origin::Files(all.concat()));
        }
        let number = name.strip_prefix("part-").and_then(|rest| rest.split('.').next());
        let is_numbered = number.is_some_and(|number| number.parse::<u32>().is_ok());
        match name.contains(PATCH) || is_numbered && self.find_markers(path, OVERWRITTEN).is_some()
        {
            true => Origin::Rewritten,
            false => Origin::Original,
        }
    }

    fn find_markers(&mut self, file: &Path, id: &str) -> Option<Vec<String>> {
        file.ancestors().skip(1).find_map(|directory| {
            let read = || {
                let is_allowed = directory.is_absolute() && self.sandbox.allows(directory);
                is_allowed.then(|| read_markers_by_id(directory).ok()).flatten().unwrap_or_default()
            };
            self.markers.entry(directory.to_path_buf()).or_insert_with(read).get(id).cloned()
        })
    }
}

fn decode_keys(marker: &str) -> Option<Vec<u64>> {
    let bytes = URL_SAFE_NO_PAD.decode(marker.split_once('.')?.1).ok()?;
    let (keys @ [_, ..], []) = bytes.as_chunks::<8>() else { return None };
    Some(keys.iter().copied().map(u64::from_le_bytes).collect())
}
