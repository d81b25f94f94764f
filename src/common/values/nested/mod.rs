//! Parsing of lists, structs and maps from strings. Casts and the CSV reader share it, and each
//! converts the innermost elements by its own rules.

mod split;

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, ListArray, StringViewArray, StringViewBuilder, StructArray,
};
use datafusion::arrow::buffer::{NullBuffer, OffsetBuffer};
use datafusion::arrow::compute::{CastOptions, cast_with_options};
use datafusion::arrow::datatypes::{DataType, FieldRef, Fields};
use datafusion::common::{Result, internal_err};

use super::nested::split::Element;
use super::postgres::{array_dimensions, split_array};
use crate::error::Error;
use crate::nested_values::build_maps;
use crate::sql_type::sql_type_name;

/// Converts strings to values of any type.
pub struct NestedParser<'a> {
    /// Whether a string that is not a value of its type becomes NULL instead of an error.
    pub is_try: bool,
    /// Converts strings to a type that is not nested.
    pub parse_scalars: &'a dyn Fn(StringViewArray, &DataType) -> Result<ArrayRef>,
}

impl NestedParser<'_> {
    pub fn parse(&self, strings: StringViewArray, target: &DataType) -> Result<ArrayRef> {
        match target {
            DataType::List(item) | DataType::LargeList(item) | DataType::FixedSizeList(item, _) => {
                let options = CastOptions { safe: self.is_try, ..CastOptions::default() };
                Ok(cast_with_options(&self.parse_lists(&strings, item, target)?, target, &options)?)
            }
            DataType::Struct(fields) => self.parse_structs(&strings, fields, target),
            DataType::Map(..) => self.parse_maps(&strings, target),
            _ => (self.parse_scalars)(strings, target),
        }
    }

    /// Splits each string into its parts; `None` is NULL. `hint` describes the expected form.
    fn split_all<'t, T>(
        &self,
        strings: &'t StringViewArray,
        split: impl Fn(&'t str) -> Option<T>,
        target: &DataType,
        hint: &str,
    ) -> Result<Vec<Option<T>>> {
        let mut rows = Vec::with_capacity(strings.len());
        for text in strings {
            let text = text.filter(|text| !text.trim().eq_ignore_ascii_case("null"));
            match (text, text.and_then(&split)) {
                (Some(text), None) if !self.is_try => {
                    return Err(Error::invalid_cast(text, &sql_type_name(target))
                        .hint(hint)
                        .into());
                }
                (_, parts) => rows.push(parts),
            }
        }
        Ok(rows)
    }

    fn parse_lists(
        &self,
        strings: &StringViewArray,
        item: &FieldRef,
        target: &DataType,
    ) -> Result<ListArray> {
        let hint = "a list is written as [1, 2]; \
                    to split a string without brackets: string_to_array(x, ',')";
        let lists =
            self.split_all(strings, |text| list_items(text, item.data_type()), target, hint)?;
        let items = lists.iter().flatten().flatten().map(|element| element.as_deref()).collect();
        let items = self.parse(items, item.data_type())?;
        let (offsets, nulls) = layout(&lists);
        Ok(ListArray::try_new(Arc::clone(item), offsets, items, Some(nulls))?)
    }

    fn parse_structs(
        &self,
        strings: &StringViewArray,
        fields: &Fields,
        target: &DataType,
    ) -> Result<ArrayRef> {
        let hint = "a struct is written as {name: value}, with the names of its type";
        let rows = self.split_all(strings, |text| field_values(text, fields), target, hint)?;
        let columns = fields.iter().enumerate().map(|(index, field)| {
            let column = rows.iter().map(|row| row.as_ref().and_then(|row| row[index].as_deref()));
            self.parse(column.collect(), field.data_type())
        });
        let columns = columns.collect::<Result<Vec<_>>>()?;
        let valid: NullBuffer = rows.iter().map(Option::is_some).collect();
        Ok(Arc::new(StructArray::try_new(fields.clone(), columns, Some(valid))?))
    }

    fn parse_maps(&self, strings: &StringViewArray, target: &DataType) -> Result<ArrayRef> {
        let hint = "a map is written as {key: value} or {key=value}";
        let maps = self.split_all(strings, split::split_map, target, hint)?;
        let (mut keys, mut values) = (StringViewBuilder::new(), StringViewBuilder::new());
        for (key, value) in maps.iter().flatten().flatten() {
            keys.append_option(key.as_deref());
            values.append_option(value.as_deref());
        }
        let (key_type, value_type) = entry_types(target)?;
        let entries =
            [self.parse(keys.finish(), key_type)?, self.parse(values.finish(), value_type)?];
        let (offsets, nulls) = layout(&maps);
        build_maps(target, &offsets, Some(&nulls), entries, self.is_try)
    }
}

/// The items of `[1, 2]`, or of PostgreSQL's `{1,2}`.
fn list_items<'t>(text: &'t str, item: &DataType) -> Option<Vec<Element<'t>>> {
    match array_dimensions(text) {
        0 => split::split_list(text),
        2.. if !item.is_list() => None,
        _ => Some(split_array(text)?.into_iter().map(|item| item.map(Into::into)).collect()),
    }
}

fn layout<T>(rows: &[Option<Vec<T>>]) -> (OffsetBuffer<i32>, NullBuffer) {
    let lengths = rows.iter().map(|row| row.as_ref().map_or(0, Vec::len));
    (OffsetBuffer::from_lengths(lengths), rows.iter().map(Option::is_some).collect())
}

/// The values of a struct in the order of `fields`. A missing field is NULL; an unknown one would
/// be lost, so it fails the cast.
fn field_values<'t>(text: &'t str, fields: &Fields) -> Option<Vec<Element<'t>>> {
    if let Some(values) = split::split_tuple(text) {
        return (values.len() == fields.len()).then_some(values);
    }
    let mut values = vec![None; fields.len()];
    // The first value of a repeated name counts, as in the JSON functions.
    for (name, value) in split::split_struct(text)?.into_iter().rev() {
        values[find_field(fields, &name)?] = value;
    }
    Some(values)
}

/// The position of the field with this name, or else with this name in another case.
pub fn find_field(fields: &Fields, name: &str) -> Option<usize> {
    let exact = fields.iter().position(|field| field.name() == name);
    exact.or_else(|| fields.iter().position(|field| field.name().eq_ignore_ascii_case(name)))
}

/// The types of the keys and the values of a map type.
pub fn entry_types(map: &DataType) -> Result<(&DataType, &DataType)> {
    if let DataType::Map(entry, _) = map
        && let DataType::Struct(fields) = entry.data_type()
        && let [key, value] = &fields[..]
    {
        return Ok((key.data_type(), value.data_type()));
    }
    internal_err!("{map} is not a map type")
}
