//! Date and time functions: parsing, bucketing, time zones and arithmetic, including timestamps
//! outside the nanosecond range.

mod arithmetic;
mod bucket;
pub(crate) mod catalog;
mod date_bin;
mod date_part;
pub mod difference;
mod fast_parse;
mod format;
mod interval_trunc;
mod make_time;
mod parse;
pub mod parts;
mod time_zone;
mod to_char;
pub(crate) mod to_timestamp;
pub mod units;
mod zoned_series;

pub use arithmetic::{ADD_ZONED_INTERVAL, add_zoned_interval, clamp_to_nanos, shift_saturating};
pub(crate) use arithmetic::{CLAMP_TO_NANOS, age, make_timestamp};
pub use bucket::date_trunc;
use datafusion::arrow::datatypes::{DataType, TimeUnit};
use datafusion::logical_expr::{Coercion, Signature, TypeSignature, TypeSignatureClass};
pub(crate) use date_bin::{ZONED_BUCKET, date_bin, zoned_bucket};
pub use date_part::date_part;
pub(crate) use make_time::make_time;
pub(crate) use parse::{strptime, try_strptime};
use swath_common::error::Error;
pub(crate) use time_zone::{AT_ROW_ZONE, start_of_day};
pub use time_zone::{at_row_zone, at_time_zone};
pub use to_char::CHECKED_FORMAT;
pub(crate) use to_char::{checked_format, to_char};
pub(crate) use zoned_series::zoned_series;

use crate::errors::wrong_argument_type;

/// The Arrow type of the SQL type TIMESTAMP.
const TIMESTAMP: DataType = DataType::Timestamp(TimeUnit::Microsecond, None);

const MICROS_PER_DAY: i64 = 86_400_000_000;

/// The error for an argument that is no date, time or timestamp.
fn not_a_time(function: &str, given: &DataType) -> Error {
    let error = wrong_argument_type(function, "a date, time or timestamp", given);
    let hint = "for 20240105 use strptime(x::VARCHAR, '%Y%m%d'); for seconds since 1970 use \
                to_timestamp(x)";
    if given.is_numeric() { error.hint(hint) } else { error }
}

/// A signature of DataFusion with more forms. It casts every TIMESTAMPTZ to nanoseconds, which a
/// form that takes the arguments as they are prevents.
fn extend_signature(
    signature: &Signature,
    forms: impl IntoIterator<Item = Vec<TypeSignatureClass>>,
) -> Signature {
    let mut all = match &signature.type_signature {
        TypeSignature::OneOf(known) => known.clone(),
        only => vec![only.clone()],
    };
    for classes in forms {
        all.push(TypeSignature::Coercible(classes.into_iter().map(Coercion::new_exact).collect()));
    }
    Signature::one_of(all, signature.volatility)
}

/// The length of a time unit in nanoseconds.
pub fn nanos_per(unit: TimeUnit) -> i128 {
    match unit {
        TimeUnit::Second => 1_000_000_000,
        TimeUnit::Millisecond => 1_000_000,
        TimeUnit::Microsecond => 1_000,
        TimeUnit::Nanosecond => 1,
    }
}
