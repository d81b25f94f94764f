//! The commit point: decides, once, whether a statement takes effect or is canceled.
//!
//! A writer passes the commit point just before the step that publishes its work. A cancellation
//! closes it before it is reported. Only one of them can succeed, so a user who sees "interrupted"
//! can safely run an INSERT again.

use std::time::{Duration, Instant};

use tokio::sync::watch;

use super::error::{Error, ErrorCode, ErrorKind, Result};
use super::notes::{DoubtCheck, Notes, WeakDoubtCheck};

/// The commit point of one statement. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct CommitPoint {
    state: watch::Sender<State>,
    fatal_notes: Option<Notes>,
    doubts: WeakDoubtCheck,
    pub lock_timeout: Option<Duration>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
enum State {
    #[default]
    Open,
    Passed,
    Closed,
}

impl CommitPoint {
    /// Makes [`Self::pass`] fail on this handle and its clones if `notes` contains a warning.
    pub fn fail_on_warnings(&mut self, notes: &Notes) {
        notes.set_fatal(true);
        self.fatal_notes = Some(notes.clone());
    }

    /// Makes [`Self::pass`] fail on this handle and its clones if the statement depends on a doubt.
    pub fn fail_on_doubts(&mut self, doubts: &DoubtCheck) {
        self.doubts = doubts.downgrade();
    }

    /// Fails if the statement is canceled.
    pub fn check(&self) -> Result<()> {
        if *self.state.borrow() == State::Closed { Err(interrupted()) } else { Ok(()) }
    }

    /// Fails if the statement is canceled, or if a lock wait that began at `started` has timed out.
    /// Neither applies once the commit point is passed.
    pub fn check_lock_wait(&self, started: Instant) -> Result<()> {
        match self.lock_timeout {
            Some(timeout) if started.elapsed() >= timeout && !self.is_passed() => {
                let message = format!("another writer held a lock for more than {timeout:?}");
                Err(Error::new(ErrorKind::Limit, message)
                    .with_code(ErrorCode::LockNotAvailable)
                    .hint("try again, or raise lock_timeout"))
            }
            _ => self.check(),
        }
    }

    /// Fails if the statement is canceled. Otherwise, it can no longer be canceled.
    pub fn pass(&self) -> Result<()> {
        if !self.is_passed() {
            self.doubts.check()?;
        }
        if let Some(notes) = &self.fatal_notes {
            notes.check_fatal()?;
            notes.set_fatal(false);
        }
        self.transition(State::Open, State::Passed);
        self.check()
    }

    /// Whether the statement is committing or has committed.
    pub fn is_passed(&self) -> bool {
        *self.state.borrow() == State::Passed
    }

    /// Allows cancellation again, after the publishing step has failed without any effect.
    pub fn reopen(&self) {
        self.transition(State::Passed, State::Open);
    }

    /// Cancels the statement if the commit point is not passed.
    pub fn close_if_open(&self) {
        self.transition(State::Open, State::Closed);
    }

    /// Cancels the statement. If the commit point is passed, waits until it is reopened.
    pub async fn close(&self) {
        let mut changes = self.state.subscribe();
        while self.check().is_ok() {
            self.close_if_open();
            // `self` holds the sender, so the channel cannot close.
            let _ = changes.changed().await;
        }
    }

    fn transition(&self, from: State, to: State) {
        self.state.send_if_modified(|state| {
            let applies = *state == from;
            if applies {
                *state = to;
            }
            applies
        });
    }
}

/// The error of a canceled statement.
pub fn interrupted() -> Error {
    Error::new(ErrorKind::Interrupted, "interrupted")
}

/// The error of a statement whose transaction another thread has ended.
pub fn transaction_ended() -> Error {
    Error::sql("the transaction ended while this statement ran")
        .with_code(ErrorCode::NoActiveTransaction)
        .hint("the statement changed nothing; run it again")
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn a_commit_point_is_passed_or_closed_but_never_both() {
        let commit_point = CommitPoint::default();
        assert!(commit_point.pass().is_ok());
        let mut closing = Box::pin(commit_point.close());
        assert_eq!((&mut closing).now_or_never(), None);
        commit_point.reopen();
        assert_eq!(closing.now_or_never(), Some(()));
        commit_point.reopen();
        assert!(commit_point.pass().is_err());
    }
}
