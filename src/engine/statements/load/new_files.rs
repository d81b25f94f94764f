//! Decides which files of a source are new, by comparing them with the load record.
//!
//! ```text
//! same path, size and time                  loaded; the file is not read
//! same content, and same path or place      loaded: it was touched, or its source was moved
//! same content and time, the original gone  loaded: it was renamed
//! same content otherwise                    a duplicate
//! same path, other content                  changed
//! written by swath in place of other files  loaded if all of those are, changed if some may be
//! ```
//!
//! A file that resembles no entry is read only once the query has selected it, so that a load of
//! one partition does not read the others.

use std::collections::{HashMap, HashSet};

use swath_common::error::{Error, Place, Result};
use swath_common::notes::{NoteKind, NoteTag, Notes};
use swath_common::parallel::in_parallel;
use swath_common::units::format_counted;
use swath_dataset::REQUESTS_MAX;
use swath_dataset::fingerprint::{Fingerprint, has_no_values};
use swath_dataset::listing::LoadableFile;
use swath_formats::FormatOptions;
use swath_output::commit::{Origin, OriginFinder};
use swath_storage::load_record::{FileEntry, LoadRecord};

use super::options::{LoadOptions, OnChanged, OnDuplicate};
use crate::runtime::executor::Executor;

/// A file that gets a new time before every load would otherwise grow the record without end.
const ENTRIES_PER_FILE_MAX: usize = 4;

#[derive(Debug, Clone, Copy, PartialEq)]
enum Status {
    /// Its content has not been compared with the record.
    Unread,
    New,
    Loaded,
    /// It was loaded, and a new entry lets the next load see that without reading it.
    Recognized,
    Changed(Change),
    Duplicate(Original),
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Change {
    Edited,
    /// It differs from a loaded file in its extension.
    Converted,
    /// swath wrote it in place of files that may have been loaded.
    Rewritten,
}

/// The original of a duplicate.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Original {
    /// The listed file at this position.
    Listed(usize),
    Recorded,
    /// The same sheet was loaded with another `range`.
    OtherRange,
    /// An entry of version 1 has its size and time.
    SameStamp,
}

/// The entries of a record by some of their fields.
struct Index {
    entries: Vec<FileEntry>,
    /// Sorted pairs of a key and a position.
    keys: Vec<(u64, usize)>,
}

impl Index {
    fn new<const N: usize>(entries: &[FileEntry], keys: impl Fn(&FileEntry) -> [u64; N]) -> Self {
        let pairs = entries.iter().enumerate().flat_map(|(idx, it)| keys(it).map(|key| (key, idx)));
        let mut keys: Vec<_> = pairs.collect();
        keys.sort_unstable();
        Index { entries: entries.to_vec(), keys }
    }

    fn get(&self, key: u64) -> impl Iterator<Item = &FileEntry> {
        let start = self.keys.partition_point(|(entry_key, _)| *entry_key < key);
        let found = self.keys[start..].iter().take_while(move |(entry_key, _)| *entry_key == key);
        found.map(|(_, idx)| &self.entries[*idx])
    }

    fn contains(&self, key: u64) -> bool {
        self.get(key).next().is_some()
    }
}

/// The listed files of a source, each with its status.
pub(super) struct NewFiles {
    files: Vec<LoadableFile>,
    statuses: Vec<Status>,
    /// By `address` and `relative`.
    by_path: Index,
    /// By `content`, `origin`, `stamp` and `place`, which are hashes of different things.
    by_likeness: Index,
    /// The addresses and stamps of the entries of version 1 that no newer entry has replaced.
    old_entries: HashSet<(u64, u64)>,
    /// For each content, a listed file that has it and is not skipped.
    holders: HashMap<u64, usize>,
    options: LoadOptions,
    format: FormatOptions,
    executor: Executor,
}

