//! Changes to a table in memory. Only the changed columns of the changed batches are copied.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use async_trait::async_trait;
use datafusion::arrow::array::{Array, ArrayRef, MutableArrayData, RecordBatch, make_array};
use datafusion::arrow::compute::{concat_batches, filter_record_batch, interleave};
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::catalog::TableProvider;
use futures::TryStreamExt;
use swath_common::commit_point::CommitPoint;
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::parallel::{map_in_parallel, split_rows, thread_count};
use swath_common::row_edits::{ColumnEdits, RowEdits};
use swath_common::string_view::release_unused_buffers;
use swath_exec::spool::Spool;
use swath_storage::load_record::Load;

use super::change::ChangeWriter;
use super::context::Context;
use super::memory::as_mem_table;
use super::validator::conform;
use super::{Appender, NewRows, Staged, not_a_table};
use crate::catalog::schema::SessionSchema;
use crate::catalog::zoned_table::ZonedTable;
use crate::runtime::shared::block_on;

/// A longer batch is split, so that a change of one row copies little.
const BATCH_ROWS_MAX: usize = 65_536;
/// The last two batches become one if they have at most this many rows.
const MERGED_ROWS_MAX: usize = 1024;

/// Batches with the edits so far. Deletes wait until the end, because they change positions.
#[derive(Default)]
pub(super) struct EditedBatches {
    batches: Vec<RecordBatch>,
    is_kept: HashMap<usize, Vec<bool>>,
}

impl EditedBatches {
    pub(crate) fn push(&mut self, batch: RecordBatch) {
        self.batches.push(batch);
    }

    pub(crate) fn edit(&mut self, idx: usize, edits: &RowEdits) -> Result<()> {
        let (schema, mut columns, len) = self.batches[idx].clone().into_parts();
        for row in edits.is_deleted.set_indices() {
            let is_kept = self.is_kept.entry(idx).or_insert_with(|| vec![true; len]);
            is_kept[edits.positions[row] as usize] = false;
        }
        for new in edits.columns.iter().filter(|new| new.is_assigned.count_set_bits() > 0) {
            columns[new.column] = replace_values(&columns[new.column], &edits.positions, new)?;
        }
        self.batches[idx] = RecordBatch::try_new(schema, columns)?;
        Ok(())
    }

    /// Removes and returns the batches that have rows.
    pub(crate) fn take(&mut self) -> Result<Vec<RecordBatch>> {
        let EditedBatches { mut batches, is_kept } = std::mem::take(self);
        let thread_count = split_rows(is_kept.values().map(Vec::len).sum(), thread_count()).len();
        let filtered = map_in_parallel(Vec::from_iter(is_kept), thread_count, |(idx, is_kept)| {
            (idx, filter_record_batch(&batches[idx], &is_kept.into()))
        });
        for (idx, batch) in filtered {
            batches[idx] = batch?;
        }
        batches.retain(|batch| batch.num_rows() > 0);
        Ok(batches)
    }
}

fn replace_values(old: &ArrayRef, positions: &[u64], new: &ColumnEdits) -> Result<ArrayRef> {
    let assigned = new.is_assigned.set_indices().map(|row| (row, positions[row] as usize));
    let values = if new.is_assigned.count_set_bits() == old.len() {
        Arc::clone(&new.values)
    } else if positions.len() * 16 < old.len()
        && (old.data_type().is_primitive() || old.data_type().is_string())
    {
        let (old, values) = (old.to_data(), new.values.to_data());
        let mut merged = MutableArrayData::new(vec![&old, &values], false, old.len());
        for (row, position) in assigned {
            merged.try_extend(0, merged.len(), position)?;
            merged.try_extend(1, row, row + 1)?;
        }
        merged.try_extend(0, merged.len(), old.len())?;
        make_array(merged.freeze())
    } else {
        let mut sources: Vec<_> = (0..old.len()).map(|position| (0, position)).collect();
        assigned.for_each(|(row, position)| sources[position] = (1, row));
        interleave(&[old.as_ref(), new.values.as_ref()], &sources)?
    };
    Ok(release_unused_buffers(values))
}

/// Writes to one version of a table.
pub(super) struct MemoryWriter {
    name: String,
    table: Arc<dyn TableProvider>,
    /// The batches as the table held them, which is not always in the session time zone. `None` if
    /// the statement does not depend on them.
    original: Option<Vec<RecordBatch>>,
    rows: EditedBatches,
    load: Option<Load>,
    commit_point: CommitPoint,
    session: Arc<SessionSchema>,
}

impl MemoryWriter {
    pub(super) async fn open(
        context: &dyn Context,
        name: &str,
        table: &Arc<dyn TableProvider>,
        reads_rows: bool,
    ) -> Result<Self> {
        let partitions = &as_mem_table(table).ok_or_else(|| not_a_table(name))?.batches;
        let mut original = reads_rows.then(Vec::new);
        if let Some(original) = &mut original {
            for partition in partitions {
                original.extend_from_slice(&partition.read().await);
            }
        }
        Ok(MemoryWriter {
            name: name.to_string(),
            table: Arc::clone(table),
            original,
            rows: EditedBatches::default(),
            load: None,
            commit_point: context.executor().cancellation.commit_point.clone(),
            session: Arc::clone(context.catalog().default_schema()),
        })
    }

