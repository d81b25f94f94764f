//! INSERT ... ON CONFLICT, which runs as a MERGE.

use std::collections::HashSet;

use datafusion::arrow::array::{Array, BooleanArray, RecordBatch};
use datafusion::arrow::compute::filter_record_batch;
use datafusion::arrow::datatypes::Schema;
use datafusion::arrow::row::{RowConverter, SortField};
use datafusion::execution::TaskContext;
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use futures::StreamExt;
use swath_common::comparison_key::{equality_key, equality_key_type};
use swath_common::error::{Error, Result};
use swath_sql::binder::identifiers::name_parts;
use swath_sql::statement::change::Insert;
use swath_sql::statement::declarations::UniqueKey;
use swath_sql::statement::on_conflict::{
    ConflictKey, Resolution, excluded_side, lower_conflict_clause,
};

use super::BoundChange;
use super::assigned_column::names_target;
use super::collect::Changes;
use super::merge::{MergeSource, merge_source};
use crate::planner::Planner;
use crate::statements::insert::plan_rows;
use crate::table::validator::Validator;

pub(super) async fn collect_insert(
    planner: &mut Planner<'_>,
    change: &BoundChange<'_>,
    insert: &Insert,
) -> Result<Changes> {
    let (table, conflict) = (&change.table, insert.on_conflict.as_ref());
    let conflict = conflict.ok_or_else(|| Error::internal("expected ON CONFLICT"))?;
    let ignores = conflict.resolution == Resolution::Ignore;
    let keys = choose_keys(planner, change, &conflict.key, ignores)?;
    let (plan, listed) = plan_rows(planner, insert, table, change.request).await?;
    let merge = lower_conflict_clause(&conflict.resolution, &keys, &listed, &change.side);
    let (schema, validator) = (plan.schema(), Validator::compile(planner, table).await?);
    let rows = planner
        .executor
        .stream_rows(plan)
        .await?
        .map(move |batch| validator.complete(batch?))
        .boxed();
    let source = MergeSource {
        schema,
        rows,
        side: excluded_side(&change.side),
        types: table.logical_types(),
    };
    let mut changes = merge_source(planner, change, merge, source).await?;
    if ignores {
        changes.distinct_keys = keys;
    }
    Ok(changes)
}

/// The columns of the keys whose conflicts a statement resolves.
fn choose_keys(
    planner: &Planner<'_>,
    change: &BoundChange<'_>,
    named: &ConflictKey,
    allows_several: bool,
) -> Result<Vec<Vec<usize>>> {
    let mut keys: Vec<&UniqueKey> = change.table.declared.keys.iter().collect();
    match named {
        ConflictKey::Columns(names) => {
            let wanted = names.iter().map(|name| change.table.find_column(&name.value));
            let wanted = wanted.collect::<Result<HashSet<usize>>>()?;
            keys.retain(|key| wanted == key.columns.iter().copied().collect());
        }
        ConflictKey::Constraint(name) => {
            let mut qualifier = name_parts(name);
            let wanted = qualifier.pop().map(|last| last.value).unwrap_or_default();
            let is_on_target = qualifier.is_empty() || names_target(planner, change, &qualifier);
            keys.retain(|key| {
                is_on_target && key.name.as_ref().is_some_and(|it| it.eq_ignore_ascii_case(&wanted))
            });
        }
        ConflictKey::Unstated if keys.len() > 1 && !allows_several => {
            return Err(Error::sql(format!(
                "table {} has more than one unique key",
                change.table.name
            ))
            .hint("name one: ON CONFLICT (column) DO UPDATE SET ..."));
        }
        ConflictKey::Unstated => {}
    }
    if keys.is_empty() {
        return Err(Error::sql(format!(
            "table {} has no PRIMARY KEY or UNIQUE constraint that matches the conflict clause",
            change.table.name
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
            let row_keys = encoded.iter().enumerate();
            let row_keys =
                row_keys.filter(|(_, (_, columns))| columns.iter().all(|it| it.is_valid(row)));
            let row_keys: Vec<(usize, Box<[u8]>)> =
                row_keys.map(|(key, (values, _))| (key, values.row(row).data().into())).collect();
            let is_new = !row_keys.iter().any(|key| self.seen.contains(key));
            if is_new {
                added_bytes +=
                    row_keys.iter().map(|(_, key)| key.len() + ENTRY_BYTES).sum::<usize>();
                self.seen.extend(row_keys);
            }
            is_new
        });
        let is_new = BooleanArray::from(is_new.collect::<Vec<_>>());
        self.reservation.try_grow(added_bytes)?;
        Ok(filter_record_batch(&rows, &is_new)?)
    }
}
