//! The table of casts: whether a value of one type may become another implicitly, in an assignment,
//! or only by CAST. The common type of several values is one to which all of them cast implicitly.
//!
//! The table is about SQL types, so dictionaries, views, widths and units do not appear in it.

use datafusion::arrow::compute::can_cast_types;
use datafusion::arrow::datatypes::DataType;
use swath_common::nested_types::{fields_of, list_item};

/// Where a cast may happen. Each level includes the contexts of the following ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum CastLevel {
    Implicit,
    Assignment,
    Explicit,
}

/// A SQL type without its parameters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TypeClass {
    Boolean,
    Integer,
    Decimal,
    Float,
    String,
    Blob,
    Date,
    Time,
    Timestamp,
    TimestampTz,
    Interval,
    List,
    Struct,
    Map,
}

impl TypeClass {
    /// `None` for NULL and for Arrow's unions.
    pub fn from_type(data_type: &DataType) -> Option<Self> {
        Some(match decoded(data_type) {
            DataType::Boolean => Self::Boolean,
            other if other.is_integer() => Self::Integer,
            other if other.is_decimal() => Self::Decimal,
            other if other.is_floating() => Self::Float,
            other if other.is_string() => Self::String,
            other if other.is_binary() => Self::Blob,
            DataType::Date32 | DataType::Date64 => Self::Date,
            DataType::Time32(_) | DataType::Time64(_) => Self::Time,
            DataType::Timestamp(_, None) => Self::Timestamp,
            DataType::Timestamp(_, Some(_)) => Self::TimestampTz,
            DataType::Interval(_) | DataType::Duration(_) => Self::Interval,
            DataType::Struct(_) => Self::Struct,
            DataType::Map(..) => Self::Map,
            other => return list_item(other).map(|_| Self::List),
        })
    }

    pub fn is_number(self) -> bool {
        matches!(self, Self::Integer | Self::Decimal | Self::Float)
    }

    pub fn is_temporal(self) -> bool {
        use TypeClass::{Date, Interval, Time, Timestamp, TimestampTz};
        matches!(self, Date | Time | Timestamp | TimestampTz | Interval)
    }

    pub fn is_nested(self) -> bool {
        matches!(self, Self::List | Self::Struct | Self::Map)
    }

    /// The table itself. Between nested types, the casts of their elements count too.
    pub(crate) fn cast_to(self, target: Self) -> Option<CastLevel> {
        use CastLevel::{Assignment, Explicit, Implicit};
        use TypeClass::{
            Blob, Boolean, Date, Decimal, Float, Integer, Interval, List, Map, String, Struct,
            Time, Timestamp, TimestampTz,
        };
        Some(match (self, target) {
            _ if self == target => Implicit,
            (Boolean, Integer) | (Integer, Decimal | Float) | (Decimal, Float) => Implicit,
            (Date, Timestamp | TimestampTz) | (Timestamp, TimestampTz) => Implicit,
            (String, _) if !target.is_nested() => Implicit,
            (String, _) | (_, String) => Assignment,
            (Boolean | Integer | Decimal | Float, Boolean | Integer | Decimal | Float) => {
                Assignment
            }
            (Timestamp | TimestampTz, Date | Time | Timestamp) | (Time, Interval) => Assignment,
            (Struct, Map) => Assignment,
            // A list with one item.
            (_, List) if !self.is_nested() => Assignment,
            // These expose how values are stored: days, microseconds or bytes.
            (Integer, Blob) | (Date | Time, Integer) => Explicit,
            (Timestamp | TimestampTz, Integer | Decimal | Float) => Explicit,
            _ => return None,
        })
    }
}

/// The type of the values of a dictionary or of a run-end encoded array.
pub fn decoded(data_type: &DataType) -> &DataType {
    match data_type {
        DataType::Dictionary(_, values) => decoded(values),
        DataType::RunEndEncoded(_, values) => decoded(values.data_type()),
        plain => plain,
    }
}

/// Where a cast may happen, or `None` if there is no such cast. A narrower type of the same class,
/// which may reject or round a value, is not distinguished from a wider one.
pub fn cast_level(source: &DataType, target: &DataType) -> Option<CastLevel> {
    let (source, target) = (decoded(source), decoded(target));
    let (Some(from), Some(to)) = (TypeClass::from_type(source), TypeClass::from_type(target))
    else {
        // Only NULL fits the type of NULL, as the items of `[]` have it.
        return (source.is_null() || !target.is_null()).then_some(CastLevel::Implicit);
    };
    let Some(level) = from.cast_to(to) else {
        // Arrow has more casts for some layouts, such as from a duration to a number.
        let is_allowed =
            can_cast_types(source, target) && find_time_from_number(source, target).is_none();
        return is_allowed.then_some(CastLevel::Explicit);
    };
    let mut elements = element_pairs(source, target).into_iter();
    elements.try_fold(level, |level, (from, to)| Some(level.max(cast_level(from, to)?)))
}

