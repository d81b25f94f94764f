//! DataFusion's grouped `array_agg` keeps its input arrays, but does not count the buffers that
//! their string views point into. An aggregate would then never spill for them.

use std::collections::HashSet;

use datafusion::arrow::array::{ArrayData, ArrayRef, BooleanArray};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::logical_expr::{EmitTo, GroupsAccumulator};

/// Adds those buffers to the size of an accumulator.
pub(super) struct RetainedStrings {
    inner: Box<dyn GroupsAccumulator>,
    addresses: HashSet<usize>,
    len_bytes: usize,
}

impl RetainedStrings {
    pub(super) fn wrap(inner: Box<dyn GroupsAccumulator>) -> Box<dyn GroupsAccumulator> {
        Box::new(RetainedStrings { inner, addresses: HashSet::new(), len_bytes: 0 })
    }

    fn count(&mut self, data: &ArrayData) {
        if matches!(data.data_type(), DataType::Utf8View | DataType::BinaryView) {
            for buffer in &data.buffers()[1..] {
                if self.addresses.insert(buffer.data_ptr().addr().get()) {
                    self.len_bytes += buffer.capacity().max(buffer.len());
                }
            }
        }
        data.child_data().iter().for_each(|child| self.count(child));
    }

    fn reset(&mut self) {
        (self.addresses, self.len_bytes) = Default::default();
    }
}

impl GroupsAccumulator for RetainedStrings {
    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        groups: &[usize],
        filter: Option<&BooleanArray>,
        group_count: usize,
    ) -> Result<()> {
        self.count(&values[0].to_data());
        self.inner.update_batch(values, groups, filter, group_count)
    }

    fn merge_batch(
        &mut self,
        states: &[ArrayRef],
        groups: &[usize],
        group_count: usize,
    ) -> Result<()> {
        self.count(&states[0].to_data());
        self.inner.merge_batch(states, groups, group_count)
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> Result<ArrayRef> {
        self.reset();
        self.inner.evaluate(emit_to)
    }

    fn state(&mut self, emit_to: EmitTo) -> Result<Vec<ArrayRef>> {
        self.reset();
        self.inner.state(emit_to)
    }

    fn convert_to_state(
        &self,
        values: &[ArrayRef],
        filter: Option<&BooleanArray>,
    ) -> Result<Vec<ArrayRef>> {
        self.inner.convert_to_state(values, filter)
    }

    fn size(&self) -> usize {
        self.inner.size() + self.len_bytes
    }
}
