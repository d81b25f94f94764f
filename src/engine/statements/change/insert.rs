//! INSERT into a table with constraints, or with ON CONFLICT or RETURNING.

use std::collections::HashSet;

use datafusion::arrow::array::{Array, BooleanArray, RecordBatch};
use datafusion::arrow::compute::filter_record_batch;
use datafusion::arrow::datatypes::Schema;
use datafusion::arrow::row::{RowConverter, SortField};
use datafusion::common::TableReference;
use datafusion::execution::TaskContext;
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use datafusion::logical_expr::LogicalPlan;
use datafusion::sql::sqlparser::ast::{ConflictTarget, Insert, Statement, TableObject};
use futures::TryStreamExt;

use super::Change;
use super::assigned_column::names_target;
use super::collect::Changes;
use super::merge::{Source, merge_source};
use crate::common::comparison_key::{equality_key, equality_key_type};
use crate::common::error::{Error, Result};
use crate::engine::constraints::{UniqueKey, table_rules};
use crate::engine::planner::Planner;
use crate::engine::session_catalog::SessionCatalog;
use crate::engine::statements::dml::{as_mem_table, conform, not_a_table, positions};
use crate::engine::stored::rows::plan_stored_rows;
use crate::sql::ast::build;
use crate::sql::binder::identifiers::name_parts;
use crate::sql::statement::on_conflict::{
    Resolution, excluded_side, lower_conflict_clause, take_conflict_clause,
};

/// Whether an INSERT into a table does more than append its rows.
pub(in crate::engine::statements) async fn is_checked_insert(
    catalog: &SessionCatalog,
    insert: &Insert,
) -> Result<bool> {
    let TableObject::TableName(name) = &insert.table else { return Ok(false) };
    let name = TableReference::parse_str(&name.to_string());
    if insert.or.is_some() || insert.replace_into {
        // A program's own table may implement this itself.
        return Ok(catalog.is_stored(&name)
            || catalog
                .context()
                .table_provider(name)
                .await
                .is_ok_and(|it| as_mem_table(&it).is_some()));
    }
    let rules = table_rules(catalog, &name).await?;
    Ok(insert.on.is_some()
        || insert.returning.is_some()
        || insert.table_alias.is_some()
        || !rules.keys.is_empty()
        || !rules.checks.is_empty())
}

pub(super) async fn collect_insert(
    planner: &mut Planner<'_>,
    change: &Change<'_>,
    insert: &Insert,
) -> Result<Changes> {
    // The binder matches the values to the columns, casts them and adds the defaults.
    let template = change.template.clone().ok_or_else(|| not_a_table(&change.name))?;
    let table = TableObject::TableName(planner.add_hidden_table(template));
    let mut plain = Insert { table, table_alias: None, returning: None, ..insert.clone() };
    let conflict = take_conflict_clause(&mut plain)?;
    let statement = build::statement(Statement::Insert(plain));
    let (plan, listed) = planner
        .plan_with(&statement, change.request, async |planner, bound| {
            let LogicalPlan::Dml(insertion) = planner.logical(&bound.statement).await? else {
                return Err(Error::internal("expected INSERT").into());
            };
            // A default refers to no column of the query.
            let values = insertion.input.expressions().into_iter().enumerate();
            let listed = values.filter(|(_, value)| value.any_column_refs()).map(|(idx, _)| idx);
            let listed: Vec<usize> = listed.collect();
            Ok((plan_stored_rows(planner, &insertion.input, bound.keeps_order).await?, listed))
        })
        .await?;
    let Some((resolution, named)) = conflict else {
        let mut changes = Changes::new(planner, change, Vec::new())?;
        let mut batches = planner.executor.stream_rows(plan).await?;
        while let Some(batch) = batches.try_next().await? {
            changes.inserts.push(&conform(batch.columns(), &change.table.schema)?)?;
        }
        return Ok(changes);
    };
    let ignores = matches!(resolution, Resolution::Ignore);
    let keys = choose_keys(planner, change, named.as_ref(), ignores)?;
    let merge = lower_conflict_clause(resolution, &keys, &listed, &change.side)?;
    let source = Source { plan, side: excluded_side(&change.side), types: change.types.clone() };
    let mut changes = merge_source(planner, change, merge, source).await?;
    if ignores {
        changes.distinct_keys = keys;
    }
    Ok(changes)
}

