//! `swath_lookup(wanted, keys, items)` returns the item at the first position of a value among the
//! keys, or a list of them for a list of values. It finds the text of the fields that a function
//! has picked from a list.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, ListArray, UInt64Array};
use datafusion::arrow::compute::{cast, take};
use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::common::Result;
use datafusion::common::utils::list_ndims;
use datafusion::logical_expr::ScalarUDF;

use crate::polymorphic_function::{Call, element_type, list_of, polymorphic_udf};
use crate::window::general::keys::encode;

/// The keys and the items may be nested.
pub fn function() -> ScalarUDF {
    let result_type = |name: &str, types: &[DataType]| -> Result<DataType> {
        let item = element_type(name, &types[2])?;
        Ok(if wants_lists(&types[0], &types[1]) { list_of(item) } else { item })
    };
    polymorphic_udf(&["swath_lookup"], &[3], result_type, look_up)
}

fn wants_lists(wanted: &DataType, keys: &DataType) -> bool {
    list_ndims(wanted) == list_ndims(keys)
}

fn look_up(call: &Call<'_>) -> Result<ArrayRef> {
    let given = call.array(0)?;
    let is_list = wants_lists(given.data_type(), &call.args[1].data_type());
    let lists = given.as_list_opt::<i32>().filter(|_| is_list);
    let wanted = lists.map_or(&given, |lists| lists.values());
    let keys = cast(&call.array(1)?, &list_of(wanted.data_type().clone()))?;
    let items = cast(&call.array(2)?, &list_of(call.element_type(2)?))?;
    let (keys, items) = (keys.as_list::<i32>(), items.as_list::<i32>());
    let wanted_rows = encode(&[Arc::clone(wanted)], &[])?;
    let key_rows = encode(&[Arc::clone(keys.values())], &[])?;
    let mut found: Vec<Option<u64>> = vec![None; wanted.len()];
    for row in 0..given.len() {
        let pairs = positions(keys, row).zip(positions(items, row)).rev();
        let by_key: HashMap<_, _> =
            pairs.map(|(key, item)| (key_rows.row(key), item as u64)).collect();
        for idx in lists.map_or(row..row + 1, |lists| positions(lists, row)) {
            found[idx] =
                by_key.get(&wanted_rows.row(idx)).copied().filter(|_| wanted.is_valid(idx));
        }
    }
    let found = take(items.values(), &UInt64Array::from(found), None)?;
    let Some(lists) = lists else { return Ok(found) };
    let field = Arc::new(Field::new_list_field(found.data_type().clone(), true));
    Ok(Arc::new(ListArray::try_new(field, lists.offsets().clone(), found, lists.nulls().cloned())?))
}

fn positions(lists: &ListArray, row: usize) -> Range<usize> {
    lists.value_offsets()[row] as usize..lists.value_offsets()[row + 1] as usize
}
