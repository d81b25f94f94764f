//! Parameter values from the text and binary formats.

use std::sync::LazyLock;

use arrow::compute::kernels::cast_utils::{
    parse_interval_month_day_nano, string_to_datetime, string_to_time_nanoseconds,
};
use arrow::datatypes::{DataType, IntervalUnit, TimeUnit};
use bytes::Buf;
use chrono::{NaiveDate, Utc};
use datafusion::common::ScalarValue;
use pgwire::api::Type;
use regex::Regex;
use swath_engine::Param;
use swath_engine::binding::Zone;
use swath_engine::binding::postgres::{self, DIMENSIONS_MAX, array_dimensions, parse_bytea};

use super::numeric;
use super::temporal::{EPOCH_DAYS, EPOCH_MICROS};
use super::types::{element_of, sql_name};
use crate::error::{ClientError, Result, sqlstate};

const STRING_TYPES: [Type; 6] =
    [Type::TEXT, Type::VARCHAR, Type::BPCHAR, Type::NAME, Type::CHAR, Type::JSON];

/// A date or a time, and then a UTC offset. JDBC sends all dates and timestamps like this.
static WITH_OFFSET: LazyLock<Regex> = LazyLock::new(|| {
    let pattern =
        r"^([0-9]{4}-[0-9]{2}-[0-9]{2}|(?:[0-9-]{10}[ T])?[0-9]{2}:[0-9:.]+) ?[+-][0-9:]+$";
    Regex::new(pattern).expect("the pattern is valid")
});

#[derive(Debug, Clone, Copy)]
pub(crate) struct Parameter<'a> {
    /// `None` for NULL.
    pub bytes: Option<&'a [u8]>,
    pub is_binary: bool,
}

impl Parameter<'_> {
    /// Whether its meaning depends on its type in a way that a string literal's does not.
    pub(crate) fn needs_type(&self) -> bool {
        self.bytes.is_some_and(|bytes| {
            self.is_binary
                || bytes.starts_with(b"{")
                || bytes.starts_with(b"\\x")
                || str::from_utf8(bytes).is_ok_and(|text| WITH_OFFSET.is_match(text))
        })
    }
}

pub(crate) fn decode(value: Parameter<'_>, known: Option<&Type>, zone: Zone) -> Result<Param> {
    let Some(bytes) = value.bytes else { return Ok(known.map_or(Param::Null, null)) };
    let known = known.unwrap_or(&Type::TEXT);
    if value.is_binary && !STRING_TYPES.contains(known) {
        return from_binary(bytes, known).ok_or_else(|| {
            let message = format!("cannot read a binary value of type {}", sql_name(known, -1));
            ClientError::new(sqlstate::INVALID_BINARY, message)
        });
    }
    let text = str::from_utf8(bytes).map_err(|_| {
        ClientError::new(sqlstate::INVALID_ENCODING, "the value is not valid UTF-8")
    })?;
    from_text(text, known, zone).ok_or_else(|| {
        ClientError::new(
            sqlstate::INVALID_TEXT,
            format!("invalid value for type {}", sql_name(known, -1)),
        )
    })
}

/// A NULL that gives an expression the type that a value would give it.
pub(crate) fn null(known: &Type) -> Param {
    let null = engine_type(known).and_then(|data_type| ScalarValue::try_from(data_type).ok());
    null.map_or(Param::Null, Param::Value)
}

fn engine_type(known: &Type) -> Option<DataType> {
    Some(match *known {
        Type::BOOL => DataType::Boolean,
        Type::INT2 | Type::INT4 | Type::INT8 | Type::OID => DataType::Int64,
        Type::NUMERIC => DataType::Decimal128(18, 3),
        Type::FLOAT4 => DataType::Float32,
        Type::FLOAT8 => DataType::Float64,
        Type::BYTEA => DataType::Binary,
        Type::DATE => DataType::Date32,
        Type::TIME => DataType::Time64(TimeUnit::Microsecond),
        Type::TIMESTAMP => DataType::Timestamp(TimeUnit::Microsecond, None),
        Type::TIMESTAMPTZ => DataType::Timestamp(TimeUnit::Microsecond, Some("UTC".into())),
        Type::INTERVAL => DataType::Interval(IntervalUnit::MonthDayNano),
        // A string is converted to the type of its context, as a literal is.
        _ => DataType::new_list(engine_type(&element_of(known)?)?, true),
    })
}

