//! Doubts: what a reader leaves open about a file, some of its columns or some of its rows.
//!
//! A reader records a doubt as a note, with one option for each reading. [`DoubtCheck`] then asks
//! the queries of the statement whether their results depend on it.
//!
//! Invariant: a statement that depends on a doubt returns no row after the doubt is found, and does
//! not commit. For any other statement, the doubt is a remark.

use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::{FileNote, NoteKind, Notes};
use crate::error::{Error, ErrorCode, Place, ReadHint, Result, Suits};

/// What is in doubt. No plain listing of a file depends on any of these.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Doubted {
    /// The values of the columns of the note. Without columns, which rows the file has.
    Contents,
    /// What the fields of the columns of the note mean. Their text is certain.
    Notation,
    /// Whether some rows are totals of the others. Each of them can be listed, but must not be
    /// aggregated or stored. The list is empty unless it has all such rows.
    Totals(Vec<DoubtfulRow>),
}

/// As much of a row as shows whether a filter removes it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct DoubtfulRow {
    /// The names of some columns, each with the text of its field, or `None` for NULL.
    pub fields: Vec<(String, Option<String>)>,
}

/// The part of a note that can stop a statement.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Doubt {
    pub doubted: Doubted,
    /// The first line of the file that shows it.
    line: Option<u64>,
    readings: Vec<Reading>,
}

/// One way to settle a doubt.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
enum Reading {
    /// Options of the read function, each with its value as SQL.
    Options { purpose: String, options: Vec<(String, String)>, suits: Suits },
    /// A complete hint.
    Advice(String),
}

impl Reading {
    /// The reading as a part of a remark.
    fn format(&self, has_other_files: bool) -> String {
        match self {
            Reading::Advice(advice) => advice.clone(),
            Reading::Options { purpose, options, suits } => {
                let options = options.iter().map(|(name, value)| format!("{name} => {value}"));
                let options = Vec::from_iter(options).join(", ");
                if has_other_files && *suits == Suits::OneFile {
                    format!("{purpose}: read this file separately, with {options}")
                } else {
                    format!("{purpose}: {options}")
                }
            }
        }
    }
}

impl Doubt {
    /// A doubt that has no readings yet.
    pub fn new(doubted: Doubted) -> Self {
        Doubt { doubted, line: None, readings: Vec::new() }
    }

    #[must_use]
    pub fn at_line(self, line: u64) -> Self {
        Doubt { line: Some(line), ..self }
    }

    /// Adds options of the read function that choose a reading. `purpose` is like `to skip it`, and
    /// each value is SQL.
    #[must_use]
    pub fn with_options(
        mut self,
        purpose: impl Into<String>,
        options: &[(&str, &str)],
        suits: Suits,
    ) -> Self {
        let options = options.iter().map(|(name, value)| (name.to_string(), value.to_string()));
        let options = options.collect();
        self.readings.push(Reading::Options { purpose: purpose.into(), options, suits });
        self
    }

    /// Adds a way to settle it that is no option, such as another location.
    #[must_use]
    pub fn with_advice(mut self, advice: impl Into<String>) -> Self {
        self.readings.push(Reading::Advice(advice.into()));
        self
    }

    /// The readings as the end of a remark.
    pub(super) fn format_readings(&self, has_other_files: bool) -> String {
        self.readings.iter().map(|it| format!("; {}", it.format(has_other_files))).collect()
    }
}

impl FileNote {
    /// A note that stops the statements which depend on what it doubts. The message is also that of
    /// their error.
    #[track_caller]
    pub fn doubting(kind: NoteKind, doubt: Doubt, message: String) -> Self {
        FileNote { doubt: Some(doubt), ..FileNote::new(kind, message) }
    }
}

/// A doubt, with where it was found.
#[derive(Debug, Clone)]
pub struct FoundDoubt {
    pub doubt: Doubt,
    pub message: String,
    /// Names in lower case; empty if it is about whole rows or files.
    pub columns: Vec<String>,
    /// `None` if it was found in another process.
    pub dataset: Option<u64>,
    pub file: Option<Arc<str>>,
    /// The name of the file, or of a sheet in it.
    pub name: Option<Arc<str>>,
}

impl FoundDoubt {
    /// The error of a statement that depends on it. `function` reads `file`.
    pub fn to_error(&self, function: &str, file: &str) -> Error {
        let mut error = Error::data(&self.message).with_code(ErrorCode::AmbiguousInput);
        if let Some(name) = self.name.as_deref().or(self.file.as_deref()) {
            error =
                error.at(Place::File { path: name.into(), line: self.doubt.line, column: None });
        }
        self.doubt.readings.iter().fold(error, |error, reading| match reading {
            Reading::Advice(advice) => error.hint(advice),
            Reading::Options { purpose, options, suits } => {
                let hint = ReadHint::new(purpose, function, file, *suits);
                error.read_hint(options.iter().fold(hint, |it, (name, value)| it.with(name, value)))
            }
        })
    }
}

/// A query of a statement.
pub trait Dependent: Send + Sync {
    /// Fails if the result depends on a doubt.
    fn check(&self, found: &FoundDoubt) -> Result<()>;
}

/// Checks the doubts of one attempt at a statement against its queries. Cheap to clone.
#[derive(Clone, Default)]
pub struct DoubtCheck(Arc<Mutex<Checked>>);

#[derive(Default)]
struct Checked {
    queries: Vec<Arc<dyn Dependent>>,
    /// Set once a plan runs. A statement that only binds its query depends on no row.
    notes: Option<Notes>,
    /// How many doubts no query depends on.
    count: usize,
}

/// The check as a commit point holds it, which can outlive its statement.
#[derive(Debug, Clone, Default)]
pub(crate) struct WeakDoubtCheck(Weak<Mutex<Checked>>);

impl DoubtCheck {
    pub fn add_query(&self, query: Arc<dyn Dependent>) {
        let mut checked = self.0.lock();
        checked.queries.push(query);
        checked.count = 0;
    }

    /// Announces that a plan runs, whose readers report to these notes.
    pub fn start(&self, notes: &Notes) {
        self.0.lock().notes = Some(notes.clone());
    }

    /// Fails if a query depends on a doubt that has been found so far.
    pub fn check(&self) -> Result<()> {
        let mut checked = self.0.lock();
        let Some(notes) = &checked.notes else { return Ok(()) };
        let (mut doubts, count) = notes.shared.notes.lock().doubts_after(checked.count);
        // Tasks find them in any order.
        doubts.sort_by(|one, other| {
            (&one.name, one.doubt.line).cmp(&(&other.name, other.doubt.line))
        });
        for found in &doubts {
            checked.queries.iter().try_for_each(|query| query.check(found))?;
        }
        checked.count = count;
        Ok(())
    }

    pub(crate) fn downgrade(&self) -> WeakDoubtCheck {
        WeakDoubtCheck(Arc::downgrade(&self.0))
    }
}

impl WeakDoubtCheck {
    pub(crate) fn check(&self) -> Result<()> {
        self.0.upgrade().map_or(Ok(()), |checked| DoubtCheck(checked).check())
    }
}
