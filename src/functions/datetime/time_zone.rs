//! Time zone conversion: `AT TIME ZONE`, including local times that a daylight saving transition
//! skips or repeats.

use std::str::FromStr;
use std::sync::Arc;

use chrono::{DateTime, LocalResult, Offset, TimeDelta, TimeZone};
use datafusion::arrow::array::TimestampNanosecondArray;
use datafusion::arrow::array::timezone::Tz;
use datafusion::arrow::datatypes::{DataType, Field, FieldRef, TimeUnit};
use datafusion::common::cast::as_timestamp_nanosecond_array;
use datafusion::common::{Result, internal_err};
use datafusion::functions::datetime::to_local_time;
use datafusion::logical_expr::{
    ColumnarValue, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    Volatility,
};

use crate::common::error::{Error, ErrorCode};
use crate::functions::errors::quote_value;

/// `x AT TIME ZONE zone`: of a time without a zone the instant at which clocks there show it, of an
/// instant what they show.
pub(crate) fn at_time_zone() -> ScalarUDF {
    ScalarUDF::new_from_impl(AtTimeZone { signature: Signature::any(2, Volatility::Immutable) })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct AtTimeZone {
    signature: Signature,
}

impl ScalarUDFImpl for AtTimeZone {
    fn name(&self) -> &str {
        "at_time_zone"
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        internal_err!("the return type of AT TIME ZONE depends on the time zone argument")
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs) -> Result<FieldRef> {
        let zone = args.scalar_arguments[1].and_then(|zone| zone.try_as_str().flatten());
        let hint = "use a name or an offset, such as 'Europe/Berlin', 'UTC' or '+02:00'";
        let Some(zone) = zone else {
            return Err(Error::sql("AT TIME ZONE requires a constant time zone name")
                .hint(hint)
                .into());
        };
        if Tz::from_str(zone).is_err() {
            let message = format!("unknown time zone {}", quote_value(zone));
            return Err(Error::sql(message)
                .with_code(ErrorCode::InvalidParameterValue)
                .hint(hint)
                .into());
        }
        let has_zone = matches!(args.arg_fields[0].data_type(), DataType::Timestamp(_, Some(_)));
        let returned = (!has_zone).then(|| zone.into());
        let returned = DataType::Timestamp(TimeUnit::Nanosecond, returned);
        Ok(Arc::new(Field::new(self.name(), returned, true)))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let ColumnarValue::Scalar(zone) = &args.args[1] else {
            return internal_err!("AT TIME ZONE requires a constant time zone");
        };
        let zone = zone.try_as_str().flatten().unwrap_or_default();
        let there = DataType::Timestamp(TimeUnit::Nanosecond, Some(zone.into()));
        let has_zone = matches!(args.args[0].data_type(), DataType::Timestamp(_, Some(_)));
        if !has_zone {
            let clock = DataType::Timestamp(TimeUnit::Nanosecond, None);
            let times = args.args[0].cast_to(&clock, None)?.to_array(args.number_rows)?;
            let times = as_timestamp_nanosecond_array(&times)?;
            let zone_of_clock = Tz::from_str(zone)?;
            let instants: TimestampNanosecondArray =
                times.unary_opt(|time| local_to_utc(time, &zone_of_clock));
            return Ok(ColumnarValue::Array(Arc::new(instants.with_timezone(zone))));
        }
        let shown_there = args.args[0].cast_to(&there, None)?;
        to_local_time().invoke_with_args(ScalarFunctionArgs {
            arg_fields: vec![Arc::new(Field::new("", there, true))],
            args: vec![shown_there],
            ..args
        })
    }
}

/// The instant at which clocks in a zone show a time: of two the one after they were set back. A time that they leave out is shown
/// as if they had not been moved yet.
pub(super) fn local_to_utc(time: i64, zone: &Tz) -> Option<i64> {
    let time = DateTime::from_timestamp_nanos(time).naive_utc();
    let offset = match zone.offset_from_local_datetime(&time) {
        LocalResult::Single(offset) | LocalResult::Ambiguous(_, offset) => offset,
        LocalResult::None => {
            zone.offset_from_local_datetime(&(time - TimeDelta::days(1))).earliest()?
        }
    };
    (time - offset.fix()).and_utc().timestamp_nanos_opt()
}

#[cfg(test)]
mod tests {
    use super::super::parse::parse_timestamp;
    use super::*;

    #[test]
    fn clocks_that_are_moved_leave_out_times_and_show_others_twice() {
        let zone = Tz::from_str("Europe/Berlin").expect("a zone");
        let check = |text: &str, expected: &str| {
            let time = |text| parse_timestamp(text, "%Y-%m-%d %H:%M").expect("a time") * 1_000;
            assert_eq!(local_to_utc(time(text), &zone), Some(time(expected)), "{text}");
        };
        check("2024-03-31 01:59", "2024-03-31 00:59");
        check("2024-03-31 02:30", "2024-03-31 01:30");
        check("2024-03-31 03:30", "2024-03-31 01:30");
        check("2024-10-27 02:30", "2024-10-27 01:30");
    }
}
