//! The aggregate hash table: group keys, their accumulator states, and the memory reserved for
//! them.

use std::borrow::Cow;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, BooleanArray, RecordBatch, UInt32Array};
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{
    DataType, Float64Type, Int8Type, Int16Type, Int32Type, Int64Type, SchemaRef, UInt8Type,
    UInt16Type, UInt32Type,
};
use datafusion::common::Result;
use datafusion::execution::memory_pool::MemoryReservation;
use datafusion::logical_expr::{ColumnarValue, EmitTo, GroupsAccumulator};
use futures::StreamExt;
use futures::stream::BoxStream;
use swath_common::gather::take;
use swath_common::hash_index::UNKNOWN;
use swath_functions::aggregate::grouped;

use super::filters::true_rows;
use super::rows::Rows;
use super::spec::GroupingSpec;
use super::table_keys::{FinishedKeys, TableKeys};

/// A table that needs less memory than this is not worth spilling.
const SPILL_MIN_BYTES: usize = 1 << 18;

type Accumulators = Vec<Box<dyn GroupsAccumulator>>;

/// The groups of a finished table, with the partial states or the results of their aggregates.
#[derive(Debug)]
pub(super) struct FinishedGroups {
    keys: FinishedKeys,
    pub(super) columns: Vec<ArrayRef>,
    _reservation: TableReservation,
}

/// A hash table of groups with their accumulators.
pub(super) struct Groups {
    keys: TableKeys,
    accumulators: Accumulators,
    widen_to: Vec<Vec<Option<DataType>>>,
    /// How many columns the state of each aggregate has.
    state_widths: Vec<usize>,
    key_count: usize,
    merges_states: bool,
    /// The group index of each row of the current batch.
    row_groups: Vec<usize>,
}

/// Applies a cast that [`GroupingSpec`] has deferred. Arrow's cast would check each value for
/// overflow.
fn widen(column: &ArrayRef, to: &DataType) -> Result<ArrayRef> {
    macro_rules! widen_as {
        ($to:ty: $($name:ident $from:ty),*) => {
            match column.data_type() {
                $(DataType::$name => {
                    Arc::new(column.as_primitive::<$from>().unary::<_, $to>(Into::into))
                })*
                _ => cast(column, to)?,
            }
        };
        ($to:ty) => {
            widen_as!(
                $to: Int8 Int8Type, Int16 Int16Type, Int32 Int32Type, UInt8 UInt8Type,
                UInt16 UInt16Type, UInt32 UInt32Type
            )
        };
    }
    Ok(match to {
        DataType::Int64 => widen_as!(Int64Type),
        DataType::Float64 => widen_as!(Float64Type),
        _ => cast(column, to)?,
    })
}

/// The arguments of an aggregate as widened columns of `len` rows: the `gathered` ones, or all.
fn argument_columns(
    arguments: &[ColumnarValue],
    widen_to: &[Option<DataType>],
    gathered: Option<&UInt32Array>,
    len: usize,
) -> Result<Vec<ArrayRef>> {
    let columns = arguments.iter().zip(widen_to).map(|(argument, widen_to)| {
        let column = match (argument, gathered) {
            (ColumnarValue::Array(column), Some(rows)) => take(column, rows)?,
            _ => argument.to_array(len)?,
        };
        match widen_to {
            Some(to) => widen(&column, to),
            None => Ok(column),
        }
    });
    columns.collect()
}

impl GroupingSpec {
    fn create_groups(&self) -> Result<Groups> {
        let key_count = self.key_count();
        let types = self.key_types();
        let widths = self.aggregates.iter().map(|call| Ok(call.state_fields()?.len()));
        let accumulators =
            self.aggregates.iter().map(|call| grouped::create_accumulator(call, &self.input));
        Ok(Groups {
            keys: TableKeys::new(&types)?,
            accumulators: accumulators.collect::<Result<_>>()?,
            widen_to: self.widen_to.clone(),
            state_widths: widths.collect::<Result<_>>()?,
            key_count,
            merges_states: self.merges_states,
            row_groups: Vec::new(),
        })
    }
}

impl FinishedGroups {
    /// The reservation shrinks to the size of the groups.
    pub(super) fn new(
        keys: FinishedKeys,
        columns: Vec<ArrayRef>,
        mut reservation: TableReservation,
    ) -> Self {
        let size = keys.size() + columns.iter().map(Array::get_array_memory_size).sum::<usize>();
        reservation.try_resize(size.min(reservation.bytes));
        FinishedGroups { keys, columns, _reservation: reservation }
    }

    /// The partitioning hash of each group's key.
    pub(super) fn hashes(&self, spec: &GroupingSpec) -> Result<Vec<u64>> {
        self.keys.hashes(&spec.hasher)
    }

    /// The key and aggregate columns of the groups at these indices.
    pub(super) fn gather(&self, groups: &UInt32Array) -> Result<Vec<ArrayRef>> {
        let mut gathered = self.keys.gather(groups)?;
        for column in &self.columns {
            gathered.push(take(column, groups)?);
        }
        Ok(gathered)
    }

