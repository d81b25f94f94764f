//! Excel writer: one worksheet or several, each with a header row.
//!
//! Invariant: no cell is a formula, and no value is rounded. A value that Excel cannot store
//! exactly as a number or date, such as an integer of more than 15 digits, is written as a string.

use std::io::{self, Write};
use std::sync::Arc;

use chrono::{NaiveDate, NaiveDateTime, NaiveTime, Timelike};
use datafusion::arrow::array::{AsArray, RecordBatch};
use datafusion::arrow::compute::{filter, is_not_null};
use datafusion::arrow::datatypes::{DataType, FieldRef, Schema, SchemaRef};
use rust_xlsxwriter::utility::row_col_to_cell;
use rust_xlsxwriter::{DocProperties, Format, Workbook, Worksheet, XlsxError};
use swath_common::error::{Error, ErrorCode, ErrorKind};
use swath_common::nested_types::fields_of;
use swath_common::units::{format_count, quote_literal};
use swath_common::values::display::{Values, names};
use swath_formats::excel::written::WrittenTable;

use crate::format::{RowWriter, Sheets};

const SHEET_ROWS_MAX: usize = WrittenTable::ROWS_MAX as usize;
/// Limit (Writing): Columns of a written Excel sheet
const SHEET_COLUMNS_MAX: usize = 16_384;
/// Excel shows and edits numbers with this many significant digits.
const DIGITS_MAX: usize = 15;
/// The serial numbers of 1900-03-01 and 10000-01-01. Earlier ones count a February 29 of 1900.
const SERIAL_DAYS: std::ops::Range<i64> = 61..2_958_466;
const MILLIS_PER_DAY: f64 = 86_400_000.0;
/// At the default of 6, compression takes almost half of the time.
const COMPRESSION_LEVEL: u8 = 2;

pub(crate) struct XlsxWriter<W> {
    out: W,
    workbook: Workbook,
    sheets: Vec<SheetWriter>,
    has_sheet_per_column: bool,
}

impl<W: Write + Send> XlsxWriter<W> {
    pub(crate) fn new(
        out: W,
        schema: &SchemaRef,
        has_header: bool,
        sheets: &Sheets,
    ) -> io::Result<Self> {
        let mut workbook = Workbook::new();
        let has_sheet_per_column = *sheets == Sheets::OnePerColumn;
        let start = |(idx, name): (usize, &str)| {
            let fields: &[FieldRef] = if has_sheet_per_column {
                fields_of(schema.field(idx).data_type())
            } else {
                schema.fields()
            };
            SheetWriter::new(&mut workbook, name, &Arc::new(Schema::new(fields)), has_header)
        };
        let sheets = sheets.names(schema).into_iter().enumerate().map(start);
        let sheets = sheets.collect::<io::Result<_>>()?;
        Ok(XlsxWriter { out, workbook, sheets, has_sheet_per_column })
    }
}

impl<W: Write + Send> RowWriter for XlsxWriter<W> {
    fn write(&mut self, batch: &RecordBatch) -> io::Result<()> {
        if !self.has_sheet_per_column {
            return self.sheets[0].write(batch);
        }
        self.sheets.iter_mut().zip(batch.columns()).try_for_each(|(sheet, column)| {
            let rows = is_not_null(column).and_then(|is_own| filter(column, &is_own));
            let rows = rows.map_err(io::Error::other)?;
            let rows =
                rows.as_struct_opt().ok_or_else(|| io::Error::other("a sheet must be a struct"))?;
            sheet.write(&RecordBatch::from(rows))
        })
    }

    fn finish(self: Box<Self>) -> io::Result<()> {
        let XlsxWriter { mut out, mut workbook, sheets, .. } = *self;
        let mut marks = DocProperties::new();
        for (position, SheetWriter { sheet, table, .. }) in sheets.into_iter().enumerate() {
            marks = marks.set_custom_property(
                WrittenTable::property(&sheet.name(), position),
                table.to_value(),
            );
            workbook.push_worksheet(sheet);
        }
        workbook.set_properties(&marks).set_zip_compression_level(COMPRESSION_LEVEL);
        workbook.save_to_writer(&mut out).map_err(|error| match error {
            XlsxError::IoError(error) => error,
            other => io::Error::other(other),
        })?;
        out.flush()
    }
}

struct SheetWriter {
    /// Keeps its rows in a temporary file.
    sheet: Worksheet,
    table: WrittenTable,
}

impl SheetWriter {
    fn new(
        workbook: &mut Workbook,
        name: &str,
        schema: &SchemaRef,
        has_header: bool,
    ) -> io::Result<Self> {
        if schema.fields().len() > SHEET_COLUMNS_MAX {
            return Err(limit_error(SHEET_COLUMNS_MAX, "columns"));
        }
        let mut sheet = workbook.new_worksheet_with_constant_memory().map_err(io::Error::other)?;
        sheet.set_name(name).map_err(|_| {
            Error::sql(format!("invalid sheet name {}", quote_literal(name)))
                .with_code(ErrorCode::InvalidParameterValue)
                .hint(r"use 1 to 31 characters, without [ ] : * ? / \ and without ' at either end")
        })?;
        let bold = Format::new().set_bold();
        for ((column, field), name) in (0..).zip(schema.fields()).zip(names(schema)) {
            let code = number_format(field.data_type());
            // Excel shows ### for a date that is wider than its column.
            let width = name.chars().count().max(code.len()).clamp(10, 50) + 2;
            sheet.set_column_width(column, width as f64).map_err(io::Error::other)?;
            // The format of a column also goes to its cells, without a lookup for each.
            let format = Format::new().set_num_format(code);
            sheet.set_column_format(column, &format).map_err(io::Error::other)?;
            if has_header {
                let written = sheet.write_string_with_format(0, column, name, &bold);
                written.map_err(|error| cell_error(0, column, &error))?;
            }
        }
        if has_header {
            sheet.set_freeze_panes(1, 0).map_err(io::Error::other)?;
        }
        let row_count = u32::from(has_header);
        let table = WrittenTable { has_header, row_count, filled_row_count: row_count };
        Ok(SheetWriter { sheet, table })
    }

