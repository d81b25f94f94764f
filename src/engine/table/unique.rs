//! PRIMARY KEY and UNIQUE. There is no index: a query that can spill looks for a repeated key, unless
//! [`few_keys`] shows that there is none.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, RecordBatch};
use datafusion::arrow::compute::concat_batches;
use datafusion::arrow::datatypes::{DataType, Field, Schema};
use datafusion::arrow::util::display::{ArrayFormatter, FormatOptions};
use datafusion::catalog::TableProvider;
use datafusion::datasource::provider_as_source;
use datafusion::error::DataFusionError;
use datafusion::functions_aggregate::count::count;
use datafusion::logical_expr::{
    Expr, JoinType, LogicalPlan, LogicalPlanBuilder, Operator, binary_expr, ident, lit,
};
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::row_edits::ROW_ID;
use swath_exec::spool::{Spool, SpoolWriter};
use swath_sql::binder::definition::Definition;
use swath_sql::binder::identifiers::is_same_name;

use super::context::Context;
use super::few_keys;
use super::validator::conform;
use crate::runtime::added_keys::NewKeys;

const SHOWN_CHARS_MAX: usize = 60;
const REMOVED_ID: &str = "__swath_removed_id";

/// The keys that a statement writes, and the rows that it removes.
pub(crate) struct KeyCheck {
    /// It spools the columns of the keys and of the partitions.
    new: NewKeys,
    partition_columns: Vec<usize>,
    /// Whether `new` has the keys of several statements, which may add a deleted key again.
    is_deferred: bool,
    /// Row IDs.
    removed: SpoolWriter,
}

/// The rows of a table before a statement. Their columns are found by name.
pub(crate) enum OldRows {
    None,
    /// With row IDs, if the statement removes some.
    All(Arc<dyn TableProvider>),
    /// Those in the partitions of the new rows are replaced.
    OtherPartitions(Arc<dyn TableProvider>),
}

impl KeyCheck {
    pub(crate) fn new(context: &dyn Context, table: &Definition) -> Self {
        let (keys, partition_columns) =
            (table.declared.keys.clone(), table.partition_columns.clone());
        let spooled: BTreeSet<usize> =
            keys.iter().flat_map(|key| &key.columns).chain(&partition_columns).copied().collect();
        let (schema, spooled) = (table.nullable_schema(), Vec::from_iter(spooled));
        let (added, removed) = (context.executor().new_spool(), context.executor().new_spool());
        let new = NewKeys { table: table.name.clone(), schema, keys, spooled, added };
        KeyCheck { new, partition_columns, is_deferred: false, removed }
    }

    /// The check of keys that statements have left to the commit of their transaction.
    pub(crate) fn from_deferred(context: &dyn Context, of: &NewKeys) -> Result<Self> {
        let (mut added, removed) = (context.executor().new_spool(), context.executor().new_spool());
        of.copy_to(&mut added)?;
        let (schema, keys, spooled) = (Arc::clone(&of.schema), of.keys.clone(), of.spooled.clone());
        let new = NewKeys { table: of.table.clone(), schema, keys, spooled, added };
        Ok(KeyCheck { new, partition_columns: Vec::new(), is_deferred: true, removed })
    }

    pub(crate) fn has_keys(&self) -> bool {
        !self.new.keys.is_empty()
    }

    pub(crate) fn add_rows(&mut self, rows: &RecordBatch) -> Result<()> {
        if self.has_keys() {
            let schema = Arc::new(self.new.schema.project(&self.new.spooled)?);
            self.new.added.push(&conform(rows.project(&self.new.spooled)?.columns(), &schema)?)?;
        }
        Ok(())
    }

    /// Records rows that are deleted, or added again with other keys.
    pub(crate) fn remove_rows(&mut self, row_ids: ArrayRef) -> Result<()> {
        if self.has_keys() {
            self.removed.push(&RecordBatch::try_new(Arc::new(removed_schema()), vec![row_ids])?)?;
        }
        Ok(())
    }

    /// Fails with the duplicate values if a new row has the key of another row.
    pub(crate) async fn run(self, context: &dyn Context, old: OldRows) -> Result<()> {
        let added = self.new.added.to_table(&self.new.schema.project(&self.new.spooled)?);
        if added.batch_lens().next().is_none() {
            return Ok(());
        }
        let few_rows = self.few_rows(&added)?;
        let added: Arc<dyn TableProvider> = Arc::new(added);
        for key in &self.new.keys {
            if let (Some(rows), OldRows::All(table)) = (&few_rows, &old) {
                let columns =
                    key.columns.iter().filter_map(|it| self.new.spooled.binary_search(it).ok());
                let keys = rows.project(&Vec::from_iter(columns))?;
                let bounds = &context.catalog().default_schema().bounds;
                if few_keys::are_all_new(&keys, table, bounds)? {
                    continue;
                }
            }
            let found = context.query(&self.select_duplicate(&key.columns, &added, &old)?).await?;
            if let Some(batch) = found.iter().find(|batch| batch.num_rows() > 0) {
                let values = format_row(&batch.columns()[..key.columns.len()], 0);
                let (key, table) = (key.to_sql(&self.new.schema), &self.new.table);
                return Err(Error::data(format!(
                    "duplicate key ({values}) violates {key} of table {table}"
                ))
                .with_code(ErrorCode::UniqueViolation));
            }
        }
        if let (Some(deferred), OldRows::All(_)) = (&context.inherited().deferred_keys, &old) {
            deferred.lock().push(self.new);
        }
        Ok(())
    }

