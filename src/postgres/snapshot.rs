//! The state of a database that one statement sees.
//!
//! The first connection exports its snapshot, and holds a lock on all that the statement reads. A
//! scan uses it if it is free, and otherwise another one, which imports the snapshot. If the server
//! grants no other, the scans take turns on the first.
//!
//! Invariant: no scan starts before all planned scans have their locks, and their tables are known
//! to be as the snapshot shows them.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use swath_common::error::{Error, Result};
use tokio::sync::{Mutex, OwnedMutexGuard};

use super::connection::{Connection, Route, quote_text, request_error};
use super::findings::Findings;
use super::login::log_in;
use super::parameters::Server;
use super::rewrites::check_not_rewritten;

/// The settings make the text of a value exact, and independent of the user's preferences. A scan
/// that begins in the middle of a table would give its rows in another order each time.
const SETTINGS: &str = "SET LOCAL DateStyle = 'ISO'; SET LOCAL IntervalStyle = 'postgres';
    SET LOCAL extra_float_digits = 3; SET LOCAL bytea_output = 'hex';
    SET LOCAL synchronize_seqscans = off; SET LOCAL idle_in_transaction_session_timeout = 0";
/// A process may end before its request to cancel is sent. Servers before version 14, and those on
/// Windows, reject this.
const WATCH_CLIENT: &str = "SET client_connection_check_interval = 1000";
/// How long the scan of a whole table waits for the first connection before it opens another.
const JOIN_DELAY: Duration = Duration::from_millis(20);

/// The snapshots of one statement, one for each server. Its clones share them.
#[derive(Debug, Clone, Default)]
pub struct Snapshots {
    taken: Arc<Mutex<Vec<Arc<Snapshot>>>>,
    findings: Findings,
}

impl Snapshots {
    /// The snapshots of a new attempt at a statement.
    pub fn new(findings: Findings) -> Self {
        Snapshots { taken: Arc::default(), findings }
    }

    pub(crate) async fn get(&self, server: &Server) -> Result<Arc<Snapshot>> {
        let mut snapshots = self.taken.lock().await;
        if let Some(known) = snapshots.iter().find(|it| it.server() == server) {
            return Ok(Arc::clone(known));
        }
        let snapshot = Arc::new(Snapshot::take(server, self.findings.clone()).await?);
        snapshots.push(Arc::clone(&snapshot));
        Ok(snapshot)
    }
}

pub(crate) struct Snapshot {
    route: Arc<Route>,
    /// Each task that holds it or waits for it has a clone.
    first: Arc<Mutex<Connection>>,
    id: String,
    /// Whether the server can scan a range of a table's pages, as from version 14 on.
    pub(crate) scans_ranges: bool,
    /// Whether it can hold any string.
    pub(crate) is_utf8: bool,
    pub(crate) findings: Findings,
    pending: parking_lot::Mutex<Vec<Precondition>>,
    /// Held while preconditions run. After one has failed, no scan may start.
    outcome: Mutex<Result<()>>,
    /// The OIDs of the relations that the first connection has locked and checked.
    locked: parking_lot::Mutex<Vec<u32>>,
}

/// A query that runs before the next scan.
#[derive(Clone)]
pub(crate) struct Precondition {
    pub(crate) sql: String,
    /// For the error of the query, such as `read public.orders from`.
    pub(crate) action: String,
    /// Set if the query must return no row. Makes the error from the strings of the first, or from
    /// the error of the query.
    pub(crate) violation: Option<Arc<Violation>>,
}

type Violation = dyn Fn(Result<Vec<String>>) -> Error + Send + Sync;

/// The connection of a scan.
pub(crate) enum Lease {
    First(OwnedMutexGuard<Connection>),
    Own(Box<Connection>),
}

impl Lease {
    pub(crate) fn connection(&mut self) -> &mut Connection {
        match self {
            Lease::First(connection) => connection,
            Lease::Own(connection) => connection,
        }
    }

    /// Whether another task waits for the same connection.
    pub(crate) fn is_awaited(&self) -> bool {
        // The snapshot and this lease have one reference each.
        matches!(self, Lease::First(guard) if Arc::strong_count(OwnedMutexGuard::mutex(guard)) > 2)
    }
}

impl fmt::Debug for Snapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Snapshot({})", self.server())
    }
}

