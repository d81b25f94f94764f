//! Checks the spooled changes of a statement, passes them to the writer of its table, and commits.

use std::sync::Arc;

use datafusion::arrow::array::{Array, AsArray, BooleanArray, RecordBatch};
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::compute::kernels::cmp::distinct;
use datafusion::arrow::compute::{
    concat_batches, filter, filter_record_batch, sort_to_indices, take_record_batch,
};
use datafusion::arrow::datatypes::{SchemaRef, UInt32Type, UInt64Type};
use datafusion::datasource::provider_as_source;
use datafusion::logical_expr::{LogicalPlanBuilder, ident};
use futures::{StreamExt, TryStreamExt, stream};
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::notes::{Note, NoteTag};
use swath_common::row_edits::{ColumnEdits, RowEdits, split_row_id};
use swath_exec::spool::Spool;
use swath_sql::binder::change::{BoundChange, Layout};
use swath_sql::statement::change::Verb;

use super::collect::Changes;
use super::inserted_keys::InsertedKeys;
use super::result::{ReturnedRows, inserted_count, row_count};
use crate::planner::{Planned, Planner};
use crate::runtime::batches::Batches;
use crate::runtime::shared::blocking;
use crate::table::change::{ChangeTarget, ChangeWriter, lossy_move_error};
use crate::table::unique::OldRows;
use crate::table::validator::{Validator, check_not_null, conform};

/// Sorting up to this many edits directly takes less time than planning a sort.
const UNPLANNED_SORT_ROWS_MAX: usize = 8192;

struct Applier {
    verb: Verb,
    layout: Layout,
    schema: SchemaRef,
    validator: Validator,
    writer: Box<dyn ChangeWriter>,
    inserted_keys: InsertedKeys,
    /// The last edit of the previous batch.
    previous: Option<RecordBatch>,
    /// A note that values were rounded when they were read. A moved row would keep them so.
    rounding: Option<Note>,
    returned: Option<ReturnedRows>,
    count: u64,
}

pub(super) async fn apply(
    planner: &Planner<'_>,
    mut change: BoundChange,
    changes: Changes,
    ChangeTarget { definition: table, rows, writer }: ChangeTarget,
) -> Result<(Planned, u64)> {
    let edits = sort_edits(planner, &changes).await?;
    let inserts = stream_spool(changes.inserts.to_table(&changes.insert_schema));
    let context = planner.executor.runtime.task_context();
    let mut applier = Box::new(Applier {
        verb: change.verb,
        returned: ReturnedRows::take(planner, &mut change, &table),
        layout: change.layout,
        validator: changes.validator,
        inserted_keys: InsertedKeys::new(change.distinct_keys, &table.schema, &context)?,
        schema: Arc::clone(&table.schema),
        writer,
        previous: None,
        rounding: planner.executor.notes.tagged(&NoteTag::LossyRead).into_iter().next(),
        count: 0,
    });
    applier = applier.consume(edits, Applier::edit).await?;
    applier = applier.consume(inserts, Applier::insert).await?;
    let Applier { writer, validator, returned, count, verb, .. } = *applier;
    validator.keys.run(planner, OldRows::All(rows)).await?;
    let result = match returned {
        Some(rows) => rows.evaluate(planner).await?,
        None if verb == Verb::Insert => inserted_count(count, table.kind)?,
        None => row_count(count)?,
    };
    if count > 0 {
        let stage = move || {
            if change.is_delete_without_where {
                writer.check_delete_without_where(count)?;
            }
            writer.stage()
        };
        blocking(stage).await?.commit().await?;
        // A MERGE may insert a row because it has found no match on other columns.
        if verb != Verb::Merge && !table.declared.keys.is_empty() {
            planner.executor.storage.record_keyed_change();
        }
    }
    Ok((result, count))
}

fn stream_spool(rows: Spool) -> Batches {
    stream::iter(rows.into_batches()).map_err(Error::from).boxed()
}

/// The edits in the order of their row IDs.
async fn sort_edits(planner: &Planner<'_>, changes: &Changes) -> Result<Batches> {
    let (schema, width) = (&changes.edit_schema, changes.edit_schema.fields().len());
    let edits = changes.edits.to_table(schema);
    if let Some(order) = changes.ascending_batches() {
        return Ok(stream::iter(order).map(move |idx| Ok(edits.read(idx)?)).boxed());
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
        let rows = self.inserted_keys.retain_new(self.validator.complete(rows)?)?;
        if rows.num_rows() == 0 {
            return Ok(());
        }
        let rows = self.validator.accept(rows)?;
        self.count += rows.num_rows() as u64;
        self.returned.iter_mut().try_for_each(|it| it.push(&rows, &[], |_| "INSERT"))?;
        self.writer.insert(conform(rows.columns(), &self.schema)?)
    }

    fn edit(&mut self, batch: RecordBatch) -> Result<()> {
        let mut batch = self.remove_repeated(&batch)?;
        if self.layout.has_whole_rows && !self.layout.updated.is_empty() {
            batch = self.validator.complete(batch)?;
        }
        let (layout, len) = (&self.layout, batch.num_rows());
        let clauses = batch.column(batch.num_columns() - 2).as_primitive::<UInt32Type>().values();
        let rows_of = |is_wanted: Vec<bool>| {
            BooleanBuffer::collect_bool(len, |row| is_wanted[clauses[row] as usize])
        };
        let is_update = rows_of(layout.is_update.clone());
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
            let assigns = layout.assigned.iter().map(|assigned| assigned.contains(&column));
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
        if self.validator.keys.has_keys() {
            let loses_key =
                if self.layout.updates_keys { BooleanBuffer::new_set(len) } else { !&is_update };
            self.validator
                .keys
                .remove_rows(filter(batch.column(batch.num_columns() - 1), &loses_key.into())?)?;
        }
        let ids = row_ids(&batch);
        let positions: Vec<u64> = ids.iter().map(|id| split_row_id(*id).1).collect();
        let edits = RowEdits { positions: positions.into(), is_deleted: !&stays, columns };
        let mut start = 0;
        for assigned in ids.chunk_by(|a, b| split_row_id(*a).0 == split_row_id(*b).0) {
            self.writer.edit(split_row_id(assigned[0]).0, edits.slice(start, assigned.len()))?;
            start += assigned.len();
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
        self.validator.check(&updated)?;
        if self.layout.updates_keys {
            self.validator.keys.add_rows(&updated)?;
        }
        let action = |row| if is_update.value(row) { "UPDATE" } else { "DELETE" };
        self.returned.iter_mut().try_for_each(|it| it.push(batch, row_ids(batch), action))?;
        match &self.rounding {
            _ if moved.num_rows() == 0 => Ok(()),
            None => self.writer.insert_moved(moved),
            Some(note) => Err(lossy_move_error(&note.message)),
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
}

pub(super) fn row_ids(edits: &RecordBatch) -> &[u64] {
    edits.column(edits.num_columns() - 1).as_primitive::<UInt64Type>().values()
}
