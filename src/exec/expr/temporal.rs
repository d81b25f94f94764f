//! Kernels for dates and timestamps: `date_part`, `date_trunc`, `date_bin`, the names of days and
//! months, casts to DATE, and adding and multiplying intervals.
//!
//! Arrow and DataFusion build a chrono value from each row. These kernels make a few passes of
//! integer arithmetic instead: to seconds, to local time, to days, and through the calendar.

use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, Date32Array, Int32Array, Int64Array, IntervalMonthDayNanoArray,
    StringViewArray,
};
use datafusion::arrow::buffer::NullBuffer;
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::TimeUnit::{Microsecond, Millisecond, Nanosecond, Second};
use datafusion::arrow::datatypes::{
    DataType, Date32Type, Float64Type, Int64Type, IntervalMonthDayNano, IntervalMonthDayNanoType,
    IntervalUnit, Schema,
};
use datafusion::common::ScalarValue;
use datafusion::logical_expr::{ColumnarValue, Operator};
use datafusion::physical_expr::ScalarFunctionExpr;
use datafusion::physical_expr::expressions::{BinaryExpr, CastExpr, Literal};
use swath_common::calendar::{
    SECONDS_PER_DAY, add_months, civil_from_days, days_from_civil, weekday,
};
use swath_common::time_zone::{is_utc, ticks_per_second};
use swath_common::zone_offsets::ZoneOffsets;
use swath_functions::cast::from_string::CAST;
use swath_functions::datetime::ADD_ZONED_INTERVAL;
use swath_functions::operators::INTERVAL_TIMES;

use super::kernel::{Kernel, map_values, try_map_values, unary_kernel};
use super::labels::Labels;
use crate::Expr;

/// The seconds that the kernels accept: about the years 1020 to 10,200.
const SECONDS: Range<i64> = -30_000_000_000..260_000_000_000;
/// The longest intervals that keep every accepted time within the calendar.
const MONTHS_MAX: u32 = 6_000;
const DAYS_MAX: u32 = 150_000;
const NANOS_PER_DAY: i64 = SECONDS_PER_DAY * 1_000_000_000;

/// Multiplies a constant interval by whole numbers, as `to_days` and its kin do.
fn multiply_interval(operands: &[ColumnarValue]) -> Option<ArrayRef> {
    /// The function computes in DOUBLE, which is exact up to here.
    const NANOS_MAX: u64 = 1 << 53;
    let [ColumnarValue::Scalar(interval), ColumnarValue::Array(factors)] = operands else {
        return None;
    };
    let ScalarValue::IntervalMonthDayNano(Some(interval)) = *interval else { return None };
    // The function rounds to microseconds.
    if interval.nanoseconds % 1_000 != 0 {
        return None;
    }
    let factors = factors.as_primitive_opt::<Float64Type>()?;
    let products = try_map_values(factors.values(), |factor| {
        let whole = Some(factor as i32).filter(|it| f64::from(*it) == factor)?;
        let (months, days) =
            (interval.months.checked_mul(whole)?, interval.days.checked_mul(whole)?);
        let nanos = interval.nanoseconds.checked_mul(whole.into())?;
        let is_in_range = nanos.unsigned_abs() <= NANOS_MAX && months.min(days) > i32::MIN;
        is_in_range.then_some(IntervalMonthDayNano::new(months, days, nanos))
    })?;
    Some(Arc::new(IntervalMonthDayNanoArray::new(products.into(), factors.nulls().cloned())))
}

