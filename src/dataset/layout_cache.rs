//! Layout cache: the results of file inspection, cached per file within a session and per location
//! on disk.
//!
//! Invariant: a cached layout belongs to one version of its file, inspected with the same options
//! and depth, so results do not depend on the contents of the cache. A provisional layout is
//! never cached.

use std::collections::{HashMap, HashSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use swath_common::error::Result;
use swath_formats::csv::Depth;
use swath_formats::parquet::{FooterCache, SharedLayouts};
use swath_formats::source_file::{Identity, SourceFile};
use swath_formats::{FileLayout, FormatOptions};

use super::duplicates::same_content;
use super::metadata_cache::MetadataCache;

/// Inspecting fewer files is faster than loading their layouts from disk.
const FILES_MIN: usize = 8;
/// The layout of a JSON file of this length is stored even if it is alone, because inspection reads
/// the whole file.
const LARGE_LEN_MIN_BYTES: u64 = 8 * 1024 * 1024;
/// The maximum number of entries in each map of a session's cache.
const ENTRIES_MAX: usize = 200_000;

/// The layouts that a session has inspected, by file identity and options, and the results of its
/// comparisons of files.
#[derive(Debug, Default)]
pub struct LayoutCache {
    layouts: Mutex<HashMap<LayoutKey, Arc<FileLayout>>>,
    /// The files that had a provisional layout. A file that is used again is worth inspecting.
    sampled: Mutex<HashSet<LayoutKey>>,
    comparisons: Mutex<HashMap<[FileState; 2], bool>>,
    footers: FooterCache,
}

type FileState = (String, (Identity, i128));
type LayoutKey = (String, (Identity, i128), u64, Depth);

/// The layouts of the files of one location, from the session cache, the disk cache or inspection.
#[derive(Debug)]
pub(super) struct Layouts<'a> {
    session: &'a LayoutCache,
    options: &'a FormatOptions,
    options_hash: u64,
    parquet: SharedLayouts,
    /// The entries from the disk cache, by [`SourceFile::state_key`].
    stored: HashMap<String, LayoutEntry>,
}

/// The layout of one file in the disk cache.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct LayoutEntry {
    /// [`SourceFile::state_key`].
    state: String,
    depth: Depth,
    layout: FileLayout,
    /// A checksum of its first and last bytes, if another file had the same length.
    fingerprint: Option<u32>,
}

impl<'a> Layouts<'a> {
    /// Loads the layouts of a location from the disk cache, if that is faster than inspection.
    pub(super) fn load(
        session: &'a LayoutCache,
        cache: Option<&MetadataCache>,
        location_key: &str,
        files: &[Arc<SourceFile>],
        options: &'a FormatOptions,
    ) -> Self {
        let has_large_file = || files.iter().any(|file| file.identity.len >= LARGE_LEN_MIN_BYTES);
        let stored = match cache {
            Some(cache) if files.len() >= FILES_MIN || has_large_file() => {
                cache.load_layouts(location_key)
            }
            _ => Vec::new(),
        };
        let stored: HashMap<_, _> =
            stored.into_iter().map(|stored| (stored.state.clone(), stored)).collect();
        let mut hasher = DefaultHasher::new();
        format!("{options:?}").hash(&mut hasher);
        let parquet = SharedLayouts::new(session.footers.clone());
        Layouts { session, options, options_hash: hasher.finish(), parquet, stored }
    }

