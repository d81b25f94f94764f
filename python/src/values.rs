//! Arrow arrays as Python objects. The values that need the classes of Python's library are passed
//! in raw form to `decode(raw_values, kind, time_zone)`, which is a `swath._values._Decoder`.

use pyo3::IntoPyObjectExt;
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyList, PyTzInfo};
use swath::arrow::array::{Array, ArrayRef, AsArray, Int64Array};
use swath::arrow::compute::cast;
use swath::arrow::datatypes::{
    DataType, Float64Type, Int64Type, IntervalMonthDayNanoType, IntervalUnit, TimeUnit, UInt64Type,
};
use swath::{Error, ErrorCode};

use crate::error::{data_error, exception};
use crate::temporal::{days_to_micros, to_date, to_micros, to_time, to_timestamp};

type Values<'py> = Vec<Bound<'py, PyAny>>;

pub(crate) fn to_values<'py>(
    array: &ArrayRef,
    decode: &Bound<'py, PyAny>,
) -> PyResult<Values<'py>> {
    let py = decode.py();
    let cast_to = |data_type: &DataType| cast(array, data_type).map_err(data_error);
    let values_as = |data_type: &DataType| to_values(&cast_to(data_type)?, decode);
    let decoded_in = |raw: Values<'py>, kind: &str, zone: Option<&str>| {
        decode.call1((raw, kind, zone))?.try_iter()?.collect::<PyResult<Values<'py>>>()
    };
    let decoded = |raw: Values<'py>, kind: &str| decoded_in(raw, kind, None);
    let temporal = |unit: &TimeUnit, convert: &dyn Fn(i128) -> PyResult<Bound<'py, PyAny>>| {
        let per_second = units_per_second(unit);
        let counts = cast_to(&DataType::Int64)?;
        let counts = counts.as_primitive::<Int64Type>();
        if *unit == TimeUnit::Nanosecond && counts.iter().flatten().any(|nanos| nanos % 1000 != 0) {
            decode.setattr("is_truncated", true)?;
        }
        convert_each(py, counts, |count| convert(to_micros(count, per_second)))
    };
    match array.data_type() {
        DataType::Null => Ok(vec![py.None().into_bound(py); array.len()]),
        DataType::Boolean => objects(py, array.as_boolean().iter()),
        DataType::Int64 => objects(py, array.as_primitive::<Int64Type>().iter()),
        DataType::UInt64 => objects(py, array.as_primitive::<UInt64Type>().iter()),
        DataType::Float64 => objects(py, array.as_primitive::<Float64Type>().iter()),
        DataType::Utf8View => objects(py, array.as_string_view().iter()),
        DataType::Utf8 | DataType::LargeUtf8 => values_as(&DataType::Utf8View),
        DataType::LargeBinary => {
            let values = array.as_binary::<i64>().iter();
            objects(py, values.map(|value| value.map(|bytes| PyBytes::new(py, bytes))))
        }
        DataType::Binary | DataType::BinaryView | DataType::FixedSizeBinary(_) => {
            values_as(&DataType::LargeBinary)
        }
        DataType::Date32 => {
            let days = cast_to(&DataType::Int64)?;
            convert_each(py, days.as_primitive(), |days| to_date(py, days_to_micros(days)))
        }
        DataType::Date64 => values_as(&DataType::Date32),
        DataType::Time32(unit) | DataType::Time64(unit) => temporal(unit, &|it| to_time(py, it)),
        DataType::Timestamp(unit, None) => temporal(unit, &|it| to_timestamp(py, it, None)),
        DataType::Timestamp(unit, Some(zone)) => {
            let utc = PyTzInfo::utc(py)?.to_owned();
            let instants = temporal(unit, &|it| to_timestamp(py, it, Some(&utc)))?;
            decoded_in(instants, "instant", Some(zone))
        }
        DataType::Duration(unit) => {
            decoded(temporal(unit, &|micros| micros.into_bound_py_any(py))?, "duration")
        }
        DataType::Interval(IntervalUnit::MonthDayNano) => {
            let values = array.as_primitive::<IntervalMonthDayNanoType>().iter();
            let parts = values.map(|value| value.map(|v| (v.months, v.days, v.nanoseconds)));
            decoded(objects(py, parts)?, "interval")
        }
        DataType::Interval(_) => values_as(&DataType::Interval(IntervalUnit::MonthDayNano)),
        DataType::LargeList(_) => {
            let list = array.as_list::<i64>();
            let offsets: Vec<usize> = list.offsets().iter().map(|&end| end as usize).collect();
            lists(array, list.values(), &offsets, decode)
        }
        DataType::List(item)
        | DataType::FixedSizeList(item, _)
        | DataType::ListView(item)
        | DataType::LargeListView(item) => values_as(&DataType::LargeList(item.clone())),
        DataType::Map(..) => {
            let map = array.as_map();
            let offsets: Vec<usize> = map.offsets().iter().map(|&end| end as usize).collect();
            let keys = lists(array, map.keys(), &offsets, decode)?;
            let values = lists(array, map.values(), &offsets, decode)?;
            decoded(objects(py, keys.into_iter().zip(values))?, "map")
        }
        DataType::Struct(fields) => {
            let columns = array.as_struct().columns().iter();
            let columns = columns.map(|column| to_values(column, decode));
            let columns = columns.collect::<PyResult<Vec<_>>>()?;
            let names: Vec<&str> = fields.iter().map(|field| field.name().as_str()).collect();
            let names = PyList::new(py, names)?;
            let rows = (0..array.len()).map(|row| {
                let values: Values<'py> =
                    columns.iter().map(|column| column[row].clone()).collect();
                array.is_valid(row).then(|| (names.clone(), values))
            });
            decoded(objects(py, rows)?, "struct")
        }
        DataType::Dictionary(_, values) => values_as(values),
        DataType::RunEndEncoded(_, values) => values_as(values.data_type()),
        other if other.is_integer() => values_as(&DataType::Int64),
        other if other.is_floating() => values_as(&DataType::Float64),
        other if other.is_numeric() => decoded(values_as(&DataType::Utf8)?, "decimal"),
        other => Err(exception(
            Error::sql(format!("cannot convert a value of type {other} to Python"))
                .with_code(ErrorCode::FeatureNotSupported)
                .hint("cast the column to VARCHAR, or use .arrow()"),
        )),
    }
}

