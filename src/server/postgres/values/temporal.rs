//! Dates, times and intervals as text, in the styles `ISO` and `postgres`.

use bytes::{BufMut, BytesMut};
use chrono::{DateTime, Datelike, NaiveDate, Offset, TimeZone};
use swath_engine::binding::Zone;

/// The binary format counts from the year 2000.
pub(super) const EPOCH_DAYS: i32 = 10_957;
pub(super) const EPOCH_MICROS: i64 = EPOCH_DAYS as i64 * DAY_MICROS;

const SECOND_MICROS: i64 = 1_000_000;
const DAY_MICROS: i64 = 86_400 * SECOND_MICROS;

/// Returns `None` if the value is out of range.
pub(super) fn write_date(days: i32, output: &mut BytesMut) -> Option<()> {
    let era = write_day(NaiveDate::from_epoch_days(days)?, output);
    output.put_slice(era);
    Some(())
}

/// Returns `None` if the value is out of range.
pub(super) fn write_timestamp(
    micros: i64,
    zone: Option<Zone>,
    output: &mut BytesMut,
) -> Option<()> {
    let utc = DateTime::from_timestamp_micros(micros)?.naive_utc();
    let offset = zone.map(|zone| zone.offset_from_utc_datetime(&utc).fix().local_minus_utc());
    let local = micros + i64::from(offset.unwrap_or(0)) * SECOND_MICROS;
    let day = NaiveDate::from_epoch_days(local.div_euclid(DAY_MICROS).try_into().ok()?)?;
    let era = write_day(day, output);
    output.put_u8(b' ');
    write_time(local.rem_euclid(DAY_MICROS), output);
    if let Some(offset) = offset {
        let seconds = u64::from(offset.unsigned_abs());
        write_padded(if offset < 0 { "-" } else { "+" }, seconds / 3600, 2, output);
        if seconds % 3600 != 0 {
            write_padded(":", seconds / 60 % 60, 2, output);
        }
        if seconds % 60 != 0 {
            write_padded(":", seconds % 60, 2, output);
        }
    }
    output.put_slice(era);
    Some(())
}

/// Writes a time of day, or the time of an interval.
pub(super) fn write_time(micros: i64, output: &mut BytesMut) {
    let (seconds, mut fraction) =
        (micros.unsigned_abs() / 1_000_000, micros.unsigned_abs() % 1_000_000);
    write_padded(if micros < 0 { "-" } else { "" }, seconds / 3600, 2, output);
    write_padded(":", seconds / 60 % 60, 2, output);
    write_padded(":", seconds % 60, 2, output);
    if fraction != 0 {
        let mut width = 6;
        while fraction % 10 == 0 {
            (fraction, width) = (fraction / 10, width - 1);
        }
        write_padded(".", fraction, width, output);
    }
}

pub(super) fn write_interval(months: i32, days: i32, micros: i64, output: &mut BytesMut) {
    // What precedes the next part. After a negative part, a positive one needs its sign.
    let (mut space, mut plus) = ("", "");
    for (count, unit) in [(months / 12, "year"), (months % 12, "mon"), (days, "day")] {
        if count != 0 {
            let (sign, plural) =
                (if count > 0 { plus } else { "" }, if count == 1 { "" } else { "s" });
            output.put_slice(format!("{space}{sign}{count} {unit}{plural}").as_bytes());
            (space, plus) = (" ", if count < 0 { "+" } else { "" });
        }
    }
    if micros != 0 || space.is_empty() {
        output.put_slice(space.as_bytes());
        output.put_slice(if micros > 0 { plus.as_bytes() } else { b"" });
        write_time(micros, output);
    }
}

/// Returns the suffix for the era, which comes after any time.
fn write_day(day: NaiveDate, output: &mut BytesMut) -> &'static [u8] {
    let (is_common_era, year) = day.year_ce();
    write_padded("", year.into(), 4, output);
    write_padded("-", day.month().into(), 2, output);
    write_padded("-", day.day().into(), 2, output);
    if is_common_era { b"" } else { b" BC" }
}

fn write_padded(prefix: &str, number: u64, width: usize, output: &mut BytesMut) {
    let mut buffer = itoa::Buffer::new();
    let digits = buffer.format(number);
    output.put_slice(prefix.as_bytes());
    output.put_bytes(b'0', width.saturating_sub(digits.len()));
    output.put_slice(digits.as_bytes());
}
