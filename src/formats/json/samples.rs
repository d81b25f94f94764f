//! Sampled JSON: of a stream or a large object, only the start is inspected at first.
//!
//! If a scan meets a key or a type that the sample lacks, or the statement names a column that it
//! lacks, the statement restarts and more is inspected.
//!
//! Invariant: a scan asks for a restart only until the first row leaves the statement. After that,
//! a key that the sample lacks fails the statement if its result would have it.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use parking_lot::Mutex;
use swath_common::error::{Error, ErrorCode, Place, Result};

use crate::csv::Depth;
use crate::source_file::SourceFile;
use crate::{FileLayout, FormatDetails, FormatOptions};

/// At most this much is inspected without proof that a sample lacks anything. Otherwise a
/// misspelled name could download a whole bucket.
///
/// Limit (Reading): JSON of pipes and remote objects that is searched for a named column
const SEARCH_LEN_MAX_BYTES: u64 = 1 << 30;
/// The sample of an object that is read only in part grows to this multiple of what was read.
const GROWTH_FACTOR: usize = 4;
const RESTARTS_MAX: usize = 16;

/// The sampled files of one statement. By default, the statement cannot restart.
#[derive(Debug, Default)]
pub struct Samples(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    attempt: Attempt,
    attempt_count: usize,
    /// How many records of each file must be inspected, by name.
    record_counts: HashMap<String, usize>,
    /// Whether all files are inspected, up to [`SEARCH_LEN_MAX_BYTES`].
    is_searching: bool,
}

#[derive(Debug, Default)]
struct Attempt {
    may_restart: bool,
    /// The length of each sampled file, which is 0 for a stream.
    sampled: HashMap<String, u64>,
    /// The sampled files that the plan reads to their end.
    read_whole: HashSet<String>,
    /// Whether another column would change the result, as under `SELECT *`.
    needs_all_columns: bool,
    /// A file whose sample was found to be too short.
    too_short: Option<String>,
}

impl Samples {
    pub fn begin_attempt(&self) {
        let mut state = self.0.lock();
        let may_restart = state.attempt_count < RESTARTS_MAX;
        state.attempt = Attempt { may_restart, ..Attempt::default() };
        state.attempt_count += 1;
    }

    /// Extends a sampled layout as far as earlier attempts require, and lets its scans ask for more.
    /// Any other layout is returned as it is.
    pub fn track(
        self: &Arc<Self>,
        file: &Arc<SourceFile>,
        layout: Arc<FileLayout>,
        options: &FormatOptions,
    ) -> Result<Arc<FileLayout>> {
        if !layout.json().is_some_and(|json| json.is_sample) {
            return Ok(layout);
        }
        let (sample_rows, is_searched_stream) = {
            let state = self.0.lock();
            (state.record_counts.get(&file.name).copied(), state.is_searching && file.is_stream())
        };
        if is_searched_stream {
            file.receive(SEARCH_LEN_MAX_BYTES)?;
        }
        let mut layout = if sample_rows.is_some() || is_searched_stream {
            let mut options = options.clone();
            options.csv.sample_rows = options.csv.sample_rows.max(sample_rows);
            super::inspect::inspect(file, layout.compression, &options, Depth::Deep)?
        } else {
            Arc::unwrap_or_clone(layout)
        };
        if let FormatDetails::Json(json) = &mut layout.details
            && json.is_sample
        {
            json.samples = Some(Arc::clone(self));
            self.0.lock().attempt.sampled.insert(file.name.clone(), file.identity.len);
        }
        Ok(Arc::new(layout))
    }

    pub fn is_empty(&self) -> bool {
        self.0.lock().attempt.sampled.is_empty()
    }

    /// Records that the result depends on the columns that a sample may lack.
    pub fn expect_all_columns(&self) {
        self.0.lock().attempt.needs_all_columns = true;
    }

    pub(super) fn needs_all_columns(&self) -> bool {
        self.0.lock().attempt.needs_all_columns
    }

    /// Whether only the start of the file with this name was inspected.
    pub fn contains(&self, name: &str) -> bool {
        self.0.lock().attempt.sampled.contains_key(name)
    }

    /// Records that the plan reads a file to its end, so a restart may as well inspect all of it.
    pub fn expect_whole(&self, file: &SourceFile) {
        let attempt = &mut self.0.lock().attempt;
        if attempt.sampled.contains_key(&file.name) && !file.is_passed_through() {
            attempt.read_whole.insert(file.name.clone());
        }
    }

    /// Fails the attempt, if that leads to an inspection of the first `record_count` records.
    pub(super) fn require(&self, file: &SourceFile, record_count: usize) -> Result<()> {
        let state = &mut *self.0.lock();
        let inspected = state.record_counts.get(&file.name).copied().unwrap_or(0);
        if state.attempt.may_restart && file.is_rereadable() && inspected < record_count {
            // A longer sample of a stream would wait for its writer.
            let factor = if file.is_stream() { 1 } else { GROWTH_FACTOR };
            state.record_counts.insert(file.name.clone(), record_count.saturating_mul(factor));
            state.attempt.too_short = Some(file.name.clone());
        }
        state.attempt.check()
    }

    /// Fails if a scan has asked for a restart.
    pub fn check(&self) -> Result<()> {
        self.0.lock().attempt.check()
    }

    /// The same, before the first row leaves the statement. If scans `are_running`, it also fails
    /// if their objects are small enough to be inspected first.
    pub fn close(&self, are_running: bool) -> Result<()> {
        let attempt = &mut self.0.lock().attempt;
        let len: u64 = attempt.read_whole.iter().filter_map(|name| attempt.sampled.get(name)).sum();
        if are_running && attempt.may_restart && (1..=SEARCH_LEN_MAX_BYTES).contains(&len) {
            attempt.too_short = attempt.read_whole.iter().min().cloned();
        }
        attempt.may_restart = false;
        attempt.check()
    }

    /// Whether longer samples may cure the error of an attempt. The next attempt then has them.
    pub fn extend_after(&self, error: &Error) -> bool {
        let State { attempt, record_counts, is_searching, .. } = &mut *self.0.lock();
        if error.code() != ErrorCode::UndefinedColumn || attempt.sampled.is_empty() {
            return false;
        }
        if attempt.too_short.is_some() {
            record_counts.extend(attempt.read_whole.drain().map(|name| (name, usize::MAX)));
            return true;
        }
        if *is_searching || attempt.sampled.values().sum::<u64>() > SEARCH_LEN_MAX_BYTES {
            return false;
        }
        *is_searching = true;
        let objects = attempt.sampled.drain().filter(|(_, len)| *len > 0);
        record_counts.extend(objects.map(|(name, _)| (name, usize::MAX)));
        true
    }

    /// Adds to an error about a missing column that it may lie beyond a sample.
    pub fn add_hint(&self, error: Error) -> Error {
        match error.code() == ErrorCode::UndefinedColumn && !self.is_empty() {
            true => error
                .hint("to find the keys of all JSON objects: read_json(..., sample_size => -1)"),
            false => error,
        }
    }
}

impl Attempt {
    fn check(&self) -> Result<()> {
        let Some(name) = &self.too_short else { return Ok(()) };
        Err(Error::data("the sampled objects do not have all keys and types")
            .with_code(ErrorCode::UndefinedColumn)
            .at(Place::file(name)))
    }
}
