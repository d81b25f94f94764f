//! Decides which files of a source are new, by comparing them with the load record.
//!
//! ```text
//! same path, stamp and state                loaded; the file is not read
//! same path, the content of its last load   loaded: it was touched or compressed
//! same content and time, the original gone  loaded: it was renamed, or its source was moved
//! same content and name, the original gone  loaded, if it was moved into a subdirectory
//! same content, and the name of a copy      skipped
//! same content otherwise                    a duplicate, which needs a decision
//! same path, other content                  changed
//! written by swath in place of other files  loaded if all of those are, changed if some may be
//! ```
//!
//! A file that resembles no entry is read only once the query has selected it, so that a load of
//! one partition does not read the others.

use std::collections::{HashMap, HashSet};

use swath_common::error::{Error, Result};
use swath_common::parallel::in_parallel;
use swath_dataset::REQUESTS_MAX;
use swath_dataset::listing::LoadableFile;
use swath_dataset::snapshot::copies::is_named_as_copy;
use swath_dataset::snapshot::fingerprint::{Fingerprint, has_no_values};
use swath_formats::FormatOptions;
use swath_output::commit::{Origin, OriginFinder};
use swath_storage::load_record::{FileEntry, LoadRecord};

use super::history::{History, is_moved};
use super::options::{LoadOptions, OnChanged, OnDuplicate};
use super::query::Selection;
use super::replace::no_filename_error;
use crate::planner::bad_files::BadFiles;
use crate::runtime::executor::Executor;

/// A file that gets a new time before every load would otherwise grow the record without end.
const ENTRIES_PER_FILE_MAX: usize = 4;
/// With how many equal files the name of a file is compared.
const COMPARED_NAMES_MAX: usize = 16;

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Status {
    /// Its content has not been compared with the record.
    Unread,
    New,
    Loaded,
    /// It was loaded, and a new entry lets the next load see that without reading it.
    Recognized,
    /// The same, but from another path.
    Moved,
    Changed(Change),
    /// An earlier attempt found it to be bad, or this one tries the files before it.
    Excluded,
}

impl Status {
    pub(super) fn is_loaded(self) -> bool {
        matches!(self, Status::Loaded | Status::Recognized | Status::Moved)
    }
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Change {
    Edited,
    /// It differs from a loaded file in its extension.
    Converted,
    /// swath wrote it in place of files that may have been loaded.
    Rewritten,
}

/// The original of a duplicate.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Original {
    /// The listed file at this position, and their names show that one is a copy.
    Copied(usize),
    /// The listed file at this position.
    Listed(usize),
    Recorded,
    /// The same sheet was loaded with another `range`.
    OtherRange,
    /// An entry of version 1 has its size and time.
    SameStamp,
}

/// The listed files of a source, each with its status.
pub(super) struct NewFiles {
    pub(super) files: Vec<LoadableFile>,
    pub(super) statuses: Vec<Status>,
    /// For each new or changed file that equals another, that one.
    pub(super) originals: HashMap<usize, Original>,
    pub(super) history: History,
    pub(super) options: LoadOptions,
    /// For each content, the listed files that have it, with the loaded ones first.
    holders: HashMap<u64, Vec<usize>>,
    /// The lineage and content of each loaded file that is listed.
    present: HashSet<(u64, u64)>,
    pub(super) format: FormatOptions,
    /// The addresses of the files that swath wrote in place of loaded ones.
    replacements: HashSet<u64>,
    pub(super) executor: Executor,
    pub(super) bad_files: BadFiles,
}

