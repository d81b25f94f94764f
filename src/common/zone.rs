//! A time zone whose daylight saving rules also hold after 2099.
//!
//! Arrow's zones come from chrono-tz, whose tables end with that year; it keeps the last offset for
//! ever. So use [`Zone`] instead of Arrow's `Tz`, and do not let a kernel of Arrow or DataFusion
//! apply a named zone to instants for which [`exceeds_tables`] is true.

use std::fmt::Write;
use std::ops::{Range, RangeBounds};
use std::str::FromStr;

use chrono::{
    DateTime, Datelike, FixedOffset, MappedLocalTime, NaiveDate, NaiveDateTime, Offset,
    SecondsFormat, TimeZone,
};
use datafusion::arrow::array::timezone::{Tz, TzOffset};
use datafusion::arrow::array::{Array, AsArray, Int64Array};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Field, Int64Type};
use datafusion::arrow::error::ArrowError;
use datafusion::arrow::util::display::{
    ArrayFormatter, ArrayFormatterFactory, DisplayIndex, FormatOptions, FormatResult,
};

use super::time_zone::{is_utc, ticks_per_second};

/// The start of 2100 in seconds since 1970.
pub const TABLES_END: i64 = 4_102_444_800;
/// The start of 1973. Since then, all offsets are whole minutes.
const WHOLE_MINUTES_START: i64 = 94_694_400;
/// These years have only regular transitions, and March starts on each day of the week.
const REGULAR_YEARS: Range<i32> = 2088..2099;

/// A named time zone or a fixed offset.
#[derive(Debug, Clone, Copy)]
pub struct Zone(Tz);

impl FromStr for Zone {
    type Err = ArrowError;

    fn from_str(name: &str) -> Result<Self, ArrowError> {
        name.parse().map(Zone)
    }
}

impl TimeZone for Zone {
    type Offset = TzOffset;

    fn from_offset(offset: &TzOffset) -> Self {
        Zone(Tz::from_offset(offset))
    }

    fn offset_from_local_date(&self, local: &NaiveDate) -> MappedLocalTime<TzOffset> {
        self.0.offset_from_local_date(&day_in_tables(*local))
    }

    fn offset_from_local_datetime(&self, local: &NaiveDateTime) -> MappedLocalTime<TzOffset> {
        self.0.offset_from_local_datetime(&day_in_tables(local.date()).and_time(local.time()))
    }

    fn offset_from_utc_date(&self, utc: &NaiveDate) -> TzOffset {
        self.0.offset_from_utc_date(&day_in_tables(*utc))
    }

    fn offset_from_utc_datetime(&self, utc: &NaiveDateTime) -> TzOffset {
        self.0.offset_from_utc_datetime(&day_in_tables(utc.date()).and_time(utc.time()))
    }
}

/// A day before 2100 with the same offsets. The rules name days such as the last Sunday of March,
/// and none before March, so they agree in years whose March starts on the same day of the week.
fn day_in_tables(day: NaiveDate) -> NaiveDate {
    if day.year() < 2100 {
        return day;
    }
    let march = |year: i32| NaiveDate::from_ymd_opt(year, 3, 1);
    let equivalent = march(day.year() - i32::from(day.month() < 3)).and_then(|march_start| {
        let other =
            REGULAR_YEARS.filter_map(march).find(|it| it.weekday() == march_start.weekday())?;
        other.checked_add_signed(day - march_start)
    });
    equivalent.unwrap_or(day)
}

/// A name as the time zone database spells it, whatever its case. Other text is returned as it is.
pub fn canonical_name(name: &str) -> &str {
    if name.parse::<Tz>().is_ok() {
        return name;
    }
    let mut known = chrono_tz::TZ_VARIANTS.iter().map(|zone| zone.name());
    known.find(|known| known.eq_ignore_ascii_case(name)).unwrap_or(name)
}

/// Whether the offset of a zone can depend on the date.
pub fn is_named(zone: &str) -> bool {
    !zone.starts_with(['+', '-']) && !is_utc(zone)
}

/// Whether the offset of a zone still changes within a year when the tables end.
pub fn has_daylight_saving(name: &str) -> bool {
    let Ok(zone) = name.parse::<Zone>() else { return false };
    let offset_in = |month: u32| {
        let day = NaiveDate::from_ymd_opt(REGULAR_YEARS.end, month, 1)?;
        Some(zone.offset_from_utc_datetime(&day.into()).fix())
    };
    offset_in(1) != offset_in(7)
}

/// Whether an array has timestamps in a named zone, of which some are after 2099.
pub fn exceeds_tables(times: &dyn Array) -> bool {
    matches!(times.data_type(), DataType::Timestamp(_, Some(zone)) if is_named(zone))
        && has_time_outside(times, ..TABLES_END)
}

/// Whether Arrow could show a wrong offset for a timestamp of an array.
pub fn has_irregular_offsets(times: &dyn Array) -> bool {
    matches!(times.data_type(), DataType::Timestamp(_, Some(zone)) if is_named(zone))
        && has_time_outside(times, WHOLE_MINUTES_START..TABLES_END)
}

