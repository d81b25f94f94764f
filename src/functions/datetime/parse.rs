//! Timestamp parsing with format strings: `strptime` and `try_strptime`.
//!
//! Both accept one format or a list, of which the first that matches is used. The result has a time
//! zone if a format reads an offset or the name of a zone.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, TimestampMicrosecondArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Field, FieldRef, TimeUnit};
use datafusion::common::Result;
use datafusion::common::cast::as_string_view_array;
use datafusion::logical_expr::{
    ColumnarValue, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    Volatility,
};
use swath_common::error::{Error, ErrorCode};

use super::TIMESTAMP;
use super::format::Format;
use crate::errors::quote_value;

/// `strptime(text, format)`, which fails if a string does not match.
pub(crate) fn strptime() -> ScalarUDF {
    ScalarUDF::new_from_impl(Strptime::new("strptime", false))
}

/// `try_strptime(text, format)`, which returns NULL if a string does not match.
pub(crate) fn try_strptime() -> ScalarUDF {
    ScalarUDF::new_from_impl(Strptime::new("try_strptime", true))
}

/// Parses timestamps in one format, or in the first of a list that matches. The result has a time
/// zone if a format reads an offset.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Strptime {
    name: &'static str,
    /// Whether a string that does not match gives NULL.
    tries: bool,
    signature: Signature,
}

impl Strptime {
    fn new(name: &'static str, tries: bool) -> Self {
        Strptime { name, tries, signature: Signature::any(2, Volatility::Immutable) }
    }

    fn read(&self, text: Option<&str>, formats: &[Format]) -> Result<Option<i64>> {
        let Some(text) = text else { return Ok(None) };
        let time = formats.iter().find_map(|format| format.parse(text));
        if time.is_some() || self.tries || formats.is_empty() {
            return Ok(time);
        }
        let formats: Vec<String> = formats.iter().map(|format| quote_value(&format.text)).collect();
        let error =
            format!("cannot parse {} with format {}", quote_value(text), formats.join(" or "));
        Err(Error::data(error)
            .with_code(ErrorCode::InvalidDatetimeFormat)
            .hint("to get NULL for such values, use try_strptime")
            .into())
    }
}

/// The format, or the list of them, in a row; none if it is NULL.
fn formats_in(formats: &ArrayRef, row: usize) -> Result<Vec<Format>> {
    let strings = match formats.as_list_opt::<i32>() {
        Some(lists) => lists.value(row),
        None => formats.slice(row, 1),
    };
    let strings = cast(&strings, &DataType::Utf8View)?;
    let formats = as_string_view_array(&strings)?.iter().flatten().map(Format::new);
    Ok(formats.collect::<Result<Vec<_>, Error>>()?)
}

impl ScalarUDFImpl for Strptime {
    fn name(&self) -> &str {
        self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(TIMESTAMP)
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs) -> Result<FieldRef> {
        crate::errors::require_cast(
            self.name,
            args.arg_fields[0].data_type(),
            &DataType::Utf8View,
        )?;
        let formats = match args.scalar_arguments[1] {
            Some(formats) => formats_in(&formats.to_array()?, 0)?,
            None => Vec::new(),
        };
        let is_zoned = formats.iter().any(Format::is_zoned);
        let returned = DataType::Timestamp(TimeUnit::Microsecond, is_zoned.then(|| "UTC".into()));
        Ok(Arc::new(Field::new(self.name, returned, true)))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let strings =
            args.args[0].cast_to(&DataType::Utf8View, None)?.to_array(args.number_rows)?;
        let strings = as_string_view_array(&strings)?.iter();
        let times: TimestampMicrosecondArray = match &args.args[1] {
            ColumnarValue::Scalar(formats) => {
                let formats = formats_in(&formats.to_array()?, 0)?;
                let mut times = TimestampMicrosecondArray::builder(args.number_rows);
                for text in strings {
                    times.append_option(self.read(text, &formats)?);
                }
                times.finish()
            }
            ColumnarValue::Array(formats) => {
                let read = |(row, text)| self.read(text, &formats_in(formats, row)?);
                strings.enumerate().map(read).collect::<Result<_>>()?
            }
        };
        let zone = match args.return_field.data_type() {
            DataType::Timestamp(_, zone) => zone.clone(),
            _ => None,
        };
        Ok(ColumnarValue::Array(Arc::new(times.with_timezone_opt(zone))))
    }
}

/// Microseconds since 1970.
#[cfg(test)]
pub(super) fn parse_timestamp(text: &str, format: &str) -> Option<i64> {
    Format::new(format).ok()?.parse(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strings_parse_or_fail() {
        assert_eq!(parse_timestamp("01/02/1970", "%d/%m/%Y"), Some(31 * 86_400_000_000));
        assert_eq!(parse_timestamp("1970-01-01 00:00:01", "%Y-%m-%d %H:%M:%S"), Some(1_000_000));
        assert_eq!(parse_timestamp("1970-01-01 00:00:00.5", "%Y-%m-%d %H:%M:%S.%f"), Some(500_000));
        assert_eq!(parse_timestamp("1970-02", "%Y-%m"), Some(31 * 86_400_000_000));
        assert_eq!(parse_timestamp("1970", "%Y"), Some(0));
        assert_eq!(
            parse_timestamp("12:30 AM", "%I:%M %p"),
            parse_timestamp("1900-01-01 00:30", "%Y-%m-%d %H:%M")
        );
        assert_eq!(parse_timestamp("1700000000", "%s"), Some(1_700_000_000_000_000));
        assert_eq!(parse_timestamp("1970-01-01 -0100", "%Y-%m-%d %z"), Some(3_600_000_000));
        assert_eq!(parse_timestamp("1970-01-01 10", "%Y-%m-%d %I"), Some(36_000_000_000));
        assert_eq!(parse_timestamp("70-032", "%y-%j"), Some(31 * 86_400_000_000));
        assert_eq!(parse_timestamp("x", "%Y"), None);
        assert_eq!(parse_timestamp("1970-01-01", "%Q"), None);
    }
}
