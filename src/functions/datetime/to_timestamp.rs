//! Corrections to `to_timestamp(seconds)`. DataFusion 55 returns the year 2262 for every DOUBLE
//! that is too large and 1970 for NaN, and counts integer seconds from 1970 in local time.
//!
//! In this function and its variants for other units, a valid timestamp that nanoseconds cannot hold
//! is an error that TRY does not turn into NULL.

use std::ops::Range;

use chrono::{NaiveDate, NaiveDateTime};
use datafusion::arrow::array::AsArray;
use datafusion::arrow::datatypes::{DataType, Float64Type, TimeUnit};
use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::{
    ColumnarValue, Documentation, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
};
use datafusion::prelude::SessionContext;

use crate::common::error::{Detail, Error, ErrorCode};
use crate::functions::cast::timestamp_range::find_far_timestamp;
use crate::functions::errors::quote_value;

/// As many as a BIGINT of nanoseconds holds.
const SECONDS_MAX: f64 = 9_223_372_036.0;
/// The seconds of the years 1 to 9999.
const CALENDAR_SECONDS: Range<f64> = -62_135_596_800.0..253_402_300_800.0;

/// Replaces the functions in a context.
pub(crate) fn register(context: &SessionContext) {
    for suffix in ["", "_seconds", "_millis", "_micros", "_nanos"] {
        let Ok(inner) = context.udf(&format!("to_timestamp{suffix}")) else { continue };
        context.register_udf(ToTimestamp { inner: inner.as_ref().clone() }.into());
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct ToTimestamp {
    inner: ScalarUDF,
}

impl ScalarUDFImpl for ToTimestamp {
    as_inner! {
        fn name(&self) -> &str;
        fn signature(&self) -> &Signature;
        fn return_type(&self, types: &[DataType]) -> Result<DataType>;
        fn documentation(&self) -> Option<&Documentation>;
    }

    fn with_updated_config(&self, config: &ConfigOptions) -> Option<ScalarUDF> {
        self.inner.inner().with_updated_config(config).map(|inner| ToTimestamp { inner }.into())
    }

    fn invoke_with_args(&self, mut args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let Some(count) = args.args.first_mut().filter(|given| given.data_type().is_numeric())
        else {
            let given = args.args.clone();
            return self.inner.invoke_with_args(args).map_err(|error| {
                match find_far_value(&given) {
                    Ok(Some(far)) => Error::far_timestamp(&far)
                        .hint("for other years, cast to TIMESTAMPTZ(6) or use strptime")
                        .into(),
                    _ => error,
                }
            });
        };
        if self.name() == "to_timestamp" {
            check_range(count)?;
            if count.data_type().is_integer() {
                let instant = DataType::Timestamp(TimeUnit::Second, Some("+00:00".into()));
                *count = count.cast_to(&DataType::Int64, None)?.cast_to(&instant, None)?;
            }
        }
        self.inner.invoke_with_args(args)
    }
}

/// The first value that is a valid timestamp outside the range of nanoseconds, in quotes. The
/// arguments are the values and then their formats.
fn find_far_value(args: &[ColumnarValue]) -> Result<Option<String>> {
    if let [values] = args {
        return find_far_timestamp(&values.to_array(1)?, "+00:00");
    }
    let strings = args.iter().map(|arg| arg.cast_to(&DataType::Utf8View, None));
    let strings = ColumnarValue::values_to_arrays(&strings.collect::<Result<Vec<_>>>()?)?;
    let Some((strings, formats)) = strings.split_first() else { return Ok(None) };
    Ok(strings.as_string_view().iter().enumerate().find_map(|(row, text)| {
        let text = text?;
        let time = formats.iter().find_map(|formats| {
            let format = formats.as_string_view().value(row);
            let midnight = |_| NaiveDate::parse_from_str(text, format).map(NaiveDateTime::from);
            NaiveDateTime::parse_from_str(text, format).or_else(midnight).ok()
        })?;
        time.and_utc().timestamp_nanos_opt().is_none().then(|| quote_value(text))
    }))
}

fn check_range(seconds: &ColumnarValue) -> Result<()> {
    let seconds = seconds.cast_to(&DataType::Float64, None)?.into_array(1)?;
    let mut values = seconds.as_primitive::<Float64Type>().iter().flatten();
    let Some(far) = values.find(|value| !(-SECONDS_MAX..=SECONDS_MAX).contains(value)) else {
        return Ok(());
    };
    let message =
        format!("epoch value {far:?} is out of range for to_timestamp (years 1678 to 2262)");
    let mut error = Error::data(message).with_code(ErrorCode::DatetimeOverflow);
    if CALENDAR_SECONDS.contains(&far) {
        error = error
            .with_detail(Detail::FarTimestamp)
            .hint("for other years: to_timestamp_micros(x * 1000000)");
    }
    Err(error.hint("if the value is in milliseconds: to_timestamp_millis(x)").into())
}
