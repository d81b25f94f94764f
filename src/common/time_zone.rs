//! What the session time zone means for types and values.
//!
//! Arrow keeps a zone in the type of a TIMESTAMPTZ column, and casts and date functions use that
//! zone. So a statement must see every such column, of any table and at any depth, with the session
//! time zone in its type. An assignment is then an ordinary cast to the type of the column.

use std::collections::BTreeMap;
use std::sync::Arc;

use chrono::{DateTime, Datelike, LocalResult, NaiveDate, Offset, TimeDelta, TimeZone};
use datafusion::arrow::datatypes::{DataType, FieldRef, Schema, SchemaRef, TimeUnit};
use parking_lot::Mutex;

use super::nested_types::map_scalar_types;
use super::zone::Zone;

/// The default session time zone.
pub const UTC: &str = "+00:00";

/// The type with each TIMESTAMPTZ in it in a time zone. A cast to it changes no instant.
pub fn in_time_zone(data_type: &DataType, zone: &str) -> DataType {
    map_scalar_types(data_type, &|scalar| match scalar {
        // Most files have this other name for the default, and are read without a cast.
        DataType::Timestamp(_, Some(current)) if zone == UTC && current.as_ref() == "UTC" => {
            scalar.clone()
        }
        DataType::Timestamp(unit, Some(_)) => DataType::Timestamp(*unit, Some(zone.into())),
        other => other.clone(),
    })
}

/// [`in_time_zone`] for each column.
pub fn schema_in_time_zone(schema: &Schema, zone: &str) -> SchemaRef {
    let convert = |field: &FieldRef| match in_time_zone(field.data_type(), zone) {
        data_type if data_type == *field.data_type() => Arc::clone(field),
        data_type => Arc::new(field.as_ref().clone().with_data_type(data_type)),
    };
    let fields: Vec<FieldRef> = schema.fields().iter().map(convert).collect();
    Arc::new(Schema::new_with_metadata(fields, schema.metadata().clone()))
}

/// The local time at an instant. `None` if it is out of range.
#[inline]
pub fn utc_to_local(time: i64, unit: TimeUnit, zone: &Zone) -> Option<i64> {
    let per_second = ticks_per_second(unit);
    let utc = DateTime::from_timestamp(time.div_euclid(per_second), 0)?.naive_utc();
    let offset = zone.offset_from_utc_datetime(&utc);
    time.checked_add(i64::from(offset.fix().local_minus_utc()) * per_second)
}

/// The instant of a local time. A repeated time is the later one, and a skipped time has the offset
/// from before the transition. `None` if it is out of range.
#[inline]
pub fn local_to_utc(time: i64, unit: TimeUnit, zone: &Zone) -> Option<i64> {
    let per_second = ticks_per_second(unit);
    let local = DateTime::from_timestamp(time.div_euclid(per_second), 0)?.naive_utc();
    let offset = match zone.offset_from_local_datetime(&local) {
        LocalResult::Single(offset) | LocalResult::Ambiguous(_, offset) => offset,
        LocalResult::None => {
            let before = local.checked_sub_signed(TimeDelta::days(1))?;
            zone.offset_from_local_datetime(&before).earliest()?
        }
    };
    time.checked_sub(i64::from(offset.fix().local_minus_utc()) * per_second)
}

/// Whether a day between 1900 and 2100 starts later than at midnight in a zone.
pub fn skips_midnight(zone: &str) -> bool {
    static KNOWN: Mutex<BTreeMap<String, bool>> = Mutex::new(BTreeMap::new());
    let Ok(parsed) = zone.parse::<Zone>() else { return false };
    *KNOWN.lock().entry(zone.to_string()).or_insert_with(|| {
        let first = NaiveDate::from_ymd_opt(1900, 1, 1).unwrap_or_default();
        let mut days = first.iter_days().take_while(|day| day.year() < 2100);
        days.any(|day| parsed.offset_from_local_datetime(&day.into()).earliest().is_none())
    })
}

/// Whether a zone has one of the two usual names of UTC.
pub fn is_utc(zone: &str) -> bool {
    matches!(zone, UTC | "UTC")
}

pub fn ticks_per_second(unit: TimeUnit) -> i64 {
    match unit {
        TimeUnit::Second => 1,
        TimeUnit::Millisecond => 1_000,
        TimeUnit::Microsecond => 1_000_000,
        TimeUnit::Nanosecond => 1_000_000_000,
    }
}
