//! Kernels for `list[index]`, `map[key]` and `array_position`: they find the positions of all rows at
//! once.
//!
//! DataFusion copies one row at a time, which also loses the dictionary codes of strings. For
//! `cardinality`, it slices each row where the offsets are enough. For `array_has`, it copies a
//! constant list once for each row.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, Scalar, StructArray, UInt32Array, UInt64Array,
    new_null_array,
};
use datafusion::arrow::buffer::{BooleanBuffer, NullBuffer};
use datafusion::arrow::compute::kernels::cmp::{eq, not_distinct};
use datafusion::arrow::compute::{is_not_null, take};
use datafusion::arrow::datatypes::{DataType, Int64Type, Schema};
use datafusion::common::ScalarValue;
use datafusion::logical_expr::ColumnarValue;
use datafusion::physical_expr::ScalarFunctionExpr;
use swath_common::nested_types::trim_elements;
use swath_common::values::dictionary_codes::take_utf8_with_codes;

use super::kernel::{Kernel, try_map_values, unary_kernel};
use crate::Expr;

/// The kernel for an expression, if there is one.
pub(super) fn find_kernel(expr: &Expr, schema: &Schema) -> Option<Kernel> {
    let call = expr.downcast_ref::<ScalarFunctionExpr>()?;
    if call.name() == "cardinality" {
        return Some(unary_kernel(0, count_entries));
    }
    let [container, _] = call.args() else { return None };
    let data_type = || container.data_type(schema).ok();
    match call.name() {
        "array_element" if matches!(data_type()?, DataType::List(_)) => {
            Some(Box::new(list_element))
        }
        "array_has" => Some(Box::new(constant_list_has)),
        "array_position" if matches!(data_type()?, DataType::List(_)) => {
            Some(Box::new(list_position))
        }
        "get_field" if matches!(data_type()?, DataType::Map(..)) => Some(Box::new(map_value)),
        _ => None,
    }
}

/// Declines nested elements, because the elements of inner lists count.
fn count_entries(array: &ArrayRef) -> Option<UInt64Array> {
    let offsets = match array.data_type() {
        DataType::Map(..) => array.as_map().offsets(),
        DataType::List(item) if !item.data_type().is_nested() => array.as_list::<i32>().offsets(),
        _ => return None,
    };
    Some(UInt64Array::new(
        offsets.lengths().map(|len| len as u64).collect(),
        array.nulls().cloned(),
    ))
}

fn list_element(operands: &[ColumnarValue]) -> Option<ArrayRef> {
    let [ColumnarValue::Array(lists), indices] = operands else { return None };
    let (lists, indices) = (lists.as_list_opt::<i32>()?, indices.to_array(lists.len()).ok()?);
    let nulls = NullBuffer::union(lists.nulls(), indices.nulls());
    let indices: &[i64] = indices.as_primitive_opt::<Int64Type>()?.values();
    let indices = try_map_values(indices, |index| i32::try_from(index).ok())?;
    let offsets = lists.value_offsets();
    // A sum that wraps is negative, and so outside the list.
    let positions = offsets.iter().zip(&offsets[1..]).zip(indices).map(|((start, end), index)| {
        index.wrapping_add(if index < 0 { *end } else { start.wrapping_sub(1) })
    });
    gather(lists.values(), &to_indices(positions.collect(), offsets, nulls.as_ref()))
}

/// The position of a value from a column in the list of its row. NULL is found as any other value.
fn list_position(operands: &[ColumnarValue]) -> Option<ArrayRef> {
    let [ColumnarValue::Array(lists), ColumnarValue::Array(wanted)] = operands else { return None };
    let lists = lists.as_list_opt::<i32>()?;
    // DataFusion has its own rules for nested values and for the zeros of floats.
    if wanted.data_type().is_nested() || wanted.data_type().is_floating() {
        return None;
    }
    let (offsets, items) = trim_elements(lists.offsets(), lists.values());
    let rows =
        (0_u32..).zip(offsets.lengths()).flat_map(|(row, len)| std::iter::repeat_n(row, len));
    let wanted = take(wanted, &UInt32Array::from_iter_values(rows), None).ok()?;
    let is_wanted = not_distinct(&items, &wanted).ok()?;
    let words: Vec<u64> = is_wanted.values().bit_chunks().iter_padded().chain([0]).collect();
    let positions = offsets.windows(2).enumerate().map(|(row, ends)| {
        let (start, end) = (ends[0] as usize, ends[1] as usize);
        let found = find_set_bit(&words, start, end);
        (found < end && lists.is_valid(row)).then_some((found - start + 1) as u64)
    });
    Some(Arc::new(UInt64Array::from_iter(positions)))
}

