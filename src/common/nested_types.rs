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

/// Whether fields have the placeholder names of an unnamed struct.
pub fn is_unnamed(fields: &Fields) -> bool {
    fields.iter().enumerate().all(|(position, field)| *field.name() == format!("c{position}"))
}

/// The type `stored` with the fields that only `given` has, in structs at any depth. They follow
/// the others, which stay as they are. `None` if there are none.
pub fn with_new_fields(stored: &DataType, given: &DataType) -> Option<DataType> {
    let grow = |stored: &FieldRef, given: &DataType| {
        let grown = with_new_fields(stored.data_type(), given)?;
        Some(Arc::new(stored.as_ref().clone().with_data_type(grown)))
    };
    match (stored, given) {
        (DataType::Struct(old), DataType::Struct(new)) => {
            let is_positional = old.len() == new.len() && (is_unnamed(old) || is_unnamed(new));
            let fields = match is_positional {
                true => (old.iter().zip(new))
                    .map(|(old, new)| grow(old, new.data_type()).unwrap_or_else(|| Arc::clone(old)))
                    .collect(),
                false => merge_fields(old, new),
            };
            (fields != *old).then_some(DataType::Struct(fields))
        }
        (DataType::Map(entry, is_sorted), DataType::Map(..) | DataType::Struct(_)) => {
            let [key, value] = fields_of(stored) else { return None };
            // The fields of a struct become the values of the map.
            let skipped = usize::from(matches!(given, DataType::Map(..)));
            let grown = fields_of(given)
                .iter()
                .skip(skipped)
                .fold(Arc::clone(value), |value, it| grow(&value, it.data_type()).unwrap_or(value));
            let fields = DataType::Struct(vec![Arc::clone(key), Arc::clone(&grown)].into());
            let entry = Arc::new(entry.as_ref().clone().with_data_type(fields));
            (grown != *value).then_some(DataType::Map(entry, *is_sorted))
        }
        (DataType::FixedSizeList(item, len), _) => {
            Some(DataType::FixedSizeList(grow(item, element_of(given)?)?, *len))
        }
        _ => with_items(stored, &with_new_fields(element_of(stored)?, element_of(given)?)?),
    }
}

/// The same for the fields of two structs or tables, which are matched by name.
pub fn merge_fields(stored: &Fields, given: &Fields) -> Fields {
    let mut merged = stored.to_vec();
    for field in given {
        let Some(at) = find_counterpart(stored, field.name(), given) else {
            merged.push(Arc::new(field.as_ref().clone().with_nullable(true)));
            continue;
        };
        if let Some(grown) = with_new_fields(stored[at].data_type(), field.data_type()) {
            merged[at] = Arc::new(stored[at].as_ref().clone().with_data_type(grown));
        }
    }
    merged.into()
}

/// The path, such as `address.town`, of the first field that [`with_new_fields`] has added.
pub fn find_new_field(stored: &DataType, grown: &DataType) -> Option<String> {
    if let Some((stored, grown)) = element_of(stored).zip(element_of(grown)) {
        return find_new_field(stored, grown);
    }
    let (old, new) = (fields_of(stored), fields_of(grown));
    let inner = old.iter().zip(new).find_map(|(old, new)| {
        Some(format!("{}.{}", old.name(), find_new_field(old.data_type(), new.data_type())?))
    });
    inner.or_else(|| Some(new.get(old.len())?.name().clone()))
}
