//! The grouped accumulator of order statistics of numbers: a vector of values for each group, in
//! which the result is selected in place. Its state is the list of those values.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, BooleanArray, ListArray, PrimitiveArray};
use datafusion::arrow::buffer::OffsetBuffer;
use datafusion::arrow::datatypes::{ArrowPrimitiveType, DataType, Field};
use datafusion::common::Result;
use datafusion::logical_expr::{EmitTo, GroupsAccumulator};
use swath_common::cpu::prefetch;

use super::{masked_rows, sum};

const CACHE_LINE_BYTES: usize = 64;

/// Computes a result from the non-NULL values of a group, which it may overwrite.
type Summarize<N> = Box<dyn Fn(&mut [N]) -> Option<N> + Send + Sync>;

pub(super) struct ValueLists<T: ArrowPrimitiveType> {
    data_type: DataType,
    summarize: Summarize<T::Native>,
    groups: Vec<Vec<T::Native>>,
    /// The total capacity of the groups, so that `size` need not visit them after each batch.
    capacity: usize,
}

impl<T: ArrowPrimitiveType> ValueLists<T> {
    pub(super) fn boxed(
        data_type: &DataType,
        summarize: impl Fn(&mut [T::Native]) -> Option<T::Native> + Send + Sync + 'static,
    ) -> Box<dyn GroupsAccumulator> {
        Box::new(Self::new(data_type, summarize))
    }

    pub(super) fn new(
        data_type: &DataType,
        summarize: impl Fn(&mut [T::Native]) -> Option<T::Native> + Send + Sync + 'static,
    ) -> Self {
        let (data_type, summarize) = (data_type.clone(), Box::new(summarize));
        Self { data_type, summarize, groups: Vec::new(), capacity: 0 }
    }

    /// Takes the values of some groups.
    pub(super) fn emit(&mut self, emit_to: EmitTo) -> Vec<Vec<T::Native>> {
        let groups = emit_to.take_needed(&mut self.groups);
        self.capacity -= groups.iter().map(Vec::capacity).sum::<usize>();
        groups
    }

    fn build_state(&self, offsets: OffsetBuffer<i32>, values: Vec<T::Native>) -> Vec<ArrayRef> {
        let item = Arc::new(Field::new_list_field(self.data_type.clone(), true));
        let values = PrimitiveArray::<T>::new(values.into(), None);
        let values: ArrayRef = Arc::new(values.with_data_type(self.data_type.clone()));
        vec![Arc::new(ListArray::new(item, offsets, values, None))]
    }
}

/// Appends the non-NULL items of one list, where `items` is the child array of `lists`.
#[inline]
pub(crate) fn append_items<T: ArrowPrimitiveType>(
    target: &mut Vec<T::Native>,
    lists: &ListArray,
    items: &PrimitiveArray<T>,
    row: usize,
) {
    let offsets = lists.value_offsets();
    let range = offsets[row] as usize..offsets[row + 1] as usize;
    match items.null_count() {
        _ if lists.is_null(row) => {}
        0 => target.extend_from_slice(&items.values()[range]),
        _ => target.extend(range.filter(|at| items.is_valid(*at)).map(|at| items.value(at))),
    }
}

impl<T: ArrowPrimitiveType> GroupsAccumulator for ValueLists<T> {
    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        group_indices: &[usize],
        filter: Option<&BooleanArray>,
        group_count: usize,
    ) -> Result<()> {
        self.groups.resize_with(group_count, Vec::new);
        let values = values[0].as_primitive::<T>();
        let capacity = &mut self.capacity;
        masked_rows::for_each(
            &mut self.groups,
            &values.values()[..],
            group_indices,
            sum::counted_rows(values, filter).as_ref(),
            #[inline(always)]
            move |list: &mut Vec<T::Native>, _, value: T::Native| {
                if list.len() == list.capacity() {
                    list.reserve(1);
                    *capacity += list.capacity() - list.len();
                }
                // The processor's own prefetcher follows only a few lists at once.
                let ahead = list.len().wrapping_add(CACHE_LINE_BYTES / size_of::<T::Native>());
                prefetch(list.as_slice(), ahead.min(list.capacity()));
                list.push(value);
            },
        );
        Ok(())
    }

    fn merge_batch(
        &mut self,
        states: &[ArrayRef],
        group_indices: &[usize],
        group_count: usize,
    ) -> Result<()> {
        self.groups.resize_with(group_count, Vec::new);
        let lists = states[0].as_list::<i32>();
        let items = lists.values().as_primitive::<T>();
        for (row, group) in group_indices.iter().enumerate() {
            let list = &mut self.groups[*group];
            let before = list.capacity();
            append_items(list, lists, items, row);
            self.capacity += list.capacity() - before;
        }
        Ok(())
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> Result<ArrayRef> {
        let groups = self.emit(emit_to).into_iter();
        let found: PrimitiveArray<T> =
            groups.map(|mut values| (self.summarize)(values.as_mut_slice())).collect();
        Ok(Arc::new(found.with_data_type(self.data_type.clone())))
    }

    fn state(&mut self, emit_to: EmitTo) -> Result<Vec<ArrayRef>> {
        let groups = self.emit(emit_to);
        let offsets = OffsetBuffer::from_lengths(groups.iter().map(Vec::len));
        Ok(self.build_state(offsets, groups.concat()))
    }

    fn convert_to_state(
        &self,
        values: &[ArrayRef],
        filter: Option<&BooleanArray>,
    ) -> Result<Vec<ArrayRef>> {
        let values = values[0].as_primitive::<T>();
        let counted = sum::counted_rows(values, filter);
        let is_counted = |row: usize| counted.as_ref().is_none_or(|rows| rows.value(row));
        let lengths = (0..values.len()).map(|row| usize::from(is_counted(row)));
        let kept = (0..values.len()).filter(|row| is_counted(*row)).map(|row| values.value(row));
        Ok(self.build_state(OffsetBuffer::from_lengths(lengths), kept.collect()))
    }

    fn size(&self) -> usize {
        self.capacity * size_of::<T::Native>()
            + self.groups.capacity() * size_of::<Vec<T::Native>>()
    }
}
