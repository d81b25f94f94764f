//! The commit point: decides, once, whether a statement takes effect or is canceled.
//!
//! A writer passes the gate just before the step that publishes its work. A cancellation closes the
//! gate before it is reported. Only one of them can succeed, so a user who sees "interrupted" can
//! safely run an INSERT again.

use std::time::{Duration, Instant};

use tokio::sync::watch;

use super::error::{Error, ErrorCode, ErrorKind, Result};
use super::notes::Notes;

/// The gate of one statement. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub(crate) struct CommitPoint {
    state: watch::Sender<State>,
    fatal_notes: Option<Notes>,
    pub(crate) lock_timeout: Option<Duration>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
enum State {
    #[default]
    Open,
    Passed,
    Closed,
}

impl CommitPoint {
    /// Makes this handle and its clones refuse to pass if one of these notes is a warning.
    pub(crate) fn refuse_warnings(&mut self, notes: &Notes) {
        notes.set_fatal(true);
        self.fatal_notes = Some(notes.clone());
    }

    /// Fails if the statement is stopped: what is left to do would be in vain.
    pub(crate) fn check(&self) -> Result<()> {
        if *self.state.borrow() == State::Closed { Err(interrupted()) } else { Ok(()) }
    }

    /// Fails if a wait for a lock has to end. After the commit point, it never has to.
    pub(crate) fn check_lock_wait(&self, started: Instant) -> Result<()> {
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

    /// Fails if the statement is stopped; else it no longer can be.
    pub(crate) fn pass(&self) -> Result<()> {
        if let Some(notes) = &self.fatal_notes {
            notes.check_fatal()?;
            notes.set_fatal(false);
        }
        self.turn(State::Open, State::Passed);
        self.check()
    }

    /// Whether the statement takes effect, or has.
    pub(crate) fn is_passed(&self) -> bool {
        *self.state.borrow() == State::Passed
    }

    /// Says that the step behind the gate has failed, and changed nothing.
    pub(crate) fn reopen(&self) {
        self.turn(State::Passed, State::Open);
    }

    /// Closes it; waits for as long as it is passed.
    pub(crate) async fn close(&self) {
        let mut changes = self.state.subscribe();
        while self.check().is_ok() {
            self.turn(State::Open, State::Closed);
            // This gate holds the sender: it is never gone.
            let _ = changes.changed().await;
        }
    }

    fn turn(&self, from: State, to: State) {
        self.state.send_if_modified(|state| {
            let turns = *state == from;
            if turns {
                *state = to;
            }
            turns
        });
    }
}

/// The error of a statement that the user has stopped.
pub(crate) fn interrupted() -> Error {
    Error::new(ErrorKind::Interrupted, "interrupted")
}

/// The error of a statement whose transaction another thread has ended.
pub(crate) fn transaction_ended() -> Error {
    Error::sql("the transaction ended while this statement ran")
        .with_code(ErrorCode::NoActiveTransaction)
        .hint("the statement changed nothing; run it again")
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    #[test]
    fn it_is_passed_or_closed_and_never_both() {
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
