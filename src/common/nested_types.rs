//! Transformations of the scalar types within a nested Arrow type.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, FieldRef};

/// The type with `map` applied to each scalar type in its lists, maps, structs and dictionaries.
pub(crate) fn map_scalar_types(
    data_type: &DataType,
    map: &dyn Fn(&DataType) -> DataType,
) -> DataType {
    let field = |field: &FieldRef| {
        Arc::new(field.as_ref().clone().with_data_type(map_scalar_types(field.data_type(), map)))
    };
    match data_type {
        DataType::List(item) => DataType::List(field(item)),
        DataType::LargeList(item) => DataType::LargeList(field(item)),
        DataType::FixedSizeList(item, len) => DataType::FixedSizeList(field(item), *len),
        DataType::Map(entries, is_sorted) => DataType::Map(field(entries), *is_sorted),
        DataType::Struct(fields) => DataType::Struct(fields.iter().map(field).collect()),
        DataType::Dictionary(keys, values) => {
            DataType::Dictionary(keys.clone(), Box::new(map_scalar_types(values, map)))
        }
        scalar => map(scalar),
    }
}