/// Whether an array has a timestamp outside a range of seconds since 1970.
pub fn has_time_outside(times: &dyn Array, seconds: impl RangeBounds<i64>) -> bool {
    let DataType::Timestamp(unit, _) = times.data_type() else { return false };
    let Ok(ticks) = ticks_of(times) else { return false };
    let in_ticks = |second: &i64| second.saturating_mul(ticks_per_second(*unit));
    let range = (seconds.start_bound().map(in_ticks), seconds.end_bound().map(in_ticks));
    ticks.iter().flatten().any(|tick| !range.contains(&tick))
}

fn ticks_of(times: &dyn Array) -> Result<Int64Array, ArrowError> {
    Ok(cast(times, &DataType::Int64)?.as_primitive::<Int64Type>().clone())
}

/// Arrow's formatter, with the right offsets for timestamps at any depth: those after 2099, and
/// those whose offset has seconds.
///
/// # Errors
/// When Arrow cannot format the type, or its time zone is unknown.
pub fn array_formatter<'a>(
    array: &'a dyn Array,
    options: &FormatOptions<'a>,
) -> Result<ArrayFormatter<'a>, ArrowError> {
    let options = options.clone().with_formatter_factory(Some(&IrregularOffsets));
    match IrregularOffsets.create_array_formatter(array, &options, None)? {
        Some(formatter) => Ok(formatter),
        None => ArrayFormatter::try_new(array, &options),
    }
}

#[derive(Debug)]
struct IrregularOffsets;

impl ArrayFormatterFactory for IrregularOffsets {
    fn create_array_formatter<'a>(
        &self,
        array: &'a dyn Array,
        options: &FormatOptions<'a>,
        _: Option<&'a Field>,
    ) -> Result<Option<ArrayFormatter<'a>>, ArrowError> {
        let DataType::Timestamp(unit, Some(zone)) = array.data_type() else { return Ok(None) };
        if !has_irregular_offsets(array) {
            return Ok(None);
        }
        let times = ZonedTimes {
            ticks: ticks_of(array)?,
            per_second: ticks_per_second(*unit),
            zone: zone.parse()?,
            format: options.timestamp_tz_format(),
            null: options.null(),
        };
        Ok(Some(ArrayFormatter::new(Box::new(times), options.safe())))
    }
}

struct ZonedTimes<'a> {
    ticks: Int64Array,
    per_second: i64,
    zone: Zone,
    format: Option<&'a str>,
    null: &'a str,
}

impl DisplayIndex for ZonedTimes<'_> {
    fn write(&self, row: usize, out: &mut dyn Write) -> FormatResult {
        if self.ticks.is_null(row) {
            return Ok(out.write_str(self.null)?);
        }
        let tick = self.ticks.value(row);
        let nanos = tick.rem_euclid(self.per_second) * (1_000_000_000 / self.per_second);
        let time = DateTime::from_timestamp(tick.div_euclid(self.per_second), nanos as u32)
            .ok_or_else(|| ArrowError::CastError(format!("timestamp {tick} is out of range")))?
            .with_timezone(&self.zone);
        // ISO 8601 has no seconds in an offset. The time of day moves with the rounded offset, so
        // that the string still denotes the instant.
        let mut offset = time.offset().fix().local_minus_utc();
        if self.format.is_none_or(|format| format.ends_with("%:z")) {
            offset = (offset + offset.signum() * 30) / 60 * 60;
        }
        let time =
            time.with_timezone(&FixedOffset::east_opt(offset).unwrap_or(time.offset().fix()));
        match self.format {
            Some(format) => write!(out, "{}", time.format(format))?,
            None => out.write_str(&time.to_rfc3339_opts(SecondsFormat::AutoSi, true))?,
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_year_has_an_equivalent_one() {
        let first = NaiveDate::from_ymd_opt(2100, 1, 1).expect("a date");
        assert_eq!(NaiveDateTime::from(first).and_utc().timestamp(), TABLES_END);
        for day in first.iter_days().take_while(|day| day.year() < 2501) {
            let other = day_in_tables(day);
            assert!(other.year() < 2100 && other.weekday() == day.weekday(), "{day}");
            assert!(day.month() < 3 || (other.month(), other.day()) == (day.month(), day.day()));
        }
    }

    /// No rule may depend on whether February has 29 days.
    #[test]
    fn no_zone_has_a_regular_transition_before_march() {
        for zone in chrono_tz::TZ_VARIANTS {
            for year in REGULAR_YEARS {
                let offset = |month, day| {
                    let day = NaiveDate::from_ymd_opt(year, month, day).expect("a date");
                    zone.offset_from_utc_datetime(&day.into()).fix()
                };
                assert_eq!([offset(1, 1), offset(2, 1)], [offset(3, 2); 2], "{zone} {year}");
            }
        }
    }
}
