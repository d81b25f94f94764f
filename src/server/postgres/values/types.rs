//! The PostgreSQL type of each Arrow type, and the description of result columns.
//!
//! In a query of the system catalog, UINTEGER is `oid`.

use std::fmt;

use arrow::datatypes::{DataType, Field};
use pgwire::api::Type;
use pgwire::messages::data::{FieldDescription, RowDescription};

use crate::error::{ClientError, Result, sqlstate};

/// As in [`swath_engine::Description::logical_types`].
pub(crate) const JSON: &str = "\"Json\"";
pub(crate) const VARIANT: &str = "\"Variant\"";
pub(crate) const UUID: &str = "\"Uuid\"";

/// The element types, their array types, their names in SQL and their sizes.
const TYPES: [(Type, Type, &str, i16); 21] = [
    (Type::BOOL, Type::BOOL_ARRAY, "boolean", 1),
    (Type::INT2, Type::INT2_ARRAY, "smallint", 2),
    (Type::INT4, Type::INT4_ARRAY, "integer", 4),
    (Type::INT8, Type::INT8_ARRAY, "bigint", 8),
    (Type::NUMERIC, Type::NUMERIC_ARRAY, "numeric", -1),
    (Type::FLOAT4, Type::FLOAT4_ARRAY, "real", 4),
    (Type::FLOAT8, Type::FLOAT8_ARRAY, "double precision", 8),
    (Type::TEXT, Type::TEXT_ARRAY, "text", -1),
    (Type::VARCHAR, Type::VARCHAR_ARRAY, "character varying", -1),
    (Type::BPCHAR, Type::BPCHAR_ARRAY, "character", -1),
    (Type::NAME, Type::NAME_ARRAY, "name", 64),
    (Type::CHAR, Type::CHAR_ARRAY, "\"char\"", 1),
    (Type::OID, Type::OID_ARRAY, "oid", 4),
    (Type::BYTEA, Type::BYTEA_ARRAY, "bytea", -1),
    (Type::DATE, Type::DATE_ARRAY, "date", 4),
    (Type::TIME, Type::TIME_ARRAY, "time without time zone", 8),
    (Type::TIMESTAMP, Type::TIMESTAMP_ARRAY, "timestamp without time zone", 8),
    (Type::TIMESTAMPTZ, Type::TIMESTAMPTZ_ARRAY, "timestamp with time zone", 8),
    (Type::INTERVAL, Type::INTERVAL_ARRAY, "interval", 16),
    (Type::JSON, Type::JSON_ARRAY, "json", -1),
    (Type::UUID, Type::UUID_ARRAY, "uuid", 16),
];

/// The type in which values are sent. The tables of `pg_catalog` hold `oid` as UINTEGER and
/// `"char"` as BLOB.
pub(crate) fn wire_type(data_type: &DataType, is_catalog: bool) -> Type {
    use DataType::*;
    match data_type {
        UInt32 if is_catalog => Type::OID,
        Binary | BinaryView if is_catalog => Type::CHAR,
        Boolean => Type::BOOL,
        Int8 | Int16 | UInt8 => Type::INT2,
        Int32 | UInt16 => Type::INT4,
        Int64 | UInt32 => Type::INT8,
        UInt64 | Decimal32(..) | Decimal64(..) | Decimal128(..) | Decimal256(..) => Type::NUMERIC,
        Float16 | Float32 => Type::FLOAT4,
        Float64 => Type::FLOAT8,
        Binary | LargeBinary | BinaryView | FixedSizeBinary(_) => Type::BYTEA,
        Date32 | Date64 => Type::DATE,
        Time32(_) | Time64(_) => Type::TIME,
        Timestamp(_, None) => Type::TIMESTAMP,
        Timestamp(_, Some(_)) => Type::TIMESTAMPTZ,
        Interval(_) | Duration(_) => Type::INTERVAL,
        Struct(_) | Map(..) => Type::JSON,
        List(item)
        | LargeList(item)
        | FixedSizeList(item, _)
        | ListView(item)
        | LargeListView(item) => match wire_type(item.data_type(), is_catalog) {
            // An array of PostgreSQL cannot hold lists of different lengths.
            Type::JSON => Type::JSON,
            item => array_of(&item).unwrap_or(Type::JSON),
        },
        Dictionary(_, values) => wire_type(values, is_catalog),
        RunEndEncoded(_, values) => wire_type(values.data_type(), is_catalog),
        Null | Utf8 | LargeUtf8 | Utf8View | Union(..) => Type::TEXT,
    }
}

pub(crate) fn array_of(element: &Type) -> Option<Type> {
    TYPES.into_iter().find(|(known, ..)| known == element).map(|(_, array, ..)| array)
}

pub(super) fn element_of(array: &Type) -> Option<Type> {
    TYPES.into_iter().find(|(_, known, ..)| known == array).map(|(element, ..)| element)
}

/// The type that `pg_index` has in place of this array type.
pub(crate) fn vector_for(array: &Type) -> Option<Type> {
    match *array {
        Type::INT2_ARRAY => Some(Type::INT2_VECTOR),
        Type::OID_ARRAY => Some(Type::OID_VECTOR),
        _ => None,
    }
}

pub(super) fn element_of_vector(vector: &Type) -> Option<Type> {
    match *vector {
        Type::INT2_VECTOR => Some(Type::INT2),
        Type::OID_VECTOR => Some(Type::OID),
        _ => None,
    }
}

