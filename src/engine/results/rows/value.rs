//! A reference to one value of a result, independent of the Arrow layout that holds it.

use std::fmt;
use std::ops::Range;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, downcast_dictionary_array};
use datafusion::arrow::datatypes::{
    ArrowNativeType, ArrowPrimitiveType, DataType, Field, Fields, Float16Type, Float32Type,
    Float64Type, Int8Type, Int16Type, Int32Type, Int64Type, RunEndIndexType, UInt8Type, UInt16Type,
    UInt32Type, UInt64Type,
};
use datafusion::common::ScalarValue;
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::logical_type::{KEY, LogicalType, VALUE};
use swath_common::sql_type::sql_type_name;
use swath_common::values::display::Values;

use super::FromSql;

/// One value of a row, or one element of a nested value.
#[derive(Clone, Copy)]
pub struct ValueRef<'a> {
    /// The column of the result, which errors name.
    column: &'a Field,
    array: &'a ArrayRef,
    index: usize,
    logical_type: Option<&'a LogicalType>,
}

impl<'a> ValueRef<'a> {
    /// Follows dictionaries, runs and unions to the array that holds the value.
    pub(super) fn new(column: &'a Field, array: &'a ArrayRef, index: usize) -> Self {
        match decode(array.as_ref(), index) {
            Some((values, index)) => ValueRef::new(column, values, index),
            None => ValueRef { column, array, index, logical_type: None },
        }
    }

    pub(super) fn with_logical_type(self, logical_type: Option<&'a LogicalType>) -> Self {
        ValueRef { logical_type, ..self }
    }