impl NewFiles {
    /// Reads the files that resemble an entry, or all that may be new if `reads_all`. It blocks.
    ///
    /// # Errors
    /// When a file has changed, and the options do not say what to do then.
    pub(super) fn compare(
        mut files: Vec<LoadableFile>,
        record: &LoadRecord,
        (options, format): (LoadOptions, FormatOptions),
        reads_all: bool,
        (executor, bad_files): (Executor, BadFiles),
    ) -> Result<Self> {
        let history = History::new(record);
        let generation = history.next_generation();
        files.iter_mut().for_each(|it| it.entry.generation = generation);
        let mut new = NewFiles {
            statuses: vec![Status::Unread; files.len()],
            files,
            originals: HashMap::new(),
            history,
            options,
            holders: HashMap::new(),
            present: HashSet::new(),
            format,
            replacements: HashSet::new(),
            executor,
            bad_files,
        };
        if !new.options.is_forced {
            new.find_unchanged();
        }
        let is_excluded = new.bad_files.excluded();
        for (status, listed) in new.statuses.iter_mut().zip(&new.files) {
            if *status == Status::Unread && is_excluded(&listed.file.name) {
                *status = Status::Excluded;
            }
        }
        let mut finder = OriginFinder::new(new.executor.storage.sandbox.clone());
        let find_origin = |idx: usize| {
            let LoadableFile { address, entry, .. } = &new.files[idx];
            (idx, finder.find(address, entry.origin))
        };
        let origins: HashMap<usize, Origin> = new.unread().map(find_origin).collect();
        let old_hashes: HashSet<u64> =
            new.history.old_entries.iter().flat_map(|(a, b)| [*a, *b]).collect();
        let is_familiar = |idx: &usize| {
            let listed = &new.files[*idx].entry;
            let keys = [listed.address, listed.relative, listed.stamp, listed.place.into()];
            keys.iter().any(|it| new.history.contains(*it))
                || [listed.stamp, listed.address].iter().any(|it| old_hashes.contains(it))
                || origins[idx] != Origin::Original
        };
        let chosen: Vec<usize> = new.unread().filter(|idx| reads_all || is_familiar(idx)).collect();
        new.read(&chosen, &origins)?;
        new.check_unchanged()?;
        Ok(new)
    }

    /// Reads the files that the query has selected. Returns whether all of them are to be loaded.
    pub(super) fn read_selected(&mut self, selection: &Selection) -> Result<bool> {
        let is_selected = |idx: &usize| selection.contains(&self.files[*idx].file.name);
        let candidates = (0..self.files.len()).filter(|idx| self.is_candidate(*idx));
        let selected: Vec<usize> = candidates.filter(is_selected).collect();
        let chosen: Vec<usize> = self.unread().filter(is_selected).collect();
        let has_named_rows = selection.name_column.is_some();
        if self.options.on_changed == OnChanged::Replace && !has_named_rows {
            return Err(no_filename_error());
        }
        for &idx in &selected {
            self.files[idx].entry.has_named_rows = has_named_rows;
        }
        self.read(&chosen, &HashMap::new())?;
        self.check_unchanged()?;
        Ok(selected.iter().all(|idx| self.is_candidate(*idx)))
    }

    fn unread(&self) -> impl Iterator<Item = usize> {
        (0..self.files.len()).filter(|idx| self.statuses[*idx] == Status::Unread)
    }

    fn find_unchanged(&mut self) {
        for idx in 0..self.files.len() {
            let listed = self.files[idx].entry;
            if let Some(&recorded) = self.history.find_unchanged(listed) {
                let is_complete = recorded.state == listed.state;
                let status = if is_complete { Status::Loaded } else { Status::Recognized };
                self.identify(idx, recorded, status);
            }
        }
    }

    /// Makes a listed file the one that an entry records.
    fn identify(&mut self, idx: usize, recorded: FileEntry, status: Status) {
        let FileEntry { content, sheet, lineage, name, has_named_rows, .. } = recorded;
        let listed = &mut self.files[idx].entry;
        *listed = FileEntry { content, sheet, lineage, name, has_named_rows, ..*listed };
        self.statuses[idx] = status;
        self.holders.entry(content).or_default().push(idx);
        self.present.insert((lineage, content));
    }

