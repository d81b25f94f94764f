//! Lossless conversions from SQL values to Rust types.

use std::fmt::Display;
use std::str::FromStr;

use chrono::{DateTime, NaiveDate, NaiveDateTime, NaiveTime, TimeDelta, Utc};
use datafusion::arrow::datatypes::{
    ArrowPrimitiveType, DataType, Date32Type, Date64Type, DurationMicrosecondType,
    DurationMillisecondType, DurationNanosecondType, DurationSecondType, IntervalMonthDayNanoType,
    IntervalUnit, Time32MillisecondType, Time32SecondType, Time64MicrosecondType,
    Time64NanosecondType, TimeUnit, TimestampMicrosecondType, TimestampMillisecondType,
    TimestampNanosecondType, TimestampSecondType,
};
use datafusion::arrow::temporal_conversions::{as_datetime, as_time};
use datafusion::common::ScalarValue;
use swath_common::error::{Error, ErrorCode, Result};

use super::ValueRef;

/// A Rust type that SQL values can be read as. A conversion keeps the value or fails.
///
/// | Rust type | Reads |
/// |---|---|
/// | `i8` to `i128`, `u8` to `u128`, `isize`, `usize` | Numbers in range that have no fraction |
/// | `f32`, `f64` | Numbers that convert back to the same value |
/// | `bool` | BOOLEAN |
/// | `&str` | VARCHAR |
/// | `String` | VARCHAR, and any other value as swath prints it |
/// | `&[u8]`, `Vec<u8>` | BLOB |
/// | `NaiveDate` | DATE, and TIMESTAMP at midnight |
/// | `NaiveDateTime` | TIMESTAMP and DATE |
/// | `DateTime<Utc>` | TIMESTAMPTZ |
/// | `NaiveTime` | TIME |
/// | `TimeDelta` | INTERVAL without months; a day counts as 24 hours |
/// | `Vec<T>` | Lists |
/// | `Option<T>` | NULL, and what `T` reads |
/// | `ScalarValue` | Any value, including NULL |
///
/// An integer must also fit `i128`. `f64` reads every DECIMAL of up to 15 digits. To allow
/// rounding, cast in the query. Implement this trait to read your own types.
pub trait FromSql<'a>: Sized {
    /// Converts a value. An implementation for another type starts from [`ValueRef::get`].
    ///
    /// # Errors
    /// When the type cannot hold the value.
    fn from_sql(value: ValueRef<'a>) -> Result<Self>;

    /// Lets `Vec<u8>` read a BLOB although `Vec<T>` reads lists.
    #[doc(hidden)]
    fn vec_from_blob(_blob: &[u8]) -> Option<Vec<Self>> {
        None
    }
}

/// A value that is not NULL, and the name of the Rust type that it is read as.
#[derive(Clone, Copy)]
struct Conversion<'a> {
    value: ValueRef<'a>,
    target: &'static str,
}

impl<'a> Conversion<'a> {
    fn new(value: ValueRef<'a>, target: &'static str) -> Result<Self> {
        if value.is_null() {
            return Err(value
                .error(ErrorCode::DataException, &format!(" as {target}: found NULL"))
                .hint(format!("use Option<{target}>")));
        }
        Ok(Conversion { value, target })
    }

    fn wrong_type(self) -> Error {
        self.value
            .error(ErrorCode::DatatypeMismatch, &format!(" as {}", self.target))
            .hint("cast the column in the query, or read it as String")
    }

    fn lossy(self, problem: &str) -> Error {
        let Conversion { value, target } = self;
        let code = match value.data_type().is_numeric() {
            true => ErrorCode::NumericOutOfRange,
            false => ErrorCode::DatetimeOverflow,
        };
        value.error(code, &format!(" as {target}: {value:?} {problem}"))
    }

    fn out_of_range(self) -> Error {
        self.lossy("is out of range")
    }

    fn to_integer<T: TryFrom<i128>>(self) -> Result<T> {
        let has_fraction =
            || self.lossy("is not an integer").hint("read it as f64, or round it in the query");
        let integer = if let Some(integer) = self.value.as_integer() {
            Some(integer)
        } else if let Some(float) = self.value.as_float() {
            if float.fract() != 0.0 {
                return Err(has_fraction());
            }
            (float.abs() < i128::MAX as f64).then_some(float as i128)
        } else if self.value.data_type().is_numeric() {
            let text = self.value.to_text()?;
            let digits = trim_fraction(&text);
            if digits.contains('.') {
                return Err(has_fraction());
            }
            digits.parse::<i128>().ok()
        } else {
            return Err(self.wrong_type());
        };
        integer.and_then(|integer| T::try_from(integer).ok()).ok_or_else(|| self.out_of_range())
    }

