//! Copies: the rows of a file count once, however often a location has them.
//!
//! ```text
//! equal content, and a name that shows a copy     the copy is skipped
//! equal content in a series, or in a single row   data
//! any other equal content, or a conversion        a doubt
//! ```
//!
//! A scan decides among the files that its filters keep, so one that selects only a copy reads it.
//! A file that the user names is read.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use swath_common::notes::{Doubt, Doubted, FileNote, NoteKind};
use swath_common::units::{format_counted, quote_literal};
use swath_formats::source_file::SourceFile;

use super::conversions::find_conversion;
pub use super::copy_names::is_named_as_copy;
use super::copy_names::{base_name, count_aliases};
use super::equal_files::compare_files;
use super::series::{Kinship, find_kinship};
use crate::inspect::file_notes::read_function;
use crate::inspect::file_rows::read_first_rows;
use crate::partitions::hive_partitions::keys_in;
use crate::{Dataset, DatasetFile};

/// The files of a dataset that have equal content.
#[derive(Debug, Clone, Default)]
pub struct Repetitions {
    /// The names of equal files of one partition, each original before its copies.
    groups: Vec<Vec<String>>,
    /// The names that the user wrote.
    named: HashSet<String>,
}

impl Repetitions {
    /// `groups` has positions in `files`.
    pub(crate) fn new(
        files: &[Arc<SourceFile>],
        groups: &[Vec<usize>],
        named: HashSet<String>,
    ) -> Self {
        let to_names = |group: &Vec<usize>| {
            let mut names = Vec::from_iter(group.iter().map(|idx| files[*idx].name.clone()));
            names.sort_by_cached_key(|name| (count_aliases(name), name.len()));
            names
        };
        Repetitions { groups: groups.iter().map(to_names).collect(), named }
    }

    pub(super) fn is_named(&self, name: &str) -> bool {
        self.named.contains(name)
    }

    /// The copies among the files that are read, each with an original that is read too.
    fn find_copies(&self, is_read: impl Fn(&str) -> bool) -> BTreeMap<&str, &str> {
        let mut copies = BTreeMap::new();
        for group in &self.groups {
            let mut names = Vec::from_iter(group.iter().map(String::as_str));
            names.retain(|&name| is_read(name) && !copies.contains_key(name));
            let mut originals = HashMap::new();
            for &name in &names {
                let namesake = *originals.entry(base_name(name)).or_insert(name);
                let original =
                    [namesake, names[0]].into_iter().find(|it| is_named_as_copy(name, it));
                if let Some(original) = original
                    && !self.is_named(name)
                {
                    copies.insert(name, original);
                }
            }
        }
        copies
    }

    /// The files that are read and equal an earlier one outside their series, each after that one.
    fn find_pairs(&self, is_read: impl Fn(&str) -> bool) -> Vec<(&str, &str, Kinship)> {
        let mut pairs = Vec::new();
        for group in &self.groups {
            let mut names = group.iter().map(String::as_str).filter(|&name| is_read(name));
            let Some(first) = names.next() else { continue };
            let others = names.filter(|name| !self.is_named(name));
            pairs.extend(others.map(|name| (first, name, find_kinship(first, name))));
        }
        pairs.retain(|(_, _, kinship)| *kinship != Kinship::Series);
        pairs
    }
}

impl Dataset {
    /// A file that scans skip as a copy, and its original.
    pub fn find_copy(&self) -> Option<(&str, &str)> {
        self.repetitions.find_copies(|_| true).pop_first()
    }

    /// Removes the copies of other files from `files`, which are in path order.
    pub(crate) fn skip_copies(&self, files: &mut Vec<&DatasetFile>) {
        let copies = self.repetitions.find_copies(|name| find_file(files, name).is_some());
        let Some((copy, original)) = copies.first_key_value() else { return };
        let more = match copies.len() as u64 - 1 {
            0 => String::new(),
            count => format!(", and {}", format_counted(count, "other such file")),
        };
        let message =
            format!("skipped {copy}, a copy of {original}{more} (to read such a file, name it)");
        self.notes.add(NoteKind::Duplicate, message);
        files.retain(|file| !copies.contains_key(file.source.name.as_str()));
    }

    /// Records a doubt if two of `files`, which are in path order, have the same rows.
    pub(crate) fn report_doubled_rows(&self, files: &[&DatasetFile]) {
        if let Some(note) = find_conversion(self, files).or_else(|| self.find_equal_pair(files)) {
            self.notes.add_file_note(&note);
        }
    }

    fn find_equal_pair(&self, files: &[&DatasetFile]) -> Option<FileNote> {
        let mut row_counts = HashMap::new();
        let pairs = self.repetitions.find_pairs(|name| find_file(files, name).is_some());
        let (first, second, _) = pairs.into_iter().find(|&(first, _, kinship)| {
            let count = || find_file(files, first).and_then(count_first_rows).unwrap_or(0);
            // One row can be equal by chance.
            let count_min = if kinship == Kinship::Derived { 1 } else { 2 };
            *row_counts.entry(first).or_insert_with(count) >= count_min
        })?;
        let function = read_function(find_file(files, second)?.layout.as_deref().ok());
        let quoted = quote_literal(second);
        let doubt = Doubt::new(Doubted::Contents)
            .with_advice(format!("to count their rows once: WHERE filename <> {quoted}"))
            .with_advice(format!(
                "to read both, add the file to the locations: {function}([..., {quoted}])"
            ));
        let message = format!("{first} and {second} have the same content");
        Some(FileNote::doubting(NoteKind::Duplicate, doubt, message))
    }
}

/// The names of the files that count once only while each of them stays as it is.
pub fn find_repeated_files(files: &[Arc<SourceFile>], thread_count: usize) -> HashSet<String> {
    let mut numbers = HashMap::new();
    let number_partition = |file: &Arc<SourceFile>| {
        let next = numbers.len();
        Some(*numbers.entry(keys_in(&file.name)).or_insert(next))
    };
    let partitions = Vec::from_iter(files.iter().map(number_partition));
    let groups = compare_files(files, &partitions, None, thread_count).groups;
    let repetitions = Repetitions::new(files, &groups, HashSet::new());
    let mut pairs = Vec::from_iter(repetitions.find_copies(|_| true));
    for (one, other, kinship) in repetitions.find_pairs(|_| true) {
        if kinship == Kinship::Derived {
            pairs.push((one, other));
        }
    }
    pairs.into_iter().flat_map(|(one, other)| [one.to_string(), other.to_string()]).collect()
}

fn find_file<'a>(files: &[&'a DatasetFile], name: &str) -> Option<&'a DatasetFile> {
    let idx = files.binary_search_by(|file| file.source.name.as_str().cmp(name)).ok()?;
    Some(files[idx])
}

/// The number of rows of a small file, or of the first batch of a large one.
fn count_first_rows(file: &DatasetFile) -> Option<u64> {
    let layout = file.layout.as_ref().ok()?;
    match layout.parquet() {
        Some(parquet) => parquet.row_count(&file.source).ok(),
        None => Some(read_first_rows(&file.source, layout, &[]).ok()??.num_rows() as u64),
    }
}
