//! Notes: warnings about what was inferred, skipped or converted, and the counts of the summary
//! line.
//!
//! Every layer writes into the one `Notes` of a statement, and the engine returns it with the
//! result.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::json;

/// What a note is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum NoteKind {
    /// A column was read as a wider type than some file suggests.
    Widened,
    /// A column is missing in some files and NULL there.
    MissingColumn,
    /// Short rows were padded with NULL, or extra empty fields were dropped.
    Padded,
    /// Words such as `NA` were read as NULL in a typed column.
    NullWord,
    /// Invalid rows were skipped, or invalid values were read as NULL.
    Rejected,
    /// Two files of one location have the same content.
    Duplicate,
    /// Files do not follow the partition layout.
    Layout,
    /// A dialect could be read in two ways.
    Dialect,
    /// An encoding was guessed.
    Encoding,
    /// A date could be read in two orders.
    DateOrder,
    /// Column names were made unique or invented.
    Renamed,
    /// Files or directories were skipped.
    Skipped,
    /// Digits beyond what DOUBLE holds were rounded.
    Rounded,
    /// A sample of the files gave the same rows locally and on the cluster.
    Verified,
    /// A statement ran locally although a cluster is connected.
    RanHere,
    /// EXPLAIN ANALYZE ran the query of a write without writing.
    NotWritten,
    /// The output format cannot represent some values.
    Lost,
    /// Partial aggregates were too large to cache.
    NotKept,
}

impl NoteKind {
    /// The name in `--notes json`.
    pub fn name(self) -> &'static str {
        match self {
            NoteKind::Widened => "widened",
            NoteKind::MissingColumn => "missing_column",
            NoteKind::Padded => "padded",
            NoteKind::NullWord => "null_word",
            NoteKind::Rejected => "rejected",
            NoteKind::Duplicate => "duplicate",
            NoteKind::Layout => "layout",
            NoteKind::Dialect => "dialect",
            NoteKind::Encoding => "encoding",
            NoteKind::DateOrder => "date_order",
            NoteKind::Renamed => "renamed",
            NoteKind::Skipped => "skipped",
            NoteKind::Rounded => "rounded",
            NoteKind::Verified => "verified",
            NoteKind::RanHere => "ran_here",
            NoteKind::NotWritten => "not_written",
            NoteKind::Lost => "lost",
            NoteKind::NotKept => "not_kept",
        }
    }

    /// Whether the note affects the meaning of the result, so that `--quiet` does not hide it.
    pub fn changes_the_answer(self) -> bool {
        !matches!(self, NoteKind::Skipped | NoteKind::NotKept) && !self.is_about_the_cluster()
    }

    /// Whether the note reports the outcome of `--cluster` or `--verify-local`.
    pub fn is_about_the_cluster(self) -> bool {
        matches!(self, NoteKind::Verified | NoteKind::RanHere)
    }
}

/// A warning that goes with a result.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Note {
    /// What it is about.
    pub kind: NoteKind,
    /// The sentence, lower case, without a full stop.
    pub message: String,
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.message)
    }
}

/// A fact about a note that other code acts on, so that nothing has to parse the message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum NoteTag {
    /// A column that looks numeric or temporal was read as VARCHAR.
    ReadAsString,
    /// Nothing is wrong with the files, so `check` does not report the note.
    Routine,
    /// This column, in lower case, was widened because of a value that did not fit its type.
    TypeMismatch(String),
    /// This delimiter fits the file as well as the one that was chosen.
    OtherDelimiter(Option<u8>),
}

/// A note that inspecting a file produced. It is cached with the file's layout.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileNote {
    pub(crate) kind: NoteKind,
    pub(crate) message: String,
    pub(crate) tag: Option<NoteTag>,
    /// The columns that the note is about; empty if it is about the whole file.
    pub(crate) columns: Vec<String>,
}

impl FileNote {
    pub(crate) fn new(kind: NoteKind, message: String) -> Self {
        FileNote { kind, message, tag: None, columns: Vec::new() }
    }

    pub(crate) fn tagged(kind: NoteKind, tag: NoteTag, message: String) -> Self {
        FileNote { tag: Some(tag), ..FileNote::new(kind, message) }
    }

    /// Limits the note to statements that use one of these columns.
    pub(crate) fn about<'a>(self, columns: impl IntoIterator<Item = &'a str>) -> Self {
        FileNote { columns: columns.into_iter().map(str::to_lowercase).collect(), ..self }
    }
}