    /// The added rows, if they are few.
    fn few_rows(&self, added: &Spool) -> Result<Option<RecordBatch>> {
        if added.batch_lens().sum::<usize>() > few_keys::NEW_ROWS_MAX {
            return Ok(None);
        }
        let schema = Arc::new(self.new.schema.project(&self.new.spooled)?);
        let batches = added.clone().into_batches().collect::<Result<Vec<_>, _>>()?;
        Ok(Some(concat_batches(&schema, &batches)?))
    }

    /// The query for one key without NULL that several rows have.
    fn select_duplicate(
        &self,
        key: &[usize],
        added: &Arc<dyn TableProvider>,
        old: &OldRows,
    ) -> Result<LogicalPlan, DataFusionError> {
        let select = |rows: LogicalPlanBuilder, prefix: &str| {
            let values =
                key.iter().map(|idx| self.column(&rows, *idx).alias(format!("{prefix}{idx}")));
            let values: Vec<Expr> = values.collect();
            rows.project(values)
        };
        let columns = |prefix: &str| {
            key.iter().map(|idx| ident(format!("{prefix}{idx}"))).collect::<Vec<_>>()
        };
        let mut rows = select(scan("added", added)?, "key")?;
        if self.is_deferred {
            rows = rows.distinct()?;
        }
        if let Some(kept) = self.select_kept(added, old)? {
            let mut kept = select(kept, "key")?;
            // Equality and grouping may disagree on NULL inside a nested value.
            if key.iter().all(|idx| !self.new.schema.field(*idx).data_type().is_nested()) {
                let on =
                    columns("new").into_iter().zip(columns("key")).map(|(new, old)| new.eq(old));
                kept = select(scan("wanted", added)?, "new")?.join_on(
                    kept.build()?,
                    JoinType::RightSemi,
                    on,
                )?;
            }
            rows = rows.union(kept.build()?)?;
        }
        for column in columns("key") {
            rows = rows.filter(column.is_not_null())?;
        }
        rows.aggregate(columns("key"), [count(lit(1_i64)).alias("rows")])?
            .filter(ident("rows").gt(lit(1_i64)))?
            .limit(0, Some(1))?
            .build()
    }

    /// The old rows that the statement leaves with their keys.
    fn select_kept(
        &self,
        added: &Arc<dyn TableProvider>,
        old: &OldRows,
    ) -> Result<Option<LogicalPlanBuilder>, DataFusionError> {
        let removed = self.removed.to_table(&removed_schema());
        let (gone, rows, on) = match old {
            OldRows::None => return Ok(None),
            OldRows::All(rows) if removed.batch_lens().next().is_none() => {
                return scan("old", rows).map(Some);
            }
            OldRows::All(rows) => {
                let gone = scan("removed", &(Arc::new(removed) as _))?.select([0])?;
                (gone, scan("old", rows)?, vec![ident(REMOVED_ID).eq(ident(ROW_ID))])
            }
            OldRows::OtherPartitions(rows) => {
                let (gone, rows) = (scan("replacing", added)?, scan("old", rows)?);
                let is_same = |idx: &usize| {
                    binary_expr(
                        self.column(&gone, *idx),
                        Operator::IsNotDistinctFrom,
                        self.column(&rows, *idx),
                    )
                };
                let on = self.partition_columns.iter().map(is_same).collect();
                (gone, rows, on)
            }
        };
        gone.join_on(rows.build()?, JoinType::RightAnti, on).map(Some)
    }

    /// A column of the table in some rows, with its type. Old rows lack a column that a write adds.
    fn column(&self, rows: &LogicalPlanBuilder, idx: usize) -> Expr {
        let (wanted, all) = (self.new.schema.field(idx), || rows.schema().iter());
        let found = all().find(|(_, field)| field.name() == wanted.name());
        let found =
            found.or_else(|| all().find(|(_, field)| is_same_name(field.name(), wanted.name())));
        datafusion::logical_expr::cast(
            found.map(Expr::from).unwrap_or_default(),
            wanted.data_type().clone(),
        )
    }
}

fn removed_schema() -> Schema {
    Schema::new(vec![Field::new(REMOVED_ID, DataType::UInt64, true)])
}

fn scan(name: &str, rows: &Arc<dyn TableProvider>) -> Result<LogicalPlanBuilder, DataFusionError> {
    LogicalPlanBuilder::scan(name, provider_as_source(Arc::clone(rows)), None)
}

/// The values of a row, for a message.
pub(super) fn format_row(columns: &[ArrayRef], row: usize) -> String {
    let options = FormatOptions::new().with_null("NULL");
    let format_value = |column: &ArrayRef| {
        let formatter = ArrayFormatter::try_new(column.as_ref(), &options);
        let text = formatter.and_then(|it| it.value(row).try_to_string()).unwrap_or_default();
        match text.char_indices().nth(SHOWN_CHARS_MAX) {
            Some((end, _)) => format!("{}...", &text[..end]),
            None => text,
        }
    };
    columns.iter().map(format_value).collect::<Vec<_>>().join(", ")
}
