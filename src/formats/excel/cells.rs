//! Cell rendering: collects the cells of a sheet and writes them as CSV.
//!
//! Numbers, dates and times are written in SQL notation, whatever their display format.

use std::fmt::Write;
use std::ops::Range;

use calamine::{DataRef, ExcelDateTime};

use super::range::CellRange;

/// The limit for the values of one sheet, including the delimiters between empty cells.
pub(super) const TEXT_LEN_MAX_BYTES: usize = 1 << 30;
/// The serial number of 10000-01-01.
const SERIAL_DAYS_END: f64 = 2_958_466.0;

/// The sheet needs more than [`TEXT_LEN_MAX_BYTES`].
pub(super) struct TooLarge;

/// The cells that have values, in any order.
pub(super) struct Cells {
    range: Option<CellRange>,
    decimal: u8,
    /// The CSV fields of all cells, one after the other.
    fields: String,
    /// The row and column of each cell, and its part of `fields`.
    cells: Vec<((u32, u32), Range<u32>)>,
}

impl Cells {
    pub(super) fn new(range: Option<CellRange>, decimal: u8) -> Self {
        Cells { range, decimal, fields: String::new(), cells: Vec::new() }
    }

    pub(super) fn is_selected(&self, position: (u32, u32)) -> bool {
        self.range.is_none_or(|range| range.contains(position))
    }

    pub(super) fn push(&mut self, position: (u32, u32), value: &DataRef) -> Result<(), TooLarge> {
        if !self.is_selected(position) {
            return Ok(());
        }
        let start = self.fields.len();
        // Writing to a String cannot fail.
        let _ = self.write_field(value);
        if self.fields.len() > TEXT_LEN_MAX_BYTES {
            return Err(TooLarge);
        }
        if self.fields.len() > start {
            self.cells.push((position, start as u32..self.fields.len() as u32));
        }
        Ok(())
    }

    fn write_field(&mut self, value: &DataRef) -> std::fmt::Result {
        let out = &mut self.fields;
        match value {
            DataRef::Empty => Ok(()),
            DataRef::Int(number) => write!(out, "{number}"),
            DataRef::Float(number) => self.write_number(*number),
            DataRef::Bool(flag) => write!(out, "{flag}"),
            DataRef::String(text) | DataRef::DateTimeIso(text) => write_string(out, text),
            DataRef::SharedString(text) => write_string(out, text),
            DataRef::DateTime(serial) if serial.is_duration() => {
                write_clock(out, serial.as_f64() * 86_400.0)
            }
            DataRef::DateTime(serial) if (0.0..SERIAL_DAYS_END).contains(&serial.as_f64()) => {
                write_date_time(out, serial)
            }
            DataRef::DateTime(serial) => self.write_number(serial.as_f64()),
            DataRef::DurationIso(text) => match iso_seconds(text) {
                Some(seconds) => write_clock(out, seconds),
                None => write_string(out, text),
            },
            DataRef::Error(error) => match error.to_string() {
                text if text.contains([',', '"', '\n', '\r']) => write_string(out, &text),
                text => out.write_str(&text),
            },
        }
    }

    fn write_number(&mut self, number: f64) -> std::fmt::Result {
        if number.fract() == 0.0 && number.abs() <= (1u64 << 53) as f64 {
            write!(self.fields, "{}", number as i64)
        } else if self.decimal == b',' {
            write_string(&mut self.fields, &format!("{number:?}").replace('.', ","))
        } else {
            write!(self.fields, "{number:?}")
        }
    }

    /// The CSV text, and the first column that has a value.
    pub(super) fn into_csv(mut self) -> Result<(Vec<u8>, u32), TooLarge> {
        self.cells.sort_by_key(|(position, _)| *position);
        self.cells.dedup_by_key(|(position, _)| *position);
        let columns = || self.cells.iter().map(|((_, column), _)| *column);
        let (first, last) = (columns().min().unwrap_or(0), columns().max().unwrap_or(0));
        let rows = || self.cells.chunk_by(|(a, _), (b, _)| a.0 == b.0);
        let line_count = self.cells.last().map_or(0, |((row, _), _)| *row as usize + 1);
        let len = rows().count().saturating_mul((last - first) as usize);
        let len = len.saturating_add(self.fields.len()).saturating_add(line_count);
        if len > TEXT_LEN_MAX_BYTES {
            return Err(TooLarge);
        }
        let (mut text, mut next_row) = (Vec::with_capacity(len), 0);
        for cells in rows() {
            let (row, mut previous) = (cells[0].0.0 as usize, first);
            text.resize(text.len() + row - next_row, b'\n');
            for ((_, column), field) in cells {
                text.resize(text.len() + (column - previous) as usize, b',');
                text.extend(&self.fields.as_bytes()[field.start as usize..field.end as usize]);
                previous = *column;
            }
            text.resize(text.len() + (last - previous) as usize, b',');
            text.push(b'\n');
            next_row = row + 1;
        }
        Ok((text, first))
    }
}