/// How much was read: the numbers of the summary line.
#[derive(Debug, Default)]
pub struct Counts {
    /// Files that the locations hold.
    pub files_total: AtomicU64,
    /// Files that were read.
    pub files_read: AtomicU64,
    /// Partitions (distinct folders of `key=value`) that the locations hold.
    pub partitions_total: AtomicU64,
    /// Partitions that were left after pruning.
    pub partitions_read: AtomicU64,
    /// Rows that came out of the files.
    pub rows_read: AtomicU64,
    /// Bytes that were read, as they lie on disk.
    pub bytes_read: AtomicU64,
    /// Files that were not read because their partial aggregates were kept.
    pub files_reused: AtomicU64,
    /// Bytes of `bytes_read` that tasks have come past.
    pub bytes_passed: AtomicU64,
    /// Bytes of files that were not read because what stands in them was still in memory.
    pub bytes_in_memory: AtomicU64,
}

/// Collects the notes of one statement; cheap to clone, safe to share between tasks.
#[derive(Debug, Clone, Default)]
pub struct Notes(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    counts: Counts,
    notes: Mutex<Vec<Note>>,
    tags: Mutex<Vec<(NoteTag, Note)>>,
    /// The lower-case names of the columns that a note is about, for notes that have any.
    columns: Mutex<BTreeMap<Note, BTreeSet<String>>>,
    tallies: Mutex<BTreeMap<(NoteKind, String), Tally>>,
}

#[derive(Debug, Clone)]
struct Tally {
    count: u64,
    first: String,
}

/// What a part of a statement that ran elsewhere has to say; goes with a number.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Record {
    /// A note.
    Note(NoteKind, String),
    /// Something that was counted; what, and where it was first seen.
    Tally(NoteKind, String, String),
    /// So many files, rows, bytes were read, and bytes passed.
    Read(Quantity),
}

/// What is counted while files are read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Quantity {
    /// [`Counts::files_read`].
    Files,
    /// [`Counts::rows_read`].
    Rows,
    /// [`Counts::bytes_read`].
    Bytes,
    /// [`Counts::bytes_passed`].
    BytesPassed,
}

impl Quantity {
    const ALL: [Quantity; 4] =
        [Quantity::Files, Quantity::Rows, Quantity::Bytes, Quantity::BytesPassed];

    fn of(self, counts: &Counts) -> &AtomicU64 {
        match self {
            Quantity::Files => &counts.files_read,
            Quantity::Rows => &counts.rows_read,
            Quantity::Bytes => &counts.bytes_read,
            Quantity::BytesPassed => &counts.bytes_passed,
        }
    }
}

impl Notes {
    /// Adds a note once.
    pub fn add(&self, kind: NoteKind, message: impl Into<String>) {
        let note = Note { kind, message: message.into() };
        let mut notes = self.0.notes.lock();
        if !notes.contains(&note) {
            notes.push(note);
        }
    }

    /// Adds a note once, with a tag by which [`Notes::tagged`] finds it.
    pub(crate) fn add_tagged(&self, kind: NoteKind, tag: NoteTag, message: impl Into<String>) {
        let tagged = (tag, Note { kind, message: message.into() });
        self.add(kind, tagged.1.message.clone());
        let mut tags = self.0.tags.lock();
        if !tags.contains(&tagged) {
            tags.push(tagged);
        }
    }

    pub(crate) fn add_file_note(&self, note: &FileNote) {
        match &note.tag {
            Some(tag) => self.add_tagged(note.kind, tag.clone(), &note.message),
            None => self.add(note.kind, &note.message),
        }
        if !note.columns.is_empty() {
            let key = Note { kind: note.kind, message: note.message.clone() };
            self.0.columns.lock().entry(key).or_default().extend(note.columns.iter().cloned());
        }
    }

    /// The notes with this tag, in the order in which they were added.
    pub(crate) fn tagged(&self, tag: &NoteTag) -> Vec<Note> {
        let tags = self.0.tags.lock();
        tags.iter().filter(|(known, _)| known == tag).map(|(_, note)| note.clone()).collect()
    }

    /// Counts something that happens per row. `subject` says what; `first` gives its first
    /// position.
    pub fn tally(&self, kind: NoteKind, subject: &str, count: u64, first: impl FnOnce() -> String) {
        let mut tallies = self.0.tallies.lock();
        tallies
            .entry((kind, subject.to_string()))
            .and_modify(|tally| tally.count += count)
            .or_insert_with(|| Tally { count, first: first() });
    }

    /// Whether there are no notes. Counts are ignored.
    pub fn is_empty(&self) -> bool {
        self.0.notes.lock().is_empty() && self.0.tallies.lock().is_empty()
    }

