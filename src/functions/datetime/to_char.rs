//! `to_char`, which also serves `strftime`: DataFusion's function, with a fast path for a constant
//! format. DataFusion parses the format again for every row, and knows no daylight saving time
//! after 2099.

use std::sync::Arc;

use chrono::{Datelike, NaiveDate};
use datafusion::arrow::array::{Array, ArrayRef, AsArray, StringArray};
use datafusion::arrow::buffer::OffsetBuffer;
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Int64Type};
use datafusion::arrow::util::display::FormatOptions;
use datafusion::common::types::logical_string;
use datafusion::common::{Result, ScalarValue};
use datafusion::functions::datetime::to_char::ToCharFunc;
use datafusion::logical_expr::{
    ColumnarValue, Documentation, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    TypeSignatureClass,
};
use swath_common::calendar::SECONDS_PER_DAY;
use swath_common::error::Error;
use swath_common::time_zone::{is_utc, ticks_per_second};
use swath_common::zone::{array_formatter, exceeds_tables};
use swath_common::zone_offsets::ZoneOffsets;

use crate::array_udf;
use crate::errors::quote_value;

const NANOS_PER_SECOND: i64 = 1_000_000_000;
/// 1970-01-01 as a day of the common era.
const EPOCH_DAY: i64 = 719_163;
const WEEKDAYS: [&str; 7] =
    ["Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday"];
#[rustfmt::skip]
pub(super) const MONTHS: [&str; 12] = [
    "January", "February", "March", "April", "May", "June", "July", "August", "September",
    "October", "November", "December",
];

/// `to_char(time, format)`, under the name of the function that it replaces.
pub(crate) fn to_char() -> ScalarUDF {
    let inner = ToCharFunc::new();
    let form = vec![TypeSignatureClass::Timestamp, TypeSignatureClass::Native(logical_string())];
    let signature = super::extend_signature(inner.signature(), [form]);
    ScalarUDF::new_from_impl(ToChar { inner, signature })
}

/// The name of [`checked_format`].
pub const CHECKED_FORMAT: &str = "swath_checked_format";

