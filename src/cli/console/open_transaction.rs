//! The end of a script or a shell whose transaction was not committed.

use swath_common::error::{Error, ErrorCode, Result};
use swath_engine::{Session, TransactionStatus};

use super::Report;

/// Rolls back the transaction of a session when it is dropped, with a warning if changes are lost.
pub(crate) struct OpenTransaction<'a> {
    pub(crate) session: &'a Session,
    pub(crate) report: &'a Report,
}

impl OpenTransaction<'_> {
    /// Ends a script that has run without an error.
    ///
    /// # Errors
    /// When it has left a transaction with changes.
    pub(crate) fn end_script(self) -> Result<()> {
        let has_changes = self.has_changes();
        self.roll_back();
        if has_changes {
            return Err(Error::sql(
                "the script lacks a COMMIT, so its transaction changed nothing",
            )
            .with_code(ErrorCode::ActiveTransaction)
            .hint("end it with COMMIT to keep the changes, or with ROLLBACK to discard them"));
        }
        Ok(())
    }

    fn has_changes(&self) -> bool {
        let status = self.session.transaction_status();
        !matches!(status, TransactionStatus::Idle | TransactionStatus::Unchanged)
    }

    fn roll_back(&self) {
        if self.session.transaction_status() != TransactionStatus::Idle
            && let Err(error) = self.session.query("ROLLBACK")
        {
            self.report.warn(error.message());
        }
    }
}

impl Drop for OpenTransaction<'_> {
    fn drop(&mut self) {
        if self.has_changes() {
            self.report.warn("rolled back the transaction, which was not committed");
        }
        self.roll_back();
    }
}
