//! Fast formatting of numbers, dates and timestamps, straight into a byte buffer.
//!
//! Invariant: the text is the same as that of Arrow's formatter, which allocates and interprets a
//! format string for each value. Types and years that are not handled here are left to it.

use std::sync::Arc;

use chrono::{Datelike, NaiveDate};
use datafusion::arrow::array::{Array, AsArray};
use datafusion::arrow::buffer::{BooleanBuffer, ScalarBuffer};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{
    DataType, Date32Type, Decimal128Type, Float64Type, Int64Type, TimeUnit,
};

use super::digits::{append_prefix, fraction_digits, write_short_decimal, write_unsigned};
use crate::calendar::SECONDS_PER_DAY;
use crate::time_zone::ticks_per_second;
use crate::zone_offsets::ZoneOffsets;

/// The days from 0001-01-01, which is day 1, to 1970-01-01.
const EPOCH_DAYS_FROM_CE: i64 = 719_163;
const NANOS_PER_SECOND: i64 = 1_000_000_000;

/// How timestamps are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TimestampStyle {
    /// `2024-01-31 10:00:00.5+00:00`
    Sql,
    /// `2024-01-31T10:00:00.500Z`
    Iso,
}

/// The values of a column whose type has a fast formatter.
pub enum Scalars {
    Boolean(BooleanBuffer),
    Integer(ScalarBuffer<i64>),
    Double(ScalarBuffer<f64>),
    Decimal {
        values: ScalarBuffer<i128>,
        scale: usize,
    },
    Date(ScalarBuffer<i32>),
    /// Only in the style of SQL.
    Time {
        ticks: ScalarBuffer<i64>,
        nanos_per_tick: i64,
    },
    Timestamp {
        ticks: ScalarBuffer<i64>,
        per_second: i64,
        offset: Offset,
        style: TimestampStyle,
    },
}

/// What follows the local time of a timestamp.
pub enum Offset {
    None,
    Utc,
    /// Only in the style of SQL.
    OfZone(Arc<ZoneOffsets>),
}

impl Scalars {
    pub fn new(array: &dyn Array, style: TimestampStyle) -> Option<Self> {
        let integers = || {
            Some(cast(array, &DataType::Int64).ok()?.as_primitive::<Int64Type>().values().clone())
        };
        Some(match array.data_type() {
            DataType::Boolean => Scalars::Boolean(array.as_boolean().values().clone()),
            DataType::UInt64 => return None,
            integer if integer.is_integer() => Scalars::Integer(integers()?),
            DataType::Float64 => {
                Scalars::Double(array.as_primitive::<Float64Type>().values().clone())
            }
            DataType::Decimal128(_, scale) => Scalars::Decimal {
                values: array.as_primitive::<Decimal128Type>().values().clone(),
                scale: usize::try_from(*scale).ok()?,
            },
            DataType::Date32 => Scalars::Date(array.as_primitive::<Date32Type>().values().clone()),
            DataType::Time64(unit) if style == TimestampStyle::Sql => Scalars::Time {
                ticks: integers()?,
                nanos_per_tick: NANOS_PER_SECOND / ticks_per_second(*unit),
            },
            DataType::Timestamp(unit, zone) => {
                let offset = match zone.as_deref() {
                    None => Offset::None,
                    Some("UTC" | "+00:00") => Offset::Utc,
                    Some(_) if style == TimestampStyle::Iso => return None,
                    Some(name) => Offset::OfZone(ZoneOffsets::shared(name, name.parse().ok()?)),
                };
                let per_second = ticks_per_second(*unit);
                Scalars::Timestamp { ticks: integers()?, per_second, offset, style }
            }
            _ => return None,
        })
    }

