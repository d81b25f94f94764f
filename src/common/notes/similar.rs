//! Words the notes of a dataset: merges similar ones about many files, drops those that chance
//! explains among so many files, and limits each hint to the files that have it.

use std::collections::{HashMap, HashSet};

use serde::{Deserialize, Serialize};

use super::file_note::format_filters;
use super::relevance::Occurrence;
use super::tally::Tallies;
use super::{FileNote, Hint, Note, NoteKind, NoteTag, ScopedNote, totals};
use crate::units::format_counted;

/// If up to this many files have similar notes, all are shown.
pub(super) const SHOWN_MAX: usize = 3;
/// A filter names at most this many files.
pub(super) const FILTERED_FILES_MAX: usize = 10;
/// A finding must be this many times as frequent as chance would make it.
const CHANCE_FACTOR_MIN: f64 = 100.0;

/// What a note says about some rows of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum RowsNote {
    SkippedTitle,
    SkippedUnits,
    SkippedTotal,
    SkippedRows,
    SkippedFooter,
    KeptUnits,
    KeptTotal,
    KeptFooter,
    KeptEmpty,
}

/// What hints need to know of a dataset.
#[derive(Debug, Clone, Copy)]
pub struct DatasetFiles {
    pub count: usize,
    /// Whether a stored column hides the column `filename`.
    pub hides_filename: bool,
}

/// What similar notes have in common.
#[derive(PartialEq, Eq, Hash)]
struct Topic<'a> {
    dataset: Option<u64>,
    kind: NoteKind,
    tag: Option<&'a NoteTag>,
    columns: &'a [String],
    origin: Option<u64>,
}

impl<'a> Topic<'a> {
    fn new(found: &Occurrence<'a>) -> Option<Self> {
        let FileNote { kind, origin, tag, columns, .. } = found.note;
        let is_about_file = !found.name().is_empty() && NoteKind::WARNINGS.contains(kind);
        is_about_file.then(|| Topic {
            dataset: found.subject.dataset,
            kind: *kind,
            tag: tag.as_ref(),
            columns,
            origin: match tag {
                Some(NoteTag::Rows(_)) => None,
                _ => Some(*origin),
            },
        })
    }
}

/// The finished notes, in the order in which they arose. With `merges`, the first of many similar
/// notes represents the others.
pub(super) fn finish(
    occurrences: Vec<Occurrence<'_>>,
    datasets: &HashMap<Option<u64>, DatasetFiles>,
    merges: bool,
    tallies: &mut Tallies,
) -> Vec<ScopedNote> {
    let (mut groups, mut positions) = (Vec::<Vec<Occurrence<'_>>>::new(), HashMap::new());
    for found in occurrences {
        let next = groups.len();
        let idx = Topic::new(&found).map_or(next, |it| *positions.entry(it).or_insert(next));
        groups.resize_with(next.max(idx + 1), Vec::new);
        groups[idx].push(found);
    }
    for group in &mut groups {
        let files = datasets.get(&group[0].subject.dataset);
        drop_coincidences(group, files.map_or(1, |it| it.count));
    }
    let mut notes = if merges { totals::merge(&mut groups, datasets, tallies) } else { Vec::new() };
    for mut group in groups.into_iter().filter(|group| !group.is_empty()) {
        let files = datasets.get(&group[0].subject.dataset).copied();
        let names: HashSet<&str> = group.iter().map(Occurrence::name).collect();
        let hints = HintScope::new(&group, files);
        if merges && names.len() > SHOWN_MAX {
            let order = group[0].subject.order;
            // Scans report their files in any order.
            group.sort_by_key(Occurrence::name);
            notes.push((order, hints.describe(&group)));
        } else {
            notes.extend(group.chunks(1).map(|one| (one[0].subject.order, hints.describe(one))));
        }
    }
    notes.sort_by_key(|(order, _)| *order);
    notes.into_iter().map(|(_, note)| note).collect()
}

/// Among many files, some have a row that equals the sum of others by chance.
fn drop_coincidences(group: &mut Vec<Occurrence<'_>>, file_count: usize) {
    if file_count <= group.len() {
        return;
    }
    let share = group.len() as f64 / file_count as f64;
    let is_significant = |bits: u8| share * f64::from(bits).exp2() >= CHANCE_FACTOR_MIN;
    group.retain(|found| found.note.chance_bits.is_none_or(is_significant));
}

/// Which files the hints of similar notes apply to.
struct HintScope<'a> {
    files: Option<DatasetFiles>,
    /// For each option or filter, the files that have it.
    holders: HashMap<Option<&'a str>, HashSet<&'a str>>,
}

