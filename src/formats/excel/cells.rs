//! Typed cells: the kind of each value in a sheet, and its text.
//!
//! Numbers, dates and times are kept in SQL notation, which the decoders of all column types read
//! exactly or not at all.

use std::fmt::Write;

use calamine::{DataRef, ExcelDateTime};
use chrono::{NaiveDate, TimeDelta};
use swath_common::error::Error;
use swath_common::values::parse::{DateOrder, Notation, parse_time};

use super::number_format::NumberFormat;
use super::range::Position;
use super::workbook::limit_error;

/// The limit for the values of one sheet, including the delimiters between empty cells.
///
/// Limit (Reading): Size of the values of one sheet, as CSV
pub(super) const TEXT_LEN_MAX_BYTES: usize = 1 << 30;
const MILLIS_PER_DAY: f64 = 86_400_000.0;
/// The serial numbers of the years 100 to 9999.
const SERIAL_DAYS: std::ops::Range<f64> = -657_434.0..2_958_466.0;
/// A larger value in a time format is a timestamp whose date is hidden, not a duration.
const TIME_DAYS_MAX: f64 = 3653.0;
/// The nanoseconds of an interval hold a little more than this.
const DURATION_DAYS_MAX: f64 = 100_000.0;

/// The type of a cell.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// A string, or an error such as `#DIV/0!`.
    Text,
    Number,
    /// A number that is shown as a percentage. Its text is the fraction.
    Percent,
    /// An integer that is shown with leading zeros. Its text has them.
    Padded,
    Boolean,
    /// A date or a timestamp.
    Date,
    Time,
    Duration,
}

impl Kind {
    pub(super) fn is_number(self) -> bool {
        matches!(self, Kind::Number | Kind::Percent | Kind::Padded)
    }
}

/// A cell that has a value.
#[derive(Debug, Clone, Copy)]
pub(super) struct Cell {
    pub(super) position: Position,
    pub(super) kind: Kind,
    /// The start and the end of its text in [`Strings`].
    span: (u32, u32),
}

/// The sheet needs more than [`TEXT_LEN_MAX_BYTES`].
#[derive(Debug)]
pub(super) struct TooLarge;

impl From<TooLarge> for Error {
    fn from(_: TooLarge) -> Self {
        limit_error("the sheet", TEXT_LEN_MAX_BYTES as u64)
            .hint("to read a part of it: read_xlsx(.., range => 'A1:Z100000')")
    }
}

/// The text of all cells of a sheet, one after the other.
#[derive(Default)]
pub(super) struct Strings(String);

impl Strings {
    /// Stores a value. The empty string, which formulas return to look blank, is no cell.
    pub(super) fn add(
        &mut self,
        position: Position,
        value: &DataRef,
        format: NumberFormat,
    ) -> Result<Option<Cell>, TooLarge> {
        let start = self.0.len();
        let kind = write_value(&mut self.0, value, format);
        if self.0.len() > TEXT_LEN_MAX_BYTES {
            return Err(TooLarge);
        }
        let span = (start as u32, self.0.len() as u32);
        Ok((span.0 < span.1).then_some(Cell { position, kind, span }))
    }

    pub(super) fn len_bytes(&self) -> usize {
        self.0.len()
    }

    /// The value of a cell in a VARCHAR column.
    pub(super) fn text(&self, cell: &Cell) -> &str {
        &self.0[cell.span.0 as usize..cell.span.1 as usize]
    }

    /// The same without the zeros that a number format adds.
    pub(super) fn unpadded(&self, cell: &Cell) -> &str {
        let text = self.text(cell);
        match cell.kind {
            Kind::Padded => &text[text.find(|digit| digit != '0').unwrap_or(text.len() - 1)..],
            _ => text,
        }
    }
}

