//! The common type of two types: the one that values get when they are compared, or end up in one
//! column or list. The [table of casts](super::table) chooses its class, and this file its width,
//! unit, zone and fields.

use std::sync::Arc;

use datafusion::arrow::datatypes::{
    DECIMAL128_MAX_PRECISION, DECIMAL256_MAX_PRECISION, DataType, FieldRef, Fields, IntervalUnit,
    TimeUnit,
};
use datafusion::logical_expr::binary::binary_numeric_coercion;
use swath_common::nested_types::find_counterpart;
use swath_common::nested_types::list_item;

use super::table::{CastLevel, TypeClass, decoded};
use swath_common::nested_types::is_unnamed;

/// Why values need one type. It matters only where a string meets another type.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Context {
    /// They are compared. A string is read as the other type, with room for its digits or its time.
    Comparison,
    /// They are arguments of `coalesce` or its like, items of a list, or a column of VALUES. A
    /// string is read as the other type.
    Arguments,
    /// They are results of CASE. Booleans and intervals become strings. Numbers have no common type
    /// with strings, among which 9 would sort above 10.
    Branches,
    /// They are a column of a set operation. Numbers become strings too, as in DuckDB, and so do
    /// dates, because a string may have a time.
    Rows,
}

/// A DOUBLE distinguishes all decimals with this many digits.
pub const DOUBLE_DIGITS: u8 = 15;
/// No integer type has more digits.
const INTEGER_DIGITS: i16 = 20;

pub fn common_type(left: &DataType, right: &DataType, context: Context) -> Option<DataType> {
    if left == right || right.is_null() {
        return Some(left.clone());
    } else if left.is_null() {
        return Some(right.clone());
    }
    let (left, right) = (decoded(left), decoded(right));
    let (left_class, right_class) = (TypeClass::from_type(left)?, TypeClass::from_type(right)?);
    let is_implicit = |from: TypeClass, to| from.cast_to(to) == Some(CastLevel::Implicit);
    // From here on, the common type has the class of `left`.
    let (class, left, right) =
        match (is_implicit(right_class, left_class), is_implicit(left_class, right_class)) {
            (true, _) => (left_class, left, right),
            (_, true) => (right_class, right, left),
            _ => return None,
        };
    Some(match class {
        _ if left == right => left.clone(),
        TypeClass::String => DataType::Utf8View,
        _ if right.is_string() && class.is_number() && context == Context::Branches => return None,
        _ if right.is_string() => common_type_with_string(left, context),
        _ if *right == DataType::Boolean => left.clone(),
        // DataFusion would choose DECIMAL(30,15), which holds neither 1e-20 nor 1e30.
        TypeClass::Float if right.is_decimal() => DataType::Float64,
        TypeClass::Boolean | TypeClass::Integer | TypeClass::Decimal | TypeClass::Float => {
            common_number(left, right)?
        }
        TypeClass::Blob => DataType::BinaryView,
        TypeClass::Date => DataType::Date64,
        TypeClass::Time if [left, right].contains(&&DataType::Time64(TimeUnit::Nanosecond)) => {
            DataType::Time64(TimeUnit::Nanosecond)
        }
        TypeClass::Time => DataType::Time64(TimeUnit::Microsecond),
        TypeClass::Interval => DataType::Interval(IntervalUnit::MonthDayNano),
        TypeClass::Timestamp | TypeClass::TimestampTz => match (left, right) {
            (DataType::Timestamp(unit, zone), DataType::Timestamp(other, _)) => {
                DataType::Timestamp(*unit.max(other), zone.clone())
            }
            _ => left.clone(),
        },
        TypeClass::List => common_list(left, right, context)?,
        TypeClass::Struct | TypeClass::Map => match (left, right) {
            (DataType::Struct(left), DataType::Struct(right)) => {
                DataType::Struct(merge_fields(left, right, context)?)
            }
            // Writers give different names to the keys and the values.
            (DataType::Map(entries, _), DataType::Map(others, _))
                if let (DataType::Struct(left), DataType::Struct(right)) =
                    (entries.data_type(), others.data_type()) =>
            {
                let fields = DataType::Struct(merge_by_position(left, right, context)?);
                DataType::Map(Arc::new(entries.as_ref().clone().with_data_type(fields)), false)
            }
            _ => return None,
        },
    })
}

fn common_number(left: &DataType, right: &DataType) -> Option<DataType> {
    let (digit_count, scale) = common_digits(left, right);
    // DataFusion counts the digits in an `i8`, and panics if they do not fit.
    if digit_count > i16::from(i8::MAX) {
        return Some(DataType::Decimal256(DECIMAL256_MAX_PRECISION, scale));
    }
    binary_numeric_coercion(&with_128_bits(left), &with_128_bits(right))
}

