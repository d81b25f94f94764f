//! The Gregorian calendar in integer arithmetic that the compiler can vectorize, after Neri and
//! Schneider, "Euclidean affine functions and their application to calendar algorithms".
//!
//! Days count from 1970-01-01. Callers must keep to the years 1 to 100,000, in which nothing wraps.

pub const SECONDS_PER_DAY: i64 = 86_400;
/// The days from 0000-03-01 to 1970-01-01. A year that starts in March has its leap day last.
const EPOCH: i32 = 719_468;
const DAYS_PER_400_YEARS: u32 = 146_097;
const DAYS_PER_4_YEARS: u32 = 1_461;

/// The year, the month and the day of the month.
#[inline(always)]
pub fn civil_from_days(days: i32) -> (u32, u32, u32) {
    let quarter_days = ((days.wrapping_add(EPOCH) as u32) << 2) | 3;
    let century = quarter_days / DAYS_PER_400_YEARS;
    let of_century = (quarter_days % DAYS_PER_400_YEARS) | 3;
    let year = century.wrapping_mul(100).wrapping_add(of_century / DAYS_PER_4_YEARS);
    let packed = (of_century % DAYS_PER_4_YEARS / 4).wrapping_mul(2_141).wrapping_add(197_913);
    let (month, day) = (packed >> 16, (packed & 0xffff) / 2_141 + 1);
    if month > 12 { (year.wrapping_add(1), month - 12, day) } else { (year, month, day) }
}

/// The inverse of [`civil_from_days`].
#[inline(always)]
pub fn days_from_civil(year: u32, month: u32, day: u32) -> i32 {
    let (year, month) = if month < 3 { (year.wrapping_sub(1), month + 12) } else { (year, month) };
    let of_years =
        (year.wrapping_mul(DAYS_PER_4_YEARS) / 4).wrapping_sub(year / 100).wrapping_add(year / 400);
    let of_months = month.wrapping_mul(979).wrapping_sub(2_919) / 32;
    (of_years.wrapping_add(of_months).wrapping_add(day) as i32).wrapping_sub(EPOCH + 1)
}

/// The day of the week, from 0 for Monday.
#[inline(always)]
pub fn weekday(days: i32) -> u32 {
    days.wrapping_add(EPOCH + 2) as u32 % 7
}

#[inline(always)]
fn days_in_month(year: u32, month: u32) -> u32 {
    let is_leap = year.is_multiple_of(4) && !year.is_multiple_of(100) || year.is_multiple_of(400);
    if month == 2 { 28 + u32::from(is_leap) } else { 30 | (month ^ (month >> 3)) }
}

/// The same day of another month, or the last day of that month if it is too short.
#[inline(always)]
pub fn add_months(days: i32, months: i32) -> i32 {
    let (year, month, day) = civil_from_days(days);
    let total = (year * 12 + month - 1).wrapping_add_signed(months);
    let (year, month) = (total / 12, total % 12 + 1);
    days_from_civil(year, month, if day > 28 { day.min(days_in_month(year, month)) } else { day })
}

/// Seconds since 1970, or `None` unless the fields are a valid time in the years 1 to 9999.
#[inline(always)]
pub fn seconds_from_fields([year, month, day, hour, minute, second]: [u32; 6]) -> Option<i64> {
    let is_date = (1..=9999).contains(&year)
        && (1..=12).contains(&month)
        && (1..=days_in_month(year, month)).contains(&day);
    (is_date && hour < 24 && minute < 60 && second < 60).then(|| {
        i64::from(days_from_civil(year, month, day)) * SECONDS_PER_DAY
            + i64::from(hour * 3600 + minute * 60 + second)
    })
}

#[cfg(test)]
mod tests {
    use chrono::{DateTime, Datelike};

    use super::*;

    #[test]
    fn dates_are_those_of_chrono() {
        for days in (-719_162..4_000_000).step_by(11) {
            let date =
                DateTime::from_timestamp(i64::from(days) * SECONDS_PER_DAY, 0).expect("a date");
            let (year, month, day) = (date.year() as u32, date.month(), date.day());
            assert_eq!(civil_from_days(days), (year, month, day));
            assert_eq!(days_from_civil(year, month, day), days);
            assert_eq!(weekday(days), date.weekday().num_days_from_monday());
            assert_eq!(days_in_month(year, month), u32::from(date.num_days_in_month()));
        }
    }
}