/// An empty string, which formulas return to look blank, is an empty cell.
fn write_string(out: &mut String, text: &str) -> std::fmt::Result {
    match text {
        "" => Ok(()),
        _ => write!(out, "\"{}\"", text.replace('"', "\"\"")),
    }
}

fn write_date_time(out: &mut String, serial: &ExcelDateTime) -> std::fmt::Result {
    let (year, month, day, hour, minute, second, milli) = serial.to_ymd_hms_milli();
    let seconds = u32::from(hour) * 3600 + u32::from(minute) * 60 + u32::from(second);
    let seconds = f64::from(seconds) + f64::from(milli) / 1000.0;
    if serial.as_f64() < 1.0 {
        return write_clock(out, seconds);
    }
    write!(out, "{year:04}-{month:02}-{day:02}")?;
    if seconds > 0.0 {
        out.push(' ');
        write_clock(out, seconds)?;
    }
    Ok(())
}

/// Writes `hh:mm:ss`, with milliseconds if there are any. Hours may exceed 23.
fn write_clock(out: &mut String, seconds: f64) -> std::fmt::Result {
    let millis = (seconds.abs() * 1000.0).round() as u64;
    let sign = if seconds < 0.0 { "-" } else { "" };
    let (hours, minutes) = (millis / 3_600_000, millis / 60_000 % 60);
    write!(out, "{sign}{hours:02}:{minutes:02}:{:02}", millis / 1000 % 60)?;
    match millis % 1000 {
        0 => Ok(()),
        fraction => write!(out, ".{fraction:03}"),
    }
}

/// The length of a duration such as `PT10H30M00S`, which is how OpenDocument stores times.
fn iso_seconds(text: &str) -> Option<f64> {
    let (hours, rest) = text.strip_prefix("PT")?.split_once('H')?;
    let (minutes, seconds) = rest.strip_suffix('S')?.split_once('M')?;
    let parts = [hours, minutes, seconds].map(|part| part.parse::<f64>().ok());
    Some(parts[0]? * 3600.0 + parts[1]? * 60.0 + parts[2]?)
}

#[cfg(test)]
mod tests {
    use calamine::ExcelDateTimeType::{DateTime, TimeDelta};

    use super::*;

    #[test]
    fn cells_are_written_in_sql_notation() {
        let serial = |days, kind| DataRef::DateTime(ExcelDateTime::new(days, kind, false));
        let values = [
            ((1, 1), DataRef::Float(3.0)),
            ((1, 3), DataRef::SharedString("a \"b\"")),
            ((3, 2), serial(45292.75, DateTime)),
            ((3, 1), serial(45292.0, DateTime)),
            ((4, 1), serial(0.5, DateTime)),
            ((4, 2), serial(1.5, TimeDelta)),
            ((4, 3), DataRef::DurationIso("PT10H30M00.5S".into())),
        ];
        let mut cells = Cells::new(None, b'.');
        assert!(values.iter().all(|(position, value)| cells.push(*position, value).is_ok()));
        let (text, first_column) = cells.into_csv().ok().expect("a small sheet");
        let expected = "\n3,,\"a \"\"b\"\"\"\n\n2024-01-01,2024-01-01 18:00:00,\n\
                        12:00:00,36:00:00,10:30:00.500\n";
        assert_eq!((String::from_utf8_lossy(&text).as_ref(), first_column), (expected, 1));
    }

    #[test]
    fn a_sparse_sheet_is_refused_before_it_is_padded() {
        let mut cells = Cells::new(None, b'.');
        let positions = (0..70_000).map(|row| (row, 0)).chain([(0, 16_383)]);
        positions.for_each(|position| assert!(cells.push(position, &DataRef::Int(1)).is_ok()));
        assert!(cells.into_csv().is_err());
    }
}
