//! Casts of strings to dates, times and timestamps. A DATE, a TIME and a TIMESTAMP keep the local
//! time of a string that has a time zone.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, Date32Array, Int64Array, StringViewArray, make_array,
};
use datafusion::arrow::datatypes::{DataType, TimeUnit};
use datafusion::common::{Result, internal_err};
use swath_common::time_zone::ticks_per_second;
use swath_common::values::parse::{
    WrittenTime, WrittenZone, parse_written_date, parse_written_time_of_day,
};
use swath_common::zone_offsets::ZoneOffsets;

/// The result has NULL where a string is not a value of the type. Digits beyond its unit are dropped.
pub(super) fn parse(strings: &StringViewArray, target: &DataType) -> Result<ArrayRef> {
    let ticks = match target {
        DataType::Date32 => {
            let days = strings.iter().map(|text| parse_written_date(text?));
            return Ok(Arc::new(Date32Array::from_iter(days)));
        }
        DataType::Time64(unit) => {
            let nanos = strings.iter().map(|text| parse_written_time_of_day(text?));
            Int64Array::from_iter(nanos.map(|nanos| Some(nanos_in_unit(nanos?, *unit))))
        }
        DataType::Timestamp(unit, None) => parse_timestamps(strings, *unit, |_, local| Some(local)),
        DataType::Timestamp(unit, Some(name)) => {
            let session = ZoneOffsets::shared(name, name.parse()?);
            let in_session = |local| session.local_to_utc(local, TimeUnit::Second);
            parse_timestamps(strings, *unit, |zone, local| zone.to_utc(local, in_session))
        }
        other => return internal_err!("{other} is not a date or a time"),
    };
    Ok(make_array(ticks.into_data().into_builder().data_type(target.clone()).build()?))
}

/// `to_seconds` gets the zone and the local time of a string.
fn parse_timestamps(
    strings: &StringViewArray,
    unit: TimeUnit,
    to_seconds: impl Fn(WrittenZone, i64) -> Option<i64>,
) -> Int64Array {
    let ticks = strings.iter().map(|text| {
        let time = WrittenTime::parse(text?)?;
        let (local, nanos) = time.local_time();
        // The whole seconds of the earliest time in nanoseconds are out of range by themselves.
        let whole = i128::from(to_seconds(time.zone, local)?) * i128::from(ticks_per_second(unit));
        i64::try_from(whole + i128::from(nanos_in_unit(nanos, unit))).ok()
    });
    Int64Array::from_iter(ticks)
}

fn nanos_in_unit(nanos: i64, unit: TimeUnit) -> i64 {
    match unit {
        TimeUnit::Second => nanos / 1_000_000_000,
        TimeUnit::Millisecond => nanos / 1_000_000,
        TimeUnit::Microsecond => nanos / 1_000,
        TimeUnit::Nanosecond => nanos,
    }
}
