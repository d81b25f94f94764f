//! Cancellation and timeouts.
//!
//! Invariant: a statement that is reported as canceled has changed nothing, and never will.

use std::sync::Arc;
use std::time::Duration;

use swath_common::commit_point::{CommitPoint, interrupted};
use swath_common::error::{Error, ErrorCode, ErrorKind, Result};
use swath_formats::sqlite;
use swath_functions::bounds::Bounds;
use tokio::sync::watch;
use tokio::time::Instant;

use super::handle::Handle;
use super::planning_timeout::GRACE;

/// How long cancellation waits for the outcome of a commit that is in progress.
const COMMIT_WAIT: Duration = Duration::from_secs(5);

/// The cancellation handle, deadline and commit point of one statement. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub(crate) struct Cancellation {
    pub(crate) handle: Handle,
    pub(crate) commit_point: CommitPoint,
    deadline: Option<Instant>,
    stop_reason: watch::Sender<Option<Error>>,
    /// Dropped when the statement ends, although some of its tasks may still be in a kernel.
    alive: Arc<()>,
}

/// Stops one statement. A [`Handle`] would also stop the others that share it.
#[derive(Clone)]
pub(crate) struct Stop {
    reason: watch::Sender<Option<Error>>,
    commit_point: CommitPoint,
}

impl Stop {
    /// When this returns, the statement can no longer start to commit.
    pub(crate) fn request(&self, reason: Error) {
        self.reason.send_replace(Some(reason));
        self.commit_point.close_if_open();
    }

    pub(crate) fn is_requested(&self) -> bool {
        self.reason.borrow().is_some()
    }
}

impl Cancellation {
    /// For a statement that starts now.
    pub(crate) fn new(handle: Handle, timeout: Option<Duration>) -> Self {
        let deadline = timeout.and_then(|timeout| Instant::now().checked_add(timeout));
        Cancellation { handle, deadline, ..Cancellation::default() }
    }

    /// For a new run of the same statement, which keeps its deadline.
    pub(crate) fn for_restart(&self) -> Self {
        Cancellation { handle: self.handle.clone(), deadline: self.deadline, ..Default::default() }
    }

    pub(crate) fn stop(&self) -> Stop {
        Stop { reason: self.stop_reason.clone(), commit_point: self.commit_point.clone() }
    }

    /// Makes kernels stop with the statement. Every kind of cancellation closes the commit point.
    pub(crate) fn attach(&self, bounds: Bounds) -> Bounds {
        bounds.until(self.commit_point.clone(), &self.alive)
    }

    /// The same for the scans of SQLite files.
    pub(crate) fn attach_sqlite(&self, transactions: &sqlite::Transactions) -> sqlite::Scope {
        transactions.scope(&self.commit_point, &self.alive)
    }

    /// Runs work until it completes, or the statement is canceled or times out.
    pub(crate) async fn bounded<T>(&self, work: impl Future<Output = Result<T>>) -> Result<T> {
        tokio::select! {
            biased;
            error = self.after(self.cause()) => Err(error),
            result = work => result.map_err(|error| self.explain_interruption(error)),
        }
    }

    /// Cancels the statement, and gives it time to delete its temporary files.
    pub(crate) async fn request_stop(&self) {
        self.handle.cancel();
        tokio::time::sleep(GRACE).await;
    }

    /// Waits until the statement should have stopped, and for [`GRACE`] more. One that still runs
    /// then is busy with a single batch, and does not check for cancellation.
    pub(crate) async fn ignored(&self) -> Error {
        let error = self.after(self.cause()).await;
        tokio::time::sleep(GRACE).await;
        error
    }

    /// Waits for `cause`, and then until the statement can no longer commit.
    pub(crate) async fn after(&self, cause: impl Future<Output = Error>) -> Error {
        let error = cause.await;
        match tokio::time::timeout(COMMIT_WAIT, self.commit_point.close()).await {
            Ok(()) => error,
            Err(_) => error.hint("the write was being committed and may have succeeded; check before you run it again"),
        }
    }

    async fn cause(&self) -> Error {
        let time_is_up = async {
            match self.deadline {
                Some(deadline) => tokio::time::sleep_until(deadline).await,
                None => std::future::pending().await,
            }
        };
        let mut reasons = self.stop_reason.subscribe();
        let stopped = async {
            reasons.wait_for(Option::is_some).await.ok().and_then(|reason| (*reason).clone())
        };
        tokio::select! {
            biased;
            Some(reason) = stopped => reason,
            () = self.handle.cancelled() => interrupted(),
            () = time_is_up => timeout_error(),
        }
    }

    /// Replaces an interruption by its reason, which code that finds the commit point closed does
    /// not know.
    fn explain_interruption(&self, error: Error) -> Error {
        if error.kind() != ErrorKind::Interrupted {
            return error;
        }
        let is_late = self.deadline.is_some_and(|deadline| deadline <= Instant::now());
        let reason = (*self.stop_reason.borrow()).clone();
        reason.or_else(|| is_late.then(timeout_error)).unwrap_or(error)
    }
}

fn timeout_error() -> Error {
    Error::new(ErrorKind::Limit, "statement timed out")
        .with_code(ErrorCode::QueryCanceled)
        .hint("raise the limit with --timeout 5m")
}
