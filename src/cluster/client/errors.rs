//! Error mapping: turns gRPC statuses and Ballista's job failures into swath errors.
//!
//! Our own errors cross processes encoded by `Error::to_token`. Ballista and the transport report
//! theirs only as strings, so those are matched by text. An error is marked transient if running
//! the statement again may succeed.

use swath_common::error::{Error, ErrorCode, ErrorKind};
use tonic::Code;

use super::Cluster;
use crate::network::tls::{NOT_A_PEER_HINT, is_key_mismatch};

impl Cluster {
    /// The error for a connection that could not be established.
    pub(super) fn connect_error(&self, cause: &str) -> Error {
        let address = &self.inner.address;
        if is_key_mismatch(cause) {
            return self.inner.key.mismatch_error(address);
        }
        // A server that does not speak TLS.
        let hint = if cause.contains("corrupt message") {
            NOT_A_PEER_HINT
        } else {
            "to start one: swath cluster up, or swath scheduler --listen HOST:PORT"
        };
        let error = Error::data(format!("cannot reach the scheduler at {address}: {cause}"))
            .with_code(ErrorCode::ConnectionFailure)
            .hint(hint);
        // The cluster was working before, so the scheduler may be restarting.
        if self.had_executors() { error.transient() } else { error }
    }

    /// The error for a failed gRPC call to the scheduler.
    pub(super) fn status_error(&self, status: &tonic::Status) -> Error {
        let message = status.message();
        if let Some(decoded) = Error::from_token(message) {
            return decoded;
        }
        let address = &self.inner.address;
        match status.code() {
            Code::Unimplemented => Error::data(format!(
                "the server at {address} is not a swath scheduler"
            ))
            .with_code(ErrorCode::ConnectionFailure)
            .hint(
                "start it with swath scheduler; a plain Ballista scheduler cannot run swath plans",
            ),
            Code::Unavailable => {
                Error::data(format!("lost the connection to the scheduler at {address}: {message}"))
                    .with_code(ErrorCode::ConnectionFailure)
                    .hint("run the statement again when the scheduler is back")
                    .transient()
            }
            _ => Error::data(format!("the scheduler at {address} returned an error: {message}")),
        }
    }

    /// Like [`Self::status_error`], but also discards a broken connection so that the next call
    /// reconnects.
    pub(super) fn reset_and_map_error(&self, status: &tonic::Status) -> Error {
        if matches!(status.code(), Code::Unavailable | Code::Unknown) {
            *self.inner.channel.lock() = None;
        }
        self.status_error(status)
    }
}

pub(super) fn unexpected_reply(expected: &str) -> Error {
    Error::internal(format!("unexpected reply from the cluster: expected {expected}"))
}

/// The error of a failed job.
pub(super) fn job_error(message: &str) -> Error {
    if let Some(decoded) = Error::from_token(message) {
        return decoded;
    }
    if message.contains("Cancelled") || message.contains("cancelled") {
        return Error::new(ErrorKind::Interrupted, "the job was canceled on the cluster")
            .hint("that happens if this process is suspended or cut off; run the statement again");
    }
    Error::data(format!("the statement failed on the cluster: {message}")).transient()
}
