//! Tallies: notes that count an event which can occur in every row.
//!
//! Invariant: an event that names its file is counted for the first few files by name, and once for
//! all others. So its memory does not grow with the files, nor its note depend on their order.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::similar::SHOWN_MAX;
use super::{InputOrder, Note, NoteKind, Notes, ScopedNote};
use crate::units::format_counted;

/// The name under which all other files are counted. It sorts after every path.
const OTHER_FILES: &str = "\u{10ffff}/";

#[derive(Debug, Clone)]
pub(super) struct Tally {
    pub(super) count: u64,
    pub(super) first: String,
    /// Where `first` lies in the input, if that is known.
    pub(super) order: Option<InputOrder>,
    /// The file in which it was first seen, if that is known.
    file: Option<Arc<str>>,
    /// See [`ScopedNote::datasets`].
    pub(super) datasets: BTreeSet<Option<u64>>,
}

/// For each event, its tallies by the name of the file, which is empty if the subject has none.
#[derive(Debug, Clone, Default)]
pub(super) struct Tallies(BTreeMap<(NoteKind, String), BTreeMap<String, Tally>>);

impl Tallies {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// `name` is that of the file, or empty.
    pub(super) fn add(
        &mut self,
        handle: &Notes,
        kind: NoteKind,
        (mut name, event): (&str, &str),
        count: u64,
        order: Option<InputOrder>,
        first: impl FnOnce() -> String,
    ) {
        let files = self.0.entry((kind, event.to_string())).or_default();
        // `check` has notes of its own, and lists every file.
        let keeps_all = handle.dataset.is_none() && handle.file.is_some();
        if !keeps_all && !files.contains_key(name) && !make_room(files, name) {
            name = OTHER_FILES;
        }
        let file = handle.file.clone();
        let Some(tally) = files.get_mut(name) else {
            let datasets = BTreeSet::from([handle.dataset]);
            files.insert(name.to_string(), Tally { count, first: first(), order, file, datasets });
            return;
        };
        tally.count += count;
        tally.datasets.insert(handle.dataset);
        if order.is_some() && order < tally.order {
            (tally.first, tally.order, tally.file) = (first(), order, file);
        }
    }

    /// Each tally, with the name of its file and its event.
    pub(super) fn into_entries(self) -> impl Iterator<Item = (NoteKind, String, String, Tally)> {
        self.0.into_iter().flat_map(|((kind, event), files)| {
            files.into_iter().map(move |(name, tally)| (kind, name, event.clone(), tally))
        })
    }

    pub(super) fn list(&self) -> Vec<ScopedNote> {
        let mut notes = Vec::new();
        for ((kind, event), files) in &self.0 {
            let shown_len = if files.contains_key(OTHER_FILES) { files.len() } else { 1 };
            for merged in Vec::from_iter(files).chunks(shown_len) {
                let (name, Tally { count, first, file, .. }) = merged[0];
                let (subject, times) = (join(name, event), format_counted(*count, "time"));
                let mut message = format!("{subject} ({times}, first at {first})");
                if merged.len() > 1 {
                    let count = merged[1..].iter().map(|(_, tally)| tally.count).sum::<u64>();
                    let times = format_counted(count, "time");
                    message += &format!(" (and {times} in other files, which `check` lists)");
                }
                let datasets = merged.iter().flat_map(|(_, it)| it.datasets.iter().copied());
                notes.push(ScopedNote {
                    note: Note { kind: *kind, message },
                    tags: Vec::new(),
                    file: file.clone(),
                    columns: Vec::new(),
                    datasets: datasets.collect(),
                });
            }
        }
        notes.sort_by(|one, other| one.note.cmp(&other.note));
        notes
    }
}

fn join(name: &str, event: &str) -> String {
    if name.is_empty() { event.to_string() } else { format!("{name}: {event}") }
}

/// Returns whether a new file is among the first. The one that it displaces joins the others.
fn make_room(files: &mut BTreeMap<String, Tally>, name: &str) -> bool {
    let last = match files.keys().nth(SHOWN_MAX - 1).map(String::as_str) {
        None | Some(OTHER_FILES) => return true,
        Some(last) if last < name => return false,
        Some(last) => last.to_string(),
    };
    if let Some(mut displaced) = files.remove(&last) {
        if let Some(others) = files.remove(OTHER_FILES) {
            displaced.count += others.count;
            displaced.datasets.extend(others.datasets);
        }
        files.insert(OTHER_FILES.to_string(), displaced);
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_events_of_many_files_are_one_note_in_any_order_and_process() {
        for step in [1, 37, 99] {
            let (part, notes) = (Notes::default(), Notes::default());
            for idx in 1..=200 {
                let file = format!("{:02}.csv", idx * step % 100);
                let target = if idx % 3 == 0 { &part } else { &notes };
                target.tally_in_file(NoteKind::Padded, &file, "padded", 1, || "line 2".into());
            }
            assert_eq!(part.records().len(), SHOWN_MAX + 1);
            part.records().into_iter().for_each(|(record, count)| notes.take_over(record, count));
            let expected = "00.csv: padded (2 times, first at line 2) (and 198 times in other \
                            files, which `check` lists)";
            assert_eq!(Vec::from_iter(notes.list().iter().map(Note::to_string)), [expected]);
        }
    }
}
