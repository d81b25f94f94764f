//! Partition transforms, inverted: which values of the source column a partition can hold.

use chrono::NaiveDate;
use datafusion::arrow::datatypes::TimeUnit;
use serde::Deserialize;

use super::literal::Literal;
use super::schema::Primitive;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(from = "String")]
pub enum Transform {
    Identity,
    /// With the number of buckets.
    Bucket(u32),
    /// With the width.
    Truncate(u32),
    Year,
    Month,
    Day,
    Hour,
    /// Always NULL.
    Void,
    /// It prunes nothing, but still distinguishes partitions.
    Unknown,
}

impl From<String> for Transform {
    fn from(name: String) -> Self {
        let name = name.to_lowercase();
        let parameter = |prefix: &str| {
            name.strip_prefix(prefix)?.strip_suffix(']')?.parse().ok().filter(|it| *it > 0)
        };
        match name.as_str() {
            "identity" => Transform::Identity,
            "year" => Transform::Year,
            "month" => Transform::Month,
            "day" => Transform::Day,
            "hour" => Transform::Hour,
            "void" => Transform::Void,
            _ if let Some(count) = parameter("bucket[") => Transform::Bucket(count),
            _ if let Some(width) = parameter("truncate[") => Transform::Truncate(width),
            _ => Transform::Unknown,
        }
    }
}

impl Transform {
    /// The type of its partition values, if that is known.
    pub(crate) fn result_type(self, source: Option<Primitive>) -> Option<Primitive> {
        match self {
            Transform::Identity | Transform::Truncate(_) => source,
            Transform::Void | Transform::Unknown => None,
            _ => Some(Primitive::Int),
        }
    }

    /// A lower bound of the source values in this partition and in all greater ones.
    pub fn source_min(self, source: Primitive, value: &Literal) -> Option<Literal> {
        match (self, value) {
            (Transform::Identity, _) | (Transform::Truncate(_), Literal::Bytes(_)) => {
                Some(value.clone())
            }
            (Transform::Truncate(width), Literal::Integer(start)) => {
                // Java wraps the smallest integers around to the greatest partition.
                let may_have_wrapped = [i128::from(i32::MAX), i64::MAX.into()]
                    .iter()
                    .any(|max| (max - i128::from(width)..=*max).contains(start));
                (!may_have_wrapped).then(|| value.clone())
            }
            // Iceberg before 0.11 put times before 1970 into the next partition.
            (_, Literal::Integer(period)) => {
                let earliest = period.checked_sub(i128::from(*period <= 0))?;
                self.period_start(source, earliest).map(Literal::Integer)
            }
            _ => None,
        }
    }

    /// An upper bound of the source values in this partition and in all smaller ones.
    pub fn source_max(self, source: Primitive, value: &Literal) -> Option<Literal> {
        match (self, value) {
            (Transform::Identity, _) => Some(value.clone()),
            (Transform::Truncate(width), Literal::Integer(start)) => {
                start.checked_add(i128::from(width) - 1).map(Literal::Integer)
            }
            (Transform::Truncate(width), Literal::Bytes(prefix)) => {
                prefix_max(source, prefix, width as usize).map(Literal::Bytes)
            }
            (_, Literal::Integer(period)) => {
                Some(Literal::Integer(self.period_start(source, period.checked_add(1)?)? - 1))
            }
            _ => None,
        }
    }

    /// The first value of a year, month, day or hour, which is counted from 1970 in UTC.
    fn period_start(self, source: Primitive, period: i128) -> Option<i128> {
        let (period, ticks_per_day) = (i32::try_from(period).ok()?, source.ticks_per_day()?);
        let first_day = |years: i32, months: i32| {
            let date = NaiveDate::from_ymd_opt(years.checked_add(1970)?, months as u32 + 1, 1)?;
            Some((date - NaiveDate::default()).num_days())
        };
        let days = match self {
            Transform::Year => first_day(period, 0)?,
            Transform::Month => first_day(period.div_euclid(12), period.rem_euclid(12))?,
            Transform::Day => period.into(),
            Transform::Hour if source != Primitive::Date => {
                return Some(i128::from(period) * ticks_per_day / 24);
            }
            _ => return None,
        };
        Some(i128::from(days) * ticks_per_day)
    }
}

/// An upper bound of the strings or binary values that are truncated to `prefix`.
fn prefix_max(source: Primitive, prefix: &[u8], width: usize) -> Option<Vec<u8>> {
    if source == Primitive::String {
        let mut text = String::from_utf8(prefix.to_vec()).ok()?;
        if text.chars().count() >= width {
            let last = text.pop()?;
            text.push((last..=char::MAX).nth(1)?);
        }
        return Some(text.into_bytes());
    }
    let mut bytes = prefix.to_vec();
    if bytes.len() >= width {
        let last = bytes.pop()?;
        bytes.push(last.checked_add(1)?);
    }
    Some(bytes)
}

/// The bucket of a value among `count`.
pub fn find_bucket(source: Primitive, value: &Literal, count: u32) -> Option<u32> {
    let hash = |mut bytes: &[u8]| murmur3::murmur3_32(&mut bytes, 0).ok();
    let hashed = match (value, source) {
        (Literal::Bytes(bytes), _) => hash(bytes),
        (Literal::Integer(unscaled), Primitive::Decimal(..)) => {
            // The shortest two's complement keeps one sign bit.
            let sign_bits = unscaled.leading_zeros().max(unscaled.leading_ones());
            hash(&unscaled.to_be_bytes()[(sign_bits as usize - 1) / 8..])
        }
        (Literal::Integer(nanos), Primitive::Timestamp { unit: TimeUnit::Nanosecond, .. }) => {
            hash(&i64::try_from(nanos.div_euclid(1000)).ok()?.to_le_bytes())
        }
        (Literal::Integer(value), _) => hash(&i64::try_from(*value).ok()?.to_le_bytes()),
        (Literal::Floating(_), _) => None,
    };
    Some((hashed? & i32::MAX as u32) % count)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_period_out_of_range_has_no_bounds() {
        for transform in [Transform::Year, Transform::Month, Transform::Day, Transform::Hour] {
            for period in [i128::MIN, i128::MAX].map(Literal::Integer) {
                assert!(transform.source_min(Primitive::Date, &period).is_none());
                assert!(transform.source_max(Primitive::Date, &period).is_none());
            }
        }
    }

    /// The test values of the specification, appendix B.
    #[test]
    fn buckets_are_those_of_the_specification() {
        let nanos = Primitive::Timestamp { unit: TimeUnit::Nanosecond, has_zone: false };
        for (source, value, hash) in [
            (Primitive::Int, Literal::Integer(34), 2_017_239_379),
            (Primitive::Decimal(4, 2), Literal::Integer(1420), -500_754_589),
            (Primitive::Date, Literal::Integer(17_486), -653_330_422),
            (nanos, Literal::Integer(1_510_871_468_000_001_001), -1_207_196_810),
            (Primitive::String, Literal::Bytes(b"iceberg".to_vec()), 1_210_000_089),
        ] {
            let expected = (hash & i32::MAX) as u32;
            assert_eq!(find_bucket(source, &value, u32::MAX), Some(expected), "{source:?}");
        }
    }
}
