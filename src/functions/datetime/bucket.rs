//! `date_trunc`.
//!
//! DataFusion computes in nanoseconds, which cover the years 1678 to 2261. Outside that range this
//! falls back to calendar arithmetic, as it does for the parts that DataFusion does not have. In a
//! named zone it also does so after 2099, and in the years with offsets that have seconds, which
//! DataFusion ignores, and for days and longer parts, which DataFusion splits in two if a clock
//! change repeats midnight.

use std::collections::BTreeMap;
use std::sync::Arc;

use chrono::{DateTime, Datelike, NaiveDate, Weekday};
use datafusion::arrow::array::{Array, ArrayRef, Int64Array, UInt64Array, new_null_array};
use datafusion::arrow::compute::{cast, interleave, take};
use datafusion::arrow::datatypes::{DataType, Field, IntervalUnit, TimeUnit};
use datafusion::common::cast::{as_int64_array, as_string_view_array};
use datafusion::common::{Result, ScalarValue};
use datafusion::functions::datetime;
use datafusion::logical_expr::sort_properties::{ExprProperties, SortProperties};
use datafusion::logical_expr::{
    ColumnarValue, Documentation, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    Volatility,
};
use swath_common::error::{Error, ErrorCode};
use swath_common::time_zone::is_utc;
use swath_common::zone::has_irregular_offsets;
use swath_common::zone_offsets::ZoneOffsets;

use super::interval_trunc::truncate_intervals;
use super::parts::unit_of_date_part;
use super::{TIMESTAMP, nanos_per};

