//! `hash(value, ...)`: a 64-bit hash of values of any type.
//!
//! Users store these hashes and sample by them, so they must never change, and must not depend on
//! the machine or on how a file encodes a column. Each value is therefore brought to a canonical
//! little-endian form and hashed with XXH64: exact numbers without trailing zeros, times and
//! intervals in nanoseconds, and floating-point numbers with one zero and one NaN.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, OffsetSizeTrait, UInt64Array};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{
    DataType, Decimal128Type, Decimal256Type, Float64Type, Int32Type, Int64Type,
    IntervalMonthDayNanoType, IntervalUnit, TimeUnit, UInt64Type, i256,
};
use datafusion::common::Result;
use datafusion::logical_expr::{ScalarUDF, Signature, Volatility};
use swath_common::comparison_key::interval_length;
use twox_hash::XxHash64;

use crate::array_function::udf_with_signature;
use crate::datetime::nanos_per;
use crate::errors::wrong_argument_type;

/// Seeds that separate values of different kinds with the same bytes. An exact number is seeded
/// with its scale, which is less than these.
const BYTES: u64 = 1 << 8;
const FLOAT: u64 = 2 << 8;
const NESTED: u64 = 3 << 8;

/// The hash of NULL: the first 64 bits of the fraction of pi.
const NULL_HASH: u64 = 0x243f_6a88_85a3_08d3;

/// The function.
pub(super) fn function() -> ScalarUDF {
    let signature = Signature::variadic_any(Volatility::Immutable);
    udf_with_signature("hash", signature, DataType::UInt64, |arrays| {
        let hashes = match arrays {
            [only] => hash_array(only)?,
            _ => hash_rows(arrays, arrays.first().map_or(0, |first| first.len()))?,
        };
        Ok(Arc::new(UInt64Array::from(hashes)))
    })
}

fn hash_array(array: &ArrayRef) -> Result<Vec<u64>> {
    let mut hashes = hash_ignoring_nulls(array)?;
    if let Some(nulls) = array.logical_nulls() {
        for (hash, is_valid) in hashes.iter_mut().zip(&nulls) {
            *hash = if is_valid { *hash } else { NULL_HASH };
        }
    }
    Ok(hashes)
}

fn hash_ignoring_nulls(array: &ArrayRef) -> Result<Vec<u64>> {
    let through = |wider: DataType| hash_ignoring_nulls(&cast(array, &wider)?);
    Ok(match array.data_type() {
        DataType::Null => vec![NULL_HASH; array.len()],
        DataType::Dictionary(_, values) => through(values.as_ref().clone())?,
        DataType::UInt64 => {
            let numbers = array.as_primitive::<UInt64Type>().values().iter();
            numbers.map(|number| hash_exact((*number).into(), 0)).collect()
        }
        given if given.is_integer() || *given == DataType::Boolean => hash_scaled(array, 1)?,
        given if given.is_floating() => {
            let numbers = cast(array, &DataType::Float64)?;
            numbers.as_primitive::<Float64Type>().values().iter().map(|x| hash_float(*x)).collect()
        }
        DataType::Decimal32(_, scale) | DataType::Decimal64(_, scale) => {
            through(DataType::Decimal128(38, *scale))?
        }
        DataType::Decimal128(_, scale) => {
            let numbers = array.as_primitive::<Decimal128Type>().values().iter();
            numbers.map(|number| hash_exact(*number, *scale)).collect()
        }
        DataType::Decimal256(_, scale) => {
            let numbers = array.as_primitive::<Decimal256Type>().values().iter();
            numbers.map(|number| hash_wide(*number, *scale)).collect()
        }
        DataType::FixedSizeBinary(_) => through(DataType::LargeBinary)?,
        DataType::Utf8 | DataType::LargeUtf8 => through(DataType::Utf8View)?,
        given if given.is_string() || given.is_binary() => {
            let values = cast(array, &DataType::BinaryView)?;
            let values = values.as_binary_view().iter();
            values.map(|bytes| XxHash64::oneshot(BYTES, bytes.unwrap_or_default())).collect()
        }
        DataType::Date32 => {
            let days = cast(array, &DataType::Int32)?;
            let days = days.as_primitive::<Int32Type>().values().iter();
            days.map(|days| hash_exact(i128::from(*days) * 86_400_000_000_000, 0)).collect()
        }
        DataType::Date64 => hash_scaled(array, nanos_per(TimeUnit::Millisecond))?,
        DataType::Time32(_) => through(DataType::Time64(TimeUnit::Nanosecond))?,
        DataType::Timestamp(unit, _) | DataType::Time64(unit) | DataType::Duration(unit) => {
            hash_scaled(array, nanos_per(*unit))?
        }
        DataType::Interval(_) => {
            let spans = cast(array, &DataType::Interval(IntervalUnit::MonthDayNano))?;
            let spans = spans.as_primitive::<IntervalMonthDayNanoType>().values().iter();
            spans.map(|span| hash_exact(interval_length(*span), 0)).collect()
        }
        DataType::List(_) => {
            let lists = array.as_list::<i32>();
            hash_lists(lists.value_offsets(), lists.values())?
        }
        DataType::LargeList(_) => {
            let lists = array.as_list::<i64>();
            hash_lists(lists.value_offsets(), lists.values())?
        }
        DataType::FixedSizeList(item, _)
        | DataType::ListView(item)
        | DataType::LargeListView(item) => through(DataType::LargeList(Arc::clone(item)))?,
        DataType::Map(..) => {
            let maps = array.as_map();
            hash_lists(maps.value_offsets(), &(Arc::new(maps.entries().clone()) as ArrayRef))?
        }
        DataType::Struct(_) => hash_rows(array.as_struct().columns(), array.len())?,
        other => {
            let error = wrong_argument_type("hash", "a value of a standard SQL type", other);
            return Err(error.hint("add a cast: x::VARCHAR").into());
        }
    })
}

