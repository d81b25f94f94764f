//! Detects the tables that were rewritten after a snapshot.
//!
//! A snapshot fixes only the rows. The server always uses the latest definition of a table, and a
//! table that was truncated, rewritten or swapped since then looks empty. So after a connection has
//! locked what it reads, it looks for definitions that a later transaction has changed.

use swath_common::error::{Error, Result};
use tokio_postgres::types::Type;

use super::connection::{Connection, request_error};
use super::findings::Findings;

/// The tables and views that this connection has locked, other than those in `$1`, and whether the
/// definition of each has changed. The snapshot then lacks it, or shows a row of a system catalog
/// whose `xmax` has committed. That has 32 bits, so it is counted from the start of the snapshot.
const LIST_LOCKED: &str = "
    SELECT id, id::regclass::text,
        NOT EXISTS (SELECT FROM pg_catalog.pg_class WHERE oid = id) OR EXISTS (
            SELECT FROM (
                SELECT xmax FROM pg_catalog.pg_class WHERE oid = id UNION ALL
                SELECT xmax FROM pg_catalog.pg_attribute WHERE attrelid = id UNION ALL
                SELECT xmax FROM pg_catalog.pg_inherits WHERE inhparent = id UNION ALL
                SELECT xmax FROM pg_catalog.pg_rewrite WHERE ev_class = id
            ) definitions(deleter),
            LATERAL (SELECT (deleter::text::int8 - oldest) & 4294967295) later(distance)
            WHERE CASE WHEN deleter::text <> '0' AND distance < 2147483648
                THEN pg_catalog.txid_status(oldest + distance) = 'committed' END)
    FROM (
        SELECT DISTINCT relation FROM pg_catalog.pg_locks
        WHERE pid = pg_catalog.pg_backend_pid() AND locktype = 'relation'
          AND relation >= 16384 AND relation <> ALL ($1)
          AND pg_catalog.pg_get_indexdef(relation) IS NULL
    ) locked(id),
    pg_catalog.txid_snapshot_xmin(pg_catalog.txid_current_snapshot()) oldest";

/// Fails, so that the statement starts again, if the connection has locked a relation that has
/// changed since its snapshot. Otherwise returns the OIDs of those that were not `known`.
pub(crate) async fn check_not_rewritten(
    connection: &mut Connection,
    known: &[u32],
    findings: &Findings,
) -> Result<Vec<u32>> {
    let rows = connection.query(LIST_LOCKED, &[(&known, Type::OID_ARRAY)]).await;
    let server = &connection.route.server;
    let fail = |error| request_error(server, "check the tables of", &error);
    let mut unchanged = Vec::new();
    let mut changed: Vec<String> = Vec::new();
    for row in rows.map_err(fail)? {
        if row.try_get(2).map_err(fail)? {
            changed.push(row.try_get(1).map_err(fail)?);
        } else {
            unchanged.push(row.try_get(0).map_err(fail)?);
        }
    }
    let Some(name) = changed.first() else { return Ok(unchanged) };
    let message = format!("{name} of {server} was rewritten or altered after the statement began");
    findings.add_rewritten_tables(server, changed);
    Err(Error::data(message).hint("run the statement again").transient())
}
