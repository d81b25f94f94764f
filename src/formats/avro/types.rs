//! The types of Avro columns, where they differ from those that `arrow-avro` gives.
//!
//! A UUID stays a string, and an enum becomes one. A union of several types becomes a struct with a
//! field for each, of which one is set. Names of types and documentation are dropped, so that the
//! columns of two versions of a schema have equal types.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, ListArray, MapArray, StructArray, UnionArray,
};
use datafusion::arrow::compute::{cast, union_extract};
use datafusion::arrow::datatypes::{DataType, Field, Fields, UnionFields};
use datafusion::arrow::error::ArrowError;
use serde_json::{Value, json};

/// The schema to decode with, and the columns that are UUIDs. A file whose values are not records
/// gets one column.
pub(super) fn prepare_schema(text: &str) -> Result<(String, Vec<String>), ArrowError> {
    let invalid = |error| ArrowError::ParseError(format!("the schema is not JSON: {error}"));
    let mut schema: Value = serde_json::from_str(text).map_err(invalid)?;
    if schema["type"] != "record" {
        let fields = json!([{"name": "value", "type": schema}]);
        schema = json!({"type": "record", "name": "swath_row", "fields": fields});
    }
    let is_uuid = |field: &&Value| match &field["type"] {
        Value::Array(members) => members.iter().all(|it| is_uuid_string(it) || it == "null"),
        single => is_uuid_string(single),
    };
    let fields = schema["fields"].as_array().into_iter().flatten();
    let names = fields.filter(is_uuid).filter_map(|field| field["name"].as_str());
    let names = names.map(str::to_string).collect();
    keep_uuids_as_strings(&mut schema);
    Ok((schema.to_string(), names))
}

fn is_uuid_string(schema: &Value) -> bool {
    schema["logicalType"] == "uuid" && schema["type"] == "string"
}

fn keep_uuids_as_strings(schema: &mut Value) {
    match schema {
        _ if is_uuid_string(schema) => *schema = json!("string"),
        Value::Array(items) => items.iter_mut().for_each(keep_uuids_as_strings),
        Value::Object(members) => {
            // Only a reader with another schema needs a default, and the decoder rejects some.
            members.remove("default");
            members.values_mut().for_each(keep_uuids_as_strings);
        }
        _ => {}
    }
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
        DataType::Union(members, _) => union_to_struct(array.as_union(), members)?,
        _ => Arc::clone(array),
    })
}

fn named_fields<'a>(names: impl Iterator<Item = &'a String>, columns: &[ArrayRef]) -> Fields {
    names.zip(columns).map(|(name, it)| Field::new(name, it.data_type().clone(), true)).collect()
}

fn union_to_struct(union: &UnionArray, members: &UnionFields) -> Result<ArrayRef, ArrowError> {
    let members = members.iter().filter(|(_, member)| !member.data_type().is_null());
    let names = Vec::from_iter(members.map(|(_, member)| member.name()));
    let columns = names.iter().map(|name| normalize(&union_extract(union, name)?));
    let columns = columns.collect::<Result<Vec<_>, _>>()?;
    if let [only] = &columns[..] {
        return Ok(Arc::clone(only));
    }
    let fields = named_fields(names.into_iter(), &columns);
    let nulls = union.logical_nulls();
    Ok(Arc::new(StructArray::try_new_with_length(fields, columns, nulls, union.len())?))
}
