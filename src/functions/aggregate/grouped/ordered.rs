//! The grouped accumulator of aggregates that depend on an order: `first_value`, `last_value`, and
//! `array_agg` and `string_agg` with ORDER BY.
//!
//! Rows are appended to flat columns next to their group numbers, and sorted within their groups
//! when these are emitted. If only the first rows of a group count, a bound on the key prefix
//! rejects most rows on arrival, and the others are pruned whenever the columns have doubled.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, StructArray, UInt32Array, new_empty_array,
};
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::compute::concat;
use datafusion::arrow::datatypes::{DataType, Fields};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{Accumulator, EmitTo, GroupsAccumulator};

use super::arrays::{check_count, list_items, selected_rows, take_or_null, take_owned};
use super::sort::{GroupedRows, RowOrder};

/// Fewer new rows than this are not worth pruning.
const PRUNED_ROWS_MIN: usize = 1024;

/// What is computed from the sorted rows of a group.
#[derive(Debug, Clone)]
pub(super) enum Output {
    /// The first value. The state is the value, the keys, and whether there is a row.
    First,
    /// A list of at most `limit` values, which is at least 1. The state is a list of values and a
    /// list of structs of keys.
    List { limit: Option<usize> },
    /// The values with a separator between them. The state is that of a list.
    Joined(String),
}

/// What an [`OrderedAccumulator`] computes.
#[derive(Debug)]
pub(super) struct OrderedCall {
    pub(super) output: Output,
    pub(super) order: RowOrder,
    pub(super) value_type: DataType,
    pub(super) key_fields: Fields,
    pub(super) skips_nulls: bool,
}

/// The rows that may be part of the results of their groups.
#[derive(Debug, Clone)]
pub(super) struct OrderedAccumulator {
    call: Arc<OrderedCall>,
    /// The values followed by the keys, for each batch.
    chunks: Vec<Vec<ArrayRef>>,
    chunk_bytes: usize,
    /// The group of each row in `chunks`.
    groups: Vec<u32>,
    group_count: usize,
    /// With a limit, the greatest key prefix that can still be within it, for each group.
    bounds: Vec<u64>,
    /// The number of rows that have been compared with `bounds`.
    arrivals: u64,
    rows_after_pruning: usize,
}

impl OrderedAccumulator {
    pub(super) fn new(call: Arc<OrderedCall>) -> Self {
        OrderedAccumulator {
            call,
            chunks: Vec::new(),
            chunk_bytes: 0,
            groups: Vec::new(),
            group_count: 0,
            bounds: Vec::new(),
            arrivals: 0,
            rows_after_pruning: 0,
        }
    }

    fn limit(&self) -> Option<usize> {
        match self.call.output {
            Output::First => Some(1),
            Output::List { limit } => limit,
            Output::Joined(_) => None,
        }
    }

    /// Adds some rows of the value and key columns, each to the group at its position in `groups`.
    fn add(
        &mut self,
        columns: &[ArrayRef],
        mut rows: Vec<u32>,
        mut groups: Vec<u32>,
        group_count: usize,
    ) -> Result<()> {
        check_count(group_count.max(self.groups.len() + rows.len()))?;
        self.group_count = group_count;
        let Some(limit) = self.limit() else { return self.append(columns, rows, &groups) };
        self.bounds.resize(group_count, u64::MAX);
        let arrivals = self.arrivals..self.arrivals + columns[0].len() as u64;
        self.arrivals = arrivals.end;
        let (prefixes, _) = self.call.order.prefixes(&columns[1..], arrivals);
        if limit == 1 {
            for (row, group) in rows.iter().zip(&groups) {
                let bound = &mut self.bounds[*group as usize];
                *bound = (*bound).min(prefixes[*row as usize]);
            }
        }
        let mut kept = 0;
        for at in 0..rows.len() {
            let (row, group) = (rows[at], groups[at]);
            (rows[kept], groups[kept]) = (row, group);
            kept += usize::from(prefixes[row as usize] <= self.bounds[group as usize]);
        }
        rows.truncate(kept);
        self.append(columns, rows, &groups[..kept])?;
        if self.groups.len() > self.rows_after_pruning * 2 + group_count.max(PRUNED_ROWS_MIN) {
            self.prune(limit)?;
        }
        Ok(())
    }

    fn append(&mut self, columns: &[ArrayRef], rows: Vec<u32>, groups: &[u32]) -> Result<()> {
        if rows.is_empty() {
            return Ok(());
        }
        let is_all = rows.len() == columns[0].len() && rows.is_sorted();
        let rows = UInt32Array::from(rows);
        let chunk = columns.iter().map(|column| match is_all && is_compact(column) {
            true => Ok(Arc::clone(column)),
            false => take_owned(column, &rows),
        });
        let chunk = chunk.collect::<Result<Vec<_>>>()?;
        self.chunk_bytes += chunk.iter().map(|part| part.get_array_memory_size()).sum::<usize>();
        self.chunks.push(chunk);
        self.groups.extend_from_slice(groups);
        Ok(())
    }