impl Snapshot {
    async fn take(server: &Server, findings: Findings) -> Result<Self> {
        let sql = "SELECT pg_catalog.pg_export_snapshot(),
            pg_catalog.current_setting('server_version_num')::int >= 140000,
            pg_catalog.current_setting('server_encoding') = 'UTF8'";
        let fail = |error| request_error(server, "take a snapshot of", &error);
        let mut connection = log_in(server).await?;
        begin(&mut connection).await.map_err(fail)?;
        // LOCK takes no snapshot, so a table that is reloaded without pause cannot change again in
        // between. It needs more privileges than a query does.
        for name in findings.rewritten_tables(server) {
            let lock = format!("SAVEPOINT s; LOCK TABLE {name} IN ACCESS SHARE MODE; RELEASE s");
            if connection.execute(&lock).await.is_err() {
                connection.execute("ROLLBACK TO s; RELEASE s").await.map_err(fail)?;
            }
        }
        let rows = connection.query(sql, &[]).await.map_err(fail)?;
        let row = rows.first().ok_or_else(|| Error::internal("the server sent no snapshot"))?;
        Ok(Snapshot {
            route: Arc::clone(&connection.route),
            first: Arc::new(Mutex::new(connection)),
            id: row.try_get(0).map_err(fail)?,
            scans_ranges: row.try_get(1).map_err(fail)?,
            is_utf8: row.try_get(2).map_err(fail)?,
            findings,
            pending: parking_lot::Mutex::default(),
            outcome: Mutex::new(Ok(())),
            locked: parking_lot::Mutex::default(),
        })
    }

    pub(crate) fn server(&self) -> &Server {
        &self.route.server
    }

    /// `action` is such as `read public.orders from`.
    pub(crate) fn error(&self, action: &str, error: &tokio_postgres::Error) -> Error {
        request_error(self.server(), action, error)
    }

    /// Waits until the first connection is free.
    pub(crate) async fn first_connection(&self) -> Result<OwnedMutexGuard<Connection>> {
        let mut connection = Arc::clone(&self.first).lock_owned().await;
        // To cancel the query of a scan that has ended early would also end the transaction.
        connection.wait_until_idle().await.map_err(|error| self.error("read from", &error))?;
        Ok(connection)
    }

    pub(crate) fn require(&self, precondition: Precondition) {
        let mut pending = self.pending.lock();
        if pending.iter().all(|known| known.sql != precondition.sql) {
            pending.push(precondition);
        }
    }

    /// Has all that a query reads locked before the next scan starts.
    pub(crate) fn require_locks(&self, query: &str, action: String) {
        self.require(Precondition { sql: lock_statement(query), action, violation: None });
    }

    pub(crate) fn locked_relations(&self) -> Vec<u32> {
        self.locked.lock().clone()
    }

    /// Runs the pending preconditions.
    pub(crate) async fn establish(&self) -> Result<()> {
        let mut outcome = self.outcome.lock().await;
        let pending = self.pending.lock().clone();
        if outcome.is_ok() && !pending.is_empty() {
            *outcome = self.run_preconditions(&pending).await;
            // Not earlier, because this future may be dropped.
            self.pending.lock().drain(..pending.len());
        }
        outcome.clone()
    }

    async fn run_preconditions(&self, pending: &[Precondition]) -> Result<()> {
        let mut connection = self.first_connection().await?;
        for Precondition { sql, action, violation } in pending {
            let fail = |error| self.error(action, &error);
            match (connection.query(sql, &[]).await.map_err(fail), violation) {
                (Ok(ref rows), Some(violation)) if let Some(row) = rows.first() => {
                    let values = (0..row.len()).map(|position| row.try_get(position));
                    return Err(violation(values.collect::<Result<_, _>>().map_err(fail)));
                }
                (Ok(_), _) => {}
                (Err(error), Some(violation)) => return Err(violation(Err(error))),
                (Err(error), None) => return Err(error),
            }
        }
        let known = self.locked_relations();
        let added = check_not_rewritten(&mut connection, &known, &self.findings).await?;
        self.locked.lock().extend(added);
        Ok(())
    }

    /// The connection for a query that is ready first. Another one may be refused, reach another
    /// server through a balancer, or wait behind a statement that waits for the first one's locks.
    pub(crate) async fn lease(&self, query: &str, is_range: bool) -> Result<Lease> {
        let join = async {
            if !is_range {
                tokio::time::sleep(JOIN_DELAY).await;
            }
            self.join(query).await
        };
        tokio::select! {
            biased;
            first = self.first_connection() => first.map(Lease::First),
            Ok(own) = join => Ok(own),
        }
    }

    /// Another connection that sees this snapshot, and has the locks for a query.
    pub(crate) async fn join(&self, query: &str) -> Result<Lease, tokio_postgres::Error> {
        let mut connection = Connection::open(&self.route).await?;
        begin(&mut connection).await?;
        let import = format!("SET TRANSACTION SNAPSHOT {}", quote_text(&self.id));
        connection.execute(&import).await?;
        connection.query(&lock_statement(query), &[]).await?;
        Ok(Lease::Own(Box::new(connection)))
    }
}

/// Planning a query locks all that it reads, including partitions and the tables of views.
fn lock_statement(query: &str) -> String {
    format!("EXPLAIN (COSTS off) {query}")
}

async fn begin(connection: &mut Connection) -> Result<(), tokio_postgres::Error> {
    let _ = connection.execute(WATCH_CLIENT).await;
    let mut statements = vec!["BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY".to_string()];
    for name in ["datestyle", "timezone"] {
        let value = connection.route.server.get(name).filter(|value| *value != "default");
        statements.extend(value.map(|value| format!("SET LOCAL {name} = {}", quote_text(value))));
    }
    statements.push(SETTINGS.to_string());
    connection.execute(&statements.join("; ")).await
}