    /// `narrow` rounds an `f64` to `T`, which is the SQL type `sql_type`.
    fn to_float<T>(self, narrow: fn(f64) -> T, sql_type: &str) -> Result<T>
    where
        T: Copy + Display + FromStr + Into<f64>,
    {
        let widen = |float: T| -> f64 { float.into() };
        let exact = if let Some(wide) = self.value.as_float() {
            Some(narrow(wide)).filter(|float| wide.is_nan() || widen(*float) == wide)
        } else if let Some(integer) = self.value.as_integer() {
            Some(narrow(integer as f64)).filter(|float| widen(*float) as i128 == integer)
        } else if self.value.data_type().is_numeric() {
            // No float equals 0.1, but the nearest one prints as 0.1, so no digit is lost.
            let text = self.value.to_text()?;
            let digits = trim_fraction(&text);
            let scale = digits.split_once('.').map_or(0, |(_, fraction)| fraction.len());
            let nearest = digits.parse::<T>().ok();
            nearest
                .filter(|float| float.to_string() == digits || format!("{float:.scale$}") == digits)
        } else {
            return Err(self.wrong_type());
        };
        exact.ok_or_else(|| {
            self.lossy("would be rounded")
                .hint(format!("to accept that, cast the column to {sql_type} in the query"))
        })
    }

    /// A DATE or TIMESTAMP, or with `has_zone` a TIMESTAMPTZ in UTC.
    fn to_datetime(self, has_zone: bool) -> Result<NaiveDateTime> {
        fn read<T: ArrowPrimitiveType<Native: Into<i64>>>(
            value: ValueRef<'_>,
        ) -> Option<NaiveDateTime> {
            as_datetime::<T>(value.native::<T>().into())
        }
        let value = self.value;
        let datetime = match value.data_type() {
            DataType::Date32 if !has_zone => read::<Date32Type>(value),
            DataType::Date64 if !has_zone => read::<Date64Type>(value),
            DataType::Timestamp(_, zone) if zone.is_some() != has_zone => {
                let fitting = if has_zone { "NaiveDateTime" } else { "DateTime<Utc>" };
                return Err(self.wrong_type().without_hints().hint(format!("use {fitting}")));
            }
            DataType::Timestamp(TimeUnit::Second, _) => read::<TimestampSecondType>(value),
            DataType::Timestamp(TimeUnit::Millisecond, _) => {
                read::<TimestampMillisecondType>(value)
            }
            DataType::Timestamp(TimeUnit::Microsecond, _) => {
                read::<TimestampMicrosecondType>(value)
            }
            DataType::Timestamp(TimeUnit::Nanosecond, _) => read::<TimestampNanosecondType>(value),
            _ => return Err(self.wrong_type()),
        };
        datetime.ok_or_else(|| self.out_of_range())
    }
}

/// A decimal number without the zeros at the end of its fraction.
fn trim_fraction(number: &str) -> &str {
    match number.contains('.') {
        true => number.trim_end_matches('0').trim_end_matches('.'),
        false => number,
    }
}

macro_rules! integers_from_sql {
    ($($integer:ty),*) => {$(
        impl<'a> FromSql<'a> for $integer {
            fn from_sql(value: ValueRef<'a>) -> Result<Self> {
                Conversion::new(value, stringify!($integer))?.to_integer()
            }
        }
    )*};
}

integers_from_sql!(i8, i16, i32, i64, i128, isize, u16, u32, u64, u128, usize);

impl<'a> FromSql<'a> for u8 {
    fn from_sql(value: ValueRef<'a>) -> Result<Self> {
        Conversion::new(value, "u8")?.to_integer()
    }

    fn vec_from_blob(blob: &[u8]) -> Option<Vec<Self>> {
        Some(blob.to_vec())
    }
}

impl<'a> FromSql<'a> for f32 {
    fn from_sql(value: ValueRef<'a>) -> Result<Self> {
        Conversion::new(value, "f32")?.to_float(|wide| wide as f32, "REAL")
    }
}

impl<'a> FromSql<'a> for f64 {
    fn from_sql(value: ValueRef<'a>) -> Result<Self> {
        Conversion::new(value, "f64")?.to_float(|wide| wide, "DOUBLE")
    }
}

impl<'a> FromSql<'a> for bool {
    fn from_sql(value: ValueRef<'a>) -> Result<Self> {
        let conversion = Conversion::new(value, "bool")?;
        value.as_bool().ok_or_else(|| conversion.wrong_type())
    }
}

impl<'a> FromSql<'a> for &'a str {
    fn from_sql(value: ValueRef<'a>) -> Result<Self> {
        let conversion = Conversion::new(value, "&str")?;
        value.as_str().ok_or_else(|| conversion.wrong_type())
    }
}