    fn write(&mut self, batch: &RecordBatch) -> io::Result<()> {
        if self.table.row_count as usize + batch.num_rows() > SHEET_ROWS_MAX {
            return Err(limit_error(SHEET_ROWS_MAX, "rows"));
        }
        let columns = Values::for_columns(batch)?;
        for idx in 0..batch.num_rows() {
            let row = self.table.row_count + idx as u32;
            for ((column, values), array) in (0u16..).zip(&columns).zip(batch.columns()) {
                let Some(text) = values.get(idx)? else { continue };
                if !text.is_empty() {
                    self.table.filled_row_count = row + 1;
                }
                let written = match (array.data_type(), to_number(array.data_type(), &text)) {
                    (DataType::Boolean, _) => self.sheet.write_boolean(row, column, text == "true"),
                    (_, Some(number)) => self.sheet.write_number(row, column, number),
                    (_, None) => self.sheet.write_string(row, column, text),
                };
                written.map_err(|error| cell_error(row, column, &error))?;
            }
        }
        self.table.row_count += batch.num_rows() as u32;
        Ok(())
    }
}

fn number_format(data_type: &DataType) -> &'static str {
    match data_type {
        DataType::Date32 => "yyyy-mm-dd",
        DataType::Timestamp(..) => "yyyy-mm-dd hh:mm:ss",
        DataType::Time32(_) | DataType::Time64(_) => "hh:mm:ss",
        // `General` shows integers of 12 or more digits with an exponent.
        data_type if data_type.is_integer() => "0",
        _ => "General",
    }
}

/// The number that represents a formatted value in Excel, if there is an exact one.
fn to_number(data_type: &DataType, text: &str) -> Option<f64> {
    match data_type {
        DataType::Date32 => serial_day(text.parse().ok()?),
        DataType::Time32(_) | DataType::Time64(_) => day_fraction(text.parse().ok()?),
        DataType::Timestamp(_, None) => {
            let timestamp = NaiveDateTime::parse_from_str(text, "%Y-%m-%d %H:%M:%S%.f").ok()?;
            Some(serial_day(timestamp.date())? + day_fraction(timestamp.time())?)
        }
        _ if data_type.is_floating() => text.parse().ok().filter(|number: &f64| number.is_finite()),
        _ if data_type.is_numeric() => {
            let digits = if text.contains('.') { text.trim_end_matches('0') } else { text };
            let significant = digits.bytes().filter(u8::is_ascii_digit).skip_while(|b| *b == b'0');
            text.parse().ok().filter(|_| significant.count() <= DIGITS_MAX)
        }
        _ => None,
    }
}

fn serial_day(date: NaiveDate) -> Option<f64> {
    let days = (date - NaiveDate::from_ymd_opt(1899, 12, 30)?).num_days();
    SERIAL_DAYS.contains(&days).then_some(days as f64)
}

/// Excel resolves times to milliseconds.
fn day_fraction(time: NaiveTime) -> Option<f64> {
    let millis = time.num_seconds_from_midnight() * 1000 + time.nanosecond() / 1_000_000;
    time.nanosecond().is_multiple_of(1_000_000).then(|| f64::from(millis) / MILLIS_PER_DAY)
}

fn limit_error(limit: usize, what: &str) -> io::Error {
    let limit = format_count(limit as u64);
    Error::new(ErrorKind::Limit, format!("an Excel sheet holds at most {limit} {what}"))
        .hint("write CSV or Parquet instead")
        .into()
}

fn cell_error(row: u32, column: u16, error: &XlsxError) -> io::Error {
    let cell = row_col_to_cell(row, column);
    Error::data(format!("cannot write cell {cell}: {error}"))
        .hint("write CSV or Parquet instead")
        .into()
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::datatypes::TimeUnit;

    use super::*;

    #[test]
    fn only_exact_values_become_numbers() {
        let timestamp = DataType::Timestamp(TimeUnit::Microsecond, None);
        let cases = [
            (DataType::Int64, "-999999999999999", Some(-999_999_999_999_999.0)),
            (DataType::Int64, "1234567890123456", None),
            (DataType::Decimal128(38, 20), "12.50000000000000000000", Some(12.5)),
            (DataType::Decimal128(38, 20), "0.12345678901234567890", None),
            (DataType::Float64, "NaN", None),
            (DataType::Date32, "2024-01-01", Some(45292.0)),
            (DataType::Date32, "1899-12-31", None),
            (timestamp.clone(), "2024-01-01 12:00:00", Some(45292.5)),
            (timestamp, "2024-01-01 12:00:00.000001", None),
            (DataType::Utf8, "12", None),
        ];
        for (data_type, text, expected) in cases {
            assert_eq!(to_number(&data_type, text), expected, "{text}");
        }
    }
}