/// `date_trunc(part, time)`: DataFusion's function, with a fallback to calendar arithmetic.
pub fn date_trunc() -> ScalarUDF {
    let signature = Signature::any(2, Volatility::Immutable);
    ScalarUDF::new_from_impl(DateTrunc { inner: datetime::date_trunc(), signature })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct DateTrunc {
    inner: Arc<ScalarUDF>,
    signature: Signature,
}

impl ScalarUDFImpl for DateTrunc {
    fn name(&self) -> &str {
        "date_trunc"
    }

    as_inner! {
        fn aliases(&self) -> &[String];
        fn documentation(&self) -> Option<&Documentation>;
        fn output_ordering(&self, input: &[ExprProperties]) -> Result<SortProperties>;
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, arguments: &[DataType]) -> Result<DataType> {
        match &arguments[1] {
            time @ DataType::Timestamp(..) => Ok(time.clone()),
            time @ (DataType::Time32(_) | DataType::Time64(_)) => Ok(time.clone()),
            difference @ DataType::Duration(_) => Ok(difference.clone()),
            DataType::Interval(_) => Ok(DataType::Interval(IntervalUnit::MonthDayNano)),
            other if other.is_string() || other.is_null() => Ok(TIMESTAMP),
            DataType::Date32 | DataType::Date64 => Ok(TIMESTAMP),
            other => Err(super::not_a_time("date_trunc", other).into()),
        }
    }

    fn invoke_with_args(&self, mut args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let wanted = args.return_field.data_type().clone();
        args.args[1] = args.args[1].cast_to(&wanted, None)?;
        args.arg_fields[1] = Arc::new(Field::new("", wanted.clone(), true));
        let ColumnarValue::Scalar(part) = &args.args[0] else {
            return self.truncate_by_row(&args).map(ColumnarValue::Array);
        };
        match part.cast_to(&DataType::Utf8)?.try_as_str().flatten() {
            Some(part) => self.truncate_all(part, &args),
            None => ScalarValue::try_from(&wanted).map(ColumnarValue::Scalar),
        }
    }
}

impl DateTrunc {
    /// Truncates the second argument, which has the return type, to one part.
    fn truncate_all(&self, part: &str, args: &ScalarFunctionArgs) -> Result<ColumnarValue> {
        let unit = unit_of_date_part(part);
        if matches!(args.return_type(), DataType::Duration(_) | DataType::Interval(_)) {
            let intervals = args.args[1].to_array(args.number_rows)?;
            return truncate_intervals(&intervals, &unit).map(ColumnarValue::Array);
        }
        let by_inner = || {
            let mut inner_args = args.clone();
            inner_args.args[0] = ColumnarValue::Scalar(ScalarValue::from(unit.as_str()));
            self.inner.invoke_with_args(inner_args)
        };
        let (DataType::Timestamp(tick, zone), Some(_)) = (args.return_type(), truncate(0, &unit))
        else {
            return by_inner();
        };
        let by_calendar = || {
            let times = args.args[1].to_array(args.number_rows)?;
            truncate_by_calendar(&times, *tick, zone.as_deref(), &unit).map(ColumnarValue::Array)
        };
        let is_local_date =
            is_day_or_longer(&unit) && zone.as_deref().is_some_and(|it| !is_utc(it));
        if is_local_date || has_irregular_offsets(&args.args[1].to_array(1)?) {
            return by_calendar();
        }
        by_inner().or_else(|_| by_calendar())
    }

    /// Truncates the rows of each part together, and restores their order.
    fn truncate_by_row(&self, args: &ScalarFunctionArgs) -> Result<ArrayRef> {
        let parts = args.args[0].cast_to(&DataType::Utf8View, None)?.to_array(args.number_rows)?;
        let times = args.args[1].to_array(args.number_rows)?;
        let mut rows_by_part: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
        for (row, part) in as_string_view_array(&parts)?.iter().enumerate() {
            if let Some(part) = part {
                rows_by_part.entry(part).or_default().push(row as u64);
            }
        }
        // Rows without a part keep pointing at this NULL.
        let mut results = vec![new_null_array(args.return_type(), 1)];
        let mut sources = vec![(0, 0); times.len()];
        let mut group = args.clone();
        for (part, rows) in rows_by_part {
            for (position, row) in rows.iter().enumerate() {
                sources[*row as usize] = (results.len(), position);
            }
            group.number_rows = rows.len();
            group.args[1] = ColumnarValue::Array(take(&times, &UInt64Array::from(rows), None)?);
            results.push(self.truncate_all(part, &group)?.into_array(group.number_rows)?);
        }
        let results: Vec<&dyn Array> = results.iter().map(|result| result.as_ref()).collect();
        Ok(interleave(&results, &sources)?)
    }
}

/// Whether a part is a day or longer.
fn is_day_or_longer(unit: &str) -> bool {
    !matches!(unit, "hour" | "minute") && !unit.ends_with("second")
}

/// Truncates timestamps of any precision by the calendar of their zone.
fn truncate_by_calendar(
    times: &ArrayRef,
    tick: TimeUnit,
    zone: Option<&str>,
    unit: &str,
) -> Result<ArrayRef> {
    const SECOND: i128 = 1_000_000_000;
    let zone = match zone {
        // Offsets are whole seconds, so they do not affect the smaller parts.
        Some(name) if !unit.ends_with("second") => Some(ZoneOffsets::shared(name, name.parse()?)),
        _ => None,
    };
    let (nanos_per_tick, is_date) = (nanos_per(tick), is_day_or_longer(unit));
    let truncate_nanos = |nanos: i128| {
        let micros = i64::try_from(nanos.div_euclid(1_000)).ok()?;
        Some(i128::from(truncate(micros, unit)?) * 1_000)
    };
    let start_of = |ticks: i64| {
        let nanos = i128::from(ticks) * nanos_per_tick;
        let start = match &zone {
            None => truncate_nanos(nanos)?,
            Some(zone) => {
                let time = i64::try_from(nanos.div_euclid(SECOND)).ok()?;
                let local = i128::from(zone.utc_to_local(time, TimeUnit::Second)?) * SECOND;
                let start = i64::try_from(truncate_nanos(local)? / SECOND).ok()?;
                i128::from(zone.truncated_instant(start, time, is_date)?) * SECOND
            }
        };
        i64::try_from(start / nanos_per_tick).ok()
    };
    let ticks = cast(times, &DataType::Int64)?;
    let starts: Int64Array = as_int64_array(&ticks)?.try_unary(|ticks| {
        start_of(ticks).ok_or_else(|| {
            Error::data(format!("the start of the {unit} is out of range for its timestamp type"))
                .with_code(ErrorCode::DatetimeOverflow)
                .hint("add a cast: x::TIMESTAMP")
        })
    })?;
    Ok(cast(&starts, times.data_type())?)
}

/// Truncates a timestamp in microseconds to a date part.
fn truncate(time: i64, part: &str) -> Option<i64> {
    let moment = DateTime::from_timestamp_micros(time)?;
    let date = moment.date_naive();
    let first = match part {
        "year" => date.with_day(1)?.with_month(1)?,
        "isoyear" => NaiveDate::from_isoywd_opt(date.iso_week().year(), 1, Weekday::Mon)?,
        "decade" => NaiveDate::from_ymd_opt(date.year().div_euclid(10) * 10, 1, 1)?,
        "century" => NaiveDate::from_ymd_opt((date.year() - 1).div_euclid(100) * 100 + 1, 1, 1)?,
        "quarter" => date.with_day(1)?.with_month0(date.month0() / 3 * 3)?,
        "month" => date.with_day(1)?,
        "week" => date.week(Weekday::Mon).checked_first_day()?,
        "day" => date,
        "hour" => return Some(time - time.rem_euclid(3_600_000_000)),
        "minute" => return Some(time - time.rem_euclid(60_000_000)),
        "second" => return Some(time - time.rem_euclid(1_000_000)),
        "millisecond" => return Some(time - time.rem_euclid(1_000)),
        "microsecond" => return Some(time),
        _ => return None,
    };
    Some(first.and_time(Default::default()).and_utc().timestamp_micros())
}

#[cfg(test)]
mod tests {
    use super::super::parse::parse_timestamp;
    use super::*;

    #[test]
    fn truncation_follows_the_calendar() {
        let check = |part: &str, expected: &str| {
            let time = |text| parse_timestamp(text, "%Y-%m-%d %H:%M:%S").expect("a time");
            assert_eq!(truncate(time("9999-12-31 23:59:58"), part), Some(time(expected)), "{part}");
        };
        check("year", "9999-01-01 00:00:00");
        check("quarter", "9999-10-01 00:00:00");
        check("month", "9999-12-01 00:00:00");
        check("week", "9999-12-27 00:00:00");
        check("day", "9999-12-31 00:00:00");
        check("minute", "9999-12-31 23:59:00");
    }
}
