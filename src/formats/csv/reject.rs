//! Rejected rows: the `on_error` policy, and the collector that counts or lists the values and rows
//! that could not be read when the user chose to continue.

use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use swath_common::error::{Error, ErrorKind, Place, Result};

/// How to handle a value that does not fit its type, and a row with the wrong number of fields.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum OnError {
    /// Stop with an error that gives the position.
    #[default]
    Error,
    /// Read the value as NULL and count it; rows of the wrong length stay errors.
    Null,
    /// Skip the whole row and count it.
    Reject,
}

/// A value or row that could not be read.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Reject {
    /// The file name as it is shown to the user.
    pub file: String,
    /// The 1-based line number.
    pub line: Option<u64>,
    /// The byte offset of the row in the decoded file.
    pub byte: Option<u64>,
    /// The 1-based byte position in that line.
    pub position: Option<u64>,
    /// The name of the column, if a single value is invalid.
    pub column: Option<String>,
    /// The type that was expected.
    pub expected: Option<String>,
    /// The text of the value, or the start of the row.
    pub text: Option<String>,
    /// The message that the error would have had.
    pub reason: String,
    /// The whole row as it is written, without its line ending.
    pub row: Option<String>,
}

impl Reject {
    /// Takes the position and the reason from an error in a file.
    pub fn from_error(file: &str, error: &Error) -> Self {
        let (line, position) = match error.place() {
            Some(Place::File { line, column, .. }) => (*line, *column),
            _ => (None, None),
        };
        let (file, reason) = (file.to_string(), error.message().to_string());
        Reject { file, line, position, reason, ..Reject::default() }
    }
}

/// Collects the rejects of one scan; shared between its tasks.
#[derive(Debug, Default)]
pub struct Rejects {
    /// The rejects, if they are to be listed.
    list: Option<Mutex<Vec<Reject>>>,
    row_count: AtomicU64,
    row_count_max: Option<u64>,
}

impl Rejects {
    /// Only counts rows, and fails after `row_count_max` of them.
    pub fn counted(row_count_max: Option<u64>) -> Self {
        Rejects { row_count_max, ..Rejects::default() }
    }

    /// Keeps every reject.
    pub fn listed() -> Self {
        Rejects { list: Some(Mutex::default()), ..Rejects::default() }
    }

    /// The maximum number of rejected rows.
    pub fn row_count_max(&self) -> Option<u64> {
        self.row_count_max
    }

    /// Adds a reject to the list, if there is one.
    pub fn push(&self, reject: Reject) {
        if let Some(list) = &self.list {
            list.lock().push(reject);
        }
    }

    /// Counts rejected rows.
    ///
    /// # Errors
    /// When there are more than the user allows.
    pub fn count_rows(&self, count: u64) -> Result<()> {
        let before = self.row_count.fetch_add(count, Ordering::Relaxed);
        match self.row_count_max {
            Some(max) if before + count > max => Err(Error::new(
                ErrorKind::Data,
                format!("rejected more than {}", swath_common::units::format_counted(max, "row")),
            )
            .hint("increase max_rejects, or list all rejected rows: FROM rejects('path')")),
            _ => Ok(()),
        }
    }

    /// Like [`Rejects::sorted`], but also clears the list.
    pub fn take_sorted(&self) -> Vec<Reject> {
        let sorted = self.sorted();
        self.list.iter().for_each(|list| list.lock().clear());
        sorted
    }

    /// All rejects so far, in the order of files and lines.
    pub fn sorted(&self) -> Vec<Reject> {
        let mut list = self.list.as_ref().map_or_else(Vec::new, |list| list.lock().clone());
        list.sort();
        list
    }
}