    /// Takes the fingerprints of some files, and sets their statuses.
    fn read(&mut self, chosen: &[usize], origins: &HashMap<usize, Origin>) -> Result<()> {
        let (files, commit_point) = (&self.files, &self.executor.cancellation.commit_point);
        let is_remote = chosen.iter().any(|idx| files[*idx].file.outermost().as_object().is_some());
        let thread_count =
            if is_remote { REQUESTS_MAX } else { self.executor.runtime.thread_count() };
        let (format, history) = (&self.format, &self.history);
        let read = |at: usize| {
            Fingerprint::read(&files[chosen[at]], format, |it| history.contains(it), commit_point)
        };
        for (idx, found) in chosen.iter().zip(in_parallel(chosen.len(), thread_count, read)) {
            let found = found.ok_or_else(|| Error::internal("reading a file failed"))??;
            let listed = &mut self.files[*idx].entry;
            (listed.content, listed.sheet) = (found.content, found.sheet);
            listed.lineage = listed.new_lineage();
        }
        if self.options.is_forced {
            for &idx in chosen {
                let change = self.follow_earlier_version(idx, &HashSet::new());
                let change = change.filter(|_| self.options.on_changed == OnChanged::Replace);
                self.statuses[idx] = change.map_or(Status::New, Status::Changed);
            }
            return Ok(());
        }
        // Each step needs the results of the one before for all files.
        let mut rest = chosen.to_vec();
        let mut moved_sources = HashSet::new();
        rest.retain(|idx| !self.match_by_path(*idx));
        rest.retain(|idx| !self.match_by_time(*idx, &mut moved_sources));
        rest.retain(|idx| !self.match_in_moved_source(*idx, &moved_sources));
        rest.retain(|idx| !self.match_filed(*idx));
        for &idx in &rest {
            self.holders.entry(self.files[idx].entry.content).or_default().push(idx);
        }
        let gone = Gone::find(self);
        for idx in rest {
            let origin = origins.get(&idx).unwrap_or(&Origin::Original);
            let change = self.follow_earlier_version(idx, &moved_sources);
            let by_origin = self.match_by_origin(idx, origin, &moved_sources, &gone);
            self.statuses[idx] = match change {
                // A file keeps its name when DELETE removes some of its rows.
                Some(change) if by_origin != Status::Recognized => Status::Changed(change),
                _ => by_origin,
            };
            if self.statuses[idx] == Status::Recognized {
                self.replacements.insert(self.files[idx].entry.address);
            }
            match self.find_original(idx, &gone) {
                Some(original) if !self.statuses[idx].is_loaded() => {
                    if original == Original::OtherRange {
                        self.statuses[idx] = Status::New;
                    }
                    self.originals.insert(idx, original);
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn has_values(&self, idx: usize) -> bool {
        !has_no_values(&self.files[idx].file, &self.format)
    }

    fn match_by_path(&mut self, idx: usize) -> bool {
        let (listed, history) = (self.files[idx].entry, &self.history);
        let namesakes = history.at_place(listed).filter(|it| it.source == listed.source);
        let is_same = |it: &&FileEntry| it.has_same_rows(&listed) && history.is_current(it);
        let found = history.at_path(listed).chain(namesakes).find(is_same).copied();
        let is_old = history.old_entries.contains(&(listed.address, listed.stamp));
        let found = found.or(is_old.then_some(FileEntry { name: 0, ..listed }));
        found.map(|it| self.identify(idx, it, Status::Recognized)).is_some()
    }

    /// A file with rows that has kept its place shows that its source was moved.
    fn match_by_time(&mut self, idx: usize, moved_sources: &mut HashSet<u32>) -> bool {
        let (file, listed) = (&self.files[idx], self.files[idx].entry);
        let is_gone = |it: &&FileEntry| !self.present.contains(&(it.lineage, it.content));
        let is_same = |it: &&FileEntry| {
            it.stamp == listed.stamp && it.has_same_rows(&listed) && is_moved(file, it)
        };
        let renamed = self.history.get(listed.content).filter(is_gone);
        let found = self.history.at_place(listed).chain(renamed).find(is_same).copied();
        let Some(recorded) = found else { return false };
        if recorded.place == listed.place
            && !moved_sources.contains(&recorded.source)
            && self.has_values(idx)
        {
            moved_sources.insert(recorded.source);
        }
        self.identify(idx, recorded, Status::Moved);
        true
    }

    fn match_in_moved_source(&mut self, idx: usize, moved_sources: &HashSet<u32>) -> bool {
        let (listed, history) = (self.files[idx].entry, &self.history);
        let is_same = |it: &&FileEntry| {
            moved_sources.contains(&it.source)
                && it.has_same_rows(&listed)
                && history.is_current(it)
        };
        let found = history.at_place(listed).find(is_same).copied();
        found.map(|it| self.identify(idx, it, Status::Moved)).is_some()
    }

    /// A move in a store keeps neither time nor inode, and nor does compression.
    fn match_filed(&mut self, idx: usize) -> bool {
        let file = &self.files[idx];
        let is_original = |it: &&FileEntry| {
            it.has_same_rows(&file.entry)
                && !self.present.contains(&(it.lineage, it.content))
                && file.is_filed_from(it)
        };
        let found = self.history.get(file.entry.content).find(is_original).copied();
        found.map(|it| self.identify(idx, it, Status::Moved)).is_some()
    }

    /// Gives a file the lineage of its earlier version, if it has one.
    fn follow_earlier_version(
        &mut self,
        idx: usize,
        moved_sources: &HashSet<u32>,
    ) -> Option<Change> {
        let (listed, history) = (self.files[idx].entry, &self.history);
        let moved = history.at_place(listed).filter(|it| moved_sources.contains(&it.source));
        let edited = history.at_path(listed).chain(moved).map(|it| (it, Change::Edited));
        let converted = (history.get(listed.place.into()))
            .filter(|it| it.source == listed.source && it.relative != listed.relative)
            .map(|it| (it, Change::Converted));
        let (&earlier, change) = edited.chain(converted).max_by_key(|(it, change)| {
            (*change == Change::Edited, it.range == listed.range, it.generation)
        })?;
        if earlier.range == listed.range || earlier.content != listed.content {
            self.files[idx].entry.lineage = earlier.lineage;
        }
        Some(change)
    }

    /// The other file that a file equals. Its own earlier versions do not count.
    fn find_original(&self, idx: usize, gone: &Gone) -> Option<Original> {
        let listed = self.files[idx].entry;
        let history = &self.history;
        let equal = || history.get(listed.content);
        let original = match self.find_listed_original(idx) {
            Some(original) => original,
            _ if history.contains(listed.content) && equal().all(|it| it.range != listed.range) => {
                return Some(Original::OtherRange);
            }
            _ if equal().any(|it| it.lineage != listed.lineage) => Original::Recorded,
            _ if self.statuses[idx] == Status::New && gone.old_stamps.contains(&listed.stamp) => {
                Original::SameStamp
            }
            _ => return None,
        };
        self.has_values(idx).then_some(original)
    }

    /// The listed file that a file equals. A skipped copy is no original, so one of some equal
    /// files is always left.
    fn find_listed_original(&self, idx: usize) -> Option<Original> {
        let file = &self.files[idx];
        let holders = self.holders.get(&file.entry.content)?;
        let is_original = |at: &usize| !matches!(self.originals.get(at), Some(Original::Copied(_)));
        let originals = || holders.iter().copied().filter(is_original);
        let earlier = originals().next().filter(|at| *at != idx);
        let is_copied = |at: &usize| {
            let other = &self.files[*at];
            // Only their extensions differ.
            let is_namesake = earlier == Some(*at)
                && other.entry.source == file.entry.source
                && other.entry.place == file.entry.place;
            // The copy has arrived first, and stands for one file.
            let is_loaded_copy = holders.len() == 2
                && self.statuses[*at].is_loaded()
                && is_named_as_copy(&other.file.name, &file.file.name);
            is_namesake || is_loaded_copy || is_named_as_copy(&file.file.name, &other.file.name)
        };
        let copied = originals().filter(|at| *at != idx).take(COMPARED_NAMES_MAX).find(is_copied);
        copied.map(Original::Copied).or(earlier.map(Original::Listed))
    }

    /// The status of a file by the files that it has replaced.
    fn match_by_origin(
        &self,
        idx: usize,
        origin: &Origin,
        moved_sources: &HashSet<u32>,
        gone: &Gone,
    ) -> Status {
        let LoadableFile { file, entry: listed, .. } = &self.files[idx];
        if gone.old_addresses.contains(&listed.address) {
            return Status::Changed(Change::Edited);
        }
        let is_loaded = |key: &u64| self.history.get(*key).any(|it| !it.has_sibling_source(listed));
        let may_replace_loaded = !gone.old_addresses.is_empty()
            || gone.directories.contains(&listed.directory)
            || moved_sources.iter().chain([&listed.source]).any(|it| gone.sources.contains(it));
        // A DELETE can leave a file that only records the columns. Only Parquet has a row count.
        let has_no_rows = || file.name.ends_with(".parquet") && !self.has_values(idx);
        match origin {
            Origin::Rewritten if may_replace_loaded && has_no_rows() => Status::Recognized,
            Origin::Files(keys) if keys.iter().all(is_loaded) => Status::Recognized,
            Origin::Files(keys) if keys.iter().any(|key| self.history.contains(*key)) => {
                Status::Changed(Change::Rewritten)
            }
            Origin::Files(_) | Origin::Rewritten if may_replace_loaded => {
                Status::Changed(Change::Rewritten)
            }
            _ => Status::New,
        }
    }

    /// The original of a file that is skipped as a duplicate.
    pub(super) fn skipped_original(&self, idx: usize) -> Option<Original> {
        let original = *self.originals.get(&idx)?;
        let is_skipped = match self.options.on_duplicate {
            OnDuplicate::Load => false,
            // Its earlier rows are out of date, whatever it now equals.
            _ if self.is_replaced(idx) => false,
            OnDuplicate::Skip => true,
            OnDuplicate::Error => matches!(original, Original::Copied(_)),
        };
        is_skipped.then_some(original)
    }

    /// The original of a file that may be a copy as well as new data.
    pub(super) fn undecided_original(&self, idx: usize) -> Option<Original> {
        let original = *self.originals.get(&idx)?;
        let is_correction = self.is_replaced(idx) && !matches!(original, Original::Copied(_));
        let is_undecided = self.options.on_duplicate == OnDuplicate::Error && !is_correction;
        (is_undecided && self.is_candidate(idx)).then_some(original)
    }

    /// Whether swath wrote a file in place of loaded ones, so that it counts as loaded.
    pub(super) fn replaces_others(&self, file: &FileEntry) -> bool {
        self.replacements.contains(&file.address)
    }

    pub(super) fn is_replaced(&self, idx: usize) -> bool {
        self.options.on_changed == OnChanged::Replace
            && matches!(self.statuses[idx], Status::Changed(_))
    }

    pub(super) fn has_replaced(&self) -> bool {
        (0..self.files.len()).any(|idx| self.is_replaced(idx))
    }

    /// Whether a file is loaded if the query selects it.
    pub(super) fn is_candidate(&self, idx: usize) -> bool {
        let is_wanted = match self.statuses[idx] {
            Status::Changed(_) => {
                matches!(self.options.on_changed, OnChanged::Reload | OnChanged::Replace)
            }
            Status::Excluded => false,
            status => !status.is_loaded(),
        };
        is_wanted && self.skipped_original(idx).is_none()
    }

    pub(super) fn candidates(&self) -> impl Iterator<Item = &LoadableFile> {
        self.files.iter().enumerate().filter(|(idx, _)| self.is_candidate(*idx)).map(|(_, it)| it)
    }

    pub(super) fn loaded_before_count(&self) -> usize {
        self.statuses.iter().filter(|it| it.is_loaded()).count()
    }

    /// Whether a file that is not loaded now gets an entry.
    pub(super) fn is_recognized(&self, idx: usize) -> bool {
        let listed = &self.files[idx].entry;
        match self.statuses[idx] {
            Status::Recognized | Status::Moved => {
                let is_same = |it: &&FileEntry| {
                    it.generation > 0
                        && (it.content, it.relative) == (listed.content, listed.relative)
                };
                self.history.get(listed.lineage).filter(is_same).count() < ENTRIES_PER_FILE_MAX
            }
            _ => {
                self.options.on_duplicate == OnDuplicate::Skip
                    && self.skipped_original(idx).is_some()
            }
        }
    }

    /// The entries of those files.
    pub(super) fn recognized_entries(&self) -> Vec<FileEntry> {
        let recognized = (0..self.files.len()).filter(|idx| self.is_recognized(*idx));
        recognized.map(|idx| self.files[idx].entry).collect()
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
        let gone = new.history.entries.iter().filter(|it| !new.holders.contains_key(&it.content));
        let (sources, directories) = gone.map(|it| (it.source, it.directory)).unzip();
        let mut old = new.history.old_entries.clone();
        for LoadableFile { entry, .. } in &new.files {
            old.remove(&(entry.address, entry.stamp));
        }
        let (old_addresses, old_stamps) = old.into_iter().unzip();
        Gone { sources, directories, old_addresses, old_stamps }
    }
}
