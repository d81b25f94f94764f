//! The state that all connections share, and a client that has logged in.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicI32, Ordering};

use swath_engine::{Effect, Engine, Session, SessionOptions, Statement, TransactionStatus};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::activity::{Activity, ActivityView, Entry};
use super::error::{ClientError, Result, sqlstate};
use super::execution::Execution;
use super::limits::RESERVED_CONNECTIONS;
use super::log::{Log, LogEntry, MaskedSql};
use super::queue::Queue;
use super::throttle::Throttle;
use super::tls::Tls;
use super::{Access, Limits, ServerBuilder, Users};

/// Parsing a longer text takes enough time and memory to count as a running statement.
const LONG_TEXT_BYTES: usize = 32 << 10;
/// Parsing such a text takes less time than moving the other tasks of its thread elsewhere.
const SHORT_TEXT_BYTES: usize = 512;

#[derive(Debug)]
pub(super) struct Shared {
    engine: Engine,
    allows_writes: bool,
    connections: Arc<Semaphore>,
    /// For administrators, when the others are taken.
    reserved_connections: Arc<Semaphore>,
    last_id: AtomicI32,
    activity: Activity,
    administrators: Vec<String>,
    pub users: Users,
    pub throttle: Throttle,
    pub tls: Option<Tls>,
    pub limits: Limits,
    pub log: Log,
    pub queue: Queue,
    /// Canceled when a shutdown begins.
    pub draining: CancellationToken,
    /// Canceled when running statements may no longer finish.
    pub stopped: CancellationToken,
    /// What a shutdown waits for.
    pub tasks: TaskTracker,
}

impl Shared {
    pub(super) fn new(options: ServerBuilder) -> Self {
        let ServerBuilder {
            engine, users, administrators, allows_writes, tls, limits, log, ..
        } = options;
        Shared {
            engine,
            allows_writes,
            connections: Arc::new(Semaphore::new(limits.connections.min(Semaphore::MAX_PERMITS))),
            reserved_connections: Arc::new(Semaphore::new(RESERVED_CONNECTIONS)),
            last_id: AtomicI32::new(0),
            activity: Activity::default(),
            administrators,
            queue: Queue::new(&limits, users.count()),
            users,
            throttle: Throttle::new(&limits),
            tls,
            limits,
            log,
            draining: CancellationToken::new(),
            stopped: CancellationToken::new(),
            tasks: TaskTracker::new(),
        }
    }

    pub(super) fn admit_connection(&self, user: &str) -> Result<OwnedSemaphorePermit> {
        let take = |permits: &Arc<Semaphore>| Arc::clone(permits).try_acquire_owned().ok();
        let is_administrator = self.administrators.iter().any(|name| name == user);
        let reserved = || is_administrator.then(|| take(&self.reserved_connections)).flatten();
        take(&self.connections).or_else(reserved).ok_or_else(|| {
            let message = format!("too many connections (limit: {})", self.limits.connections);
            ClientError::new(sqlstate::TOO_MANY_CONNECTIONS, message)
                .hint("close a connection, or restart the server with a higher --max-connections")
        })
    }

    pub(super) fn new_session(&self, is_read_only: bool) -> Session {
        let share = self.engine.memory_limit() / self.limits.running_statements.max(1);
        let options = SessionOptions::default()
            .restricted(true)
            .infer_common_types(true)
            .read_only(is_read_only)
            .memory_bytes(self.limits.statement_memory_bytes.unwrap_or(share));
        self.engine.session_with(options)
    }
}

/// A login attempt.
#[derive(Debug, Clone, Copy)]
pub(super) struct Login<'a> {
    pub protocol: &'static str,
    pub peer: SocketAddr,
    pub user: &'a str,
}

#[derive(Debug)]
pub(super) struct Client {
    pub server: Arc<Shared>,
    pub id: i32,
    pub user: String,
    pub session: Session,
    pub may_write: bool,
    pub entry: Arc<Entry>,
    /// The fields that begin its log lines.
    label: Arc<str>,
    /// Its permit under the connection limit. A Flight session takes it over.
    pub connection: Option<OwnedSemaphorePermit>,
}

impl Client {
    /// Completes a login. `access` is `None` if the password was wrong.
    pub(super) fn log_in(
        server: &Arc<Shared>,
        login: Login<'_>,
        access: Option<Access>,
    ) -> Result<Self> {
        let Login { protocol, peer, user } = login;
        let label = format!("protocol={protocol} peer={peer} user={user:?}");
        let reject = |error: ClientError| {
            server.log.write(format_args!("{label} login=refused status={}", error.sqlstate));
            error.fatal()
        };
        server.throttle.record(login, access.is_some());
        let access = access.ok_or_else(|| {
            let message = format!("password authentication failed for user \"{user}\"");
            reject(ClientError::new(sqlstate::INVALID_PASSWORD, message))
        })?;
        let connection = server.admit_connection(user).map_err(reject)?;
        let may_write = server.allows_writes && access == Access::Write;
        let id = server.last_id.fetch_add(1, Ordering::Relaxed).wrapping_add(1) & i32::MAX;
        Ok(Client {
            server: Arc::clone(server),
            id,
            user: user.to_string(),
            session: server.new_session(!may_write),
            may_write,
            entry: server.activity.add_client(id, login),
            label: label.into(),
            connection: Some(connection),
        })
    }

    pub(super) fn activity(&self) -> ActivityView {
        self.server.activity.view(&self.user, self.server.administrators.contains(&self.user))
    }

    /// Logs that the client leaves changes that it has not committed, if it does.
    pub(super) fn log_lost_changes(&self) {
        if self.session.transaction_status() == TransactionStatus::Changed {
            let label = &self.label;
            let warning = "rolled back a transaction that was never committed";
            self.server.log.write(format_args!("{label} warning={warning:?}"));
        }
    }

    /// Records the start of a statement that was parsed.
    pub(super) fn log(&self, sql: &str) -> LogEntry {
        self.log_as(sql, MaskedSql::new(sql))
    }

    fn log_as(&self, sql: &str, masked: MaskedSql) -> LogEntry {
        self.entry.set_query(sql, masked.clone());
        LogEntry::new(self.server.log.clone(), Arc::clone(&self.label), masked)
    }

    /// Runs the parser of a text. Only a failure is logged.
    pub(super) async fn parse<T>(&self, sql: &str, parse: impl FnOnce() -> Result<T>) -> Result<T> {
        let mut execution = (sql.len() >= LONG_TEXT_BYTES).then(|| Execution::new(self, None));
        let admitted = match &mut execution {
            Some(execution) => execution.admit().await,
            None => Ok(()),
        };
        let parsed = admitted.and_then(|()| match sql.len() <= SHORT_TEXT_BYTES {
            true => parse(),
            false => tokio::task::block_in_place(parse),
        });
        parsed.or_else(|error| self.log_as(sql, MaskedSql::unparsed()).finish(Err(error)))
    }

    /// The effect of a statement, if the client may run it. The session enforces this too, but does
    /// not know the reason.
    pub(super) fn authorize(&self, statement: &Statement) -> Result<Effect> {
        let effect = self.session.effect(statement);
        if effect != Effect::Write || self.may_write {
            return Ok(effect);
        }
        let (message, hint) = match self.server.allows_writes {
            true => {
                ("the user has read-only access", "give the user write access in the users file")
            }
            false => ("the server is read-only", "to allow writes, start it with --allow-writes"),
        };
        Err(ClientError::new(sqlstate::READ_ONLY, format!("cannot run this statement: {message}"))
            .hint(hint)
            .hint("to name a query for this connection, use CREATE TEMP VIEW"))
    }
}
