//! Checks the spooled changes of a statement, passes them to the writer of its table, and commits.

use std::sync::Arc;

use datafusion::arrow::array::{Array, AsArray, BooleanArray, RecordBatch, StringViewArray};
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::compute::kernels::cmp::distinct;
use datafusion::arrow::compute::{
    concat_batches, filter, filter_record_batch, sort_to_indices, take_record_batch,
};
use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef, UInt32Type, UInt64Type};
use datafusion::catalog::TableProvider;
use datafusion::datasource::provider_as_source;
use datafusion::logical_expr::{LogicalPlanBuilder, ident};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::sql::sqlparser::ast::Query;
use futures::{StreamExt, TryStreamExt, stream};

use super::collect::{Changes, Layout};
use super::insert::InsertedKeys;
use super::target::{ChangeWriter, Verb};
use super::{Change, new_spool, register};
use crate::common::error::{Error, ErrorCode, Result};
use crate::common::notes::{Note, NoteTag};
use crate::common::row_edits::{ColumnEdits, RowEdits, split_row_id};
use crate::engine::constraints::{RowChecks, check_unique};
use crate::engine::forward::Batches;
use crate::engine::instance::blocking;
use crate::engine::planner::{Planned, Planner, Request};
use crate::engine::statements::dml::{check_not_null, conform, row_count};
use crate::exec::spool::{Spool, SpoolWriter};
use crate::sql::ast::build;
use crate::sql::statement::dml::Action;
use crate::sql::statement::returning::returning_query;

/// Up to this size of new rows, only their keys are checked for duplicates.
const NEW_ROWS_MAX_BYTES: usize = 4 << 20;
/// Sorting so few edits takes less time than planning a sort.
const UNPLANNED_SORT_ROWS_MAX: usize = 8192;
/// The column for `merge_action`.
const ACTION: &str = "__swath_action";

struct Applier {
    verb: Verb,
    layout: Layout,
    schema: SchemaRef,
    checks: RowChecks,
    writer: Box<dyn ChangeWriter>,
    inserted_keys: InsertedKeys,
    /// The last edit of the previous batch.
    previous: Option<RecordBatch>,
    /// A note that values were rounded when they were read. A moved row would keep them so.
    rounding: Option<Note>,
    updates_keys: bool,
    /// The rows whose keys may be new, while they are few, and the size of all such rows.
    new_rows: Vec<RecordBatch>,
    new_bytes: usize,
    /// For RETURNING: the changed rows, each with its action.
    returned: Option<(SchemaRef, SpoolWriter)>,
    count: u64,
}

pub(super) async fn truncate(mut writer: Box<dyn ChangeWriter>) -> Result<Planned> {
    let count = blocking(move || {
        let count = writer.truncate()?;
        writer.finish()?;
        writer.commit().map(|()| count)
    });
    row_count(count.await?)
}

pub(super) async fn apply(
    planner: &mut Planner<'_>,
    change: Change<'_>,
    changes: Changes,
) -> Result<Planned> {
    let returned = change.returns_rows().then(|| {
        let mut fields = change.table.schema.fields().to_vec();
        fields.push(Arc::new(Field::new(ACTION, DataType::Utf8View, false)));
        (Arc::new(Schema::new(fields)), new_spool(planner))
    });
    let Change { table, name, request, .. } = change;
    let edits = sort_edits(planner, &changes).await?;
    let inserts = stream_spool(changes.inserts.to_table(&table.schema));
    let mut key_columns = table.rules.keys.iter().flat_map(|key| &key.columns);
    let context = planner.executor.runtime.task_context();
    let mut applier = Box::new(Applier {
        verb: change.verb,
        updates_keys: key_columns.any(|column| changes.layout.updated.contains(column)),
        layout: changes.layout,
        checks: RowChecks::compile(planner, &name, &table.schema, &table.rules.checks, request)
            .await?,
        inserted_keys: InsertedKeys::new(changes.distinct_keys, &table.schema, &context)?,
        schema: table.schema,
        writer: table.writer,
        previous: None,
        rounding: planner.executor.notes.tagged(&NoteTag::LossyRead).into_iter().next(),
        new_rows: Vec::new(),
        new_bytes: 0,
        returned,
        count: 0,
    });
    applier = applier.consume(edits, Applier::edit).await?;
    applier = applier.consume(inserts, Applier::insert).await?;
    let Applier { mut writer, new_rows, new_bytes, returned, count, .. } = *applier;
    let (after, writer) = blocking(move || Ok((writer.finish()?, writer))).await?;
    if let Some(after) = after.filter(|_| new_bytes > 0 && !table.rules.keys.is_empty()) {
        let new_rows = (new_bytes <= NEW_ROWS_MAX_BYTES).then_some(&new_rows[..]);
        check_unique(planner, &name, &table.rules.keys, after, new_rows).await?;
    }
    let returning = returned.and_then(|(schema, rows)| {
        let rows = register(planner, Arc::new(rows.to_table(&schema)), &change.side, &change.types);
        returning_query(change.statement, rows, &build::identifier(ACTION))
    });
    let result = match returning {
        Some(query) => evaluate(planner, query, request).await?,
        None => row_count(count)?,
    };
    if count > 0 {
        blocking(move || writer.commit()).await?;
    }
    Ok(result)
}

