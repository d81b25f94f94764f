//! Transaction blocks. The engine keeps their changes, and the connection their settings and
//! whether an error has ended them. The engine's transaction begins with the first statement that
//! needs it.
//!
//! With `--strict-postgres`, the statements of a request that has no BEGIN form an implicit block.
//!
//! With `--autocommit`, each statement commits when it ends. A rollback then succeeds only if
//! nothing was written since the point that it returns to.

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
    start: Checkpoint,
    savepoints: Vec<(String, Checkpoint)>,
    /// Whether it ends with the request of the client.
    is_implicit: bool,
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
        let chained = Some(self.modes());
        match command {
            TransactionCommand::Begin(modes) => {
                match &mut self.transaction {
                    Some(open) if open.is_implicit => open.is_implicit = false,
                    Some(_) => self.warn("a transaction is already in progress"),
                    None => self.begin(false),
                }
                self.set_modes(modes, false).map(|()| "BEGIN")
            }
            TransactionCommand::SetModes { modes, is_default } => {
                self.set_modes(modes, *is_default).map(|()| "SET")
            }
            TransactionCommand::Commit { chains } if !self.is_failed() => {
                let committed = self.end_in_engine("COMMIT").await;
                if let (Err(_), Some(open)) = (&committed, &self.transaction) {
                    *self.settings.lock() = open.start.settings.clone();
                }
                self.end_block(chained.filter(|_| *chains && committed.is_ok()));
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
                self.end_block(chained.filter(|_| *chains));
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

    /// Opens an implicit block if the next statement needs one. `is_last` says that the request
    /// ends with it. Alone, it is atomic without a block, and restarts after a conflict.
    pub(super) fn begin_implicit(&mut self, is_last: bool) {
        let (server, level) = (&self.client.server, self.settings.lock().level(ISOLATION));
        let is_needed = level == IsolationLevel::Serializable
            || server.is_strict_postgres && (!is_last || level != IsolationLevel::ReadCommitted);
        if is_needed && !server.autocommits && self.transaction.is_none() {
            self.begin(true);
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
            (result, ended) => ended.and(result),
        }
    }

    fn has_begun_in_engine(&self) -> bool {
        self.client.session.transaction_status() != TransactionStatus::Idle
    }

    /// Begins the transaction of an open block, unless it has begun.
    pub(super) async fn begin_in_engine(&mut self) -> Result<()> {
        if self.transaction.is_none()
            || self.client.server.autocommits
            || self.has_begun_in_engine()
        {
            return Ok(());
        }
        let (session, params) = (self.client.session.clone(), Params::new());
        let level = self.settings.lock().level(ISOLATION);
        // Many drivers put every statement in a block, also those that change files.
        if !std::mem::replace(&mut self.allows_file_writes, true) {
            session.query_async("SET swath.immediate_file_writes = on", &params).await?;
        }
        session.query_async(&format!("BEGIN ISOLATION LEVEL {level}"), &params).await?;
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
        let level = self.settings.lock().level(DEFAULT_ISOLATION);
        self.client.session.set_default_isolation_level(level);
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

    fn begin(&mut self, is_implicit: bool) {
        let (start, savepoints) = (self.checkpoint(), Vec::new());
        self.settings.lock().begin_transaction();
        self.transaction = Some(Transaction { start, savepoints, is_implicit, is_failed: false });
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
            let set = self.settings.lock().set(isolation, Some(&level.to_string()), false);
            let kept = self.settings.lock().level(isolation).to_string().to_uppercase();
            match set {
                Err(_) if self.client.server.autocommits => self.warn(&format!(
                    "the isolation level is {kept}: each statement sees the latest files"
                )),
                // Released versions accept these levels at any time.
                Err(error) if level != IsolationLevel::Serializable => {
                    self.warn(&format!("{}; it stays {kept}", error.message));
                }
                set => set?,
            }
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
