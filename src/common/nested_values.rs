//! Conversion of the values at one position within lists, structs and maps.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, StructArray, UInt64Array, make_array};
use datafusion::arrow::compute::{is_null, nullif, take};
use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::common::{Result, internal_err};

use super::logical_type::KEY;

/// Converts the values that a path of field names leads to. The path omits lists, and a map counts
/// as a list of structs. `convert` may change the type, and sees only values that some row has.
pub(crate) fn map_values_at(
    values: &ArrayRef,
    path: &[String],
    convert: &dyn Fn(&ArrayRef) -> Result<ArrayRef>,
) -> Result<ArrayRef> {
    if let (Some(rows), [name, rest @ ..]) = (values.as_struct_opt(), path) {
        let similar =
            || rows.fields().iter().position(|field| field.name().eq_ignore_ascii_case(name));
        let Some(position) = rows.fields().find(name).map(|(at, _)| at).or_else(similar) else {
            return internal_err!("the struct has no field {name}");
        };
        return map_field(rows, position, rest, convert);
    }
    if values.data_type().is_null() {
        return Ok(Arc::clone(values));
    }
    let is_map = values.as_map_opt().is_some();
    if !is_map && !values.data_type().is_list() {
        return convert(values);
    }
    // Filtered and sliced lists may hold items that no row has.
    let rows = UInt64Array::from_iter_values(0..values.len() as u64);
    let lists = take(values, &rows, None)?.to_data();
    let items = make_array(lists.child_data()[0].clone());
    let items = match path {
        // Writers give the two fields of an entry different names.
        [name, rest @ ..] if is_map => {
            map_field(items.as_struct(), usize::from(name != KEY), rest, convert)?
        }
        _ => map_values_at(&items, path, convert)?,
    };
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

fn map_field(
    rows: &StructArray,
    position: usize,
    path: &[String],
    convert: &dyn Fn(&ArrayRef) -> Result<ArrayRef>,
) -> Result<ArrayRef> {
    let (fields, mut columns, nulls) = rows.clone().into_parts();
    // The fields of a NULL struct may hold any value.
    if rows.null_count() > 0 && !columns[position].data_type().is_null() {
        columns[position] = nullif(&columns[position], &is_null(rows)?)?;
    }
    columns[position] = map_values_at(&columns[position], path, convert)?;
    let mut fields = fields.to_vec();
    fields[position] = field_for(&fields[position], &columns[position]);
    Ok(Arc::new(StructArray::try_new(fields.into(), columns, nulls)?))
}

fn field_for(field: &FieldRef, values: &ArrayRef) -> FieldRef {
    Arc::new(field.as_ref().clone().with_data_type(values.data_type().clone()))
}