/// The kernel for an expression of the type `result`, if there is one.
pub(super) fn find_kernel(expr: &Expr, result: &DataType, schema: &Schema) -> Option<Kernel> {
    use DataType::{Date32, Int32, Interval, Timestamp};
    let function = expr.downcast_ref::<ScalarFunctionExpr>().map(ScalarFunctionExpr::name);
    match function {
        Some(INTERVAL_TIMES) => return Some(Box::new(multiply_interval)),
        Some("to_char") => return name_kernel(&expr.children(), result),
        _ => {}
    }
    if !matches!(result, Date32 | Int32 | Timestamp(..)) {
        return None;
    }
    let operands = expr.children();
    let type_of = |index: usize| operands.get(index)?.data_type(schema).ok();
    let shift_kernel = |sign: i32| -> Option<Kernel> {
        if type_of(1)? != Interval(IntervalUnit::MonthDayNano) || type_of(0)? != *result {
            return None;
        }
        Some(Box::new(move |operands: &[ColumnarValue]| match operands {
            [ColumnarValue::Array(times), intervals] => shift(times, intervals, sign),
            _ => None,
        }))
    };
    if let Some(binary) = expr.downcast_ref::<BinaryExpr>() {
        return match (binary.op(), result) {
            // Arrow has its own rules for daylight saving transitions.
            (_, Timestamp(_, Some(zone))) if !is_utc(zone) => None,
            (Operator::Plus, _) => shift_kernel(1),
            (Operator::Minus, _) => shift_kernel(-1),
            _ => None,
        };
    }
    if expr.is::<CastExpr>() || function == Some(CAST) {
        return (*result == Date32 && matches!(type_of(0)?, Timestamp(..))).then(|| {
            unary_kernel(0, |times| {
                Some(Date32Array::new(local_days(times)?.into(), times.nulls().cloned()))
            })
        });
    }
    let part = || {
        let name = operands.first()?.downcast_ref::<Literal>()?.value().try_as_str()??;
        matches!(type_of(1)?, Date32 | Timestamp(..)).then(|| name.to_lowercase())
    };
    match function? {
        "date_part" => part_kernel(&part()?),
        "date_trunc" => trunc_kernel(&part()?, result.clone()),
        "date_bin" if type_of(1)? == *result => bin_kernel(&operands, result.clone()),
        ADD_ZONED_INTERVAL => shift_kernel(1),
        _ => None,
    }
}

/// `dayname` and `monthname`, whose results have dictionary codes.
fn name_kernel(operands: &[&Expr], result: &DataType) -> Option<Kernel> {
    const DAYS: &str = "Monday Tuesday Wednesday Thursday Friday Saturday Sunday";
    const MONTHS: &str =
        "January February March April May June July August September October November December";
    let [_, format] = operands else { return None };
    let (names, position): (_, fn(i32) -> u32) =
        match format.downcast_ref::<Literal>()?.value().try_as_str()?? {
            "%A" => (DAYS, weekday),
            "%B" => (MONTHS, |day| civil_from_days(day).1 - 1),
            _ => return None,
        };
    let names = names.split(' ').map(Some).chain([None]).collect::<StringViewArray>();
    let null = names.len() as u32 - 1;
    let labels = Labels::new(Arc::new(names), result)?;
    Some(Box::new(move |operands: &[ColumnarValue]| {
        let [ColumnarValue::Array(times), _] = operands else { return None };
        let mut codes = map_values(&local_days(times)?, position);
        if let Some(nulls) = times.nulls() {
            (!nulls.inner()).set_indices().for_each(|row| codes[row] = null);
        }
        labels.take(codes)
    }))
}