    /// Drops the rows beyond the limit of each group.
    fn prune(&mut self, limit: usize) -> Result<()> {
        self.drop_rows_beyond_bounds()?;
        if limit == 1 && self.groups.len() <= self.group_count {
            self.rows_after_pruning = self.groups.len();
            return self.coalesce_chunks();
        }
        let (columns, grouped) = self.drain(true)?;
        // With a limit of 1 the bounds are up to date.
        if limit > 1 {
            let (prefixes, _) = self.call.order.prefixes(&columns[1..], 0..columns[0].len() as u64);
            for (bound, rows) in self.bounds.iter_mut().zip(grouped.groups()) {
                if let Some(last) = rows.get(limit - 1) {
                    *bound = prefixes[*last as usize];
                }
            }
        }
        self.put_back(&columns, grouped)
    }

    /// Drops the rows whose key prefix has been beaten since they arrived, which needs no sort.
    fn drop_rows_beyond_bounds(&mut self) -> Result<()> {
        if self.limit() != Some(1) || !matches!(self.call.order, RowOrder::Keys(_)) {
            return Ok(());
        }
        let all_groups = std::mem::take(&mut self.groups);
        let mut rest = all_groups.as_slice();
        self.chunk_bytes = 0;
        for chunk in std::mem::take(&mut self.chunks) {
            let groups;
            (groups, rest) = rest.split_at(chunk[0].len());
            let (prefixes, _) = self.call.order.prefixes(&chunk[1..], 0..0);
            let is_kept = BooleanBuffer::collect_bool(groups.len(), |row| {
                prefixes[row] <= self.bounds[groups[row] as usize]
            });
            let rows: Vec<u32> = is_kept.set_indices_u32().collect();
            let groups: Vec<u32> = rows.iter().map(|row| groups[*row as usize]).collect();
            self.append(&chunk, rows, &groups)?;
        }
        Ok(())
    }

    /// Joins the chunks, of which there could otherwise be one for each row.
    fn coalesce_chunks(&mut self) -> Result<()> {
        let columns = self.take_columns()?;
        self.chunk_bytes = columns.iter().map(|column| column.get_array_memory_size()).sum();
        self.chunks.push(columns);
        Ok(())
    }

    /// Removes the chunks, and returns them as whole columns.
    fn take_columns(&mut self) -> Result<Vec<ArrayRef>> {
        let mut chunks = std::mem::take(&mut self.chunks);
        self.chunk_bytes = 0;
        let key_types = self.call.key_fields.iter().map(|field| field.data_type());
        let mut columns = Vec::new();
        for data_type in [&self.call.value_type].into_iter().chain(key_types) {
            // The parts of each column are freed before the next one is copied.
            let parts: Vec<ArrayRef> = chunks.iter_mut().map(|chunk| chunk.remove(0)).collect();
            columns.push(match parts.is_empty() {
                true => new_empty_array(data_type),
                false => concat(&parts.iter().map(AsRef::as_ref).collect::<Vec<&dyn Array>>())?,
            });
        }
        Ok(columns)
    }

    /// Removes all rows, and returns them as whole columns with the rows of each group.
    fn drain(&mut self, sorts: bool) -> Result<(Vec<ArrayRef>, GroupedRows)> {
        let columns = self.take_columns()?;
        let mut grouped = GroupedRows::new(&std::mem::take(&mut self.groups), self.group_count);
        if sorts {
            grouped.sort(&self.call.order, &columns[1..], self.limit().unwrap_or(usize::MAX))?;
        }
        Ok((columns, grouped))
    }

    fn put_back(&mut self, columns: &[ArrayRef], grouped: GroupedRows) -> Result<()> {
        let groups = grouped.group_of_rows();
        self.rows_after_pruning = groups.len();
        self.append(columns, grouped.rows, &groups)
    }

    /// Like [`Self::drain`] for the emitted groups only.
    fn emit(&mut self, emit_to: EmitTo, sorts: bool) -> Result<(Vec<ArrayRef>, GroupedRows)> {
        self.drop_rows_beyond_bounds()?;
        let (columns, mut emitted) = self.drain(sorts)?;
        let count = match emit_to {
            EmitTo::All => self.group_count,
            EmitTo::First(count) => count,
        };
        self.group_count -= count;
        self.bounds = self.bounds.get(count..).unwrap_or_default().to_vec();
        self.put_back(&columns, emitted.split_off(count))?;
        Ok((columns, emitted))
    }
}

