//! The entries of a load record, indexed for the questions that a load asks about a listed file.

use std::collections::HashSet;

use swath_dataset::listing::LoadableFile;
use swath_storage::load_record::{FileEntry, LoadRecord};

pub(super) struct History {
    pub(super) entries: Vec<FileEntry>,
    /// Sorted pairs of a field and a position. The fields are hashes of different things.
    keys: Vec<(u64, usize)>,
    /// The addresses and stamps of the entries of version 1 that no newer entry has replaced.
    pub(super) old_entries: HashSet<(u64, u64)>,
}

impl History {
    pub(super) fn new(record: &LoadRecord) -> Self {
        let fields = |it: &FileEntry| {
            [it.address, it.relative, it.content, it.origin, it.stamp, it.lineage, it.place.into()]
        };
        let entries = record.files.clone();
        let pairs = entries.iter().enumerate();
        let mut keys = Vec::from_iter(pairs.flat_map(|(idx, it)| fields(it).map(|key| (key, idx))));
        keys.sort_unstable();
        let history = History { entries, keys, old_entries: HashSet::new() };
        let old = record.addresses.iter();
        let old = old.filter(|old| !history.get(old.address).any(|it| it.stamp == old.stamp));
        let old_entries = old.map(|it| (it.address, it.stamp)).collect();
        History { old_entries, ..history }
    }

    /// The entries with this value in one of the indexed fields.
    pub(super) fn get(&self, key: u64) -> impl Iterator<Item = &FileEntry> {
        let start = self.keys.partition_point(|(entry_key, _)| *entry_key < key);
        let found = self.keys[start..].iter().take_while(move |(entry_key, _)| *entry_key == key);
        found.map(|(_, idx)| &self.entries[*idx])
    }

    pub(super) fn contains(&self, key: u64) -> bool {
        self.get(key).next().is_some()
    }

    pub(super) fn next_generation(&self) -> u32 {
        self.entries.iter().map(|it| it.generation).max().unwrap_or(0).saturating_add(1)
    }

    /// The versions of a file, or of its sheet, that were recorded at its path.
    pub(super) fn at_path(&self, file: FileEntry) -> impl Iterator<Item = &FileEntry> {
        let found = self.get(file.address).chain(self.get(file.relative));
        found.filter(move |it| it.has_same_sheet(&file))
    }

    /// The same for its place in any source.
    pub(super) fn at_place(&self, file: FileEntry) -> impl Iterator<Item = &FileEntry> {
        self.get(file.place.into()).filter(move |it| it.has_same_sheet(&file))
    }

    /// Whether no later load found other content at the path of an entry.
    pub(super) fn is_current(&self, entry: &FileEntry) -> bool {
        !self
            .at_path(*entry)
            .any(|it| it.generation > entry.generation && it.content != entry.content)
    }

    /// The entry that shows a file to be unchanged without reading it.
    pub(super) fn find_unchanged(&self, listed: FileEntry) -> Option<&FileEntry> {
        // An entry of version 2 has only a stamp, which counts until a newer entry has more.
        let has_state = |it: &FileEntry| match it.generation {
            0 => self.at_path(*it).all(|other| other.generation == 0),
            _ => it.state == listed.state,
        };
        self.at_path(listed).find(|it| {
            (it.stamp, it.sheet_options) == (listed.stamp, listed.sheet_options)
                && has_state(it)
                && self.is_current(it)
        })
    }
}

/// Whether a file with the stamp and content of an entry at another path is that file. An ETag or a
/// checksum only repeats the content, and files that are written together can get the same time.
pub(super) fn is_moved(listed: &LoadableFile, recorded: &FileEntry) -> bool {
    let (LoadableFile { file, entry, .. }, stored) = (listed, listed.file.outermost());
    if stored.path().is_none() || entry.has_same_path(recorded) {
        return false;
    }
    if recorded.generation == 0 {
        return file.archive_entry().is_none();
    }
    let (identity, changed_ns) = stored.state();
    let is_copied_with_time = entry.place == recorded.place && changed_ns != identity.modified_ns;
    entry.time == recorded.time && (entry.inode == recorded.inode || is_copied_with_time)
}
