//! Queries of the system catalog: which tables there are, and how large.

use swath_common::error::{Error, ErrorCode, Result};
use tokio_postgres::types::Type;

use super::connection::quote_name;
use super::parameters::Server;
use super::snapshot::{Snapshot, Snapshots};

/// The tables and views, whether each has rows of its own, and whether the user may read it. The
/// rows of a partition are those of its table.
const LIST_TABLES: &str = "
    SELECT n.nspname::text, c.relname::text,
        c.relkind IN ('r', 'p', 'm') AND NOT c.relispartition AND c.relispopulated AND EXISTS (
            SELECT FROM pg_catalog.pg_attribute
            WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped),
        pg_catalog.has_schema_privilege(n.oid, 'USAGE') IS NOT FALSE
            AND pg_catalog.has_any_column_privilege(c.oid, 'SELECT') IS NOT FALSE
    FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
    WHERE c.relkind IN ('r', 'p', 'v', 'm', 'f')
      AND n.nspname !~ '^pg_' AND n.nspname <> 'information_schema'
    ORDER BY n.nspname, c.relname";

/// The fields of an [`Origin`]. An exact match of the name comes first. Pages are counted only if
/// the user may read a `ctid` of each row. A partitioned table has those of its largest partition,
/// because a range applies to each.
const FIND_TABLE: &str = "
    SELECT n.nspname::text, c.relname::text, tree.*, c.relhassubclass OR c.relkind = 'p'
    FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace,
    LATERAL (
        WITH RECURSIVE members(id) AS (
            SELECT c.oid UNION
            SELECT inhrelid FROM pg_catalog.pg_inherits JOIN members ON inhparent = id)
        SELECT sum(m.reltuples::float8) FILTER (WHERE m.relkind <> 'p' AND m.reltuples > 0)::int8,
            CASE WHEN bool_and(m.relkind IN ('r', 'm', 'p'))
                AND pg_catalog.has_table_privilege(c.oid, 'SELECT') THEN
                max(pg_catalog.pg_relation_size(m.oid)) / current_setting('block_size')::int8 END,
            bool_or(m.relkind IN ('v', 'f')) OR pg_catalog.row_security_active(c.oid)
        FROM members JOIN pg_catalog.pg_class m ON m.oid = id
    ) tree(row_count, page_count, is_computed)
    WHERE c.relkind IN ('r', 'p', 'v', 'm', 'f')
      AND lower(n.nspname::text) = lower($1) AND lower(c.relname::text) = lower($2)
    ORDER BY (n.nspname::text = $1 AND c.relname::text = $2) DESC";

/// A table or a view of a database.
#[derive(Debug)]
pub struct ListedTable {
    /// Such as `public`.
    pub schema: String,
    /// Without quotes.
    pub name: String,
    /// False for a view, a partition and a foreign table, whose rows are kept elsewhere.
    pub has_own_rows: bool,
    /// Whether the user may read a column of it.
    pub is_readable: bool,
}

/// What a scan reads.
#[derive(Debug)]
pub(crate) struct Origin {
    /// For messages and plans.
    pub(crate) shown: String,
    /// What follows FROM.
    pub(crate) sql: String,
    pub(crate) row_count: Option<i64>,
    pub(crate) page_count: Option<i64>,
    /// Whether functions may decide its rows, as in a view. A snapshot does not fix their results.
    pub(crate) is_computed: bool,
    pub(crate) has_partitions: bool,
}

impl Origin {
    pub(crate) fn from_query(query: &str) -> Self {
        Origin {
            shown: "the query".to_string(),
            sql: format!("({query}\n)"),
            row_count: None,
            page_count: None,
            is_computed: true,
            has_partitions: false,
        }
    }

    /// For errors.
    pub(crate) fn action(&self) -> String {
        format!("read {} from", self.shown)
    }
}

impl Snapshots {
    /// The tables and views outside the system's schemas.
    ///
    /// # Errors
    /// When the server cannot be reached or refuses the login.
    pub async fn list_tables(&self, server: &Server) -> Result<Vec<ListedTable>> {
        let snapshot = self.get(server).await?;
        let fail = |error| snapshot.error("list the tables of", &error);
        let rows =
            snapshot.first_connection().await?.query(LIST_TABLES, &[]).await.map_err(fail)?;
        let tables = rows.iter().map(|row| {
            Ok(ListedTable {
                schema: row.try_get(0)?,
                name: row.try_get(1)?,
                has_own_rows: row.try_get(2)?,
                is_readable: row.try_get(3)?,
            })
        });
        tables.collect::<Result<_, _>>().map_err(fail)
    }

    /// Has a listed table locked before the next scan of any table starts.
    ///
    /// # Errors
    /// As [`Snapshots::list_tables`].
    pub async fn plan_lock(&self, server: &Server, schema: &str, name: &str) -> Result<()> {
        let query = format!("SELECT FROM {}.{}", quote_name(schema), quote_name(name));
        self.get(server).await?.require_locks(&query, format!("read {schema}.{name} from"));
        Ok(())
    }
}

pub(crate) async fn find_table(snapshot: &Snapshot, schema: &str, name: &str) -> Result<Origin> {
    let fail = |error| snapshot.error(&format!("find {schema}.{name} in"), &error);
    let mut connection = snapshot.first_connection().await?;
    let rows = connection.query(FIND_TABLE, &[(&schema, Type::TEXT), (&name, Type::TEXT)]).await;
    let rows = rows.map_err(fail)?;
    let server = snapshot.server();
    let Some(row) = rows.first() else {
        return Err(Error::sql(format!("table `{schema}.{name}` does not exist in {server}"))
            .with_code(ErrorCode::UndefinedTable)
            .hint("to list the tables of an attached database: SHOW TABLES FROM name"));
    };
    let found: (&str, &str) = (row.try_get(0).map_err(fail)?, row.try_get(1).map_err(fail)?);
    if rows.len() > 1 && found != (schema, name) {
        return Err(Error::sql(format!(
            "several tables of {server} are named like `{schema}.{name}`"
        ))
        .hint("write the name in double quotes, in its exact case"));
    }
    Ok(Origin {
        shown: format!("{}.{}", found.0, found.1),
        sql: format!("{}.{}", quote_name(found.0), quote_name(found.1)),
        row_count: row.try_get(2).map_err(fail)?,
        page_count: row.try_get(3).map_err(fail)?,
        is_computed: row.try_get(4).map_err(fail)?,
        has_partitions: row.try_get(5).map_err(fail)?,
    })
}
