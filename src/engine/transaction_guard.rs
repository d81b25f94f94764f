//! A transaction as a value, which rolls back when it is dropped.

use std::ops::Deref;

use swath_common::error::{Error, ErrorCode, Result};

use super::catalog::transaction::TransactionStatus;
use super::results::answer::Answer;
use super::session::Session;

/// An open transaction; see [`Session::transaction`]. It has the methods of its session.
///
/// [`Transaction::commit`] and [`Transaction::rollback`] block. In async code, run `COMMIT` with
/// [`Session::query_async`]. After the error code `SerializationFailure`, run the transaction
/// again.
#[derive(Debug)]
#[must_use = "the transaction is rolled back when this is dropped"]
pub struct Transaction {
    session: Session,
    id: u64,
}

impl Session {
    /// Runs `BEGIN`, and returns a guard that rolls back when it is dropped without a commit, as
    /// after an early return or a panic. The clones of the session share the transaction.
    ///
    /// # Errors
    /// When the session is already in a transaction.
    pub fn transaction(&self) -> Result<Transaction> {
        self.query("BEGIN")?;
        let id = self.runtime.order.lock().transaction_id;
        Ok(Transaction { session: Session { is_guarded: true, ..self.clone() }, id })
    }
}

impl Transaction {
    /// Runs `COMMIT`. The result has no rows, but may have notes.
    ///
    /// # Errors
    /// When a write has failed, another writer conflicts, or a statement has ended the transaction.
    pub fn commit(self) -> Result<Answer> {
        self.end("COMMIT")
    }

    /// Runs `ROLLBACK`.
    ///
    /// # Errors
    /// When a write cannot be undone, or a statement has ended the transaction.
    pub fn rollback(self) -> Result<()> {
        self.end("ROLLBACK").map(drop)
    }

    /// Never ends a later transaction of the session.
    fn end(&self, sql: &str) -> Result<Answer> {
        let is_open = self.session.transaction_status() != TransactionStatus::Idle;
        let is_latest = self.session.runtime.order.lock().transaction_id == self.id;
        if !is_open || !is_latest {
            return Err(Error::sql("the transaction has already ended")
                .with_code(ErrorCode::NoActiveTransaction));
        }
        self.session.query(sql)
    }
}

impl Deref for Transaction {
    type Target = Session;

    fn deref(&self) -> &Session {
        &self.session
    }
}

impl Drop for Transaction {
    fn drop(&mut self) {
        let _ = self.end("ROLLBACK");
    }
}
