//! Registry entries for the date and time functions, in alphabetical order.

use crate::registry::Property::{
    Expensive, HiddenInExplain, ReadsString, TakesDatePart, TakesScalars,
};
use crate::registry::{Entry, function, unlisted};

#[rustfmt::skip]
pub(crate) static FUNCTIONS: &[Entry] = &[
    function("age(end, start) or age(start)",
        "Returns the interval from start to end (default: today) in years, months, days and time.",
        "SELECT age(DATE '2024-03-15', DATE '2023-01-10')")
        .properties(&[TakesScalars]),
    function("ago(interval)", "Subtracts an interval from the time at which the statement started.",
        "SELECT ago(INTERVAL '2 hours')"),
    function("at_time_zone(timestamp, zone)",
        "Converts a local time in a zone to an instant, or an instant to the local time there; \
         the same as AT TIME ZONE.",
        "SELECT at_time_zone(TIMESTAMP '2024-03-15 12:00', 'Asia/Tokyo')"),
    function("century(date)", "Returns the century; 2001 to 2100 is 21.",
        "SELECT century(DATE '2024-03-15')"),
    function("current_date()", "Returns the date on which the statement started.",
        "SELECT current_date()")
        .aliases(&["today"]),
    function("current_localtimestamp()",
        "Returns the local date and time at which the statement started, without a time zone.",
        "SELECT current_localtimestamp()"),
    function("current_time()", "Returns the time of day at which the statement started.",
        "SELECT current_time()")
        .aliases(&["current_localtime", "get_current_time"]),
    function("date(value)", "Casts a timestamp or a string to DATE.",
        "SELECT date(TIMESTAMP '2024-03-15 10:47:30')"),
    function("date_add(date, interval)", "Adds an interval to a date or timestamp.",
        "SELECT date_add(DATE '2024-01-31', INTERVAL '1 month')"),
    function("date_bin(width, timestamp [, origin])",
        "Rounds down to a multiple of an interval, counted from the origin (default 1970-01-01).",
        "SELECT date_bin(INTERVAL '15 minutes', TIMESTAMP '2024-03-15 10:47:30')"),
    function("date_diff(part, start, end)",
        "Counts the boundaries of a date part, such as 'month' or month, that lie between start \
         and end. For 'week' it counts whole spans of 7 days, and here centuries and millennia \
         start in years such as 2000.",
        "SELECT date_diff('month', DATE '2024-01-31', DATE '2024-02-01')")
        .aliases(&["datediff"])
        .properties(&[TakesDatePart]),
    function("date_format(timestamp, format)", "Formats a date or time with % specifiers.",
        "SELECT date_format(DATE '2024-03-15', '%d.%m.%Y')"),
    function("date_part(part, date)",
        "Extracts a part such as 'year', 'dow' or 'epoch' from a date, time or interval; a \
         computed part gives a DOUBLE, and a literal list of parts a struct.",
        "SELECT date_part('month', DATE '2024-03-15')")
        .aliases(&["datepart"])
        .properties(&[TakesDatePart]),
    function("date_sub(part, start, end) or date_sub(date, interval)",
        "Counts the complete units of a date part from start to end; with two arguments, \
         subtracts an interval.",
        "SELECT date_sub('month', DATE '2024-01-20', DATE '2024-03-15')")
        .properties(&[TakesDatePart]),
    function("date_trunc(part, timestamp)",
        "Rounds down to the start of a date part such as 'month' or 'hour'; an interval is rounded \
         towards zero.",
        "SELECT date_trunc('hour', TIMESTAMP '2024-03-15 10:47:30')")
        .aliases(&["datetrunc"])
        .properties(&[TakesDatePart]),
    function("datesub(part, start, end)", "Works like date_sub with three arguments.",
        "SELECT datesub('day', DATE '2024-03-01', DATE '2024-03-15')"),
    function("day(date)", "Returns the day of the month, from 1 to 31.",
        "SELECT day(DATE '2024-03-15')")
        .aliases(&["dayofmonth"]),
    function("dayname(date)", "Returns the English name of the day of the week.",
        "SELECT dayname(DATE '2024-03-15')"),
    function("dayofweek(date)", "Returns the day of the week, from 0 (Sunday) to 6.",
        "SELECT dayofweek(DATE '2024-03-17')")
        .aliases(&["weekday"]),
    function("dayofyear(date)", "Returns the day of the year, from 1 to 366.",
        "SELECT dayofyear(DATE '2024-03-15')"),
    function("days_in_month(date)", "Returns the number of days in the month of a date.",
        "SELECT days_in_month(DATE '2024-02-10')"),
    function("decade(date)", "Returns the year divided by 10.", "SELECT decade(DATE '2024-03-15')"),
    function("epoch(timestamp)",
        "Returns the seconds since 1970-01-01, or the length of an interval in seconds.",
        "SELECT epoch(TIMESTAMP '2024-03-15 10:47:30'), epoch(INTERVAL '1 hour')"),
    function("epoch_ms(value)",
        "Converts a timestamp to milliseconds since 1970-01-01, or milliseconds to a timestamp.",
        "SELECT epoch_ms(DATE '2024-03-15'), epoch_ms(1500)"),
    function("epoch_ns(value)",
        "Converts a timestamp to nanoseconds since 1970-01-01, or nanoseconds to a timestamp.",
        "SELECT epoch_ns(DATE '2024-03-15'), epoch_ns(1500000000)"),
    function("epoch_us(value)",
        "Converts a timestamp to microseconds since 1970-01-01, or microseconds to a timestamp.",
        "SELECT epoch_us(DATE '2024-03-15'), epoch_us(1500000)"),
    function("era(date)", "Returns 1 for a date from the year 1 on, and 0 for an earlier one.",
        "SELECT era(DATE '2024-03-15')"),
    function("from_unixtime(seconds [, zone])", "Converts seconds since 1970-01-01 to a timestamp.",
        "SELECT from_unixtime(1700000000)"),
    function("hour(timestamp)", "Returns the hour, from 0 to 23.",
        "SELECT hour(TIMESTAMP '2024-03-15 10:47:30')"),
    function("isodow(date)", "Returns the ISO day of the week, from 1 (Monday) to 7.",
        "SELECT isodow(DATE '2024-03-17')"),
    function("isoyear(date)", "Returns the year to which the ISO week of a date belongs.",
        "SELECT isoyear(DATE '2024-12-31')"),
    function("julian(timestamp)", "Returns the Julian day, with the fraction since midnight.",
        "SELECT julian(TIMESTAMP '2024-03-15 12:00')"),
    function("last_day(date)", "Returns the last date of the month.",
        "SELECT last_day(DATE '2024-02-10')"),
    function("make_date(year, month, day) or make_date(days)",
        "Builds a date from its parts, or from days since 1970-01-01.",
        "SELECT make_date(2024, 3, 15)"),
    function("make_time(hour, minute, second)", "Builds a time of day from its parts.",
        "SELECT make_time(10, 47, 30)"),
    function("make_timestamp(year, month, day, hour, minute, second) or \
              make_timestamp(microseconds)",
        "Builds a timestamp from its parts, or from microseconds since 1970-01-01.",
        "SELECT make_timestamp(2024, 3, 15, 10, 47, 30.5)"),
    function("make_timestamp_ms(milliseconds)",
        "Builds a timestamp from milliseconds since 1970-01-01.",
        "SELECT make_timestamp_ms(1700000000000)"),
    function("make_timestamp_ns(nanoseconds)",
        "Builds a timestamp from nanoseconds since 1970-01-01.",
        "SELECT make_timestamp_ns(1700000000123456789)"),
    function("make_timestamptz(year, month, day, hour, minute, second [, zone]) or \
              make_timestamptz(microseconds)",
        "Builds a TIMESTAMPTZ from a local time in a zone (default: the session's), or from \
         microseconds since 1970-01-01.",
        "SELECT make_timestamptz(2024, 3, 15, 10, 47, 30.5, 'Asia/Tokyo')"),
    function("microsecond(timestamp)", "Returns the seconds and their fraction, in microseconds.",
        "SELECT microsecond(TIMESTAMP '2024-03-15 10:47:30.5')"),
    function("millennium(date)", "Returns the millennium; 2001 to 3000 is 3.",
        "SELECT millennium(DATE '2024-03-15')"),
    function("millisecond(timestamp)", "Returns the seconds and their fraction, in milliseconds.",
        "SELECT millisecond(TIMESTAMP '2024-03-15 10:47:30.5')"),
    function("minute(timestamp)", "Returns the minute, from 0 to 59.",
        "SELECT minute(TIMESTAMP '2024-03-15 10:47:30')"),
    function("month(date)", "Returns the month, from 1 to 12.", "SELECT month(DATE '2024-03-15')"),
    function("monthname(date)", "Returns the English name of the month.",
        "SELECT monthname(DATE '2024-03-15')"),
    function("nanosecond(timestamp)", "Returns the seconds and their fraction, in nanoseconds.",
        "SELECT nanosecond(TIMESTAMP '2024-03-15 10:47:30.5')"),
    function("now()", "Returns the timestamp at which the statement started.", "SELECT now()")
        .aliases(&["current_timestamp", "get_current_timestamp", "transaction_timestamp"]),
    function("quarter(date)", "Returns the quarter, from 1 to 4.",
        "SELECT quarter(DATE '2024-03-15')"),
    function("second(timestamp)", "Returns the second, from 0 to 59, without its fraction.",
        "SELECT second(TIMESTAMP '2024-03-15 10:47:30')"),
    function("strftime(timestamp, format)", "Formats a date or timestamp with % specifiers.",
        "SELECT strftime(DATE '2024-03-15', '%d/%m/%Y')"),
    // `%Z` takes names of the time zone database, and offsets. Abbreviations such as PST, which
    // DuckDB accepts, are ambiguous.
    function("strptime(string, format)",
        "Parses a timestamp with a % format, or with the first that matches in a list of formats.",
        "SELECT strptime('15/03/2024', '%d/%m/%Y')")
        .properties(&[ReadsString]),
    function("time_bucket(width, timestamp [, start])",
        "Rounds down to a multiple of an interval. Weeks start on Monday and months count from \
         January 2000, unless start gives an origin, an INTERVAL to shift by, or a \
         time zone whose local days are used.",
        "SELECT time_bucket(INTERVAL '1 week', TIMESTAMP '2024-03-15 10:47:30')"),
    function("timezone(zone, timestamp) or timezone(timestamp)",
        "Works like AT TIME ZONE; with one argument, returns the offset from UTC in seconds.",
        "SELECT timezone('Asia/Tokyo', TIMESTAMPTZ '2024-03-15 12:00:00+00'), timezone(now())"),
    function("timezone_hour(timestamp)", "Returns the whole hours of the offset from UTC.",
        "SELECT timezone_hour(now())"),
    function("timezone_minute(timestamp)",
        "Returns the minutes of the offset from UTC, without its whole hours.",
        "SELECT timezone_minute(now())"),
    function("to_centuries(n)", "Returns an interval of n centuries.", "SELECT to_centuries(2)"),
    function("to_char(timestamp, format)",
        "Formats a date or time with % specifiers, or a literal such as 'YYYY-MM-DD'.",
        "SELECT to_char(DATE '2024-03-15', 'DD.MM.YYYY')"),
    function("to_date(value [, format, ...])",
        "Converts a value to a date, trying each format in turn.",
        "SELECT to_date('15.03.2024', '%d.%m.%Y')")
        .properties(&[Expensive, ReadsString, TakesScalars]),
    function("to_days(n)", "Returns an interval of n days.", "SELECT to_days(3)"),
    function("to_decades(n)", "Returns an interval of n decades.", "SELECT to_decades(2)"),
    function("to_hours(n)", "Returns an interval of n hours.", "SELECT to_hours(3)"),
    function("to_local_time(timestamp)",
        "Drops the time zone of a timestamp and keeps its local date and time.",
        "SELECT to_local_time(TIMESTAMPTZ '2024-03-15 12:00:00+00')"),
    function("to_microseconds(n)", "Returns an interval of n microseconds.",
        "SELECT to_microseconds(1500)"),
    function("to_millennia(n)", "Returns an interval of n millennia.", "SELECT to_millennia(2)"),
    function("to_milliseconds(n)", "Returns an interval of n milliseconds.",
        "SELECT to_milliseconds(1500)"),
    function("to_minutes(n)", "Returns an interval of n minutes.", "SELECT to_minutes(90)"),
    function("to_months(n)", "Returns an interval of n months.", "SELECT to_months(3)"),
    function("to_quarters(n)", "Returns an interval of n quarters.", "SELECT to_quarters(5)"),
    function("to_seconds(n)", "Returns an interval of n seconds.", "SELECT to_seconds(90)"),
    function("to_time(value [, format, ...])",
        "Converts a value to a time of day, trying each format in turn.",
        "SELECT to_time('10h47', '%Hh%M')")
        .properties(&[ReadsString, TakesScalars]),
    function("to_timestamp(value [, format, ...])",
        "Converts a string, or seconds since 1970-01-01, to a timestamp.",
        "SELECT to_timestamp(1700000000)")
        .properties(&[Expensive, ReadsString, TakesScalars]),
    function("to_timestamp_micros(value [, format, ...])",
        "Converts a string, or microseconds since 1970-01-01, to a timestamp in microseconds.",
        "SELECT to_timestamp_micros(1500000)")
        .properties(&[Expensive, ReadsString, TakesScalars]),
    function("to_timestamp_millis(value [, format, ...])",
        "Converts a string, or milliseconds since 1970-01-01, to a timestamp in milliseconds.",
        "SELECT to_timestamp_millis(1500)")
        .properties(&[Expensive, ReadsString, TakesScalars]),
    function("to_timestamp_nanos(value [, format, ...])",
        "Converts a string, or nanoseconds since 1970-01-01, to a timestamp in nanoseconds.",
        "SELECT to_timestamp_nanos(1500000000)")
        .properties(&[Expensive, ReadsString, TakesScalars]),
    function("to_timestamp_seconds(value [, format, ...])",
        "Converts a string, or seconds since 1970-01-01, to a timestamp in seconds.",
        "SELECT to_timestamp_seconds(90)")
        .properties(&[Expensive, ReadsString, TakesScalars]),
    function("to_unixtime(value [, format, ...])",
        "Converts a timestamp or string to seconds since 1970-01-01, as an integer.",
        "SELECT to_unixtime(TIMESTAMP '2024-03-15 10:47:30')")
        .properties(&[Expensive, ReadsString, TakesScalars]),
    function("to_weeks(n)", "Returns an interval of n weeks.", "SELECT to_weeks(2)"),
    function("to_years(n)", "Returns an interval of n years.", "SELECT to_years(2)"),
    function("try_strptime(string, format)",
        "Parses a timestamp as strptime does, but returns NULL if no format matches.",
        "SELECT try_strptime('n/a', ['%d/%m/%Y', '%Y-%m-%d'])")
        .properties(&[ReadsString]),
    function("week(date)", "Returns the ISO week number, from 1 to 53.",
        "SELECT week(DATE '2024-03-15')")
        .aliases(&["weekofyear"]),
    function("year(date)", "Returns the year.", "SELECT year(DATE '2024-03-15')"),
    function("yearweek(date)", "Returns the ISO year and week as one integer, YYYYWW.",
        "SELECT yearweek(DATE '2024-03-15')"),
    unlisted("swath_checked_format").properties(&[HiddenInExplain]),
    unlisted("swath_date_diff"),
    unlisted("swath_date_sub"),
    unlisted("swath_within_reach").properties(&[HiddenInExplain]),
];