pub(crate) fn from_text(text: &str, known: &Type, zone: Zone) -> Option<Param> {
    if let Some(element) = element_of(known) {
        let inner = if array_dimensions(text) > 1 { known } else { &element };
        let item = |item: Option<String>| {
            item.map_or(Some(Param::Null), |item| from_text(&item, inner, zone))
        };
        return postgres::split_array(text)?
            .into_iter()
            .map(item)
            .collect::<Option<_>>()
            .map(Param::List);
    }
    let trimmed = text.trim();
    // PostgreSQL ignores an offset that the type cannot hold.
    let local = || {
        WITH_OFFSET
            .captures(trimmed)
            .and_then(|found| found.get(1))
            .map_or(trimmed, |part| part.as_str())
    };
    Some(match *known {
        Type::BOOL => match trimmed.to_ascii_lowercase().as_str() {
            "t" | "true" | "y" | "yes" | "on" | "1" => Param::Boolean(true),
            "f" | "false" | "n" | "no" | "off" | "0" => Param::Boolean(false),
            _ => return None,
        },
        Type::INT2 | Type::INT4 | Type::INT8 | Type::OID => Param::Integer(trimmed.parse().ok()?),
        Type::NUMERIC => number(trimmed.to_string())?,
        Type::FLOAT4 => trimmed.parse::<f32>().ok()?.into(),
        Type::FLOAT8 => Param::Double(trimmed.parse().ok()?),
        Type::BYTEA => parse_bytea(text)?.into(),
        Type::DATE => match local().parse::<NaiveDate>() {
            Ok(date) => date.into(),
            // A comparison with a date must not drop the time of day.
            Err(_) => string_to_datetime(&Utc, local()).ok()?.naive_utc().into(),
        },
        Type::TIME => {
            ScalarValue::Time64Microsecond(Some(string_to_time_nanoseconds(local()).ok()? / 1000))
                .into()
        }
        Type::TIMESTAMP => string_to_datetime(&Utc, local()).ok()?.naive_utc().into(),
        // Arrow needs a time before an offset.
        Type::TIMESTAMPTZ if local().len() == "2024-01-31".len() && local() != trimmed => {
            let (date, offset) = trimmed.split_at(local().len());
            string_to_datetime(&zone, &format!("{date} 00:00:00{}", offset.trim())).ok()?.into()
        }
        Type::TIMESTAMPTZ => string_to_datetime(&zone, trimmed).ok()?.into(),
        Type::INTERVAL => interval(trimmed)?.into(),
        _ => text.into(),
    })
}

/// Arrow parses the units, but not a last part such as `-02:30:00.5`.
fn interval(text: &str) -> Option<ScalarValue> {
    let (days, clock) = text.rsplit_once(' ').unwrap_or(("", text));
    let sign = if clock.starts_with('-') { "-" } else { "" };
    let parts =
        clock.trim_start_matches(['+', '-']).split(':').zip(["hours", "minutes", "seconds"]);
    let parts: String = parts.map(|(count, unit)| format!(" {sign}{count} {unit}")).collect();
    let text = if clock.contains(':') { format!("{days}{parts}") } else { text.to_string() };
    Some(ScalarValue::IntervalMonthDayNano(Some(parse_interval_month_day_nano(&text).ok()?)))
}

fn number(text: String) -> Option<Param> {
    let double = text.parse::<f64>().ok()?;
    Some(if double.is_finite() { Param::Number(text) } else { Param::Double(double) })
}

