//! The type of a string literal beside values of another type. It takes that type, or a wider one
//! if it would lose digits or its time of day.

use datafusion::arrow::datatypes::{
    DECIMAL128_MAX_PRECISION, DECIMAL256_MAX_PRECISION, DataType, TimeUnit,
};
use datafusion::common::ScalarValue;
use swath_functions::cast::common_type::{Context, DOUBLE_DIGITS, common_digits, common_type};
use swath_functions::cast::from_string::cast_constant;
use swath_functions::cast::number_text::as_decimal;

const TIME_NS: DataType = DataType::Time64(TimeUnit::Nanosecond);
const TIMESTAMP: DataType = DataType::Timestamp(TimeUnit::Microsecond, None);

/// `None` if the literal is a label among the branches, such as `'n/a'`, and no value of the other
/// type.
pub(crate) fn literal_type(text: &str, other: &DataType, context: Context) -> Option<DataType> {
    let parse = |target: &DataType| cast_constant(&ScalarValue::from(text), target);
    let is_long = || as_decimal(text).is_some_and(|it| it.len() > usize::from(DOUBLE_DIGITS));
    let is_label = match context {
        Context::Branches if other.is_numeric() => parse(&DataType::Float64).is_none(),
        Context::Branches if text.contains(char::is_numeric) => false,
        Context::Branches | Context::Rows if other.is_temporal() || *other == DataType::Boolean => {
            !text.to_lowercase().ends_with("infinity") && parse(other).is_none()
        }
        _ => false,
    };
    Some(match other {
        _ if is_label => return None,
        _ if other.is_integer() || other.is_decimal() => match exact_type(text, other) {
            DataType::Float64 if context == Context::Comparison || is_long() => {
                compared_type(text, other).unwrap_or(DataType::Float64)
            }
            number_type => number_type,
        },
        // A comparison with a DATE ignores the time, as in DuckDB and PostgreSQL.
        DataType::Date32 | DataType::Date64
            if context != Context::Comparison
                && text.contains(':')
                && parse(other).and_then(|day| day.cast_to(&TIMESTAMP).ok())
                    != parse(&TIMESTAMP) =>
        {
            TIMESTAMP
        }
        DataType::Time32(_) | DataType::Time64(_)
            if let Some(ScalarValue::Time64Nanosecond(Some(nanos))) = parse(&TIME_NS)
                && nanos % 1_000 != 0 =>
        {
            TIME_NS
        }
        _ => common_type(other, &DataType::Utf8, Context::Arguments).unwrap_or(other.clone()),
    })
}

/// A type that holds the number in a literal without rounding it: `other`, if that does.
fn exact_type(text: &str, other: &DataType) -> DataType {
    let text = text.trim();
    let (integer, fraction) = split_digits(text);
    let digit_count = (integer.len() + fraction.len()).max(1);
    let is_plain = integer.bytes().chain(fraction.bytes()).all(|byte| byte.is_ascii_digit());
    match u8::try_from(digit_count) {
        _ if !text.parse().is_ok_and(f64::is_finite) => other.clone(),
        Ok(precision @ ..=DECIMAL128_MAX_PRECISION) if is_plain => {
            let fits = other.is_integer()
                && fraction.is_empty()
                && cast_constant(&ScalarValue::from(text), other).is_some();
            if fits { other.clone() } else { DataType::Decimal128(precision, fraction.len() as i8) }
        }
        _ => DataType::Float64,
    }
}

/// The type in which a number with an exponent or with many digits is compared exactly, if it has
/// at most 38 digits on each side of the point and one DECIMAL holds it and the other values.
fn compared_type(text: &str, other: &DataType) -> Option<DataType> {
    let number = as_decimal(text)?;
    // That notation writes a number that is too small for any DECIMAL as 0.
    if number == "0" && text.trim().parse().is_ok_and(|double: f64| double.abs() > 0.0) {
        return None;
    }
    let (integer, fraction) = split_digits(&number);
    if integer.len().max(fraction.len()) > usize::from(DECIMAL128_MAX_PRECISION) {
        return None;
    }
    let precision = u8::try_from(integer.len() + fraction.len()).ok()?.max(1);
    let scale = i8::try_from(fraction.len()).ok()?;
    let wide = DataType::Decimal256(precision, scale);
    let parse = |target: &DataType| cast_constant(&ScalarValue::from(text), target);
    let exact = parse(&wide)?;
    let fits = parse(other).and_then(|value| cast_constant(&value, &wide)) == Some(exact);
    match u8::try_from(common_digits(other, &wide).0).ok()? {
        _ if fits => Some(other.clone()),
        ..=DECIMAL128_MAX_PRECISION => Some(DataType::Decimal128(precision, scale)),
        digit_count => (digit_count <= DECIMAL256_MAX_PRECISION).then_some(wide),
    }
}

/// The digits before and after the point, without the sign and the zeros at both ends.
fn split_digits(text: &str) -> (&str, &str) {
    let number = text.strip_prefix(['+', '-']).unwrap_or(text);
    let (integer, fraction) = number.split_once('.').unwrap_or((number, ""));
    (integer.trim_start_matches('0'), fraction.trim_end_matches('0'))
}

/// The type of a number that prints exactly as this string.
pub(super) fn number_type(text: &str) -> Option<DataType> {
    let digit_count = u8::try_from(text.bytes().filter(u8::is_ascii_digit).count())
        .ok()
        .filter(|count| *count > 0)?;
    let target = match text.split_once('.') {
        Some((_, fraction)) => {
            DataType::Decimal128(digit_count, i8::try_from(fraction.len()).ok()?)
        }
        None => DataType::Int64,
    };
    let printed = ScalarValue::from(text).cast_to(&target).ok()?.cast_to(&DataType::Utf8).ok()?;
    (printed.try_as_str()? == Some(text)).then_some(target)
}