/// The name of a type in SQL, as `format_type` gives it.
pub(crate) fn sql_name(known: &Type, modifier: i32) -> String {
    if let Some(element) = element_of(known) {
        return format!("{}[]", sql_name(&element, modifier));
    }
    if *known == Type::NUMERIC && modifier >= 4 {
        return format!("numeric({},{})", (modifier - 4) >> 16, (modifier - 4) & 0xffff);
    }
    let name = TYPES.into_iter().find(|(element, ..)| element == known);
    name.map_or(known.name(), |(_, _, name, _)| name).to_string()
}

/// The type with this name in SQL or in `pg_type`.
pub(crate) fn by_name(name: &str) -> Option<Type> {
    let name = name.trim().to_ascii_lowercase();
    let name = name.strip_prefix("pg_catalog.").unwrap_or(&name);
    if let Some(element) = name.strip_suffix("[]") {
        return array_of(&by_name(element)?);
    }
    let name = if name == "int" { "integer" } else { name };
    let found = TYPES.into_iter().find(|(known, _, sql, _)| [known.name(), sql].contains(&name));
    found.map(|(known, ..)| known)
}

/// The type that a client gave a parameter, or `None` if it left that to the server.
pub(crate) fn declared(oid: u32) -> Result<Option<Type>> {
    match Type::from_oid(oid) {
        Some(known) => Ok(Some(known).filter(|known| *known != Type::UNKNOWN)),
        None if oid == 0 => Ok(None),
        None => {
            Err(ClientError::new(sqlstate::UNDEFINED_OBJECT, format!("type {oid} does not exist")))
        }
    }
}

/// A column of a result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Column {
    pub name: String,
    pub wire_type: Type,
    /// The precision and scale of a decimal, or -1.
    pub modifier: i32,
    pub is_always_null: bool,
}

impl Column {
    pub(crate) fn new(field: &Field, is_catalog: bool) -> Self {
        let modifier = match *field.data_type() {
            DataType::Decimal128(precision, scale) | DataType::Decimal256(precision, scale)
                if scale >= 0 =>
            {
                (i32::from(precision) << 16 | i32::from(scale)) + 4
            }
            _ => -1,
        };
        Column {
            // The protocol ends a name at this character.
            name: field.name().replace('\0', "\\0"),
            wire_type: wire_type(field.data_type(), is_catalog),
            modifier,
            is_always_null: field.data_type().is_null(),
        }
    }

    pub(crate) fn text(name: &str) -> Self {
        Column::new(&Field::new(name, DataType::Utf8, true), false)
    }

    /// Whether its values can be sent as those of another column without loss. An integer parameter
    /// can widen an expression, so with parameters the range is checked for each value instead.
    pub(crate) fn converts_to(&self, other: &Column, has_parameters: bool) -> bool {
        let elements = element_of(&self.wire_type).zip(element_of(&other.wire_type));
        let (from, to) = elements.unwrap_or((self.wire_type.clone(), other.wire_type.clone()));
        let integers = [Type::INT2, Type::INT4, Type::INT8, Type::NUMERIC];
        let rank = |wanted: &Type| integers.iter().position(|known| known == wanted);
        let fits = match (rank(&from), rank(&to)) {
            (Some(narrow), Some(wide)) if from != Type::NUMERIC => narrow <= wide || has_parameters,
            _ => from == to || to == Type::TEXT || (from, to) == (Type::FLOAT4, Type::FLOAT8),
        };
        let keeps_scale = other.modifier == -1 || other.modifier == self.modifier;
        self.name == other.name && (self.is_always_null || fits && keeps_scale)
    }

    pub(crate) fn size(&self) -> i16 {
        let known = TYPES.into_iter().find(|(known, ..)| *known == self.wire_type);
        known.map_or(-1, |(.., size)| size)
    }
}

impl fmt::Display for Column {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}` {}", self.name, sql_name(&self.wire_type, self.modifier))
    }
}

/// The format codes of a message: none for text, one for all values, or one for each.
#[derive(Debug, Clone, Default)]
pub(crate) struct Formats(Vec<i16>);

impl Formats {
    pub(crate) fn new(codes: Vec<i16>) -> Result<Self> {
        match codes.iter().find(|code| !matches!(code, 0 | 1)) {
            Some(code) => Err(ClientError::new(
                sqlstate::INVALID_VALUE,
                format!("unknown format code {code}"),
            )),
            None => Ok(Formats(codes)),
        }
    }

    pub(crate) fn is_binary(&self, idx: usize) -> bool {
        self.0.get(idx).or(self.0.first()) == Some(&1)
    }

    pub(crate) fn check_count(&self, count: usize) -> Result<()> {
        if self.0.len() <= 1 || self.0.len() == count {
            return Ok(());
        }
        let message = format!("{} format codes were given for {count} values", self.0.len());
        Err(ClientError::new(sqlstate::PROTOCOL_VIOLATION, message))
    }
}

pub(crate) fn column_count(columns: &[Column]) -> Result<i16> {
    i16::try_from(columns.len()).map_err(|_| {
        let message = format!("a result can have at most {} columns", i16::MAX);
        ClientError::new(sqlstate::LIMIT_EXCEEDED, message)
    })
}

pub(crate) fn row_description(columns: &[Column], formats: &Formats) -> Result<RowDescription> {
    column_count(columns)?;
    formats.check_count(columns.len())?;
    let describe = |(idx, column): (usize, &Column)| {
        let (oid, format) = (column.wire_type.oid(), i16::from(formats.is_binary(idx)));
        FieldDescription::new(
            column.name.clone(),
            0,
            0,
            oid,
            column.size(),
            column.modifier,
            format,
        )
    };
    Ok(RowDescription::new(columns.iter().enumerate().map(describe).collect()))
}
