//! Conversions of Rust values to parameters.
//!
//! They cannot fail. A value that SQL cannot hold is reported when it is bound.

use std::borrow::Cow;
use std::path::{Path, PathBuf};

use chrono::{DateTime, NaiveDate, NaiveDateTime, NaiveTime, TimeDelta, TimeZone, Timelike};
use datafusion::arrow::datatypes::Date32Type;
use datafusion::common::ScalarValue;

use super::Param;
use crate::types::type_names::UTC;

macro_rules! from {
    ($($source:ty => $variant:expr),*) => {$(
        impl From<$source> for Param {
            fn from(value: $source) -> Self {
                $variant(value)
            }
        }
    )*};
}

// `u8` is missing so that `Vec<u8>` is a BLOB and not a list.
from!(
    bool => Param::Boolean,
    i64 => Param::Integer,
    i8 => |value| Param::Integer(i64::from(value)),
    i16 => |value| Param::Integer(i64::from(value)),
    i32 => |value| Param::Integer(i64::from(value)),
    u16 => |value| Param::Integer(i64::from(value)),
    u32 => |value| Param::Integer(i64::from(value)),
    u64 => |value| Param::Value(ScalarValue::UInt64(Some(value))),
    usize => |value| i64::try_from(value).map_or_else(|_| (value as u64).into(), Param::Integer),
    f32 => |value| Param::Value(ScalarValue::Float32(Some(value))),
    f64 => Param::Double,
    String => Param::Text,
    &str => |value: &str| Param::Text(value.to_string()),
    Cow<'_, str> => |value: Cow<'_, str>| Param::Text(value.into_owned()),
    &Path => path,
    PathBuf => |value: PathBuf| path(&value),
    serde_json::Value => json,
    ScalarValue => Param::Value,
    Vec<u8> => |value| Param::Value(ScalarValue::Binary(Some(value))),
    &[u8] => |value: &[u8]| Param::from(value.to_vec()),
    bytes::Bytes => |value: bytes::Bytes| Param::from(value.to_vec()),
    NaiveDate => |date| Param::Value(ScalarValue::Date32(Some(Date32Type::from_naive_date(date)))),
    NaiveTime => time,
    NaiveDateTime => |value| timestamp(value, None),
    TimeDelta => interval
);

impl<Zone: TimeZone> From<DateTime<Zone>> for Param {
    fn from(value: DateTime<Zone>) -> Self {
        timestamp(value.naive_utc(), Some(UTC))
    }
}

impl<T: Into<Param>> From<Option<T>> for Param {
    fn from(value: Option<T>) -> Self {
        value.map_or(Param::Null, Into::into)
    }
}

impl<T: Into<Param>> From<Vec<T>> for Param {
    fn from(items: Vec<T>) -> Self {
        Param::List(items.into_iter().map(Into::into).collect())
    }
}

impl<T: Into<Param> + Clone> From<&T> for Param {
    fn from(value: &T) -> Self {
        value.clone().into()
    }
}

impl<T: Into<Param> + Clone> From<&[T]> for Param {
    fn from(items: &[T]) -> Self {
        items.to_vec().into()
    }
}

impl<T: Into<Param>, const LEN: usize> From<[T; LEN]> for Param {
    fn from(items: [T; LEN]) -> Self {
        Vec::from(items).into()
    }
}

impl<const LEN: usize> From<[u8; LEN]> for Param {
    fn from(bytes: [u8; LEN]) -> Self {
        Vec::from(bytes).into()
    }
}

/// A path that is not UTF-8 is a BLOB, because a lossy string could name another file.
fn path(value: &Path) -> Param {
    value.to_str().map_or_else(|| value.as_os_str().as_encoded_bytes().into(), Param::from)
}

fn json(value: serde_json::Value) -> Param {
    Param::Input { text: value.to_string(), type_name: Some("JSON".to_string()) }
}

fn time(value: NaiveTime) -> Param {
    let seconds = i64::from(value.num_seconds_from_midnight());
    let nanos = seconds * 1_000_000_000 + i64::from(value.nanosecond());
    Param::Value(match nanos % 1000 {
        0 => ScalarValue::Time64Microsecond(Some(nanos / 1000)),
        _ => ScalarValue::Time64Nanosecond(Some(nanos)),
    })
}

/// A timestamp in microseconds, unless that would lose digits.
fn timestamp(value: NaiveDateTime, zone: Option<&str>) -> Param {
    let (value, zone) = (value.and_utc(), zone.map(Into::into));
    Param::Value(match value.timestamp_nanos_opt() {
        Some(nanos) if nanos % 1000 != 0 => ScalarValue::TimestampNanosecond(Some(nanos), zone),
        _ => ScalarValue::TimestampMicrosecond(Some(value.timestamp_micros()), zone),
    })
}

/// An interval without days if it fits, because the length of a day depends on the time zone.
fn interval(value: TimeDelta) -> Param {
    let rest = (value - TimeDelta::days(value.num_days())).num_nanoseconds();
    Param::Value(match (value.num_nanoseconds(), i32::try_from(value.num_days()), rest) {
        (Some(nanos), ..) => ScalarValue::new_interval_mdn(0, 0, nanos),
        (None, Ok(days), Some(nanos)) => ScalarValue::new_interval_mdn(0, days, nanos),
        _ => ScalarValue::DurationMillisecond(Some(value.num_milliseconds())),
    })
}