/// How many digits it takes to write the values of two integer or decimal types alike, and the
/// larger scale.
pub fn common_digits(left: &DataType, right: &DataType) -> (i16, i8) {
    let split = |number: &DataType| match with_128_bits(number) {
        DataType::Decimal128(precision, scale) | DataType::Decimal256(precision, scale) => {
            (i16::from(precision) - i16::from(scale), scale)
        }
        _ => (INTEGER_DIGITS, 0),
    };
    let ((left_digits, left_scale), (right_digits, right_scale)) = (split(left), split(right));
    let scale = left_scale.max(right_scale);
    (left_digits.max(right_digits) + i16::from(scale.max(0)), scale)
}

/// The common type of a string and another type.
fn common_type_with_string(other: &DataType, context: Context) -> DataType {
    match (with_128_bits(other), context) {
        (
            DataType::Boolean | DataType::Interval(_) | DataType::Duration(_),
            Context::Branches | Context::Rows,
        ) => DataType::Utf8View,
        (number, Context::Rows) if number.is_numeric() => DataType::Utf8View,
        (DataType::Date32 | DataType::Date64, Context::Rows) => DataType::Utf8View,
        (DataType::Date32 | DataType::Date64, Context::Comparison) => {
            DataType::Timestamp(TimeUnit::Microsecond, None)
        }
        (DataType::Decimal128(..=DOUBLE_DIGITS, _), Context::Comparison) => DataType::Float64,
        (DataType::Decimal128(precision, scale), Context::Comparison) => {
            let spare = (DECIMAL128_MAX_PRECISION - precision).cast_signed();
            DataType::Decimal128(DECIMAL128_MAX_PRECISION, scale + spare / 2)
        }
        (DataType::Timestamp(unit, zone), _) => {
            DataType::Timestamp(unit.max(TimeUnit::Microsecond), zone)
        }
        (DataType::Time32(_) | DataType::Time64(_), Context::Comparison) => {
            DataType::Time64(TimeUnit::Nanosecond)
        }
        (DataType::Time32(_), _) => DataType::Time64(TimeUnit::Microsecond),
        (DataType::Interval(_) | DataType::Duration(_), _) => {
            DataType::Interval(IntervalUnit::MonthDayNano)
        }
        (DataType::FixedSizeBinary(_), _) => DataType::BinaryView,
        (widened, _) => widened,
    }
}

/// DataFusion has no common type for a narrow decimal and a wide integer.
fn with_128_bits(number: &DataType) -> DataType {
    match number {
        DataType::Decimal32(precision, scale) | DataType::Decimal64(precision, scale) => {
            DataType::Decimal128(*precision, *scale)
        }
        other => other.clone(),
    }
}

fn common_list(left: &DataType, right: &DataType, context: Context) -> Option<DataType> {
    let item = common_field(list_item(left)?, list_item(right)?, context)?;
    Some(match (left, right) {
        (DataType::FixedSizeList(_, len), DataType::FixedSizeList(_, other)) if len == other => {
            DataType::FixedSizeList(item, *len)
        }
        (DataType::LargeList(_), _) | (_, DataType::LargeList(_)) => DataType::LargeList(item),
        _ => DataType::List(item),
    })
}

/// The fields of the left struct, followed by those that only the right one has. A row without
/// field names takes the names of the other struct.
fn merge_fields(left: &Fields, right: &Fields, context: Context) -> Option<Fields> {
    let partners: Vec<_> =
        left.iter().map(|left_field| find_counterpart(right, left_field.name(), left)).collect();
    match (is_unnamed(left), is_unnamed(right)) {
        (true, false) if partners.iter().all(Option::is_none) => {
            return merge_by_position(right, left, context);
        }
        (is_row, true) if is_row || partners.iter().all(Option::is_none) => {
            return merge_by_position(left, right, context);
        }
        _ => {}
    }
    let optional = |field: &FieldRef| Arc::new(field.as_ref().clone().with_nullable(true));
    let shared = left.iter().zip(&partners).map(|(left_field, partner)| match partner {
        Some(position) => common_field(left_field, &right[*position], context),
        None => Some(optional(left_field)),
    });
    let added = (0..right.len()).filter(|position| !partners.contains(&Some(*position)));
    shared.chain(added.map(|position| Some(optional(&right[position])))).collect()
}

fn merge_by_position(named: &Fields, other: &Fields, context: Context) -> Option<Fields> {
    let pairs = (named.len() == other.len()).then(|| named.iter().zip(other.iter()))?;
    pairs.map(|(named, other)| common_field(named, other, context)).collect()
}

fn common_field(named: &FieldRef, other: &FieldRef, context: Context) -> Option<FieldRef> {
    let data_type = common_type(named.data_type(), other.data_type(), context)?;
    let is_nullable = named.is_nullable() || other.is_nullable();
    Some(Arc::new(named.as_ref().clone().with_data_type(data_type).with_nullable(is_nullable)))
}
