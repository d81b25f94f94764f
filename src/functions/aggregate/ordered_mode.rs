//! `mode(x ORDER BY y)`: a macro collects the values in order with `array_agg`, and the function
//! here selects the first of the most frequent ones.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, UInt64Array};
use datafusion::arrow::compute::take;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::logical_expr::ScalarUDF;

use crate::polymorphic_function::{Call, polymorphic_udf};
use crate::window::general::keys;

/// `swath_first_mode(list)`
pub(crate) fn function() -> ScalarUDF {
    let item_type = |_: &str, types: &[DataType]| match &types[0] {
        DataType::List(item) => Ok(item.data_type().clone()),
        _ => Ok(DataType::Null),
    };
    polymorphic_udf(&["swath_first_mode"], &[1], item_type, select_modes)
}

fn select_modes(call: &Call<'_>) -> Result<ArrayRef> {
    let lists = call.array(0)?;
    let lists = lists.as_list::<i32>();
    let keys = keys::encode(&[Arc::clone(lists.values())], &[])?;
    let chosen = lists.value_offsets().windows(2).enumerate().map(|(row, ends)| {
        let items = ends[0] as usize..ends[1] as usize;
        let mut counts: HashMap<_, usize> = HashMap::new();
        items.clone().for_each(|item| *counts.entry(keys.row(item)).or_default() += 1);
        // `max_by_key` returns the last of equal items.
        let first = items.rev().max_by_key(|item| counts[&keys.row(*item)])?;
        lists.is_valid(row).then_some(first as u64)
    });
    Ok(take(lists.values(), &chosen.collect::<UInt64Array>(), None)?)
}
