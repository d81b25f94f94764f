//! The order among the statements that the threads and tasks of one session run at the same time.
//!
//! Invariant: a write runs wholly inside one transaction or wholly outside. `BEGIN`, `COMMIT` and
//! savepoints wait for earlier writes, `ROLLBACK` stops them, and later writes wait for all of
//! these. Every statement waits for a write that was stopped, so its outcome is final.

use std::thread::ThreadId;

use swath_common::commit_point::transaction_ended;
use tokio::sync::watch;

use super::cancel::Stop;

/// What a statement does to the transaction of its session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    Read,
    Write,
    /// A write that may begin and end a transaction, so all later statements wait for it.
    Import,
    Begin,
    /// Also RELEASE and SET TRANSACTION.
    Savepoint,
    Commit,
    /// Also to a savepoint.
    Rollback,
}

#[derive(Default)]
pub(crate) struct StatementOrder {
    running: Vec<Entry>,
    /// Identifies the transaction that began last.
    pub(crate) transaction_id: u64,
    /// The thread that began it, if the caller was bound to one.
    pub(crate) transaction_thread: Option<ThreadId>,
}

struct Entry {
    role: Role,
    stop: Stop,
    /// Closes when the turn is dropped.
    turn: watch::Receiver<()>,
}

/// Held until the outcome of a statement is known.
pub(crate) struct Turn {
    _open: watch::Sender<()>,
}

/// The statements that must end before another one starts.
#[derive(Default)]
pub(crate) struct Predecessors(Vec<watch::Receiver<()>>);

impl StatementOrder {
    pub(crate) fn enqueue(
        &mut self,
        role: Role,
        stop: &Stop,
        has_transaction: bool,
    ) -> (Turn, Predecessors) {
        self.running.retain(|entry| entry.turn.has_changed().is_ok());
        let mut predecessors = Vec::new();
        for earlier in &self.running {
            if (earlier.role, role) == (Role::Write, Role::Rollback) && has_transaction {
                earlier.stop.request(transaction_ended());
            }
            let waits = match (earlier.role, role) {
                (Role::Import | Role::Rollback, _) => true,
                (_, Role::Read) | (Role::Write, Role::Write) => earlier.stop.is_requested(),
                _ => true,
            };
            predecessors.extend(waits.then(|| earlier.turn.clone()));
        }
        let (open, turn) = watch::channel(());
        if role != Role::Read {
            self.running.push(Entry { role, stop: stop.clone(), turn });
        }
        (Turn { _open: open }, Predecessors(predecessors))
    }
}

impl Predecessors {
    pub(crate) async fn wait(self) {
        for mut turn in self.0 {
            // Nothing is ever sent.
            let _ = turn.changed().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::Role::{Begin, Commit, Read, Rollback, Savepoint, Write};
    use super::*;
    use crate::runtime::cancel::Cancellation;

    #[test]
    fn writes_overlap_each_other_but_no_transaction_control() {
        let mut cases = vec![(Write, Write, false), (Write, Read, false)];
        for control in [Begin, Savepoint, Commit, Rollback] {
            cases.extend([(Write, control, true), (control, Write, true), (control, Begin, true)]);
            cases.extend([(Read, control, false), (control, Read, control == Rollback)]);
        }
        for (first, second, waits) in cases {
            let mut order = StatementOrder::default();
            let stops = [(); 2].map(|()| Cancellation::default().stop());
            let (turn, _) = order.enqueue(first, &stops[0], true);
            let (_, predecessors) = order.enqueue(second, &stops[1], true);
            assert_eq!(predecessors.0.len(), usize::from(waits), "{first:?}, {second:?}");
            assert_eq!(stops[0].is_requested(), (first, second) == (Write, Rollback));
            drop(turn);
            assert_eq!(predecessors.wait().now_or_never(), Some(()));
        }
    }
}
