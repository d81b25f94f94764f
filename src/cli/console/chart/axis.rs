//! Chart axes: their ranges, ticks at round numbers and dates, and the labels of those.

use chrono::{DateTime, Datelike, NaiveDate, NaiveTime};
use swath_common::units::format_count;

use super::Points;

/// A narrower range cannot be divided into steps.
const RANGE_MIN: f64 = 1e-300;
const MINUTE: i64 = 60;
const HOUR: i64 = 60 * MINUTE;
const DAY: i64 = 24 * HOUR;
const WEEK: i64 = 7 * DAY;
/// 1970-01-05. Ticks are counted from here, so that weeks start on Mondays.
const FIRST_MONDAY: i64 = 4 * DAY;
/// The distances between ticks that are less than a month, in seconds.
const TIME_STEPS: [i64; 19] = [
    1,
    2,
    5,
    15,
    30,
    MINUTE,
    2 * MINUTE,
    5 * MINUTE,
    15 * MINUTE,
    30 * MINUTE,
    HOUR,
    2 * HOUR,
    3 * HOUR,
    6 * HOUR,
    12 * HOUR,
    DAY,
    2 * DAY,
    WEEK,
    2 * WEEK,
];

/// A position on an axis and its label.
pub(super) type Tick = (f64, String);

/// Up to about `count_max` ticks at round values of x.
pub(super) fn x_ticks(points: &Points, count_max: usize) -> Vec<Tick> {
    let xs = || points.all().map(|point| point.0);
    let (low, high) = bounds(xs());
    let step_min = (high - low) / count_max.max(2) as f64;
    if points.is_time {
        let are_dates = xs().all(|x| x % DAY as f64 == 0.0);
        return time_ticks(low, high, if are_dates { step_min.max(DAY as f64) } else { step_min });
    }
    let are_integers = xs().all(|x| x.fract() == 0.0);
    let are_years = are_integers && low >= 1000.0 && high < 3000.0;
    let step = round_step(if are_integers { step_min.max(1.0) } else { step_min });
    let label = |x: f64| if are_years { format!("{x:.0}") } else { show(x) };
    multiples(low, high, step).map(|x| (x, label(x))).collect()
}

/// The multiples of `step` from `low` to `high`.
fn multiples(low: f64, high: f64, step: f64) -> impl Iterator<Item = f64> {
    let (first, last) = ((low / step - 1e-9).ceil(), (high / step + 1e-9).floor());
    (0..(last - first + 1.0) as usize).map(move |idx| (first + idx as f64) * step)
}

/// Ticks at the start of round units of time, at least `step_min` seconds apart.
fn time_ticks(low: f64, high: f64, step_min: f64) -> Vec<Tick> {
    let tick = |seconds: f64, format: &str| {
        let time = DateTime::from_timestamp_micros((seconds * 1e6).round() as i64)?;
        Some((seconds, time.format(format).to_string()))
    };
    if high - low < 1.0 {
        let times = multiples(low, high, round_step(step_min.max(1e-6)));
        return times.filter_map(|time| tick(time, "%H:%M:%S%.f")).collect();
    }
    let Some(step) = TIME_STEPS.into_iter().find(|step| *step as f64 >= step_min) else {
        return month_ticks(low, high, step_min).unwrap_or_default();
    };
    let origin = FIRST_MONDAY as f64;
    let times = multiples(low - origin, high - origin, step as f64).map(|time| time + origin);
    let format = |idx: usize, time: f64| match (idx, step < MINUTE) {
        _ if time % DAY as f64 == 0.0 => "%Y-%m-%d",
        (0, true) => "%Y-%m-%d %H:%M:%S",
        (0, false) => "%Y-%m-%d %H:%M",
        (_, true) => "%H:%M:%S",
        (_, false) => "%H:%M",
    };
    times.enumerate().filter_map(|(idx, time)| tick(time, format(idx, time))).collect()
}

/// Ticks at the start of months, quarters or years; None if the range is beyond the calendar.
fn month_ticks(low: f64, high: f64, step_min: f64) -> Option<Vec<Tick>> {
    let month_of = |seconds: f64| {
        let time = DateTime::from_timestamp(seconds as i64, 0)?;
        Some(f64::from(time.year()) * 12.0 + f64::from(time.month0()))
    };
    let months_min = step_min / (30.4 * DAY as f64);
    let step = [1.0, 2.0, 3.0, 6.0, 12.0].into_iter().find(|months| *months >= months_min);
    let step = step.unwrap_or_else(|| 12.0 * round_step(months_min / 12.0));
    let tick = |month: f64| {
        let (year, month) = (month.div_euclid(12.0) as i32, month.rem_euclid(12.0) as u32 + 1);
        let date = NaiveDate::from_ymd_opt(year, month, 1)?;
        let seconds = date.and_time(NaiveTime::MIN).and_utc().timestamp() as f64;
        let label = date.format(if step < 12.0 { "%Y-%m" } else { "%Y" }).to_string();
        (seconds >= low).then_some((seconds, label))
    };
    Some(multiples(month_of(low)?, month_of(high)?, step).filter_map(tick).collect())
}

/// The smallest and largest of some numbers, moved apart if they are equal or nearly so.
pub(super) fn bounds(values: impl Iterator<Item = f64> + Clone) -> (f64, f64) {
    let low = values.clone().fold(f64::INFINITY, f64::min);
    let high = values.fold(f64::NEG_INFINITY, f64::max);
    let room = (low.abs() * 1e-9).max(0.5);
    if high - low > (low.abs() * 1e-14).max(RANGE_MIN) {
        (low, high)
    } else {
        (low - room, high + room)
    }
}

/// Moves bounds outward to the second significant digit of their distance, for short labels.
pub(super) fn round_bounds((low, high): (f64, f64)) -> (f64, f64) {
    let step = 10f64.powf((high - low).log10().floor() - 1.0);
    // Adding zero turns -0 into 0. A value that rounding errors left outside would not be drawn.
    (
        low.min((low / step + 1e-9).floor() * step),
        high.max((high / step - 1e-9).ceil() * step) + 0.0,
    )
}

/// The next larger of 1, 2, 5, 10, 20, 50, ...; 1 if there is no width.
pub(super) fn round_step(width: f64) -> f64 {
    if !(width.is_finite() && width > RANGE_MIN) {
        return 1.0;
    }
    let power = 10f64.powf(width.log10().floor());
    let factor =
        [1.0, 2.0, 5.0, 10.0].into_iter().find(|factor| factor * power >= width * (1.0 - 1e-9));
    factor.unwrap_or(10.0) * power
}

/// A number with six digits at most.
pub(super) fn show(value: f64) -> String {
    let size = value.abs();
    if size != 0.0 && !(1e-4..1e15).contains(&size) {
        return format!("{value:.3e}");
    }
    let decimals = if size >= 1.0 { 5_usize.saturating_sub(size.log10() as usize) } else { 6 };
    let text = format!("{value:.decimals$}");
    let text =
        if text.contains('.') { text.trim_end_matches('0').trim_end_matches('.') } else { &text };
    let (sign, digits) = text.strip_prefix('-').map_or(("", text), |digits| ("-", digits));
    match digits.split_once('.') {
        Some((whole, fraction)) => format!("{sign}{}.{fraction}", grouped(whole)),
        None => format!("{sign}{}", grouped(digits)),
    }
}

fn grouped(digits: &str) -> String {
    digits.parse().map_or_else(|_| digits.to_string(), format_count)
}