fn write_value(out: &mut String, value: &DataRef, format: NumberFormat) -> Kind {
    match value {
        DataRef::Empty => Kind::Text,
        DataRef::Int(number) => write_number(out, *number as f64, format),
        DataRef::Float(number) => write_number(out, *number, format),
        DataRef::Bool(flag) => write_as(out, Kind::Boolean, flag),
        DataRef::String(text) => write_text(out, Kind::Text, text),
        DataRef::SharedString(text) => write_text(out, Kind::Text, text),
        DataRef::Error(error) => write_as(out, Kind::Text, error),
        DataRef::DateTime(serial) => write_serial(out, serial, format),
        DataRef::DateTimeIso(text) => write_iso_date(out, text),
        DataRef::DurationIso(text) => match parse_iso_days(text) {
            Some(days) => write_clock(out, days, format == NumberFormat::Duration),
            None => write_as(out, Kind::Text, text),
        },
    }
}

fn write_text(out: &mut String, kind: Kind, text: &str) -> Kind {
    out.push_str(text);
    kind
}

fn write_as(out: &mut String, kind: Kind, value: impl std::fmt::Display) -> Kind {
    // Writing to a String cannot fail.
    let _ = write!(out, "{value}");
    kind
}

fn write_number(out: &mut String, number: f64, format: NumberFormat) -> Kind {
    let kind = if format == NumberFormat::Percent { Kind::Percent } else { Kind::Number };
    // DECIMAL columns do not read the exponent that `{:?}` gives to small numbers.
    if (1e-20..1e-4).contains(&number.abs()) {
        return write_as(out, kind, number);
    }
    if number.fract() != 0.0 || number.abs() > (1u64 << 53) as f64 {
        return write_as(out, kind, format_args!("{number:?}"));
    }
    let integer = number as i64;
    let digit_count = integer.checked_ilog10().unwrap_or(0) + 1;
    match format {
        NumberFormat::Padded(width) if integer >= 0 && digit_count < u32::from(width) => {
            let width = usize::from(width);
            write_as(out, Kind::Padded, format_args!("{integer:0width$}"))
        }
        _ => write_text(out, kind, itoa::Buffer::new().format(integer)),
    }
}

/// Writes a number of days that is formatted as a date, a time or a duration.
fn write_serial(out: &mut String, serial: &ExcelDateTime, format: NumberFormat) -> Kind {
    let days = serial.as_f64();
    let is_time =
        format == NumberFormat::Time && days < TIME_DAYS_MAX || (0.0..1.0).contains(&days);
    if serial.is_duration() || is_time {
        return write_clock(out, days, serial.is_duration());
    }
    if !SERIAL_DAYS.contains(&days) {
        return write_number(out, days, NumberFormat::Other);
    }
    let (year, month, day, hour, minute, second, milli) = serial.to_ymd_hms_milli();
    if days < 0.0 {
        // calamine gives the epoch for these. LibreOffice counts them from 1899-12-30.
        let epoch = match year {
            1904 => NaiveDate::from_ymd_opt(1904, 1, 1),
            _ => NaiveDate::from_ymd_opt(1899, 12, 30),
        };
        let millis = (days * MILLIS_PER_DAY).round() as i64;
        let (whole, rest) = (millis.div_euclid(86_400_000), millis.rem_euclid(86_400_000));
        return write_date(out, epoch.unwrap_or_default() + TimeDelta::days(whole), rest as u64);
    }
    let seconds = u64::from(hour) * 3600 + u64::from(minute) * 60 + u64::from(second);
    let date = format_args!("{year:04}-{month:02}-{day:02}");
    let kind = write_date(out, date, seconds * 1000 + u64::from(milli));
    // Excel has a 29 February 1900, which is not a date.
    if (year, month, day) == (1900, 2, 29) { Kind::Text } else { kind }
}

fn write_date(out: &mut String, date: impl std::fmt::Display, millis: u64) -> Kind {
    write_as(out, Kind::Date, date);
    if millis > 0 {
        out.push(' ');
        write_millis(out, millis);
    }
    Kind::Date
}

fn write_iso_date(out: &mut String, text: &str) -> Kind {
    let kind = if Notation::default().moment(text.as_bytes(), DateOrder::Iso).is_some() {
        Kind::Date
    } else if parse_time(text.as_bytes()).is_some() {
        Kind::Time
    } else {
        Kind::Text
    };
    write_as(out, kind, text)
}

