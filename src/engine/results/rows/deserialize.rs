//! Serde deserializers for rows and their values.
//!
//! They convert with `FromSql`. The deserializer of `serde_arrow` would not do: it rounds DOUBLE to
//! `f32` silently, and reads DECIMAL, the type of most sums, only as a string.

use std::fmt;

use datafusion::arrow::datatypes::{DataType, Fields};
use serde::de::value::{BorrowedStrDeserializer, MapDeserializer, SeqDeserializer};
use serde::de::{self, Deserialize, Deserializer, IntoDeserializer, Unexpected, Visitor};
use swath_common::error::{Error, ErrorCode, Result};

use super::{Row, ValueRef, available_columns, equals_ignoring_case};

impl<'a> Row<'a> {
    /// Converts the row with serde: to a struct or map by column name, to a tuple by position, or
    /// to a plain value if it has one column.
    ///
    /// Values convert as [`FromSql`](super::FromSql) describes. Lists, structs and maps can nest,
    /// and strings can be enum variants. Dates and times are passed as ISO 8601 strings. A JSON
    /// value is parsed, unless it is read as a string.
    ///
    /// By default, a struct ignores extra columns, and an `Option` field without a column is
    /// `None`. The types of chrono need its `serde` feature. `TimeDelta` and `ScalarValue` can be
    /// read only with [`Row::get`].
    ///
    /// # Errors
    /// When a required field has no column, or cannot hold its value.
    pub fn deserialize<T: Deserialize<'a>>(&self) -> Result<T> {
        T::deserialize(RowDeserializer(*self)).map_err(|failure| match failure {
            Failure::Column(error) => error,
            Failure::Serde(message) => {
                let target = std::any::type_name::<T>();
                Error::data(format!("cannot read a row as {target}: {message}"))
                    .with_code(ErrorCode::DatatypeMismatch)
                    .hint(available_columns(self.schema()))
            }
        })
    }
}

#[derive(Debug)]
enum Failure {
    /// An error that names its column.
    Column(Error),
    /// A message from a `Deserialize` implementation.
    Serde(String),
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Failure::Column(error) => write!(f, "{error}"),
            Failure::Serde(message) => f.write_str(message),
        }
    }
}

impl std::error::Error for Failure {}

impl de::Error for Failure {
    fn custom<T: fmt::Display>(message: T) -> Self {
        Failure::Serde(message.to_string())
    }
}

impl From<serde_json::Error> for Failure {
    fn from(error: serde_json::Error) -> Self {
        Failure::Serde(error.to_string())
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Failure::Column(error)
    }
}

fn visit_sequence<'a, V: Visitor<'a>>(
    values: impl Iterator<Item = ValueRef<'a>>,
    visitor: V,
) -> Result<V::Value, Failure> {
    SeqDeserializer::<_, Failure>::new(values.map(ValueDeserializer)).deserialize_any(visitor)
}

/// Visits named values. A name that differs only in case from one of `wanted` is passed as that
/// one, because serde would otherwise skip it and leave an optional field empty.
fn visit_fields<'a, V: Visitor<'a>>(
    fields: &'a Fields,
    values: impl Iterator<Item = ValueRef<'a>>,
    wanted: &'static [&'static str],
    visitor: V,
) -> Result<V::Value, Failure> {
    let keys = fields.iter().map(|field| {
        let mut name: &'a str = field.name();
        if !wanted.contains(&name)
            && let Some(similar) = wanted.iter().find(|wanted| equals_ignoring_case(wanted, name))
            && fields.find(similar).is_none()
        {
            name = similar;
        }
        BorrowedStrDeserializer::<Failure>::new(name)
    });
    let entries = keys.zip(values.map(ValueDeserializer));
    MapDeserializer::<_, Failure>::new(entries).deserialize_any(visitor)
}

struct RowDeserializer<'a>(Row<'a>);

impl<'a> RowDeserializer<'a> {
    fn only_value(&self) -> Result<ValueDeserializer<'a>, Failure> {
        match self.0.values().len() {
            1 => Ok(ValueDeserializer(self.0.value(0))),
            count => Err(Failure::Serde(format!("expected 1 column, got {count}"))),
        }
    }
}

