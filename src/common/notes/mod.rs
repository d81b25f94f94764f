//! Notes: warnings about what was inferred, skipped or converted, and the counts of the summary
//! line.
//!
//! Every layer writes into the one `Notes` of a statement, and the engine returns it with the
//! result. A note about particular columns or about one file is listed only if the statement uses
//! them.

mod difference;
mod doubt;
mod fatal;
mod file_note;
mod loads;
mod relevance;
mod similar;
mod tally;

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::json;

pub use self::difference::Difference;
pub(crate) use self::doubt::WeakDoubtCheck;
pub use self::doubt::{Dependent, Doubt, DoubtCheck, Doubted, DoubtfulRow, FoundDoubt};
pub use self::fatal::NoteCheck;
pub use self::file_note::{FileNote, Hint};
use self::loads::SplitRows;
use self::relevance::NoteList;
pub use self::relevance::ScopedNote;
pub use self::similar::RowsNote;
use self::tally::{Tallies, Tally};
use crate::loaded_file::LoadedFile;

/// What a note is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum NoteKind {
    /// A column was given a wider type, such as VARCHAR, so that all its values fit.
    Widened,
    /// A column is missing in some of the input and is NULL there, or was not read.
    MissingColumn,
    /// Short rows were padded with NULL, or extra fields were dropped.
    Padded,
    /// Words such as `NA` were read as NULL in a typed column.
    NullWord,
    /// Invalid rows were skipped, or invalid values were read as NULL.
    Rejected,
    /// Files or batches are repeated, or were loaded before.
    Duplicate,
    /// Directories, a table or a sheet have an unusual layout, and the note says how it was read.
    Layout,
    /// A delimiter, header or notation was detected, or is in doubt.
    Dialect,
    /// A character encoding was guessed, or invalid characters were replaced.
    Encoding,
    /// Dates are ambiguous, as in the order of day and month.
    DateOrder,
    /// Column names or JSON keys were repeated or missing, and were changed or merged.
    Renamed,
    /// Files, sheets, columns or steps of maintenance were skipped.
    Skipped,
    /// Values lost precision, or a result is approximate.
    Rounded,
    /// A sample of the files gave the same rows locally and on the cluster.
    Verified,
    /// A statement ran locally although a cluster is connected.
    RanHere,
    /// Something was not stored, as in a dry run.
    NotWritten,
    /// The output cannot represent some values or metadata.
    Lost,
    /// `--reuse` could not cache the partial aggregates of the query.
    NotKept,
    /// The rules or operators of a plan, as requested by `SET swath.trace = on`.
    Trace,
    /// OVERWRITE or REPLACE_PARTITIONS replaced existing rows.
    Replaced,
    /// No note has this kind, because a conversion that would change a value is an error.
    Cast,
    /// A statement or option, such as `LOAD json`, was accepted and had no effect.
    NoEffect,
    /// A change is already committed, so a rollback or a later failure cannot undo it.
    Committed,
    /// A write ran in a transaction that another thread began.
    SharedTransaction,
    /// The statement has SQL that means something else in DuckDB or another system.
    Difference,
    /// The number of rows and columns in which `swath diff` found differences.
    Compared,
    /// A statement on a cluster started again, as after the loss of an executor.
    Restarted,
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
            NoteKind::Trace => "trace",
            NoteKind::Replaced => "replaced",
            NoteKind::Cast => "cast",
            NoteKind::NoEffect => "no_effect",
            NoteKind::Committed => "committed",
            NoteKind::SharedTransaction => "shared_transaction",
            NoteKind::Difference => "difference",
            NoteKind::Compared => "compared",
            NoteKind::Restarted => "restarted",
        }
    }

    /// Whether the note affects the meaning of the result, so that `--quiet` does not hide it.
    pub fn changes_the_answer(self) -> bool {
        self != NoteKind::NotKept && !self.is_about_the_cluster()
    }

    /// Whether the note reports the outcome of `--cluster` or `--verify-local`.
    pub fn is_about_the_cluster(self) -> bool {
        matches!(self, NoteKind::Verified | NoteKind::RanHere | NoteKind::Restarted)
    }
}