/// `date_bin` with a constant origin and a constant width.
fn bin_kernel(operands: &[&Expr], result: DataType) -> Option<Kernel> {
    /// From this width on, a quotient has at most 50 bits, so its estimate is off by one at most.
    const WIDTH_MIN: i64 = 1 << 13;
    let literal = |idx: usize| Some(operands.get(idx)?.downcast_ref::<Literal>()?.value());
    let (&ScalarValue::IntervalMonthDayNano(Some(interval)), DataType::Timestamp(unit, _)) =
        (literal(0)?, &result)
    else {
        return None;
    };
    let width = i64::from(interval.days).checked_mul(NANOS_PER_DAY)?;
    let width = width.checked_add(interval.nanoseconds)?;
    let origin = match operands.len() {
        2 => 0,
        _ => match *literal(2)? {
            ScalarValue::TimestampNanosecond(nanos, _) => nanos?,
            ScalarValue::TimestampMicrosecond(micros, _) => micros?.checked_mul(1_000)?,
            _ => return None,
        },
    };
    match (interval.months, interval.days, interval.nanoseconds) {
        (0, ..) => {}
        (months, 0, 0) => return month_bin_kernel(months, origin, result),
        _ => return None,
    }
    let tick = 1_000_000_000 / ticks_per_second(*unit);
    let in_ticks = |nanos: i64| (nanos % tick == 0).then_some(nanos / tick);
    let (width, origin) = (in_ticks(width)?, in_ticks(origin)?);
    let inverse = (width >= WIDTH_MIN).then(|| 1.0 / width as f64)?;
    let start_of = move |time: i64| {
        let distance = time.checked_sub(origin)?;
        let count = (distance as f64 * inverse).floor() as i64;
        let rest = match distance.checked_sub(count.checked_mul(width)?)? {
            rest if rest < 0 => rest.wrapping_add(width),
            rest if rest >= width => rest.wrapping_sub(width),
            rest => rest,
        };
        time.checked_sub(rest).filter(|_| (0..width).contains(&rest))
    };
    Some(unary_kernel(1, move |times| {
        let ticks = cast(times, &DataType::Int64).ok()?;
        let starts = try_map_values(ticks.as_primitive::<Int64Type>().values(), start_of)?;
        cast(&Int64Array::new(starts.into(), times.nulls().cloned()), &result).ok()
    }))
}

/// Bins of `width` months, if their origin in nanoseconds is the start of a month. They are in UTC.
fn month_bin_kernel(width: i32, origin: i64, result: DataType) -> Option<Kernel> {
    let DataType::Timestamp(unit, _) = result else { return None };
    let width = u32::try_from(width).ok().filter(|width| *width <= MONTHS_MAX)?;
    let (year, month, day) = civil_from_days(origin.div_euclid(NANOS_PER_DAY) as i32);
    if day != 1 || origin % NANOS_PER_DAY != 0 {
        return None;
    }
    // Added to the months since the year 0, it makes those at which bins start multiples of `width`.
    let shift = width - (year * 12 + month - 1) % width;
    let start_of = move |time: i64| {
        let (year, month, _) = civil_from_days(day_of(time));
        let months = year * 12 + month - 1;
        let first = months - (months + shift) % width;
        midnight_of(days_from_civil(first / 12, first % 12 + 1, 1))
            .checked_mul(ticks_per_second(unit))
    };
    Some(unary_kernel(1, move |times| {
        let starts = try_map_values(&Times::new(times)?.seconds, start_of)?;
        cast(&Int64Array::new(starts.into(), times.nulls().cloned()), &result).ok()
    }))
}

/// Dates or timestamps as whole seconds since 1970, all of which are in [`SECONDS`].
struct Times {
    seconds: Vec<i64>,
    /// `None` if local time is UTC.
    zone: Option<Arc<ZoneOffsets>>,
}

impl Times {
    fn new(times: &ArrayRef) -> Option<Self> {
        fn divide<const PER_SECOND: i64>(ticks: &[i64]) -> Option<Vec<i64>> {
            try_map_values(ticks, |tick| {
                Some(tick.div_euclid(PER_SECOND)).filter(|it| SECONDS.contains(it))
            })
        }
        let DataType::Timestamp(unit, zone) = times.data_type() else {
            let seconds = map_values(checked_days(times)?, midnight_of);
            return Some(Times { seconds, zone: None });
        };
        let ticks = ticks_of(times)?;
        let seconds = match unit {
            Second => divide::<1>(ticks.values()),
            Millisecond => divide::<1_000>(ticks.values()),
            Microsecond => divide::<1_000_000>(ticks.values()),
            Nanosecond => divide::<1_000_000_000>(ticks.values()),
        }?;
        let zone = match zone {
            Some(name) if !is_utc(name) => Some(ZoneOffsets::shared(name, name.parse().ok()?)),
            _ => None,
        };
        Some(Times { seconds, zone })
    }

