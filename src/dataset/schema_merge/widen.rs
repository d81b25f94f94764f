//! Type widening: the common type of a column that files declare differently.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, Fields, TimeUnit};

/// The narrowest type that holds all values of two types unchanged, if there is one.
pub(crate) fn widen(a: &DataType, b: &DataType) -> Option<DataType> {
    use DataType::{
        BinaryView, Boolean, Date32, Decimal128, FixedSizeBinary, Float16, Float32, Float64, Int8,
        Int16, Int32, Int64, LargeList, List, Null, Struct, Timestamp, UInt8, UInt16, UInt32,
        UInt64, Utf8View,
    };
    if a == b {
        return Some(a.clone());
    }
    match (a, b) {
        (Null, other) | (other, Null) => Some(other.clone()),
        (DataType::Dictionary(_, values), other) | (other, DataType::Dictionary(_, values)) => {
            widen(&crate::formats::parquet::viewed(values), other)
        }
        (Int8, Int16) | (Int16, Int8) => Some(Int16),
        (Int8 | Int16, Int32) | (Int32, Int8 | Int16) => Some(Int32),
        (UInt8 | UInt16 | UInt32, UInt8 | UInt16 | UInt32) => Some(UInt32),
        (UInt64, UInt8 | UInt16 | UInt32) | (UInt8 | UInt16 | UInt32, UInt64) => Some(UInt64),
        (UInt64, Int8 | Int16 | Int32 | Int64) | (Int8 | Int16 | Int32 | Int64, UInt64) => {
            Some(Decimal128(20, 0))
        }
        (
            Int8 | Int16 | Int32 | Int64 | UInt8 | UInt16 | UInt32,
            Int8 | Int16 | Int32 | Int64 | UInt8 | UInt16 | UInt32,
        ) => Some(Int64),
        (Float16 | Float32 | Float64, Float16 | Float32 | Float64) => Some(Float64),
        (
            Int8 | Int16 | Int32 | Int64 | UInt8 | UInt16 | UInt32 | UInt64,
            Float16 | Float32 | Float64,
        )
        | (
            Float16 | Float32 | Float64,
            Int8 | Int16 | Int32 | Int64 | UInt8 | UInt16 | UInt32 | UInt64,
        ) => Some(Float64),
        (Decimal128(p1, s1), Decimal128(p2, s2)) => {
            let scale = (*s1).max(*s2);
            let integer = (i16::from(*p1) - i16::from(*s1)).max(i16::from(*p2) - i16::from(*s2));
            let precision = integer + i16::from(scale);
            (precision <= 38).then_some(Decimal128(precision as u8, scale))
        }
        (Decimal128(p, s), Int8 | Int16 | Int32 | Int64 | UInt8 | UInt16 | UInt32 | UInt64)
        | (Int8 | Int16 | Int32 | Int64 | UInt8 | UInt16 | UInt32 | UInt64, Decimal128(p, s)) => {
            widen(&Decimal128(*p, *s), &Decimal128(20, 0))
        }
        (Decimal128(..), Float16 | Float32 | Float64)
        | (Float16 | Float32 | Float64, Decimal128(..)) => Some(Float64),
        (Date32, Timestamp(unit, zone)) | (Timestamp(unit, zone), Date32) if zone.is_none() => {
            Some(Timestamp(*unit, None))
        }
        (Timestamp(u1, z1), Timestamp(u2, z2)) if z1 == z2 => {
            Some(Timestamp(finer(*u1, *u2), z1.clone()))
        }
        // One moment whatever the zone: UTC tells it without the clock changes of either.
        (Timestamp(u1, Some(_)), Timestamp(u2, Some(_))) => {
            Some(Timestamp(finer(*u1, *u2), Some("UTC".into())))
        }
        (BinaryView, FixedSizeBinary(_)) | (FixedSizeBinary(_), BinaryView) => Some(BinaryView),
        (List(a) | LargeList(a), List(b) | LargeList(b)) => widen(a.data_type(), b.data_type())
            .map(|item| {
                List(Arc::new(a.as_ref().clone().with_data_type(item).with_nullable(true)))
            }),
        (Struct(a), Struct(b)) => widen_structs(a, b).map(Struct),
        (Utf8View, scalar) | (scalar, Utf8View) if is_printable(scalar) => Some(Utf8View),
        (Boolean, other) | (other, Boolean) if is_printable(other) => Some(Utf8View),
        (a, b) if is_printable(a) && is_printable(b) => Some(Utf8View),
        _ => None,
    }
}

fn finer(a: TimeUnit, b: TimeUnit) -> TimeUnit {
    a.max(b)
}

/// Scalars whose text says all there is.
fn is_printable(data_type: &DataType) -> bool {
    !data_type.is_nested() && !data_type.is_binary() && !matches!(data_type, DataType::Interval(_))
}

fn widen_structs(a: &Fields, b: &Fields) -> Option<Fields> {
    let mut fields: Vec<Field> = Vec::with_capacity(a.len());
    for field in a {
        let field = field.as_ref().clone().with_nullable(true);
        match b.iter().find(|other| other.name() == field.name()) {
            Some(other) => {
                let data_type = widen(field.data_type(), other.data_type())?;
                fields.push(field.with_data_type(data_type));
            }
            None => fields.push(field),
        }
    }
    for field in b {
        if !a.iter().any(|other| other.name() == field.name()) {
            fields.push(field.as_ref().clone().with_nullable(true));
        }
    }
    Some(fields.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn types_widen_without_loss() {
        let check = |a: DataType, b: DataType, expected: Option<DataType>| {
            assert_eq!(widen(&a, &b), expected, "{a} and {b}");
            assert_eq!(widen(&b, &a), expected, "{b} and {a}");
        };
        check(DataType::Int32, DataType::Int64, Some(DataType::Int64));
        check(DataType::UInt64, DataType::Int64, Some(DataType::Decimal128(20, 0)));
        check(DataType::Int64, DataType::Float64, Some(DataType::Float64));
        check(DataType::Int64, DataType::Utf8View, Some(DataType::Utf8View));
        check(
            DataType::Decimal128(10, 2),
            DataType::Decimal128(12, 4),
            Some(DataType::Decimal128(12, 4)),
        );
        check(
            DataType::Date32,
            DataType::Timestamp(TimeUnit::Microsecond, None),
            Some(DataType::Timestamp(TimeUnit::Microsecond, None)),
        );
        let zoned = |zone: &str| DataType::Timestamp(TimeUnit::Microsecond, Some(zone.into()));
        check(zoned("Europe/Berlin"), zoned("Asia/Tokyo"), Some(zoned("UTC")));
        check(DataType::new_list(DataType::Int64, true), DataType::Int64, None);
    }
}
