//! Writes that have no rollback: to plain files in an object store, and to the tables of a program.

use swath_common::error::{Error, Result};
use swath_common::notes::NoteKind;

use crate::catalog::transaction::TransactionStatus;
use crate::planner::Planner;

/// Whether such a write to `target` is in a transaction. Fails unless the session allows that.
pub(crate) fn check_immediate_write(planner: &Planner<'_>, target: &str) -> Result<bool> {
    if planner.catalog.transaction_status() == TransactionStatus::Idle {
        return Ok(false);
    }
    if planner.executor.runtime.settings().immediate_file_writes {
        return Ok(true);
    }
    Err(Error::unsupported(format!("changing {target} in a transaction"))
        .hint("run the statement outside the transaction")
        .hint("to let it commit at once: SET swath.immediate_file_writes = on"))
}

pub(crate) fn report_immediate_write(planner: &Planner<'_>) {
    planner.catalog.record_immediate_write();
    let message = "the statement is already committed: ROLLBACK cannot undo it";
    planner.executor.notes.add(NoteKind::Committed, message.to_string());
}