macro_rules! forward_to_only_value {
    ($($method:ident)*) => {$(
        fn $method<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Failure> {
            self.only_value()?.$method(visitor)
        }
    )*};
}

impl<'a> Deserializer<'a> for RowDeserializer<'a> {
    type Error = Failure;

    fn deserialize_any<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Failure> {
        self.deserialize_struct("", &[], visitor)
    }

    fn deserialize_struct<V: Visitor<'a>>(
        self,
        _: &'static str,
        wanted: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Failure> {
        visit_fields(self.0.schema().fields(), self.0.values(), wanted, visitor)
    }

    /// A row with nothing but a list, a BLOB or a JSON array is that sequence; any other is one of
    /// its columns.
    fn deserialize_seq<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Failure> {
        match self.only_value() {
            Ok(only)
                if only.0.as_list().is_some()
                    || only.0.as_bytes().is_some()
                    || only.0.as_json().is_some_and(|text| text.starts_with('[')) =>
            {
                only.deserialize_seq(visitor)
            }
            _ => visit_sequence(self.0.values(), visitor),
        }
    }

    fn deserialize_tuple<V: Visitor<'a>>(self, _: usize, visitor: V) -> Result<V::Value, Failure> {
        visit_sequence(self.0.values(), visitor)
    }

    fn deserialize_tuple_struct<V: Visitor<'a>>(
        self,
        _: &'static str,
        len: usize,
        visitor: V,
    ) -> Result<V::Value, Failure> {
        self.deserialize_tuple(len, visitor)
    }

    fn deserialize_newtype_struct<V: Visitor<'a>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Failure> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'a>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Failure> {
        self.only_value()?.deserialize_enum(name, variants, visitor)
    }

    forward_to_only_value! {
        deserialize_bool deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64
        deserialize_i128 deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64
        deserialize_u128 deserialize_f32 deserialize_f64 deserialize_char deserialize_str
        deserialize_string deserialize_bytes deserialize_byte_buf deserialize_option
    }

    serde::forward_to_deserialize_any! {
        <V: Visitor<'a>>
        unit unit_struct map identifier ignored_any
    }
}

#[derive(Clone, Copy)]
struct ValueDeserializer<'a>(ValueRef<'a>);

type JsonReader<'a> = serde_json::Deserializer<serde_json::de::StrRead<'a>>;

impl<'a> ValueDeserializer<'a> {
    fn parse_json<T>(
        self,
        text: &'a str,
        parse: impl FnOnce(&mut JsonReader<'a>) -> serde_json::Result<T>,
    ) -> Result<T, Failure> {
        let mut reader = JsonReader::from_str(text);
        let parsed = parse(&mut reader).and_then(|value| reader.end().map(|()| value));
        self.name_column(parsed.map_err(Failure::from))
    }

    /// Reads a list, a map or a struct. A string can hold one only as JSON, so it is parsed also in
    /// a batch of a stream, which has no logical types.
    fn deserialize_nested<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Failure> {
        match self.0.as_str() {
            _ if self.0.is_null() => self.name_column(Err(unexpected_null(&visitor))),
            Some(text) => self.parse_json(text, |json| json.deserialize_any(visitor)),
            None => self.deserialize_any(visitor),
        }
    }

    /// Adds the column to an error that lacks it.
    fn name_column<T>(self, result: Result<T, Failure>) -> Result<T, Failure> {
        result.map_err(|failure| match failure {
            Failure::Serde(message) => {
                Failure::Column(self.0.error(ErrorCode::DatatypeMismatch, &format!(": {message}")))
            }
            named => named,
        })
    }
}

impl<'a> IntoDeserializer<'a, Failure> for ValueDeserializer<'a> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

macro_rules! convert_with_from_sql {
    ($($method:ident $visit:ident,)*) => {$(
        fn $method<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Failure> {
            match self.0.as_json() {
                Some(text) => self.parse_json(text, |json| json.$method(visitor)),
                None => self.name_column(visitor.$visit(self.0.get()?)),
            }
        }
    )*};
}

impl<'a> Deserializer<'a> for ValueDeserializer<'a> {
    type Error = Failure;

