//! Transaction blocks. The engine keeps their changes, and the connection their settings and
//! whether an error has ended them. The engine's transaction begins with the first statement that
//! needs it.
//!
//! The statements of a request that has no BEGIN form an implicit block. A request is a simple
//! query, or the messages up to a Sync.

use swath_engine::{Effect, IsolationLevel, Params, TransactionStatus};

use super::command::Command;
use super::connection::Connection;
use super::settings::{DEFAULT_ISOLATION, DEFAULT_READ_ONLY, ISOLATION, READ_ONLY, Settings};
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
    pub level: Option<IsolationLevel>,
}

#[derive(Debug)]
pub(super) struct Transaction {
    /// What a rollback restores.
    start: Settings,
    savepoints: Vec<(String, Settings)>,
    /// Whether it ends with the request of the client.
    is_implicit: bool,
    /// Whether the current statement would need no block if the request had no other.
    may_run_alone: bool,
    pub is_failed: bool,
}

impl Connection {
    /// Returns the command tag.
    pub(super) async fn run_transaction_command(
        &mut self,
        command: &TransactionCommand,
    ) -> Result<&'static str> {
        let chained = Some(self.modes());
        match command {
            TransactionCommand::Begin(modes) => {
                match &mut self.transaction {
                    Some(open) if open.is_implicit => open.is_implicit = false,
                    Some(_) => self.warn("a transaction is already in progress"),
                    None => self.begin(false),
                }
                self.settings.lock().begin_transaction();
                self.set_modes(modes, false).map(|()| "BEGIN")
            }
            TransactionCommand::SetModes { modes, is_default } => {
                self.set_modes(modes, *is_default).map(|()| "SET")
            }
            TransactionCommand::Commit { chains } if !self.is_failed() => {
                let committed = self.end_in_engine("COMMIT").await;
                if committed.is_err() {
                    self.restore_settings();
                }
                self.end_block(chained.filter(|_| *chains && committed.is_ok()));
                committed.map(|()| "COMMIT")
            }
            TransactionCommand::Commit { chains } | TransactionCommand::Rollback { chains } => {
                let undone = self.end_in_engine("ROLLBACK").await;
                self.restore_settings();
                self.end_block(chained.filter(|_| *chains));
                undone.map(|()| "ROLLBACK")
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
                let settings = self.settings.lock().clone();
                self.savepoints()?.push((name.clone(), settings));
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
                let settings = savepoints[idx].1.clone();
                *self.settings.lock() = settings;
                self.transaction.iter_mut().for_each(|open| open.is_failed = false);
                self.run_in_engine(&format!("ROLLBACK TO s{idx}")).await.map(|()| "ROLLBACK")
            }
        }
    }

    /// Opens an implicit block if the next statement needs one. `is_last` says that the request
    /// ends with it. Alone, it is atomic without a block, and restarts after a conflict.
    pub(super) fn begin_implicit(&mut self, is_last: bool) {
        let level = self.settings.lock().level(ISOLATION);
        let may_run_alone = is_last && level == IsolationLevel::ReadCommitted;
        if !may_run_alone && self.transaction.is_none() {
            self.begin(true);
        }
        if let Some(open) = &mut self.transaction {
            open.may_run_alone = may_run_alone;
        }
    }

    /// Ends an implicit block according to the result of its request.
    pub(super) async fn end_implicit(&mut self, result: Result<()>) -> Result<()> {
        let Some(open) = self.transaction.as_mut().filter(|open| open.is_implicit) else {
            return result;
        };
        open.is_implicit = false;
        let command = match result {
            Ok(()) => TransactionCommand::Commit { chains: false },
            Err(_) => TransactionCommand::Rollback { chains: false },
        };
        match (result, self.run_transaction_command(&command).await) {
            (Err(error), Err(kept)) if !kept.is_fatal => Err(error.detail(kept.message.clone())),
            (Ok(()), Err(error)) => self.client.log("COMMIT").finish(Err(error)),
            (result, ended) => ended.and(result),
        }
    }

    fn has_begun_in_engine(&self) -> bool {
        self.client.session.transaction_status() != TransactionStatus::Idle
    }

    /// Begins the transaction of an open block, unless it has begun or only one statement would
    /// run in it.
    pub(super) async fn begin_in_engine(&mut self) -> Result<()> {
        let Some(open) = &self.transaction else { return Ok(()) };
        if open.is_implicit && open.may_run_alone || self.has_begun_in_engine() {
            return Ok(());
        }
        self.settings.lock().begin_transaction();
        let level = self.settings.lock().level(ISOLATION);
        let session = self.client.session.clone();
        session.query_async(&format!("BEGIN ISOLATION LEVEL {level}"), &Params::new()).await?;
        self.settings.lock().running_level = session.isolation_level();
        Ok(())
    }

    /// Runs transaction control. It takes no slot, so that a full queue cannot reject a rollback.
    async fn run_in_engine(&mut self, sql: &str) -> Result<()> {
        if !self.has_begun_in_engine() {
            return Ok(());
        }
        let session = self.client.session.clone();
        let answer = session.query_async(sql, &Params::new()).await?;
        answer.notes().iter().for_each(|note| self.inform(&note.message));
        Ok(())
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
        let is_failed = self.client.may_write || has_changes;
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
        let level = self.settings.lock().level(DEFAULT_ISOLATION);
        self.client.session.set_default_isolation_level(level);
        if effect != Effect::Write || !is_read_only {
            return Ok(());
        }
        Err(ClientError::new(sqlstate::READ_ONLY, "cannot write in a read-only transaction"))
    }

    /// Records a statement that has taken effect, and has yet to send its rows.
    pub(super) fn record_effect(&mut self, effect: Effect) {
        if effect == Effect::Write && !self.has_begun_in_engine() {
            self.has_committed_write = true;
        }
    }

    /// Adds to an error that it did not undo the write whose rows it interrupts.
    pub(super) fn with_committed_write(&self, error: ClientError) -> ClientError {
        if !self.has_committed_write {
            return error;
        }
        error.detail("the write was already committed before this error")
    }

    /// Ends what lasts for a transaction, whether that was a block or a single message.
    pub(super) fn end_transaction(&mut self) {
        self.settings.lock().end_transaction();
        self.portals.retain(|_, portal| portal.is_held);
    }

    fn begin(&mut self, is_implicit: bool) {
        let start = self.settings.lock().clone();
        self.transaction = Some(Transaction {
            start,
            savepoints: Vec::new(),
            is_implicit,
            may_run_alone: false,
            is_failed: false,
        });
    }

    /// `chained` has the modes of the block that follows at once, if one does.
    fn end_block(&mut self, chained: Option<TransactionModes>) {
        if self.transaction.take().is_none_or(|ended| ended.is_implicit) {
            self.warn("no transaction is in progress");
        }
        self.end_transaction();
        if let Some(modes) = chained {
            self.begin(false);
            let _ = self.set_modes(&modes, false);
        }
    }

    fn modes(&self) -> TransactionModes {
        let settings = self.settings.lock();
        let is_read_only = Some(settings.get(READ_ONLY) != "off");
        TransactionModes { is_read_only, level: Some(settings.level(ISOLATION)) }
    }

    fn restore_settings(&self) {
        if let Some(open) = &self.transaction {
            *self.settings.lock() = open.start.clone();
        }
    }

    fn savepoints(&mut self) -> Result<&mut Vec<(String, Settings)>> {
        let explicit = self.transaction.as_mut().filter(|open| !open.is_implicit);
        explicit.map(|open| &mut open.savepoints).ok_or_else(|| {
            ClientError::new(sqlstate::NO_TRANSACTION, "savepoints require a transaction")
                .hint("run BEGIN first")
        })
    }

    fn set_modes(&mut self, modes: &TransactionModes, is_default: bool) -> Result<()> {
        let (isolation, setting) = match is_default {
            true => (DEFAULT_ISOLATION, DEFAULT_READ_ONLY),
            false => (ISOLATION, READ_ONLY),
        };
        if let Some(level) = modes.level {
            self.settings.lock().set(isolation, Some(&level.to_string()), false)?;
        }
        let Some(is_read_only) = modes.is_read_only else { return Ok(()) };
        self.settings.lock().set(setting, Some(if is_read_only { "on" } else { "off" }), false)
    }
}

fn position_of(savepoints: &[(String, Settings)], name: &str) -> Result<usize> {
    savepoints.iter().rposition(|(known, _)| known == name).ok_or_else(|| {
        ClientError::new(
            sqlstate::UNDEFINED_SAVEPOINT,
            format!("savepoint `{name}` does not exist"),
        )
    })
}