    /// Applies a function to the seconds of each local time.
    fn map_local<T: Copy + Default>(&self, function: impl Fn(i64) -> T) -> Option<Vec<T>> {
        match &self.zone {
            Some(zone) => {
                try_map_values(&self.seconds, |time| zone.utc_to_local(time, Second).map(&function))
            }
            None => Some(map_values(&self.seconds, function)),
        }
    }
}

fn ticks_of(timestamps: &ArrayRef) -> Option<Int64Array> {
    Some(cast(timestamps, &DataType::Int64).ok()?.as_primitive::<Int64Type>().clone())
}

/// The values of a DATE array, if all of them are in [`SECONDS`].
fn checked_days(dates: &ArrayRef) -> Option<&[i32]> {
    let days: &[i32] = dates.as_primitive_opt::<Date32Type>()?.values();
    let accepted = day_of(SECONDS.start) + 1..day_of(SECONDS.end);
    days.iter().fold(true, |all, day| all & accepted.contains(day)).then_some(days)
}

fn local_days(times: &ArrayRef) -> Option<Vec<i32>> {
    checked_days(times).map(<[i32]>::to_vec).or_else(|| Times::new(times)?.map_local(day_of))
}

/// The day of a time in or near [`SECONDS`]. A day has 128 * 675 seconds, so a division of 32 bits
/// is enough, which can be vectorized.
#[inline(always)]
fn day_of(seconds: i64) -> i32 {
    const FIRST_DAY: i32 = -400_000;
    let steps = (seconds.wrapping_sub(midnight_of(FIRST_DAY)) >> 7) as u32;
    FIRST_DAY.wrapping_add_unsigned(steps / 675)
}

#[inline(always)]
fn midnight_of(day: i32) -> i64 {
    i64::from(day).wrapping_mul(SECONDS_PER_DAY)
}

#[inline(always)]
fn monday_of(day: i32) -> i32 {
    day.wrapping_sub_unsigned(weekday(day))
}

/// The first day of the month, quarter or year that a day is in.
#[inline(always)]
fn start_of<const MONTHS: u32>(day: i32) -> i32 {
    let (year, month, _) = civil_from_days(day);
    days_from_civil(year, month.wrapping_sub(month.wrapping_sub(1) % MONTHS), 1)
}

#[inline(always)]
fn day_of_year(day: i32) -> u32 {
    day.abs_diff(start_of::<12>(day)).wrapping_add(1)
}

fn part_kernel(part: &str) -> Option<Kernel> {
    fn of_day(part: impl Fn(i32) -> u32 + Send + Sync + 'static) -> Kernel {
        unary_kernel(1, move |times| {
            let parts = map_values(&local_days(times)?, |day| part(day) as i32);
            Some(Int32Array::new(parts.into(), times.nulls().cloned()))
        })
    }
    fn of_clock<const LENGTH: i64, const CYCLE: i64>() -> Kernel {
        unary_kernel(1, |times| {
            let parts =
                Times::new(times)?.map_local(|time| (time.rem_euclid(CYCLE) / LENGTH) as i32)?;
            Some(Int32Array::new(parts.into(), times.nulls().cloned()))
        })
    }
    /// The time since the last full minute, in units of this many microseconds.
    fn of_minute<const MICROS: i64>() -> Kernel {
        unary_kernel(1, |times| {
            let DataType::Timestamp(Microsecond, _) = times.data_type() else { return None };
            let mut parts = Times::new(times)?.map_local(|time| time.rem_euclid(60) as i32)?;
            for (part, tick) in parts.iter_mut().zip(ticks_of(times)?.values()) {
                *part =
                    ((i64::from(*part) * 1_000_000 + tick.rem_euclid(1_000_000)) / MICROS) as i32;
            }
            Some(Int32Array::new(parts.into(), times.nulls().cloned()))
        })
    }
    Some(match part {
        "year" => of_day(|day| civil_from_days(day).0),
        "quarter" => of_day(|day| civil_from_days(day).1.div_ceil(3)),
        "month" => of_day(|day| civil_from_days(day).1),
        // An ISO week belongs to the year of its Thursday.
        "week" => of_day(|day| day_of_year(monday_of(day).wrapping_add(3)).div_ceil(7)),
        "day" => of_day(|day| civil_from_days(day).2),
        "doy" => of_day(day_of_year),
        "dow" => of_day(|day| weekday(day.wrapping_add(1))),
        "isodow" => of_day(|day| weekday(day) + 1),
        "hour" => of_clock::<3600, SECONDS_PER_DAY>(),
        "minute" => of_clock::<60, 3600>(),
        "second" => of_clock::<1, 60>(),
        "millisecond" => of_minute::<1_000>(),
        "microsecond" => of_minute::<1>(),
        _ => return None,
    })
}