/// A warning that goes with a result.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Note {
    /// What it is about.
    pub kind: NoteKind,
    /// The message, in lower case and without a full stop.
    pub message: String,
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.message)
    }
}

/// A fact about a note that other code acts on, so that nothing has to parse the message.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum NoteTag {
    /// A column that looks numeric or temporal was read as VARCHAR.
    ReadAsString,
    /// Nothing is wrong with the files, so `check` does not report the note.
    Routine,
    /// This column, in lower case, was widened because of a value that did not fit its type.
    TypeMismatch(String),
    /// This delimiter fits the file as well as the one that was chosen.
    OtherDelimiter(Option<u8>),
    /// A workbook has sheets that were not read. Like `Routine`, this is not a problem.
    OtherSheets,
    /// The files of a location seem to be different tables.
    Unrelated,
    /// Rows seem to belong to the header or to another table, and make columns VARCHAR.
    OtherRange,
    /// Typed values of a file lost digits when they were read, so they must not be written back.
    LossyRead,
    /// Rows of one file are not data, or may not be.
    Rows(RowsNote),
}

/// How much was read: the numbers of the summary line.
#[derive(Debug, Default)]
pub struct Counts {
    /// Files in the locations.
    pub files_total: AtomicU64,
    /// Files that were read.
    pub files_read: AtomicU64,
    /// Partitions (distinct `key=value` directories) in the locations.
    pub partitions_total: AtomicU64,
    /// Partitions that were left after pruning.
    pub partitions_read: AtomicU64,
    /// Rows that were read from the files.
    pub rows_read: AtomicU64,
    /// Bytes that were read, as stored on disk.
    pub bytes_read: AtomicU64,
    /// Files that were not read because their partial aggregates were cached.
    pub files_reused: AtomicU64,
    /// The part of `bytes_read` that scans have processed so far, for progress reports.
    pub bytes_passed: AtomicU64,
    /// Bytes of files that were not read because their contents were cached in memory.
    pub bytes_in_memory: AtomicU64,
}

/// Collects the notes of one statement; cheap to clone, safe to share between tasks.
#[derive(Debug, Clone, Default)]
pub struct Notes {
    shared: Arc<Shared>,
    /// The dataset and the file that the notes added through this handle are about.
    dataset: Option<u64>,
    file: Option<Arc<str>>,
}

#[derive(Debug, Default)]
struct Shared {
    is_fatal: AtomicBool,
    check: Mutex<Option<NoteCheck>>,
    /// The kinds that are not fatal, for one dataset or for all.
    allowed: Mutex<BTreeSet<(NoteKind, Option<u64>)>>,
    outcome: Mutex<Option<String>>,
    loaded_files: Mutex<Vec<LoadedFile>>,
    split_rows: Mutex<SplitRows>,
    counts: Counts,
    notes: Mutex<NoteList>,
    tallies: Mutex<Tallies>,
}

/// The notes and counts of a statement at one time.
pub struct Checkpoint {
    counts: [u64; 9],
    notes: NoteList,
    tallies: Tallies,
}

/// Orders positions in the input: a file name, the offset of a split and a line within it.
pub(crate) type InputOrder = (String, u64, u64);

/// A note or a counter that another process reports for its part of a statement. It is sent
/// together with a count.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Record {
    /// A note.
    Note(Box<FileNote>),
    /// A repeated event: its file, its description, and the position of its first occurrence.
    Tally(NoteKind, String, String, String),
    /// One of the scan counters.
    Read(Quantity),
    /// A split that a load has read: its file, its position and its row count.
    SplitRows(String, usize, u64),
}

/// A counter that scans update.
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

    fn counter(self, counts: &Counts) -> &AtomicU64 {
        match self {
            Quantity::Files => &counts.files_read,
            Quantity::Rows => &counts.rows_read,
            Quantity::Bytes => &counts.bytes_read,
            Quantity::BytesPassed => &counts.bytes_passed,
        }
    }
}

impl Notes {
    /// A handle to the same notes, whose additions are about one dataset.
    #[doc(hidden)]
    pub fn for_dataset(&self, dataset: u64) -> Self {
        Notes { dataset: Some(dataset), ..self.clone() }
    }

