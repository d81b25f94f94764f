//! Dates, times and timestamps as Python objects, which have microseconds and the years 1 to 9999.

use chrono::{DateTime, Datelike, NaiveDateTime, Timelike};
use pyo3::exceptions::{PyOverflowError, PyValueError};
use pyo3::prelude::*;
use pyo3::types::{PyDate, PyDateTime, PyTime, PyTzInfo};

const MICROS_PER_DAY: i128 = 86_400_000_000;

pub(crate) fn days_to_micros(days: i64) -> i128 {
    i128::from(days) * MICROS_PER_DAY
}

/// Rounds down.
pub(crate) fn to_micros(value: i64, units_per_second: i64) -> i128 {
    match units_per_second {
        1_000_000_000 => value.div_euclid(1000).into(),
        units => i128::from(value) * i128::from(1_000_000 / units),
    }
}

pub(crate) fn to_date(py: Python<'_>, micros: i128) -> PyResult<Bound<'_, PyAny>> {
    let at = split(micros)?;
    Ok(PyDate::new(py, at.year(), at.month() as u8, at.day() as u8)?.into_any())
}

pub(crate) fn to_time(py: Python<'_>, micros: i128) -> PyResult<Bound<'_, PyAny>> {
    if !(0..MICROS_PER_DAY).contains(&micros) {
        return Err(PyValueError::new_err("time is out of range"));
    }
    let (hour, minute, second, micros) = time_parts(split(micros)?);
    Ok(PyTime::new(py, hour, minute, second, micros, None)?.into_any())
}

/// With `utc`, the result is aware.
pub(crate) fn to_timestamp<'py>(
    py: Python<'py>,
    micros: i128,
    utc: Option<&Bound<'py, PyTzInfo>>,
) -> PyResult<Bound<'py, PyAny>> {
    let at = split(micros)?;
    let (year, month, day) = (at.year(), at.month() as u8, at.day() as u8);
    let (hour, minute, second, micros) = time_parts(at);
    Ok(PyDateTime::new(py, year, month, day, hour, minute, second, micros, utc)?.into_any())
}

fn split(micros: i128) -> PyResult<NaiveDateTime> {
    let at = i64::try_from(micros).ok().and_then(DateTime::from_timestamp_micros);
    at.map(|at| at.naive_utc()).ok_or_else(|| PyOverflowError::new_err("date value out of range"))
}

fn time_parts(at: NaiveDateTime) -> (u8, u8, u8, u32) {
    (at.hour() as u8, at.minute() as u8, at.second() as u8, at.nanosecond() / 1000)
}