/// The date, time or timestamp to which a cast would convert a number, at any depth. There is no
/// such cast, because a number has neither a unit nor a notation.
pub fn find_time_from_number<'a>(
    source: &'a DataType,
    target: &'a DataType,
) -> Option<&'a DataType> {
    use TypeClass::{Date, Time, Timestamp, TimestampTz};
    let source = decoded(source);
    let target = decoded(target);
    let is_time =
        matches!(TypeClass::from_type(target), Some(Date | Time | Timestamp | TimestampTz));
    if is_time {
        return source.is_numeric().then_some(target);
    }
    element_pairs(source, target).into_iter().find_map(|(from, to)| find_time_from_number(from, to))
}

/// The type by way of which a cast of the table goes if Arrow has no direct one.
pub fn intermediate_type(source: &DataType, target: &DataType) -> Option<DataType> {
    use TypeClass::{Blob, Boolean, Date, Decimal, Integer, String, Time};
    // Arrow adds the new decimal places to the precision in an `i8`, and panics if the sum does not
    // fit. So the digits for which the target has no room are removed from the type first.
    if let (DataType::Decimal256(precision, scale), DataType::Decimal256(room, new_scale)) =
        (source, target)
        && let Ok(added) = u8::try_from(i16::from(*new_scale) - i16::from(*scale))
        && i8::try_from(precision.saturating_add(added)).is_err()
    {
        return Some(DataType::Decimal256(room.saturating_sub(added).max(1), *scale));
    }
    let step = match (TypeClass::from_type(source)?, TypeClass::from_type(target)?) {
        (Decimal, Boolean) => DataType::Float64,
        (Blob, String) => DataType::Binary,
        (Boolean, Decimal) | (Date | Time, Integer) => DataType::Int64,
        _ => return None,
    };
    (step != *source && step != *target && !can_cast_types(source, target)).then_some(step)
}

/// The types that a cast to a nested type converts, each with its target.
pub(crate) fn element_pairs<'a>(
    source: &'a DataType,
    target: &'a DataType,
) -> Vec<(&'a DataType, &'a DataType)> {
    match source {
        DataType::Struct(_) | DataType::Map(..) if list_item(target).is_none() => {
            let (from, to) = (fields_of(source), fields_of(target));
            let pairs = field_pairs(source, target).into_iter();
            pairs.map(|(at, to_at)| (from[at].data_type(), to[to_at].data_type())).collect()
        }
        _ if source.is_string() => Vec::new(),
        _ => {
            let from = list_item(source).map_or(source, |item| item.data_type());
            Vec::from_iter(list_item(target).map(|item| (from, item.data_type())))
        }
    }
}

/// The position in [`fields_of`] the source of each field that a cast converts, with that of the
/// field that it becomes.
pub fn field_pairs(source: &DataType, target: &DataType) -> Vec<(usize, usize)> {
    match (source, target) {
        (DataType::Struct(from), DataType::Struct(to)) => {
            let sources = super::nested::match_fields(from, to).unwrap_or_default();
            sources.into_iter().enumerate().filter_map(|(to, from)| Some((from?, to))).collect()
        }
        (DataType::Struct(from), DataType::Map(..)) => (0..from.len()).map(|at| (at, 1)).collect(),
        (DataType::Map(..), DataType::Map(..)) => vec![(0, 0), (1, 1)],
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use swath_testing::generated_docs::{check_section, table};

    use super::*;

    const CLASSES: [(TypeClass, &str); 14] = [
        (TypeClass::Boolean, "`BOOLEAN`"),
        (TypeClass::Integer, "Integers"),
        (TypeClass::Decimal, "`DECIMAL`"),
        (TypeClass::Float, "`REAL` and `DOUBLE`"),
        (TypeClass::String, "`VARCHAR`"),
        (TypeClass::Blob, "`BLOB`"),
        (TypeClass::Date, "`DATE`"),
        (TypeClass::Time, "`TIME`"),
        (TypeClass::Timestamp, "`TIMESTAMP`"),
        (TypeClass::TimestampTz, "`TIMESTAMPTZ`"),
        (TypeClass::Interval, "`INTERVAL`"),
        (TypeClass::List, "Lists"),
        (TypeClass::Struct, "Structs"),
        (TypeClass::Map, "Maps"),
    ];

    #[test]
    fn the_manual_is_current() {
        let targets = |source: TypeClass, level: CastLevel| {
            let found = CLASSES
                .iter()
                .filter(|(target, _)| *target != source && source.cast_to(*target) == Some(level));
            let name = |(_, name): &(TypeClass, &str)| match name.starts_with('`') {
                true => name.to_string(),
                false => name.to_lowercase(),
            };
            found.map(name).collect::<Vec<_>>().join(", ")
        };
        let rows = CLASSES.map(|(source, name)| {
            [
                name.to_string(),
                targets(source, CastLevel::Implicit),
                targets(source, CastLevel::Assignment),
                targets(source, CastLevel::Explicit),
            ]
        });
        let header = ["From", "Implicitly", "Also in an assignment", "Only with `CAST`"];
        check_section("docs/reference/types.md", "casts", &table(header, rows));
    }
}
