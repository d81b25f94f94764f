//! Type widening: the common type of a column that files declare differently.
//!
//! `formats/convert.rs` must be able to convert both types to the result.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::arrow::datatypes::{
    DECIMAL128_MAX_PRECISION, DECIMAL256_MAX_PRECISION, DataType, FieldRef, Fields, IntervalUnit,
    TimeUnit,
};
use swath_common::nested_types::{element_of, fields_of, list_item};
use swath_formats::parquet::viewed;

/// The narrowest type that holds all values of two types unchanged, if there is one.
pub fn widen(a: &DataType, b: &DataType) -> Option<DataType> {
    match (a, b) {
        _ if a == b => Some(a.clone()),
        (DataType::Null, other) | (other, DataType::Null) => Some(other.clone()),
        (DataType::Dictionary(_, values), other) => widen(&viewed(values), other),
        (other, DataType::Dictionary(_, values)) => widen(other, &viewed(values)),
        _ if a.is_nested() || b.is_nested() => widen_nested(a, b),
        _ => widen_scalars(&viewed(a), &viewed(b)),
    }
}

fn widen_scalars(a: &DataType, b: &DataType) -> Option<DataType> {
    use DataType::{Date32, Duration, Interval, Time32, Time64, Timestamp};
    Some(match (a, b) {
        _ if a == b => a.clone(),
        _ if a.is_integer() && b.is_integer() => widen_integers(a, b),
        _ if a.is_numeric() && b.is_numeric() => match digits(a).zip(digits(b)) {
            Some((a, b)) => decimal(a.0.max(b.0), a.1.max(b.1))?,
            None => DataType::Float64,
        },
        (Timestamp(u1, z1), Timestamp(u2, z2)) if z1 == z2 => Timestamp(*u1.max(u2), z1.clone()),
        // An instant is the same in every zone. The session time zone replaces this one.
        (Timestamp(u1, _), Timestamp(u2, _)) => Timestamp(*u1.max(u2), Some("UTC".into())),
        (Date32, Timestamp(unit, zone)) | (Timestamp(unit, zone), Date32) => {
            Timestamp(*unit, zone.as_ref().map(|_| "UTC".into()))
        }
        (Time32(u1) | Time64(u1), Time32(u2) | Time64(u2)) => match *u1.max(u2) {
            unit @ (TimeUnit::Second | TimeUnit::Millisecond) => Time32(unit),
            unit => Time64(unit),
        },
        (Duration(u1), Duration(u2)) => Duration(*u1.max(u2)),
        (Interval(_), Interval(_)) => Interval(IntervalUnit::MonthDayNano),
        // Some writers do not mark their strings as such.
        _ if [a, b].iter().all(|it| it.is_binary() || it.is_string()) => DataType::BinaryView,
        _ if is_printable(a) && is_printable(b) => DataType::Utf8View,
        _ => return None,
    })
}

/// The common type of two different integer types.
fn widen_integers(a: &DataType, b: &DataType) -> DataType {
    use DataType::{Int8, Int16, Int32, Int64, UInt8, UInt16, UInt32, UInt64};
    match (a, b) {
        (Int8 | Int16, Int8 | Int16) => Int16,
        (Int8 | Int16 | Int32, Int8 | Int16 | Int32) => Int32,
        (UInt8 | UInt16 | UInt32, UInt8 | UInt16 | UInt32) => UInt32,
        _ if a.is_unsigned_integer() && b.is_unsigned_integer() => UInt64,
        (UInt64, _) | (_, UInt64) => DataType::Decimal128(20, 0),
        _ => Int64,
    }
}

/// The digits before and after the decimal point that an exact numeric type needs.
fn digits(data_type: &DataType) -> Option<(i16, i8)> {
    match data_type {
        DataType::Decimal128(precision, scale) | DataType::Decimal256(precision, scale) => {
            Some((i16::from(*precision) - i16::from(*scale), *scale))
        }
        other => other.is_integer().then_some((20, 0)),
    }
}

fn decimal(integer_digits: i16, scale: i8) -> Option<DataType> {
    match u8::try_from(integer_digits + i16::from(scale)).ok()? {
        precision @ ..=DECIMAL128_MAX_PRECISION => Some(DataType::Decimal128(precision, scale)),
        precision => (precision <= DECIMAL256_MAX_PRECISION)
            .then_some(DataType::Decimal256(precision, scale)),
    }
}

/// Whether the values of a scalar type can be converted to strings without loss.
fn is_printable(data_type: &DataType) -> bool {
    !data_type.is_binary() && !matches!(data_type, DataType::Interval(_))
}

fn widen_nested(a: &DataType, b: &DataType) -> Option<DataType> {
    match (a, b) {
        (DataType::Struct(a), DataType::Struct(b)) => widen_structs(a, b).map(DataType::Struct),
        (DataType::Map(a, _), DataType::Map(b, _)) => {
            Some(DataType::Map(widen_entries(a, b)?, false))
        }
        (DataType::FixedSizeList(a, a_len), DataType::FixedSizeList(b, b_len))
            if a_len == b_len =>
        {
            Some(DataType::FixedSizeList(widen_field(a, b)?, *a_len))
        }
        _ => widen_field(list_item(a)?, list_item(b)?).map(DataType::List),
    }
}

