//! Dates that are stored as numbers. SQLite has no type for dates, so programs store Julian days,
//! digits such as 20240131, or the seconds since 1970 or a fraction of them.
//!
//! The size of a number shows its unit, except near 1970. So a column that has values before 2001
//! in one unit is taken to have no coarser one.

use chrono::{DateTime, Datelike, NaiveDate, NaiveDateTime, NaiveTime};
use serde::{Deserialize, Serialize};

/// A column without a larger number holds something else, such as years.
const DATE_MIN: f64 = 1e6;
/// Beside Julian days and digits, a smaller number is not taken for seconds.
const MIXED_SECONDS_MIN: f64 = 1e8;
/// 2001-09-09.
const RECENT_SECONDS_MIN: f64 = 1e9;
const JULIAN_1970: f64 = 2_440_587.5;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Unit {
    /// Julian days, or the digits of a date.
    #[default]
    Calendar,
    Seconds,
    Millis,
    Micros,
    Nanos,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Number {
    Integer(i64),
    Real(f64),
}

impl Number {
    fn approximate(self) -> f64 {
        match self {
            Number::Integer(number) => number as f64,
            Number::Real(number) => number,
        }
    }

    /// Its unit if it counts from 1970. The last days of 9999 often stand for no end.
    fn find_unit(self) -> Unit {
        match self.approximate().abs() {
            ..1e11 | 253_402_128_000.0..253_402_387_200.0 => Unit::Seconds,
            ..1e14 => Unit::Millis,
            ..1e17 => Unit::Micros,
            _ => Unit::Nanos,
        }
    }

    /// Julian days from 1582 to 2999 and at the end of 9999, `yyyymmdd`, or `yyyymmddhhmmss`.
    fn read_as_calendar(self) -> Option<NaiveDateTime> {
        let split = |digits: i64| [digits / 10_000, digits / 100 % 100, digits % 100];
        let date = |[year, month, day]: [i64; 3]| {
            NaiveDate::from_ymd_opt(year as i32, month as u32, day as u32)
        };
        match (self, self.approximate()) {
            (_, days @ (2_299_160.5..2_816_787.5 | 5_373_483.0..5_373_484.5)) => {
                let millis = ((days - JULIAN_1970) * 86_400_000.0).round() as i64;
                Some(DateTime::from_timestamp_millis(millis)?.naive_utc())
            }
            (Number::Integer(digits @ 15_820_101..=99_991_231), _) => {
                Some(date(split(digits))?.and_time(NaiveTime::MIN))
            }
            (Number::Integer(digits @ 19_000_101_000_000..=99_991_231_235_959), _) => {
                let [hour, minute, second] = split(digits % 1_000_000).map(|part| part as u32);
                date(split(digits / 1_000_000))?.and_hms_opt(hour, minute, second)
            }
            _ => None,
        }
    }

    /// The time in UTC, in a column that has no unit coarser than `coarsest`.
    pub(super) fn to_time(self, coarsest: Unit) -> Option<NaiveDateTime> {
        if coarsest == Unit::Calendar {
            let size = self.approximate().abs();
            match self.read_as_calendar() {
                Some(time) => return Some(time),
                None if size != 0.0 && size < MIXED_SECONDS_MIN => return None,
                None => {}
            }
        }
        let per_second = self.find_unit().max(coarsest).per_second();
        let time = match self {
            Number::Integer(count) => {
                let nanos = count.rem_euclid(per_second) * (1_000_000_000 / per_second);
                DateTime::from_timestamp(count.div_euclid(per_second), nanos as u32)
            }
            Number::Real(count) if count.is_finite() => {
                DateTime::from_timestamp_micros((count * (1e6 / per_second as f64)).round() as i64)
            }
            Number::Real(_) => None,
        };
        time.map(|it| it.naive_utc()).filter(|it| (1..=9999).contains(&it.year()))
    }
}

impl Unit {
    fn per_second(self) -> i64 {
        match self {
            Unit::Calendar | Unit::Seconds => 1,
            Unit::Millis => 1_000,
            Unit::Micros => 1_000_000,
            Unit::Nanos => 1_000_000_000,
        }
    }

    /// The coarsest unit of a column with these numbers. A few stray values do not decide it.
    pub(super) fn find_coarsest(numbers: &[Number]) -> Self {
        const UNITS: [Unit; 4] = [Unit::Seconds, Unit::Millis, Unit::Micros, Unit::Nanos];
        let mut counted = numbers.to_vec();
        counted.retain(|number| number.approximate().abs() >= DATE_MIN);
        let calendar_count = counted.extract_if(.., |it| it.read_as_calendar().is_some()).count();
        let has_only_counts = calendar_count == 0 && !counted.is_empty();
        let mut coarsest = if has_only_counts { Unit::Seconds } else { Unit::Calendar };
        let mut coarser_count = calendar_count;
        for unit in UNITS {
            let own = counted.iter().filter(|number| number.find_unit() == unit);
            let count = own.clone().count();
            let recent = RECENT_SECONDS_MIN * unit.per_second() as f64;
            if count >= coarser_count && own.clone().any(|it| it.approximate() < recent) {
                coarsest = unit;
            }
            coarser_count += count;
        }
        coarsest
    }
}

/// Whether the numbers of a column that is declared to hold dates are such. Zero stands for 1970.
pub(super) fn are_dates(numbers: &[Number]) -> bool {
    let sizes = numbers.iter().map(|number| number.approximate().abs());
    let largest = sizes.fold(0.0, f64::max);
    largest == 0.0 || largest >= DATE_MIN
}

/// A time as ISO 8601. If `prefers_date`, midnight has only its date.
pub(super) fn format_time(time: NaiveDateTime, prefers_date: bool) -> String {
    if prefers_date && time.time() == NaiveTime::MIN {
        time.date().to_string()
    } else {
        time.to_string()
    }
}
