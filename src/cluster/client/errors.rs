//! Error mapping: turns gRPC statuses and Ballista's job failures into swath errors.
//!
//! Our own errors cross processes encoded by `Error::to_word`. Ballista and the transport report
//! theirs only as strings, so those are matched by text. An error is marked transient if running
//! the statement again may succeed.

use tonic::Code;

use super::Cluster;
use crate::common::error::{Error, ErrorCode, ErrorKind};

/// What to do where someone is there, and does not understand.
const SAME_KEY: &str =
    "if the cluster uses a key, pass the same one with --cluster-key FILE or SWATH_CLUSTER_KEY";

impl Cluster {
    /// The error for a connection that could not be established.
    pub(super) fn connect_error(&self, cause: &str) -> Error {
        let address = &self.inner.address;
        // What the system says is that nobody is there.
        let hint = match cause.contains("os error") || !self.inner.key.is_set() {
            true => "to start one: swath cluster up, or swath scheduler --listen HOST:PORT",
            false => SAME_KEY,
        };
        let error = Error::data(format!("cannot reach the scheduler at {address}: {cause}"))
            .with_code(ErrorCode::ConnectionFailure);
        // It was there: somebody may be starting it anew.
        match self.had_members() {
            true => error.hint(hint).transient(),
            false => error.hint(hint),
        }
    }

    /// What a scheduler said no with.
    pub(super) fn status_error(&self, status: &tonic::Status) -> Error {
        let text = status.message();
        if let Some(own) = Error::from_word(text) {
            return own;
        }
        let address = &self.inner.address;
        let is_from_it = std::error::Error::source(status).is_none();
        // Whoever has no key is cut off later.
        let is_there = !text.contains("tcp connect error");
        match status.code() {
            _ if is_there && !is_from_it && !self.had_members() => {
                Error::data(format!("the scheduler at {address} rejected the connection: {text}"))
                    .with_code(ErrorCode::ConnectionFailure)
                    .hint(SAME_KEY)
            }
            Code::Unimplemented => Error::data(format!(
                "the server at {address} is not a swath scheduler"
            ))
            .with_code(ErrorCode::ConnectionFailure)
            .hint(
                "start it with swath scheduler; a plain Ballista scheduler cannot run swath plans",
            ),
            Code::Unavailable => {
                Error::data(format!("lost the connection to the scheduler at {address}: {text}"))
                    .with_code(ErrorCode::ConnectionFailure)
                    .hint("run the statement again when the scheduler is back")
                    .transient()
            }
            _ => Error::data(format!("the scheduler at {address} returned an error: {text}")),
        }
    }

    /// A call that failed; the next one connects anew if the connection broke.
    pub(super) fn reset_and_map_error(&self, status: &tonic::Status) -> Error {
        if matches!(status.code(), Code::Unavailable | Code::Unknown) {
            *self.inner.channel.lock() = None;
        }
        self.status_error(status)
    }
}

pub(super) fn unexpected_reply(what: &str) -> Error {
    Error::internal(format!("unexpected reply from the cluster: expected {what}"))
}

/// The error that a job ended with.
pub(super) fn job_error(text: &str) -> Error {
    if let Some(own) = Error::from_word(text) {
        return own;
    }
    if text.contains("Cancelled") || text.contains("cancelled") {
        return Error::new(ErrorKind::Interrupted, "the job was canceled on the cluster");
    }
    if text.contains("No space left on device") {
        return Error::new(ErrorKind::Limit, "no space left for shuffle files on an executor")
            .with_code(ErrorCode::DiskFull)
            .hint("start executors with --work-dir on a larger disk");
    }
    let error = Error::data(format!("the statement failed on the cluster: {text}"));
    // A disk that fails stays so; of lost executors the next attempt knows.
    if text.contains("IO error") { error } else { error.transient() }
}
