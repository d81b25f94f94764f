//! Time zone conversion: `AT TIME ZONE`, including local times that a daylight saving transition
//! skips or repeats.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::str::FromStr;
use std::sync::Arc;

use datafusion::arrow::array::Int64Array;
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Field, FieldRef, TimeUnit};
use datafusion::common::cast::{as_int64_array, as_string_view_array};
use datafusion::common::{Result, ScalarValue, internal_err};
use datafusion::logical_expr::{
    ColumnarValue, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    Volatility,
};
use swath_common::calendar::SECONDS_PER_DAY;
use swath_common::error::{Error, ErrorCode};
use swath_common::time_zone::{self, local_to_utc, utc_to_local};
use swath_common::zone::{Zone, canonical_name};
use swath_common::zone_offsets::ZoneOffsets;

use super::units::has_nanos;
use crate::cast::timestamp_range::find_far_timestamp;
use crate::errors::{quote_value, wrong_argument_type};

const ZONE_HINT: &str = "use a name or an offset, such as 'Europe/Berlin', 'UTC' or '+02:00'";

/// `x AT TIME ZONE zone`: converts a local time in the zone to an instant, or an instant to the
/// local time there. An instant has the zone in its type if that is a literal, and otherwise UTC.
pub fn at_time_zone() -> ScalarUDF {
    let signature = Signature::any(2, Volatility::Immutable);
    ScalarUDF::new_from_impl(AtTimeZone { is_per_row: false, signature })
}

/// The name of [`at_row_zone`].
pub(crate) const AT_ROW_ZONE: &str = "swath_at_row_zone";