fn stream_spool(rows: Spool) -> Batches {
    stream::iter(rows.into_batches()).map_err(Error::from).boxed()
}

/// The edits in the order of their row IDs.
async fn sort_edits(planner: &Planner<'_>, changes: &Changes) -> Result<Batches> {
    let (schema, width) = (&changes.layout.schema, changes.layout.schema.fields().len());
    let edits = changes.edits.to_table(schema);
    if changes.are_sorted {
        return Ok(stream_spool(edits));
    }
    if edits.batch_lens().sum::<usize>() <= UNPLANNED_SORT_ROWS_MAX && edits.is_in_memory() {
        let all = concat_batches(schema, &edits.into_batches().collect::<Result<Vec<_>, _>>()?)?;
        let sorted = take_record_batch(&all, &sort_to_indices(all.column(width - 1), None, None)?)?;
        return Ok(stream::iter([Ok(sorted)]).boxed());
    }
    let edits = provider_as_source(Arc::new(edits));
    let scan = LogicalPlanBuilder::scan("edits", edits, Some((0..width).collect()))?;
    let sort = scan.sort_by([ident(schema.field(width - 1).name())])?.build()?;
    planner.executor.stream_rows(planner.plan_declared(&sort).await?).await
}

/// Runs a query to its end, and returns a plan that only repeats its rows.
async fn evaluate(
    planner: &mut Planner<'_>,
    query: Query,
    request: Request<'_>,
) -> Result<Planned> {
    let (plan, headers, types) = planner
        .plan_with(&build::statement(query), request, async |planner, bound| {
            let (plan, types) = planner.logical_with_types(&bound.statement).await?;
            Ok((planner.plan_in_order(&plan).await?, bound.headers.clone(), types))
        })
        .await?;
    let (schema, mut spool) = (plan.schema(), new_spool(planner));
    let mut batches = planner.executor.stream_rows(plan).await?;
    while let Some(batch) = batches.try_next().await? {
        spool.push(&batch)?;
    }
    let mut state = planner.catalog.context().state();
    state.config_mut().options_mut().execution.target_partitions = 1;
    let columns = (0..schema.fields().len()).collect();
    let rows: Arc<dyn ExecutionPlan> =
        spool.to_table(&schema).scan(&state, Some(&columns), &[], None).await?;
    Ok(planner.embed_json(Planned::from_plan(rows, headers), &types))
}

impl Applier {
    async fn consume(
        mut self: Box<Self>,
        mut batches: Batches,
        step: fn(&mut Self, RecordBatch) -> Result<()>,
    ) -> Result<Box<Self>> {
        while let Some(batch) = batches.try_next().await? {
            if batch.num_rows() > 0 {
                self = blocking(move || step(&mut self, batch).map(|()| self)).await?;
            }
        }
        Ok(self)
    }

    fn insert(&mut self, rows: RecordBatch) -> Result<()> {
        let rows = self.inserted_keys.retain_new(rows)?;
        if rows.num_rows() == 0 {
            return Ok(());
        }
        self.checks.check(&rows)?;
        self.count += rows.num_rows() as u64;
        self.record_new_rows(&rows);
        self.record_returned(&rows, |_| "INSERT")?;
        self.writer.insert(rows)
    }