/// The items of an array with one dimension, such as `{1,NULL,"a b"}`.
pub(crate) fn split_array(text: &str) -> Option<Vec<Option<String>>> {
    postgres::split_array(text).filter(|_| array_dimensions(text) == 1)
}

fn from_binary(bytes: &[u8], known: &Type) -> Option<Param> {
    if let Some(element) = element_of(known) {
        return array_from_binary(bytes, &element);
    }
    let int4 = |bytes: &[u8]| bytes.try_into().ok().map(i32::from_be_bytes);
    let int8 = |bytes: &[u8]| bytes.try_into().ok().map(i64::from_be_bytes);
    Some(match *known {
        Type::BOOL => Param::Boolean(<[u8; 1]>::try_from(bytes).ok()? != [0]),
        Type::INT2 => i16::from_be_bytes(bytes.try_into().ok()?).into(),
        Type::INT4 => int4(bytes)?.into(),
        Type::OID => int4(bytes)?.cast_unsigned().into(),
        Type::INT8 => int8(bytes)?.into(),
        Type::NUMERIC => number(numeric::read_binary(bytes)?)?,
        Type::FLOAT4 => f32::from_be_bytes(bytes.try_into().ok()?).into(),
        Type::FLOAT8 => f64::from_be_bytes(bytes.try_into().ok()?).into(),
        Type::BYTEA => bytes.into(),
        Type::DATE => NaiveDate::from_epoch_days(int4(bytes)?.checked_add(EPOCH_DAYS)?)?.into(),
        Type::TIME => ScalarValue::Time64Microsecond(Some(int8(bytes)?)).into(),
        Type::TIMESTAMP | Type::TIMESTAMPTZ => {
            let moment =
                chrono::DateTime::from_timestamp_micros(int8(bytes)?.checked_add(EPOCH_MICROS)?)?;
            if *known == Type::TIMESTAMP { moment.naive_utc().into() } else { moment.into() }
        }
        Type::INTERVAL => {
            let (micros, days) = (int8(bytes.get(..8)?)?, int4(bytes.get(8..12)?)?);
            ScalarValue::new_interval_mdn(int4(bytes.get(12..)?)?, days, micros.checked_mul(1000)?)
                .into()
        }
        Type::UUID => uuid::Uuid::from_slice(bytes).ok()?.to_string().into(),
        Type::JSONB => str::from_utf8(bytes.strip_prefix(&[1])?).ok()?.into(),
        _ if STRING_TYPES.contains(known) => str::from_utf8(bytes).ok()?.into(),
        _ => return None,
    })
}

fn array_from_binary(mut bytes: &[u8], element: &Type) -> Option<Param> {
    let mut next = || bytes.try_get_u32().ok();
    let (dimensions, _has_nulls, oid) = (next()?, next()?, next()?);
    if dimensions as usize > DIMENSIONS_MAX || oid != element.oid() {
        return None;
    }
    let lens = (0..dimensions).map(|_| Some(next().zip(next())?.0)).collect::<Option<Vec<_>>>()?;
    // Empty rows take no bytes, so nothing would bound their number.
    let array = match lens.is_empty() || lens.contains(&0) {
        true => Param::List(Vec::new()),
        false => read_elements(&mut bytes, &lens, element)?,
    };
    bytes.is_empty().then_some(array)
}

/// Reads an array whose dimensions have these lengths, or one element if there are none.
fn read_elements(bytes: &mut &[u8], lens: &[u32], element: &Type) -> Option<Param> {
    if let Some((len, inner)) = lens.split_first() {
        let items = (0..*len).map(|_| read_elements(bytes, inner, element));
        return items.collect::<Option<_>>().map(Param::List);
    }
    match usize::try_from(bytes.try_get_i32().ok()?) {
        Ok(len) => from_binary(bytes.split_off(..len)?, element),
        Err(_) => Some(Param::Null),
    }
}
