//! Relevance of notes: what each note is about, and what the statement uses of each dataset.
//!
//! Invariant: a note is hidden only when the statement is known not to use its subject. As long as
//! nothing is known of a dataset, all of its notes are shown.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use super::{FileNote, FoundDoubt, Note, NoteKind, NoteTag, similar};

/// What a note is about.
#[derive(Debug, Clone)]
pub(super) struct Subject {
    pub(super) dataset: Option<u64>,
    pub(super) file: Option<Arc<str>>,
    /// The name that the message starts with: that of a file, or of a sheet in it.
    name: Option<Arc<str>>,
    /// The number of notes that arose before this one.
    pub(super) order: usize,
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

/// A distinct message, before it is worded.
pub(super) struct Occurrence<'a> {
    pub(super) note: &'a FileNote,
    /// The first subject for which it arose.
    pub(super) subject: &'a Subject,
    pub(super) tags: Vec<NoteTag>,
    pub(super) datasets: Vec<Option<u64>>,
    pub(super) is_about_one_file: bool,
}

impl<'a> Occurrence<'a> {
    pub(super) fn file(&self) -> Option<&'a str> {
        self.subject.file.as_deref()
    }

    /// Empty if the note is not about a file.
    pub(super) fn name(&self) -> &'a str {
        self.subject.name.as_deref().or(self.file()).unwrap_or_default()
    }
}

/// The notes of a statement. One that many files have is held once.
#[derive(Debug, Clone, Default)]
pub(super) struct NoteList {
    entries: HashMap<FileNote, Vec<Subject>>,
    added_count: usize,
    /// The doubts among them, in the order in which they arose.
    doubts: Vec<FoundDoubt>,
    pub(super) file_counts: HashMap<Option<u64>, usize>,
    used_columns: HashMap<u64, HashSet<String>>,
    used_files: HashMap<u64, HashSet<Box<str>>>,
}

impl NoteList {
    pub(super) fn add(&mut self, mut note: FileNote, dataset: Option<u64>, file: Option<Arc<str>>) {
        if let Some(file) = &file {
            note.detach(file);
        }
        let mut name = note.name.take().map(Arc::from);
        if note.is_detached && name.is_none() {
            name.clone_from(&file);
        }
        if let Some(doubt) = &note.doubt {
            self.doubts.push(FoundDoubt {
                doubt: doubt.clone(),
                message: note.message.clone(),
                columns: note.columns.clone(),
                dataset,
                file: file.clone(),
                name: name.clone(),
            });
        }
        self.insert(note, Subject { dataset, file, name, order: self.added_count });
        self.added_count += 1;
    }

    fn insert(&mut self, note: FileNote, new: Subject) {
        let subjects = self.entries.entry(note).or_insert_with(|| Vec::with_capacity(1));
        let is_same =
            |it: &Subject| it.dataset == new.dataset && it.file == new.file && it.name == new.name;
        if !subjects.last().is_some_and(is_same) {
            subjects.push(new);
        }
    }

    /// Adds other notes. Those that name no dataset are about this one.
    pub(super) fn absorb(&mut self, other: NoteList, dataset: Option<u64>) {
        for (note, subjects) in other.entries {
            for subject in subjects {
                let dataset = subject.dataset.or(dataset);
                let order = self.added_count + subject.order;
                self.insert(note.clone(), Subject { dataset, order, ..subject });
            }
        }
        for found in other.doubts {
            self.doubts.push(FoundDoubt { dataset: found.dataset.or(dataset), ..found });
        }
        self.added_count += other.added_count;
        self.file_counts.extend(other.file_counts);
    }

    /// The doubts about files that the statement reads, without the first `count` of all doubts.
    /// Also returns the number of all doubts.
    pub(super) fn doubts_after(&self, count: usize) -> (Vec<FoundDoubt>, usize) {
        let later = self.doubts.iter().skip(count);
        let used = later.filter(|found| self.uses_file(found.dataset, found.file.as_deref()));
        (used.cloned().collect(), self.doubts.len())
    }

    pub(super) fn is_empty(&self) -> bool {
        !self.iter().any(|(note, subject)| self.is_used(note, subject))
    }

    pub(super) fn withdraw(&mut self, kind: NoteKind, dataset: Option<u64>, column: &str) {
        let column = column.to_lowercase();
        self.entries.retain(|note, subjects| {
            if note.kind == kind && note.columns.iter().eq([&column]) {
                subjects.retain(|it| it.dataset != dataset);
            }
            !subjects.is_empty()
        });
    }

    pub(super) fn has_column_notes(&self) -> bool {
        self.entries.keys().any(|note| !note.columns.is_empty())
    }

    fn iter(&self) -> impl Iterator<Item = (&FileNote, &Subject)> {
        self.entries.iter().flat_map(|(note, subjects)| subjects.iter().map(move |it| (note, it)))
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
        if self.iter().any(|(_, it)| it.dataset == Some(dataset) && it.file.is_some()) {
            let names = names.into_iter().map(Box::<str>::from);
            self.used_files.entry(dataset).or_default().extend(names);
        }
    }

    /// The notes that another process can add to its own.
    pub(super) fn portable(&self) -> BTreeSet<FileNote> {
        let used = self.iter().filter(|(note, subject)| self.is_used(note, subject));
        used.map(|(note, subject)| FileNote {
            name: subject.name.as_deref().map(String::from),
            ..note.clone()
        })
        .collect()
    }

    /// The notes about something that the statement may use: all, or those with a tag.
    pub(super) fn relevant(&self, merges: bool, tag: Option<&NoteTag>) -> Vec<ScopedNote> {
        let tagged = self.iter().filter(|(note, _)| tag.is_none() || note.tag.as_ref() == tag);
        let mut used = Vec::from_iter(tagged.filter(|(note, it)| self.is_used(note, it)));
        used.sort_by_key(|(_, subject)| subject.order);
        let (mut distinct, mut positions) = (Vec::<Occurrence<'_>>::new(), HashMap::new());
        for (note, subject) in used {
            let key = (note.kind, &note.message, &note.hints, &subject.name);
            let idx = *positions.entry(key).or_insert(distinct.len());
            if idx == distinct.len() {
                let (tags, datasets) = (Vec::new(), Vec::with_capacity(1));
                distinct.push(Occurrence {
                    note,
                    subject,
                    tags,
                    datasets,
                    is_about_one_file: true,
                });
            }
            let known = &mut distinct[idx];
            known.is_about_one_file &= known.subject.file == subject.file;
            let new_tag = note.tag.clone().filter(|tag| !known.tags.contains(tag));
            known.tags.extend(new_tag);
            if !known.datasets.contains(&subject.dataset) {
                known.datasets.push(subject.dataset);
            }
        }
        drop(positions);
        similar::finish(distinct, &self.file_counts, merges)
    }

    fn is_used(&self, note: &FileNote, subject: &Subject) -> bool {
        let Some(dataset) = subject.dataset else { return true };
        let uses_column = self.used_columns.get(&dataset).is_none_or(|used| {
            note.columns.is_empty() || note.columns.iter().any(|name| used.contains(name))
        });
        uses_column && self.uses_file(subject.dataset, subject.file.as_deref())
    }

    fn uses_file(&self, dataset: Option<u64>, file: Option<&str>) -> bool {
        let used = dataset.and_then(|dataset| self.used_files.get(&dataset));
        used.zip(file).is_none_or(|(used, file)| used.contains(file))
    }
}