/// The columns of the keys whose conflicts a statement resolves.
fn choose_keys(
    planner: &Planner<'_>,
    change: &Change<'_>,
    named: Option<&ConflictTarget>,
    allows_several: bool,
) -> Result<Vec<Vec<usize>>> {
    let mut keys: Vec<&UniqueKey> = change.table.rules.keys.iter().collect();
    match named {
        Some(ConflictTarget::Columns(names)) => {
            let names: Vec<_> = names.iter().map(|name| name.value.clone()).collect();
            let wanted: HashSet<usize> =
                HashSet::from_iter(positions(&names, &change.table.schema)?);
            keys.retain(|key| wanted == key.columns.iter().copied().collect());
        }
        Some(ConflictTarget::OnConstraint(name)) => {
            let mut qualifier = name_parts(name);
            let wanted = qualifier.pop().map(|last| last.value).unwrap_or_default();
            let is_own = qualifier.is_empty() || names_target(planner, change, &qualifier);
            keys.retain(|key| {
                is_own && key.name.as_ref().is_some_and(|it| it.eq_ignore_ascii_case(&wanted))
            });
        }
        None if keys.len() > 1 && !allows_several => {
            return Err(Error::sql(format!("table {} has more than one unique key", change.name))
                .hint("name one: ON CONFLICT (column) DO UPDATE SET ..."));
        }
        None => {}
    }
    if keys.is_empty() {
        return Err(Error::sql(format!(
            "table {} has no PRIMARY KEY or UNIQUE constraint that matches the conflict clause",
            change.name
        ))
        .hint("use MERGE INTO, which needs no constraint"));
    }
    Ok(keys.into_iter().map(|key| key.columns.clone()).collect())
}

/// The keys of the rows that ON CONFLICT DO NOTHING has inserted so far.
pub(super) struct InsertedKeys {
    keys: Vec<(Vec<usize>, RowConverter)>,
    seen: HashSet<(usize, Box<[u8]>)>,
    reservation: MemoryReservation,
}

impl InsertedKeys {
    pub(super) fn new(
        keys: Vec<Vec<usize>>,
        schema: &Schema,
        context: &TaskContext,
    ) -> Result<Self> {
        let keys = keys.into_iter().map(|key| {
            let fields = key
                .iter()
                .map(|it| SortField::new(equality_key_type(schema.field(*it).data_type())));
            let converter = RowConverter::new(fields.collect())?;
            Ok((key, converter))
        });
        Ok(InsertedKeys {
            keys: keys.collect::<Result<_>>()?,
            seen: HashSet::new(),
            reservation: MemoryConsumer::new("OnConflict").register(context.memory_pool()),
        })
    }

    /// The rows that conflict with no earlier one. A key with a NULL never conflicts.
    pub(super) fn retain_new(&mut self, rows: RecordBatch) -> Result<RecordBatch> {
        const ENTRY_BYTES: usize = 48;
        if self.keys.is_empty() {
            return Ok(rows);
        }
        let mut encoded = Vec::new();
        for (key, converter) in &self.keys {
            let columns = key.iter().map(|it| equality_key(rows.column(*it)));
            let columns = columns.collect::<datafusion::common::Result<Vec<_>>>()?;
            encoded.push((converter.convert_columns(&columns)?, columns));
        }
        let mut added_bytes = 0;
        let is_new = (0..rows.num_rows()).map(|row| {
            let own = encoded.iter().enumerate();
            let own = own.filter(|(_, (_, columns))| columns.iter().all(|it| it.is_valid(row)));
            let own: Vec<(usize, Box<[u8]>)> =
                own.map(|(key, (values, _))| (key, values.row(row).data().into())).collect();
            let is_new = !own.iter().any(|key| self.seen.contains(key));
            if is_new {
                added_bytes += own.iter().map(|(_, key)| key.len() + ENTRY_BYTES).sum::<usize>();
                self.seen.extend(own);
            }
            is_new
        });
        let is_new = BooleanArray::from(is_new.collect::<Vec<_>>());
        self.reservation.try_grow(added_bytes)?;
        Ok(filter_record_batch(&rows, &is_new)?)
    }
}