    /// All groups as batches. The memory stays reserved until the iterator is dropped.
    pub(super) fn into_batches(
        self,
        schema: SchemaRef,
        batch_size: usize,
    ) -> impl Iterator<Item = Result<RecordBatch>> {
        let count = self.keys.len();
        (0..count).step_by(batch_size.max(1)).map(move |start| {
            let FinishedGroups { keys, columns, _reservation } = &self;
            let end = count.min(start + batch_size);
            let mut gathered =
                keys.gather(&UInt32Array::from(Vec::from_iter(start as u32..end as u32)))?;
            gathered.extend(columns.iter().map(|column| column.slice(start, end - start)));
            Ok(RecordBatch::try_new(Arc::clone(&schema), gathered)?)
        })
    }
}

impl Groups {
    pub(super) fn len(&self) -> usize {
        self.keys.len()
    }

    /// The allocated bytes.
    pub(super) fn size(&self) -> usize {
        let accumulators =
            self.accumulators.iter().map(|accumulator| accumulator.size()).sum::<usize>();
        self.keys.size() + accumulators + self.row_groups.capacity() * size_of::<usize>()
    }

    /// Aggregates rows, adding groups as needed.
    pub(super) fn update(&mut self, rows: &Rows) -> Result<()> {
        self.keys.intern(&rows.keys, &mut self.row_groups)?;
        self.accumulate(rows, None)
    }

    /// Like [`Groups::update`], for rows of chunks with their `string_hashes`.
    pub(super) fn update_hashed(&mut self, rows: &Rows, string_hashes: &[u32]) -> Result<()> {
        let TableKeys::Packed(keys) = &mut self.keys else { return self.update(rows) };
        keys.intern_hashed(&rows.keys, string_hashes, &mut self.row_groups)?;
        self.accumulate(rows, None)
    }

    /// Preallocates for the [`Groups::entry_counts`] of another table.
    pub(super) fn preallocate(&mut self, entry_counts: &[usize]) {
        self.keys.preallocate(entry_counts);
    }

    /// Preallocates for this many more groups, up to what fits in the CPU cache.
    pub(super) fn preallocate_groups(&mut self, count: usize) {
        let mut entry_counts = self.entry_counts();
        entry_counts.last_mut().into_iter().for_each(|len| *len += count.min(1 << 17));
        self.preallocate(&entry_counts);
    }

    /// The number of distinct strings in each string key column, followed by the number of groups.
    pub(super) fn entry_counts(&self) -> Vec<usize> {
        self.keys.entry_counts()
    }

    /// Stops adding groups. Only [`Groups::update_existing`] may add rows afterwards.
    pub(super) fn freeze(&mut self) {
        self.keys.freeze();
    }

    /// Aggregates the rows whose groups are in the frozen table, and returns the other rows.
    pub(super) fn update_existing(&mut self, rows: Rows) -> Result<Rows> {
        self.keys.intern(&rows.keys, &mut self.row_groups)?;
        let groups = &mut self.row_groups[..];
        let hits = BooleanBuffer::collect_bool(groups.len(), |row| groups[row] != UNKNOWN as usize);
        let hit_count = hits.count_set_bits();
        if hit_count == 0 {
            return Ok(rows);
        }
        let misses: Vec<u32> = (!&hits).set_indices_u32().collect();
        // These rows are masked out, but accumulators need a valid group index for them.
        misses.iter().for_each(|row| groups[*row as usize] = 0);
        let misses = rows.gather(&misses.into())?;
        let is_partial = hit_count < rows.len();
        self.accumulate(&rows, is_partial.then(|| BooleanArray::from(hits)).as_ref())?;
        Ok(misses)
    }

    /// Feeds the `selected` rows, or all, to the accumulators of the groups in `row_groups`.
    fn accumulate(&mut self, rows: &Rows, selected: Option<&BooleanArray>) -> Result<()> {
        let aggregates = self.accumulators.iter_mut().zip(&rows.arguments).zip(&rows.filters);
        for (((accumulator, arguments), filter), widen_to) in aggregates.zip(&self.widen_to) {
            let mut mask = match (filter.as_ref().map(true_rows), selected) {
                (Some(filter), Some(selected)) => Some(&filter & selected.values()),
                (filter, selected) => {
                    filter.or_else(|| selected.map(|selected| selected.values().clone()))
                }
            };
            let mut groups = Cow::Borrowed(&self.row_groups[..]);
            // Accumulators test a filter row by row, so the rows of a selective one are gathered.
            let mut gathered = None;
            if let Some(sparse) =
                mask.take_if(|mask| self.merges_states || mask.count_set_bits() * 2 <= mask.len())
            {
                let rows: Vec<u32> = sparse.set_indices_u32().collect();
                groups = rows.iter().map(|row| self.row_groups[*row as usize]).collect();
                // Without any filter, accumulators assume that every new group has a row.
                mask = Some(BooleanBuffer::new_set(rows.len()));
                gathered = Some(UInt32Array::from(rows));
            }
            let columns = argument_columns(arguments, widen_to, gathered.as_ref(), groups.len())?;
            let filter = mask.map(BooleanArray::from);
            match self.merges_states {
                true => accumulator.merge_batch(&columns, &groups, self.keys.len())?,
                false => {
                    accumulator.update_batch(&columns, &groups, filter.as_ref(), self.keys.len())?
                }
            }
        }
        Ok(())
    }

