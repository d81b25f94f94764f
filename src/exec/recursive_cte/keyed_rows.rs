//! The result of a recursion with `USING KEY`: one row for each key, which later rows update.
//!
//! Values are kept in Arrow's row format, so an update costs only the size of its row and frees the
//! old value.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, RecordBatch};
use datafusion::arrow::compute::{SortOptions, cast};
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::arrow::row::{RowConverter, SortField};
use datafusion::common::Result;
use datafusion::execution::memory_pool::MemoryReservation;
use swath_common::comparison_key::{sort_key, sort_key_type};
use swath_plan::using_key::ColumnRole;

use super::row_ids::RowIds;

/// Columns that are replaced together.
struct ColumnGroup {
    positions: Vec<usize>,
    converter: RowConverter,
    /// Whether a value replaces only those that sort after it. It is stored after its sort key.
    keeps_least: bool,
    /// By the id of the key.
    values: Vec<Box<[u8]>>,
    /// The values from before this iteration that it has replaced. It may yet restore them.
    replaced: HashMap<usize, Box<[u8]>>,
    /// The total length of `values` and `replaced`.
    len_bytes: usize,
}

impl ColumnGroup {
    fn new(schema: &SchemaRef, positions: Vec<usize>, role: Option<ColumnRole>) -> Result<Self> {
        let options = SortOptions { descending: role == Some(ColumnRole::Max), nulls_first: false };
        let type_at = |at: &usize| schema.field(*at).data_type();
        let key = role.map(|_| sort_key_type(type_at(&positions[0])));
        let types = key.into_iter().chain(positions.iter().map(type_at).cloned());
        let fields = types.map(|value_type| SortField::new_with_options(value_type, options));
        Ok(ColumnGroup {
            converter: RowConverter::new(fields.collect())?,
            positions,
            keeps_least: role.is_some(),
            values: Vec::new(),
            replaced: HashMap::new(),
            len_bytes: 0,
        })
    }

    fn update(&mut self, batch: &RecordBatch, ids: &[usize], old_count: usize) -> Result<()> {
        let mut columns = batch.project(&self.positions)?.columns().to_vec();
        if self.keeps_least {
            columns.insert(0, sort_key(&columns[0])?);
        }
        let rows = self.converter.convert_columns(&columns)?;
        for (row, &id) in rows.iter().zip(ids) {
            let (new, old) = (row.data(), &*self.values[id]);
            // A new key has an empty value.
            if new == old || self.keeps_least && !old.is_empty() && new > old {
                continue;
            }
            self.len_bytes += new.len();
            let old = std::mem::replace(&mut self.values[id], new.into());
            if id >= old_count || self.replaced.contains_key(&id) {
                self.len_bytes -= old.len();
            } else {
                self.replaced.insert(id, old);
            }
        }
        Ok(())
    }

    fn size(&self) -> usize {
        self.len_bytes
            + self.values.capacity() * size_of::<Box<[u8]>>()
            + self.replaced.capacity() * size_of::<(usize, Box<[u8]>)>()
    }
}

/// The current row of each key. Keys have consecutive ids.
pub(super) struct KeyedRows {
    schema: SchemaRef,
    key_positions: Vec<usize>,
    keys: RowIds,
    groups: Vec<ColumnGroup>,
    /// The number of keys before this iteration.
    old_count: usize,
    memory: MemoryReservation,
}

impl KeyedRows {
    pub(super) fn new(schema: SchemaRef, memory: MemoryReservation) -> Result<Self> {
        let (mut key_positions, mut latest, mut groups) = (Vec::new(), Vec::new(), Vec::new());
        for (at, field) in schema.fields().iter().enumerate() {
            match ColumnRole::from_column_name(field.name()) {
                None => latest.push(at),
                Some(ColumnRole::Key) => key_positions.push(at),
                extreme => groups.push(ColumnGroup::new(&schema, vec![at], extreme)?),
            }
        }
        latest.extend_from_slice(&key_positions);
        groups.push(ColumnGroup::new(&schema, latest, None)?);
        let keys = RowIds::new(&schema.project(&key_positions)?)?;
        Ok(KeyedRows { schema, key_positions, keys, groups, old_count: 0, memory })
    }

    pub(super) fn key_count(&self) -> usize {
        self.keys.len()
    }

    pub(super) fn update(&mut self, batch: &RecordBatch) -> Result<()> {
        let ids = self.keys.assign(&batch.project(&self.key_positions)?)?;
        let mut size = self.keys.size();
        for group in &mut self.groups {
            group.values.resize_with(self.keys.len(), Box::default);
            group.update(batch, &ids, self.old_count)?;
            size += group.size();
        }
        self.memory.try_resize(size)
    }

    /// Returns the ids of the rows that are new, or differ from before the iteration.
    pub(super) fn finish_iteration(&mut self) -> Vec<usize> {
        let mut ids: Vec<usize> = (self.old_count..self.key_count()).collect();
        self.old_count = self.key_count();
        for group in &mut self.groups {
            for (id, old) in std::mem::take(&mut group.replaced) {
                group.len_bytes -= old.len();
                ids.extend((old != group.values[id]).then_some(id));
            }
        }
        ids.sort_unstable();
        ids.dedup();
        ids
    }

    /// Up to `count` rows with consecutive ids.
    pub(super) fn read_range(&self, start: usize, count: usize) -> Result<RecordBatch> {
        self.read(&(start..self.key_count()).take(count).collect::<Vec<_>>())
    }

    pub(super) fn read(&self, ids: &[usize]) -> Result<RecordBatch> {
        let mut columns: Vec<Option<ArrayRef>> = vec![None; self.schema.fields().len()];
        for group in &self.groups {
            let parser = group.converter.parser();
            let rows = ids.iter().map(|id| parser.parse(&group.values[*id]));
            let decoded = group.converter.convert_rows(rows)?;
            let decoded = decoded.into_iter().skip(usize::from(group.keeps_least));
            for (&at, values) in group.positions.iter().zip(decoded) {
                // The row format returns a dictionary as its values.
                columns[at] = Some(cast(&values, self.schema.field(at).data_type())?);
            }
        }
        Ok(RecordBatch::try_new(Arc::clone(&self.schema), columns.into_iter().flatten().collect())?)
    }
}
