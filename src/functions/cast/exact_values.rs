//! What the implicit casts to a common type do with a value that the type does not hold. A result
//! must not lose a part of it, and a comparison needs a value that compares like it.

use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, AsArray, BooleanArray, Float64Array, StringViewArray, TimestampNanosecondArray,
};
use datafusion::arrow::compute::kernels::zip::zip;
use datafusion::arrow::compute::nullif;
use datafusion::arrow::datatypes::{
    DataType, Float64Type, TimeUnit, TimestampMicrosecondType, TimestampNanosecondType,
};
use datafusion::common::Result;
use swath_common::error::{Error, ErrorCode};
use swath_common::sql_type::sql_type_name;

use super::common_type::DOUBLE_DIGITS;
use super::from_string::cast_array;
use crate::datetime::units::in_micros;
use crate::errors::quote_value;

/// Fails if a valid string has a part that a date, time or timestamp type lacks.
pub(super) fn check_time_parts(strings: &StringViewArray, target: &DataType) -> Result<()> {
    let is_set = |part: &str| part.contains(|digit: char| matches!(digit, '1'..='9'));
    let is_clock = |letter: char| letter.is_ascii_digit() || matches!(letter, ':' | '.');
    let lost_part = |text: &str| {
        let date = text[..text.find(':')?].trim_end_matches(is_clock);
        let zone = text[date.len()..].trim_start_matches(is_clock);
        let clock = &text[date.len()..text.len() - zone.len()];
        let nanos = clock.split_once('.').and_then(|(_, fraction)| fraction.get(6..));
        match target {
            DataType::Date32 | DataType::Date64 if is_set(clock) => Some(("time", "TIMESTAMP")),
            DataType::Time64(_) if is_set(date) => Some(("date", "TIMESTAMP")),
            DataType::Time64(TimeUnit::Microsecond) if nanos.is_some_and(is_set) => {
                Some(("nanoseconds", "TIME_NS"))
            }
            DataType::Timestamp(_, None) if is_set(zone) || zone.contains('/') => {
                Some(("time zone", "TIMESTAMPTZ"))
            }
            DataType::Timestamp(TimeUnit::Microsecond, zone) if nanos.is_some_and(is_set) => Some(
                ("nanoseconds", if zone.is_some() { "TIMESTAMPTZ(9)" } else { "TIMESTAMP_NS" }),
            ),
            _ => None,
        }
    };
    let found = strings.iter().flatten().find_map(|text| Some((text, lost_part(text)?)));
    let Some((text, (part, wider))) = found else { return Ok(()) };
    let (text, name) = (quote_value(text), sql_type_name(target));
    Err(Error::data(format!("cannot convert {text} to {name} without losing its {part}"))
        .with_code(ErrorCode::InvalidDatetimeFormat)
        .hint(format!("cast the string to the type that it needs, such as x::{wider}"))
        .into())
}

/// Casts to timestamps in nanoseconds, with the first or last one for a value outside their range.
pub(super) fn clamp_to_nanos(values: &ArrayRef, target: &DataType) -> Result<ArrayRef> {
    if let Ok(times) = cast_array(values, target, false) {
        return Ok(times);
    }
    let micros = cast_array(values, &in_micros(target), false)?;
    let micros = micros.as_primitive::<TimestampMicrosecondType>();
    let is_far = BooleanArray::from_unary(micros, |time| time.checked_mul(1_000).is_none());
    let ends: TimestampNanosecondArray = micros.unary(|time| time.saturating_mul(1_000));
    let near = cast_array(&nullif(values, &is_far)?, target, false)?;
    Ok(zip(&is_far, &ends.with_data_type(target.clone()), &near)?)
}

/// Casts nanoseconds to microseconds for a test of equality. A value that would lose digits becomes
/// one that equals no other.
pub(super) fn separate_from_micros(values: &ArrayRef, target: &DataType) -> Result<ArrayRef> {
    /// An odd microsecond more than 100,000 years ago.
    const UNMATCHED: i64 = i64::MIN / 2 + 1;
    let nanos = values.as_primitive::<TimestampNanosecondType>();
    let is_fine = BooleanArray::from_unary(nanos, |time| time % 1_000 != 0);
    let unmatched = nanos.unary::<_, TimestampMicrosecondType>(|_| UNMATCHED);
    Ok(zip(
        &is_fine,
        &unmatched.with_data_type(target.clone()),
        &cast_array(values, target, false)?,
    )?)
}

/// Makes the DOUBLE of each string compare with decimals of up to 15 digits as the string does. A
/// longer number whose nearest DOUBLE is that of such a decimal gets the next one on its side.
pub(super) fn separate_from_decimals(strings: &StringViewArray, doubles: ArrayRef) -> ArrayRef {
    const DIGITS: usize = DOUBLE_DIGITS as usize;
    if strings.lengths().all(|len| len as usize <= DIGITS) {
        return doubles;
    }
    let separate = |text: &str, double: f64| {
        let mantissa = text.bytes().take_while(|byte| !matches!(byte, b'e' | b'E'));
        let digits = mantissa.filter(u8::is_ascii_digit).skip_while(|digit| *digit == b'0');
        let mut rest = digits.skip(DIGITS).peekable();
        let is_rounded_up = rest.peek().is_some_and(|digit| *digit >= b'5');
        if rest.all(|digit| digit == b'0')
            || format!("{double:.*e}", DIGITS - 1).parse::<f64>().ok() != Some(double)
        {
            return double;
        }
        if is_rounded_up == double.is_sign_positive() {
            double.next_down()
        } else {
            double.next_up()
        }
    };
    let rows = strings.iter().zip(doubles.as_primitive::<Float64Type>());
    Arc::new(rows.map(|(text, double)| Some(separate(text?, double?))).collect::<Float64Array>())
}
