//! The state of a database that one statement sees.
//!
//! The first connection exports its snapshot and stays open. Each scan has a connection of its own,
//! which imports it, so all tables and all ranges of a table show the same moment.

use std::fmt;
use std::sync::Arc;

use swath_common::error::Result;
use tokio::sync::Mutex;

use super::connection::{Connection, quote_text};
use super::parameters::Server;
use super::scales::NumericScales;

/// The first connection holds a lock on each table. A change of its definition waits for that, and
/// a scan would wait behind it forever.
const LIMIT_LOCK_WAIT: &str = "SET LOCAL lock_timeout = '30s'";

/// The snapshots of one statement, one for each server. Its clones share them.
#[derive(Debug, Clone, Default)]
pub struct Snapshots {
    taken: Arc<Mutex<Vec<Arc<Snapshot>>>>,
    pub(crate) scales: NumericScales,
}

impl Snapshots {
    /// The snapshots of a new attempt at a statement.
    pub fn new(scales: NumericScales) -> Self {
        Snapshots { taken: Arc::default(), scales }
    }

    pub(crate) async fn get(&self, server: &Server) -> Result<Arc<Snapshot>> {
        let mut snapshots = self.taken.lock().await;
        if let Some(known) = snapshots.iter().find(|it| it.connection.server == *server) {
            return Ok(Arc::clone(known));
        }
        let snapshot = Arc::new(Snapshot::take(server).await?);
        snapshots.push(Arc::clone(&snapshot));
        Ok(snapshot)
    }

    /// The schema and the name of each table and view that the user may read.
    ///
    /// # Errors
    /// When the server cannot be reached or refuses the login.
    pub async fn list_tables(&self, server: &Server) -> Result<Vec<(String, String)>> {
        let sql = r"SELECT n.nspname::text, c.relname::text
            FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
            WHERE c.relkind IN ('r', 'p', 'v', 'm', 'f')
              AND n.nspname !~ '^pg_' AND n.nspname <> 'information_schema'
              AND pg_catalog.has_any_column_privilege(c.oid, 'SELECT')
            ORDER BY n.nspname, c.relname";
        let connection = &self.get(server).await?.connection;
        let fail = |error| connection.error("list the tables of", &error);
        let rows = connection.client.query(sql, &[]).await.map_err(fail)?;
        let names = rows.iter().map(|row| Ok((row.try_get(0)?, row.try_get(1)?)));
        names.collect::<Result<_, _>>().map_err(fail)
    }
}

pub(crate) struct Snapshot {
    pub(crate) connection: Connection,
    id: String,
    /// Whether the server can scan a range of a table's pages, as from version 14 on.
    pub(crate) scans_ranges: bool,
    /// Whether it can hold any string.
    pub(crate) is_utf8: bool,
}

impl fmt::Debug for Snapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Snapshot({})", self.connection.server)
    }
}

impl Snapshot {
    async fn take(server: &Server) -> Result<Self> {
        let sql = "SELECT pg_catalog.pg_export_snapshot(),
            pg_catalog.current_setting('server_version_num')::int >= 140000,
            pg_catalog.current_setting('server_encoding') = 'UTF8'";
        let connection = Connection::open(server).await?;
        let row = connection.client.query_one(sql, &[]).await;
        let values = row.and_then(|row| Ok((row.try_get(0)?, row.try_get(1)?, row.try_get(2)?)));
        let (id, scans_ranges, is_utf8) =
            values.map_err(|error| connection.error("take a snapshot of", &error))?;
        Ok(Snapshot { connection, id, scans_ranges, is_utf8 })
    }

    /// Another connection that sees this snapshot.
    pub(crate) async fn join(&self) -> Result<Connection> {
        let connection = Connection::open(&self.connection.server).await?;
        let id = quote_text(&self.id);
        connection.execute(&format!("SET TRANSACTION SNAPSHOT {id}; {LIMIT_LOCK_WAIT}")).await?;
        Ok(connection)
    }
}
