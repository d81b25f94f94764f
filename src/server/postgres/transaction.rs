//! Transaction blocks. The engine keeps their changes, and the connection their settings and
//! whether an error has ended them. The engine's transaction begins with the first statement that
//! needs it.
//!
//! With `--autocommit`, each statement commits when it ends. A rollback then succeeds only if
//! nothing was written since the point that it returns to.

use swath_engine::{Effect, Params, TransactionStatus};

use super::command::Command;
use super::connection::Connection;
use super::settings::{DEFAULT_READ_ONLY, READ_ONLY, Settings};
use crate::error::{ClientError, Result, sqlstate};

const SAVEPOINTS_MAX: usize = 1000;

#[derive(Debug)]
pub(super) enum TransactionCommand {
    Begin(TransactionModes),
    SetModes { modes: TransactionModes, is_default: bool },
    Commit { chains: bool },
    Rollback { chains: bool },
    Savepoint(String),
    Release(String),
    RollbackTo(String),
}

#[derive(Debug, Default)]
pub(super) struct TransactionModes {
    pub is_read_only: Option<bool>,
    /// REPEATABLE READ or SERIALIZABLE.
    pub asks_for_snapshot: bool,
    pub is_serializable: Option<bool>,
}

#[derive(Debug)]
pub(super) struct Transaction {
    start: Checkpoint,
    savepoints: Vec<(String, Checkpoint)>,
    is_serializable: bool,
    pub is_failed: bool,
}

#[derive(Debug, Clone)]
struct Checkpoint {
    write_count: u64,
    settings: Settings,
}

