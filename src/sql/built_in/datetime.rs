//! Functions that make, shift, format and bucket dates and times.

use datafusion::arrow::array::timezone::Tz;
use datafusion::sql::sqlparser::ast::BinaryOperator::{Eq, Minus, Multiply, Plus};
use datafusion::sql::sqlparser::ast::{DataType, Expr, TimezoneInfo};
use swath_common::zone::canonical_name;

use super::parts::{bigint, binary, by_type, call, cast, choose, number, text};
use crate::ast::build::{self, interval, typed_string};
use crate::ast::inspect::{text_in, unparenthesized};

const TIMESTAMP: DataType = DataType::Timestamp(None, TimezoneInfo::None);
const INTERVAL: DataType = DataType::Interval { fields: None, precision: None };

pub(super) fn define(name: &str, args: &[&Expr]) -> Option<Expr> {
    Some(match (name, args) {
        ("age", [time]) => call("age", [&cast(&call("current_date", []), TIMESTAMP), time]),
        ("ago", [width]) => binary(&call("now", []), Minus, &cast(width, INTERVAL)),
        ("current_localtimestamp", []) => cast(&call("now", []), TIMESTAMP),
        ("date", [time]) => cast(time, DataType::Date),
        ("date_add", [time, width]) => binary(time, Plus, width),
        ("date_sub", [time, width]) => binary(time, Minus, width),
        ("dayname", [time]) => call("to_char", [time, &text("%A")]),
        ("days_in_month", [time]) => call("day", [&call("last_day", [time])]),
        ("last_day", [time]) => {
            let month = call("date_trunc", [&text("month"), time]);
            let next_month = binary(&month, Plus, &interval("1 month"));
            cast(&binary(&next_month, Minus, &interval("1 day")), DataType::Date)
        }
        ("make_date", [days]) => binary(&typed_string(DataType::Date, "1970-01-01"), Plus, days),
        ("make_timestamp", [micros]) => call("epoch_us", [&bigint(micros)]),
        ("make_timestamp_ms", [millis]) => call("epoch_ms", [&bigint(millis)]),
        ("make_timestamp_ns", [nanos]) => call("epoch_ns", [&bigint(nanos)]),
        ("make_timestamptz", [_]) => call("at_time_zone", [&make_timestamp(args), &text("UTC")]),
        ("make_timestamptz", [_, _, _, _, _, _]) => {
            cast(&make_timestamp(args), DataType::Timestamp(Some(6), TimezoneInfo::Tz))
        }
        ("make_timestamptz", [parts @ .., zone]) if parts.len() == 6 => {
            call("at_time_zone", [&make_timestamp(parts), zone])
        }
        ("monthname", [time]) => call("to_char", [time, &text("%B")]),
        // SQLite has the format first, also if the time is a string.
        ("strftime", [format, time]) if text_in(format).is_some_and(|it| it.contains('%')) => {
            strftime(time, format)
        }
        ("strftime", [time, format @ Expr::Value(_)]) => strftime(time, format),
        ("strftime", [first, second]) => {
            by_type(second, "datetime", &strftime(second, first), &strftime(first, second))
        }
        ("time_bucket", [width, time]) => time_bucket(&as_interval(width), time),
        ("time_bucket", [width, time, start]) => time_bucket_from(&as_interval(width), time, start),
        ("timezone", [zone, time]) => call("at_time_zone", [time, zone]),
        (_, [count]) => binary(&interval(interval_unit(name)?), Multiply, count),
        _ => return None,
    })
}

/// What a function such as `to_days` counts.
fn interval_unit(name: &str) -> Option<&'static str> {
    Some(match name {
        "to_millennia" => "1000 years",
        "to_centuries" => "100 years",
        "to_decades" => "10 years",
        "to_years" => "1 year",
        "to_quarters" => "3 months",
        "to_months" => "1 month",
        "to_weeks" => "7 days",
        "to_days" => "1 day",
        "to_hours" => "1 hour",
        "to_minutes" => "1 minute",
        "to_seconds" => "1 second",
        "to_milliseconds" => "1 millisecond",
        _ => return None,
    })
}

fn make_timestamp(parts: &[&Expr]) -> Expr {
    build::call("make_timestamp", parts.iter().copied().cloned())
}

fn strftime(time: &Expr, format: &Expr) -> Expr {
    let format = call("replace", [format, &text("%f"), &text("%6f")]);
    call("swath_strftime", [time, &call("replace", [&format, &text("%g"), &text("%3f")])])
}

/// The width of a bucket, which may be given as a string.
fn as_interval(width: &Expr) -> Expr {
    match width {
        Expr::Interval(_) => width.clone(),
        Expr::Value(_) => cast(width, INTERVAL),
        _ => by_type(width, "string", &cast(width, INTERVAL), width),
    }
}

/// Buckets of months start in January 2000, and all others on the first Monday of that year.
fn time_bucket(width: &Expr, time: &Expr) -> Expr {
    let origin = |date: &str| {
        let instant_type = DataType::Timestamp(None, TimezoneInfo::Tz);
        let instant = typed_string(instant_type, format!("{date} 00:00:00+00"));
        by_type(time, "timestamptz", &instant, &typed_string(TIMESTAMP, date))
    };
    let lacks = |part: &str| binary(&call("date_part", [&text(part), width]), Eq, &number(0));
    let is_fixed = build::and(lacks("month"), lacks("year"));
    call(
        "date_bin",
        [width, time, &choose(&is_fixed, &origin("2000-01-03"), &origin("2000-01-01"))],
    )
}

/// `start` is an origin, an offset, or the name of a time zone.
fn time_bucket_from(width: &Expr, time: &Expr, start: &Expr) -> Expr {
    let in_zone = call("swath_zoned_bucket", [width, time, start]);
    if is_time_zone(start) {
        return in_zone;
    }
    let with_offset = binary(&time_bucket(width, &binary(time, Minus, start)), Plus, start);
    let of_instant =
        by_type(start, "string column", &in_zone, &call("date_bin", [width, time, start]));
    let of_local = call("date_bin", [width, time, &cast(start, TIMESTAMP)]);
    by_type(start, "interval", &with_offset, &by_type(time, "timestamptz", &of_instant, &of_local))
}

/// Whether the third argument of `time_bucket` is a string that names a time zone, not an origin.
fn is_time_zone(start: &Expr) -> bool {
    // A misspelled name gets the error for an unknown time zone.
    text_in(unparenthesized(start)).is_some_and(|text| {
        canonical_name(text).parse::<Tz>().is_ok()
            || text.contains('/') && text.starts_with(char::is_alphabetic)
    })
}