fn trunc_kernel(part: &str, result: DataType) -> Option<Kernel> {
    fn by_day(times: &Times, first_day: impl Fn(i32) -> i32) -> Option<Vec<i64>> {
        Some(map_values(&times.map_local(day_of)?, |day| midnight_of(first_day(day))))
    }
    let DataType::Timestamp(unit, zone) = &result else { return None };
    let (per_second, is_zoned) = (ticks_per_second(*unit), zone.is_some());
    let local_starts: fn(&Times) -> Option<Vec<i64>> = match part {
        "year" => |times| by_day(times, start_of::<12>),
        "quarter" => |times| by_day(times, start_of::<3>),
        "month" => |times| by_day(times, start_of::<1>),
        "week" => |times| by_day(times, monday_of),
        // Without a zone, DataFusion needs only one division.
        "day" if is_zoned => |times| by_day(times, |day| day),
        "hour" if is_zoned => |times| times.map_local(|time| time - time.rem_euclid(3600)),
        _ => return None,
    };
    let is_date = part != "hour";
    Some(Box::new(move |operands: &[ColumnarValue]| {
        let [_, ColumnarValue::Array(array)] = operands else { return None };
        let times = Times::new(array)?;
        let mut starts = local_starts(&times)?;
        if let Some(zone) = &times.zone {
            for (start, &time) in starts.iter_mut().zip(&times.seconds) {
                *start = zone.truncated_instant(*start, time, is_date)?;
            }
        }
        let ticks = try_map_values(&starts, |start| start.checked_mul(per_second))?;
        cast(&Int64Array::new(ticks.into(), array.nulls().cloned()), &result).ok()
    }))
}

/// Adds intervals to dates or timestamps, or subtracts them if `sign` is -1.
fn shift(times: &ArrayRef, intervals: &ColumnarValue, sign: i32) -> Option<ArrayRef> {
    let array = intervals.to_array(1).ok()?;
    let values: &[IntervalMonthDayNano] =
        array.as_primitive_opt::<IntervalMonthDayNanoType>()?.values();
    match intervals {
        ColumnarValue::Array(_) => {
            let nulls = NullBuffer::union(times.nulls(), array.nulls());
            shift_rows(times, values.iter().copied(), sign, nulls)
        }
        ColumnarValue::Scalar(interval) if interval.is_null() => None,
        ColumnarValue::Scalar(_) => shift_by_table(times, values[0], sign).or_else(|| {
            shift_rows(times, std::iter::repeat(values[0]), sign, times.nulls().cloned())
        }),
    }
}