    fn deserialize_any<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Failure> {
        let value = self.0;
        self.name_column(if value.is_null() {
            visitor.visit_unit()
        } else if let Some(text) = value.as_json() {
            self.parse_json(text, |json| json.deserialize_any(visitor))
        } else if let Some(boolean) = value.as_bool() {
            visitor.visit_bool(boolean)
        } else if value.data_type().is_signed_integer() {
            visitor.visit_i64(value.get()?)
        } else if value.data_type().is_unsigned_integer() {
            visitor.visit_u64(value.get()?)
        } else if let Some(float) = value.as_float() {
            visitor.visit_f64(float)
        } else if let Some(bytes) = value.as_bytes() {
            visit_blob(bytes, visitor)
        } else if let Some(elements) = value.as_list() {
            visit_sequence(elements, visitor)
        } else if let Some((fields, values)) = value.as_struct() {
            visit_fields(fields, values, &[], visitor)
        } else if let Some(entries) = value.as_map() {
            let entries = entries.map(|(key, value)| (Self(key), Self(value)));
            MapDeserializer::<_, Failure>::new(entries).deserialize_any(visitor)
        } else {
            self.deserialize_str(visitor)
        })
    }

    fn deserialize_str<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Failure> {
        self.name_column(match self.0.data_type() {
            DataType::Timestamp(..) => {
                visitor.visit_string(self.0.get::<String>()?.replacen(' ', "T", 1))
            }
            other if other.is_string() => visitor.visit_borrowed_str(self.0.get()?),
            _ => visitor.visit_string(self.0.get()?),
        })
    }

    fn deserialize_string<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Failure> {
        self.deserialize_str(visitor)
    }

    fn deserialize_option<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Failure> {
        if self.0.is_null() { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_newtype_struct<V: Visitor<'a>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Failure> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Failure> {
        self.deserialize_nested(visitor)
    }

    fn deserialize_map<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Failure> {
        if self.0.is_null() {
            self.deserialize_any(visitor)
        } else {
            self.deserialize_nested(visitor)
        }
    }

    fn deserialize_struct<V: Visitor<'a>>(
        self,
        _: &'static str,
        wanted: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Failure> {
        self.name_column(match self.0.as_struct() {
            Some((fields, values)) if !self.0.is_null() => {
                visit_fields(fields, values, wanted, visitor)
            }
            _ => self.deserialize_nested(visitor),
        })
    }

    fn deserialize_enum<V: Visitor<'a>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Failure> {
        if let Some(text) = self.0.as_json() {
            return self.parse_json(text, |json| json.deserialize_enum(name, variants, visitor));
        }
        let variant = BorrowedStrDeserializer::<Failure>::new(self.0.get()?);
        self.name_column(visitor.visit_enum(variant))
    }

    fn deserialize_ignored_any<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Failure> {
        visitor.visit_unit()
    }

    convert_with_from_sql! {
        deserialize_bool visit_bool,
        deserialize_i8 visit_i8,
        deserialize_i16 visit_i16,
        deserialize_i32 visit_i32,
        deserialize_i64 visit_i64,
        deserialize_i128 visit_i128,
        deserialize_u8 visit_u8,
        deserialize_u16 visit_u16,
        deserialize_u32 visit_u32,
        deserialize_u64 visit_u64,
        deserialize_u128 visit_u128,
        deserialize_f32 visit_f32,
        deserialize_f64 visit_f64,
        deserialize_bytes visit_borrowed_bytes,
        deserialize_byte_buf visit_borrowed_bytes,
    }

    serde::forward_to_deserialize_any! {
        <V: Visitor<'a>>
        char unit unit_struct tuple tuple_struct identifier
    }
}

/// Passes a BLOB as a sequence, which `Vec<u8>`, arrays and JSON values accept.
fn visit_blob<'a, V: Visitor<'a>>(bytes: &[u8], visitor: V) -> Result<V::Value, Failure> {
    SeqDeserializer::<_, Failure>::new(bytes.iter().copied()).deserialize_any(visitor)
}

fn unexpected_null(expected: &dyn de::Expected) -> Failure {
    de::Error::invalid_type(Unexpected::Other("NULL"), expected)
}
