//! `take` for the states of groups that hold a few values each. Arrow copies each list with a call
//! of its own, which takes longer than aggregating its values.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, ListArray, UInt32Array};
use datafusion::arrow::buffer::OffsetBuffer;
use datafusion::arrow::compute::take;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;

/// Longer lists, on average, are left to Arrow.
const ITEMS_PER_LIST_MAX: usize = 16;

/// The values of a column in some groups, none of which is named twice.
pub(super) fn take_groups(column: &ArrayRef, groups: &UInt32Array) -> Result<ArrayRef> {
    let (DataType::List(item), Some(lists)) = (column.data_type(), column.as_list_opt::<i32>())
    else {
        return Ok(take(column, groups, None)?);
    };
    if lists.null_count() + groups.null_count() > 0
        || lists.values().len() > ITEMS_PER_LIST_MAX * lists.len()
    {
        return Ok(take(column, groups, None)?);
    }
    let starts = lists.value_offsets();
    let mut items: Vec<u32> = Vec::new();
    let mut offsets = Vec::with_capacity(groups.len() + 1);
    offsets.push(0);
    for group in groups.values().iter().map(|group| *group as usize) {
        items.extend(starts[group] as u32..starts[group + 1] as u32);
        offsets.push(items.len() as i32);
    }
    let values = take(lists.values(), &UInt32Array::from(items), None)?;
    let offsets = OffsetBuffer::new(offsets.into());
    Ok(Arc::new(ListArray::try_new(Arc::clone(item), offsets, values, None)?))
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::datatypes::Int64Type;

    use super::*;

    #[test]
    fn lists_are_those_of_arrow() -> Result<()> {
        for (len_max, has_nulls) in [(1, false), (4, false), (4, true), (90, false)] {
            let list = |row: i64| {
                let items =
                    (0..row * 7 % len_max).map(move |item| (item != 2).then_some(row + item));
                (!has_nulls || row % 5 > 0).then_some(items)
            };
            let lists = ListArray::from_iter_primitive::<Int64Type, _, _>((0..40).map(list));
            let lists: ArrayRef = Arc::new(lists.slice(3, 30));
            for groups in [vec![], vec![29, 0, 7, 8, 2]] {
                let groups = UInt32Array::from(groups);
                assert_eq!(&take_groups(&lists, &groups)?, &take(&lists, &groups, None)?);
            }
        }
        Ok(())
    }
}
