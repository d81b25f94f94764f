//! Layout cache: the results of file inspection, kept per file within a session and per location on
//! disk.
//!
//! Invariant: a cached layout belongs to one version of its file, inspected with the same options
//! and depth, so results do not depend on the contents of the cache. A provisional layout is
//! never cached.

use std::collections::{HashMap, HashSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::duplicates::same_content;
use super::metadata_cache::MetadataCache;
use crate::common::error::Result;
use crate::formats::csv::Depth;
use crate::formats::source_file::{Identity, SourceFile};
use crate::formats::{FileLayout, FormatOptions};

/// Fewer files are looked at faster than what is known of them is found.
const FILES_MIN: usize = 8;
/// The layout of a JSON file of this length is kept even if it is alone, because inspection reads
/// the whole file.
const LARGE_LEN_MIN_BYTES: u64 = 8 * 1024 * 1024;
/// Layouts remembered within a session.
const REMEMBERED_MAX: usize = 200_000;

/// Layouts of files seen before, by identity and options; and which files were found to be the same.
#[derive(Debug, Default)]
pub(crate) struct LayoutCache {
    layouts: Mutex<HashMap<LayoutKey, Arc<FileLayout>>>,
    /// The files that had a provisional layout. A file that is used again is worth inspecting.
    sampled: Mutex<HashSet<LayoutKey>>,
    twins: Mutex<HashMap<[FileState; 2], bool>>,
}

type FileState = (String, (Identity, i128));
type LayoutKey = (String, (Identity, i128), u64, Depth);

/// What was known of the files of one location, and what is known of them now.
#[derive(Debug)]
pub(super) struct Layouts<'a> {
    session: &'a LayoutCache,
    options: &'a FormatOptions,
    options_hash: u64,
    /// Of an earlier process, by the state of the file.
    kept: HashMap<String, LayoutEntry>,
}

/// What is kept of one file.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct LayoutEntry {
    /// [`SourceFile::state_key`].
    state: String,
    depth: Depth,
    layout: FileLayout,
    /// Checksum of its head and its end, if some other file was as long.
    fingerprint: Option<u32>,
}

impl<'a> Layouts<'a> {
    /// What is known of files before they are looked at.
    pub(super) fn load(
        session: &'a LayoutCache,
        cache: Option<&MetadataCache>,
        location_key: &str,
        files: &[Arc<SourceFile>],
        options: &'a FormatOptions,
    ) -> Self {
        let has_large_file = || files.iter().any(|file| file.identity.len >= LARGE_LEN_MIN_BYTES);
        let kept = match cache {
            Some(cache) if files.len() >= FILES_MIN || has_large_file() => {
                cache.load_layouts(location_key)
            }
            _ => Vec::new(),
        };
        let kept: HashMap<_, _> = kept.into_iter().map(|kept| (kept.state.clone(), kept)).collect();
        let mut hasher = DefaultHasher::new();
        format!("{options:?}").hash(&mut hasher);
        Layouts { session, options, options_hash: hasher.finish(), kept }
    }

    /// The layout of a file, which is looked at if nothing is known. With `may_sample`, the layout
    /// may be provisional.
    ///
    /// # Errors
    /// When it cannot be read or is of no known format.
    pub(super) fn of(
        &self,
        file: &Arc<SourceFile>,
        depth: Depth,
        may_sample: bool,
    ) -> Result<Arc<FileLayout>> {
        let look =
            |options: &FormatOptions| crate::formats::inspect(file, options, depth).map(Arc::new);
        if !file.has_state() {
            return look(self.options);
        }
        let key = (file.name.clone(), file.state(), self.options_hash, depth);
        if let Some(known) = self.session.get(&key) {
            return Ok(known);
        }
        let layout = match self.kept(file).filter(|kept| kept.depth == depth) {
            Some(kept) => Arc::new(kept.layout.clone()),
            None if may_sample && !self.session.sampled.lock().contains(&key) => {
                look(&FormatOptions { may_sample, ..self.options.clone() })?
            }
            None => look(self.options)?,
        };
        if layout.confirmation().is_some() || !file.has_just_changed() {
            self.session.put(key, &layout);
        }
        Ok(layout)
    }

    /// The checksum of a file's head and end, if it is known.
    pub(super) fn fingerprint(&self, file: &SourceFile) -> Option<u32> {
        self.kept(file)?.fingerprint
    }