    fn edit(&mut self, batch: RecordBatch) -> Result<()> {
        let batch = self.remove_repeated(&batch)?;
        let (layout, len) = (&self.layout, batch.num_rows());
        let clauses = batch.column(batch.num_columns() - 2).as_primitive::<UInt32Type>().values();
        let rows_of = |is_wanted: Vec<bool>| {
            BooleanBuffer::collect_bool(len, |row| is_wanted[clauses[row] as usize])
        };
        let is_update =
            rows_of(layout.clauses.iter().map(|it| it.action == Action::Update).collect());
        let mut moves = BooleanBuffer::new_unset(len);
        for (old, column) in batch.columns()[layout.carried.len()..].iter().zip(&layout.moving) {
            moves = &moves | &(distinct(old, batch.column(*column))?.values() & &is_update);
        }
        let stays = &is_update & &!&moves;
        let mut columns = Vec::new();
        for (values, &column) in batch.columns().iter().zip(&layout.carried) {
            if !layout.updated.contains(&column) || layout.moving.contains(&column) {
                continue;
            }
            let assigns = layout.assigned.iter().map(|own| own.contains(&column));
            let is_assigned = &rows_of(assigns.collect()) & &stays;
            let field = self.schema.field(column);
            if !field.is_nullable() && values.logical_null_count() > 0 {
                check_not_null(field, &filter(values, &is_assigned.clone().into())?)?;
            }
            columns.push(ColumnEdits { column, values: Arc::clone(values), is_assigned });
        }
        if layout.has_whole_rows {
            self.apply_whole_rows(&batch, &is_update, moves)?;
        }
        let ids = row_ids(&batch);
        let positions: Vec<u64> = ids.iter().map(|id| split_row_id(*id).1).collect();
        let edits = RowEdits { positions: positions.into(), is_deleted: !&stays, columns };
        let mut start = 0;
        for own in ids.chunk_by(|a, b| split_row_id(*a).0 == split_row_id(*b).0) {
            self.writer.edit(split_row_id(own[0]).0, edits.slice(start, own.len()))?;
            start += own.len();
        }
        self.count += len as u64;
        Ok(())
    }

    /// The steps for which the edits carry all columns.
    fn apply_whole_rows(
        &mut self,
        batch: &RecordBatch,
        is_update: &BooleanBuffer,
        moves: BooleanBuffer,
    ) -> Result<()> {
        let select = |rows: BooleanBuffer| {
            conform(filter_record_batch(batch, &rows.into())?.columns(), &self.schema)
        };
        let (updated, moved) = (select(is_update.clone())?, select(moves)?);
        self.checks.check(&updated)?;
        if self.updates_keys {
            self.record_new_rows(&updated);
        }
        self.record_returned(batch, |row| if is_update.value(row) { "UPDATE" } else { "DELETE" })?;
        match &self.rounding {
            _ if moved.num_rows() == 0 => Ok(()),
            None => self.writer.insert(moved),
            Some(note) => {
                Err(Error::data(format!("cannot move rows to another partition: {}", note.message))
                    .hint("to accept that, INSERT the changed rows and DELETE the old ones"))
            }
        }
    }

    /// Keeps one edit for each row. UPDATE and DELETE may repeat one, if they join other tables.
    fn remove_repeated(&mut self, batch: &RecordBatch) -> Result<RecordBatch> {
        let ids = row_ids(batch);
        let previous = self.previous.replace(batch.slice(ids.len() - 1, 1));
        let previous = previous.filter(|previous| row_ids(previous)[0] == ids[0]);
        let repeats = BooleanBuffer::collect_bool(ids.len(), |row| match row {
            0 => previous.is_some(),
            _ => ids[row - 1] == ids[row],
        });
        for row in repeats.set_indices() {
            let before = if row == 0 { previous.clone() } else { Some(batch.slice(row - 1, 1)) };
            let (message, hint) = match self.verb {
                Verb::Merge => (
                    "MERGE matches a target row with more than one source row",
                    "remove the duplicates: USING (SELECT DISTINCT ON (key) * FROM ...)",
                ),
                Verb::Insert => (
                    "ON CONFLICT DO UPDATE cannot change the same row twice",
                    "remove the duplicates: SELECT DISTINCT ON (key) * FROM ...",
                ),
                _ if before == Some(batch.slice(row, 1)) => continue,
                _ => (
                    "a target row matches more than one row with different values",
                    "choose one value with a subquery: SET x = (SELECT max(...) ...)",
                ),
            };
            return Err(Error::data(message).with_code(ErrorCode::CardinalityViolation).hint(hint));
        }
        Ok(filter_record_batch(batch, &BooleanArray::from(!&repeats))?)
    }

    fn record_new_rows(&mut self, rows: &RecordBatch) {
        self.new_bytes += rows.get_array_memory_size();
        if self.new_bytes <= NEW_ROWS_MAX_BYTES {
            self.new_rows.push(rows.clone());
        }
    }

    fn record_returned(
        &mut self,
        rows: &RecordBatch,
        action: impl Fn(usize) -> &'static str,
    ) -> Result<()> {
        let Some((schema, spool)) = &mut self.returned else { return Ok(()) };
        let mut columns = rows.columns()[..self.schema.fields().len()].to_vec();
        columns.push(Arc::new(StringViewArray::from_iter_values((0..rows.num_rows()).map(action))));
        Ok(spool.push(&conform(&columns, schema)?)?)
    }
}

fn row_ids(edits: &RecordBatch) -> &[u64] {
    edits.column(edits.num_columns() - 1).as_primitive::<UInt64Type>().values()
}
