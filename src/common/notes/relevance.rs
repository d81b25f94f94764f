//! Relevance of notes: what each note is about, and what the statement uses of each dataset.
//!
//! Invariant: a note is hidden only when the statement is known not to use its subject. As long as
//! nothing is known of a dataset, all of its notes are shown.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use super::{Note, NoteTag};

/// What a note is about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Subject {
    pub(super) dataset: Option<u64>,
    pub(super) file: Option<Arc<str>>,
    /// Names in lower case; empty if the note is about whole rows or files.
    pub(super) columns: Vec<String>,
}

/// A note with what it is about.
#[derive(Debug, Clone)]
pub struct ScopedNote {
    pub note: Note,
    pub tags: Vec<NoteTag>,
    /// The file, if the note is about exactly one.
    pub file: Option<Arc<str>>,
    /// Names in lower case; empty if the note is about whole rows or files.
    pub columns: Vec<String>,
    /// The datasets for which it arose; `None` stands for one that is not known.
    pub(super) datasets: BTreeSet<Option<u64>>,
}

#[derive(Debug, Clone)]
struct Entry {
    note: Note,
    tags: Vec<NoteTag>,
    /// The same message can arise for several files or datasets. There is at least one.
    subjects: Vec<Subject>,
}

/// Distinct notes in the order in which they arose.
#[derive(Debug, Clone, Default)]
pub(super) struct NoteList {
    entries: Vec<Entry>,
    positions: HashMap<String, Vec<usize>>,
    used_columns: HashMap<u64, HashSet<String>>,
    used_files: HashMap<u64, HashSet<String>>,
}

impl NoteList {
    pub(super) fn add(&mut self, note: Note, tag: Option<NoteTag>, subject: Subject) {
        let same_message = self.positions.entry(note.message.clone()).or_default();
        let known = same_message.iter().copied().find(|idx| self.entries[*idx].note == note);
        let idx = known.unwrap_or_else(|| {
            same_message.push(self.entries.len());
            self.entries.push(Entry { note, tags: Vec::new(), subjects: Vec::new() });
            self.entries.len() - 1
        });
        let entry = &mut self.entries[idx];
        if let Some(tag) = tag.filter(|tag| !entry.tags.contains(tag)) {
            entry.tags.push(tag);
        }
        if entry.subjects.last() != Some(&subject) {
            entry.subjects.push(subject);
        }
    }

    pub(super) fn absorb(&mut self, other: NoteList) {
        for Entry { note, tags, subjects } in other.entries {
            for subject in subjects {
                for tag in tags.iter().cloned().map(Some).chain([None]) {
                    self.add(note.clone(), tag, subject.clone());
                }
            }
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        !self.has_subject(|subject| self.is_used(subject))
    }

    pub(super) fn has_subject(&self, matches: impl Fn(&Subject) -> bool) -> bool {
        self.entries.iter().flat_map(|entry| &entry.subjects).any(matches)
    }

    pub(super) fn use_columns<'a>(
        &mut self,
        dataset: u64,
        names: impl IntoIterator<Item = &'a str>,
    ) {
        let names = names.into_iter().map(str::to_lowercase);
        self.used_columns.entry(dataset).or_default().extend(names);
    }

    pub(super) fn use_files<'a>(&mut self, dataset: u64, names: impl IntoIterator<Item = &'a str>) {
        // A dataset can have very many files, and usually no note is about one of them.
        if self.has_subject(|subject| subject.dataset == Some(dataset) && subject.file.is_some()) {
            let names = names.into_iter().map(str::to_string);
            self.used_files.entry(dataset).or_default().extend(names);
        }
    }

    /// The notes about something that the statement may use.
    pub(super) fn relevant(&self) -> Vec<ScopedNote> {
        let scoped = |entry: &Entry| {
            let mut used = entry.subjects.iter().filter(|subject| self.is_used(subject));
            let datasets = used.clone().map(|subject| subject.dataset).collect();
            let first = used.next()?;
            let file = first.file.clone().filter(|_| used.all(|other| other.file == first.file));
            let (note, tags) = (entry.note.clone(), entry.tags.clone());
            Some(ScopedNote { note, tags, file, columns: first.columns.clone(), datasets })
        };
        self.entries.iter().filter_map(scoped).collect()
    }

    fn is_used(&self, subject: &Subject) -> bool {
        let Some(dataset) = subject.dataset else { return true };
        let uses_column = self.used_columns.get(&dataset).is_none_or(|used| {
            subject.columns.is_empty() || subject.columns.iter().any(|name| used.contains(name))
        });
        let uses_file = (self.used_files.get(&dataset).zip(subject.file.as_deref()))
            .is_none_or(|(used, file)| used.contains(file));
        uses_column && uses_file
    }
}