/// Whether a column keeps little more memory alive than its values need.
fn is_compact(column: &ArrayRef) -> bool {
    let width = column.data_type().primitive_width();
    width.is_some_and(|width| column.get_buffer_memory_size() <= 2 * width * column.len())
}

fn first_rows(grouped: &GroupedRows) -> UInt32Array {
    grouped.groups().map(|rows| rows.first().copied()).collect()
}

impl GroupsAccumulator for OrderedAccumulator {
    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        group_indices: &[usize],
        filter: Option<&BooleanArray>,
        group_count: usize,
    ) -> Result<()> {
        // There may be a separator or a limit between the value and the keys.
        let keys = &values[values.len() - self.call.key_fields.len()..];
        let rows = selected_rows(&values[0], filter, self.call.skips_nulls);
        let groups = rows.iter().map(|row| group_indices[*row as usize] as u32).collect();
        self.add(&[&values[..1], keys].concat(), rows, groups, group_count)
    }

    fn merge_batch(
        &mut self,
        states: &[ArrayRef],
        group_indices: &[usize],
        group_count: usize,
    ) -> Result<()> {
        if let (Output::First, [columns @ .., has_row]) = (&self.call.output, states) {
            let has_row = Some(has_row.as_boolean());
            return self.update_batch(columns, group_indices, has_row, group_count);
        }
        // A list column may be a slice whose items start at any offset.
        let items = |state: &ArrayRef| {
            let lists = state.as_list::<i32>();
            let offsets = lists.value_offsets();
            let (start, end) = (offsets[0] as usize, offsets[lists.len()] as usize);
            lists.values().slice(start, end - start)
        };
        let mut columns = vec![items(&states[0])];
        if let Some(keys) = states.get(1) {
            columns.extend_from_slice(items(keys).as_struct().columns());
        }
        let lists = states[0].as_list::<i32>();
        let (mut rows, groups) = list_items(lists, group_indices);
        let start = lists.value_offsets()[0] as u32;
        rows.iter_mut().for_each(|row| *row -= start);
        self.add(&columns, rows, groups, group_count)
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> Result<ArrayRef> {
        let (columns, grouped) = self.emit(emit_to, true)?;
        match &self.call.output {
            Output::First => take_or_null(&columns[0], &first_rows(&grouped)),
            Output::List { .. } => grouped.lists_or_null(&columns[0]),
            Output::Joined(separator) => grouped.join(&columns[0], separator),
        }
    }

    fn state(&mut self, emit_to: EmitTo) -> Result<Vec<ArrayRef>> {
        // The final phase sorts in any case.
        let (columns, grouped) = self.emit(emit_to, self.limit().is_some())?;
        if matches!(self.call.output, Output::First) {
            let rows = first_rows(&grouped);
            let has_row: ArrayRef = Arc::new(BooleanArray::from(grouped.has_rows()));
            let columns = columns.iter().map(|column| take_or_null(column, &rows));
            return columns.chain([Ok(has_row)]).collect();
        }
        let mut states = vec![grouped.lists(&columns[0])?];
        if columns.len() > 1 {
            let (fields, keys) = (self.call.key_fields.clone(), columns[1..].to_vec());
            let keys: ArrayRef = Arc::new(StructArray::try_new(fields, keys, None)?);
            states.push(grouped.lists(&keys)?);
        }
        Ok(states)
    }

    fn convert_to_state(
        &self,
        values: &[ArrayRef],
        filter: Option<&BooleanArray>,
    ) -> Result<Vec<ArrayRef>> {
        super::state_of_each_row(&mut Self::new(Arc::clone(&self.call)), values, filter)
    }

    fn size(&self) -> usize {
        self.chunk_bytes
            + self.groups.capacity() * size_of::<u32>()
            + self.bounds.capacity() * size_of::<u64>()
    }
}

/// An [`OrderedAccumulator`] for an aggregate without GROUP BY.
#[derive(Debug)]
pub(super) struct SingleGroup(OrderedAccumulator);

impl SingleGroup {
    pub(super) fn new(call: Arc<OrderedCall>) -> Self {
        SingleGroup(OrderedAccumulator { group_count: 1, ..OrderedAccumulator::new(call) })
    }
}

impl Accumulator for SingleGroup {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.0.update_batch(values, &vec![0; values[0].len()], None, 1)
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        self.0.merge_batch(states, &vec![0; states[0].len()], 1)
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        // An accumulator may be evaluated again.
        ScalarValue::try_from_array(&self.0.clone().evaluate(EmitTo::All)?, 0)
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        let SingleGroup(mut rows) = std::mem::replace(self, Self::new(Arc::clone(&self.0.call)));
        let states = rows.state(EmitTo::All)?;
        states.iter().map(|state| ScalarValue::try_from_array(state, 0)).collect()
    }

    fn size(&self) -> usize {
        size_of::<Self>() + self.0.size()
    }
}
