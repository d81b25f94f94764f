//! A prepared update, which runs once for each row of parameters. All of its runs commit together.

use std::sync::Arc;

use arrow::array::RecordBatch;
use futures::TryStreamExt;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use swath_engine::{Params, TransactionStatus};
use tokio::sync::OwnedRwLockWriteGuard;

use super::parameters;
use super::session::{Call, Prepared};
use super::transaction::BEGIN;
use crate::error::Result;

/// Returns the number of rows that were written.
pub(super) fn run_update(
    call: Call,
    prepared: Prepared,
    batches: BoxStream<'static, Result<RecordBatch>>,
) -> BoxFuture<'static, Result<u64>> {
    Box::pin(async move {
        if prepared.parameter_keys.is_empty() {
            return run_once(&call, &prepared, Params::new()).await;
        }
        let mut rows = ParameterRows { batches, batch: None, next_row: 0 };
        let Some(first) = rows.read(&prepared).await? else {
            if rows.batch.is_some() {
                return Ok(0);
            }
            // Some clients bind the values in a call of its own.
            return run_once(&call, &prepared, prepared.params.clone()).await;
        };
        let Some(second) = rows.read(&prepared).await? else {
            // Alone, it is atomic without a transaction, and restarts after a conflict.
            return run_once(&call, &prepared, first).await;
        };
        let batch = Batch::begin(call).await?;
        let result = batch.run_all(&prepared, first, second, &mut rows).await;
        batch.end(result).await
    })
}

async fn run_once(call: &Call, prepared: &Prepared, params: Params) -> Result<u64> {
    call.start(prepared, params).await?.into_count().await
}

/// The rows of an upload.
struct ParameterRows {
    batches: BoxStream<'static, Result<RecordBatch>>,
    /// The batch that has arrived last.
    batch: Option<RecordBatch>,
    next_row: usize,
}

impl ParameterRows {
    async fn read(&mut self, prepared: &Prepared) -> Result<Option<Params>> {
        loop {
            if let Some(batch) = &self.batch
                && self.next_row < batch.num_rows()
            {
                let params = parameters::row(prepared, batch, self.next_row)?;
                self.next_row += 1;
                return Ok(Some(params));
            }
            let Some(batch) = self.batches.try_next().await? else { return Ok(None) };
            self.batch = Some(batch);
            self.next_row = 0;
        }
    }
}

/// The runs of an update with several rows. Dropping it rolls back a transaction that it has begun.
struct Batch {
    call: Call,
    lock: Option<OwnedRwLockWriteGuard<()>>,
    owns_transaction: bool,
}

impl Batch {
    /// Begins a transaction, unless the client has one.
    async fn begin(call: Call) -> Result<Self> {
        let lock = Arc::clone(&call.batch_lock).write_owned().await;
        let owns_transaction = call.client.session.transaction_status() == TransactionStatus::Idle;
        let batch = Batch { call, lock: Some(lock), owns_transaction };
        if owns_transaction {
            batch.call.run_control(BEGIN).await?;
        }
        Ok(batch)
    }

    /// Reads one row ahead. A canceled upload looks complete until its call is dropped, which then
    /// happens during the last run and not during the commit.
    async fn run_all(
        &self,
        prepared: &Prepared,
        first: Params,
        second: Params,
        rest: &mut ParameterRows,
    ) -> Result<u64> {
        let mut row_count = self.run(prepared, first).await?;
        let mut next = Some(second);
        while let Some(params) = next {
            next = rest.read(prepared).await?;
            row_count += self.run(prepared, params).await?;
        }
        Ok(row_count)
    }

    async fn run(&self, prepared: &Prepared, params: Params) -> Result<u64> {
        self.call.start_locked(prepared, params).await?.into_count().await
    }

    async fn end(mut self, result: Result<u64>) -> Result<u64> {
        if !self.owns_transaction {
            return result;
        }
        let sql = if result.is_ok() { "COMMIT" } else { "ROLLBACK" };
        let ended = self.call.run_control(sql).await;
        self.owns_transaction = false;
        match (result, ended) {
            (Err(error), Err(kept)) => Err(error.detail(kept.message.clone())),
            (result, ended) => ended.and(result),
        }
    }
}

impl Drop for Batch {
    fn drop(&mut self) {
        if self.owns_transaction
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
        {
            let call = self.call.clone();
            let lock = self.lock.take();
            runtime.spawn(async move {
                // The client no longer waits for the outcome.
                let _ = call.run_control("ROLLBACK").await;
                drop(lock);
            });
        }
    }
}
