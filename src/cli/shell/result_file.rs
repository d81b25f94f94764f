//! The file of `-o`, and which statement of a script fills it.
//!
//! It gets the last rows. Only a script without any saves the count of its last write there, and
//! only if the script has not written that file itself.

use std::path::{Path, PathBuf};

use swath_common::units::quote_literal;
use swath_engine::Session;
use swath_output::OutputFormat;
use swath_storage::object_store::is_url;

#[derive(Debug, Clone)]
pub(crate) struct ResultFile {
    pub path: PathBuf,
    pub format: Option<OutputFormat>,
    /// The result of a queued job is outside the sandbox, and need not exist.
    pub is_for_job: bool,
    /// Set if it gets a count: the state of the file before the script.
    earlier_state: Option<FileState>,
}

/// The size and the modification time of a file, as text; `None` if it does not exist.
#[derive(Debug, Clone, PartialEq, Eq)]
struct FileState(Option<String>);

impl ResultFile {
    pub(crate) fn new(path: PathBuf, format: Option<OutputFormat>, is_for_job: bool) -> Self {
        ResultFile { path, format, is_for_job, earlier_state: None }
    }

    /// Lets the file take the count of a write. Call it before the first statement.
    pub(super) fn accept_count(&mut self, session: &Session) {
        self.earlier_state = Some(read_state(&self.path, session));
    }

    pub(super) fn accepts_count(&self) -> bool {
        self.earlier_state.is_some()
    }

    /// Whether the script has written the file since [`ResultFile::accept_count`].
    pub(super) fn is_written(&self, session: &Session) -> bool {
        self.earlier_state.as_ref().is_some_and(|state| *state != read_state(&self.path, session))
    }
}

fn read_state(path: &Path, session: &Session) -> FileState {
    FileState(match path.to_str().filter(|path| is_url(path)) {
        Some(url) => {
            let sql = format!("SELECT bytes, modified FROM files({})", quote_literal(url));
            // Another session, because an error must not concern an open transaction.
            let listed = session.committed_view().and_then(|session| session.query(&sql));
            listed.ok().map(|answer| answer.to_string())
        }
        None => {
            let file = path.metadata().ok().filter(|metadata| metadata.is_file());
            file.map(|file| format!("{} {:?} {:?}", file.len(), file.modified(), file.created()))
        }
    })
}
