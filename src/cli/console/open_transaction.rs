//! The end of a script or a shell whose transaction was not committed.

use swath_engine::{Session, TransactionStatus};

use super::Report;

/// Rolls back the transaction of a session when it is dropped, with a warning if changes are lost.
pub(crate) struct OpenTransaction<'a> {
    pub(crate) session: &'a Session,
    pub(crate) report: &'a Report,
}

impl Drop for OpenTransaction<'_> {
    fn drop(&mut self) {
        match self.session.transaction_status() {
            TransactionStatus::Idle => return,
            TransactionStatus::Unchanged => {}
            _ => self.report.warn("rolled back the transaction, which was not committed"),
        }
        if let Err(error) = self.session.query("ROLLBACK") {
            self.report.warn(error.message());
        }
    }
}