impl NewFiles {
    /// Reads the files that resemble an entry, or all that may be new if `reads_all`. It blocks.
    ///
    /// # Errors
    /// When a file has changed, and the options do not say what to do then.
    pub(super) fn compare(
        files: Vec<LoadableFile>,
        record: &LoadRecord,
        (options, format): (LoadOptions, FormatOptions),
        reads_all: bool,
        executor: Executor,
    ) -> Result<Self> {
        let entries = if options.is_forced { &LoadRecord::default() } else { record };
        let by_path = Index::new(&entries.files, |it| [it.address, it.relative]);
        let mut old_entries: HashSet<_> =
            entries.addresses.iter().map(|it| (it.address, it.stamp)).collect();
        old_entries.retain(|(address, stamp)| !by_path.get(*address).any(|it| it.stamp == *stamp));
        let likeness = |it: &FileEntry| [it.content, it.origin, it.stamp, it.place.into()];
        let mut new = NewFiles {
            statuses: vec![Status::Unread; files.len()],
            files,
            by_path,
            by_likeness: Index::new(&entries.files, likeness),
            old_entries,
            holders: HashMap::new(),
            options,
            format,
            executor,
        };
        new.find_unchanged();
        let mut finder = OriginFinder::new(new.executor.storage.sandbox.clone());
        let origins: HashMap<usize, Origin> =
            new.unread().map(|idx| (idx, finder.find(&new.files[idx].address))).collect();
        let old_hashes: HashSet<u64> = new.old_entries.iter().flat_map(|(a, b)| [*a, *b]).collect();
        let is_familiar = |idx: &usize| {
            let listed = &new.files[*idx].entry;
            new.with_same_path(listed).next().is_some()
                || [listed.stamp, listed.place.into()]
                    .iter()
                    .any(|it| new.by_likeness.contains(*it))
                || [listed.stamp, listed.address].iter().any(|it| old_hashes.contains(it))
                || origins[idx] != Origin::Original
        };
        let chosen: Vec<usize> = new.unread().filter(|idx| reads_all || is_familiar(idx)).collect();
        new.read(&chosen, &origins)?;
        new.check_unchanged()?;
        Ok(new)
    }

    /// Reads the files that the query has selected. Returns whether all of them are to be loaded.
    pub(super) fn read_selected(&mut self, is_selected: impl Fn(&str) -> bool) -> Result<bool> {
        let chosen = self.unread().filter(|idx| is_selected(&self.files[*idx].file.name));
        let chosen: Vec<usize> = chosen.collect();
        self.read(&chosen, &HashMap::new())?;
        self.check_unchanged()?;
        Ok(chosen.iter().all(|idx| self.is_candidate(*idx)))
    }

    fn unread(&self) -> impl Iterator<Item = usize> {
        (0..self.files.len()).filter(|idx| self.statuses[*idx] == Status::Unread)
    }

    fn with_same_path(&self, listed: &FileEntry) -> impl Iterator<Item = &FileEntry> {
        self.by_path.get(listed.address).chain(self.by_path.get(listed.relative))
    }

    fn find_unchanged(&mut self) {
        for (idx, LoadableFile { entry: listed, .. }) in self.files.iter().enumerate() {
            let is_same = |it: &&FileEntry| {
                (it.stamp, it.sheet_options) == (listed.stamp, listed.sheet_options)
            };
            let content = self.with_same_path(listed).find(is_same).map(|it| it.content);
            if let Some(content) = content {
                self.statuses[idx] = Status::Loaded;
                self.holders.entry(content).or_insert(idx);
            }
        }
    }