impl<'a> FromSql<'a> for String {
    fn from_sql(value: ValueRef<'a>) -> Result<Self> {
        Conversion::new(value, "String")?;
        value.as_str().map_or_else(|| value.to_text(), |string| Ok(string.to_string()))
    }
}

impl<'a> FromSql<'a> for &'a [u8] {
    fn from_sql(value: ValueRef<'a>) -> Result<Self> {
        let conversion = Conversion::new(value, "&[u8]")?;
        value.as_bytes().ok_or_else(|| conversion.wrong_type())
    }
}

impl<'a> FromSql<'a> for NaiveDate {
    fn from_sql(value: ValueRef<'a>) -> Result<Self> {
        let conversion = Conversion::new(value, "NaiveDate")?;
        let datetime = conversion.to_datetime(false)?;
        if datetime.time() != NaiveTime::MIN {
            return Err(conversion.lossy("has a time of day").hint("use NaiveDateTime"));
        }
        Ok(datetime.date())
    }
}

impl<'a> FromSql<'a> for NaiveDateTime {
    fn from_sql(value: ValueRef<'a>) -> Result<Self> {
        Conversion::new(value, "NaiveDateTime")?.to_datetime(false)
    }
}

impl<'a> FromSql<'a> for DateTime<Utc> {
    fn from_sql(value: ValueRef<'a>) -> Result<Self> {
        Ok(Conversion::new(value, "DateTime<Utc>")?.to_datetime(true)?.and_utc())
    }
}

impl<'a> FromSql<'a> for NaiveTime {
    fn from_sql(value: ValueRef<'a>) -> Result<Self> {
        fn read<T: ArrowPrimitiveType<Native: Into<i64>>>(
            value: ValueRef<'_>,
        ) -> Option<NaiveTime> {
            as_time::<T>(value.native::<T>().into())
        }
        let conversion = Conversion::new(value, "NaiveTime")?;
        let time = match value.data_type() {
            DataType::Time32(TimeUnit::Second) => read::<Time32SecondType>(value),
            DataType::Time32(TimeUnit::Millisecond) => read::<Time32MillisecondType>(value),
            DataType::Time64(TimeUnit::Microsecond) => read::<Time64MicrosecondType>(value),
            DataType::Time64(TimeUnit::Nanosecond) => read::<Time64NanosecondType>(value),
            _ => return Err(conversion.wrong_type()),
        };
        time.ok_or_else(|| conversion.out_of_range())
    }
}

impl<'a> FromSql<'a> for TimeDelta {
    fn from_sql(value: ValueRef<'a>) -> Result<Self> {
        let conversion = Conversion::new(value, "TimeDelta")?;
        let delta = match value.data_type() {
            DataType::Duration(TimeUnit::Second) => {
                TimeDelta::try_seconds(value.native::<DurationSecondType>())
            }
            DataType::Duration(TimeUnit::Millisecond) => {
                TimeDelta::try_milliseconds(value.native::<DurationMillisecondType>())
            }
            DataType::Duration(TimeUnit::Microsecond) => {
                Some(TimeDelta::microseconds(value.native::<DurationMicrosecondType>()))
            }
            DataType::Duration(TimeUnit::Nanosecond) => {
                Some(TimeDelta::nanoseconds(value.native::<DurationNanosecondType>()))
            }
            DataType::Interval(IntervalUnit::MonthDayNano) => {
                let interval = value.native::<IntervalMonthDayNanoType>();
                if interval.months != 0 {
                    return Err(conversion.lossy("has no fixed length").hint("use ScalarValue"));
                }
                let time = TimeDelta::nanoseconds(interval.nanoseconds);
                TimeDelta::try_days(interval.days.into()).and_then(|days| days.checked_add(&time))
            }
            _ => return Err(conversion.wrong_type()),
        };
        delta.ok_or_else(|| conversion.out_of_range())
    }
}

impl<'a, T: FromSql<'a>> FromSql<'a> for Option<T> {
    fn from_sql(value: ValueRef<'a>) -> Result<Self> {
        if value.is_null() { Ok(None) } else { T::from_sql(value).map(Some) }
    }
}

impl<'a, T: FromSql<'a>> FromSql<'a> for Vec<T> {
    fn from_sql(value: ValueRef<'a>) -> Result<Self> {
        let conversion = Conversion::new(value, "Vec<_>")?;
        match value.as_list() {
            Some(elements) => elements.map(T::from_sql).collect(),
            None => {
                value.as_bytes().and_then(T::vec_from_blob).ok_or_else(|| conversion.wrong_type())
            }
        }
    }
}

impl<'a> FromSql<'a> for ScalarValue {
    fn from_sql(value: ValueRef<'a>) -> Result<Self> {
        value.to_scalar()
    }
}
