//! Layout cache: the results of file inspection, cached per file within a session and per location
//! on disk. Both are bounded in bytes, and give large files precedence, because their inspection
//! may take a full pass.
//!
//! Invariant: an entry is the result of a function of one version of its file, and its key covers
//! all other arguments. So results do not depend on the contents of the cache. A provisional layout
//! is never cached.

use std::collections::{HashMap, HashSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use swath_common::error::Result;
use swath_common::interruption::check_interruption;
use swath_formats::csv::Depth;
use swath_formats::json::shared::{can_share_sample, sample_files};
use swath_formats::parquet::{FooterCache, SharedLayouts};
use swath_formats::source_file::SourceFile;
use swath_formats::{FileLayout, FormatOptions, packed_layout};

use super::metadata_cache::MetadataCache;
use crate::CACHED_LEN_MIN_BYTES;
use crate::inspect::remote_inspection::{Fetched, Findings};
use crate::snapshot::duplicates::same_content;

/// Inspecting fewer small files is faster than loading their layouts from disk.
const FILES_MIN: usize = 8;
/// The size limit of the entries of a session, and of those of one location on disk.
const LEN_MAX_BYTES: usize = 64 * 1024 * 1024;
/// The memory of an entry besides its value.
const ENTRY_LEN_BYTES: usize = 2 * size_of::<(Key, Value)>();
/// About the memory of a column in a layout that is not packed.
const COLUMN_LEN_BYTES: usize = 1024;

/// What a session has found out about files.
#[derive(Debug, Default)]
pub struct LayoutCache {
    entries: Mutex<Entries>,
    footers: FooterCache,
}

impl LayoutCache {
    pub fn new(footers: FooterCache) -> Self {
        LayoutCache { footers, ..LayoutCache::default() }
    }
}

/// A hash that is wide enough to stand for the value.
pub(crate) type Digest = [u64; 2];

pub(crate) fn digest(value: &impl Hash) -> Digest {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    let first = hasher.finish();
    hasher.write_u8(0);
    [first, hasher.finish()]
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Key {
    file: Digest,
    /// The hash of the other arguments.
    question: u64,
    is_large: bool,
}

impl Key {
    pub(crate) fn new(file: &SourceFile, question: &impl Hash) -> Self {
        Key {
            file: digest(&(&file.name, file.state())),
            question: digest(question)[0],
            is_large: file.identity.len >= CACHED_LEN_MIN_BYTES,
        }
    }
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Value {
    /// The layout of a text file.
    Packed(Arc<[u8]>),
    /// The file does not fit a template.
    Mismatch,
    /// A checksum of the first and last bytes of the file.
    Fingerprint(u32),
    /// Whether the file has the content of another.
    IsDuplicate(bool),
    /// The file had a provisional layout. A file that is used again is worth inspecting.
    Sampled,
    /// The layout of a format that declares its schema, which is quick to read. It is never
    /// serialized, so it must come last.
    #[serde(skip)]
    Shared(Arc<FileLayout>),
}

#[derive(Debug, Default)]
struct Entries {
    values: HashMap<Key, Value>,
    /// The addresses of the shared layouts, each of which counts once.
    shared: HashSet<usize>,
    len_bytes: usize,
    is_changed: bool,
}

impl Entries {
    fn has_room_for(&self, key: Key) -> bool {
        key.is_large || self.len_bytes < LEN_MAX_BYTES
    }

    fn insert(&mut self, key: Key, value: Value) {
        if self.has_room_for(key) {
            self.make_room();
            self.add(key, value);
        }
    }

    fn add(&mut self, key: Key, value: Value) {
        self.len_bytes += match &value {
            Value::Packed(bytes) => ENTRY_LEN_BYTES + bytes.len(),
            Value::Shared(layout) if self.shared.insert(Arc::as_ptr(layout).addr()) => {
                ENTRY_LEN_BYTES + layout.columns.len() * COLUMN_LEN_BYTES
            }
            _ => ENTRY_LEN_BYTES,
        };
        self.values.insert(key, value);
        self.is_changed = true;
    }

    /// If the limit is reached, keeps only large files, up to half of it.
    fn make_room(&mut self) {
        if self.len_bytes >= LEN_MAX_BYTES {
            for (key, value) in std::mem::take(self).values {
                if key.is_large && self.len_bytes < LEN_MAX_BYTES / 2 {
                    self.add(key, value);
                }
            }
        }
    }
}

/// The layouts of the files of one location, from the session cache, the disk cache or inspection.
#[derive(Debug)]
pub(crate) struct Layouts<'a> {
    session: &'a Mutex<Entries>,
    pub(crate) options: &'a FormatOptions,
    pub(crate) options_id: Digest,
    pub(crate) parquet: SharedLayouts,
    pub(crate) findings: Findings,
    /// The entries from the disk cache and those to be added, if it is worth using.
    stored: Option<Mutex<Entries>>,
}

impl<'a> Layouts<'a> {
    /// Loads the layouts of a location from the disk cache, if that is faster than inspection.
    pub(crate) fn load(
        session: &'a LayoutCache,
        cache: Option<&MetadataCache>,
        location_key: &str,
        files: &[Arc<SourceFile>],
        options: &'a FormatOptions,
    ) -> Self {
        session.entries.lock().make_room();
        let has_large_file = || files.iter().any(|file| file.identity.len >= CACHED_LEN_MIN_BYTES);
        let stored = cache.filter(|_| files.len() >= FILES_MIN || has_large_file()).map(|cache| {
            let mut entries = Entries::default();
            cache.load_layouts(location_key).into_iter().for_each(|it| entries.add(it.0, it.1));
            // A full cache takes no more entries, so it would never drop those of old files.
            if entries.len_bytes >= LEN_MAX_BYTES {
                let current = select_current(std::mem::take(&mut entries), files);
                current.into_iter().for_each(|it| entries.add(it.0, it.1));
            }
            Mutex::new(Entries { is_changed: false, ..entries })
        });
        Layouts {
            session: &session.entries,
            options,
            options_id: digest(&format!("{options:?}")),
            parquet: SharedLayouts::new(session.footers.clone()),
            findings: Findings::default(),
            stored,
        }
    }

    /// The layout of a file, which is inspected unless it is cached. With `may_sample`, the layout
    /// may be provisional.
    ///
    /// # Errors
    /// When the file cannot be read or its format is unknown.
    pub(crate) fn get_or_inspect(
        &self,
        file: &Arc<SourceFile>,
        depth: Depth,
        may_sample: bool,
    ) -> Result<Arc<FileLayout>> {
        self.inspect_with(file, (self.options, self.options_id), depth, may_sample)
    }

    /// The same with other options, which come with their digest.
    pub(crate) fn inspect_with(
        &self,
        file: &Arc<SourceFile>,
        (options, options_id): (&FormatOptions, Digest),
        depth: Depth,
        may_sample: bool,
    ) -> Result<Arc<FileLayout>> {
        let key = Key::new(file, &(options_id, depth));
        let may_sample = match self.get(file, key) {
            Some(Value::Shared(layout)) => return Ok(layout),
            Some(Value::Packed(bytes)) => match packed_layout::unpack(&bytes) {
                Some(layout) => return Ok(Arc::new(layout)),
                None => false,
            },
            known => may_sample && known.is_none() && file.has_state(),
        };
        let inspect = || {
            self.parquet.get_or_inspect(file, options, || {
                let options = FormatOptions { may_sample, ..options.clone() };
                swath_formats::inspect(file, &options, depth).map(Arc::new)
            })
        };
        let layout = match self.findings.take(key) {
            Some(Fetched::Packed(bytes)) if let Some(layout) = packed_layout::unpack(&bytes) => {
                Arc::new(layout)
            }
            Some(Fetched::SameAs(first)) => match first.get() {
                Some(layout) => Arc::clone(layout),
                None => inspect().inspect(|layout| drop(first.set(Arc::clone(layout))))?,
            },
            _ => inspect()?,
        };
        self.put(file, key, Some(&layout));
        Ok(layout)
    }

    /// One provisional layout for many small JSON files, unless they have been used before.
    /// `depth` is that of the first.
    pub(crate) fn sample_json(
        &self,
        files: &[Arc<SourceFile>],
        depth: Depth,
    ) -> Option<Arc<FileLayout>> {
        let first = files.first()?;
        let key = Key::new(first, &(self.options_id, depth));
        if !can_share_sample(files, self.options) || self.get(first, key).is_some() {
            return None;
        }
        let layout = Arc::new(sample_files(files, self.options)?);
        self.put(first, key, Some(&layout));
        Some(layout)
    }

    /// The layout of a file according to a template, unless it does not fit.
    ///
    /// # Errors
    /// Those of `verify`, which is called if the result is not cached.
    pub(crate) fn get_or_verify(
        &self,
        file: &SourceFile,
        template_id: Digest,
        depth: Depth,
        verify: impl FnOnce() -> Result<Option<FileLayout>>,
    ) -> Result<Option<Arc<FileLayout>>> {
        let key = Key::new(file, &(template_id, depth));
        let known = match self.get(file, key) {
            Some(Value::Mismatch) => return Ok(None),
            Some(Value::Packed(bytes)) => packed_layout::unpack(&bytes),
            _ => None,
        };
        if let Some(layout) = known {
            return Ok(Some(Arc::new(layout)));
        }
        let layout = match self.findings.take(key) {
            Some(Fetched::Packed(bytes)) if let Some(layout) = packed_layout::unpack(&bytes) => {
                Some(Arc::new(layout))
            }
            Some(Fetched::Mismatch) => None,
            _ => verify()?.map(Arc::new),
        };
        self.put(file, key, layout.as_ref());
        Ok(layout)
    }

    /// `Some(false)` if the file is known not to fit a template, and `None` if nothing is known.
    pub(crate) fn has_layout(&self, file: &SourceFile, key: Key) -> Option<bool> {
        match self.get(file, key)? {
            Value::Packed(_) | Value::Shared(_) => Some(true),
            Value::Mismatch => Some(false),
            _ => None,
        }
    }

    fn get(&self, file: &SourceFile, key: Key) -> Option<Value> {
        let get = |entries: &Mutex<Entries>| entries.lock().values.get(&key).cloned();
        if !file.has_state() {
            return None;
        }
        let stored = self.stored.as_ref().and_then(get);
        stored.or_else(|| get(self.session).inspect(|value| self.put_on_disk(file, key, value)))
    }

    fn put(&self, file: &SourceFile, key: Key, layout: Option<&Arc<FileLayout>>) {
        // A read that was interrupted may have been taken for a finding.
        if check_interruption().is_err() {
            return;
        }
        let is_provisional = layout.is_some_and(|layout| layout.confirmation().is_some());
        let mut caches = self.stored.iter().chain([self.session]);
        if !file.has_state()
            || file.has_just_changed() && !is_provisional
            || !caches.any(|entries| entries.lock().has_room_for(key))
        {
            return;
        }
        let value = match layout {
            None => Value::Mismatch,
            Some(_) if is_provisional => Value::Sampled,
            Some(layout) => packed_layout::pack(layout)
                .map_or_else(|| Value::Shared(Arc::clone(layout)), |it| Value::Packed(it.into())),
        };
        self.put_on_disk(file, key, &value);
        self.session.lock().insert(key, value);
    }

    fn put_on_disk(&self, file: &SourceFile, key: Key, value: &Value) {
        if let (Some(stored), Value::Packed(_) | Value::Mismatch) = (&self.stored, value)
            && file.is_settled()
        {
            stored.lock().insert(key, value.clone());
        }
    }

    /// The cached checksum of the first and last bytes of a file.
    pub(crate) fn fingerprint(&self, file: &SourceFile) -> Option<u32> {
        match self.stored.as_ref()?.lock().values.get(&Key::new(file, &()))? {
            Value::Fingerprint(fingerprint) => Some(*fingerprint),
            _ => None,
        }
    }

    /// Whether two files of the same length have the same content. The result is cached until one
    /// of them changes.
    pub(crate) fn are_duplicates(&self, one: &Arc<SourceFile>, other: &Arc<SourceFile>) -> bool {
        if [one, other].iter().any(|file| !file.has_state() || file.has_just_changed()) {
            return same_content(one, other);
        }
        let key = Key::new(one, &Key::new(other, &()));
        if let Some(Value::IsDuplicate(known)) = self.get(one, key) {
            return known;
        }
        let are_duplicates = same_content(one, other);
        if check_interruption().is_ok() {
            self.session.lock().insert(key, Value::IsDuplicate(are_duplicates));
        }
        are_duplicates
    }

    /// Writes the entries of text files to the disk cache if any of them is new.
    pub(crate) fn store(
        self,
        cache: Option<&MetadataCache>,
        location_key: &str,
        files: &[Arc<SourceFile>],
        fingerprints: Vec<Option<u32>>,
    ) {
        let stored = self.stored.map(Mutex::into_inner).filter(|it| !it.values.is_empty());
        let (Some(cache), Some(mut stored)) = (cache, stored) else { return };
        for (file, fingerprint) in files.iter().zip(fingerprints) {
            if let Some(fingerprint) = fingerprint.filter(|_| file.has_state() && file.is_settled())
            {
                let key = Key::new(file, &());
                if !stored.values.contains_key(&key) {
                    stored.insert(key, Value::Fingerprint(fingerprint));
                }
            }
        }
        if stored.is_changed {
            cache.store_layouts(location_key, &select_current(stored, files));
        }
    }
}

/// The entries that belong to the current versions of the files.
fn select_current(entries: Entries, files: &[Arc<SourceFile>]) -> Vec<(Key, Value)> {
    let current: HashSet<Digest> = files.iter().map(|file| Key::new(file, &()).file).collect();
    entries.values.into_iter().filter(|(key, _)| current.contains(&key.file)).collect()
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::time::{Duration, SystemTime};

    use super::*;

    fn list(path: &Path) -> Arc<SourceFile> {
        let metadata = std::fs::metadata(path).expect("metadata");
        Arc::new(SourceFile::local(path.display().to_string(), path.into(), &metadata))
    }

    fn write_old(path: &Path, text: &str) {
        std::fs::write(path, text).expect("written");
        let open = std::fs::File::options().write(true).open(path).expect("opens");
        open.set_modified(SystemTime::now() - Duration::from_secs(60)).expect("dated");
    }

    #[test]
    fn a_session_keeps_no_layout_from_the_clock_tick_of_a_change() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        for pause_ms in [0, 60] {
            std::fs::write(&file, "a,b\n1,2\n").expect("written");
            std::thread::sleep(Duration::from_millis(pause_ms));
            let source = list(file.path());
            let (session, options) = (LayoutCache::default(), FormatOptions::default());
            let known = Layouts::load(&session, None, "location", &[], &options);
            known.get_or_inspect(&source, Depth::Head, false).expect("readable");
            assert_eq!(session.entries.lock().values.is_empty(), source.has_just_changed());
        }
    }

    #[test]
    fn a_layout_is_known_to_the_next_process_until_its_file_changes() {
        let dir = tempfile::tempdir().expect("dir");
        let cache = MetadataCache::new(dir.path().join("cache"));
        let path = |idx: usize| dir.path().join(format!("{idx}.csv"));
        (0..FILES_MIN).for_each(|idx| write_old(&path(idx), "a,b\n1,2\n"));
        write_old(&path(FILES_MIN), &"1234567,7654321\n".repeat(20_000));
        std::thread::sleep(Duration::from_millis(60));
        let count_inspections = |positions: std::ops::Range<usize>, depth| {
            let files: Vec<_> = positions.map(|idx| list(&path(idx))).collect();
            let (session, options) = (LayoutCache::default(), FormatOptions::default());
            let known = Layouts::load(&session, Some(&cache), "location", &files, &options);
            let mut count = 0;
            for file in &files {
                let layout = known.get_or_verify(file, [0; 2], depth, || {
                    count += 1;
                    swath_formats::inspect(file, &options, depth).map(Some)
                });
                assert_eq!(layout.expect("readable").expect("fits").columns.len(), 2);
            }
            known.store(Some(&cache), "location", &files, Vec::new());
            count
        };
        assert_eq!(count_inspections(0..FILES_MIN, Depth::Head), FILES_MIN);
        assert_eq!(count_inspections(0..FILES_MIN, Depth::Head), 0);
        write_old(&path(3), "a;b\n1;2\n");
        assert_eq!(count_inspections(0..FILES_MIN, Depth::Head), 1);
        assert_eq!(count_inspections(0..FILES_MIN, Depth::Deep), FILES_MIN);
        for expected in [1, 0] {
            assert_eq!(count_inspections(FILES_MIN..FILES_MIN + 1, Depth::Head), expected);
        }
    }

    #[test]
    fn large_files_displace_small_ones_within_the_limit() {
        let (mut entries, bytes) = (Entries::default(), Arc::<[u8]>::from(vec![0; 1 << 20]));
        let key = |idx: u64| Key { file: [idx; 2], question: 0, is_large: idx.is_multiple_of(100) };
        for idx in 0..1000 {
            entries.insert(key(idx), Value::Packed(Arc::clone(&bytes)));
            assert!(entries.values.len() * bytes.len() <= LEN_MAX_BYTES);
        }
        assert!((0..10).all(|idx| entries.values.contains_key(&key(100 * idx))));
    }
}
