//! Selecting the input rows of grouped accumulators, and building their states and results.

use std::fmt::Write;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, LargeStringBuilder, ListArray, UInt32Array,
    new_null_array,
};
use datafusion::arrow::buffer::{BooleanBuffer, NullBuffer, OffsetBuffer};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::common::utils::SingleRowListArrayBuilder;
use datafusion::common::{Result, ScalarValue, internal_err, resources_err};
use swath_common::gather::take;
use swath_common::string_view;

use super::sort::GroupedRows;

/// Fails if rows or groups are too many for the 32-bit offsets of a list.
pub(super) fn check_count(count: usize) -> Result<()> {
    match i32::try_from(count) {
        Ok(_) => Ok(()),
        Err(_) => resources_err!("an aggregate holds more than two billion values in one task"),
    }
}

/// The rows that pass a filter and, if `skips_nulls`, have a value.
pub(super) fn selected_rows(
    values: &ArrayRef,
    filter: Option<&BooleanArray>,
    skips_nulls: bool,
) -> Vec<u32> {
    let value_nulls = if skips_nulls { values.logical_nulls() } else { None };
    let masks = [
        filter.map(BooleanArray::values),
        filter.and_then(|filter| filter.nulls()).map(NullBuffer::inner),
        value_nulls.as_ref().map(NullBuffer::inner),
    ];
    match masks.into_iter().flatten().cloned().reduce(|left, right| &left & &right) {
        Some(mask) if mask.count_set_bits() < mask.len() => {
            mask.set_indices().map(|row| row as u32).collect()
        }
        _ => (0..values.len() as u32).collect(),
    }
}

/// The positions of the items of list states, and the group of each.
pub(super) fn list_items(lists: &ListArray, group_indices: &[usize]) -> (Vec<u32>, Vec<u32>) {
    let (mut items, mut groups) = (Vec::new(), Vec::new());
    for (list, ends) in lists.value_offsets().windows(2).enumerate() {
        if lists.is_valid(list) {
            items.extend(ends[0] as u32..ends[1] as u32);
            groups.resize(items.len(), group_indices[list] as u32);
        }
    }
    (items, groups)
}

/// Copies rows so that they do not keep much more memory alive than they use.
pub(super) fn take_owned(column: &ArrayRef, rows: &UInt32Array) -> Result<ArrayRef> {
    let taken = take(column, rows)?;
    if !taken.data_type().is_nested() {
        return Ok(string_view::compact(&taken, 2.0));
    }
    // Only scalars have a way to compact the string views within nested values.
    match SingleRowListArrayBuilder::new(taken).build_list_scalar().compacted() {
        ScalarValue::List(list) => Ok(Arc::clone(list.values())),
        _ => internal_err!("compacting a list returned another type"),
    }
}

/// One value for each group, or NULL where there is no row.
pub(super) fn take_or_null(column: &ArrayRef, rows: &UInt32Array) -> Result<ArrayRef> {
    match column.is_empty() {
        true => Ok(new_null_array(column.data_type(), rows.len())),
        false => Ok(take(column, rows)?),
    }
}

impl GroupedRows {
    /// The values of a column, group after group.
    pub(super) fn take(&self, column: &ArrayRef) -> Result<ArrayRef> {
        Ok(take(column, &UInt32Array::from(self.rows.clone()))?)
    }

    /// Whether each group has a row.
    pub(super) fn has_rows(&self) -> BooleanBuffer {
        self.groups().map(|rows| !rows.is_empty()).collect()
    }

    pub(super) fn list_offsets(&self) -> OffsetBuffer<i32> {
        OffsetBuffer::new(self.offsets.iter().map(|offset| *offset as i32).collect())
    }

    /// A list of values for each group; an empty one for a group without rows, as states have it.
    pub(super) fn lists(&self, column: &ArrayRef) -> Result<ArrayRef> {
        self.lists_with_nulls(column, None)
    }

    /// A list of values for each group; NULL for a group without rows, as results have it.
    pub(super) fn lists_or_null(&self, column: &ArrayRef) -> Result<ArrayRef> {
        self.lists_with_nulls(column, Some(self.has_rows().into()))
    }

    fn lists_with_nulls(&self, column: &ArrayRef, nulls: Option<NullBuffer>) -> Result<ArrayRef> {
        let item = Arc::new(Field::new_list_field(column.data_type().clone(), true));
        Ok(Arc::new(ListArray::try_new(item, self.list_offsets(), self.take(column)?, nulls)?))
    }

    /// The strings of each group with separators between them. No string may be NULL.
    pub(super) fn join(&self, column: &ArrayRef, separator: &str) -> Result<ArrayRef> {
        let strings = cast(column, &DataType::Utf8View)?;
        let strings = strings.as_string_view();
        let bytes: usize = strings.views().iter().map(|view| *view as u32 as usize).sum();
        let bytes = bytes + separator.len() * self.rows.len();
        let mut joined = LargeStringBuilder::with_capacity(self.offsets.len(), bytes);
        for rows in self.groups() {
            let Some((last, others)) = rows.split_last() else {
                joined.append_null();
                continue;
            };
            for row in others {
                joined.write_str(strings.value(*row as usize))?;
                joined.write_str(separator)?;
            }
            joined.append_value(strings.value(*last as usize));
        }
        Ok(Arc::new(joined.finish()))
    }
}
