//! Functions that build maps: `map_from_entries` and `map_concat`. The keys of a map are unique and
//! never NULL.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, DynComparator, MapArray, StructArray};
use datafusion::arrow::compute::{concat, is_null};
use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Fields};
use datafusion::arrow::util::display::array_value_to_string;
use datafusion::common::Result;
use datafusion::logical_expr::ScalarUDF;
use swath_common::comparison_key::comparator;
use swath_common::error::{Error, ErrorCode};

use super::structs::flatten;
use crate::cast::common_type::{Context, common_type};
use crate::cast::from_string::cast_array;
use crate::errors::{quote_value, wrong_argument_type};
use crate::polymorphic_function::{Call, ListShape, element_type, gather, polymorphic_udf};

pub(crate) fn functions() -> [ScalarUDF; 2] {
    [
        polymorphic_udf(&["map_from_entries"], &[1], from_entries_type, from_entries),
        polymorphic_udf(&["map_concat"], &[], concatenated_type, concatenate),
    ]
}

fn entry_fields(key: &DataType, value: &DataType) -> Fields {
    vec![Field::new("key", key.clone(), false), Field::new("value", value.clone(), true)].into()
}

fn entries_field(fields: Fields) -> FieldRef {
    Arc::new(Field::new("entries", DataType::Struct(fields), false))
}

fn map_of(key: &DataType, value: &DataType) -> DataType {
    DataType::Map(entries_field(entry_fields(key, value)), false)
}

/// Builds maps from the keys and the values of all their entries.
pub(crate) fn build_maps(shape: ListShape, keys: ArrayRef, values: ArrayRef) -> Result<ArrayRef> {
    let fields = entry_fields(keys.data_type(), values.data_type());
    let entries = StructArray::try_new(fields.clone(), vec![keys, values], None)?;
    let (offsets, nulls) = shape.into_parts()?;
    Ok(Arc::new(MapArray::try_new(entries_field(fields), offsets, entries, nulls, false)?))
}

/// The key type and the value type of an entry. An untyped NULL has untyped ones.
fn entry_types(entry: &DataType) -> Option<[DataType; 2]> {
    match entry {
        DataType::Struct(fields) if fields.len() == 2 => {
            Some([0, 1].map(|index| fields[index].data_type().clone()))
        }
        DataType::Null => Some([DataType::Null, DataType::Null]),
        _ => None,
    }
}

/// The key type and the value type of an argument that must be a map or NULL.
fn map_types(function: &str, map: &DataType) -> Result<[DataType; 2]> {
    let types = match map {
        DataType::Map(entries, _) => entry_types(entries.data_type()),
        DataType::Null => entry_types(map),
        _ => None,
    };
    types.ok_or_else(|| wrong_argument_type(function, "maps", map).into())
}

/// Sorts positions of keys so that equal keys are adjacent and keep their order.
fn sorted_by_key(positions: impl Iterator<Item = usize>, compare: &DynComparator) -> Vec<usize> {
    let mut positions: Vec<usize> = positions.collect();
    positions.sort_by(|a, b| compare(*a, *b));
    positions
}

fn from_entries_type(function: &str, types: &[DataType]) -> Result<DataType> {
    let Some([key, value]) = entry_types(&element_type(function, &types[0])?) else {
        let expected = "a list of structs with two fields";
        return Err(wrong_argument_type(function, expected, &types[0]).into());
    };
    Ok(map_of(&key, &value))
}

fn from_entries(call: &Call<'_>) -> Result<ArrayRef> {
    let invalid = |problem: String| -> Result<ArrayRef> {
        let error = Error::data(format!("`{}` got {problem}", call.name));
        Err(error.with_code(ErrorCode::InvalidParameterValue).into())
    };
    let lists = call.lists(0, &call.element_type(0)?)?;
    let columns = match lists.elements().data_type() {
        DataType::Null => vec![Arc::clone(lists.elements()), Arc::clone(lists.elements())],
        _ => flatten(lists.elements())?,
    };
    let (keys, values) = (&columns[0], &columns[1]);
    let (compare, null_keys) = (comparator(keys)?, is_null(keys)?);
    let (mut shape, mut positions) = (ListShape::default(), Vec::new());
    for row in 0..call.row_count {
        let entries = lists.range(row);
        let sorted = sorted_by_key(entries.clone().unwrap_or_default(), &compare);
        if sorted.iter().any(|entry| null_keys.value(*entry)) {
            return invalid("a NULL key".to_string());
        }
        if let Some(pair) = sorted.windows(2).find(|pair| compare(pair[0], pair[1]).is_eq()) {
            let key = quote_value(&array_value_to_string(keys, pair[0])?);
            return invalid(format!("the key {key} twice"));
        }
        positions.extend(entries.clone().unwrap_or_default().map(Some));
        shape.end_row(positions.len(), entries.is_some());
    }
    build_maps(shape, gather(keys, positions.iter().copied())?, gather(values, positions)?)
}

fn concatenated_type(function: &str, types: &[DataType]) -> Result<DataType> {
    let mut common = [DataType::Null, DataType::Null];
    for map in types {
        for (common, next) in common.iter_mut().zip(map_types(function, map)?) {
            let mixes_strings = common.is_string() != next.is_string();
            let is_untyped = common.is_null() || next.is_null();
            *common = common_type(common, &next, Context::Arguments)
                .filter(|_| is_untyped || !mixes_strings)
                .ok_or_else(|| wrong_argument_type(function, "maps of one type", map))?;
        }
    }
    Ok(map_of(&common[0], &common[1]))
}

/// A repeated key keeps its first position and gets its last value. NULL maps are skipped.
fn concatenate(call: &Call<'_>) -> Result<ArrayRef> {
    let [key_type, value_type] = map_types(call.name, call.return_type)?;
    let mut maps: Vec<MapArray> = Vec::new();
    for index in 0..call.args.len() {
        maps.extend(call.array(index)?.as_map_opt().cloned());
    }
    if maps.is_empty() {
        return Ok(datafusion::arrow::array::new_null_array(call.return_type, call.row_count));
    }
    let join = |column: usize, data_type: &DataType| -> Result<ArrayRef> {
        let parts =
            maps.iter().map(|map| cast_array(map.entries().column(column), data_type, false));
        let parts = parts.collect::<Result<Vec<_>>>()?;
        Ok(concat(&parts.iter().map(AsRef::as_ref).collect::<Vec<&dyn Array>>())?)
    };
    let (keys, values) = (join(0, &key_type)?, join(1, &value_type)?);
    let compare = comparator(&keys)?;
    // For each entry of the result, the positions of its key and its value.
    let (mut shape, mut entries) = (ListShape::default(), Vec::<(usize, usize)>::new());
    for row in 0..call.row_count {
        let (mut positions, mut start) = (Vec::new(), 0);
        for map in &maps {
            if map.is_valid(row) {
                let offsets = map.value_offsets();
                positions.extend(start + offsets[row] as usize..start + offsets[row + 1] as usize);
            }
            start += map.entries().len();
        }
        let (sorted, first) = (sorted_by_key(positions.into_iter(), &compare), entries.len());
        let runs = sorted.chunk_by(|a, b| compare(*a, *b).is_eq());
        entries.extend(runs.map(|run| (run[0], run[run.len() - 1])));
        entries[first..].sort_unstable();
        shape.end_row(entries.len(), maps.iter().any(|map| map.is_valid(row)));
    }
    let keys = gather(&keys, entries.iter().map(|(key, _)| Some(*key)))?;
    build_maps(shape, keys, gather(&values, entries.iter().map(|(_, value)| Some(*value)))?)
}