    /// Moves the notes and counts of a part of the statement into these.
    pub fn absorb(&self, part: &Notes) {
        for note in part.0.notes.lock().drain(..) {
            self.add(note.kind, note.message);
        }
        let tags = std::mem::take(&mut *part.0.tags.lock());
        self.0.tags.lock().extend(tags);
        let tallies = std::mem::take(&mut *part.0.tallies.lock());
        for ((kind, subject), Tally { count, first }) in tallies {
            self.tally(kind, &subject, count, || first);
        }
        for quantity in Quantity::ALL {
            let count = quantity.of(part.counts()).swap(0, Ordering::Relaxed);
            Counts::bump(quantity.of(self.counts()), count);
        }
    }

    /// All notes and counts in a form that [`Notes::take_over`] accepts in another process.
    pub fn records(&self) -> Vec<(Record, u64)> {
        let notes = self.0.notes.lock().clone();
        let tallies = self.0.tallies.lock().clone();
        let notes = notes.into_iter().map(|note| (Record::Note(note.kind, note.message), 1));
        let tallies = tallies.into_iter().map(|((kind, subject), tally)| {
            (Record::Tally(kind, subject, tally.first), tally.count)
        });
        let read = Quantity::ALL.into_iter().map(|quantity| {
            (Record::Read(quantity), quantity.of(self.counts()).load(Ordering::Relaxed))
        });
        notes.chain(tallies).chain(read).filter(|(_, count)| *count > 0).collect()
    }

    /// Adds a record from a part of the statement that ran in another process.
    pub fn take_over(&self, record: Record, count: u64) {
        match record {
            Record::Note(kind, message) => self.add(kind, message),
            Record::Tally(kind, subject, first) => self.tally(kind, &subject, count, || first),
            Record::Read(quantity) => Counts::bump(quantity.of(self.counts()), count),
        }
    }

    /// Whether two are clones of one.
    #[cfg(feature = "cluster")]
    pub(crate) fn is_same(&self, other: &Notes) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    /// The running counts.
    pub fn counts(&self) -> &Counts {
        &self.0.counts
    }

    /// All notes so far, in the order in which they arose.
    pub fn list(&self) -> Vec<Note> {
        let mut list = self.0.notes.lock().clone();
        let tallies = self.0.tallies.lock();
        list.extend(tallies.iter().map(|((kind, subject), tally)| Note {
            kind: *kind,
            message: format!(
                "{subject} ({}, first at {})",
                crate::common::units::format_counted(tally.count, "time"),
                tally.first
            ),
        }));
        list
    }

    /// Everything as one JSON object: `{"notes": [{kind, message}], "files": ..., ...}`.
    pub fn to_json(&self) -> serde_json::Value {
        let counts = self.counts();
        let load = |count: &AtomicU64| count.load(Ordering::Relaxed);
        let notes: Vec<_> = self
            .list()
            .into_iter()
            .map(|note| json!({"kind": note.kind.name(), "message": note.message}))
            .collect();
        json!({
            "notes": notes,
            "files_total": load(&counts.files_total),
            "files_read": counts.distinct_files_read(),
            "files_reused": load(&counts.files_reused),
            "partitions_total": load(&counts.partitions_total),
            "partitions_read": counts.distinct_partitions_read(),
            "rows_read": load(&counts.rows_read),
            "bytes_read": load(&counts.bytes_read),
            "bytes_in_memory": load(&counts.bytes_in_memory),
        })
    }
}

impl Counts {
    /// Adds to one of the counts.
    pub fn bump(count: &AtomicU64, by: u64) {
        count.fetch_add(by, Ordering::Relaxed);
    }

    /// Files that were read, each once: a statement that names a location twice reads it twice.
    pub fn distinct_files_read(&self) -> u64 {
        self.files_read.load(Ordering::Relaxed).min(self.files_total.load(Ordering::Relaxed))
    }

    /// Partitions that were read, each once.
    pub fn distinct_partitions_read(&self) -> u64 {
        let total = self.partitions_total.load(Ordering::Relaxed);
        self.partitions_read.load(Ordering::Relaxed).min(total)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tallies_keep_the_first_place_and_the_count() {
        let notes = Notes::default();
        notes.tally(NoteKind::NullWord, "`NA` read as NULL in `x`", 2, || "a.csv:3".into());
        notes.tally(NoteKind::NullWord, "`NA` read as NULL in `x`", 1, || "b.csv:9".into());
        let list = notes.list();
        assert_eq!(list.len(), 1);
        assert_eq!(list[0].message, "`NA` read as NULL in `x` (3 times, first at a.csv:3)");
    }
}
