//! Single values in Iceberg metadata: bounds, partition values and defaults.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, ListArray, MapArray, StructArray, new_empty_array};
use datafusion::arrow::buffer::{NullBuffer, OffsetBuffer};
use datafusion::arrow::datatypes::{DataType, TimeUnit};
use datafusion::scalar::ScalarValue;
use serde_json::Value;
use uuid::Uuid;

use super::schema::{Field, Primitive, Type};

/// A primitive value in a form that the promotion of its type does not change.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Literal {
    /// Also a Boolean, an unscaled decimal, and the days or ticks of a temporal value.
    Integer(i128),
    /// The bits of a double, whose order is not that of the values.
    Floating(u64),
    /// Also a string or a UUID.
    Bytes(Vec<u8>),
}

impl Literal {
    pub(super) fn from_double(value: f64) -> Self {
        Literal::Floating(if value.is_nan() { f64::NAN } else { value }.to_bits())
    }

    /// The inverse of [`Primitive::to_scalar`], for the types that can be hashed into buckets.
    pub fn from_scalar(value: &ScalarValue, primitive: Primitive) -> Option<Self> {
        Some(match value {
            ScalarValue::Int32(value) | ScalarValue::Date32(value) => {
                Literal::Integer((*value)?.into())
            }
            ScalarValue::Int64(value)
            | ScalarValue::Time64Microsecond(value)
            | ScalarValue::TimestampMicrosecond(value, _)
            | ScalarValue::TimestampNanosecond(value, _) => Literal::Integer((*value)?.into()),
            ScalarValue::Decimal128(value, ..) => Literal::Integer((*value)?),
            ScalarValue::Binary(value) | ScalarValue::BinaryView(value) => {
                Literal::Bytes(value.clone()?)
            }
            _ => primitive.encode_string(value.try_as_str()??)?,
        })
    }
}

impl Primitive {
    /// Decodes the binary form of a value. Its length shows whether the type was promoted since.
    pub(crate) fn decode(self, bytes: &[u8]) -> Option<Literal> {
        let short = || Some(i128::from(i32::from_le_bytes(bytes.try_into().ok()?)));
        let long = || Some(i128::from(i64::from_le_bytes(bytes.try_into().ok()?)));
        Some(match self {
            Primitive::Unknown => return None,
            Primitive::Boolean => Literal::Integer((*bytes.first()? != 0).into()),
            Primitive::Int | Primitive::Long | Primitive::Date => {
                Literal::Integer(short().or_else(long)?)
            }
            Primitive::Time => Literal::Integer(long()?),
            Primitive::Timestamp { .. } => {
                Literal::Integer(long().or_else(|| Some(short()? * self.ticks_per_day()?))?)
            }
            Primitive::Float | Primitive::Double => Literal::from_double(match bytes.try_into() {
                Ok(bytes) => f32::from_le_bytes(bytes).into(),
                Err(_) => f64::from_le_bytes(bytes.try_into().ok()?),
            }),
            Primitive::Decimal(..) => {
                let mut padded = [if *bytes.first()? < 0x80 { 0 } else { 0xff }; 16];
                padded[16_usize.checked_sub(bytes.len())?..].copy_from_slice(bytes);
                Literal::Integer(i128::from_be_bytes(padded))
            }
            Primitive::String | Primitive::Uuid | Primitive::Binary => {
                Literal::Bytes(bytes.to_vec())
            }
        })
    }

    pub(super) fn encode_string(self, text: &str) -> Option<Literal> {
        Some(Literal::Bytes(match self {
            Primitive::Uuid => Uuid::parse_str(text).ok()?.as_bytes().to_vec(),
            _ => text.as_bytes().to_vec(),
        }))
    }

    /// How many values of a date or timestamp type one day has.
    pub(super) fn ticks_per_day(self) -> Option<i128> {
        match self {
            Primitive::Date => Some(1),
            Primitive::Timestamp { unit: TimeUnit::Nanosecond, .. } => Some(86_400_000_000_000),
            Primitive::Timestamp { .. } => Some(86_400_000_000),
            _ => None,
        }
    }

    /// A value as one of the Arrow types of this type; `None` if it does not fit.
    pub fn to_scalar(self, value: &Literal, data_type: &DataType) -> Option<ScalarValue> {
        let string = |bytes: &[u8]| match self {
            Primitive::Uuid => Some(Uuid::from_slice(bytes).ok()?.to_string()),
            _ => String::from_utf8(bytes.to_vec()).ok(),
        };
        Some(match (value, data_type) {
            (Literal::Integer(value), _) => {
                let (short, long) = (i32::try_from(*value).ok(), i64::try_from(*value).ok());
                let scalar = match data_type {
                    DataType::Boolean => ScalarValue::Boolean(Some(*value != 0)),
                    DataType::Int32 => ScalarValue::Int32(short),
                    DataType::Int64 => ScalarValue::Int64(long),
                    DataType::Date32 => ScalarValue::Date32(short),
                    DataType::Time64(_) => ScalarValue::Time64Microsecond(long),
                    DataType::Timestamp(TimeUnit::Nanosecond, zone) => {
                        ScalarValue::TimestampNanosecond(long, zone.clone())
                    }
                    DataType::Timestamp(_, zone) => {
                        ScalarValue::TimestampMicrosecond(long, zone.clone())
                    }
                    DataType::Decimal128(precision, scale) => {
                        let fits = value.unsigned_abs() < 10_u128.pow((*precision).into());
                        ScalarValue::Decimal128(fits.then_some(*value), *precision, *scale)
                    }
                    _ => return None,
                };
                return (!scalar.is_null()).then_some(scalar);
            }
            (Literal::Floating(bits), DataType::Float32) => (f64::from_bits(*bits) as f32).into(),
            (Literal::Floating(bits), DataType::Float64) => f64::from_bits(*bits).into(),
            (Literal::Bytes(bytes), DataType::Utf8) => ScalarValue::Utf8(Some(string(bytes)?)),
            (Literal::Bytes(bytes), DataType::Utf8View) => {
                ScalarValue::Utf8View(Some(string(bytes)?))
            }
            (Literal::Bytes(bytes), DataType::Binary) => ScalarValue::Binary(Some(bytes.clone())),
            (Literal::Bytes(bytes), DataType::BinaryView) => {
                ScalarValue::BinaryView(Some(bytes.clone()))
            }
            _ => return None,
        })
    }

