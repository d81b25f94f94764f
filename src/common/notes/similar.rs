//! Words the notes of a dataset: merges similar ones about many files, and limits each hint to the
//! files that have it.

use std::collections::{HashMap, HashSet};

use serde::{Deserialize, Serialize};

use super::relevance::Occurrence;
use super::{FileNote, Hint, Note, NoteKind, NoteTag, ScopedNote};
use crate::units::format_counted;

/// If up to this many files have similar notes, all are shown.
pub(super) const SHOWN_MAX: usize = 3;

/// What a note says about some rows of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum RowsNote {
    SkippedTitle,
    SkippedUnits,
    SkippedRows,
    SkippedFooter,
    KeptUnits,
    KeptTotal,
    KeptFooter,
    KeptEmpty,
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
    file_counts: &HashMap<Option<u64>, usize>,
    merges: bool,
) -> Vec<ScopedNote> {
    let (mut groups, mut positions) = (Vec::<Vec<Occurrence<'_>>>::new(), HashMap::new());
    for found in occurrences {
        let next = groups.len();
        let idx = Topic::new(&found).map_or(next, |it| *positions.entry(it).or_insert(next));
        groups.resize_with(next.max(idx + 1), Vec::new);
        groups[idx].push(found);
    }
    let mut notes = Vec::new();
    for mut group in groups {
        let file_count = file_counts.get(&group[0].subject.dataset).copied();
        let names: HashSet<&str> = group.iter().map(Occurrence::name).collect();
        let hints = HintScope::new(&group, file_count);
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

/// Which files the hints of similar notes apply to.
struct HintScope<'a> {
    file_count: Option<usize>,
    /// For the options of each hint, the files that have it.
    holders: HashMap<&'a str, HashSet<&'a str>>,
}

impl<'a> HintScope<'a> {
    fn new(group: &[Occurrence<'a>], file_count: Option<usize>) -> Self {
        let mut holders = HashMap::<_, HashSet<_>>::new();
        for found in group {
            let note: &'a FileNote = found.note;
            for hint in &note.hints {
                holders.entry(hint.options.as_str()).or_default().extend(found.file());
            }
        }
        HintScope { file_count, holders }
    }

    /// The first of some notes, which counts the others.
    fn describe(&self, notes: &[Occurrence<'_>]) -> ScopedNote {
        let first = &notes[0];
        let has_other_files = self.file_count.is_some_and(|count| count > 1);
        let mut message =
            first.note.format_with(first.name(), has_other_files, |it| self.format_hint(it, first));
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

    /// Words a hint of a note.
    fn format_hint(&self, hint: &Hint, found: &Occurrence<'_>) -> String {
        let holder_count = self.holders.get(hint.options.as_str()).map_or(0, HashSet::len);
        let suits_all = self.file_count.is_some_and(|count| holder_count >= count);
        match found.file() {
            Some(file) if !suits_all => hint.format_separate_read(file),
            _ => hint.format_for_all(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::Notes;
    use super::*;

    /// The messages for a dataset of `count` files, of which the first `noted_count` have a note.
    fn list(count: usize, noted_count: usize) -> Vec<String> {
        let notes = Notes::default().for_dataset(1);
        notes.describe_files(count);
        for idx in 0..noted_count {
            let message = format!("{idx}.csv: line {idx} ('{}') is odd", "x".repeat(idx % 9));
            let note = FileNote::new(NoteKind::Dialect, message).with_options("fix", "skip => 1");
            notes.for_file(&format!("{idx}.csv")).add_file_note(&note);
        }
        notes.list().into_iter().map(|note| note.message).collect()
    }

    #[test]
    fn a_hint_names_its_files_unless_it_suits_all() {
        for (count, noted_count, expected) in [
            (1, 1, "fix: skip => 1"),
            (9, 9, "fix: skip => 1 (and 8 similar"),
            (2, 1, "separately: FROM read_csv('0.csv', skip => 1)"),
        ] {
            let messages = list(count, noted_count);
            assert!(matches!(&messages[..], [only] if only.contains(expected)), "{messages:?}");
        }
    }
}
