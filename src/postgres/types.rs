//! The type that a column of PostgreSQL has here. One that we lack is read as its text, which
//! [`crate::comparisons`] guards.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType, IntervalUnit, TimeUnit};
use swath_common::logical_type::LogicalType;
use tokio_postgres::types::{Kind, Type};

/// The least scale of a `numeric` that declares none. It suits amounts of money.
const OPEN_SCALE_MIN: i8 = 2;

/// The types that we lack, and in which equal values have the same text.
const ONE_TEXT: [Type; 15] = [
    Type::BIT,
    Type::CHAR,
    Type::CIDR,
    Type::DATE_RANGE,
    Type::INET,
    Type::INT4_RANGE,
    Type::INT8_RANGE,
    Type::MACADDR,
    Type::MACADDR8,
    Type::PG_LSN,
    Type::TIMETZ,
    Type::TSTZ_RANGE,
    Type::TS_RANGE,
    Type::VARBIT,
    Type::XID,
];

/// How a column is sent, decoded and compared.
#[derive(Debug, Clone)]
pub(crate) struct ColumnType {
    pub(crate) conversion: Conversion,
    /// That of the converted value.
    pub(crate) encoding: Encoding,
    pub(crate) comparison: Comparison,
    /// Its type on the server, without domains and arrays.
    pub(crate) scalar: Type,
    pub(crate) is_array: bool,
}

/// What the server does to a value before it sends it.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Conversion {
    None,
    Cast(&'static str),
    /// To the text that psql shows. A cast differs from that for `inet`.
    Text,
    /// The same for each item of an array, if commas separate them.
    TextItems,
}

/// How the comparisons of the server relate to ours.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Comparison {
    Alike,
    /// The server ignores trailing spaces.
    Padded,
    /// The value is read as text. Equal values have the same text, but its order is not theirs.
    OneText,
    /// Equal values can also differ in their text.
    SeveralTexts,
}

impl ColumnType {
    /// `modifier` has the precision and the scale of a `numeric`, or is -1. If those fit no
    /// DECIMAL, it gets at least `needed_scale`.
    pub(crate) fn new(data_type: &Type, modifier: i32, needed_scale: i8) -> Self {
        let (scalar, depth) = find_scalar(data_type);
        let decoded = Encoding::new(scalar, modifier, needed_scale);
        let comparison = match &decoded {
            Some(Encoding::Padded) => Comparison::Padded,
            // Numbers in documents keep their trailing zeros.
            Some(Encoding::Jsonb) => Comparison::SeveralTexts,
            Some(_) => Comparison::Alike,
            None if *scalar == Type::MONEY => Comparison::Alike,
            None if ONE_TEXT.contains(scalar) => Comparison::OneText,
            None => Comparison::SeveralTexts,
        };
        // Only the server knows how many decimal places its currency has.
        let money = Encoding::decimal(-1, needed_scale);
        let (conversion, item, depth) = match (decoded, scalar, depth) {
            (Some(item), ..) => (Conversion::None, item, depth),
            (None, &Type::MONEY, 0) => (Conversion::Cast("numeric"), money, 0),
            (None, &Type::MONEY, 1) => (Conversion::Cast("numeric[]"), money, 1),
            (None, _, 0) => (Conversion::Text, Encoding::Label, 0),
            (None, &Type::INET, 1) => (Conversion::TextItems, Encoding::Label, 1),
            (None, ..) => (Conversion::Cast("text[]"), Encoding::Label, 1),
        };
        let encoding = (0..depth).fold(item, |item, _| Encoding::Array(Box::new(item)));
        ColumnType { conversion, encoding, comparison, scalar: scalar.clone(), is_array: depth > 0 }
    }

    pub(crate) fn ignores_case(&self) -> bool {
        self.scalar.name() == "citext"
    }
}

/// The type within domains and arrays, and the number of those arrays.
fn find_scalar(data_type: &Type) -> (&Type, usize) {
    match data_type.kind() {
        Kind::Domain(base) => find_scalar(base),
        // The subscripts of these start at 0.
        Kind::Array(item) if ![Type::INT2_VECTOR, Type::OID_VECTOR].contains(data_type) => {
            let (scalar, depth) = find_scalar(item);
            (scalar, depth + 1)
        }
        _ => (data_type, 0),
    }
}

impl Conversion {
    /// The SQL of the converted value.
    pub(crate) fn apply(self, value: &str) -> String {
        match self {
            Conversion::None => value.to_string(),
            Conversion::Cast(data_type) => format!("{value}::{data_type}"),
            // A row whose fields are all NULL passes IS NULL, but has a text.
            Conversion::Text => format!(
                "CASE WHEN pg_catalog.num_nulls({value}) = 0 THEN pg_catalog.format('%s', {value}) END"
            ),
            Conversion::TextItems => format!("({})::text[]", Conversion::Text.apply(value)),
        }
    }
}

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
    /// Other text, whose comparisons are not sent to the server.
    Label,
    /// With its labels, in their order.
    Enum(Vec<String>),
    Array(Box<Encoding>),
}

impl Encoding {
    /// `None` for a scalar type whose format we do not decode.
    fn new(data_type: &Type, modifier: i32, needed_scale: i8) -> Option<Self> {
        Some(match (data_type, data_type.kind()) {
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
            (_, Kind::Enum(labels)) if !labels.is_empty() => Encoding::Enum(labels.clone()),
            (&Type::NAME, _) | (_, Kind::Enum(_)) => Encoding::Label,
            _ => return None,
        })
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
            | Encoding::Enum(_) => DataType::Utf8View,
        }
    }

    pub(crate) fn logical_type(&self) -> Option<LogicalType> {
        match self {
            Encoding::Uuid => Some(LogicalType::Uuid),
            Encoding::Json | Encoding::Jsonb => Some(LogicalType::Json),
            Encoding::Enum(labels) => Some(LogicalType::Enum(labels.clone())),
            Encoding::Array(item) => item.logical_type().map(LogicalType::into_list),
            _ => None,
        }
    }
}