fn convert_each<'py>(
    py: Python<'py>,
    counts: &Int64Array,
    convert: impl Fn(i64) -> PyResult<Bound<'py, PyAny>>,
) -> PyResult<Values<'py>> {
    counts
        .iter()
        .map(|count| count.map_or_else(|| Ok(py.None().into_bound(py)), &convert))
        .collect()
}

fn objects<'py, T: IntoPyObject<'py>>(
    py: Python<'py>,
    values: impl Iterator<Item = T>,
) -> PyResult<Values<'py>> {
    values.map(|value| value.into_bound_py_any(py)).collect()
}

/// For each row of `array`, the list of the `items` between its offsets.
fn lists<'py>(
    array: &ArrayRef,
    items: &ArrayRef,
    offsets: &[usize],
    decode: &Bound<'py, PyAny>,
) -> PyResult<Values<'py>> {
    // A slice of a list array still has the items of all rows.
    let (first, last) = (offsets[0], offsets[array.len()]);
    let items = to_values(&items.slice(first, last - first), decode)?;
    let rows = offsets.windows(2).enumerate().map(|(row, range)| {
        array.is_valid(row).then(|| items[range[0] - first..range[1] - first].to_vec())
    });
    objects(decode.py(), rows)
}

fn units_per_second(unit: &TimeUnit) -> i64 {
    match unit {
        TimeUnit::Second => 1,
        TimeUnit::Millisecond => 1_000,
        TimeUnit::Microsecond => 1_000_000,
        TimeUnit::Nanosecond => 1_000_000_000,
    }
}
