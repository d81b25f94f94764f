//! The range check of casts to TIMESTAMPTZ(9), whose nanoseconds cover only the years 1677 to 2262.
//!
//! Other databases accept `9999-12-31`, so a query that turns invalid values into NULL does not
//! mean to lose it. Such a value is an error even in TRY_CAST and TRY.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray};
use datafusion::arrow::compute::{filter, is_null};
use datafusion::arrow::datatypes::{DataType, TimeUnit, TimestampMicrosecondType};
use datafusion::common::Result;
use swath_common::error::Error;

use super::from_string::Caster;
use super::nested_to_string;

/// Returns `result`, the cast of `values` to `target`, unless it has lost a valid timestamp.
pub(super) fn check_cast(
    values: &ArrayRef,
    target: &DataType,
    result: Result<ArrayRef>,
) -> Result<ArrayRef> {
    let DataType::Timestamp(TimeUnit::Nanosecond, Some(zone)) = target else { return result };
    let far = match &result {
        Ok(times) if times.null_count() == values.null_count() => None,
        Ok(times) => find_timestamp(&filter(values, &is_null(times)?)?, zone, |_| true)?,
        Err(_) => find_far_timestamp(values, zone)?,
    };
    let Some(far) = far else { return result };
    let error = Error::far_timestamp(&far)
        .hint("cast to TIMESTAMPTZ(6), which has microseconds and reaches the year 9999");
    Err(error.into())
}

/// The first value that is a valid timestamp outside the range of nanoseconds, in quotes.
pub(crate) fn find_far_timestamp(values: &ArrayRef, zone: &str) -> Result<Option<String>> {
    find_timestamp(values, zone, |micros| micros.checked_mul(1_000).is_none())
}

fn find_timestamp(
    values: &ArrayRef,
    zone: &str,
    is_wanted: fn(i64) -> bool,
) -> Result<Option<String>> {
    let wide = DataType::Timestamp(TimeUnit::Microsecond, Some(Arc::from(zone)));
    let times = Caster::new(true).cast_any(values, &wide)?;
    let mut micros = times.as_primitive::<TimestampMicrosecondType>().iter();
    let Some(row) = micros.position(|time| time.is_some_and(is_wanted)) else { return Ok(None) };
    let text = nested_to_string::text(&times.slice(row, 1))?;
    Ok(Some(format!("'{}'", text.as_string_view().value(0))))
}