    /// Takes the fingerprints of some files, and sets their statuses.
    fn read(&mut self, chosen: &[usize], origins: &HashMap<usize, Origin>) -> Result<()> {
        let (files, commit_point) = (&self.files, &self.executor.cancellation.commit_point);
        let is_remote = chosen.iter().any(|idx| files[*idx].file.outermost().as_object().is_some());
        let thread_count =
            if is_remote { REQUESTS_MAX } else { self.executor.runtime.thread_count() };
        let format = &self.format;
        let read = |at: usize| Fingerprint::read(&files[chosen[at]], format, commit_point);
        for (idx, found) in chosen.iter().zip(in_parallel(chosen.len(), thread_count, read)) {
            let found = found.ok_or_else(|| Error::internal("reading a file failed"))??;
            let listed = &mut self.files[*idx].entry;
            (listed.content, listed.sheet) = (found.content, found.sheet);
        }
        // Each step needs the results of the one before for all files.
        let mut moved_sources = HashSet::new();
        for step in [Self::match_by_place, Self::match_by_content] {
            for &idx in chosen {
                if self.statuses[idx] == Status::Unread
                    && let Some(status) = step(self, idx, &mut moved_sources)
                {
                    self.statuses[idx] = status;
                    if !matches!(status, Status::Duplicate(_)) {
                        self.holders.entry(self.files[idx].entry.content).or_insert(idx);
                    }
                }
            }
        }
        let gone = Gone::find(self);
        for &idx in chosen {
            if self.statuses[idx] == Status::New {
                let origin = origins.get(&idx).unwrap_or(&Origin::Original);
                self.statuses[idx] = self.match_by_history(idx, origin, &moved_sources, &gone);
            }
        }
        Ok(())
    }

    /// The entries with the content of a file.
    fn with_same_content(&self, listed: &FileEntry) -> impl Iterator<Item = &FileEntry> {
        self.by_likeness.get(listed.content).filter(|it| it.content == listed.content)
    }

    fn match_by_place(&self, idx: usize, moved_sources: &mut HashSet<u32>) -> Option<Status> {
        let listed = &self.files[idx].entry;
        if self.old_entries.contains(&(listed.address, listed.stamp)) {
            return Some(Status::Recognized);
        }
        let is_same = |it: &&FileEntry| (it.content, it.range) == (listed.content, listed.range);
        if self.with_same_path(listed).any(|it| is_same(&it)) {
            return Some(Status::Recognized);
        }
        let is_moved = |it: &&FileEntry| {
            it.place == listed.place && (it.stamp == listed.stamp || !it.has_sibling_source(listed))
        };
        let moved = self.with_same_content(listed).filter(is_same).find(is_moved)?;
        moved_sources.insert(moved.source);
        Some(Status::Recognized)
    }

    fn match_by_content(&self, idx: usize, _: &mut HashSet<u32>) -> Option<Status> {
        let LoadableFile { file, entry: listed, .. } = &self.files[idx];
        let mut recorded = self.with_same_content(listed).peekable();
        let original = match self.holders.get(&listed.content) {
            _ if self.options.is_forced => return Some(Status::New),
            Some(holder) => Original::Listed(*holder),
            None if recorded.peek().is_none() => return Some(Status::New),
            None if self.with_same_content(listed).all(|it| it.range != listed.range) => {
                Original::OtherRange
            }
            None if recorded.any(|it| it.stamp == listed.stamp) => return Some(Status::Recognized),
            None => Original::Recorded,
        };
        Some(if has_no_values(file, &self.format) {
            Status::New
        } else {
            Status::Duplicate(original)
        })
    }

