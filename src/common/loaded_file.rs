//! What a load has done with each file of its source, as its result and `loads()` show it.

use std::fmt;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use datafusion::arrow::array::{
    ArrayRef, Int64Array, RecordBatch, StringArray, TimestampMicrosecondArray,
};
use datafusion::arrow::error::ArrowError;
use serde::{Deserialize, Serialize};

/// What `COPY INTO` has done with a file, or would do in a dry run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum LoadState {
    /// It would stop the load. Only a dry run has this state.
    Error,
    /// It has an error, so none of its rows were added. Every later load tries it again.
    SetAside,
    /// Its rows were added.
    Loaded,
    /// Its rows were added, and have since been replaced by those of a later version.
    Replaced,
    /// Its rows were not needed, as those of a copy or of a file that was loaded before.
    Skipped,
}

impl LoadState {
    /// The value in the column `state`, such as `set_aside`.
    pub fn name(self) -> &'static str {
        match self {
            LoadState::Error => "error",
            LoadState::SetAside => "set_aside",
            LoadState::Loaded => "loaded",
            LoadState::Replaced => "replaced",
            LoadState::Skipped => "skipped",
        }
    }
}

impl fmt::Display for LoadState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// A file of the source of a `COPY INTO`.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct LoadedFile {
    /// Its path or URL, without credentials.
    pub file: String,
    /// What became of it.
    pub state: LoadState,
    /// When the load ran. `None` in a dry run, and for a file that the load did not record.
    pub time: Option<SystemTime>,
    /// The number of rows that were read from it and not rejected, before any condition of the
    /// query. `None` if it was not read.
    pub rows: Option<u64>,
    /// The number of its rows that were rejected. `None` if it was not read.
    pub rejected_rows: Option<u64>,
    /// Why it has its state.
    pub reason: Option<String>,
}

impl LoadedFile {
    #[doc(hidden)]
    pub fn new(file: String, state: LoadState, reason: Option<String>) -> Self {
        LoadedFile { file, state, time: None, rows: None, rejected_rows: None, reason }
    }
}

/// The files as a table. An empty name is NULL.
///
/// # Errors
/// None that a user can cause.
pub fn loaded_files_table(files: &[LoadedFile]) -> Result<RecordBatch, ArrowError> {
    let strings = |value: fn(&LoadedFile) -> Option<&str>| -> ArrayRef {
        Arc::new(files.iter().map(value).collect::<StringArray>())
    };
    let counts = |value: fn(&LoadedFile) -> Option<u64>| -> ArrayRef {
        Arc::new(files.iter().map(|it| i64::try_from(value(it)?).ok()).collect::<Int64Array>())
    };
    let micros =
        |it: &LoadedFile| it.time?.duration_since(UNIX_EPOCH).ok()?.as_micros().try_into().ok();
    let times = files.iter().map(micros).collect::<TimestampMicrosecondArray>();
    RecordBatch::try_from_iter_with_nullable([
        ("file", strings(|it| (!it.file.is_empty()).then_some(&it.file)), true),
        ("state", strings(|it| Some(it.state.name())), true),
        ("time", Arc::new(times.with_timezone(crate::time_zone::UTC)), true),
        ("rows", counts(|it| it.rows), true),
        ("rejected_rows", counts(|it| it.rejected_rows), true),
        ("reason", strings(|it| it.reason.as_deref()), true),
    ])
}