/// Writes a time of day, or a duration if the cell is one or the value is not within a day.
fn write_clock(out: &mut String, days: f64, is_duration: bool) -> Kind {
    if !(0.0..DURATION_DAYS_MAX).contains(&days.abs()) {
        return write_number(out, days, NumberFormat::Other);
    }
    let millis = (days * MILLIS_PER_DAY).round();
    if millis < 0.0 {
        out.push('-');
    }
    write_millis(out, millis.abs() as u64);
    if is_duration || !(0.0..MILLIS_PER_DAY).contains(&millis) {
        Kind::Duration
    } else {
        Kind::Time
    }
}

/// Writes `hh:mm:ss`, with milliseconds if there are any. Hours may exceed 23.
fn write_millis(out: &mut String, millis: u64) {
    let (hours, minutes, seconds) = (millis / 3_600_000, millis / 60_000 % 60, millis / 1000 % 60);
    let _ = match millis % 1000 {
        0 => write!(out, "{hours:02}:{minutes:02}:{seconds:02}"),
        fraction => write!(out, "{hours:02}:{minutes:02}:{seconds:02}.{fraction:03}"),
    };
}

/// The days in a duration such as `PT10H30M00S`, which is how OpenDocument stores times.
fn parse_iso_days(text: &str) -> Option<f64> {
    let (sign, unsigned) = text.strip_prefix('-').map_or((1.0, text), |rest| (-1.0, rest));
    let parts = unsigned.strip_prefix('P')?;
    let (days, mut rest) = parts.split_once('T').unwrap_or((parts, ""));
    let mut total: f64 =
        if days.is_empty() { 0.0 } else { days.strip_suffix('D')?.parse().ok()? };
    for (unit, per_day) in [('H', 24.0), ('M', 1440.0), ('S', 86_400.0)] {
        if let Some((amount, after)) = rest.split_once(unit) {
            total += amount.parse::<f64>().ok()? / per_day;
            rest = after;
        }
    }
    rest.is_empty().then_some(sign * total)
}

#[cfg(test)]
mod tests {
    use calamine::ExcelDateTimeType::{DateTime, TimeDelta};

    use super::*;

    #[test]
    fn cells_have_a_kind_and_sql_notation() {
        use NumberFormat::{Other, Padded, Time};
        let serial = |days, kind| DataRef::DateTime(ExcelDateTime::new(days, kind, false));
        let iso = |text: &str| DataRef::DurationIso(text.to_string());
        let cases = [
            (DataRef::Float(3.0), Other, Kind::Number, "3"),
            (DataRef::Float(1e-7), Other, Kind::Number, "0.0000001"),
            (DataRef::Float(501.0), Padded(5), Kind::Padded, "00501"),
            (DataRef::Float(90210.0), Padded(5), Kind::Number, "90210"),
            (DataRef::Float(1.5), Padded(5), Kind::Number, "1.5"),
            (serial(45292.0, DateTime), Other, Kind::Date, "2024-01-01"),
            (serial(45292.75, DateTime), Time, Kind::Date, "2024-01-01 18:00:00"),
            (serial(-1.25, DateTime), Other, Kind::Date, "1899-12-28 18:00:00"),
            (serial(1.5, DateTime), Other, Kind::Date, "1900-01-01 12:00:00"),
            (serial(1.5, DateTime), Time, Kind::Duration, "36:00:00"),
            (serial(0.5, DateTime), Time, Kind::Time, "12:00:00"),
            (serial(-0.5, TimeDelta), Other, Kind::Duration, "-12:00:00"),
            (iso("PT10H30M00.5S"), Other, Kind::Time, "10:30:00.500"),
            (iso("-P1DT5M"), Other, Kind::Duration, "-24:05:00"),
        ];
        let mut strings = Strings::default();
        for (value, format, kind, text) in cases {
            let cell = strings.add((0, 0), &value, format).expect("fits").expect("a value");
            assert_eq!((cell.kind, strings.text(&cell)), (kind, text));
        }
    }
}
