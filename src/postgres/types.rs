//! The type that a column of PostgreSQL has here. One that we lack is read as its text.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType, IntervalUnit, TimeUnit};
use swath_common::logical_type::LogicalType;
use tokio_postgres::types::{Kind, Type};

/// The least scale of a `numeric` that declares none. It suits amounts of money.
const OPEN_SCALE_MIN: i8 = 2;

/// A binary format of PostgreSQL that we decode.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Encoding {
    Boolean,
    Int16,
    Int32,
    Int64,
    Oid,
    Float32,
    Float64,
    Decimal {
        precision: u8,
        scale: i8,
        /// Whether the declaration allows values that this DECIMAL cannot hold.
        is_open: bool,
    },
    Date,
    Time,
    Timestamp,
    TimestampTz,
    Interval,
    Uuid,
    Json,
    Jsonb,
    Bytes,
    /// `text` and `varchar`, which are equal if their bytes are.
    Text,
    /// `char(n)`. Its padding does not count on the server, and is removed.
    Padded,
    /// Other types whose binary format is their text, but which compare by other rules.
    Label,
    Array(Box<Encoding>),
    /// The server converts the value to its text.
    AsText,
}

impl Encoding {
    /// `modifier` has the precision and the scale of a `numeric`, or is -1. If those fit no
    /// DECIMAL, it gets at least `needed_scale`.
    pub(crate) fn new(data_type: &Type, modifier: i32, needed_scale: i8) -> Self {
        match (data_type, data_type.kind()) {
            (&Type::BOOL, _) => Encoding::Boolean,
            (&Type::INT2, _) => Encoding::Int16,
            (&Type::INT4, _) => Encoding::Int32,
            (&Type::INT8, _) => Encoding::Int64,
            (&Type::OID, _) => Encoding::Oid,
            (&Type::FLOAT4, _) => Encoding::Float32,
            (&Type::FLOAT8, _) => Encoding::Float64,
            (&Type::NUMERIC, _) => Encoding::decimal(modifier, needed_scale),
            (&Type::DATE, _) => Encoding::Date,
            (&Type::TIME, _) => Encoding::Time,
            (&Type::TIMESTAMP, _) => Encoding::Timestamp,
            (&Type::TIMESTAMPTZ, _) => Encoding::TimestampTz,
            (&Type::INTERVAL, _) => Encoding::Interval,
            (&Type::UUID, _) => Encoding::Uuid,
            (&Type::JSON, _) => Encoding::Json,
            (&Type::JSONB, _) => Encoding::Jsonb,
            (&Type::BYTEA, _) => Encoding::Bytes,
            (&Type::TEXT | &Type::VARCHAR, _) => Encoding::Text,
            (&Type::BPCHAR, _) => Encoding::Padded,
            (&Type::NAME, _) | (_, Kind::Enum(_)) => Encoding::Label,
            // Their subscripts start at 0.
            (&Type::INT2_VECTOR | &Type::OID_VECTOR, _) => Encoding::AsText,
            (_, Kind::Domain(base)) => Encoding::new(base, modifier, needed_scale),
            (_, Kind::Array(item)) => match Encoding::new(item, modifier, needed_scale) {
                Encoding::AsText => Encoding::AsText,
                item => Encoding::Array(Box::new(item)),
            },
            _ => Encoding::AsText,
        }
    }

    fn decimal(modifier: i32, needed_scale: i8) -> Self {
        let open = |scale: i8| Encoding::Decimal {
            precision: DECIMAL128_MAX_PRECISION,
            scale: scale.max(needed_scale),
            is_open: true,
        };
        let Some(bits) = modifier.checked_sub(4).filter(|bits| *bits >= 0) else {
            return open(OPEN_SCALE_MIN);
        };
        // The scale has 11 bits and a sign. It may be negative, or exceed the precision.
        let scale = ((bits & 0x7ff) ^ 0x400) - 0x400;
        match u8::try_from(((bits >> 16) - scale.min(0)).max(scale)) {
            Ok(precision @ ..=DECIMAL128_MAX_PRECISION) => {
                Encoding::Decimal { precision, scale: scale.max(0) as i8, is_open: false }
            }
            _ => open(scale.clamp(0, OPEN_SCALE_MIN.into()) as i8),
        }
    }

    /// Whether a value can need a larger scale.
    pub(crate) fn has_open_scale(&self) -> bool {
        match self {
            Encoding::Decimal { is_open, .. } => *is_open,
            Encoding::Array(item) => item.has_open_scale(),
            _ => false,
        }
    }

    pub(crate) fn data_type(&self, zone: &Arc<str>) -> DataType {
        match self {
            Encoding::Boolean => DataType::Boolean,
            Encoding::Int16 => DataType::Int16,
            Encoding::Int32 => DataType::Int32,
            Encoding::Int64 | Encoding::Oid => DataType::Int64,
            Encoding::Float32 => DataType::Float32,
            Encoding::Float64 => DataType::Float64,
            Encoding::Decimal { precision, scale, .. } => DataType::Decimal128(*precision, *scale),
            Encoding::Date => DataType::Date32,
            Encoding::Time => DataType::Time64(TimeUnit::Microsecond),
            Encoding::Timestamp => DataType::Timestamp(TimeUnit::Microsecond, None),
            Encoding::TimestampTz => {
                DataType::Timestamp(TimeUnit::Microsecond, Some(Arc::clone(zone)))
            }
            Encoding::Interval => DataType::Interval(IntervalUnit::MonthDayNano),
            Encoding::Bytes => DataType::BinaryView,
            Encoding::Array(item) => DataType::new_list(item.data_type(zone), true),
            Encoding::Uuid
            | Encoding::Json
            | Encoding::Jsonb
            | Encoding::Text
            | Encoding::Padded
            | Encoding::Label
            | Encoding::AsText => DataType::Utf8View,
        }
    }

    pub(crate) fn logical_type(&self) -> Option<LogicalType> {
        match self {
            Encoding::Uuid => Some(LogicalType::Uuid),
            Encoding::Json | Encoding::Jsonb => Some(LogicalType::Json),
            Encoding::Array(item) => item.logical_type().map(LogicalType::into_list),
            _ => None,
        }
    }
}
