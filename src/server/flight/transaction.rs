//! The transaction calls of Flight SQL. A session has one transaction, which is that of the engine.

use bytes::Bytes;
use futures::future::BoxFuture;
use swath_engine::binding::TransactionStep;
use swath_engine::{Effect, Params, TransactionStatus};

use super::session::{FlightSession, Prepared, new_handle};
use crate::error::{ClientError, Result, sqlstate};

pub(super) const BEGIN: &str = "BEGIN ISOLATION LEVEL READ COMMITTED";

impl FlightSession {
    /// Returns the ID of the transaction.
    pub(super) async fn begin_transaction(&self) -> Result<Bytes> {
        let _shared = self.batch_lock.read().await;
        self.run_control(BEGIN).await?;
        Ok(self.transaction_id.lock().insert(new_handle()).clone())
    }

    pub(super) async fn end_transaction(&self, id: &Bytes, commits: bool) -> Result<()> {
        self.check_transaction_id(id)?;
        self.run_control(if commits { "COMMIT" } else { "ROLLBACK" }).await
    }

    /// It takes no slot, so that a full queue cannot reject a rollback.
    pub(super) fn run_control(&self, sql: &'static str) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let (session, log) = (&self.client.session, self.client.log(sql));
            session.set_lock_timeout(Some(self.client.server.limits.statement_timeout));
            let result = session.query_async(sql, &Params::new()).await;
            self.follow_transaction();
            log.finish(result.map(drop).map_err(ClientError::from))
        })
    }

    /// Takes over the state of the engine's transaction.
    pub(super) fn follow_transaction(&self) {
        self.client.entry.set_idle_state(match self.client.session.transaction_status() {
            TransactionStatus::Idle => {
                *self.transaction_id.lock() = None;
                "idle"
            }
            TransactionStatus::Failed => "idle in transaction (aborted)",
            _ => "idle in transaction",
        });
    }

    pub(super) fn check_transaction_id(&self, id: &Bytes) -> Result<()> {
        if self.transaction_id.lock().as_ref() == Some(id) {
            return Ok(());
        }
        let message = "the transaction does not exist or has ended";
        Err(ClientError::new(sqlstate::NO_TRANSACTION, message))
    }

    /// Checks that a write commits when its client expects that. Clients reuse a statement that
    /// they have prepared in one transaction in the next ones.
    pub(super) fn check_transaction(&self, prepared: &Prepared, effect: Effect) -> Result<()> {
        use TransactionStep::{Commit, Rollback};
        let is_open = self.client.session.transaction_status() != TransactionStatus::Idle
            && self.transaction_id.lock().is_some();
        if is_open && matches!(prepared.statement.transaction_step(), Some(Commit | Rollback)) {
            let message = "a statement cannot end a transaction that the driver has begun";
            return Err(ClientError::new(sqlstate::ACTIVE_TRANSACTION, message)
                .hint("call commit() or rollback()"));
        }
        let (code, message) = match (effect, prepared.is_transactional, is_open) {
            (Effect::Write, false, true) => {
                (sqlstate::ACTIVE_TRANSACTION, "cannot write outside the session's transaction")
            }
            (Effect::Write, true, false) => {
                (sqlstate::NO_TRANSACTION, "the transaction of this statement has ended")
            }
            _ => return Ok(()),
        };
        Err(ClientError::new(code, message).hint("prepare the statement again"))
    }
}
