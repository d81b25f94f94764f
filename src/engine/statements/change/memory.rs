//! Changes to a table in memory. Only the changed columns of the changed batches are copied.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, MutableArrayData, RecordBatch, make_array};
use datafusion::arrow::compute::{concat_batches, filter_record_batch, interleave};
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::catalog::TableProvider;

use super::target::{ChangeTarget, ChangeWriter};
use crate::common::commit_gate::CommitGate;
use crate::common::error::{Error, ErrorCode, Result};
use crate::common::row_edits::{ColumnEdits, RowEdits};
use crate::common::string_view::release_unused_buffers;
use crate::engine::constraints::TableRules;
use crate::engine::planner::Planner;
use crate::engine::statements::dml::{as_mem_table, conform, not_a_table};
use crate::exec::spool::Spool;

/// A longer batch is split, so that a change of one row copies little.
const BATCH_ROWS_MAX: usize = 65_536;
/// The last two batches become one if they have at most this many rows.
const MERGED_ROWS_MAX: usize = 1024;

/// Batches with the edits so far. Deletes wait until the end, because they change positions.
#[derive(Default)]
pub(in crate::engine) struct EditedBatches {
    batches: Vec<RecordBatch>,
    is_kept: HashMap<usize, Vec<bool>>,
}

impl EditedBatches {
    pub(in crate::engine) fn push(&mut self, batch: RecordBatch) {
        self.batches.push(batch);
    }

    pub(in crate::engine) fn edit(&mut self, idx: usize, edits: &RowEdits) -> Result<()> {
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
    pub(in crate::engine) fn take(&mut self) -> Result<Vec<RecordBatch>> {
        let EditedBatches { mut batches, is_kept } = std::mem::take(self);
        for (idx, is_kept) in is_kept {
            batches[idx] = filter_record_batch(&batches[idx], &is_kept.into())?;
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

struct MemoryWriter {
    name: String,
    table: Arc<dyn TableProvider>,
    /// The batches as the table held them, which is not always in the session time zone.
    original: Vec<RecordBatch>,
    rows: EditedBatches,
    gate: CommitGate,
}

pub(super) async fn open_memory(
    planner: &Planner<'_>,
    name: &str,
    table: &Arc<dyn TableProvider>,
) -> Result<ChangeTarget> {
    let (schema, mut original, mut rows) = (table.schema(), Vec::new(), EditedBatches::default());
    for partition in &as_mem_table(table).ok_or_else(|| not_a_table(name))?.batches {
        original.extend_from_slice(&partition.read().await);
    }
    for batch in &original {
        let (batch, len) = (with_schema(batch.clone(), &schema)?, batch.num_rows());
        if len <= BATCH_ROWS_MAX {
            rows.push(batch);
            continue;
        }
        for start in (0..len).step_by(BATCH_ROWS_MAX) {
            rows.push(batch.slice(start, BATCH_ROWS_MAX.min(len - start)));
        }
    }
    let (table, gate) = (Arc::clone(table), planner.executor.cancellation.gate.clone());
    let bounds = Arc::clone(&planner.catalog.default_schema().bounds);
    Ok(ChangeTarget {
        rows: Arc::new(Spool::from_batches(&schema, &rows.batches).with_bounds(bounds)),
        schema,
        partition_columns: Vec::new(),
        rules: TableRules::default(),
        writer: Box::new(MemoryWriter { name: name.to_string(), table, original, rows, gate }),
    })
}

fn with_schema(batch: RecordBatch, schema: &SchemaRef) -> Result<RecordBatch> {
    if batch.schema_ref() == schema { Ok(batch) } else { conform(batch.columns(), schema) }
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

    fn finish(&mut self) -> Result<Option<Arc<dyn TableProvider>>> {
        let mut batches = self.rows.take()?;
        // Otherwise each INSERT of one row would add a batch, and slow down the next check of keys.
        if let [.., a, b] = &batches[..]
            && a.num_rows() + b.num_rows() <= MERGED_ROWS_MAX
            && let Ok(merged) = concat_batches(a.schema_ref(), [a, b])
        {
            batches.splice(batches.len() - 2.., [merged]);
        }
        let rows = Spool::from_batches(&self.table.schema(), &batches);
        self.rows.batches = batches;
        Ok(Some(Arc::new(rows)))
    }

    fn commit(self: Box<Self>) -> Result<()> {
        let table = as_mem_table(&self.table).ok_or_else(|| not_a_table(&self.name))?;
        let rows = self.rows.batches.into_iter().map(|batch| with_schema(batch, &table.schema()));
        let mut rows = rows.collect::<Result<Vec<_>>>()?;
        let mut partitions: Vec<_> = table.batches.iter().map(|it| it.blocking_write()).collect();
        let now: Vec<&RecordBatch> = partitions.iter().flat_map(|batches| batches.iter()).collect();
        let is_same = |(old, new): (&RecordBatch, &RecordBatch)| {
            old.columns().iter().zip(new.columns()).all(|(old, new)| Arc::ptr_eq(old, new))
        };
        if now.len() != self.original.len() || !self.original.iter().zip(now).all(is_same) {
            let message = format!("table {} was changed by a concurrent statement", self.name);
            return Err(Error::data(message)
                .with_code(ErrorCode::SerializationFailure)
                .hint("this statement changed nothing; run it again")
                .transient());
        }
        self.gate.pass()?;
        table.sort_order.lock().clear();
        // All rows go to the first partition, which keeps their order.
        partitions.iter_mut().for_each(|batches| **batches = std::mem::take(&mut rows));
        Ok(())
    }
}
