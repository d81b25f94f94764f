//! How a statement enters its session, and what happens when its caller stops waiting for it.

use std::thread::ThreadId;

use swath_common::commit_point::interrupted;
use swath_common::error::Result;
use swath_common::notes::{NoteKind, Notes};
use swath_sql::statement::Statement as SqlStatement;
use swath_sql::statement::transaction::TransactionControl;

use super::Runner;
use super::retry::Attempts;
use crate::catalog::transaction::TransactionStatus;
use crate::planner::statement::{Mode, Statement};
use crate::results::answer::AnswerStream;
use crate::runtime::cancel::Cancellation;
use crate::runtime::planning_timeout::PlanningTimer;
use crate::runtime::statement_order::{Predecessors, Role, Turn};
use crate::statements::effect::{Effect, effect_of};
use crate::statements::transaction::enter_transaction;

/// Stops a statement if the future that waits for its first batch is dropped.
pub(super) struct StopOnDrop<'a> {
    runner: &'a Runner,
    role: Role,
    transaction_id: u64,
    cancellation: Option<Cancellation>,
}

impl StopOnDrop<'_> {
    pub(super) fn disarm(mut self) {
        self.cancellation = None;
    }
}

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        // Stopping a rollback would leave the transaction open.
        let cancellation = self.cancellation.take().filter(|_| self.role != Role::Rollback);
        let Some(cancellation) = cancellation else { return };
        cancellation.stop().request(interrupted());
        // A nested statement shares the handle of its parent, which may go on.
        if self.runner.depth == 0 {
            cancellation.handle.cancel();
        }
        // The caller cannot know whether the statement has taken effect.
        let session = &self.runner.session;
        let is_same = session.runtime.order.lock().transaction_id == self.transaction_id;
        if is_same && matches!(self.role, Role::Write | Role::Import | Role::Commit) {
            session.catalog.record_failed_write();
        }
    }
}

impl Runner {
    /// For a caller that stays on this thread from one statement to the next.
    pub(crate) fn on_thread(mut self, thread: Option<ThreadId>) -> Self {
        self.thread = thread;
        self
    }

    /// A nested statement has no role of its own.
    pub(super) fn find_role(&self, statement: &Statement) -> Role {
        use TransactionControl::{Begin, Commit, Rollback, RollbackTo};
        match &statement.parsed {
            _ if self.depth > 0 || matches!(statement.mode, Mode::Describe(_)) => Role::Read,
            SqlStatement::Transaction(Begin { .. }) => Role::Begin,
            SqlStatement::Transaction(Commit) => Role::Commit,
            SqlStatement::Transaction(Rollback | RollbackTo(_)) => Role::Rollback,
            SqlStatement::Transaction(_) => Role::Savepoint,
            SqlStatement::ExportDatabase(_) | SqlStatement::ImportDatabase(_) => Role::Import,
            parsed => match effect_of(&self.session.catalog, parsed) {
                Effect::Temporary | Effect::Write => Role::Write,
                Effect::Read | Effect::Setting => Role::Read,
            },
        }
    }

    /// Gives a statement its position among those of the session. A nested one runs in the turn of
    /// its parent.
    pub(super) fn enqueue(
        &self,
        role: Role,
        cancellation: &Cancellation,
    ) -> (Option<Turn>, Predecessors, StopOnDrop<'_>) {
        let has_transaction = self.session.catalog.transaction_status() != TransactionStatus::Idle;
        let mut order = self.session.runtime.order.lock();
        let enqueue = || order.enqueue(role, &cancellation.stop(), has_transaction);
        let (turn, predecessors) = (self.depth == 0).then(enqueue).unzip();
        let (transaction_id, cancellation) = (order.transaction_id, Some(cancellation.clone()));
        let guard = StopOnDrop { runner: self, role, transaction_id, cancellation };
        (turn, predecessors.unwrap_or_default(), guard)
    }

    /// Waits for earlier statements, and then runs this one until its first batch.
    pub(super) async fn run_in_turn(
        mut self,
        (role, predecessors): (Role, Predecessors),
        attempts: Attempts,
        (cancellation, timer): (Cancellation, PlanningTimer),
    ) -> Result<AnswerStream> {
        let wait = async {
            predecessors.wait().await;
            Ok(())
        };
        cancellation.bounded(wait).await?;
        let catalog = &self.session.catalog;
        let is_transaction_write =
            self.depth == 0 && enter_transaction(catalog, &attempts.statement)?;
        let begins = role == Role::Begin && catalog.transaction_status() == TransactionStatus::Idle;
        let threads = {
            let mut order = self.session.runtime.order.lock();
            if begins {
                order.transaction_id += 1;
                order.transaction_thread = self.thread;
            }
            order.transaction_thread.zip(self.thread)
        };
        self.joins_other_thread =
            is_transaction_write && threads.is_some_and(|(owner, caller)| owner != caller);
        self.until_first_rows(attempts, role, &cancellation, &timer).await
    }

    /// Called before the write, so that a program that treats notes as errors can prevent it.
    pub(super) fn note_shared_transaction(&self, notes: &Notes) {
        if self.joins_other_thread {
            let message = "this write joins a transaction that another thread began, and is lost \
                           if that is rolled back; give each thread its own session or connection";
            notes.add(NoteKind::SharedTransaction, message);
        }
    }
}
