//! Row access to Arrow arrays. Each array is first cast, without loss, to one of a few types.

use std::ops::Range;

use arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, Date32Array, Decimal128Array, Decimal256Array,
    Float32Array, Float64Array, Int64Array, IntervalMonthDayNanoArray, LargeBinaryArray,
    StringViewArray,
};
use arrow::buffer::{NullBuffer, OffsetBuffer};
use arrow::compute::{CastOptions, cast_with_options};
use arrow::datatypes::{DataType, IntervalUnit, TimeUnit, i256};
use arrow::util::display::{ArrayFormatter, FormatOptions};

use crate::error::Result;

#[derive(Debug, Clone)]
pub(crate) enum Value<'a> {
    Null,
    Boolean(bool),
    Integer(i64),
    Real(f32),
    Double(f64),
    Decimal {
        unscaled: i256,
        scale: i8,
    },
    Text(&'a str),
    Bytes(&'a [u8]),
    /// Days since 1970.
    Date(i32),
    Time {
        nanos: i128,
    },
    Timestamp {
        nanos: i128,
        has_zone: bool,
    },
    Interval {
        months: i32,
        days: i32,
        nanos: i128,
    },
    List(&'a Reader, Range<usize>),
    /// The fields by name, and the row.
    Struct(&'a [(String, Reader)], usize),
    /// The keys and the values.
    Map(&'a [Reader; 2], Range<usize>),
}

#[derive(Debug)]
pub(crate) struct Reader {
    nulls: Option<NullBuffer>,
    data: Data,
}

#[derive(Debug)]
enum Data {
    Boolean(BooleanArray),
    Integer(Int64Array),
    Real(Float32Array),
    Double(Float64Array),
    Decimal(Decimal128Array),
    WideDecimal(Decimal256Array),
    Text(StringViewArray),
    Bytes(LargeBinaryArray),
    Date(Date32Array),
    /// The last field of these is the number of nanoseconds in a unit.
    Time(Int64Array, i128),
    Timestamp(Int64Array, bool, i128),
    Duration(Int64Array, i128),
    Interval(IntervalMonthDayNanoArray),
    List(OffsetBuffer<i64>, Box<Reader>),
    Struct(Vec<(String, Reader)>),
    Map(OffsetBuffer<i32>, Box<[Reader; 2]>),
}

impl Reader {
    pub(crate) fn new(array: &ArrayRef) -> Result<Self> {
        use DataType::*;
        let options = CastOptions { safe: false, ..CastOptions::default() };
        let cast = |to: DataType| cast_with_options(array, &to, &options);
        let integers = || cast(Int64).map(|cast| cast.as_primitive().clone());
        let data = match array.data_type() {
            Dictionary(_, values) => return Reader::new(&cast(values.as_ref().clone())?),
            RunEndEncoded(_, values) => return Reader::new(&cast(values.data_type().clone())?),
            Boolean => Data::Boolean(array.as_boolean().clone()),
            Int8 | Int16 | Int32 | Int64 | UInt8 | UInt16 | UInt32 => Data::Integer(integers()?),
            UInt64 => Data::Decimal(cast(Decimal128(20, 0))?.as_primitive().clone()),
            Float16 | Float32 => Data::Real(cast(Float32)?.as_primitive().clone()),
            Float64 => Data::Double(array.as_primitive().clone()),
            Decimal32(precision, scale)
            | Decimal64(precision, scale)
            | Decimal128(precision, scale) => {
                Data::Decimal(cast(Decimal128(*precision, *scale))?.as_primitive().clone())
            }
            Decimal256(..) => Data::WideDecimal(array.as_primitive().clone()),
            Null | Utf8 | LargeUtf8 | Utf8View => {
                Data::Text(cast(Utf8View)?.as_string_view().clone())
            }
            Binary | LargeBinary | BinaryView | FixedSizeBinary(_) => {
                Data::Bytes(cast(LargeBinary)?.as_binary().clone())
            }
            Date32 | Date64 => Data::Date(cast(Date32)?.as_primitive().clone()),
            Time32(unit) | Time64(unit) => Data::Time(integers()?, nanos_in(*unit)),
            Timestamp(unit, zone) => Data::Timestamp(integers()?, zone.is_some(), nanos_in(*unit)),
            Duration(unit) => Data::Duration(integers()?, nanos_in(*unit)),
            Interval(_) => {
                Data::Interval(cast(Interval(IntervalUnit::MonthDayNano))?.as_primitive().clone())
            }
            List(item)
            | LargeList(item)
            | FixedSizeList(item, _)
            | ListView(item)
            | LargeListView(item) => {
                let lists = cast(LargeList(item.clone()))?;
                let lists = lists.as_list::<i64>();
                Data::List(lists.offsets().clone(), Box::new(Reader::new(lists.values())?))
            }
            Struct(fields) => {
                let columns = fields.iter().zip(array.as_struct().columns());
                let named =
                    columns.map(|(field, column)| Ok((field.name().clone(), Reader::new(column)?)));
                Data::Struct(named.collect::<Result<_>>()?)
            }
            Map(..) => {
                let maps = array.as_map();
                let entries = [Reader::new(maps.keys())?, Reader::new(maps.values())?];
                Data::Map(maps.offsets().clone(), Box::new(entries))
            }
            Union(..) => {
                let formatter = ArrayFormatter::try_new(array, &FormatOptions::default())?;
                let rows =
                    (0..array.len()).map(|row| formatter.value(row).try_to_string().map(Some));
                Data::Text(rows.collect::<Result<_, _>>()?)
            }
        };
        Ok(Reader { nulls: array.logical_nulls(), data })
    }

    pub(super) fn is_nested(&self) -> bool {
        matches!(self.data, Data::List(..) | Data::Struct(_) | Data::Map(..))
    }

    pub(crate) fn value(&self, row: usize) -> Value<'_> {
        if self.nulls.as_ref().is_some_and(|nulls| nulls.is_null(row)) {
            return Value::Null;
        }
        let nanos = |values: &Int64Array, unit: &i128| i128::from(values.value(row)) * unit;
        match &self.data {
            Data::Boolean(values) => Value::Boolean(values.value(row)),
            Data::Integer(values) => Value::Integer(values.value(row)),
            Data::Real(values) => Value::Real(values.value(row)),
            Data::Double(values) => Value::Double(values.value(row)),
            Data::Decimal(values) => Value::Decimal {
                unscaled: i256::from_i128(values.value(row)),
                scale: values.scale(),
            },
            Data::WideDecimal(values) => {
                Value::Decimal { unscaled: values.value(row), scale: values.scale() }
            }
            Data::Text(values) => Value::Text(values.value(row)),
            Data::Bytes(values) => Value::Bytes(values.value(row)),
            Data::Date(values) => Value::Date(values.value(row)),
            Data::Time(values, unit) => Value::Time { nanos: nanos(values, unit) },
            Data::Timestamp(values, has_zone, unit) => {
                Value::Timestamp { nanos: nanos(values, unit), has_zone: *has_zone }
            }
            Data::Duration(values, unit) => {
                Value::Interval { months: 0, days: 0, nanos: nanos(values, unit) }
            }
            Data::Interval(values) => {
                let value = values.value(row);
                Value::Interval {
                    months: value.months,
                    days: value.days,
                    nanos: value.nanoseconds.into(),
                }
            }
            Data::List(offsets, items) => {
                Value::List(items, offsets[row] as usize..offsets[row + 1] as usize)
            }
            Data::Struct(fields) => Value::Struct(fields, row),
            Data::Map(offsets, entries) => {
                Value::Map(entries, offsets[row] as usize..offsets[row + 1] as usize)
            }
        }
    }
}

fn nanos_in(unit: TimeUnit) -> i128 {
    match unit {
        TimeUnit::Second => 1_000_000_000,
        TimeUnit::Millisecond => 1_000_000,
        TimeUnit::Microsecond => 1000,
        TimeUnit::Nanosecond => 1,
    }
}