    /// The layout of a file, which is inspected unless it is cached. With `may_sample`, the layout
    /// may be provisional.
    ///
    /// # Errors
    /// When the file cannot be read or its format is unknown.
    pub(super) fn get_or_inspect(
        &self,
        file: &Arc<SourceFile>,
        depth: Depth,
        may_sample: bool,
    ) -> Result<Arc<FileLayout>> {
        let inspect_file = |options: &FormatOptions| {
            let inspect = || swath_formats::inspect(file, options, depth).map(Arc::new);
            self.parquet.get_or_inspect(file, options, inspect)
        };
        if !file.has_state() {
            return inspect_file(self.options);
        }
        let key = (file.name.clone(), file.state(), self.options_hash, depth);
        if let Some(known) = self.session.get(&key) {
            return Ok(known);
        }
        let layout = match self.stored(file).filter(|stored| stored.depth == depth) {
            Some(stored) => Arc::new(stored.layout.clone()),
            None if may_sample && !self.session.sampled.lock().contains(&key) => {
                inspect_file(&FormatOptions { may_sample, ..self.options.clone() })?
            }
            None => inspect_file(self.options)?,
        };
        if layout.confirmation().is_some() || !file.has_just_changed() {
            self.session.put(key, &layout);
        }
        Ok(layout)
    }

    /// The cached checksum of the first and last bytes of a file.
    pub(super) fn fingerprint(&self, file: &SourceFile) -> Option<u32> {
        self.stored(file)?.fingerprint
    }

    /// Whether two files of the same length have the same content. The result is cached until one
    /// of them changes.
    pub(super) fn are_duplicates(&self, one: &Arc<SourceFile>, other: &Arc<SourceFile>) -> bool {
        if [one, other].iter().any(|file| !file.has_state() || file.has_just_changed()) {
            return same_content(one, other);
        }
        let key = [one, other].map(|file| (file.name.clone(), file.state()));
        let comparisons = || self.session.comparisons.lock();
        if let Some(known) = comparisons().get(&key) {
            return *known;
        }
        let are_duplicates = same_content(one, other);
        let mut known = comparisons();
        if known.len() >= ENTRIES_MAX {
            known.clear();
        }
        known.insert(key, are_duplicates);
        are_duplicates
    }

    fn stored(&self, file: &SourceFile) -> Option<&LayoutEntry> {
        if self.stored.is_empty() {
            return None;
        }
        self.stored.get(&file.state_key()?)
    }

    /// Writes the layouts to the disk cache if any of them is new.
    ///
    /// Only CSV and JSON layouts are stored. Other formats declare their schema, which is quick to
    /// read.
    pub(super) fn store<'f>(
        self,
        cache: Option<&MetadataCache>,
        location_key: &str,
        inspected: impl Iterator<
            Item = (&'f Arc<SourceFile>, &'f Result<Arc<FileLayout>>, Depth, Option<u32>),
        >,
    ) {
        let Some(cache) = cache else { return };
        let (mut is_new, mut has_large_json) = (false, false);
        let mut now = Vec::new();
        for (file, layout, depth, fingerprint) in inspected {
            let Ok(layout) = layout else {
                // This statement may not have inspected the file.
                now.extend(self.stored(file).cloned());
                continue;
            };
            let is_inferred = layout.csv().is_some()
                || layout.json().is_some() && layout.confirmation().is_none();
            let Some(state) = is_inferred.then(|| file.state_key()).flatten() else { continue };
            has_large_json |= layout.json().is_some() && file.identity.len >= LARGE_LEN_MIN_BYTES;
            let known = self.stored.get(&state).filter(|known| known.depth == depth);
            if known.is_none_or(|known| known.fingerprint != fingerprint) {
                if !file.is_settled() {
                    continue;
                }
                is_new = true;
            }
            now.push(LayoutEntry { state, depth, layout: layout.as_ref().clone(), fingerprint });
        }
        if is_new && (now.len() >= FILES_MIN || has_large_json) {
            cache.store_layouts(location_key, &now);
        }
    }
}

impl LayoutCache {
    pub fn new(footers: FooterCache) -> Self {
        LayoutCache { footers, ..LayoutCache::default() }
    }

    fn get(&self, key: &LayoutKey) -> Option<Arc<FileLayout>> {
        self.layouts.lock().get(key).cloned()
    }