    /// The status of a file whose content is in no entry.
    fn match_by_history(
        &self,
        idx: usize,
        origin: &Origin,
        moved_sources: &HashSet<u32>,
        gone: &Gone,
    ) -> Status {
        let LoadableFile { file, entry: listed, .. } = &self.files[idx];
        let moved = self.by_likeness.get(listed.place.into());
        let moved =
            moved.filter(|it| it.place == listed.place && moved_sources.contains(&it.source));
        let has_sheet =
            |it: &FileEntry| it.sheet == listed.sheet || it.sheet_options == listed.sheet_options;
        if self.with_same_path(listed).chain(moved).any(has_sheet)
            || gone.old_addresses.contains(&listed.address)
        {
            return Status::Changed(Change::Edited);
        }
        let mut namesakes = self.by_likeness.get(listed.place.into());
        if namesakes.any(|it| {
            (it.place, it.source) == (listed.place, listed.source) && it.relative != listed.relative
        }) {
            return Status::Changed(Change::Converted);
        }
        let is_loaded =
            |key: &u64| self.by_likeness.get(*key).any(|it| !it.has_sibling_source(listed));
        let may_replace_loaded = !gone.old_addresses.is_empty()
            || gone.directories.contains(&listed.directory)
            || moved_sources.iter().chain([&listed.source]).any(|it| gone.sources.contains(it));
        // A DELETE can leave a file that only records the columns. Only Parquet has a row count.
        let has_no_rows = || file.name.ends_with(".parquet") && has_no_values(file, &self.format);
        match origin {
            Origin::Rewritten if may_replace_loaded && has_no_rows() => Status::Recognized,
            Origin::Files(keys) if keys.iter().all(is_loaded) => Status::Recognized,
            Origin::Files(keys) if keys.iter().any(|key| self.by_likeness.contains(*key)) => {
                Status::Changed(Change::Rewritten)
            }
            Origin::Files(_) | Origin::Rewritten if may_replace_loaded => {
                Status::Changed(Change::Rewritten)
            }
            _ if gone.old_stamps.contains(&listed.stamp) => Status::Duplicate(Original::SameStamp),
            _ => Status::New,
        }
    }

    /// Whether a file is loaded if the query selects it.
    fn is_candidate(&self, idx: usize) -> bool {
        match self.statuses[idx] {
            Status::Unread | Status::New => true,
            Status::Loaded | Status::Recognized => false,
            Status::Changed(_) => self.options.on_changed == OnChanged::Reload,
            Status::Duplicate(_) => self.options.on_duplicate == OnDuplicate::Load,
        }
    }

    pub(super) fn candidates(&self) -> impl Iterator<Item = &LoadableFile> {
        self.files.iter().enumerate().filter(|(idx, _)| self.is_candidate(*idx)).map(|(_, it)| it)
    }

    pub(super) fn loaded_before_count(&self) -> usize {
        self.statuses.iter().filter(|it| matches!(it, Status::Loaded | Status::Recognized)).count()
    }

    /// The entries to add for files that are not loaded now.
    pub(super) fn recognized_entries(&self) -> Vec<FileEntry> {
        let is_recorded = |(file, status): &(&LoadableFile, &Status)| match status {
            Status::Recognized => {
                let same = self.with_same_content(&file.entry);
                same.filter(|it| it.place == file.entry.place).count() < ENTRIES_PER_FILE_MAX
            }
            Status::Duplicate(_) => self.options.on_duplicate == OnDuplicate::Skip,
            _ => false,
        };
        self.files.iter().zip(&self.statuses).filter(is_recorded).map(|(it, _)| it.entry).collect()
    }

    /// A sentence about the first file that `describe` has one for, with the name of that file.
    fn describe_first(
        &self,
        describe: impl Fn(&str, Status) -> Option<String>,
    ) -> Option<(&str, String)> {
        let names = self.files.iter().map(|it| it.file.name.as_str());
        let mut found = (names.zip(&self.statuses))
            .filter_map(|(name, status)| Some((name, describe(name, *status)?)));
        let (name, message) = found.next()?;
        Some(match found.count() as u64 {
            0 => (name, message),
            count => (name, format!("{message}, like {}", format_counted(count, "other file"))),
        })
    }

    fn describe_changed(&self) -> Option<(&str, String)> {
        self.describe_first(|name, status| match status {
            Status::Changed(Change::Edited) => {
                Some(format!("{name} has changed since it was loaded"))
            }
            Status::Changed(Change::Converted) => {
                Some(format!("{name} may be a converted copy of a loaded file with that name"))
            }
            Status::Changed(Change::Rewritten) => Some(format!(
                "{name} was written in place of other files, which may have been loaded"
            )),
            _ => None,
        })
    }

