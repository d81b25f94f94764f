//! The Rust types that closures take and return, and their Arrow arrays.

use std::fmt::Display;
use std::sync::Arc;

use chrono::{DateTime, NaiveDate, NaiveDateTime, Utc};
use datafusion::arrow::array::{
    Array, ArrayRef, BinaryArray, BooleanArray, Date32Array, Float32Array, Float64Array, Int8Array,
    Int16Array, Int32Array, Int64Array, StringViewArray, TimestampMicrosecondArray, UInt8Array,
    UInt16Array, UInt32Array, UInt64Array,
};
use datafusion::arrow::datatypes::{DataType, Date32Type, TimeUnit};

const UTC: &str = "+00:00";

/// A type that a registered closure can take: `bool`, an integer, a float, `&str`, `String`,
/// `&[u8]`, `Vec<u8>`, chrono's `NaiveDate`, `NaiveDateTime` or `DateTime<Utc>`, or an `Option` of
/// one of them.
pub trait FunctionArgument: 'static {
    #[doc(hidden)]
    type Array: Array + 'static;
    /// The type itself, borrowed from an array if it is a reference.
    type Value<'a>;
    #[doc(hidden)]
    fn data_type() -> DataType;
    /// `None` for a NULL that the type cannot hold.
    #[doc(hidden)]
    fn read(array: &Self::Array, row: usize) -> Result<Option<Self::Value<'_>>, String>;
}

/// A type that a registered closure can return: an owned [`FunctionArgument`], `&'static str`, or
/// an `Option` or a `Result` of one of them.
pub trait FunctionResult: 'static {
    #[doc(hidden)]
    type Plain;
    #[doc(hidden)]
    fn data_type() -> DataType;
    #[doc(hidden)]
    fn into_plain(self) -> Result<Option<Self::Plain>, String>;
    #[doc(hidden)]
    fn to_array(values: Vec<Option<Self::Plain>>) -> ArrayRef;
}

/// The array of an argument, which the planner has cast to its type.
pub(super) fn downcast<A: FunctionArgument>(array: Option<&ArrayRef>) -> Result<&A::Array, String> {
    let array = array.and_then(|array| array.as_any().downcast_ref::<A::Array>());
    array.ok_or_else(|| format!("an argument is not of type {}", A::data_type()))
}

macro_rules! argument {
    ($type:ty, $value:ty, $array:ty, $data_type:expr, |$raw:ident| $convert:expr) => {
        impl FunctionArgument for $type {
            type Array = $array;
            type Value<'a> = $value;

            fn data_type() -> DataType {
                $data_type
            }

            fn read(array: &Self::Array, row: usize) -> Result<Option<Self::Value<'_>>, String> {
                if array.is_null(row) {
                    return Ok(None);
                }
                let $raw = array.value(row);
                Ok(Some($convert))
            }
        }
    };
}

macro_rules! result {
    ($type:ty, $data_type:expr, |$values:ident| $array:expr) => {
        impl FunctionResult for $type {
            type Plain = Self;

            fn data_type() -> DataType {
                $data_type
            }

            fn into_plain(self) -> Result<Option<Self>, String> {
                Ok(Some(self))
            }

            fn to_array($values: Vec<Option<Self>>) -> ArrayRef {
                Arc::new($array)
            }
        }
    };
}

macro_rules! primitives {
    ($($type:ty, $array:ty, $variant:ident;)*) => {$(
        argument!($type, $type, $array, DataType::$variant, |value| value);
        result!($type, DataType::$variant, |values| <$array>::from(values));
    )*};
}

primitives! {
    bool, BooleanArray, Boolean;
    i8, Int8Array, Int8;
    i16, Int16Array, Int16;
    i32, Int32Array, Int32;
    i64, Int64Array, Int64;
    u8, UInt8Array, UInt8;
    u16, UInt16Array, UInt16;
    u32, UInt32Array, UInt32;
    u64, UInt64Array, UInt64;
    f32, Float32Array, Float32;
    f64, Float64Array, Float64;
}

const OUT_OF_RANGE: &str = "a date or timestamp is out of range";

fn timestamp_type(zone: Option<&str>) -> DataType {
    DataType::Timestamp(TimeUnit::Microsecond, zone.map(Into::into))
}

fn timestamps(values: impl Iterator<Item = Option<DateTime<Utc>>>) -> TimestampMicrosecondArray {
    values.map(|value| value.map(|time| time.timestamp_micros())).collect()
}

argument!(&'static str, &'a str, StringViewArray, DataType::Utf8View, |text| text);
argument!(String, String, StringViewArray, DataType::Utf8View, |text| text.to_string());
argument!(&'static [u8], &'a [u8], BinaryArray, DataType::Binary, |bytes| bytes);
argument!(Vec<u8>, Vec<u8>, BinaryArray, DataType::Binary, |bytes| bytes.to_vec());
argument!(NaiveDate, NaiveDate, Date32Array, DataType::Date32, |days| {
    Date32Type::to_naive_date_opt(days).ok_or(OUT_OF_RANGE)?
});
argument!(
    NaiveDateTime,
    NaiveDateTime,
    TimestampMicrosecondArray,
    timestamp_type(None),
    |micros| DateTime::from_timestamp_micros(micros).ok_or(OUT_OF_RANGE)?.naive_utc()
);
argument!(
    DateTime<Utc>,
    DateTime<Utc>,
    TimestampMicrosecondArray,
    timestamp_type(Some(UTC)),
    |micros| DateTime::from_timestamp_micros(micros).ok_or(OUT_OF_RANGE)?
);

result!(&'static str, DataType::Utf8View, |values| values.into_iter().collect::<StringViewArray>());
result!(String, DataType::Utf8View, |values| values.into_iter().collect::<StringViewArray>());
result!(Vec<u8>, DataType::Binary, |values| values.into_iter().collect::<BinaryArray>());
result!(NaiveDate, DataType::Date32, |values| {
    values.into_iter().map(|date| date.map(Date32Type::from_naive_date)).collect::<Date32Array>()
});
result!(NaiveDateTime, timestamp_type(None), |values| {
    timestamps(values.into_iter().map(|time| time.map(|time| time.and_utc())))
});
result!(DateTime<Utc>, timestamp_type(Some(UTC)), |values| {
    timestamps(values.into_iter()).with_timezone(UTC)
});

impl<T: FunctionArgument> FunctionArgument for Option<T> {
    type Array = T::Array;
    type Value<'a> = Option<T::Value<'a>>;

    fn data_type() -> DataType {
        T::data_type()
    }

    fn read(array: &Self::Array, row: usize) -> Result<Option<Self::Value<'_>>, String> {
        T::read(array, row).map(Some)
    }
}

impl<T: FunctionResult> FunctionResult for Option<T> {
    type Plain = T::Plain;

    fn data_type() -> DataType {
        T::data_type()
    }

    fn into_plain(self) -> Result<Option<T::Plain>, String> {
        self.map_or(Ok(None), T::into_plain)
    }

    fn to_array(values: Vec<Option<T::Plain>>) -> ArrayRef {
        T::to_array(values)
    }
}

impl<T: FunctionResult, E: Display + 'static> FunctionResult for Result<T, E> {
    type Plain = T::Plain;

    fn data_type() -> DataType {
        T::data_type()
    }

    fn into_plain(self) -> Result<Option<T::Plain>, String> {
        self.map_err(|error| error.to_string())?.into_plain()
    }

    fn to_array(values: Vec<Option<T::Plain>>) -> ArrayRef {
        T::to_array(values)
    }
}
