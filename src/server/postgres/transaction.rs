//! Transaction blocks, as far as they can be honored: each statement commits when it ends.
//!
//! Invariant: a rollback succeeds only if nothing was written since the point that it returns to.

use super::connection::Connection;
use super::settings::{DEFAULT_READ_ONLY, READ_ONLY, Settings};
use crate::Effect;
use crate::server::error::{ClientError, Result, sqlstate};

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
}

#[derive(Debug)]
pub(super) struct Transaction {
    start: Checkpoint,
    savepoints: Vec<(String, Checkpoint)>,
}

#[derive(Debug, Clone)]
struct Checkpoint {
    write_count: u64,
    settings: Settings,
}

impl Connection {
    /// Returns the command tag.
    pub(super) fn run_transaction_command(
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
            TransactionCommand::Commit { chains } => {
                self.end_block(*chains);
                Ok("COMMIT")
            }
            TransactionCommand::Rollback { chains } => {
                // A script of several statements is an implicit transaction.
                let start = self.transaction.as_ref().map(|open| open.start.clone());
                let start = start.unwrap_or_else(|| Checkpoint {
                    write_count: self.write_count_when_ready,
                    ..self.checkpoint()
                });
                let restored = self.restore(start);
                self.end_block(*chains);
                restored.map(|()| "ROLLBACK")
            }
            TransactionCommand::Savepoint(name) => {
                let checkpoint = self.checkpoint();
                let savepoints = self.savepoints()?;
                if savepoints.len() >= SAVEPOINTS_MAX {
                    let message =
                        format!("a transaction can have at most {SAVEPOINTS_MAX} savepoints");
                    return Err(ClientError::new(sqlstate::LIMIT_EXCEEDED, message));
                }
                savepoints.push((name.clone(), checkpoint));
                Ok("SAVEPOINT")
            }
            TransactionCommand::Release(name) => {
                let savepoints = self.savepoints()?;
                savepoints.truncate(position_of(savepoints, name)?);
                Ok("RELEASE")
            }
            TransactionCommand::RollbackTo(name) => {
                let savepoints = self.savepoints()?;
                let idx = position_of(savepoints, name)?;
                savepoints.truncate(idx + 1);
                let checkpoint = savepoints[idx].1.clone();
                self.restore(checkpoint).map(|()| "ROLLBACK")
            }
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
        if matches!(effect, Effect::Read | Effect::Setting) {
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
        self.transaction = Some(Transaction { start: self.checkpoint(), savepoints: Vec::new() });
    }

    fn end_block(&mut self, chains: bool) {
        if self.transaction.take().is_none() {
            self.warn("no transaction is in progress");
        }
        let is_read_only = self.settings.lock().get(READ_ONLY).to_string();
        self.end_transaction();
        if chains {
            self.begin();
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
        if modes.asks_for_snapshot {
            self.warn(
                "the isolation level is READ COMMITTED: each statement sees the latest files",
            );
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
