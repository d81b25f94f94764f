//! Interval parsing, shared by literals, casts and CSV columns: `1 year 2 days 03:00:00 ago`.
//!
//! Fractions carry over as in PostgreSQL: those of years into whole months, those of months into
//! days of which a month has 30, and those of days into the time.

use datafusion::arrow::datatypes::IntervalMonthDayNano;

const SECOND: i128 = 1_000_000_000;
const MINUTE: i128 = 60 * SECOND;
const HOUR: i128 = 60 * MINUTE;
const DAY: i128 = 24 * HOUR;

/// Amounts are fixed-point numbers with this many fractional digits.
const FRACTION_DIGITS: usize = 15;
const ONE: i128 = 10_i128.pow(FRACTION_DIGITS as u32);

/// Parses amounts with units, optionally followed by a time and by `ago`. A last amount without a
/// unit is in seconds.
pub fn parse_interval(text: &str) -> Option<IntervalMonthDayNano> {
    let text = text.trim().to_ascii_lowercase();
    let text = text.strip_prefix('@').unwrap_or(&text).trim_start();
    let (mut rest, sign) = text.strip_suffix(" ago").map_or((text, 1), |text| (text, -1));
    let mut total = Total::default();
    loop {
        let (number, after) = split_while(rest, |c| c.is_ascii_digit() || "+-.:".contains(c));
        let (unit, after) = split_while(after.trim_start(), |c| c.is_ascii_alphabetic());
        // Python writes `1 day, 2:00:00`.
        rest = after.strip_prefix(',').unwrap_or(after).trim_start();
        match unit {
            "" if !rest.is_empty() => return None,
            "" if number.contains(':') => total.nanos += parse_clock(number)?,
            "" => total.add(parse_amount(number)?, Unit::Nanos(SECOND))?,
            unit => total.add(parse_amount(number)?, Unit::from_name(unit)?)?,
        }
        if rest.is_empty() {
            return Some(IntervalMonthDayNano::new(
                (sign * total.months).try_into().ok()?,
                (sign * total.days).try_into().ok()?,
                (sign * total.nanos).try_into().ok()?,
            ));
        }
    }
}

fn split_while(text: &str, belongs: impl Fn(char) -> bool) -> (&str, &str) {
    text.split_at(text.find(|c| !belongs(c)).unwrap_or(text.len()))
}

#[derive(Clone, Copy)]
enum Unit {
    Years(i128),
    Months(i128),
    Days(i128),
    Nanos(i128),
}

impl Unit {
    fn from_name(name: &str) -> Option<Self> {
        let singular = name.strip_suffix('s').filter(|_| name.len() > 2).unwrap_or(name);
        Some(match singular {
            "mil" | "millennium" | "millennia" => Unit::Years(1000),
            "c" | "cent" | "century" | "centurie" => Unit::Years(100),
            "dec" | "decade" => Unit::Years(10),
            "y" | "yr" | "year" => Unit::Years(1),
            "quarter" => Unit::Months(3),
            "mon" | "month" => Unit::Months(1),
            "w" | "week" => Unit::Days(7),
            "d" | "day" => Unit::Days(1),
            "h" | "hr" | "hour" => Unit::Nanos(HOUR),
            "m" | "min" | "minute" => Unit::Nanos(MINUTE),
            "s" | "sec" | "second" => Unit::Nanos(SECOND),
            "ms" | "msec" | "msecond" | "millisecond" => Unit::Nanos(1_000_000),
            "us" | "usec" | "usecond" | "microsecond" => Unit::Nanos(1_000),
            "ns" | "nanosecond" => Unit::Nanos(1),
            _ => return None,
        })
    }
}

#[derive(Default)]
struct Total {
    months: i128,
    days: i128,
    nanos: i128,
}

impl Total {
    fn add(&mut self, amount: i128, unit: Unit) -> Option<()> {
        match unit {
            Unit::Years(count) => self.months += amount.checked_mul(12 * count)? / ONE,
            Unit::Months(count) => {
                let months = amount.checked_mul(count)?;
                self.months += months / ONE;
                self.add(months % ONE, Unit::Days(30))?;
            }
            Unit::Days(count) => {
                let days = amount.checked_mul(count)?;
                self.days += days / ONE;
                self.add(days % ONE, Unit::Nanos(DAY))?;
            }
            Unit::Nanos(count) => self.nanos += amount.checked_mul(count)? / ONE,
        }
        Some(())
    }
}

fn split_sign(text: &str) -> (i128, &str) {
    match text.strip_prefix('-') {
        Some(unsigned) => (-1, unsigned),
        None => (1, text.strip_prefix('+').unwrap_or(text)),
    }
}

/// A decimal number in units of [`ONE`].
fn parse_amount(text: &str) -> Option<i128> {
    let (sign, text) = split_sign(text);
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let is_number = whole.bytes().chain(fraction.bytes()).all(|byte| byte.is_ascii_digit());
    if !is_number || whole.len() + fraction.len() == 0 {
        return None;
    }
    let fraction = fraction.bytes().chain(std::iter::repeat(b'0')).take(FRACTION_DIGITS);
    whole.bytes().chain(fraction).try_fold(0_i128, |amount, digit| {
        amount.checked_mul(10)?.checked_add(sign * i128::from(digit - b'0'))
    })
}

/// The nanoseconds of `[-]hours:minutes[:seconds[.fraction]]`.
fn parse_clock(text: &str) -> Option<i128> {
    let (sign, text) = split_sign(text);
    let (hours, rest) = text.split_once(':')?;
    let (minutes, seconds) = rest.split_once(':').unwrap_or((rest, "0"));
    let (hours, minutes) = (hours.parse::<u32>().ok()?, minutes.parse::<u32>().ok()?);
    let seconds = parse_amount(seconds)?;
    (minutes < 60 && (0..60 * ONE).contains(&seconds)).then(|| {
        sign * (i128::from(hours) * HOUR + i128::from(minutes) * MINUTE + seconds * SECOND / ONE)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_units_times_and_fractions() {
        let check = |text: &str, months: i32, days: i32, millis: i64| {
            let expected = IntervalMonthDayNano::new(months, days, millis * 1_000_000);
            assert_eq!(parse_interval(text), Some(expected), "{text}");
        };
        check("1 year 2 months 3 days 00:01:02.5", 14, 3, 62_500);
        check("-2 days -01:00:00", 0, -2, -3_600_000);
        check("1 day, 0:01", 0, 1, 60_000);
        check("@ 1H30m ago", 0, 0, -5_400_000);
        check("0.05 month", 0, 1, 43_200_000);
        check("0.5 quarters", 1, 15, 0);
        check("1.5", 0, 0, 1_500);
        for text in
            ["", "day", "1 2", "1:60", "1:2.5", "1 fortnight", "3000000000 days", "1-2", "ä"]
        {
            assert_eq!(parse_interval(text), None, "{text}");
        }
    }
}
