//! Date and time functions: parsing, bucketing, time zones and arithmetic, including timestamps
//! outside the nanosecond range.

mod arithmetic;
mod bucket;
pub(crate) mod catalog;
mod date_part;
mod fast_parse;
mod format;
mod interval_trunc;
mod make_time;
mod normalize;
mod parse;
pub(crate) mod parts;
mod time_zone;
mod to_char;
pub(crate) mod to_timestamp;
mod zoned_series;

use datafusion::arrow::datatypes::{DataType, TimeUnit};

pub(crate) use arithmetic::{
    ADD_ZONED_INTERVAL, CLAMP_TO_NANOS, add_zoned_interval, age, clamp_to_nanos, make_timestamp,
    shift_saturating,
};
pub(crate) use bucket::{date_bin, date_trunc};
pub(crate) use date_part::date_part;
pub(crate) use fast_parse::cast_iso_strings;
pub(crate) use make_time::make_time;
pub(crate) use normalize::{date_of, instant_in_zone, time_of, timestamp_of, with_late_offsets};
pub(crate) use parse::{strptime, try_strptime};
pub(crate) use time_zone::{AT_ROW_ZONE, at_row_zone, at_time_zone, start_of_day};
pub(crate) use to_char::{CHECKED_FORMAT, checked_format, to_char};
pub(crate) use zoned_series::zoned_series;

/// The Arrow type of the SQL type TIMESTAMP.
const TIMESTAMP: DataType = DataType::Timestamp(TimeUnit::Microsecond, None);

/// The length of a time unit in nanoseconds.
pub(crate) fn nanos_per(unit: TimeUnit) -> i128 {
    match unit {
        TimeUnit::Second => 1_000_000_000,
        TimeUnit::Millisecond => 1_000_000,
        TimeUnit::Microsecond => 1_000,
        TimeUnit::Nanosecond => 1,
    }
}
