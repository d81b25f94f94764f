//! A table, a view or a query of a server, as a table of DataFusion.

use std::sync::Arc;

use datafusion::arrow::datatypes::{Field, Schema, SchemaRef};
use datafusion::catalog::{Session, TableProvider};
use datafusion::common::Statistics;
use datafusion::common::stats::Precision;
use datafusion::logical_expr::{Expr, TableProviderFilterPushDown, TableType};
use datafusion::physical_plan::ExecutionPlan;
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::forward_scan;
use swath_common::logical_type::LogicalTypes;
use swath_common::notes::Notes;
use swath_common::units::unique_names;

use super::connection::quote_name;
use super::filters::Filters;
use super::parameters::Server;
use super::scales::NumericScales;
use super::scan::{PostgresScanExec, Scan};
use super::snapshot::{Snapshot, Snapshots};
use super::types::Encoding;

/// A connection is worth opening for this many pages, of 8 KiB each.
const RANGE_PAGES_MIN: i64 = 512;
/// Limit (Reading): Connections that read one table of PostgreSQL
const RANGES_MAX: usize = 8;

/// The name, the rows and the pages of a table. An exact match of its name comes first. Pages are
/// counted only if the user may read a `ctid` of each row. A partitioned table has those of its
/// largest partition, because a range applies to each.
const FIND_TABLE: &str = "
    SELECT n.nspname::text, c.relname::text, tree.row_count, tree.page_count
    FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace,
    LATERAL (
        WITH RECURSIVE members(id) AS (
            SELECT c.oid UNION
            SELECT inhrelid FROM pg_catalog.pg_inherits JOIN members ON inhparent = id)
        SELECT sum(m.reltuples::float8) FILTER (WHERE m.relkind <> 'p' AND m.reltuples > 0)::int8,
            CASE WHEN bool_and(m.relkind IN ('r', 'm', 'p'))
                AND pg_catalog.has_table_privilege(c.oid, 'SELECT') THEN
                max(pg_catalog.pg_relation_size(m.oid)) / current_setting('block_size')::int8 END
        FROM members JOIN pg_catalog.pg_class m ON m.oid = id
    ) tree(row_count, page_count)
    WHERE c.relkind IN ('r', 'p', 'v', 'm', 'f')
      AND lower(n.nspname::text) = lower($1) AND lower(c.relname::text) = lower($2)
    ORDER BY (n.nspname::text = $1 AND c.relname::text = $2) DESC";

/// What to read from a server.
#[derive(Debug, Clone)]
pub enum Relation {
    /// A table or a view. Case matters only if several names match.
    Table {
        /// Such as `public`.
        schema: String,
        /// Without quotes.
        name: String,
    },
    /// A query in PostgreSQL's SQL.
    Query(String),
}

#[derive(Debug, Clone)]
pub(crate) struct Column {
    pub(crate) name: String,
    /// Its name in the SQL that is sent.
    pub(crate) alias: String,
    pub(crate) encoding: Encoding,
}

/// A relation at the snapshot of a statement.
#[derive(Debug)]
pub struct PostgresTable {
    snapshot: Arc<Snapshot>,
    origin: Origin,
    columns: Vec<Column>,
    schema: SchemaRef,
    scales: NumericScales,
    notes: Notes,
}

#[derive(Debug)]
struct Origin {
    /// For messages and plans.
    shown: String,
    /// What follows FROM.
    sql: String,
    row_count: Option<i64>,
    page_count: Option<i64>,
}

impl PostgresTable {
    /// Finds the columns of a relation. `zone` is the time zone of the session.
    ///
    /// # Errors
    /// When the server cannot be reached, has no such table or rejects the query.
    pub async fn open(
        snapshots: &Snapshots,
        server: &Server,
        relation: &Relation,
        zone: &str,
        notes: Notes,
    ) -> Result<Self> {
        let snapshot = snapshots.get(server).await?;
        let (origin, query) = match relation {
            Relation::Table { schema, name } => {
                let origin = find_table(&snapshot, schema, name).await?;
                let query = format!("SELECT * FROM {}", origin.sql);
                (origin, query)
            }
            // The server parses it alone first, so it cannot end the parentheses around it.
            Relation::Query(text) => {
                let query = text.trim_end_matches(|it: char| it == ';' || it.is_whitespace());
                let sql = format!("({query}\n)");
                let shown = "the query".to_string();
                (Origin { shown, sql, row_count: None, page_count: None }, query.to_string())
            }
        };
        let connection = &snapshot.connection;
        let prepared = connection.client.prepare(&query).await;
        let action = format!("read {} from", origin.shown);
        let prepared = prepared.map_err(|error| connection.error(&action, &error))?;
        if prepared.columns().is_empty() {
            return Err(Error::data(format!("cannot {action} {server}: it has no columns"))
                .hint("swath only reads from PostgreSQL"));
        }
        let names = unique_names(prepared.columns().iter().map(|it| it.name().to_string()));
        let described = prepared.columns().iter().zip(names).enumerate();
        let columns = Vec::from_iter(described.map(|(position, (column, name))| {
            let needed_scale = snapshots.scales.get(&origin.sql, &name);
            let encoding = Encoding::new(column.type_(), column.type_modifier(), needed_scale);
            Column { name, alias: format!("c{}", position + 1), encoding }
        }));
        let zone = Arc::from(zone);
        let fields =
            columns.iter().map(|it| Field::new(&it.name, it.encoding.data_type(&zone), true));
        let schema = Arc::new(Schema::new(Vec::from_iter(fields)));
        let scales = snapshots.scales.clone();
        Ok(PostgresTable { snapshot, origin, columns, schema, scales, notes })
    }

