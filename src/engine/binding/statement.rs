//! What a language binding or a server asks about a statement, and the checks that it can attach.

use std::sync::Arc;

use swath_common::notes::{Note, NoteCheck};
use swath_sql::statement::Statement as SqlStatement;
use swath_sql::statement::transaction::TransactionControl;

use crate::planner::statement::Statement;
use crate::runtime::update_check::UpdateCheck;

/// What a statement does to the transaction of its session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TransactionStep {
    /// It starts one.
    Begin,
    /// It ends it and keeps the changes.
    Commit,
    /// It ends it and undoes the changes.
    Rollback,
    /// It returns to a savepoint.
    RollbackTo,
    /// It changes its savepoints or modes.
    Other,
}

impl Statement {
    /// `None` if it is not transaction control.
    pub fn transaction_step(&self) -> Option<TransactionStep> {
        let SqlStatement::Transaction(control) = &self.parsed else { return None };
        Some(match control {
            TransactionControl::Begin { .. } => TransactionStep::Begin,
            TransactionControl::Commit => TransactionStep::Commit,
            TransactionControl::Rollback => TransactionStep::Rollback,
            TransactionControl::RollbackTo(_) => TransactionStep::RollbackTo,
            _ => TransactionStep::Other,
        })
    }

    /// The name of the variable, if it is a SET VARIABLE.
    pub fn assigned_variable(&self) -> Option<&str> {
        let SqlStatement::SetVariable(name, _) = &self.parsed else { return None };
        Some(name.as_str())
    }

    /// The same statement, which fails before it takes effect if `accepts` rejects its notes.
    #[must_use]
    pub fn with_note_check(
        &self,
        accepts: impl Fn(Vec<Note>) -> bool + Send + Sync + 'static,
    ) -> Statement {
        Statement { note_check: Some(NoteCheck(Arc::new(accepts))), ..self.copy() }
    }

    /// The same statement as one of a client. It must see all commits that precede this call.
    #[must_use]
    pub fn with_update_check(&self, check: &UpdateCheck) -> Statement {
        Statement { update_check: Some(check.for_statement()), ..self.copy() }
    }
}