fn remedy(hint: &Hint) -> Option<&str> {
    hint.options.as_deref().or(hint.filter.as_deref())
}

impl<'a> HintScope<'a> {
    fn new(group: &[Occurrence<'a>], files: Option<DatasetFiles>) -> Self {
        let mut holders = HashMap::<_, HashSet<_>>::new();
        for found in group {
            let note: &'a FileNote = found.note;
            for hint in &note.hints {
                holders.entry(remedy(hint)).or_default().extend(found.file());
            }
        }
        HintScope { files, holders }
    }

    /// The first of some notes, which counts the others.
    fn describe(&self, notes: &[Occurrence<'_>]) -> ScopedNote {
        let first = &notes[0];
        let mut message = first.note.format_with(first.name(), |it| self.format_hint(it, notes));
        if notes.len() > 1 {
            let others = format_counted(notes.len() as u64 - 1, "similar note");
            message += &format!(" (and {others} for other files, which `check` lists)");
        }
        ScopedNote {
            note: Note { kind: first.note.kind, message },
            tags: first.tags.to_vec(),
            file: first.subject.file.clone().filter(|_| first.is_about_one_file),
            columns: first.note.columns.clone(),
            datasets: notes.iter().flat_map(|it| it.datasets.iter().copied()).collect(),
        }
    }

    /// Words a hint of the first of some notes.
    fn format_hint(&self, hint: &Hint, notes: &[Occurrence<'_>]) -> String {
        let count = self.holders.get(&remedy(hint)).map_or(0, HashSet::len);
        let suits_all = self.files.is_some_and(|files| count >= files.count);
        let Some(file) = notes[0].file().filter(|_| !suits_all) else {
            return hint.format_for_all();
        };
        if hint.filter.is_none() || self.files.is_some_and(|files| files.hides_filename) {
            return hint.format_separate_read(file);
        }
        let filters = notes.iter().map(|found| {
            found.file().zip(found.note.hints.iter().find_map(|it| it.filter.as_deref()))
        });
        // A filter for some of the files would leave a result that is still wrong.
        match filters.collect::<Option<Vec<_>>>().filter(|all| all.len() <= FILTERED_FILES_MAX) {
            Some(filters) => format!("{}: WHERE {}", hint.purpose, format_filters(&filters)),
            None => hint.format_separate_read(file),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::Notes;
    use super::*;

    /// The messages for a dataset of `count` files, of which the first `noted_count` have a note.
    fn list(count: usize, noted_count: usize, adapt: fn(FileNote) -> FileNote) -> Vec<String> {
        let notes = Notes::default().for_dataset(1);
        notes.describe_files(DatasetFiles { count, hides_filename: false });
        for idx in 0..noted_count {
            let message = format!("{idx}.csv: line {idx} ('{}') is odd", "x".repeat(idx % 9));
            let note = adapt(FileNote::new(NoteKind::Dialect, message));
            notes.for_file(&format!("{idx}.csv")).add_file_note(&note);
        }
        notes.list().into_iter().map(|note| note.message).collect()
    }

    #[test]
    fn a_hint_names_its_files_unless_it_suits_all() {
        let options: fn(FileNote) -> FileNote = |note| note.with_options("fix", "skip => 1");
        let filter: fn(FileNote) -> FileNote = |note| note.with_filter("fix", "n > 0");
        for (count, noted_count, adapt, expected) in [
            (1, 1, options, "fix: skip => 1"),
            (9, 9, options, "fix: skip => 1 (and 8 similar"),
            (2, 1, options, "separately: FROM read_csv('0.csv', skip => 1)"),
            (1, 1, filter, "fix: WHERE n > 0"),
            (2, 1, filter, "fix: WHERE (filename <> '0.csv' OR n > 0)"),
            (9, 4, filter, "(filename NOT IN ('0.csv', '1.csv', '2.csv', '3.csv') OR n > 0)"),
            (99, 50, filter, "separately: FROM '0.csv' WHERE n > 0 (and 49 similar"),
        ] {
            let messages = list(count, noted_count, adapt);
            assert!(matches!(&messages[..], [only] if only.contains(expected)), "{messages:?}");
        }
    }

    #[test]
    fn a_coincidence_is_reported_only_if_chance_does_not_explain_it() {
        for (count, noted_count, expected) in [(1, 1, 1), (5, 2, 2), (500, 2, 0), (500, 400, 1)] {
            let messages = list(count, noted_count, |it| FileNote { chance_bits: Some(10), ..it });
            assert_eq!(messages.len(), expected, "{noted_count} of {count}");
        }
    }
}