impl Connection {
    /// Returns the command tag.
    pub(super) async fn run_transaction_command(
        &mut self,
        command: &TransactionCommand,
    ) -> Result<&'static str> {
        match command {
            TransactionCommand::Begin(modes) => {
                if self.transaction.is_some() {
                    self.warn("a transaction is already in progress");
                } else {
                    self.begin();
                }
                self.set_modes(modes, READ_ONLY).map(|()| "BEGIN")
            }
            TransactionCommand::SetModes { modes, is_default } => {
                let setting = if *is_default { DEFAULT_READ_ONLY } else { READ_ONLY };
                self.set_modes(modes, setting).map(|()| "SET")
            }
            TransactionCommand::Commit { chains } if !self.is_failed() => {
                let committed = self.end_in_engine("COMMIT").await;
                if let (Err(_), Some(open)) = (&committed, &self.transaction) {
                    *self.settings.lock() = open.start.settings.clone();
                }
                self.end_block(*chains && committed.is_ok());
                committed.map(|()| "COMMIT")
            }
            TransactionCommand::Commit { chains } | TransactionCommand::Rollback { chains } => {
                // A script of several statements is an implicit transaction.
                let start = self.transaction.as_ref().map(|open| open.start.clone());
                let start = start.unwrap_or_else(|| Checkpoint {
                    write_count: self.write_count_when_ready,
                    ..self.checkpoint()
                });
                let restored = self.end_in_engine("ROLLBACK").await.and(self.restore(start));
                self.end_block(*chains);
                restored.map(|()| "ROLLBACK")
            }
            TransactionCommand::Savepoint(name) => {
                let idx = self.savepoints()?.len();
                if idx >= SAVEPOINTS_MAX {
                    let message =
                        format!("a transaction can have at most {SAVEPOINTS_MAX} savepoints");
                    return Err(ClientError::new(sqlstate::LIMIT_EXCEEDED, message));
                }
                self.begin_in_engine().await?;
                self.run_in_engine(&format!("SAVEPOINT s{idx}")).await?;
                let checkpoint = self.checkpoint();
                self.savepoints()?.push((name.clone(), checkpoint));
                Ok("SAVEPOINT")
            }
            TransactionCommand::Release(name) => {
                let savepoints = self.savepoints()?;
                let idx = position_of(savepoints, name)?;
                savepoints.truncate(idx);
                self.run_in_engine(&format!("RELEASE s{idx}")).await.map(|()| "RELEASE")
            }
            TransactionCommand::RollbackTo(name) => {
                let savepoints = self.savepoints()?;
                let idx = position_of(savepoints, name)?;
                savepoints.truncate(idx + 1);
                let checkpoint = savepoints[idx].1.clone();
                self.transaction.iter_mut().for_each(|open| open.is_failed = false);
                let undone = self.run_in_engine(&format!("ROLLBACK TO s{idx}")).await;
                undone.and(self.restore(checkpoint)).map(|()| "ROLLBACK")
            }
        }
    }

    fn has_begun_in_engine(&self) -> bool {
        self.client.session.transaction_status() != TransactionStatus::Idle
    }

    /// Begins the transaction of an open block, unless it has begun.
    pub(super) async fn begin_in_engine(&mut self) -> Result<()> {
        let Some(open) = self.transaction.as_ref() else { return Ok(()) };
        if self.client.server.autocommits || self.has_begun_in_engine() {
            return Ok(());
        }
        let (session, params) = (self.client.session.clone(), Params::new());
        let begin =
            if open.is_serializable { "BEGIN ISOLATION LEVEL SERIALIZABLE" } else { "BEGIN" };
        // Many drivers put every statement in a block, also those that change files.
        if !std::mem::replace(&mut self.allows_file_writes, true) {
            session.query_async("SET swath.immediate_file_writes = on", &params).await?;
        }
        Ok(session.query_async(begin, &params).await.map(drop)?)
    }

    /// Runs transaction control. It takes no slot, so that a full queue cannot reject a rollback.
    async fn run_in_engine(&mut self, sql: &str) -> Result<()> {
        if !self.has_begun_in_engine() {
            return Ok(());
        }
        let session = self.client.session.clone();
        Ok(session.query_async(sql, &Params::new()).await.map(drop)?)
    }

    /// A commit waits for the locks of its tables no longer than a statement may take.
    async fn end_in_engine(&mut self, sql: &str) -> Result<()> {
        self.portals.retain(|_, portal| portal.is_held);
        let limit = self.settings.lock().lock_timeout();
        let limit = limit.unwrap_or(self.client.server.limits.statement_timeout);
        self.client.session.set_lock_timeout(Some(limit));
        let ended = self.run_in_engine(sql).await;
        // Otherwise later statements would join a transaction that the client considers ended.
        ended.map_err(|error| if self.has_begun_in_engine() { error.fatal() } else { error })
    }

    fn is_failed(&self) -> bool {
        self.transaction.as_ref().is_some_and(|open| open.is_failed)
    }

    /// After an error, the open block can only be rolled back, unless it has nothing to protect.
    pub(super) fn fail_transaction(&mut self) {
        let status = self.client.session.transaction_status();
        let has_changes = matches!(status, TransactionStatus::Changed | TransactionStatus::Failed);
        let is_failed = !self.client.server.autocommits && (self.client.may_write || has_changes);
        self.transaction.iter_mut().for_each(|open| open.is_failed = is_failed);
    }

    pub(super) fn check_allowed_in_transaction(&self, command: &Command) -> Result<()> {
        use TransactionCommand::{Commit, Rollback, RollbackTo};
        match command {
            Command::Empty
            | Command::Transaction(Commit { .. } | Rollback { .. } | RollbackTo(_)) => Ok(()),
            _ if self.is_failed() => {
                let message = "the transaction is aborted by an earlier error";
                Err(ClientError::new(sqlstate::FAILED_TRANSACTION, message)
                    .hint("run ROLLBACK, or ROLLBACK TO a savepoint"))
            }
            Command::DiscardAll if self.has_begun_in_engine() => {
                let message = "DISCARD ALL cannot run inside a transaction";
                Err(ClientError::new(sqlstate::ACTIVE_TRANSACTION, message)
                    .hint("run COMMIT or ROLLBACK first"))
            }
            _ => Ok(()),
        }
    }

    /// Checks that the transaction permits a statement with this effect, and passes its mode to the
    /// engine, which alone sees a `nextval` in a view or macro.
    pub(super) fn check_transaction_mode(&self, effect: Effect) -> Result<()> {
        let is_read_only = self.settings.lock().get(READ_ONLY) != "off";
        self.client.session.set_read_only(is_read_only);
        self.client.session.set_lock_timeout(self.settings.lock().lock_timeout());
        if effect != Effect::Write || !is_read_only {
            return Ok(());
        }
        Err(ClientError::new(sqlstate::READ_ONLY, "cannot write in a read-only transaction"))
    }

    /// Records a statement that has succeeded.
    pub(super) fn record_effect(&mut self, effect: Effect) {
        if matches!(effect, Effect::Read | Effect::Setting) || self.has_begun_in_engine() {
            return;
        }
        if self.transaction.as_ref().is_some_and(|open| open.start.write_count == self.write_count)
        {
            self.warn("the statement is already committed: ROLLBACK cannot undo it");
        }
        self.write_count += 1;
    }

    /// Adds to an error that it did not undo the writes before it, as it would in PostgreSQL.
    pub(super) fn with_committed_writes(&self, error: ClientError) -> ClientError {
        let start = self.transaction.as_ref().map(|open| open.start.write_count);
        match self.write_count - start.unwrap_or(self.write_count_when_ready) {
            0 => error,
            count => {
                error.detail(format!("already committed before this error: {}", writes(count)))
            }
        }
    }

    /// Ends what lasts for a transaction, whether that was a block or a single message.
    pub(super) fn end_transaction(&mut self) {
        self.settings.lock().end_transaction();
        self.portals.retain(|_, portal| portal.is_held);
        self.write_count_when_ready = self.write_count;
    }

    fn begin(&mut self) {
        self.transaction = Some(Transaction {
            start: self.checkpoint(),
            savepoints: Vec::new(),
            is_serializable: self.is_serializable_by_default,
            is_failed: false,
        });
    }

    fn end_block(&mut self, chains: bool) {
        let ended = self.transaction.take();
        if ended.is_none() {
            self.warn("no transaction is in progress");
        }
        let is_read_only = self.settings.lock().get(READ_ONLY).to_string();
        self.end_transaction();
        if chains {
            self.begin();
            if let Some((new, old)) = self.transaction.as_mut().zip(ended) {
                new.is_serializable = old.is_serializable;
            }
            let _ = self.settings.lock().set(READ_ONLY, Some(&is_read_only), true);
        }
    }

    fn checkpoint(&self) -> Checkpoint {
        Checkpoint { write_count: self.write_count, settings: self.settings.lock().clone() }
    }

    fn restore(&self, checkpoint: Checkpoint) -> Result<()> {
        *self.settings.lock() = checkpoint.settings;
        match self.write_count - checkpoint.write_count {
            0 => Ok(()),
            count => {
                let message = format!("cannot roll back: {} already committed", writes(count));
                Err(ClientError::new(sqlstate::NOT_SUPPORTED, message).hint(
                    "each statement commits when it ends; undo the changes with other statements",
                ))
            }
        }
    }

    fn savepoints(&mut self) -> Result<&mut Vec<(String, Checkpoint)>> {
        self.transaction.as_mut().map(|open| &mut open.savepoints).ok_or_else(|| {
            ClientError::new(sqlstate::NO_TRANSACTION, "savepoints require a transaction")
                .hint("run BEGIN first")
        })
    }

    fn set_modes(&mut self, modes: &TransactionModes, setting: &'static str) -> Result<()> {
        if modes.asks_for_snapshot && self.client.server.autocommits {
            self.warn(
                "the isolation level is READ COMMITTED: each statement sees the latest files",
            );
        }
        let has_begun = self.has_begun_in_engine();
        match (modes.is_serializable, &mut self.transaction) {
            (Some(is_on), _) if setting == DEFAULT_READ_ONLY => {
                self.is_serializable_by_default = is_on
            }
            (Some(true), Some(open)) if has_begun && !open.is_serializable => {
                let message = "the isolation level must be set before the first query";
                return Err(ClientError::new(sqlstate::ACTIVE_TRANSACTION, message));
            }
            (Some(is_on), Some(open)) => open.is_serializable = is_on,
            _ => {}
        }
        let Some(is_read_only) = modes.is_read_only else { return Ok(()) };
        self.settings.lock().set(setting, Some(if is_read_only { "on" } else { "off" }), false)
    }
}

fn position_of(savepoints: &[(String, Checkpoint)], name: &str) -> Result<usize> {
    savepoints.iter().rposition(|(known, _)| known == name).ok_or_else(|| {
        ClientError::new(
            sqlstate::UNDEFINED_SAVEPOINT,
            format!("savepoint `{name}` does not exist"),
        )
    })
}

fn writes(count: u64) -> String {
    format!("{count} {}", if count == 1 { "write" } else { "writes" })
}