    /// A handle to the same notes, whose additions are about one file of the dataset.
    #[doc(hidden)]
    pub fn for_file(&self, name: &str) -> Self {
        Notes { file: Some(name.into()), ..self.clone() }
    }

    /// Describes this handle's dataset, so that hints can spare the files that they are not about.
    #[doc(hidden)]
    pub fn describe_files(&self, count: usize) {
        self.shared.notes.lock().file_counts.insert(self.dataset, count);
    }

    /// The number of files of this handle's dataset, once it is described.
    #[doc(hidden)]
    pub fn file_count(&self) -> Option<usize> {
        self.shared.notes.lock().file_counts.get(&self.dataset).copied()
    }

    /// Hides the notes of this handle's dataset that are only about other columns than these.
    #[doc(hidden)]
    pub fn use_columns<'a>(&self, names: impl IntoIterator<Item = &'a str>) {
        if let Some(dataset) = self.dataset {
            self.shared.notes.lock().use_columns(dataset, names);
        }
    }

    /// Hides the notes of this handle's dataset that are about files which no call has named.
    #[doc(hidden)]
    pub fn use_files<'a>(&self, names: impl IntoIterator<Item = &'a str>) {
        if let Some(dataset) = self.dataset {
            self.shared.notes.lock().use_files(dataset, names);
        }
    }

    /// Removes the notes of a kind that are about just this column of this handle's dataset.
    #[doc(hidden)]
    pub fn withdraw(&self, kind: NoteKind, column: &str) {
        self.shared.notes.lock().withdraw(kind, self.dataset, column);
    }

    /// Whether some note is about particular columns.
    #[doc(hidden)]
    pub fn has_column_notes(&self) -> bool {
        self.shared.notes.lock().has_column_notes()
    }

    /// Adds a note once.
    #[track_caller]
    pub fn add(&self, kind: NoteKind, message: impl Into<String>) {
        self.add_file_note(&FileNote::new(kind, message.into()));
    }

    /// Adds a note once, with a tag by which [`Notes::tagged`] finds it.
    #[doc(hidden)]
    #[track_caller]
    pub fn add_tagged(&self, kind: NoteKind, tag: NoteTag, message: impl Into<String>) {
        self.add_file_note(&FileNote::tagged(kind, tag, message.into()));
    }

    #[doc(hidden)]
    pub fn add_file_note(&self, note: &FileNote) {
        self.shared.notes.lock().add(note.clone(), self.dataset, self.file.clone());
    }

    /// The notes with this tag, in the order in which they were added.
    #[doc(hidden)]
    pub fn tagged(&self, tag: &NoteTag) -> Vec<Note> {
        let notes = self.shared.notes.lock().relevant(true, Some(tag));
        notes.into_iter().map(|scoped| scoped.note).collect()
    }

    /// The first note with this tag that is about this handle's dataset.
    #[doc(hidden)]
    pub fn first_of_dataset(&self, tag: &NoteTag) -> Option<Note> {
        let mut notes = self.shared.notes.lock().relevant(true, Some(tag)).into_iter();
        notes.find(|it| it.datasets.contains(&self.dataset)).map(|it| it.note)
    }

    /// Counts an event that can occur in every row. `subject` describes it, and `first` returns the
    /// position of its first occurrence.
    pub fn tally(&self, kind: NoteKind, subject: &str, count: u64, first: impl FnOnce() -> String) {
        self.tally_in_order(kind, subject, count, None, first);
    }

    /// Like [`Notes::tally`], but counts for each file.
    #[doc(hidden)]
    pub fn tally_in_file(
        &self,
        kind: NoteKind,
        file: &str,
        event: &str,
        count: u64,
        first: impl FnOnce() -> String,
    ) {
        self.shared.tallies.lock().add(self, kind, (file, event), count, None, first);
    }

    /// Like [`Notes::tally`], but keeps the earliest position, whichever task reports first.
    #[doc(hidden)]
    pub fn tally_in_order(
        &self,
        kind: NoteKind,
        subject: &str,
        count: u64,
        order: Option<InputOrder>,
        first: impl FnOnce() -> String,
    ) {
        self.shared.tallies.lock().add(self, kind, ("", subject), count, order, first);
    }

    #[doc(hidden)]
    pub fn checkpoint(&self) -> Checkpoint {
        Checkpoint {
            counts: self.counts().all().map(|count| count.load(Ordering::Relaxed)),
            notes: self.shared.notes.lock().clone(),
            tallies: self.shared.tallies.lock().clone(),
        }
    }

    /// Discards what was added and counted since a checkpoint.
    #[doc(hidden)]
    pub fn restore(&self, checkpoint: &Checkpoint) {
        for (count, value) in self.counts().all().into_iter().zip(checkpoint.counts) {
            count.store(value, Ordering::Relaxed);
        }
        self.shared.notes.lock().clone_from(&checkpoint.notes);
        self.shared.tallies.lock().clone_from(&checkpoint.tallies);
    }

    /// Whether there are no notes. Counts are ignored.
    pub fn is_empty(&self) -> bool {
        self.shared.notes.lock().is_empty() && self.shared.tallies.lock().is_empty()
    }

    /// Moves the notes and counts of a part of the statement into these.
    pub fn absorb(&self, part: &Notes) {
        let notes = std::mem::take(&mut *part.shared.notes.lock());
        self.shared.notes.lock().absorb(notes, self.dataset);
        let tallies = std::mem::take(&mut *part.shared.tallies.lock());
        for (kind, file, event, Tally { mut count, first, order, datasets, .. }) in
            tallies.into_entries()
        {
            for dataset in datasets {
                let notes = Notes { dataset: dataset.or(self.dataset), ..self.clone() };
                let count = std::mem::take(&mut count);
                let mut tallies = self.shared.tallies.lock();
                tallies.add(&notes, kind, (&file, &event), count, order.clone(), || first.clone());
            }
        }
        for (file, splits) in std::mem::take(&mut *part.shared.split_rows.lock()) {
            self.shared.split_rows.lock().entry(file).or_default().extend(splits);
        }
        self.absorb_counts(part);
    }

    /// Adds the counts of a nested statement, which has listed its own files.
    #[doc(hidden)]
    pub fn absorb_statement_counts(&self, nested: &Notes) {
        self.absorb_counts(nested);
        let [total, nested] = [self, nested].map(Notes::counts).map(|it| {
            [&it.files_total, &it.files_reused, &it.partitions_total, &it.partitions_read]
        });
        for (total, nested) in total.into_iter().zip(nested) {
            Counts::bump(total, nested.load(Ordering::Relaxed));
        }
    }

    fn absorb_counts(&self, part: &Notes) {
        for quantity in Quantity::ALL {
            let count = quantity.counter(part.counts()).swap(0, Ordering::Relaxed);
            Counts::bump(quantity.counter(self.counts()), count);
        }
    }

    /// All notes and counts in a form that [`Notes::take_over`] accepts in another process.
    pub fn records(&self) -> Vec<(Record, u64)> {
        let notes = self.shared.notes.lock().portable().into_iter();
        let tallies = self.shared.tallies.lock().clone();
        let notes = notes.map(|note| (Record::Note(Box::new(note)), 1));
        let tallies = tallies.into_entries().map(|(kind, file, event, tally)| {
            (Record::Tally(kind, file, event, tally.first), tally.count)
        });
        let read = Quantity::ALL.into_iter().map(|quantity| {
            (Record::Read(quantity), quantity.counter(self.counts()).load(Ordering::Relaxed))
        });
        let split_rows = self.shared.split_rows.lock();
        let splits = split_rows.iter().flat_map(|(file, splits)| {
            splits.iter().map(|(idx, rows)| (Record::SplitRows(file.clone(), *idx, *rows), 1))
        });
        notes.chain(tallies).chain(read).chain(splits).filter(|(_, count)| *count > 0).collect()
    }

    /// Adds a record from a part of the statement that ran in another process.
    pub fn take_over(&self, record: Record, count: u64) {
        match record {
            Record::Note(note) => self.add_file_note(&note),
            Record::Tally(kind, file, event, first) => {
                self.tally_in_file(kind, &file, &event, count, || first)
            }
            Record::Read(quantity) => Counts::bump(quantity.counter(self.counts()), count),
            Record::SplitRows(file, split, rows) => self.set_split_rows(&file, split, rows),
        }
    }

    /// Whether two handles share the same notes.
    #[doc(hidden)]
    pub fn is_same(&self, other: &Notes) -> bool {
        Arc::ptr_eq(&self.shared, &other.shared)
    }

    /// Records a description of what the statement did to tables or files.
    #[doc(hidden)]
    pub fn set_outcome(&self, outcome: String) {
        *self.shared.outcome.lock() = Some(outcome);
    }

    #[doc(hidden)]
    pub fn outcome(&self) -> Option<String> {
        self.shared.outcome.lock().clone()
    }

    /// The running counts.
    pub fn counts(&self) -> &Counts {
        &self.shared.counts
    }

    /// All notes so far, in the order in which they arose.
    pub fn list(&self) -> Vec<Note> {
        self.collect(true).into_iter().map(|scoped| scoped.note).collect()
    }

    /// The notes of [`Notes::list`] before those of many files are merged, each with what it is
    /// about.
    #[doc(hidden)]
    pub fn scoped(&self) -> Vec<ScopedNote> {
        self.collect(false)
    }

    fn collect(&self, merges: bool) -> Vec<ScopedNote> {
        let mut list = self.shared.notes.lock().relevant(merges, None);
        list.extend(self.shared.tallies.lock().list());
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
    fn all(&self) -> [&AtomicU64; 9] {
        [
            &self.files_total,
            &self.files_read,
            &self.partitions_total,
            &self.partitions_read,
            &self.rows_read,
            &self.bytes_read,
            &self.files_reused,
            &self.bytes_passed,
            &self.bytes_in_memory,
        ]
    }

    /// Adds to one of the counts.
    pub fn bump(count: &AtomicU64, by: u64) {
        count.fetch_add(by, Ordering::Relaxed);
    }

    /// The number of distinct files read. A statement that names a location twice reads it twice.
    pub fn distinct_files_read(&self) -> u64 {
        self.files_read.load(Ordering::Relaxed).min(self.files_total.load(Ordering::Relaxed))
    }

    /// The number of distinct partitions read.
    pub fn distinct_partitions_read(&self) -> u64 {
        let total = self.partitions_total.load(Ordering::Relaxed);
        self.partitions_read.load(Ordering::Relaxed).min(total)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tallies_keep_the_first_position_and_the_count() {
        let notes = Notes::default();
        notes.tally(NoteKind::NullWord, "`NA` read as NULL in `x`", 2, || "a.csv:3".into());
        notes.tally(NoteKind::NullWord, "`NA` read as NULL in `x`", 1, || "b.csv:9".into());
        let list = notes.list();
        assert_eq!(list.len(), 1);
        assert_eq!(list[0].message, "`NA` read as NULL in `x` (3 times, first at a.csv:3)");
    }

    #[test]
    fn the_earliest_position_replaces_one_that_was_reported_before() {
        let notes = Notes::default();
        for offset in [500, 0, 900] {
            let order = Some(("a.json".to_string(), offset, 1));
            notes.tally_in_order(NoteKind::Widened, "x", 1, order, || offset.to_string());
        }
        assert_eq!(notes.list()[0].message, "x (3 times, first at 0)");
    }

    #[test]
    fn notes_about_unused_columns_and_pruned_files_are_hidden() {
        let notes = Notes::default();
        let (one, other) = (notes.for_dataset(1), notes.for_dataset(2));
        let about = |message: &str, column| {
            FileNote::new(NoteKind::Widened, message.to_string()).about([column])
        };
        one.add_file_note(&about("x", "X"));
        one.add_file_note(&about("y", "y"));
        other.add_file_note(&about("y of the other", "y"));
        one.for_file("a").add(NoteKind::Dialect, "a");
        one.for_file("b").add(NoteKind::Dialect, "b");
        one.for_file("b").add_file_note(&about("x in b", "x"));
        one.add(NoteKind::Layout, "all");
        let listed = || notes.list().iter().map(Note::to_string).collect::<Vec<_>>().join(", ");
        assert_eq!(listed(), "x, y, y of the other, a, b, x in b, all");
        one.use_columns(["x"]);
        one.use_files(["a"]);
        assert_eq!(listed(), "x, y of the other, a, all");
        one.use_files(["b"]);
        assert_eq!(listed(), "x, y of the other, a, b, x in b, all");
    }
}