/// Adds months and days by computing the step once for each day, if the rows span few days.
fn shift_by_table(times: &ArrayRef, interval: IntervalMonthDayNano, sign: i32) -> Option<ArrayRef> {
    let per_day = match times.data_type() {
        _ if interval.nanoseconds != 0 => return None,
        DataType::Timestamp(unit, zone) if zone.as_ref().is_none_or(|zone| is_utc(zone)) => {
            ticks_per_second(*unit) * SECONDS_PER_DAY
        }
        _ => return None,
    };
    let days = local_days(times)?;
    let (first, last) = (days.iter().copied().min()?, days.iter().copied().max()?);
    if (last - first) as usize >= days.len() / 2 {
        return None;
    }
    let steps = (first..=last)
        .map(|day| i64::from(shift_day(day, interval, sign)? - day).checked_mul(per_day))
        .collect::<Option<Vec<i64>>>()?;
    let mut ticks = ticks_of(times)?.values().to_vec();
    for (tick, day) in ticks.iter_mut().zip(&days) {
        *tick = tick.checked_add(steps[day.wrapping_sub(first) as usize])?;
    }
    cast(&Int64Array::new(ticks.into(), times.nulls().cloned()), times.data_type()).ok()
}

fn shift_rows(
    array: &ArrayRef,
    intervals: impl Iterator<Item = IntervalMonthDayNano>,
    sign: i32,
    nulls: Option<NullBuffer>,
) -> Option<ArrayRef> {
    let DataType::Timestamp(unit, _) = array.data_type() else {
        let mut days = checked_days(array)?.to_vec();
        for (day, interval) in days.iter_mut().zip(intervals) {
            *day = shift_day(*day, interval, sign).filter(|_| interval.nanoseconds == 0)?;
        }
        return Some(Arc::new(Date32Array::new(days.into(), nulls)));
    };
    let (times, per_second) = (Times::new(array)?, ticks_per_second(*unit));
    let nanos_per_tick = 1_000_000_000 / per_second;
    let mut ticks = ticks_of(array)?.values().to_vec();
    for ((tick, &time), interval) in ticks.iter_mut().zip(&times.seconds).zip(intervals) {
        if interval.months != 0 || interval.days != 0 {
            let zone = times.zone.as_deref();
            let local = zone.map_or(Some(time), |zone| zone.utc_to_local(time, Second))?;
            let day = day_of(local);
            let local = local + midnight_of(shift_day(day, interval, sign)? - day);
            let shifted = zone.map_or(Some(local), |zone| zone.local_to_utc(local, Second))?;
            *tick = tick.checked_add((shifted - time).checked_mul(per_second)?)?;
        }
        if interval.nanoseconds != 0 {
            let nanos = interval.nanoseconds.checked_mul(sign.into())?;
            *tick =
                tick.checked_add(nanos / nanos_per_tick).filter(|_| nanos % nanos_per_tick == 0)?;
        }
    }
    cast(&Int64Array::new(ticks.into(), nulls), array.data_type()).ok()
}

#[inline(always)]
fn shift_day(day: i32, interval: IntervalMonthDayNano, sign: i32) -> Option<i32> {
    let IntervalMonthDayNano { months, days, .. } = interval;
    if months.unsigned_abs() > MONTHS_MAX || days.unsigned_abs() > DAYS_MAX {
        return None;
    }
    let day = if months == 0 { day } else { add_months(day, months * sign) };
    Some(day.wrapping_add(days * sign))
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::array::TimestampSecondArray;

    use super::*;

    #[test]
    fn days_are_exact_in_the_accepted_range() {
        for seconds in [SECONDS.start - 90_000, -86_401, -1, 0, 86_399, SECONDS.end + 90_000] {
            assert_eq!(i64::from(day_of(seconds)), seconds.div_euclid(SECONDS_PER_DAY));
        }
    }

    #[test]
    fn shifting_by_table_equals_shifting_each_row() {
        let seconds = (-2_000..2_000_i64).map(|step| Some(step * 20_000)).chain([None]);
        let times: ArrayRef = Arc::new(seconds.collect::<TimestampSecondArray>());
        for (months, days, sign) in [(1, 0, 1), (13, -2, -1), (0, 1, -1)] {
            let interval = IntervalMonthDayNano::new(months, days, 0);
            let rows =
                shift_rows(&times, std::iter::repeat(interval), sign, times.nulls().cloned());
            assert_eq!(
                &shift_by_table(&times, interval, sign).expect("few days"),
                &rows.expect("in range")
            );
        }
    }
}
