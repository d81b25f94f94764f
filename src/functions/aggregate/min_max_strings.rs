//! Grouped `min` and `max` of strings.
//!
//! DataFusion's accumulator builds a hash table of the groups of each batch, and with many groups
//! waits for a cache miss in each comparison. This one compares directly, after prefetching.

use std::cmp::Ordering;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, BooleanArray, StringViewBuilder};
use datafusion::common::Result;
use datafusion::logical_expr::{EmitTo, GroupsAccumulator};
use datafusion_functions_aggregate_common::aggregate::groups_accumulator::nulls::apply_filter_as_nulls;
use swath_common::cpu::prefetch;

/// The rows whose strings are prefetched together.
const PREFETCH_ROWS: usize = 64;
const BLOCK_BYTES_MAX: usize = 2 << 20;

pub(super) struct StringExtremes {
    /// How a value compares with the one that it replaces.
    replaces: Ordering,
    groups: Vec<Option<String>>,
    capacity_bytes: usize,
}

impl StringExtremes {
    pub(super) fn new(is_max: bool) -> Self {
        let replaces = if is_max { Ordering::Greater } else { Ordering::Less };
        StringExtremes { replaces, groups: Vec::new(), capacity_bytes: 0 }
    }

    #[inline]
    fn add(&mut self, group: usize, value: &str) {
        let slot = &mut self.groups[group];
        if let Some(extreme) = slot.as_mut() {
            if value.cmp(extreme.as_str()) != self.replaces {
                return;
            }
            // An allocation is reused unless much of it would be wasted.
            if (value.len()..=value.len() + value.len() / 4).contains(&extreme.capacity()) {
                value.clone_into(extreme);
                return;
            }
            self.capacity_bytes -= extreme.capacity();
        }
        self.capacity_bytes += slot.insert(value.to_owned()).capacity();
    }
}

impl GroupsAccumulator for StringExtremes {
    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        group_indices: &[usize],
        filter: Option<&BooleanArray>,
        group_count: usize,
    ) -> Result<()> {
        self.groups.resize(group_count, None);
        let values = apply_filter_as_nulls(values[0].as_ref(), filter)?;
        let values = values.as_string_view();
        for (index, groups) in group_indices.chunks(PREFETCH_ROWS).enumerate() {
            let rows = groups.iter().zip(index * PREFETCH_ROWS..);
            let rows = rows.filter(|(_, row)| values.is_valid(*row));
            for (group, row) in rows.clone() {
                let value = values.value(row);
                prefetch(value.as_bytes(), 0);
                prefetch(self.groups[*group].as_deref().unwrap_or(value).as_bytes(), 0);
            }
            for (group, row) in rows {
                self.add(*group, values.value(row));
            }
        }
        Ok(())
    }

    fn merge_batch(
        &mut self,
        states: &[ArrayRef],
        group_indices: &[usize],
        group_count: usize,
    ) -> Result<()> {
        self.update_batch(states, group_indices, None, group_count)
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> Result<ArrayRef> {
        let groups = emit_to.take_needed(&mut self.groups);
        self.capacity_bytes -= groups.iter().flatten().map(String::capacity).sum::<usize>();
        let len_bytes: usize = groups.iter().flatten().map(String::len).sum();
        let mut strings = StringViewBuilder::with_capacity(groups.len())
            .with_fixed_block_size(len_bytes.clamp(1, BLOCK_BYTES_MAX) as u32);
        for (group, extreme) in groups.iter().enumerate() {
            if let Some(Some(ahead)) = groups.get(group + PREFETCH_ROWS) {
                prefetch(ahead.as_bytes(), 0);
            }
            strings.append_option(extreme.as_deref());
        }
        Ok(Arc::new(strings.finish()))
    }

    fn state(&mut self, emit_to: EmitTo) -> Result<Vec<ArrayRef>> {
        Ok(vec![self.evaluate(emit_to)?])
    }

    fn convert_to_state(
        &self,
        values: &[ArrayRef],
        filter: Option<&BooleanArray>,
    ) -> Result<Vec<ArrayRef>> {
        Ok(vec![apply_filter_as_nulls(values[0].as_ref(), filter)?])
    }

    fn size(&self) -> usize {
        self.capacity_bytes + self.groups.len() * size_of::<Option<String>>()
    }
}