/// Returns a computed format of `to_char`, unless it is a template such as `YYYY-MM`. Only literal
/// templates are translated, so any other would be copied to the result.
pub(crate) fn checked_format() -> ScalarUDF {
    array_udf(CHECKED_FORMAT, vec![DataType::Utf8], DataType::Utf8, |arrays| {
        let is_template =
            |format: &&str| !format.contains('%') && format.contains(char::is_alphabetic);
        match arrays[0].as_string::<i32>().iter().flatten().find(is_template) {
            None => Ok(Arc::clone(&arrays[0])),
            Some(template) => {
                Err(Error::unsupported(format!("the computed template {}", quote_value(template)))
                    .hint("write it as a literal, or use % specifiers such as '%Y-%m-%d'")
                    .into())
            }
        }
    })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct ToChar {
    inner: ToCharFunc,
    signature: Signature,
}

impl ScalarUDFImpl for ToChar {
    as_inner! {
        fn name(&self) -> &str;
        fn aliases(&self) -> &[String];
        fn return_type(&self, types: &[DataType]) -> Result<DataType>;
        fn documentation(&self) -> Option<&Documentation>;
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn invoke_with_args(&self, mut args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        if args.args[0].data_type().is_null() {
            return ScalarValue::try_from(args.return_type()).map(ColumnarValue::Scalar);
        }
        args.args[1] = args.args[1].cast_to(&DataType::Utf8, None)?;
        if let [ColumnarValue::Array(times), ColumnarValue::Scalar(format)] = &args.args[..]
            && let Some(Some(format)) = format.try_as_str()
            && let Some(strings) = compile(format).and_then(|items| format_all(times, &items))
        {
            return Ok(ColumnarValue::Array(Arc::new(strings)));
        }
        if let [times, formats] = &args.args[..]
            && matches!(times.data_type(), DataType::Timestamp(_, Some(_)))
            && exceeds_tables(&times.to_array(1)?)
        {
            let formats = formats.to_array(args.number_rows)?;
            let strings = format_rows(&times.to_array(args.number_rows)?, formats.as_string())?;
            return Ok(ColumnarValue::Array(Arc::new(strings)));
        }
        self.inner.invoke_with_args(args)
    }
}

/// Formats timestamps with a zone, each in its own format.
fn format_rows(times: &ArrayRef, formats: &StringArray) -> Result<StringArray> {
    let format_row = |(row, format): (usize, Option<&str>)| -> Result<Option<String>> {
        if format.is_none() || times.is_null(row) {
            return Ok(None);
        }
        let time = times.slice(row, 1);
        let options = FormatOptions::new().with_timestamp_tz_format(format);
        let formatter = array_formatter(time.as_ref(), &options)?;
        Ok(Some(formatter.value(0).try_to_string()?))
    };
    formats.iter().enumerate().map(format_row).collect()
}

/// A date and a time of day.
struct Parts {
    date: NaiveDate,
    second: u32,
    nanosecond: u32,
}

enum Item {
    Byte(u8),
    /// A number, padded with zeros to this many digits, which it never exceeds.
    Number(usize, fn(&Parts) -> u32),
    Name(fn(&Parts) -> &'static str),
}

/// Returns `None` for a format with a rare or invalid specifier.
fn compile(format: &str) -> Option<Vec<Item>> {
    let (mut items, mut bytes) = (Vec::new(), format.bytes());
    while let Some(byte) = bytes.next() {
        if byte != b'%' {
            items.push(Item::Byte(byte));
            continue;
        }
        let item = match bytes.next()? {
            b'%' => Item::Byte(b'%'),
            b'Y' => Item::Number(4, |parts| parts.date.year() as u32),
            b'y' => Item::Number(2, |parts| parts.date.year() as u32 % 100),
            b'm' => Item::Number(2, |parts| parts.date.month()),
            b'd' => Item::Number(2, |parts| parts.date.day()),
            b'j' => Item::Number(3, |parts| parts.date.ordinal()),
            b'G' => Item::Number(4, |parts| parts.date.iso_week().year() as u32),
            b'V' => Item::Number(2, |parts| parts.date.iso_week().week()),
            b'u' => Item::Number(1, |parts| parts.date.weekday().number_from_monday()),
            b'w' => Item::Number(1, |parts| parts.date.weekday().num_days_from_sunday()),
            b'W' => {
                Item::Number(2, |parts| week(parts, parts.date.weekday().num_days_from_monday()))
            }
            b'U' => {
                Item::Number(2, |parts| week(parts, parts.date.weekday().num_days_from_sunday()))
            }
            b'H' => Item::Number(2, |parts| parts.second / 3600),
            b'I' => Item::Number(2, |parts| (parts.second / 3600 + 11) % 12 + 1),
            b'M' => Item::Number(2, |parts| parts.second / 60 % 60),
            b'S' => Item::Number(2, |parts| parts.second % 60),
            b'3' if bytes.next()? == b'f' => Item::Number(3, |parts| parts.nanosecond / 1_000_000),
            b'6' if bytes.next()? == b'f' => Item::Number(6, |parts| parts.nanosecond / 1000),
            b'p' => Item::Name(|parts| if parts.second < 12 * 3600 { "AM" } else { "PM" }),
            b'B' => Item::Name(month_name),
            b'b' => Item::Name(|parts| &month_name(parts)[..3]),
            b'A' => Item::Name(weekday_name),
            b'a' => Item::Name(|parts| &weekday_name(parts)[..3]),
            short @ (b'F' | b'T') => {
                items.extend(compile(if short == b'F' { "%Y-%m-%d" } else { "%H:%M:%S" })?);
                continue;
            }
            _ => return None,
        };
        items.push(item);
    }
    Some(items)
}

/// The week of the year for a 0-based day of the week; days before the first full week are week 0.
fn week(parts: &Parts, day_of_week: u32) -> u32 {
    (parts.date.ordinal() + 6 - day_of_week) / 7
}

fn month_name(parts: &Parts) -> &'static str {
    MONTHS[parts.date.month0() as usize]
}

fn weekday_name(parts: &Parts) -> &'static str {
    WEEKDAYS[parts.date.weekday().num_days_from_monday() as usize]
}

/// Returns `None` for a year that does not have four digits.
fn format_all(times: &ArrayRef, items: &[Item]) -> Option<StringArray> {
    let (per_day, nanos_per_unit) = match times.data_type() {
        DataType::Date32 => (1, 0),
        DataType::Timestamp(unit, _) => {
            let per_second = ticks_per_second(*unit);
            (per_second * SECONDS_PER_DAY, NANOS_PER_SECOND / per_second)
        }
        _ => return None,
    };
    let mut numbers = cast(times, &DataType::Int64).ok()?.as_primitive::<Int64Type>().clone();
    if let DataType::Timestamp(unit, Some(name)) = times.data_type()
        && !is_utc(name)
    {
        let zone = ZoneOffsets::shared(name, name.parse().ok()?);
        numbers = numbers.try_unary(|time| zone.utc_to_local(time, *unit).ok_or(())).ok()?;
    }
    let mut bytes = Vec::with_capacity(times.len() * items.len() * 2);
    let mut offsets = Vec::with_capacity(times.len() + 1);
    offsets.push(0_i32);
    // Consecutive rows are often of the same day.
    let (mut date, mut day) = (NaiveDate::MIN, 0..0);
    for time in &numbers {
        if let Some(time) = time {
            if !day.contains(&time) {
                let number = time.div_euclid(per_day);
                let of_era = i32::try_from(number.checked_add(EPOCH_DAY)?).ok()?;
                date = NaiveDate::from_num_days_from_ce_opt(of_era)
                    .filter(|date| (1000..9999).contains(&date.year()))?;
                day = number.checked_mul(per_day)?..(number + 1).checked_mul(per_day)?;
            }
            let nanos = (time - day.start) * nanos_per_unit;
            let second = (nanos / NANOS_PER_SECOND) as u32;
            let nanosecond = (nanos % NANOS_PER_SECOND) as u32;
            write(&Parts { date, second, nanosecond }, items, &mut bytes);
        }
        offsets.push(i32::try_from(bytes.len()).ok()?);
    }
    let offsets = OffsetBuffer::new(offsets.into());
    StringArray::try_new(offsets, bytes.into(), times.nulls().cloned()).ok()
}

fn write(parts: &Parts, items: &[Item], bytes: &mut Vec<u8>) {
    for item in items {
        match item {
            Item::Byte(byte) => bytes.push(*byte),
            Item::Name(name) => bytes.extend_from_slice(name(parts).as_bytes()),
            Item::Number(2, number) => bytes.extend_from_slice(&two_digits(number(parts))),
            Item::Number(width, number) => {
                let (start, mut rest) = (bytes.len(), number(parts));
                bytes.extend_from_slice(&[0; 8]);
                bytes.truncate(start + width);
                for digit in bytes[start..].iter_mut().rev() {
                    *digit = b'0' + (rest % 10) as u8;
                    rest /= 10;
                }
            }
        }
    }
}

fn two_digits(number: u32) -> [u8; 2] {
    [b'0' + (number / 10) as u8, b'0' + (number % 10) as u8]
}

#[cfg(test)]
mod tests {
    use chrono::DateTime;
    use datafusion::arrow::array::TimestampMicrosecondArray;

    use super::*;

    #[test]
    fn strings_are_those_of_chrono() {
        let format =
            "%Y %y %m %d %j %G %V %u %w %W %U %H %I %M %S %3f %6f %p %B %b %A %a %F %T ü%%";
        let times =
            (-9000..9000).map(|step: i64| (step % 17 != 0).then_some(step * 61_234_567_891));
        let times: TimestampMicrosecondArray = times.collect();
        let column: ArrayRef = Arc::new(times.clone());
        let strings = format_all(&column, &compile(format).expect("supported")).expect("in range");
        for (time, string) in times.iter().zip(&strings) {
            let time = time.and_then(DateTime::from_timestamp_micros);
            assert_eq!(string, time.map(|time| time.format(format).to_string()).as_deref());
        }
    }
}