    /// Prepares for edits, and returns the rows with their IDs.
    pub(super) fn read_rows(&mut self) -> Result<Spool> {
        let schema = self.table.schema();
        for batch in self.original.iter().flatten() {
            let (batch, len) = (with_schema(batch.clone(), &schema)?, batch.num_rows());
            if len <= BATCH_ROWS_MAX {
                self.rows.push(batch);
                continue;
            }
            for start in (0..len).step_by(BATCH_ROWS_MAX) {
                self.rows.push(batch.slice(start, BATCH_ROWS_MAX.min(len - start)));
            }
        }
        Ok(Spool::from_batches(&schema, &self.rows.batches)
            .with_bounds(Arc::clone(&self.session.bounds)))
    }

    /// Stages its rows, in place of the old ones or after them.
    fn stage_rows(mut self, replaces: bool, load: Option<Load>) -> Result<Staged> {
        let schema = ZonedTable::stored(&self.table).schema();
        let rows = self.rows.take()?.into_iter().map(|batch| with_schema(batch, &schema));
        let rows = rows.collect::<Result<Vec<_>>>()?;
        Ok(Staged::new(move || self.commit(rows, replaces, load)))
    }

    fn commit(self, rows: Vec<RecordBatch>, replaces: bool, load: Option<Load>) -> Result<()> {
        let table = as_mem_table(&self.table).ok_or_else(|| not_a_table(&self.name))?;
        // The thread may be that of an async caller, where `blocking_write` would panic.
        let mut partitions: Vec<_> = table.batches.iter().map(|it| block_on(it.write())).collect();
        let now = || partitions.iter().flat_map(|batches| batches.iter());
        let is_same = |(old, new): (&RecordBatch, &RecordBatch)| {
            old.columns().iter().zip(new.columns()).all(|(old, new)| Arc::ptr_eq(old, new))
        };
        if self
            .original
            .is_some_and(|old| now().count() != old.len() || !old.iter().zip(now()).all(is_same))
        {
            let message = format!("table {} was changed by a concurrent statement", self.name);
            return Err(Error::data(message)
                .with_code(ErrorCode::SerializationFailure)
                .hint("this statement changed nothing; run it again")
                .transient());
        }
        let mut details = None;
        if let Some(load) = load {
            let details = details.insert(self.session.details.get(&self.table));
            details.load_record.extend(load.new_parts(&details.load_record, usize::MAX)?);
        }
        self.commit_point.pass()?;
        if let Some(details) = details {
            self.session.details.set(&self.table, details);
        }
        table.sort_order.lock().clear();
        partitions.iter_mut().filter(|_| replaces).for_each(|batches| batches.clear());
        // Scans return the partitions in order.
        let last = partitions.iter().rposition(|batches| !batches.is_empty()).unwrap_or(0);
        let batches = &mut partitions[last];
        batches.extend(rows);
        // Otherwise each INSERT of one row would add a batch, and slow down later statements.
        if let [.., a, b] = &batches[..]
            && a.num_rows() + b.num_rows() <= MERGED_ROWS_MAX
            && let Ok(merged) = concat_batches(b.schema_ref(), [a, b])
        {
            let start = batches.len() - 2;
            batches.splice(start.., [merged]);
        }
        Ok(())
    }
}

fn with_schema(batch: RecordBatch, schema: &SchemaRef) -> Result<RecordBatch> {
    if batch.schema_ref() == schema { Ok(batch) } else { conform(batch.columns(), schema) }
}

#[async_trait(?Send)]
impl Appender for MemoryWriter {
    fn load_record(&mut self) -> Result<HashSet<String>> {
        Ok(self.session.details.get(&self.table).load_record)
    }

    async fn stage(
        mut self: Box<Self>,
        _: &dyn Context,
        _: SchemaRef,
        mut rows: NewRows<'_>,
        load: Option<Load>,
    ) -> Result<Staged> {
        while let Some(batch) = rows.try_next().await? {
            self.rows.push(batch);
        }
        self.stage_rows(false, load)
    }
}

impl ChangeWriter for MemoryWriter {
    fn edit(&mut self, batch: usize, edits: RowEdits) -> Result<()> {
        self.rows.edit(batch, &edits)
    }

    fn insert(&mut self, rows: RecordBatch) -> Result<()> {
        self.rows.push(rows);
        Ok(())
    }

    fn truncate(&mut self) -> Result<u64> {
        Ok(self.rows.take()?.iter().map(|batch| batch.num_rows() as u64).sum())
    }

    fn load_record(&self) -> Result<HashSet<String>> {
        Ok(self.session.details.get(&self.table).load_record)
    }

    fn set_load(&mut self, load: Load) -> Result<()> {
        self.load = Some(load);
        Ok(())
    }

    fn stage(mut self: Box<Self>) -> Result<Staged> {
        let load = self.load.take();
        self.stage_rows(true, load)
    }
}
