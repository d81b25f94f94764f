//! Time bucketing: `date_bin` and `date_trunc`.
//!
//! The DataFusion versions compute in nanoseconds, which cover the years 1678 to 2261. Outside that
//! range `date_bin` returns an error instead of NULL, and `date_trunc` falls back to calendar
//! arithmetic.

use std::sync::Arc;

use chrono::{DateTime, Datelike, NaiveDate, TimeDelta};
use datafusion::arrow::array::{Array, TimestampMicrosecondArray};
use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::common::cast::as_timestamp_microsecond_array;
use datafusion::common::{Result, ScalarValue};
use datafusion::functions::datetime;
use datafusion::logical_expr::sort_properties::{ExprProperties, SortProperties};
use datafusion::logical_expr::{
    ColumnarValue, Documentation, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    Volatility,
};

use super::TIMESTAMP;
use crate::common::error::{Error, ErrorCode};
use crate::functions::errors::wrong_argument_type;
use crate::functions::operators::length;

/// `date_bin(width, time)`: DataFusion's, with errors for a negative width and a time out of range.
pub(crate) fn date_bin() -> ScalarUDF {
    ScalarUDF::new_from_impl(DateBin { inner: datetime::date_bin() })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct DateBin {
    inner: Arc<ScalarUDF>,
}

impl ScalarUDFImpl for DateBin {
    as_inner! {
        fn name(&self) -> &str;
        fn signature(&self) -> &Signature;
        fn return_type(&self, arguments: &[DataType]) -> Result<DataType>;
        fn documentation(&self) -> Option<&Documentation>;
        fn output_ordering(&self, input: &[ExprProperties]) -> Result<SortProperties>;
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        if let Some(ColumnarValue::Scalar(ScalarValue::IntervalMonthDayNano(Some(width)))) =
            args.args.first()
            && length(*width) <= 0
        {
            let error = Error::sql("the width of a time bucket must be positive")
                .with_code(ErrorCode::InvalidParameterValue);
            return Err(error.hint("example: time_bucket(INTERVAL '2 hours', x)").into());
        }
        let null_count = |values: &ColumnarValue| match values {
            ColumnarValue::Array(array) => array.null_count(),
            ColumnarValue::Scalar(value) if value.is_null() => usize::MAX,
            ColumnarValue::Scalar(_) => 0,
        };
        let given_count = args.args.iter().map(null_count).max();
        let bins = self.inner.invoke_with_args(args)?;
        if Some(null_count(&bins)) > given_count {
            let error =
                Error::data("timestamp is out of range for `date_bin` (years 1678 to 2261)")
                    .with_code(ErrorCode::DatetimeOverflow);
            return Err(error.hint("for other years, use date_trunc('day', x)").into());
        }
        Ok(bins)
    }
}

/// `date_trunc(part, time)`: DataFusion's, and where that does not reach, one by the calendar.
pub(crate) fn date_trunc() -> ScalarUDF {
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
            DataType::Time32(_) | DataType::Time64(_) => self.inner.return_type(arguments),
            other if other.is_string() || other.is_null() => Ok(TIMESTAMP),
            DataType::Date32 | DataType::Date64 => Ok(TIMESTAMP),
            other => {
                let error = wrong_argument_type("date_trunc", "a date, time or timestamp", other);
                Err(error.hint("add a cast: date_trunc('month', x::DATE)").into())
            }
        }
    }

    fn invoke_with_args(&self, mut args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let wanted = args.return_field.data_type().clone();
        args.args[1] = args.args[1].cast_to(&wanted, None)?;
        args.arg_fields[1] = Arc::new(Field::new("", wanted.clone(), true));
        let part = match &args.args[0] {
            ColumnarValue::Scalar(part) => part.try_as_str().flatten().map(str::to_lowercase),
            ColumnarValue::Array(_) => None,
        };
        let times = args.args[1].clone();
        let near = self.inner.invoke_with_args(args);
        match (near, part, times) {
            (Err(_), Some(part), times) if wanted == TIMESTAMP && truncate(0, &part).is_some() => {
                let rows = match &times {
                    ColumnarValue::Array(array) => array.len(),
                    ColumnarValue::Scalar(_) => 1,
                };
                let array = times.to_array(rows)?;
                let cut: TimestampMicrosecondArray =
                    as_timestamp_microsecond_array(&array)?.unary_opt(|time| truncate(time, &part));
                Ok(match times {
                    ColumnarValue::Array(_) => ColumnarValue::Array(Arc::new(cut)),
                    ColumnarValue::Scalar(_) => {
                        ColumnarValue::Scalar(ScalarValue::try_from_array(&cut, 0)?)
                    }
                })
            }
            (near, ..) => near,
        }
    }
}

/// The beginning of the part of time that a moment lies in, in microseconds.
fn truncate(time: i64, part: &str) -> Option<i64> {
    let moment = DateTime::from_timestamp_micros(time)?;
    let date = moment.date_naive();
    let first = match part {
        "year" => date.with_day(1)?.with_month(1)?,
        "decade" => NaiveDate::from_ymd_opt(date.year().div_euclid(10) * 10, 1, 1)?,
        "century" => NaiveDate::from_ymd_opt((date.year() - 1).div_euclid(100) * 100 + 1, 1, 1)?,
        "quarter" => date.with_day(1)?.with_month0(date.month0() / 3 * 3)?,
        "month" | "mon" => date.with_day(1)?,
        "week" => date - TimeDelta::days(i64::from(date.weekday().num_days_from_monday())),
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
    fn parts_begin_where_the_calendar_says() {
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