fn constant_list_has(operands: &[ColumnarValue]) -> Option<ArrayRef> {
    let [ColumnarValue::Scalar(ScalarValue::List(list)), ColumnarValue::Array(wanted)] = operands
    else {
        return None;
    };
    let items = list.is_valid(0).then(|| list.value(0))?;
    // DataFusion has its own rules for these.
    if items.logical_null_count() > 0
        || wanted.data_type().is_nested()
        || wanted.data_type().is_floating()
    {
        return None;
    }
    let mut is_found = BooleanBuffer::new_unset(wanted.len());
    for index in 0..items.len() {
        is_found = &is_found | eq(wanted, &Scalar::new(items.slice(index, 1))).ok()?.values();
    }
    Some(Arc::new(BooleanArray::new(is_found, wanted.logical_nulls())))
}

fn map_value(operands: &[ColumnarValue]) -> Option<ArrayRef> {
    let [ColumnarValue::Array(maps), ColumnarValue::Scalar(key)] = operands else { return None };
    let maps = maps.as_map_opt().filter(|_| !key.is_null() && !key.data_type().is_nested())?;
    let is_wanted = eq(&key.to_scalar().ok()?, maps.keys()).ok()?;
    let words: Vec<u64> = is_wanted.values().bit_chunks().iter_padded().chain([0]).collect();
    let offsets = maps.value_offsets();
    let positions = offsets
        .iter()
        .zip(&offsets[1..])
        .map(|(start, end)| find_set_bit(&words, *start as usize, *end as usize) as i32);
    gather(maps.values(), &to_indices(positions.collect(), offsets, maps.nulls()))
}

/// The first set bit in `at..end`, or a later position. A word must follow that of bit `end`.
fn find_set_bit(words: &[u64], mut at: usize, end: usize) -> usize {
    loop {
        let pair = (u128::from(words[at / 64 + 1]) << 64) | u128::from(words[at / 64]);
        let bits = (pair >> (at % 64)) as u64;
        at += bits.trailing_zeros() as usize;
        if bits != 0 || at >= end {
            return at;
        }
    }
}

/// A position outside the offsets of its row becomes a NULL index with the value 0.
fn to_indices(mut positions: Vec<i32>, offsets: &[i32], nulls: Option<&NullBuffer>) -> UInt32Array {
    for ((position, start), end) in positions.iter_mut().zip(offsets).zip(&offsets[1..]) {
        *position = if (*start..*end).contains(&*position) { *position } else { -1 };
    }
    let is_found = BooleanBuffer::collect_bool(positions.len(), |row| positions[row] >= 0);
    let indices: Vec<u32> = positions.into_iter().map(|position| position.max(0) as u32).collect();
    UInt32Array::new(indices.into(), NullBuffer::union(Some(&NullBuffer::new(is_found)), nulls))
}

/// Arrow's `take`, which also keeps codes and skips the all-NULL fields that a scan did not read.
fn gather(values: &ArrayRef, indices: &UInt32Array) -> Option<ArrayRef> {
    match values.data_type() {
        DataType::Union(..) | DataType::RunEndEncoded(..) => None,
        data_type if values.null_count() == values.len() => {
            Some(new_null_array(data_type, indices.len()))
        }
        DataType::Utf8 => take_utf8_with_codes(values.as_string::<i32>(), indices).ok(),
        DataType::Struct(fields) => {
            let columns = values.as_struct().columns().iter().map(|it| gather(it, indices));
            let columns = columns.collect::<Option<Vec<_>>>()?;
            let mut nulls = indices.nulls().cloned();
            if values.null_count() > 0 {
                let is_valid = take(&is_not_null(values).ok()?, indices, None).ok()?;
                let value_nulls = NullBuffer::new(is_valid.as_boolean().values().clone());
                nulls = NullBuffer::union(Some(&value_nulls), indices.nulls());
            }
            Some(Arc::new(StructArray::try_new(fields.clone(), columns, nulls).ok()?))
        }
        _ => take(values, indices, None).ok(),
    }
}
