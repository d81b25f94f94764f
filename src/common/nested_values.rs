//! Conversion of the values at one position within lists, structs and maps.

use std::collections::HashSet;
use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, MapArray, StructArray, UInt64Array, make_array,
};
use datafusion::arrow::buffer::{NullBuffer, OffsetBuffer};
use datafusion::arrow::compute::{is_null, nullif, take};
use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::common::{Result, internal_err};

use super::comparison_key::key_rows;
use super::error::Error;
use super::logical_type::KEY;
use super::sql_type::sql_type_name;

/// Converts the values that a path of field names leads to. The path omits lists, and a map counts
/// as a list of structs. `convert` may change the type, and sees only values that some row has.
pub fn map_values_at(
    values: &ArrayRef,
    path: &[String],
    convert: &dyn Fn(&ArrayRef) -> Result<ArrayRef>,
) -> Result<ArrayRef> {
    cast_values_at(values, path, false, convert)
}

/// Like [`map_values_at`]. If `is_try` is set, `convert` must keep the type and must not fail, and
/// a map is NULL if its converted keys are invalid.
pub fn cast_values_at(
    values: &ArrayRef,
    path: &[String],
    is_try: bool,
    convert: &dyn Fn(&ArrayRef) -> Result<ArrayRef>,
) -> Result<ArrayRef> {
    let descend = |inner: &ArrayRef, rest: &[String]| cast_values_at(inner, rest, is_try, convert);
    if let (Some(rows), [name, rest @ ..]) = (values.as_struct_opt(), path) {
        let similar =
            || rows.fields().iter().position(|field| field.name().eq_ignore_ascii_case(name));
        let Some(position) = rows.fields().find(name).map(|(at, _)| at).or_else(similar) else {
            return internal_err!("the struct has no field {name}");
        };
        return map_field(rows, position, &|field| descend(field, rest));
    }
    if values.data_type().is_null() {
        return Ok(Arc::clone(values));
    }
    if let (true, Some(maps), [name, rest @ ..]) = (is_try, values.as_map_opt(), path)
        && name == KEY
    {
        let entries = [descend(maps.keys(), rest)?, Arc::clone(maps.values())];
        return build_maps(maps.data_type(), maps.offsets(), maps.nulls(), entries, true);
    }
    let is_map = values.as_map_opt().is_some();
    if !is_map && !values.data_type().is_list() {
        return convert(values);
    }
    map_items(values, &|items| match path {
        // Writers give the two fields of an entry different names.
        [name, rest @ ..] if is_map => {
            let convert = |field: &ArrayRef| descend(field, rest);
            map_field(items.as_struct(), usize::from(name != KEY), &convert)
        }
        _ => descend(items, path),
    })
}

/// Converts the items of lists, or the entries of maps.
pub fn map_items(
    values: &ArrayRef,
    convert: &dyn Fn(&ArrayRef) -> Result<ArrayRef>,
) -> Result<ArrayRef> {
    // Filtered and sliced lists may hold items that no row has.
    let rows = UInt64Array::from_iter_values(0..values.len() as u64);
    let lists = take(values, &rows, None)?.to_data();
    let items = convert(&make_array(lists.child_data()[0].clone()))?;
    let data_type = match values.data_type() {
        DataType::List(item) => DataType::List(field_for(item, &items)),
        DataType::LargeList(item) => DataType::LargeList(field_for(item, &items)),
        DataType::FixedSizeList(item, len) => {
            DataType::FixedSizeList(field_for(item, &items), *len)
        }
        DataType::Map(entries, is_sorted) => DataType::Map(field_for(entries, &items), *is_sorted),
        other => other.clone(),
    };
    let lists = lists.into_builder().data_type(data_type).child_data(vec![items.to_data()]);
    Ok(make_array(lists.build()?))
}

pub fn map_field(
    rows: &StructArray,
    position: usize,
    convert: &dyn Fn(&ArrayRef) -> Result<ArrayRef>,
) -> Result<ArrayRef> {
    let (fields, mut columns, nulls) = rows.clone().into_parts();
    // The fields of a NULL struct may hold any value.
    if rows.null_count() > 0 && !columns[position].data_type().is_null() {
        columns[position] = nullif(&columns[position], &is_null(rows)?)?;
    }
    columns[position] = convert(&columns[position])?;
    let mut fields = fields.to_vec();
    fields[position] = field_for(&fields[position], &columns[position]);
    Ok(Arc::new(StructArray::try_new(fields.into(), columns, nulls)?))
}

/// Builds maps from their keys and values. A map with a NULL or repeated key is an error, or NULL
/// if `is_try` is set.
pub fn build_maps(
    target: &DataType,
    offsets: &OffsetBuffer<i32>,
    nulls: Option<&NullBuffer>,
    [keys, values]: [ArrayRef; 2],
    is_try: bool,
) -> Result<ArrayRef> {
    let DataType::Map(entry, is_sorted) = target else { return internal_err!("not a map type") };
    let DataType::Struct(fields) = entry.data_type() else {
        return internal_err!("not a map type");
    };
    let (encoded, key_nulls) = (key_rows(&keys)?, keys.logical_nulls());
    let (mut maps, mut seen) = (Vec::<Option<Range<usize>>>::new(), HashSet::new());
    for (row, bounds) in offsets.windows(2).enumerate() {
        let range = bounds[0] as usize..bounds[1] as usize;
        let is_present = nulls.is_none_or(|nulls| nulls.is_valid(row));
        seen.clear();
        let is_valid = range.clone().all(|at| {
            key_nulls.as_ref().is_none_or(|nulls| nulls.is_valid(at))
                && seen.insert(encoded.row(at))
        });
        if is_present && !is_valid && !is_try {
            let name = sql_type_name(target);
            let message = format!("cannot cast to {name}: map keys must be unique and not NULL");
            return Err(Error::data(message).into());
        }
        maps.push((is_present && is_valid).then_some(range));
    }
    let kept = maps.iter().flatten().flat_map(Range::clone).map(|at| at as u64).collect::<Vec<_>>();
    let kept = UInt64Array::from(kept);
    let columns = vec![take(&keys, &kept, None)?, take(&values, &kept, None)?];
    let entries = StructArray::try_new(fields.clone(), columns, None)?;
    let lengths = maps.iter().map(|map| map.as_ref().map_or(0, ExactSizeIterator::len));
    let (offsets, valid) = (OffsetBuffer::from_lengths(lengths), maps.iter().map(Option::is_some));
    let maps =
        MapArray::try_new(Arc::clone(entry), offsets, entries, Some(valid.collect()), *is_sorted);
    Ok(Arc::new(maps?))
}

fn field_for(field: &FieldRef, values: &ArrayRef) -> FieldRef {
    Arc::new(field.as_ref().clone().with_data_type(values.data_type().clone()))
}
