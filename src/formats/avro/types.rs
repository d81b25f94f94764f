//! The types of Avro columns, where they differ from those that `arrow-avro` gives.
//!
//! A UUID and an enum become strings. A union of numbers becomes a number, and one of other types a
//! struct with a field for each, of which one is set. Names of types and documentation are dropped,
//! so that the columns of two versions of a schema have equal types.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, ListArray, MapArray, NullArray, StringArray, StructArray, UnionArray,
};
use datafusion::arrow::compute::kernels::zip::zip;
use datafusion::arrow::compute::{cast, is_not_null, union_extract};
use datafusion::arrow::datatypes::{DataType, Field, Fields, Int64Type, UnionFields};
use datafusion::arrow::error::ArrowError;
use swath_common::error::{Error, ErrorCode};
use swath_common::values::uuid_text::parse_uuid;
use uuid::Uuid;

/// A column of UUIDs as we print them. A string that is none stays as it is.
pub(super) fn normalize_uuids(array: &ArrayRef) -> Result<ArrayRef, ArrowError> {
    let array = normalize(array)?;
    let strings: StringArray = match array.as_string_opt::<i32>() {
        Some(strings) => {
            let print = |text: &str| parse_uuid(text).map_or(text.into(), |it| it.to_string());
            strings.iter().map(|text| text.map(print)).collect()
        }
        None => {
            let print = |bytes: &[u8]| Uuid::from_slice(bytes).ok().map(|it| it.to_string());
            array.as_binary::<i32>().iter().map(|bytes| bytes.and_then(print)).collect()
        }
    };
    Ok(Arc::new(strings))
}

pub(super) fn normalize(array: &ArrayRef) -> Result<ArrayRef, ArrowError> {
    Ok(match array.data_type() {
        DataType::Dictionary(_, values) => cast(array, values)?,
        DataType::FixedSizeBinary(_) => cast(array, &DataType::Binary)?,
        DataType::List(_) => {
            let (_, offsets, items, nulls) = array.as_list::<i32>().clone().into_parts();
            let items = normalize(&items)?;
            let field = Field::new_list_field(items.data_type().clone(), true);
            Arc::new(ListArray::try_new(Arc::new(field), offsets, items, nulls)?)
        }
        DataType::Struct(fields) => {
            let record = array.as_struct();
            let columns = record.columns().iter().map(normalize).collect::<Result<Vec<_>, _>>()?;
            let fields = named_fields(fields.iter().map(|field| field.name()), &columns);
            let nulls = record.nulls().cloned();
            Arc::new(StructArray::try_new_with_length(fields, columns, nulls, array.len())?)
        }
        DataType::Map(entry, _) => {
            let map = array.as_map();
            let values = normalize(map.values())?;
            let key = Field::new("key", map.key_type().clone(), false);
            let fields = vec![key, Field::new("value", values.data_type().clone(), true)];
            let pairs =
                StructArray::try_new(fields.into(), vec![Arc::clone(map.keys()), values], None)?;
            let entry = Arc::new(Field::new(entry.name(), pairs.data_type().clone(), false));
            let nulls = map.nulls().cloned();
            Arc::new(MapArray::try_new(entry, map.offsets().clone(), pairs, nulls, false)?)
        }
        DataType::Union(members, _) => convert_union(array.as_union(), members)?,
        _ => Arc::clone(array),
    })
}

fn named_fields<'a>(names: impl Iterator<Item = &'a String>, columns: &[ArrayRef]) -> Fields {
    names.zip(columns).map(|(name, it)| Field::new(name, it.data_type().clone(), true)).collect()
}

fn convert_union(union: &UnionArray, members: &UnionFields) -> Result<ArrayRef, ArrowError> {
    let members = members.iter().filter(|(_, member)| !member.data_type().is_null());
    let names = Vec::from_iter(members.map(|(_, member)| member.name()));
    let columns = names.iter().map(|name| normalize(&union_extract(union, name)?));
    let columns = columns.collect::<Result<Vec<_>, _>>()?;
    let is_number =
        |column: &ArrayRef| column.data_type().is_integer() || column.data_type().is_floating();
    match &columns[..] {
        [] => return Ok(Arc::new(NullArray::new(union.len()))),
        [only] => return Ok(Arc::clone(only)),
        several if several.iter().all(is_number) => return merge_numbers(several),
        _ => {}
    }
    let fields = named_fields(names.into_iter(), &columns);
    let nulls = union.logical_nulls();
    Ok(Arc::new(StructArray::try_new_with_length(fields, columns, nulls, union.len())?))
}

/// The one of several columns that is set in each row, as a BIGINT or a DOUBLE.
fn merge_numbers(columns: &[ArrayRef]) -> Result<ArrayRef, ArrowError> {
    let has_fractions = columns.iter().any(|column| column.data_type().is_floating());
    let integers = columns.iter().filter_map(|column| column.as_primitive_opt::<Int64Type>());
    let is_changed = |number: &i64| *number as f64 as i128 != i128::from(*number);
    if has_fractions && let Some(number) = integers.flatten().flatten().find(is_changed) {
        let message = format!("cannot read {number} in a union of numbers: DOUBLE would change it");
        let error = Error::data(message).with_code(ErrorCode::NumericOutOfRange);
        return Err(ArrowError::ExternalError(Box::new(error)));
    }
    let data_type = if has_fractions { DataType::Float64 } else { DataType::Int64 };
    let mut merged = cast(&columns[0], &data_type)?;
    for column in &columns[1..] {
        merged = zip(&is_not_null(column)?, &cast(column, &data_type)?, &merged)?;
    }
    Ok(merged)
}
