//! A table, a view or a query of a server, as a table of DataFusion.

use std::sync::Arc;

use datafusion::arrow::datatypes::{Field, Schema, SchemaRef};
use datafusion::catalog::{Session, TableProvider};
use datafusion::common::Statistics;
use datafusion::common::stats::Precision;
use datafusion::logical_expr::{Expr, TableProviderFilterPushDown, TableType};
use datafusion::physical_plan::ExecutionPlan;
use swath_common::error::{Error, Result};
use swath_common::forward_scan;
use swath_common::logical_type::LogicalTypes;
use swath_common::notes::Notes;
use swath_common::units::unique_names;

use super::catalog::{Origin, find_table};
use super::filters::Filters;
use super::parameters::Server;
use super::scan::{PostgresScanExec, Scan};
use super::snapshot::{Snapshot, Snapshots};
use super::types::ColumnType;

/// A connection is worth opening for this many pages, of 8 KiB each.
const RANGE_PAGES_MIN: i64 = 512;
/// Limit (Reading): Connections that read one table of PostgreSQL
const CONNECTIONS_MAX: usize = 8;
/// The length of a range whose rows may have to wait for those before it.
const SHORT_RANGE_PAGES: i64 = 256;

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
    pub(crate) kind: ColumnType,
}

impl Column {
    /// The SQL of the value that the server sends.
    pub(crate) fn sent_value(&self) -> String {
        self.kind.conversion.apply(&self.alias)
    }
}

/// A relation at the snapshot of a statement.
#[derive(Debug)]
pub struct PostgresTable {
    pub(crate) snapshot: Arc<Snapshot>,
    pub(crate) origin: Arc<Origin>,
    pub(crate) columns: Vec<Column>,
    schema: SchemaRef,
    thread_count: usize,
    notes: Notes,
}

impl PostgresTable {
    /// Finds the columns of a relation. `zone` and `thread_count` are those of the session.
    ///
    /// # Errors
    /// When the server cannot be reached, has no such table or rejects the query.
    pub async fn open(
        snapshots: &Snapshots,
        server: &Server,
        relation: &Relation,
        zone: &str,
        thread_count: usize,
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
                (Origin::from_query(query), query.to_string())
            }
        };
        let prepared = snapshot.first_connection().await?.prepare(&query).await;
        let action = origin.action();
        let prepared = prepared.map_err(|error| snapshot.error(&action, &error))?;
        if prepared.columns().is_empty() {
            return Err(Error::data(format!("cannot {action} {server}: it has no columns"))
                .hint("swath only reads from PostgreSQL"));
        }
        let names = unique_names(prepared.columns().iter().map(|it| it.name().to_string()));
        let described = prepared.columns().iter().zip(names).enumerate();
        let columns = Vec::from_iter(described.map(|(position, (column, name))| {
            let needed_scale = snapshot.findings.scale(&origin.sql, &name);
            let kind = ColumnType::new(column.type_(), column.type_modifier(), needed_scale);
            Column { name, alias: format!("c{}", position + 1), kind }
        }));
        let zone = Arc::from(zone);
        let fields =
            columns.iter().map(|it| Field::new(&it.name, it.kind.encoding.data_type(&zone), true));
        let schema = Arc::new(Schema::new(Vec::from_iter(fields)));
        Ok(PostgresTable {
            snapshot,
            origin: Arc::new(origin),
            columns,
            schema,
            thread_count,
            notes,
        })
    }

    /// Which of its strings are JSON, UUIDs or enums.
    pub fn logical_types(&self) -> LogicalTypes {
        self.columns.iter().map(|column| column.kind.encoding.logical_type()).collect()
    }

    /// What follows FROM, with the aliases of the columns.
    pub(crate) fn aliased_relation(&self) -> String {
        let aliases = Vec::from_iter(self.columns.iter().map(|it| it.alias.as_str())).join(", ");
        format!("{} AS t({aliases})", self.origin.sql)
    }

    fn filters(&self) -> Filters<'_> {
        Filters { columns: &self.columns, is_utf8: self.snapshot.is_utf8 }
    }

    /// How many connections are worth opening, of those that can be busy.
    fn count_connections(&self, busy_max: usize) -> usize {
        let worthwhile = (self.origin.page_count.unwrap_or(0) / RANGE_PAGES_MIN) as usize;
        let allowed = if self.snapshot.scans_ranges { CONNECTIONS_MAX } else { 1 };
        worthwhile.min(busy_max).clamp(1, allowed)
    }

    /// The condition of each range, and the connections that read them if one task has them all.
    /// With a filter or with partitions, the server would repeat work for each short range.
    fn divide(&self, task_count: usize, is_filtered: bool) -> (Vec<Option<String>>, Option<usize>) {
        let connection_count = self.count_connections(self.thread_count);
        if task_count > 1 || connection_count == 1 || is_filtered || self.origin.has_partitions {
            return (self.ranges(self.count_connections(task_count) as i64), None);
        }
        let range_count = self.origin.page_count.unwrap_or(0) / SHORT_RANGE_PAGES;
        (self.ranges(range_count), Some(connection_count))
    }

    /// The last range has no end, and each row has one `ctid`.
    fn ranges(&self, count: i64) -> Vec<Option<String>> {
        let page_count = self.origin.page_count.unwrap_or(0);
        if count < 2 {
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
        let list = Vec::from_iter(columns.iter().map(Column::sent_value)).join(", ");
        let select = format!("SELECT {list} FROM {}", self.aliased_relation());
        let (ranges, connection_count) = match limit {
            Some(_) => (vec![None], None),
            None => self.divide(state.config().target_partitions(), !filters.is_empty()),
        };
        let queries = Vec::from_iter(ranges.into_iter().map(|range| {
            let conditions = Vec::from_iter(conditions.iter().cloned().chain(range)).join(" AND ");
            let filter = if conditions.is_empty() { "" } else { " WHERE " };
            let limit = limit.map(|count| format!(" LIMIT {}", count.min(i64::MAX as usize)));
            format!("{select}{filter}{conditions}{}", limit.unwrap_or_default())
        }));
        // All ranges read the same partitions.
        self.snapshot.require_locks(&queries[0], self.origin.action());
        Ok(Arc::new(PostgresScanExec::new(Scan {
            snapshot: Arc::clone(&self.snapshot),
            origin: Arc::clone(&self.origin),
            queries,
            connection_count,
            schema: Arc::new(self.schema.project(&positions)?),
            columns,
            filters: filters.to_vec(),
            limit,
            notes: self.notes.clone(),
        })))
    }
}

impl TableProvider for PostgresTable {
    fn schema(&self) -> SchemaRef {
        Arc::clone(&self.schema)
    }

    /// The optimizer evaluates a view once for each mention.
    fn table_type(&self) -> TableType {
        if self.origin.is_computed { TableType::View } else { TableType::Base }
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
