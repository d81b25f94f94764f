//! The periods of a pandas data frame, which are stored as integers that count them from 1970.
//!
//! Each is read as the date or the timestamp at which it starts. Its field is marked with the
//! frequency, and converted by [`super::raw_types`].

use std::collections::HashMap;

use chrono::NaiveDate;
use datafusion::arrow::array::{Array, ArrayData, Int64Array};
use datafusion::arrow::datatypes::{DataType, Date32Type, Field, FieldRef, Int64Type, TimeUnit};
use datafusion::arrow::error::ArrowError;
use serde::Deserialize;

use super::raw_types::with_mark;

pub(super) const MARK: &str = "swath:pandas_period";
const MONTHS: [&str; 12] =
    ["JAN", "FEB", "MAR", "APR", "MAY", "JUN", "JUL", "AUG", "SEP", "OCT", "NOV", "DEC"];
const WEEKDAYS: [&str; 7] = ["SUN", "MON", "TUE", "WED", "THU", "FRI", "SAT"];
/// 1969-12-22, on which week 0 starts if weeks end on Sundays.
const FIRST_WEEK_START: i64 = -10;
/// 1970-01-01 is this many days after a Monday.
const EPOCH_WEEKDAY: i64 = 3;

#[derive(Deserialize)]
struct PandasMetadata {
    columns: Vec<PandasColumn>,
}

#[derive(Deserialize)]
struct PandasColumn {
    field_name: Option<String>,
    /// Such as `period[M]`.
    numpy_type: Option<String>,
}

/// The length of a period, and the start of period 0 in the same unit since 1970.
#[derive(Debug, Clone, Copy)]
pub(super) enum Frequency {
    Months { len: i64, origin: i64 },
    Days { len: i64, origin: i64 },
    BusinessDays,
    Ticks { len: i64, unit: TimeUnit },
}

impl Frequency {
    /// Parses a name such as `Q-MAR`. Periods of `15min` are counted in minutes too.
    fn parse(name: &str) -> Option<Self> {
        let name = name.trim_start_matches(|c: char| c.is_ascii_digit());
        let (unit, end) = name.split_once('-').unwrap_or((name, ""));
        let find_end = |names: &[&str]| names.iter().position(|it| *it == end).map(|it| it as i64);
        let micros = |len: i64| Frequency::Ticks { len, unit: TimeUnit::Microsecond };
        Some(match unit {
            // A fiscal year has the number of the calendar year in which it ends.
            "Y" | "A" => Frequency::Months { len: 12, origin: find_end(&MONTHS)? - 11 },
            "Q" => Frequency::Months { len: 3, origin: find_end(&MONTHS)? - 11 },
            "M" => Frequency::Months { len: 1, origin: 0 },
            "W" => Frequency::Days { len: 7, origin: FIRST_WEEK_START + find_end(&WEEKDAYS)? },
            "D" => Frequency::Days { len: 1, origin: 0 },
            "B" => Frequency::BusinessDays,
            "h" | "H" => micros(3_600_000_000),
            "min" | "T" => micros(60_000_000),
            "s" | "S" => micros(1_000_000),
            "ms" | "L" => micros(1_000),
            "us" | "U" => micros(1),
            "ns" | "N" => Frequency::Ticks { len: 1, unit: TimeUnit::Nanosecond },
            _ => return None,
        })
    }

    pub(super) fn from_mark(field: &Field) -> Option<Self> {
        if *field.data_type() != DataType::Int64 {
            return None;
        }
        Frequency::parse(field.metadata().get(MARK)?)
    }

    pub(super) fn data_type(self) -> DataType {
        match self {
            Frequency::Ticks { unit, .. } => DataType::Timestamp(unit, None),
            _ => DataType::Date32,
        }
    }

    /// The start of a period as a value of [`Frequency::data_type`], unless it is out of range.
    fn find_start(self, period: i64) -> Option<i64> {
        match self {
            Frequency::Months { len, origin } => {
                let months = period.checked_mul(len)?.checked_add(origin)?;
                let year = i32::try_from(1970 + months.div_euclid(12)).ok()?;
                let date = NaiveDate::from_ymd_opt(year, months.rem_euclid(12) as u32 + 1, 1)?;
                Some(Date32Type::from_naive_date(date).into())
            }
            Frequency::Days { len, origin } => period.checked_mul(len)?.checked_add(origin),
            Frequency::BusinessDays => {
                let weekends = period.checked_add(EPOCH_WEEKDAY)?.div_euclid(5);
                period.checked_add(2 * weekends)
            }
            Frequency::Ticks { len, .. } => period.checked_mul(len),
        }
    }

    pub(super) fn decode(self, data: ArrayData) -> Result<ArrayData, ArrowError> {
        let periods = Int64Array::from(data);
        let out_of_range = || ArrowError::CastError("a pandas period is out of range".into());
        if matches!(self, Frequency::Ticks { .. }) {
            let to_ticks = |period: i64| self.find_start(period).ok_or_else(out_of_range);
            let ticks = periods.try_unary::<_, Int64Type, _>(to_ticks)?;
            return ticks.into_data().into_builder().data_type(self.data_type()).build();
        }
        let to_days = |period: i64| {
            let days = self.find_start(period).and_then(|days| i32::try_from(days).ok());
            days.ok_or_else(out_of_range)
        };
        Ok(periods.try_unary::<_, Date32Type, _>(to_days)?.into_data())
    }
}

/// Marks the columns that have periods, according to the `metadata` of their file.
pub(super) fn mark(fields: &mut [FieldRef], metadata: &HashMap<String, String>) {
    let pandas = metadata.get("pandas").filter(|text| text.contains("period["));
    let pandas = pandas.and_then(|text| serde_json::from_str::<PandasMetadata>(text).ok());
    for column in pandas.into_iter().flat_map(|pandas| pandas.columns) {
        if let Some(frequency) = column.find_frequency()
            && let Some(name) = &column.field_name
            && let Some(field) = fields.iter_mut().find(|field| field.name() == name)
            && *field.data_type() == DataType::Int64
        {
            *field = with_mark(field, MARK, frequency);
        }
    }
}

impl PandasColumn {
    fn find_frequency(&self) -> Option<&str> {
        self.numpy_type.as_deref()?.strip_prefix("period[")?.strip_suffix(']')
    }
}
