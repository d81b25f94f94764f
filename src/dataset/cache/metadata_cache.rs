//! Metadata cache: zone maps, type mismatches and file layouts, stored on disk for later processes.
//!
//! Invariant: an entry belongs to one version of its file, read with one set of options.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use swath_formats::FileLayout;
use swath_formats::csv::zone_map::ZoneMap;
use swath_formats::source_file::SourceFile;
use swath_storage::disk_cache::DiskCache;

use super::layout_cache::{Digest, Key, Value, digest};

/// Must be increased when a cached layout changes, because its encoding is not self-describing. It
/// must also be increased when type inference or the wording of a cached note changes, because an
/// entry holds the inferred types and the finished notes.
const LAYOUTS_VERSION: u32 = 24;
/// The size limit of all entries together.
const LEN_MAX_BYTES: u64 = 256 * 1024 * 1024;

/// The disk cache of zone maps, type mismatches and layouts.
#[derive(Debug, Clone)]
pub struct MetadataCache {
    store: DiskCache,
}

/// The cached metadata of one file.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Entry {
    /// The zone map from a full scan. It has no ranges if there was no such scan.
    pub zone_map: ZoneMap,
    /// The [`digest_reading`] of the layout that the zone map was built with.
    pub reading: Digest,
    /// Values that did not fit the inferred type of their column, by lower-case column name.
    pub mismatches: BTreeMap<String, Vec<String>>,
}

impl MetadataCache {
    /// A cache in a directory, which is created when the first entry is stored.
    pub fn new(directory: impl Into<PathBuf>) -> Self {
        MetadataCache { store: DiskCache::new(directory.into().join("learned"), LEN_MAX_BYTES) }
    }

    /// The underlying disk cache.
    pub fn store(&self) -> &DiskCache {
        &self.store
    }

    /// The entry for this version of a file, read with these options.
    pub(crate) fn load(&self, file: &SourceFile, options: &str) -> Option<Entry> {
        serde_json::from_slice(&self.store.load(&key(file, options)?)?).ok()
    }

    /// Stores the entry of a file, unless the file has changed too recently.
    pub(crate) fn keep(&self, file: &SourceFile, options: &str, entry: &Entry) {
        if let (true, Some(key), Ok(body)) =
            (file.is_settled(), key(file, options), serde_json::to_vec(entry))
        {
            self.store.insert(&key, body);
        }
    }

    /// The cached layouts of the files of a location.
    pub(crate) fn load_layouts(&self, location: &str) -> Vec<(Key, Value)> {
        let body = layouts_key(location).and_then(|key| self.store.load(&key));
        body.and_then(|body| postcard::from_bytes(&body).ok()).unwrap_or_default()
    }

    /// Stores the layouts of the files of a location.
    pub(crate) fn store_layouts(&self, location: &str, files: &[(Key, Value)]) {
        if let (Some(key), Ok(body)) = (layouts_key(location), postcard::to_vec(files)) {
            self.store.insert(&key, body);
        }
    }

    /// Adds a value that did not fit its column to the entry of a file.
    pub fn store_mismatch(&self, file: &SourceFile, options: &str, column: &str, text: &str) {
        let mut entry = self.load(file, options).unwrap_or_default();
        entry.mismatches.entry(column.to_lowercase()).or_default().push(text.to_string());
        self.keep(file, options, &entry);
    }
}

/// Identifies the parts of a layout that may depend on the siblings of its file.
pub(crate) fn digest_reading(layout: &FileLayout) -> Digest {
    let names: Vec<&str> = layout.columns.iter().map(|column| column.name.as_str()).collect();
    digest(&(names, layout.csv().map(|csv| (csv.data_start, format!("{:?}", csv.dialect)))))
}

/// Row counts and bounds depend on the layout, so they are discarded with it.
fn key(file: &SourceFile, options: &str) -> Option<String> {
    Some(format!("{LAYOUTS_VERSION}\n{}\n{options}", file.state_key()?))
}

/// A location may be relative to the working directory.
fn layouts_key(location: &str) -> Option<String> {
    let directory = std::env::current_dir().ok()?;
    Some(format!("layouts {LAYOUTS_VERSION}\n{}\n{location}", directory.to_str()?))
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::time::{Duration, SystemTime};

    use super::*;

    fn file(path: &Path) -> SourceFile {
        let metadata = std::fs::metadata(path).expect("metadata");
        SourceFile::local("f.csv", path.to_path_buf(), &metadata)
    }

    fn write(path: &Path, text: &str, age: Duration) {
        std::fs::write(path, text).expect("written");
        let open = std::fs::File::options().write(true).open(path).expect("opens");
        open.set_modified(SystemTime::now() - age).expect("dated");
        // Lets the clock of the file system advance.
        std::thread::sleep(Duration::from_millis(60));
    }

    #[test]
    fn an_entry_belongs_to_one_file_version() {
        let dir = tempfile::tempdir().expect("dir");
        let path = dir.path().join("f.csv");
        let cache = MetadataCache::new(dir.path().join("cache"));
        let mut entry = Entry::default();
        entry.mismatches.insert("a".into(), vec!["x".into()]);
        write(&path, "a\n1\n", Duration::from_secs(60));
        cache.keep(&file(&path), "options", &entry);
        assert_eq!(cache.load(&file(&path), "options"), Some(entry.clone()));
        assert_eq!(cache.load(&file(&path), "others"), None);
        // The same length, but another modification time.
        write(&path, "a\n2\n", Duration::from_secs(30));
        assert_eq!(cache.load(&file(&path), "options"), None);
        // A file that has just changed is not cached.
        write(&path, "a\n3\n", Duration::ZERO);
        cache.keep(&file(&path), "options", &entry);
        assert_eq!(cache.load(&file(&path), "options"), None);
    }
}
