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
pub mod parts;
mod time_zone;
mod to_char;
pub(crate) mod to_timestamp;
mod zoned_series;

pub use arithmetic::{ADD_ZONED_INTERVAL, add_zoned_interval, clamp_to_nanos, shift_saturating};
pub(crate) use arithmetic::{CLAMP_TO_NANOS, age, make_timestamp};
pub(crate) use bucket::date_bin;
pub use bucket::date_trunc;
use datafusion::arrow::datatypes::{DataType, TimeUnit};
pub use date_part::date_part;
pub(crate) use fast_parse::cast_iso_strings;
pub(crate) use make_time::make_time;
pub(crate) use normalize::with_late_offsets;
pub use normalize::{date_of, instant_in_zone, time_of, timestamp_of};
pub(crate) use parse::{strptime, try_strptime};
pub(crate) use time_zone::{AT_ROW_ZONE, start_of_day};
pub use time_zone::{at_row_zone, at_time_zone};
pub use to_char::CHECKED_FORMAT;
pub(crate) use to_char::{checked_format, to_char};
pub(crate) use zoned_series::zoned_series;

/// The Arrow type of the SQL type TIMESTAMP.
const TIMESTAMP: DataType = DataType::Timestamp(TimeUnit::Microsecond, None);

/// The length of a time unit in nanoseconds.
pub fn nanos_per(unit: TimeUnit) -> i128 {
    match unit {
        TimeUnit::Second => 1_000_000_000,
        TimeUnit::Millisecond => 1_000_000,
        TimeUnit::Microsecond => 1_000,
        TimeUnit::Nanosecond => 1,
    }
}
