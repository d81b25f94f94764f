//! The files that the attempts of a load have found to be bad, which later attempts leave out.
//!
//! ```text
//! the error points into a file   that file is bad
//! it is about rows, such as a    bisection: attempts take only the first files and commit nothing,
//! violated constraint            until one more file makes the difference
//! ```
//!
//! Invariant: each attempt that starts again has one more bad file, or half as many suspects.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use parking_lot::Mutex;
use swath_common::error::{Error, ErrorCode, ErrorKind, Place, Result};

/// All clones share the state.
#[derive(Clone, Default)]
pub(crate) struct BadFiles(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    files: BTreeMap<String, BadFile>,
    search: Option<Search>,
    /// Whether all files have been read once to find their errors together.
    are_validated: bool,
    attempt: Attempt,
}

/// What the current attempt has told.
#[derive(Default)]
struct Attempt {
    /// The files of the source. Empty unless the load goes on without bad ones.
    listed: HashSet<String>,
    /// Those whose rows it is staging.
    staged: Vec<String>,
    /// Whether it has ended only so that the next one can use what it found.
    has_finding: bool,
}

#[derive(Clone)]
pub(crate) struct BadFile {
    pub(crate) reason: String,
    /// The same without any value of the file, which the load record must not show.
    pub(crate) summary: String,
    /// Whether it is set aside because the load rejects rows, and none of its rows can be read.
    pub(crate) is_unreadable: bool,
}

struct Search {
    /// Together, these cause the error.
    suspects: Vec<String>,
    error: Error,
    /// How many of the first suspects are known not to.
    good_count: usize,
    /// How many of them the next attempt takes.
    tried_count: usize,
}

impl BadFile {
    pub(crate) fn from_error(error: &Error) -> Self {
        let line = match error.place() {
            Some(Place::File { line: Some(line), .. }) => format!("line {line}: "),
            _ => String::new(),
        };
        let summary = match error.code() {
            ErrorCode::InvalidTextRepresentation
            | ErrorCode::InvalidDatetimeFormat
            | ErrorCode::DatetimeOverflow
            | ErrorCode::NumericOutOfRange => "a value does not fit its type",
            ErrorCode::NotNullViolation
            | ErrorCode::UniqueViolation
            | ErrorCode::CheckViolation => "a row violates a constraint",
            ErrorCode::DatatypeMismatch | ErrorCode::UndefinedColumn => {
                "its columns do not fit the table"
            }
            ErrorCode::BadFileFormat => "it is malformed",
            ErrorCode::AmbiguousInput => "it can be read in more than one way",
            _ => "it cannot be loaded",
        };
        BadFile {
            reason: format!("{line}{}", error.message()),
            summary: format!("{line}{summary}"),
            is_unreadable: false,
        }
    }

    /// `reason` has no value of the file.
    pub(crate) fn from_reason(reason: String) -> Self {
        BadFile { summary: reason.clone(), reason, is_unreadable: false }
    }
}

impl BadFiles {
    pub(crate) fn begin_attempt(&self) {
        self.0.lock().attempt = Attempt::default();
    }

    /// Lets the statement go on after an error in one of these files.
    pub(crate) fn tolerate(&self, listed: HashSet<String>) {
        self.0.lock().attempt.listed = listed;
    }

    pub(crate) fn are_tolerated(&self) -> bool {
        !self.0.lock().attempt.listed.is_empty()
    }

    /// Names the files among which to search for the cause of an error without a place.
    pub(crate) fn set_staged(&self, names: Vec<String>) {
        self.0.lock().attempt.staged = names;
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.lock().files.is_empty()
    }

    pub(crate) fn get(&self, name: &str) -> Option<BadFile> {
        self.0.lock().files.get(name).cloned()
    }

    /// Whether this attempt leaves a file out.
    pub(crate) fn excluded(&self) -> impl Fn(&str) -> bool + use<> {
        let state = self.0.lock();
        let bad: HashSet<String> = state.files.keys().cloned().collect();
        let tried: Option<HashSet<String>> =
            state.search.as_ref().map(|it| it.suspects[..it.tried_count].iter().cloned().collect());
        move |name| bad.contains(name) || tried.as_ref().is_some_and(|it| !it.contains(name))
    }

    /// Whether one pass over all files is worthwhile, which is so once after the first bad one.
    pub(crate) fn take_validation(&self) -> bool {
        let mut state = self.0.lock();
        let is_due = !state.files.is_empty() && state.search.is_none() && !state.are_validated;
        state.are_validated |= is_due;
        is_due && !state.attempt.listed.is_empty()
    }

    /// Adds bad files, and ends the attempt if there are any.
    pub(crate) fn add(&self, files: Vec<(String, BadFile)>) -> Result<()> {
        if files.is_empty() {
            return Ok(());
        }
        let mut state = self.0.lock();
        state.files.extend(files);
        state.search = None;
        state.attempt.has_finding = true;
        Err(too_many())
    }

    /// Ends an attempt that has taken only some suspects, now that their rows were staged.
    pub(crate) fn end_trial(&self) -> Result<()> {
        let mut state = self.0.lock();
        let Some(search) = &mut state.search else { return Ok(()) };
        search.good_count = search.tried_count;
        state.narrow_search();
        state.attempt.has_finding = true;
        Err(too_many())
    }

    /// Takes the error that has ended an attempt, and returns whether another one can get further.
    pub(crate) fn learn(&self, error: &Error) -> bool {
        let mut state = self.0.lock();
        let Attempt { listed, staged, has_finding } = std::mem::take(&mut state.attempt);
        if has_finding {
            return true;
        }
        if listed.is_empty() || !matches!(error.kind(), ErrorKind::Data | ErrorKind::Sql) {
            return false;
        }
        if let Some(file) = error.file() {
            state.search = None;
            return listed.contains(file)
                && state.files.insert(file.to_string(), BadFile::from_error(error)).is_none();
        }
        // The classes of data exceptions, constraint violations and cardinality violations.
        let is_about_rows =
            ["21", "22", "23"].iter().any(|it| error.code().sqlstate().starts_with(it))
                || error.wider_type().is_some();
        if !is_about_rows || staged.is_empty() {
            return false;
        }
        let good_count = state.search.as_ref().map_or(0, |it| it.good_count.min(staged.len() - 1));
        let error = error.clone();
        state.search = Some(Search { suspects: staged, error, good_count, tried_count: 0 });
        state.narrow_search();
        true
    }
}

impl State {
    /// Chooses the files of the next attempt, or ends the search if one suspect is left.
    fn narrow_search(&mut self) {
        let Some(search) = &mut self.search else { return };
        if let [culprit] = &search.suspects[search.good_count..] {
            self.files.insert(culprit.clone(), BadFile::from_error(&search.error));
            self.search = None;
        } else {
            search.tried_count = search.good_count.midpoint(search.suspects.len());
        }
    }
}

/// The error that ends an attempt with a finding. A user sees it only if no attempt is left.
fn too_many() -> Error {
    Error::new(ErrorKind::Limit, "the load has too many bad files")
        .hint("load fewer files at a time")
}
