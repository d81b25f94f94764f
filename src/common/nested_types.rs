//! Access to the parts of nested Arrow types and arrays.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, OffsetSizeTrait};
use datafusion::arrow::buffer::OffsetBuffer;
use datafusion::arrow::datatypes::{DataType, FieldRef, Fields};

/// The item of a list of any layout.
pub fn list_item(data_type: &DataType) -> Option<&FieldRef> {
    match data_type {
        DataType::List(item)
        | DataType::LargeList(item)
        | DataType::ListView(item)
        | DataType::LargeListView(item)
        | DataType::FixedSizeList(item, _) => Some(item),
        _ => None,
    }
}

/// The type of the elements, if this is a list type.
pub fn element_of(data_type: &DataType) -> Option<&DataType> {
    list_item(data_type).map(|item| item.data_type())
}

/// The fields of a struct, or the key and the value of a map.
pub fn fields_of(data_type: &DataType) -> &[FieldRef] {
    match data_type {
        DataType::Struct(fields) => fields,
        DataType::Map(entry, _) => fields_of(entry.data_type()),
        _ => &[],
    }
}

/// Whether a type matches, or any scalar type in its lists, maps, structs and dictionaries.
pub fn contains_type(data_type: &DataType, matches: fn(&DataType) -> bool) -> bool {
    match data_type {
        DataType::List(item)
        | DataType::LargeList(item)
        | DataType::FixedSizeList(item, _)
        | DataType::Map(item, _) => contains_type(item.data_type(), matches),
        DataType::Struct(fields) => {
            fields.iter().any(|field| contains_type(field.data_type(), matches))
        }
        DataType::Dictionary(_, values) => contains_type(values, matches),
        scalar => matches(scalar),
    }
}

/// The offsets and elements of lists, without the elements that a slice keeps of other rows.
pub fn trim_elements<O: OffsetSizeTrait>(
    offsets: &OffsetBuffer<O>,
    elements: &dyn Array,
) -> (OffsetBuffer<O>, ArrayRef) {
    let (start, end) = (offsets[0], offsets[offsets.len() - 1]);
    (offsets.clone().subtract(start), elements.slice(start.as_usize(), (end - start).as_usize()))
}

/// The type with `map` applied to each scalar type in its lists, maps, structs and dictionaries.
pub fn map_scalar_types(data_type: &DataType, map: &dyn Fn(&DataType) -> DataType) -> DataType {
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

/// The position in `fields` of the counterpart of `name`, which is one of `siblings`. Case is
/// ignored unless either side has several names that differ only by case.
pub fn find_counterpart(fields: &Fields, name: &str, siblings: &Fields) -> Option<usize> {
    if let Some((idx, _)) = fields.find(name) {
        return Some(idx);
    }
    let lower = name.to_lowercase();
    let only_match = |fields: &Fields| {
        let mut matches =
            (0..fields.len()).filter(|idx| fields[*idx].name().to_lowercase() == lower);
        matches.next().filter(|_| matches.next().is_none())
    };
    only_match(fields).filter(|_| only_match(siblings).is_some())
}

/// The type of a list with other items.
pub fn with_items(list: &DataType, items: &DataType) -> Option<DataType> {
    let item = list_item(list)?.as_ref().clone().with_data_type(items.clone());
    Some(match list {
        DataType::LargeList(_) => DataType::LargeList(Arc::new(item)),
        _ => DataType::List(Arc::new(item)),
    })
}
