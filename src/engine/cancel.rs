//! Stopping: a statement ends early because its user says so, or its time is up.
//!
//! Invariant: one that is said to have stopped has changed nothing, and will not.

use std::time::Duration;

use tokio::time::Instant;

use super::answer::Handle;
use super::planning_timeout::GRACE;
use crate::common::commit_gate::{CommitGate, interrupted};
use crate::common::error::{Error, ErrorKind, Result};

/// How long a stop waits for a disk or a store to say whether it has taken a commit.
const COMMIT_WAIT: Duration = Duration::from_secs(5);

/// What stops one statement. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub(super) struct Cancellation {
    pub(super) handle: Handle,
    pub(super) gate: CommitGate,
    deadline: Option<Instant>,
}

impl Cancellation {
    /// For a statement that starts now.
    pub(super) fn new(handle: Handle, timeout: Option<Duration>) -> Self {
        let deadline = timeout.and_then(|timeout| Instant::now().checked_add(timeout));
        Cancellation { handle, gate: CommitGate::default(), deadline }
    }

    /// Runs work until it ends, or is stopped.
    pub(super) async fn bounded<T>(&self, work: impl Future<Output = Result<T>>) -> Result<T> {
        tokio::select! {
            biased;
            error = self.after(self.cause()) => Err(error),
            result = work => result.map_err(|error| self.worded(error)),
        }
    }

    /// Asks the statement to stop, and gives it time to delete what it has on disk.
    pub(super) async fn ask(&self) {
        self.handle.cancel();
        tokio::time::sleep(GRACE).await;
    }

    /// Waits until it should have stopped and has not: it computes on one batch, and looks at no clock.
    pub(super) async fn unheeded(&self) -> Error {
        let error = self.after(self.cause()).await;
        tokio::time::sleep(GRACE).await;
        error
    }

    /// Waits for a reason to give the statement up, and then until it can no longer take effect.
    pub(super) async fn after(&self, cause: impl Future<Output = Error>) -> Error {
        let error = cause.await;
        match tokio::time::timeout(COMMIT_WAIT, self.gate.close()).await {
            Ok(()) => error,
            Err(_) => error.hint("its rows were just being published, and may all be in: look before you run it again"),
        }
    }

    async fn cause(&self) -> Error {
        let time_is_up = async {
            match self.deadline {
                Some(deadline) => tokio::time::sleep_until(deadline).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            () = self.handle.cancelled() => interrupted(),
            () = time_is_up => too_late(),
        }
    }

    /// Whoever finds the gate closed does not know why it is.
    fn worded(&self, error: Error) -> Error {
        let is_late = self.deadline.is_some_and(|deadline| deadline <= Instant::now());
        if is_late && error.kind() == ErrorKind::Interrupted { too_late() } else { error }
    }
}

fn too_late() -> Error {
    Error::new(ErrorKind::Limit, "the time limit is reached").hint("give it more with --timeout 5m")
}