/// [`at_time_zone`] for a computed zone. Its type stays the same if the optimizer folds the zone
/// into a literal.
pub fn at_row_zone() -> ScalarUDF {
    let signature = Signature::any(2, Volatility::Immutable);
    ScalarUDF::new_from_impl(AtTimeZone { is_per_row: true, signature })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct AtTimeZone {
    is_per_row: bool,
    signature: Signature,
}

impl ScalarUDFImpl for AtTimeZone {
    fn name(&self) -> &str {
        if self.is_per_row { AT_ROW_ZONE } else { "at_time_zone" }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        internal_err!("the return type of AT TIME ZONE depends on the time zone argument")
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs) -> Result<FieldRef> {
        let zone_type = args.arg_fields[1].data_type();
        if !zone_type.is_string() && !matches!(zone_type, DataType::Null | DataType::Dictionary(..))
        {
            let error = wrong_argument_type("AT TIME ZONE", "a string", zone_type);
            return Err(error.hint(ZONE_HINT).into());
        }
        crate::errors::require_cast(
            "AT TIME ZONE",
            args.arg_fields[0].data_type(),
            &super::TIMESTAMP,
        )?;
        let literal = args.scalar_arguments[1].and_then(|zone| zone.try_as_str().flatten());
        let zone = literal.filter(|_| !self.is_per_row).map_or("+00:00", canonical_name);
        parse_zone(zone)?;
        let has_zone = matches!(args.arg_fields[0].data_type(), DataType::Timestamp(_, Some(_)));
        let unit = result_unit(args.arg_fields[0].data_type());
        let returned = DataType::Timestamp(unit, (!has_zone).then(|| zone.into()));
        Ok(Arc::new(Field::new(self.name(), returned, true)))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let zone_of = |data_type: &DataType| match data_type {
            DataType::Timestamp(_, zone) => zone.clone(),
            _ => None,
        };
        let given_zone = zone_of(&args.args[0].data_type());
        let is_instant = given_zone.is_some();
        let overflow = || out_of_range("the result of AT TIME ZONE");
        let unit = result_unit(&args.args[0].data_type());
        let times = match args.args[0].cast_to(&DataType::Timestamp(unit, given_zone), None) {
            Ok(times) => cast(&times.to_array(args.number_rows)?, &DataType::Int64)?,
            Err(error) => {
                let far = find_far_timestamp(&args.args[0].to_array(1)?, time_zone::UTC)?;
                return Err(far.map_or(error, |far| out_of_range(&far).into()));
            }
        };
        let times = as_int64_array(&times)?;
        let converted: Int64Array = match &args.args[1] {
            ColumnarValue::Scalar(zone) => match zone.try_as_str().flatten() {
                Some(name) => {
                    let zone = ZoneOffsets::shared(name, parse_zone(name)?);
                    let convert = |time: i64| match is_instant {
                        true => zone.utc_to_local(time, unit),
                        false => zone.local_to_utc(time, unit),
                    };
                    times.try_unary(|time| convert(time).ok_or_else(overflow))?
                }
                None => Int64Array::new_null(times.len()),
            },
            names => {
                let names = names.cast_to(&DataType::Utf8View, None)?.to_array(args.number_rows)?;
                let convert = if is_instant { utc_to_local } else { local_to_utc };
                let mut zones = HashMap::new();
                let mut converted = Vec::with_capacity(times.len());
                for (time, name) in times.iter().zip(as_string_view_array(&names)?) {
                    let Some((time, name)) = time.zip(name) else {
                        converted.push(None);
                        continue;
                    };
                    let zone = match zones.entry(name) {
                        Entry::Occupied(known) => *known.get(),
                        Entry::Vacant(new) => *new.insert(parse_zone(name)?),
                    };
                    converted.push(Some(convert(time, unit, &zone).ok_or_else(overflow)?));
                }
                converted.into()
            }
        };
        Ok(ColumnarValue::Array(cast(&converted, args.return_type())?))
    }
}

/// The first instant of a day since 1970, as a value of a TIMESTAMPTZ type. `None` for other types,
/// and if a transition skips or repeats that midnight.
pub(crate) fn start_of_day(day: i64, data_type: &DataType) -> Option<ScalarValue> {
    let DataType::Timestamp(unit, Some(name)) = data_type else { return None };
    let zone = ZoneOffsets::shared(name, name.parse().ok()?);
    let seconds = zone.unique_instant(day.checked_mul(SECONDS_PER_DAY)?)?;
    let ticks = seconds.checked_mul(time_zone::ticks_per_second(*unit))?;
    ScalarValue::Int64(Some(ticks)).cast_to(data_type).ok()
}

fn out_of_range(what: &str) -> Error {
    Error::far_timestamp(what)
        .hint("first cast the value to TIMESTAMPTZ(6) or TIMESTAMP, which have microseconds")
}

pub(super) fn parse_zone(name: &str) -> Result<Zone, Error> {
    Zone::from_str(canonical_name(name)).map_err(|_| {
        Error::sql(format!("unknown time zone {}", quote_value(name)))
            .with_code(ErrorCode::InvalidParameterValue)
            .hint(ZONE_HINT)
    })
}

fn result_unit(given: &DataType) -> TimeUnit {
    if has_nanos(given) { TimeUnit::Nanosecond } else { TimeUnit::Microsecond }
}

#[cfg(test)]
mod tests {
    use super::super::parse::parse_timestamp;
    use super::*;

    #[test]
    fn transitions_skip_and_repeat_local_times() {
        let zone = Zone::from_str("Europe/Berlin").expect("a zone");
        let check = |text: &str, expected: &str| {
            let time = |text| parse_timestamp(text, "%Y-%m-%d %H:%M").expect("a time") * 1_000;
            assert_eq!(
                local_to_utc(time(text), TimeUnit::Nanosecond, &zone),
                Some(time(expected)),
                "{text}"
            );
        };
        check("2024-03-31 01:59", "2024-03-31 00:59");
        check("2024-03-31 02:30", "2024-03-31 01:30");
        check("2024-03-31 03:30", "2024-03-31 01:30");
        check("2024-10-27 02:30", "2024-10-27 01:30");
    }
}