    /// Decodes the JSON form of a value.
    fn parse_json(self, json: &Value) -> Option<Literal> {
        let cast = |data_type: DataType| {
            let text = json.as_str().map_or_else(|| json.to_string(), str::to_string);
            Literal::from_scalar(&ScalarValue::from(text).cast_to(&data_type).ok()?, self)
        };
        match self {
            Primitive::Unknown => None,
            Primitive::Boolean => Some(Literal::Integer(json.as_bool()?.into())),
            Primitive::Int | Primitive::Long => Some(Literal::Integer(json.as_i64()?.into())),
            Primitive::Float | Primitive::Double => {
                json.as_f64().or_else(|| json.as_str()?.parse().ok()).map(Literal::from_double)
            }
            Primitive::Decimal(precision, scale) => cast(DataType::Decimal128(precision, scale)),
            Primitive::Date => json.as_str().and_then(|_| cast(DataType::Date32)),
            Primitive::Time => {
                json.as_str().and_then(|_| cast(DataType::Time64(TimeUnit::Microsecond)))
            }
            Primitive::Timestamp { unit, .. } => cast(DataType::Timestamp(unit, None)),
            Primitive::String | Primitive::Uuid => self.encode_string(json.as_str()?),
            Primitive::Binary => {
                let hex = json.as_str()?;
                let byte = |at: usize| u8::from_str_radix(hex.get(at..at + 2)?, 16).ok();
                (0..hex.len()).step_by(2).map(byte).collect::<Option<_>>().map(Literal::Bytes)
            }
        }
    }
}

impl Field {
    /// Its value in files that lack it, as one of its Arrow types.
    pub fn default_value(&self, data_type: &DataType) -> Result<ScalarValue, String> {
        build_array(&self.field_type, data_type, &[&self.initial_default])
            .and_then(|array| ScalarValue::try_from_array(&array, 0).ok())
            .ok_or_else(|| {
                format!(
                    "the default {} does not fit the type of `{}`",
                    self.initial_default, self.name
                )
            })
    }
}

fn build_array(field_type: &Type, data_type: &DataType, values: &[&Value]) -> Option<ArrayRef> {
    let nulls = Some(NullBuffer::from_iter(values.iter().map(|value| !value.is_null())));
    // The offsets and the items of the JSON arrays that `pick` finds in the values.
    let flatten = |field: &Field, data_type: &DataType, pick: fn(&Value) -> &Value| {
        let (mut lengths, mut items) = (Vec::new(), Vec::new());
        for value in values {
            let children = if value.is_null() { &[][..] } else { pick(value).as_array()? };
            lengths.push(children.len());
            items.extend(children);
        }
        let items = build_array(&field.field_type, data_type, &items)?;
        Some((OffsetBuffer::<i32>::from_lengths(lengths), items))
    };
    Some(match (field_type, data_type) {
        _ if values.is_empty() => new_empty_array(data_type),
        (Type::Struct(fields), DataType::Struct(arrow_fields)) => {
            let columns = fields.iter().zip(arrow_fields).map(|(field, arrow_field)| {
                let key = field.id.to_string();
                let children =
                    values.iter().map(|it| it.get(&key).unwrap_or(&field.initial_default));
                build_array(&field.field_type, arrow_field.data_type(), &Vec::from_iter(children))
            });
            let columns = columns.collect::<Option<_>>()?;
            Arc::new(StructArray::try_new(arrow_fields.clone(), columns, nulls).ok()?)
        }
        (Type::List(element), DataType::List(item)) => {
            let (offsets, items) = flatten(element, item.data_type(), |value| value)?;
            Arc::new(ListArray::try_new(Arc::clone(item), offsets, items, nulls).ok()?)
        }
        (Type::Map(parts), DataType::Map(entry, _)) => {
            let DataType::Struct(pair) = entry.data_type() else { return None };
            let (offsets, keys) = flatten(&parts[0], pair[0].data_type(), |map| &map["keys"])?;
            let (_, items) = flatten(&parts[1], pair[1].data_type(), |map| &map["values"])?;
            let entries = StructArray::try_new(pair.clone(), vec![keys, items], None).ok()?;
            Arc::new(MapArray::try_new(Arc::clone(entry), offsets, entries, nulls, false).ok()?)
        }
        _ => {
            let scalars = values.iter().map(|value| match value.is_null() {
                true => ScalarValue::try_new_null(data_type).ok(),
                false => {
                    let primitive = field_type.as_primitive()?;
                    primitive.to_scalar(&primitive.parse_json(value)?, data_type)
                }
            });
            ScalarValue::iter_to_array(scalars.collect::<Option<Vec<_>>>()?).ok()?
        }
    })
}