    fn put(&self, key: LayoutKey, layout: &Arc<FileLayout>) {
        if layout.confirmation().is_some() {
            let mut sampled = self.sampled.lock();
            if sampled.len() >= ENTRIES_MAX {
                sampled.clear();
            }
            sampled.insert(key);
            return;
        }
        let mut known = self.layouts.lock();
        if known.len() >= ENTRIES_MAX {
            known.clear();
        }
        known.insert(key, Arc::clone(layout));
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::time::{Duration, SystemTime};

    use swath_common::notes::NoteKind;

    use super::*;

    fn write(path: &Path, text: &str, age: Duration) {
        std::fs::write(path, text).expect("written");
        let open = std::fs::File::options().write(true).open(path).expect("opens");
        open.set_modified(SystemTime::now() - age).expect("dated");
    }

    fn listed(dir: &Path) -> Vec<Arc<SourceFile>> {
        let file = |idx: usize| {
            let path = dir.join(format!("{idx}.csv"));
            let metadata = std::fs::metadata(&path).expect("metadata");
            Arc::new(SourceFile::local(format!("{idx}.csv"), path, &metadata))
        };
        (0..FILES_MIN).map(file).collect()
    }

    /// Inspects all files in a new session and stores their layouts.
    fn inspect_all(
        cache: &MetadataCache,
        files: &[Arc<SourceFile>],
        depth: Depth,
    ) -> Vec<Arc<FileLayout>> {
        let (session, options) = (LayoutCache::default(), FormatOptions::default());
        let known = Layouts::load(&session, Some(cache), "location", files, &options);
        let layouts: Vec<_> =
            files.iter().map(|file| known.get_or_inspect(file, depth, false)).collect();
        let inspected = files.iter().zip(&layouts);
        known.store(
            Some(cache),
            "location",
            inspected.map(|(file, layout)| (file, layout, depth, None)),
        );
        layouts.into_iter().map(|layout| layout.expect("readable")).collect()
    }

    #[test]
    fn a_session_keeps_no_layout_from_the_clock_tick_of_a_change() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        for pause_ms in [0, 60] {
            std::fs::write(&file, "a,b\n1,2\n").expect("written");
            std::thread::sleep(Duration::from_millis(pause_ms));
            let metadata = std::fs::metadata(&file).expect("metadata");
            let source = Arc::new(SourceFile::local("a.csv", file.path().into(), &metadata));
            let (session, options) = (LayoutCache::default(), FormatOptions::default());
            let known = Layouts::load(&session, None, "location", &[], &options);
            known.get_or_inspect(&source, Depth::Head, false).expect("readable");
            assert_eq!(
                session.layouts.lock().is_empty(),
                pause_ms == 0 && source.has_just_changed()
            );
        }
    }

    #[test]
    fn a_layout_is_known_to_the_next_process_until_its_file_changes() {
        let dir = tempfile::tempdir().expect("dir");
        let cache = MetadataCache::new(dir.path().join("cache"));
        for idx in 0..FILES_MIN {
            write(&dir.path().join(format!("{idx}.csv")), "a,b\n1,2\n", Duration::from_secs(60));
        }
        std::thread::sleep(Duration::from_millis(60));
        inspect_all(&cache, &listed(dir.path()), Depth::Head);
        // A note distinguishes a cached layout from a newly inspected one.
        let mut stored = cache.load_layouts("location");
        assert_eq!(stored.len(), FILES_MIN);
        for stored in &mut stored {
            stored
                .layout
                .notes
                .push(swath_common::notes::FileNote::new(NoteKind::Dialect, "kept".into()));
        }
        cache.store_layouts("location", &stored);
        let stored_count = |depth| {
            let layouts = inspect_all(&cache, &listed(dir.path()), depth);
            layouts.iter().filter(|layout| !layout.notes.is_empty()).count()
        };
        assert_eq!(stored_count(Depth::Head), FILES_MIN);
        write(&dir.path().join("3.csv"), "a;b\n1;2\n", Duration::from_secs(60));
        assert_eq!(stored_count(Depth::Head), FILES_MIN - 1);
        assert_eq!(stored_count(Depth::Deep), 0);
    }
}
