//! Conversion of result columns to the types that data frames support. A column in which a value
//! would change keeps its type.

use std::sync::Arc;

use swath::arrow::array::{
    Array, ArrayRef, AsArray, LargeStringBuilder, RecordBatch, RecordBatchOptions, new_empty_array,
};
use swath::arrow::datatypes::{
    DataType, Decimal128Type, DurationMicrosecondType, Field, Float64Type, Int64Type,
    IntervalMonthDayNanoType, IntervalUnit, Schema,
};
use swath::arrow::error::ArrowError;

use crate::table::Table;

/// Decimals with up to 15 digits can be recovered from the nearest double.
const EXACT_IN_DOUBLE: u128 = 10_u128.pow(15);
/// The largest power of ten that a double holds exactly.
const EXACT_SCALE_MAX: i8 = 22;
const MICROSECONDS_PER_DAY: i64 = 86_400_000_000;
const BATCHES_PER_THREAD_MIN: usize = 16;

/// The kinds of columns to convert.
#[derive(Clone, Copy)]
pub(crate) struct Conversions {
    /// String views to strings with offsets.
    pub(crate) strings: bool,
    /// Decimals to integers or doubles.
    pub(crate) decimals: bool,
    /// Intervals to durations.
    pub(crate) intervals: bool,
}

/// Converts an array, or returns `None` if a value would change.
type Kernel = fn(&ArrayRef) -> Option<ArrayRef>;

pub(crate) fn convert(table: &Table, conversions: Conversions) -> Result<Table, ArrowError> {
    let mut fields: Vec<Field> = Vec::new();
    let mut rows: Vec<Vec<ArrayRef>> = vec![Vec::new(); table.batches.len()];
    for (index, field) in table.schema.fields().iter().enumerate() {
        // The empty array gives the type even if there are no batches.
        let mut arrays = vec![new_empty_array(field.data_type())];
        arrays.extend(table.batches.iter().map(|batch| Arc::clone(batch.column(index))));
        let converted = kernel(field.data_type(), conversions).and_then(|run| apply(run, &arrays));
        let arrays = converted.unwrap_or(arrays);
        fields.push(field.as_ref().clone().with_data_type(arrays[0].data_type().clone()));
        for (columns, array) in rows.iter_mut().zip(arrays.into_iter().skip(1)) {
            columns.push(array);
        }
    }
    let schema = Arc::new(Schema::new(fields));
    let batches = rows.into_iter().zip(&table.batches).map(|(columns, batch)| {
        let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
        RecordBatch::try_new_with_options(Arc::clone(&schema), columns, &options)
    });
    let batches = batches.collect::<Result<_, _>>()?;
    Ok(Table { schema, batches })
}

fn kernel(data_type: &DataType, conversions: Conversions) -> Option<Kernel> {
    let kernel: Kernel = match data_type {
        DataType::Utf8View if conversions.strings => to_large_strings,
        DataType::Decimal128(_, 0) if conversions.decimals => to_integers,
        DataType::Decimal128(_, 1..=EXACT_SCALE_MAX) if conversions.decimals => to_doubles,
        DataType::Interval(IntervalUnit::MonthDayNano) if conversions.intervals => to_durations,
        _ => return None,
    };
    Some(kernel)
}

fn apply(kernel: Kernel, arrays: &[ArrayRef]) -> Option<Vec<ArrayRef>> {
    let run = move |part: &[ArrayRef]| part.iter().map(kernel).collect::<Option<Vec<_>>>();
    if arrays.len() <= BATCHES_PER_THREAD_MIN {
        return run(arrays);
    }
    let thread_count = std::thread::available_parallelism().map_or(1, usize::from);
    let part_len = arrays.len().div_ceil(thread_count).max(BATCHES_PER_THREAD_MIN);
    std::thread::scope(|scope| {
        let threads: Vec<_> =
            arrays.chunks(part_len).map(|part| scope.spawn(move || run(part))).collect();
        let parts = threads.into_iter().map(|thread| thread.join().ok().flatten());
        parts.collect::<Option<Vec<_>>>().map(|parts| parts.concat())
    })
}

fn to_large_strings(array: &ArrayRef) -> Option<ArrayRef> {
    let views = array.as_string_view_opt()?;
    let len_bytes = views.views().iter().map(|view| *view as u32 as usize).sum();
    let mut builder = LargeStringBuilder::with_capacity(views.len(), len_bytes);
    views.iter().for_each(|value| builder.append_option(value));
    Some(Arc::new(builder.finish()))
}

fn to_integers(array: &ArrayRef) -> Option<ArrayRef> {
    let decimals = array.as_primitive_opt::<Decimal128Type>()?;
    Some(Arc::new(decimals.try_unary::<_, Int64Type, _>(i64::try_from).ok()?))
}

fn to_doubles(array: &ArrayRef) -> Option<ArrayRef> {
    let decimals = array.as_primitive_opt::<Decimal128Type>()?;
    let divisor = 10_i128.pow(u32::try_from(decimals.scale()).ok()?) as f64;
    let doubles = decimals.try_unary::<_, Float64Type, ()>(|value| {
        if value.unsigned_abs() < EXACT_IN_DOUBLE {
            return Ok(value as i64 as f64 / divisor);
        }
        without_trailing_zeros(value, decimals.scale()).ok_or(())
    });
    Some(Arc::new(doubles.ok()?))
}

/// The nearest double, if the decimal has few enough digits once trailing zeros are removed.
#[cold]
fn without_trailing_zeros(mut value: i128, mut scale: i8) -> Option<f64> {
    while scale > 0 && value % 10 == 0 {
        (value, scale) = (value / 10, scale - 1);
    }
    let divisor = 10_i128.pow(u32::try_from(scale).ok()?) as f64;
    (value.unsigned_abs() < EXACT_IN_DOUBLE).then(|| value as f64 / divisor)
}

fn to_durations(array: &ArrayRef) -> Option<ArrayRef> {
    let intervals = array.as_primitive_opt::<IntervalMonthDayNanoType>()?;
    let durations = intervals.try_unary::<_, DurationMicrosecondType, ()>(|value| {
        let days = i64::from(value.days).checked_mul(MICROSECONDS_PER_DAY);
        days.and_then(|days| days.checked_add(value.nanoseconds / 1000))
            .filter(|_| value.months == 0 && value.nanoseconds % 1000 == 0)
            .ok_or(())
    });
    Some(Arc::new(durations.ok()?))
}