    /// Appends a value that is not NULL. Returns false, without writing, if its year does not have
    /// four digits, if a time is not within a day, or if an offset has seconds.
    #[inline]
    pub fn write(&self, row: usize, out: &mut Vec<u8>) -> bool {
        match self {
            Scalars::Boolean(values) => {
                out.extend_from_slice(if values.value(row) { b"true" } else { b"false" });
            }
            Scalars::Integer(values) => {
                if values[row] < 0 {
                    out.push(b'-');
                }
                write_unsigned(values[row].unsigned_abs(), out);
            }
            Scalars::Double(values) => write_double(values[row], out),
            Scalars::Decimal { values, scale } => write_decimal(values[row], *scale, out),
            Scalars::Date(days) => return write_date(i64::from(days[row]), out),
            Scalars::Time { ticks, nanos_per_tick } => {
                let nanos = ticks[row].saturating_mul(*nanos_per_tick);
                let (seconds, nanos) = split_seconds::<NANOS_PER_SECOND>(nanos);
                if !(0..SECONDS_PER_DAY).contains(&seconds) {
                    return false;
                }
                write_time(seconds as u32, nanos, TimestampStyle::Sql, out);
            }
            Scalars::Timestamp { ticks, per_second, offset, style } => {
                // Division by a constant is much faster.
                let (seconds, nanos) = match per_second {
                    1 => (ticks[row], 0),
                    1_000 => split_seconds::<1_000>(ticks[row]),
                    1_000_000 => split_seconds::<1_000_000>(ticks[row]),
                    _ => split_seconds::<1_000_000_000>(ticks[row]),
                };
                let local = match offset {
                    Offset::OfZone(zone) => zone.utc_to_local(seconds, TimeUnit::Second),
                    Offset::None | Offset::Utc => Some(seconds),
                };
                let Some(local) = local else { return false };
                let offset_seconds = local - seconds;
                if offset_seconds % 60 != 0 || !write_date(local.div_euclid(SECONDS_PER_DAY), out) {
                    return false;
                }
                out.push(if *style == TimestampStyle::Iso { b'T' } else { b' ' });
                write_time(local.rem_euclid(SECONDS_PER_DAY) as u32, nanos, *style, out);
                match (offset, style) {
                    (Offset::None, _) => {}
                    (_, TimestampStyle::Sql) => write_offset(offset_seconds / 60, out),
                    (_, TimestampStyle::Iso) => out.push(b'Z'),
                }
            }
        }
        true
    }
}

/// The whole seconds of a timestamp, and the remaining nanoseconds.
#[inline]
fn split_seconds<const PER_SECOND: i64>(ticks: i64) -> (i64, u32) {
    let nanos = ticks.rem_euclid(PER_SECOND) * (1_000_000_000 / PER_SECOND);
    (ticks.div_euclid(PER_SECOND), nanos as u32)
}

/// Writes the shortest text that reads back as the same number.
#[inline]
fn write_double(value: f64, out: &mut Vec<u8>) {
    // No two decimals of up to 15 digits are the same DOUBLE, so one that matches is the shortest.
    let units = (value.abs() * 1e4 + 0.5) as i64;
    if units >= 1_000_000_000_000_000 || (units as f64 / 1e4).to_bits() != value.abs().to_bits() {
        return out.extend_from_slice(ryu::Buffer::new().format(value).as_bytes());
    }
    if value.is_sign_negative() {
        out.push(b'-');
    }
    write_unsigned(units as u64 / 10_000, out);
    out.push(b'.');
    let (digits, len) = fraction_digits(units as u64 % 10_000 * 10_000);
    append_prefix(digits, len.max(1), out);
}

fn write_decimal(value: i128, scale: usize, out: &mut Vec<u8>) {
    if value < 0 {
        out.push(b'-');
    }
    if write_short_decimal(value.unsigned_abs(), scale, out) {
        return;
    }
    let mut buffer = itoa::Buffer::new();
    let digits = match u64::try_from(value.unsigned_abs()) {
        Ok(short) => buffer.format(short),
        Err(_) => buffer.format(value.unsigned_abs()),
    };
    let (integer, fraction) = digits.as_bytes().split_at(digits.len().saturating_sub(scale));
    out.extend_from_slice(if integer.is_empty() { b"0" } else { integer });
    if scale > 0 {
        out.push(b'.');
        out.resize(out.len() + scale - fraction.len(), b'0');
        out.extend_from_slice(fraction);
    }
}

#[inline]
fn two_digits(value: u32) -> [u8; 2] {
    [b'0' + (value / 10 % 10) as u8, b'0' + (value % 10) as u8]
}

fn write_date(days: i64, out: &mut Vec<u8>) -> bool {
    let days = i32::try_from(days + EPOCH_DAYS_FROM_CE).ok();
    let date = days.and_then(NaiveDate::from_num_days_from_ce_opt);
    let Some(date) = date.filter(|date| (0..=9999).contains(&date.year())) else { return false };
    let year = date.year() as u32;
    let ([y1, y2], [y3, y4]) = (two_digits(year / 100), two_digits(year));
    let ([m1, m2], [d1, d2]) = (two_digits(date.month()), two_digits(date.day()));
    out.extend_from_slice(&[y1, y2, y3, y4, b'-', m1, m2, b'-', d1, d2]);
    true
}

#[inline]
fn write_offset(minutes: i64, out: &mut Vec<u8>) {
    let sign = if minutes < 0 { b'-' } else { b'+' };
    let minutes = minutes.unsigned_abs() as u32;
    let [h1, h2] = two_digits(minutes / 60);
    let [m1, m2] = two_digits(minutes % 60);
    out.extend_from_slice(&[sign, h1, h2, b':', m1, m2]);
}