    /// The logical type of the elements of a list, or of the entries of a map.
    fn item_type(self) -> Option<&'a LogicalType> {
        match self.logical_type? {
            LogicalType::List(item) | LogicalType::Map(item) => Some(item),
            _ => None,
        }
    }

    /// The text of a JSON value other than NULL.
    pub(super) fn as_json(self) -> Option<&'a str> {
        let is_json = matches!(self.logical_type, Some(LogicalType::Json | LogicalType::Variant));
        self.as_str().filter(|_| is_json && !self.is_null())
    }

    /// Converts the value.
    ///
    /// # Errors
    /// When `T` cannot hold it.
    pub fn get<T: FromSql<'a>>(self) -> Result<T> {
        T::from_sql(self)
    }

    /// Whether it is NULL.
    pub fn is_null(self) -> bool {
        self.data_type().is_null() || self.array.is_null(self.index)
    }

    /// Its Arrow type.
    pub fn data_type(self) -> &'a DataType {
        self.array.data_type()
    }

    /// The name of the column that it belongs to.
    pub fn column_name(self) -> &'a str {
        self.column.name()
    }

    /// The value of an array that is known to have the type `T`.
    pub(super) fn native<T: ArrowPrimitiveType>(self) -> T::Native {
        self.array.as_primitive::<T>().value(self.index)
    }

    pub(super) fn as_bool(self) -> Option<bool> {
        Some(self.array.as_boolean_opt()?.value(self.index))
    }

    pub(super) fn as_integer(self) -> Option<i128> {
        Some(match self.data_type() {
            DataType::Int8 => self.native::<Int8Type>().into(),
            DataType::Int16 => self.native::<Int16Type>().into(),
            DataType::Int32 => self.native::<Int32Type>().into(),
            DataType::Int64 => self.native::<Int64Type>().into(),
            DataType::UInt8 => self.native::<UInt8Type>().into(),
            DataType::UInt16 => self.native::<UInt16Type>().into(),
            DataType::UInt32 => self.native::<UInt32Type>().into(),
            DataType::UInt64 => self.native::<UInt64Type>().into(),
            _ => return None,
        })
    }

    pub(super) fn as_float(self) -> Option<f64> {
        match self.data_type() {
            DataType::Float16 => Some(self.native::<Float16Type>().to_f64()),
            DataType::Float32 => Some(self.native::<Float32Type>().into()),
            DataType::Float64 => Some(self.native::<Float64Type>()),
            _ => None,
        }
    }

    pub(super) fn as_str(self) -> Option<&'a str> {
        match self.data_type() {
            DataType::Utf8 => Some(self.array.as_string::<i32>().value(self.index)),
            DataType::LargeUtf8 => Some(self.array.as_string::<i64>().value(self.index)),
            DataType::Utf8View => Some(self.array.as_string_view().value(self.index)),
            _ => None,
        }
    }

    pub(super) fn as_bytes(self) -> Option<&'a [u8]> {
        let ValueRef { array, index, .. } = self;
        match self.data_type() {
            DataType::Binary => Some(array.as_binary::<i32>().value(index)),
            DataType::LargeBinary => Some(array.as_binary::<i64>().value(index)),
            DataType::BinaryView => Some(array.as_binary_view().value(index)),
            DataType::FixedSizeBinary(_) => Some(array.as_fixed_size_binary().value(index)),
            _ => None,
        }
    }

    /// The elements of a list.
    pub(super) fn as_list(self) -> Option<impl Iterator<Item = ValueRef<'a>>> {
        let ValueRef { column, array, index, .. } = self;
        let (values, range) = match self.data_type() {
            DataType::List(_) => {
                let lists = array.as_list::<i32>();
                (lists.values(), range_at(lists.value_offsets(), index))
            }
            DataType::LargeList(_) => {
                let lists = array.as_list::<i64>();
                (lists.values(), range_at(lists.value_offsets(), index))
            }
            DataType::ListView(_) => {
                let lists = array.as_list_view::<i32>();
                (lists.values(), range_from(lists.value_offset(index), lists.value_size(index)))
            }
            DataType::LargeListView(_) => {
                let lists = array.as_list_view::<i64>();
                (lists.values(), range_from(lists.value_offset(index), lists.value_size(index)))
            }
            DataType::FixedSizeList(..) => {
                let lists = array.as_fixed_size_list();
                let len = lists.value_length().as_usize();
                (lists.values(), index * len..(index + 1) * len)
            }
            _ => return None,
        };
        let item = self.item_type();
        Some(range.map(move |index| ValueRef::new(column, values, index).with_logical_type(item)))
    }

    /// The keys and values of a map.
    pub(super) fn as_map(self) -> Option<impl Iterator<Item = (ValueRef<'a>, ValueRef<'a>)>> {
        let (column, maps) = (self.column, self.array.as_map_opt()?);
        let part = move |array, name, index| {
            let logical_type = self.item_type().and_then(|entry| entry.field(name));
            ValueRef::new(column, array, index).with_logical_type(logical_type)
        };
        let entries = range_at(maps.value_offsets(), self.index);
        Some(entries.map(move |at| (part(maps.keys(), KEY, at), part(maps.values(), VALUE, at))))
    }

    /// The fields of a struct, and their values.
    pub(super) fn as_struct(self) -> Option<(&'a Fields, impl Iterator<Item = ValueRef<'a>>)> {
        let ValueRef { column, array, index, .. } = self;
        let structs = array.as_struct_opt()?;
        let values = structs.columns().iter().zip(structs.fields()).map(move |(child, field)| {
            let logical_type = self.logical_type.and_then(|it| it.field(field.name()));
            ValueRef::new(column, child, index).with_logical_type(logical_type)
        });
        Some((structs.fields(), values))
    }

    pub(super) fn to_scalar(self) -> Result<ScalarValue> {
        Ok(ScalarValue::try_from_array(self.array.as_ref(), self.index)?)
    }

    /// The value as the text formats write it.
    pub(super) fn to_text(self) -> Result<String> {
        match Values::new(self.array).and_then(|values| values.get(self.index)) {
            Ok(text) => Ok(text.unwrap_or_else(|| "NULL".into())),
            Err(error) => Err(self.error(ErrorCode::DataException, &format!(": {error}"))),
        }
    }

    /// An error that names the column and its SQL type, followed by `rest`.
    pub(super) fn error(self, code: ErrorCode, rest: &str) -> Error {
        let (name, sql_type) = (self.column.name(), sql_type_name(self.column.data_type()));
        Error::data(format!("cannot read column `{name}` of type {sql_type}{rest}")).with_code(code)
    }
}

impl fmt::Debug for ValueRef<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.as_str().filter(|_| !self.is_null()) {
            Some(string) => write!(f, "{string:?}"),
            None => f.write_str(self.to_text().as_deref().unwrap_or("?")),
        }
    }
}

/// Where an encoded array keeps a value; `None` for a plain array and for a NULL dictionary key.
fn decode(array: &dyn Array, index: usize) -> Option<(&ArrayRef, usize)> {
    fn decode_run<R: RunEndIndexType>(
        array: &dyn Array,
        index: usize,
    ) -> Option<(&ArrayRef, usize)> {
        let runs = array.as_run_opt::<R>()?;
        Some((runs.values(), runs.get_physical_index(index)))
    }
    downcast_dictionary_array!(
        array => Some((array.values(), array.key(index)?)),
        DataType::RunEndEncoded(..) => decode_run::<Int16Type>(array, index)
            .or_else(|| decode_run::<Int32Type>(array, index))
            .or_else(|| decode_run::<Int64Type>(array, index)),
        DataType::Union(..) => {
            let unions = array.as_union();
            Some((unions.child(unions.type_id(index)), unions.value_offset(index)))
        },
        _ => None
    )
}

fn range_at<O: ArrowNativeType>(offsets: &[O], index: usize) -> Range<usize> {
    offsets[index].as_usize()..offsets[index + 1].as_usize()
}

fn range_from<O: ArrowNativeType>(offset: O, len: O) -> Range<usize> {
    offset.as_usize()..offset.as_usize() + len.as_usize()
}