    fn check_unchanged(&self) -> Result<()> {
        let changed =
            self.describe_changed().filter(|_| self.options.on_changed == OnChanged::Error);
        let Some((name, message)) = changed else { return Ok(()) };
        Err(Error::data(message)
            .at(Place::file(name))
            .hint("to ignore such files and any new rows in them, add the option ON_CHANGED 'skip'")
            .hint("to add all their rows to those that were loaded before: ON_CHANGED 'reload'"))
    }

    /// Reports the files that are skipped although they were not loaded as they are.
    pub(super) fn report_skipped(&self, notes: &Notes) {
        let changed =
            self.describe_changed().filter(|_| self.options.on_changed == OnChanged::Skip);
        if let Some((_, message)) = changed {
            notes.add_tagged(NoteKind::Skipped, NoteTag::Routine, format!("{message}; skipped"));
        }
        let duplicates = self.describe_first(|name, status| {
            let Status::Duplicate(original) = status else { return None };
            let reason = match original {
                Original::Listed(idx) => {
                    format!("has the same content as {}", self.files[idx].file.name)
                }
                Original::Recorded => "has the same content as a file that was loaded".to_string(),
                Original::OtherRange => "was loaded with another range of cells".to_string(),
                Original::SameStamp => {
                    "has the size and time of a file that was loaded".to_string()
                }
            };
            Some(format!("skipped {name}, which {reason}"))
        });
        match (duplicates, self.options.on_duplicate) {
            (Some((_, message)), OnDuplicate::Warn) => {
                let choice = "add the option ON_DUPLICATE 'load' to load such files, or 'skip' to record them as loaded";
                notes.add(NoteKind::Duplicate, format!("{message}; {choice}"));
            }
            (Some((_, message)), OnDuplicate::Skip) => {
                notes.add_tagged(NoteKind::Duplicate, NoteTag::Routine, message);
            }
            _ => {}
        }
    }

    /// Reports that a target with a record knows none of the files. That is usual if loaded files
    /// are removed from the source, or if each day has a directory of its own.
    pub(super) fn report_unknown_source(&self, target: &str, notes: &Notes) {
        let is_known = |status: &Status| !matches!(status, Status::Unread | Status::New);
        if self.options.is_forced || self.statuses.iter().any(is_known) {
            return;
        }
        let (listed, entries) = (&self.files[0].entry, &self.by_path.entries);
        let is_usual = self.files.len() < self.old_entries.len()
            || entries.iter().any(|it| {
                it.source_parent == listed.source_parent || it.directory == listed.directory
            });
        let message = format!("{target} has a load record, but none of these files is in it");
        let cause = match entries.is_empty() && self.old_entries.is_empty() {
            true => "its rows were copied from a loaded table without KEEP_LOAD_RECORD",
            false => "the files were converted or exported again",
        };
        match is_usual {
            true => notes.add_tagged(NoteKind::Duplicate, NoteTag::Routine, message),
            false => {
                notes.add(NoteKind::Duplicate, format!("{message}; rows are doubled if {cause}"))
            }
        }
    }
}

/// What is known of the loaded files that the source does not have in the form in which they were
/// loaded.
struct Gone {
    sources: HashSet<u32>,
    directories: HashSet<u16>,
    old_addresses: HashSet<u64>,
    old_stamps: HashSet<u64>,
}

impl Gone {
    fn find(new: &NewFiles) -> Self {
        let gone = new.by_path.entries.iter().filter(|it| !new.holders.contains_key(&it.content));
        let (sources, directories) = gone.map(|it| (it.source, it.directory)).unzip();
        let mut old = new.old_entries.clone();
        for LoadableFile { entry, .. } in &new.files {
            old.remove(&(entry.address, entry.stamp));
        }
        let (old_addresses, old_stamps) = old.into_iter().unzip();
        Gone { sources, directories, old_addresses, old_stamps }
    }
}