/// Writes a time of less than 100 hours.
pub(super) fn write_time(seconds: u32, nanos: u32, style: TimestampStyle, out: &mut Vec<u8>) {
    let ([h1, h2], [m1, m2]) = (two_digits(seconds / 3600), two_digits(seconds / 60 % 60));
    let [s1, s2] = two_digits(seconds % 60);
    out.extend_from_slice(&[h1, h2, b':', m1, m2, b':', s1, s2]);
    if nanos == 0 {
        return;
    }
    let ([f1, f2, f3, f4, f5, f6, f7, f8], len) = fraction_digits(u64::from(nanos / 10));
    let (f9, len) = (b'0' + (nanos % 10) as u8, if nanos.is_multiple_of(10) { len } else { 9 });
    let len = if style == TimestampStyle::Iso { len.next_multiple_of(3) } else { len };
    append_prefix([b'.', f1, f2, f3, f4, f5, f6, f7, f8, f9], len + 1, out);
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::array::{ArrayRef, Decimal128Array, Float64Array, Int64Array};
    use datafusion::arrow::datatypes::TimestampSecondType;
    use datafusion::arrow::util::display::{ArrayFormatter, FormatOptions};

    use super::*;

    #[test]
    fn times_in_zones_are_those_of_the_general_formatter() {
        // About every 40 days from 1850 to 2150.
        let seconds = (-1_100..1_650_i64).map(|step| step * 3_456_789);
        let seconds = Int64Array::from_iter_values(seconds.chain([i64::MIN, i64::MAX]));
        let options = FormatOptions::new().with_timestamp_tz_format(Some("%Y-%m-%d %H:%M:%S%:z"));
        for zone in ["America/St_Johns", "Europe/London", "Asia/Kathmandu", "-00:30"] {
            let times = seconds.reinterpret_cast::<TimestampSecondType>().with_timezone(zone);
            let scalars = Scalars::new(&times, TimestampStyle::Sql).expect("a fast type");
            let general = crate::zone::array_formatter(&times, &options).expect("a formatter");
            let mut count = 0;
            for row in 0..times.len() {
                let mut text = Vec::new();
                if scalars.write(row, &mut text) {
                    assert_eq!(String::from_utf8_lossy(&text), general.value(row).to_string());
                    count += 1;
                }
            }
            assert!(count > 1_500, "{zone}");
        }
    }

    #[test]
    fn the_text_is_that_of_arrow() {
        let mut state = 7u64;
        let integers = Int64Array::from_iter_values((0..3000).map(|idx| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            let round = 10i64.pow(idx % 7);
            ((state as i64) >> (idx % 64)) / round * round
        }));
        let values = || integers.values().iter().copied();
        let mut columns: Vec<ArrayRef> =
            vec![Arc::new(Float64Array::from_iter_values(values().map(|v| v as f64 / 7e3)))];
        for divisor in [1.0, -1e2, 1e4, 1e5] {
            let doubles = values().map(|v| v as f64 / divisor).chain([f64::NAN, f64::INFINITY]);
            columns.push(Arc::new(Float64Array::from_iter_values(doubles)));
        }
        for scale in [0, 1, 2, 7, 8, 20] {
            let decimals = Decimal128Array::from_iter_values(values().map(|v| i128::from(v) * 9));
            columns.push(Arc::new(decimals.with_precision_and_scale(38, scale).expect("valid")));
        }
        let types = [
            DataType::Int64,
            DataType::Int16,
            DataType::Boolean,
            DataType::Date32,
            DataType::Timestamp(TimeUnit::Second, None),
            DataType::Timestamp(TimeUnit::Microsecond, Some("UTC".into())),
            DataType::Timestamp(TimeUnit::Nanosecond, None),
        ];
        columns.extend(types.iter().map(|to| cast(&integers, to).expect("a cast")));
        for column in columns {
            let scalars = Scalars::new(&column, TimestampStyle::Iso).expect("a fast type");
            let arrow = ArrayFormatter::try_new(&column, &FormatOptions::new()).expect("a type");
            let mut count = 0;
            for row in (0..column.len()).filter(|row| column.is_valid(*row)) {
                let mut text = Vec::new();
                if scalars.write(row, &mut text) {
                    assert_eq!(String::from_utf8_lossy(&text), arrow.value(row).to_string());
                    count += 1;
                }
            }
            assert!(count > 200, "{}", column.data_type());
        }
    }
}