    /// Whether two files of the same length hold the same; they are read once for each state of theirs.
    pub(super) fn are_twins(&self, one: &Arc<SourceFile>, other: &Arc<SourceFile>) -> bool {
        if [one, other].iter().any(|file| !file.has_state() || file.has_just_changed()) {
            return same_content(one, other);
        }
        let key = [one, other].map(|file| (file.name.clone(), file.state()));
        let twins = || self.session.twins.lock();
        if let Some(known) = twins().get(&key) {
            return *known;
        }
        let are_twins = same_content(one, other);
        let mut known = twins();
        if known.len() >= REMEMBERED_MAX {
            known.clear();
        }
        known.insert(key, are_twins);
        are_twins
    }

    fn kept(&self, file: &SourceFile) -> Option<&LayoutEntry> {
        if self.kept.is_empty() {
            return None;
        }
        self.kept.get(&file.state_key()?)
    }

    /// Keeps what is known now, unless that is what was known before.
    ///
    /// Only CSV and JSON layouts are kept. Other formats declare their schema, which is quick to read.
    pub(super) fn keep<'f>(
        self,
        cache: Option<&MetadataCache>,
        location_key: &str,
        looked_at: impl Iterator<
            Item = (&'f Arc<SourceFile>, &'f Result<Arc<FileLayout>>, Depth, Option<u32>),
        >,
    ) {
        let Some(cache) = cache else { return };
        let (mut is_new, mut has_large_json) = (false, false);
        let mut now = Vec::new();
        for (file, layout, depth, fingerprint) in looked_at {
            let Ok(layout) = layout else {
                // It may be that nobody looked at it now.
                now.extend(self.kept(file).cloned());
                continue;
            };
            let is_inferred = layout.csv().is_some()
                || layout.json().is_some() && layout.confirmation().is_none();
            let Some(state) = is_inferred.then(|| file.state_key()).flatten() else { continue };
            has_large_json |= layout.json().is_some() && file.identity.len >= LARGE_LEN_MIN_BYTES;
            let known = self.kept.get(&state).filter(|known| known.depth == depth);
            if known.is_none_or(|known| known.fingerprint != fingerprint) {
                if !file.is_settled() {
                    continue;
                }
                is_new = true;
            }
            now.push(LayoutEntry { state, depth, layout: layout.as_ref().clone(), fingerprint });
        }
        if is_new && (now.len() >= FILES_MIN || has_large_json) {
            cache.keep_layouts(location_key, &now);
        }
    }
}

impl LayoutCache {
    fn get(&self, key: &LayoutKey) -> Option<Arc<FileLayout>> {
        self.layouts.lock().get(key).cloned()
    }

    fn put(&self, key: LayoutKey, layout: &Arc<FileLayout>) {
        if layout.confirmation().is_some() {
            let mut sampled = self.sampled.lock();
            if sampled.len() >= REMEMBERED_MAX {
                sampled.clear();
            }
            sampled.insert(key);
            return;
        }
        let mut known = self.layouts.lock();
        if known.len() >= REMEMBERED_MAX {
            known.clear();
        }
        known.insert(key, Arc::clone(layout));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::common::notes::NoteKind;
    use std::path::Path;
    use std::time::{Duration, SystemTime};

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

    /// Looks at all files in a new session and keeps what is known.
    fn look(
        cache: &MetadataCache,
        files: &[Arc<SourceFile>],
        depth: Depth,
    ) -> Vec<Arc<FileLayout>> {
        let (session, options) = (LayoutCache::default(), FormatOptions::default());
        let known = Layouts::load(&session, Some(cache), "location", files, &options);
        let layouts: Vec<_> = files.iter().map(|file| known.of(file, depth, false)).collect();
        let looked_at = files.iter().zip(&layouts);
        known.keep(
            Some(cache),
            "location",
            looked_at.map(|(file, layout)| (file, layout, depth, None)),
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
            known.of(&source, Depth::Head, false).expect("readable");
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
        look(&cache, &listed(dir.path()), Depth::Head);
        // Marked, so that it can be told from what a look would find.
        let mut kept = cache.load_layouts("location");
        assert_eq!(kept.len(), FILES_MIN);
        for kept in &mut kept {
            kept.layout
                .notes
                .push(crate::common::notes::FileNote::new(NoteKind::Dialect, "kept".into()));
        }
        cache.keep_layouts("location", &kept);
        let kept_count = |depth| {
            let layouts = look(&cache, &listed(dir.path()), depth);
            layouts.iter().filter(|layout| !layout.notes.is_empty()).count()
        };
        assert_eq!(kept_count(Depth::Head), FILES_MIN);
        write(&dir.path().join("3.csv"), "a;b\n1;2\n", Duration::from_secs(60));
        assert_eq!(kept_count(Depth::Head), FILES_MIN - 1);
        assert_eq!(kept_count(Depth::Deep), 0);
    }
}