    /// Which of its strings are JSON or UUIDs.
    pub fn logical_types(&self) -> LogicalTypes {
        self.columns.iter().map(|column| column.encoding.logical_type()).collect()
    }

    fn filters(&self) -> Filters<'_> {
        Filters { columns: &self.columns, is_utf8: self.snapshot.is_utf8 }
    }

    /// The condition for each task. The last range has no end, and each row has one `ctid`.
    fn ranges(&self, task_count: usize) -> Vec<Option<String>> {
        let page_count = self.origin.page_count.unwrap_or(0);
        let count = (page_count / RANGE_PAGES_MIN).min(task_count.min(RANGES_MAX) as i64);
        if count < 2 || !self.snapshot.scans_ranges {
            return vec![None];
        }
        let start = |range: i64| format!("'({},0)'::tid", page_count * range / count);
        let ranges = (0..count).map(|range| match range + 1 {
            next if next == count => format!("ctid >= {}", start(range)),
            next => format!("ctid >= {} AND ctid < {}", start(range), start(next)),
        });
        ranges.map(Some).collect()
    }

    async fn plan_scan(
        &self,
        state: &dyn Session,
        projection: Option<&Vec<usize>>,
        filters: &[Expr],
        limit: Option<usize>,
    ) -> datafusion::common::Result<Arc<dyn ExecutionPlan>> {
        let positions = projection.cloned().unwrap_or_else(|| (0..self.columns.len()).collect());
        let columns = Vec::from_iter(positions.iter().map(|at| self.columns[*at].clone()));
        let conditions = filters.iter().map(|filter| {
            let lost = || Error::internal("a pushed filter cannot be sent to PostgreSQL");
            self.filters().translate(filter).ok_or_else(lost)
        });
        let conditions = conditions.collect::<Result<Vec<_>>>()?;
        let list = Vec::from_iter(columns.iter().map(select_item)).join(", ");
        let aliases = Vec::from_iter(self.columns.iter().map(|it| it.alias.as_str())).join(", ");
        let select = format!("SELECT {list} FROM {} AS t({aliases})", self.origin.sql);
        let task_count = if limit.is_some() { 1 } else { state.config().target_partitions() };
        let queries = self.ranges(task_count).into_iter().map(|range| {
            let conditions = Vec::from_iter(conditions.iter().cloned().chain(range)).join(" AND ");
            let filter = if conditions.is_empty() { "" } else { " WHERE " };
            let limit = limit.map(|count| format!(" LIMIT {}", count.min(i64::MAX as usize)));
            format!("{select}{filter}{conditions}{}", limit.unwrap_or_default())
        });
        Ok(Arc::new(PostgresScanExec::new(Scan {
            snapshot: Arc::clone(&self.snapshot),
            shown: self.origin.shown.clone(),
            relation: self.origin.sql.clone(),
            scales: self.scales.clone(),
            queries: queries.collect(),
            schema: Arc::new(self.schema.project(&positions)?),
            columns,
            filters: filters.to_vec(),
            limit,
            notes: self.notes.clone(),
        })))
    }
}

/// A cast to `text` differs from the usual text of some types, such as `inet`.
fn select_item(Column { alias, encoding, .. }: &Column) -> String {
    match encoding {
        Encoding::AsText => format!(
            "CASE WHEN pg_catalog.num_nulls({alias}) = 0 THEN pg_catalog.format('%s', {alias}) END"
        ),
        _ => alias.clone(),
    }
}

async fn find_table(snapshot: &Snapshot, schema: &str, name: &str) -> Result<Origin> {
    let connection = &snapshot.connection;
    let fail = |error| connection.error(&format!("find {schema}.{name} in"), &error);
    let rows = connection.client.query(FIND_TABLE, &[&schema, &name]).await.map_err(fail)?;
    let server = &connection.server;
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
    })
}

impl TableProvider for PostgresTable {
    fn schema(&self) -> SchemaRef {
        Arc::clone(&self.schema)
    }

    fn table_type(&self) -> TableType {
        TableType::Base
    }

    forward_scan!(PostgresTable);

    fn supports_filters_pushdown(
        &self,
        filters: &[&Expr],
    ) -> datafusion::common::Result<Vec<TableProviderFilterPushDown>> {
        let support = filters.iter().map(|filter| match self.filters().translate(filter) {
            Some(_) => TableProviderFilterPushDown::Exact,
            None => TableProviderFilterPushDown::Unsupported,
        });
        Ok(support.collect())
    }

    /// The server's estimate, for the order of joins.
    fn statistics(&self) -> Option<Statistics> {
        let row_count = usize::try_from(self.origin.row_count?).ok()?;
        Some(Statistics::new_unknown(&self.schema).with_num_rows(Precision::Inexact(row_count)))
    }
}