    /// Keys and partial states with one group for each row, without using the table.
    pub(super) fn convert_to_states(&self, rows: &Rows) -> Result<Vec<ArrayRef>> {
        let mut states = rows.keys.clone();
        for (idx, accumulator) in self.accumulators.iter().enumerate() {
            let columns =
                argument_columns(&rows.arguments[idx], &self.widen_to[idx], None, rows.len())?;
            let filter =
                rows.filters[idx].as_ref().map(|filter| BooleanArray::from(true_rows(filter)));
            states.extend(accumulator.convert_to_state(&columns, filter.as_ref())?);
        }
        Ok(states)
    }

    /// Merges partial states, whose first columns are the keys.
    pub(super) fn merge(&mut self, states: &[ArrayRef]) -> Result<()> {
        let (keys, mut rest) = states.split_at(self.key_count);
        self.keys.intern(keys, &mut self.row_groups)?;
        for (accumulator, width) in self.accumulators.iter_mut().zip(&self.state_widths) {
            let (state, others) = rest.split_at(*width);
            accumulator.merge_batch(state, &self.row_groups, self.keys.len())?;
            rest = others;
        }
        Ok(())
    }
}

/// One table's share of the reservation of the whole aggregation. Dropping it frees the share.
#[derive(Debug)]
pub(super) struct TableReservation {
    total: Arc<MemoryReservation>,
    bytes: usize,
}

impl TableReservation {
    pub(super) fn new(total: &Arc<MemoryReservation>) -> Self {
        TableReservation { total: Arc::clone(total), bytes: 0 }
    }

    /// Returns false, and changes nothing, if the memory is not available.
    pub(super) fn try_resize(&mut self, bytes: usize) -> bool {
        if bytes > self.bytes && self.total.try_grow(bytes - self.bytes).is_err() {
            return false;
        }
        self.total.shrink(self.bytes.saturating_sub(bytes));
        self.bytes = bytes;
        true
    }
}

impl Drop for TableReservation {
    fn drop(&mut self) {
        self.total.shrink(self.bytes);
    }
}

/// A hash table with its memory reservation.
pub(super) struct Table {
    pub(super) groups: Groups,
    reservation: TableReservation,
}

impl Table {
    pub(super) fn new(spec: &GroupingSpec, total: &Arc<MemoryReservation>) -> Result<Self> {
        Ok(Table { groups: spec.create_groups()?, reservation: TableReservation::new(total) })
    }

    /// Reserves twice the current size, which the table needs in order to grow or to be spilled.
    /// Returns false if that fails and the table is large enough to be worth spilling.
    pub(super) fn try_reserve(&mut self) -> bool {
        let size = 2 * self.groups.size();
        self.reservation.try_resize(size) || size < SPILL_MIN_BYTES
    }

    /// Finishes the table, with the partial states of its aggregates.
    pub(super) fn into_states(self) -> Result<FinishedGroups> {
        self.finish(|accumulator, columns| {
            columns.extend(accumulator.state(EmitTo::All)?);
            Ok(())
        })
    }

    /// Finishes the table, and streams the final results of its aggregates.
    pub(super) fn into_results(
        self,
        schema: &SchemaRef,
        batch_size: usize,
    ) -> Result<BoxStream<'static, Result<RecordBatch>>> {
        let groups = self.finish(|accumulator, columns| {
            columns.push(accumulator.evaluate(EmitTo::All)?);
            Ok(())
        })?;
        Ok(futures::stream::iter(groups.into_batches(Arc::clone(schema), batch_size)).boxed())
    }

    pub(super) fn into_parts(self) -> Result<(FinishedKeys, Accumulators, TableReservation)> {
        Ok((self.groups.keys.finish()?, self.groups.accumulators, self.reservation))
    }

    fn finish(
        self,
        emit: impl Fn(&mut dyn GroupsAccumulator, &mut Vec<ArrayRef>) -> Result<()>,
    ) -> Result<FinishedGroups> {
        let (keys, mut accumulators, reservation) = self.into_parts()?;
        let mut columns = Vec::new();
        // Some accumulators cannot emit zero groups.
        for accumulator in accumulators.iter_mut().filter(|_| keys.len() > 0) {
            emit(accumulator.as_mut(), &mut columns)?;
        }
        Ok(FinishedGroups::new(keys, columns, reservation))
    }
}
