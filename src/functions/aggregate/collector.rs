//! The accumulator of order statistics, which need all values of a group: quantiles and the median
//! absolute deviation. Its state is the list of those values.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, ListArray, UInt64Array, new_empty_array,
};
use datafusion::arrow::buffer::OffsetBuffer;
use datafusion::arrow::compute::{concat, take};
use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{Accumulator, EmitTo, GroupsAccumulator};

use super::frame_quantile::discrete_quantiles;
use super::mad::median_absolute_deviations;
use super::order_statistics::continuous_quantiles;

/// What is computed from the values of a group.
#[derive(Debug, Clone, Copy)]
pub(super) enum Summary {
    /// The interpolated quantile at a fraction.
    Quantile(f64),
    /// The discrete quantile at a signed fraction.
    Discrete(f64),
    Mad,
}

/// The non-NULL values of all groups, in the order of their arrival.
#[derive(Debug)]
pub(super) struct Collector {
    data_type: DataType,
    summary: Summary,
    is_distinct: bool,
    chunks: Vec<ArrayRef>,
    chunk_bytes: usize,
    /// The group of each value in `chunks`.
    group_of_value: Vec<usize>,
    group_count: usize,
}

impl Collector {
    pub(super) fn new(data_type: DataType, summary: Summary, is_distinct: bool) -> Self {
        let (chunks, group_of_value) = (Vec::new(), Vec::new());
        Collector {
            data_type,
            summary,
            is_distinct,
            chunks,
            chunk_bytes: 0,
            group_of_value,
            group_count: 0,
        }
    }

    fn summarize(&self, values: &ArrayRef, groups: Vec<Vec<usize>>) -> Result<ArrayRef> {
        match self.summary {
            Summary::Quantile(fraction) => {
                continuous_quantiles(values, groups, fraction, self.is_distinct)
            }
            Summary::Discrete(fraction) => discrete_quantiles(values, groups, fraction),
            Summary::Mad => median_absolute_deviations(values, &groups, self.is_distinct),
        }
    }

    /// Copies the values of the given pairs of a row and a group, unless they are NULL.
    fn add(&mut self, values: &ArrayRef, rows: impl Iterator<Item = (usize, usize)>) -> Result<()> {
        let mut kept = Vec::new();
        for (row, group) in rows.filter(|(row, _)| values.is_valid(*row)) {
            kept.push(row as u64);
            self.group_of_value.push(group);
        }
        let chunk = take(values, &UInt64Array::from(kept), None)?;
        self.chunk_bytes += chunk.get_array_memory_size();
        self.chunks.push(chunk);
        Ok(())
    }

    /// All values, and the rows of each group among them.
    fn grouped(&self) -> Result<(ArrayRef, Vec<Vec<usize>>)> {
        let chunks: Vec<&dyn Array> = self.chunks.iter().map(AsRef::as_ref).collect();
        let values =
            if chunks.is_empty() { new_empty_array(&self.data_type) } else { concat(&chunks)? };
        let mut groups = vec![Vec::new(); self.group_count];
        for (row, group) in self.group_of_value.iter().enumerate() {
            groups[*group].push(row);
        }
        Ok((values, groups))
    }

    /// Like [`Self::grouped`] for the emitted groups, which are removed.
    fn emit(&mut self, emit_to: EmitTo) -> Result<(ArrayRef, Vec<Vec<usize>>)> {
        let (values, mut remaining) = self.grouped()?;
        let emitted = emit_to.take_needed(&mut remaining);
        *self = Collector::new(self.data_type.clone(), self.summary, self.is_distinct);
        self.group_count = remaining.len();
        let groups = remaining.iter().enumerate();
        self.add(
            &values,
            groups.flat_map(|(group, rows)| rows.iter().map(move |row| (*row, group))),
        )?;
        Ok((values, emitted))
    }
}

impl GroupsAccumulator for Collector {
    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        group_indices: &[usize],
        filter: Option<&BooleanArray>,
        group_count: usize,
    ) -> Result<()> {
        self.group_count = group_count;
        let passes = |row| filter.is_none_or(|filter| filter.is_valid(row) && filter.value(row));
        let rows = group_indices.iter().copied().enumerate();
        self.add(&values[0], rows.filter(|(row, _)| passes(*row)))
    }

    fn merge_batch(
        &mut self,
        states: &[ArrayRef],
        group_indices: &[usize],
        group_count: usize,
    ) -> Result<()> {
        self.group_count = group_count;
        let lists = states[0].as_list::<i32>();
        let offsets = lists.value_offsets();
        let valid = group_indices.iter().enumerate().filter(|(list, _)| lists.is_valid(*list));
        let rows = valid.flat_map(|(list, group)| {
            (offsets[list]..offsets[list + 1]).map(move |row| (row as usize, *group))
        });
        self.add(lists.values(), rows)
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> Result<ArrayRef> {
        let (values, groups) = self.emit(emit_to)?;
        self.summarize(&values, groups)
    }

    fn state(&mut self, emit_to: EmitTo) -> Result<Vec<ArrayRef>> {
        let (values, groups) = self.emit(emit_to)?;
        let rows = UInt64Array::from_iter_values(groups.iter().flatten().map(|row| *row as u64));
        let offsets = OffsetBuffer::from_lengths(groups.iter().map(Vec::len));
        let item = Arc::new(Field::new_list_field(self.data_type.clone(), true));
        Ok(vec![Arc::new(ListArray::try_new(item, offsets, take(&values, &rows, None)?, None)?)])
    }

    fn convert_to_state(
        &self,
        values: &[ArrayRef],
        filter: Option<&BooleanArray>,
    ) -> Result<Vec<ArrayRef>> {
        let mut rows = Collector::new(self.data_type.clone(), self.summary, self.is_distinct);
        let groups: Vec<usize> = (0..values[0].len()).collect();
        rows.update_batch(values, &groups, filter, groups.len())?;
        rows.state(EmitTo::All)
    }

    fn size(&self) -> usize {
        self.chunk_bytes + self.group_of_value.capacity() * size_of::<usize>()
    }
}

/// A [`Collector`] for one group. A window evaluates it repeatedly, so it keeps its values.
#[derive(Debug)]
pub(super) struct SingleGroup(pub(super) Collector);

impl Accumulator for SingleGroup {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.0.update_batch(values, &vec![0; values[0].len()], None, 1)
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        self.0.merge_batch(states, &vec![0; states[0].len()], 1)
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        self.0.group_count = 1;
        let (values, groups) = self.0.grouped()?;
        let found = self.0.summarize(&values, groups)?;
        ScalarValue::try_from_array(&found, 0)
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        self.0.group_count = 1;
        Ok(vec![ScalarValue::try_from_array(&self.0.state(EmitTo::All)?[0], 0)?])
    }

    fn size(&self) -> usize {
        size_of::<Self>() + self.0.size()
    }
}
