//! Finds the `key=value` directories of a source that may have been written again: a loaded file is
//! gone from them, so a new one may repeat its rows.
//!
//! Each new entry notes how many files were gone at its load. So a partition counts again only when
//! it loses another file.

use std::collections::{HashMap, HashSet};

use swath_common::parallel::in_parallel;
use swath_dataset::REQUESTS_MAX;
use swath_dataset::listing::{LoadableFile, list_partition_addresses};
use swath_storage::load_record::FileEntry;

use super::new_files::NewFiles;

/// Entries before version 4 know their directory by 16 bits. If more directories than this have lost
/// files, as in an inbox, a new one would too often be taken for one of them.
const OLD_DIRECTORIES_MAX: usize = 256;

/// For each such partition, its [`FileEntry::gone_count`].
pub(super) struct RewrittenPartitions {
    gone_counts: HashMap<u32, u8>,
    /// Those that have lost a file since their last load.
    unsettled: HashSet<u32>,
}

impl RewrittenPartitions {
    /// It blocks. `locations` are those of the source.
    pub(super) fn find(new: &NewFiles, locations: &[String]) -> Self {
        let mut with_new_files: HashMap<u32, &LoadableFile> = HashMap::new();
        for (idx, file) in new.files.iter().enumerate().filter(|(_, it)| it.entry.partition != 0) {
            if new.is_candidate(idx) || new.replaces_others(&file.entry) {
                with_new_files.entry(file.entry.partition).or_insert(file);
            }
        }
        let mut gone = find_gone(new, &with_new_files);
        // A pattern or the name of one file lists only a part of a directory.
        let is_whole = |location: &String| !location.contains(['*', '?', '[', '{']);
        let is_file =
            |location: &String| new.files.iter().any(|it| it.file.outermost().name == *location);
        if !gone.is_empty() && !locations.iter().all(|it| is_whole(it) && !is_file(it)) {
            let partitions = Vec::from_iter(gone.iter_mut());
            let list = |at: usize| {
                list_partition_addresses(with_new_files[partitions[at].0], &new.executor.storage)
            };
            let listed = Vec::from_iter(in_parallel(partitions.len(), REQUESTS_MAX, list));
            for ((_, entries), addresses) in partitions.into_iter().zip(listed) {
                let addresses = addresses.unwrap_or_default();
                entries.retain(|entry| !addresses.contains(&entry.address));
            }
        }
        let gone_counts = gone.iter().filter(|(_, entries)| !entries.is_empty());
        let gone_counts: HashMap<u32, u8> =
            gone_counts.map(|(partition, entries)| (*partition, wrap(entries.len()))).collect();
        let mut settled: HashMap<u32, (u32, u8)> = HashMap::new();
        for entry in new.history.entries.iter().filter(|it| it.gone_count != 0) {
            let last = settled.entry(entry.partition).or_default();
            *last = (*last).max((entry.generation, entry.gone_count));
        }
        let is_unsettled = |partition: &u32| {
            settled.get(partition).is_none_or(|(_, count)| *count != gone_counts[partition])
        };
        let mut unsettled: HashSet<u32> =
            gone_counts.keys().copied().filter(is_unsettled).collect();
        // A compaction explains why files are gone.
        for file in new.files.iter().filter(|it| new.replaces_others(&it.entry)) {
            unsettled.remove(&file.entry.partition);
        }
        RewrittenPartitions { gone_counts, unsettled }
    }

    pub(super) fn contains(&self, file: &FileEntry) -> bool {
        self.unsettled.contains(&file.partition)
    }

    /// The entry of a file that takes the place of those that are gone.
    pub(super) fn settle(&self, entry: FileEntry) -> FileEntry {
        let gone_count = self.gone_counts.get(&entry.partition).copied().unwrap_or(0);
        FileEntry { gone_count, ..entry }
    }
}

/// For some partitions, the last entry of each loaded file that is not listed.
fn find_gone(
    new: &NewFiles,
    partitions: &HashMap<u32, &LoadableFile>,
) -> HashMap<u32, Vec<FileEntry>> {
    if partitions.is_empty() {
        return HashMap::new();
    }
    let listed: HashSet<u64> =
        new.files.iter().flat_map(|it| [it.entry.lineage, it.entry.address]).collect();
    let mut last_entries: HashMap<u64, FileEntry> = HashMap::new();
    for entry in new.history.entries.iter().filter(|it| !listed.contains(&it.lineage)) {
        let last = last_entries.entry(entry.lineage).or_insert(*entry);
        if entry.generation > last.generation {
            *last = *entry;
        }
    }
    let mut gone: HashMap<u32, Vec<FileEntry>> = HashMap::new();
    let mut old_directories: HashMap<(u32, u16), Vec<FileEntry>> = HashMap::new();
    for entry in last_entries.into_values().filter(|it| !listed.contains(&it.address)) {
        if entry.partition == 0 {
            old_directories.entry((entry.source, entry.directory)).or_default().push(entry);
        } else if partitions.contains_key(&entry.partition) {
            gone.entry(entry.partition).or_default().push(entry);
        }
    }
    if old_directories.len() <= OLD_DIRECTORIES_MAX {
        for (partition, LoadableFile { entry, .. }) in partitions {
            if let Some(entries) = old_directories.remove(&(entry.source, entry.directory)) {
                gone.entry(*partition).or_default().extend(entries);
            }
        }
    }
    gone
}

/// A count above zero, as a number from 1 to 255.
fn wrap(count: usize) -> u8 {
    ((count - 1) % usize::from(u8::MAX) + 1) as u8
}