/// A nullable field with the name of `a`.
fn widen_field(a: &FieldRef, b: &FieldRef) -> Option<FieldRef> {
    let data_type = widen(a.data_type(), b.data_type())?;
    Some(Arc::new(a.as_ref().clone().with_data_type(data_type).with_nullable(true)))
}

fn widen_entries(a: &FieldRef, b: &FieldRef) -> Option<FieldRef> {
    let (DataType::Struct(a_fields), DataType::Struct(b_fields)) = (a.data_type(), b.data_type())
    else {
        return None;
    };
    let ([a_key, a_value], [b_key, b_value]) = (&a_fields[..], &b_fields[..]) else { return None };
    let key = Arc::unwrap_or_clone(widen_field(a_key, b_key)?).with_nullable(false);
    let fields = Fields::from(vec![Arc::new(key), widen_field(a_value, b_value)?]);
    Some(Arc::new(a.as_ref().clone().with_data_type(DataType::Struct(fields))))
}

/// The fields of `a`, then those that only `b` has.
fn widen_structs(a: &Fields, b: &Fields) -> Option<Fields> {
    let of_a = pair_fields(a, b).map(|(field, other)| widen_field(field, other.unwrap_or(field)));
    let only_in_b = pair_fields(b, a).filter(|(_, other)| other.is_none());
    of_a.chain(only_in_b.map(|(field, _)| widen_field(field, field))).collect()
}

/// Each field with its counterpart among `others`, as `find_counterpart` finds it for one field.
fn pair_fields<'a>(
    fields: &'a Fields,
    others: &'a Fields,
) -> impl Iterator<Item = (&'a FieldRef, Option<&'a FieldRef>)> {
    let [own, others] = [fields, others].map(|fields| {
        let mut spellings: HashMap<String, Vec<&FieldRef>> = HashMap::new();
        for field in fields {
            spellings.entry(field.name().to_lowercase()).or_default().push(field);
        }
        spellings
    });
    fields.iter().map(move |field| {
        let lower = field.name().to_lowercase();
        let counterpart = others.get(&lower).and_then(|found| match found[..] {
            [only] if own[&lower].len() == 1 => Some(only),
            _ => found.iter().copied().find(|other| other.name() == field.name()),
        });
        (field, counterpart)
    })
}

/// What values can lose when they are read as a wider type, from least to most.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Loss {
    None,
    /// The last digits of integers beyond 2^53.
    LargeIntegers,
    /// Their digits, order or instant, or a field that may only have been renamed is NULL.
    Meaning,
}

/// What the values of `from` can lose as `to`, which [`widen`] has made of it.
pub(crate) fn find_loss(from: &DataType, to: &DataType) -> Loss {
    use DataType::{Date32, Dictionary, Float64, Int64, Null, Struct, Timestamp, UInt64};
    let in_fields = |from: &FieldRef, to: &FieldRef| find_loss(from.data_type(), to.data_type());
    match (&viewed(from), &viewed(to)) {
        (Null, _) => Loss::None,
        (from, to) if from == to => Loss::None,
        (Dictionary(_, values), to) => find_loss(values, to),
        (Struct(from), Struct(to)) => pair_fields(to, from)
            .map(|(to, from)| from.map_or(Loss::Meaning, |from| in_fields(from, to)))
            .fold(Loss::None, Loss::max),
        (from, to) if from.is_nested() => {
            let items = element_of(from).zip(element_of(to)).map(|(from, to)| find_loss(from, to));
            let entries = fields_of(from).iter().zip(fields_of(to));
            entries.map(|(from, to)| in_fields(from, to)).chain(items).fold(Loss::None, Loss::max)
        }
        (Int64 | UInt64, Float64) => Loss::LargeIntegers,
        (from, Float64) if from.is_decimal() => Loss::Meaning,
        (Date32 | Timestamp(_, None), Timestamp(_, Some(_))) => Loss::Meaning,
        (from, to) if from.is_string() != to.is_string() => Loss::Meaning,
        _ => Loss::None,
    }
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
        let local = DataType::Timestamp(TimeUnit::Millisecond, None);
        check(local, zoned("Asia/Tokyo"), Some(zoned("UTC")));
        check(DataType::Date32, zoned("Asia/Tokyo"), Some(zoned("UTC")));
        check(DataType::Date32, DataType::Date64, Some(DataType::Date32));
        let micros = DataType::Time64(TimeUnit::Microsecond);
        check(DataType::Time32(TimeUnit::Second), micros.clone(), Some(micros));
        check(
            DataType::Decimal32(5, 2),
            DataType::Decimal64(12, 1),
            Some(DataType::Decimal128(13, 2)),
        );
        check(
            DataType::Decimal128(38, 10),
            DataType::Decimal128(38, 18),
            Some(DataType::Decimal256(46, 18)),
        );
        check(DataType::Decimal256(76, 0), DataType::Decimal128(2, 1), None);
    }
}