/// Hashes values that can be cast to BIGINT, after multiplying them by a factor.
fn hash_scaled(array: &ArrayRef, factor: i128) -> Result<Vec<u64>> {
    let numbers = cast(array, &DataType::Int64)?;
    let numbers = numbers.as_primitive::<Int64Type>().values().iter();
    Ok(numbers.map(|number| hash_exact(i128::from(*number) * factor, 0)).collect())
}

fn hash_exact(mut digits: i128, mut scale: i8) -> u64 {
    while scale > 0 && digits % 10 == 0 {
        (digits, scale) = (digits / 10, scale - 1);
    }
    XxHash64::oneshot(u64::from(scale as u8), &digits.to_le_bytes())
}

fn hash_wide(mut digits: i256, mut scale: i8) -> u64 {
    let ten = i256::from_i128(10);
    while scale > 0 && digits % ten == i256::ZERO {
        (digits, scale) = (digits / ten, scale - 1);
    }
    match digits.to_i128() {
        Some(digits) => hash_exact(digits, scale),
        None => XxHash64::oneshot(u64::from(scale as u8), &digits.to_le_bytes()),
    }
}

fn hash_float(number: f64) -> u64 {
    // Adding zero turns -0.0 into 0.0.
    let bits = if number.is_nan() { u64::MAX } else { (number + 0.0).to_bits() };
    XxHash64::oneshot(FLOAT, &bits.to_le_bytes())
}

fn combine(state: u64, next: &u64) -> u64 {
    XxHash64::oneshot(state, &next.to_le_bytes())
}

fn hash_rows(columns: &[ArrayRef], row_count: usize) -> Result<Vec<u64>> {
    let mut hashes = vec![NESTED; row_count];
    for column in columns {
        for (hash, next) in hashes.iter_mut().zip(&hash_array(column)?) {
            *hash = combine(*hash, next);
        }
    }
    Ok(hashes)
}

fn hash_lists<O: OffsetSizeTrait>(offsets: &[O], items: &ArrayRef) -> Result<Vec<u64>> {
    // A slice of a list array keeps the items of the rows outside it.
    let [start, end] = [offsets.first(), offsets.last()].map(|at| at.map_or(0, |at| at.as_usize()));
    let items = hash_array(&items.slice(start, end - start))?;
    let hash_list = |bounds: &[O]| {
        let items = &items[bounds[0].as_usize() - start..bounds[1].as_usize() - start];
        combine(items.iter().fold(NESTED, combine), &(items.len() as u64))
    };
    Ok(offsets.windows(2).map(hash_list).collect())
}
