//! Value formatting: converts Arrow values to strings, identically in every text format.

pub mod digits;
pub mod json;
pub mod scalar_text;

use std::io;
use std::ops::Range;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, LargeStringArray, NullBufferBuilder, RecordBatch, StringViewArray,
};
use datafusion::arrow::buffer::OffsetBuffer;
use datafusion::arrow::datatypes::{
    DataType, Date32Type, DurationMicrosecondType, DurationMillisecondType, DurationNanosecondType,
    DurationSecondType, Float32Type, Float64Type, IntervalMonthDayNanoType, IntervalUnit,
    SchemaRef, TimeUnit, TimestampMicrosecondType,
};
use datafusion::arrow::util::display::{ArrayFormatter, DurationFormat, FormatOptions};

use self::digits::write_unsigned;
use self::scalar_text::{Scalars, TimestampStyle, write_time};
use crate::error::{Error, ErrorCode};
use crate::units::quote_literal;
use crate::zone::array_formatter;

fn format_options() -> FormatOptions<'static> {
    FormatOptions::default()
        .with_display_error(false)
        // Only for NULLs inside lists and structs. Each output format writes a top-level NULL.
        .with_null("NULL")
        .with_timestamp_format(Some("%Y-%m-%d %H:%M:%S%.f"))
        .with_timestamp_tz_format(Some("%Y-%m-%d %H:%M:%S%.f%:z"))
        .with_duration_format(DurationFormat::Pretty)
}

/// Formats the values of one column of a batch.
pub struct Values<'a> {
    array: &'a dyn Array,
    shape: Shape<'a>,
}

/// The formatter of a scalar type, or those of the children of a nested type.
enum Shape<'a> {
    /// Arrow's formatter takes the values that the fast one declines.
    Plain(Option<Scalars>, ArrayFormatter<'a>),
    List(Box<Values<'a>>),
    /// The names have their quotes.
    Struct(Vec<(String, Values<'a>)>),
    /// The keys and the values.
    Map(Box<[Values<'a>; 2]>, &'a [i32]),
}

impl<'a> Values<'a> {
    pub fn new(array: &'a ArrayRef) -> io::Result<Self> {
        let list = |items| Values::new(items).map(|items| Shape::List(Box::new(items)));
        let shape = match array.data_type() {
            DataType::List(_) => list(array.as_list::<i32>().values())?,
            DataType::LargeList(_) => list(array.as_list::<i64>().values())?,
            DataType::FixedSizeList(..) => list(array.as_fixed_size_list().values())?,
            DataType::Struct(fields) => {
                let columns = fields.iter().zip(array.as_struct().columns());
                let columns = columns.map(|(field, column)| {
                    let name = field.name();
                    let name = if needs_quotes(name) { quote_literal(name) } else { name.clone() };
                    Ok((name, Values::new(column)?))
                });
                Shape::Struct(columns.collect::<io::Result<_>>()?)
            }
            DataType::Map(..) => {
                let maps = array.as_map();
                let entries = [Values::new(maps.keys())?, Values::new(maps.values())?];
                Shape::Map(Box::new(entries), maps.value_offsets())
            }
            _ => {
                let options = format_options();
                let formatter = array_formatter(array.as_ref(), &options);
                Shape::Plain(
                    Scalars::new(array, TimestampStyle::Sql),
                    formatter.map_err(io::Error::other)?,
                )
            }
        };
        Ok(Values { array, shape })
    }

    /// Creates a formatter for each column of a batch.
    pub fn for_columns(batch: &'a RecordBatch) -> io::Result<Vec<Self>> {
        batch.columns().iter().map(Values::new).collect()
    }

    /// Formats the value of a row; `None` is NULL.
    pub fn get(&self, row: usize) -> io::Result<Option<String>> {
        let mut text = Vec::new();
        if !self.write(row, &mut text)? {
            return Ok(None);
        }
        String::from_utf8(text).map(Some).map_err(io::Error::other)
    }

    /// Appends the text of a row. Returns false, without writing, for NULL.
    pub fn write(&self, row: usize, out: &mut Vec<u8>) -> io::Result<bool> {
        if self.array.is_null(row) || *self.array.data_type() == DataType::Null {
            return Ok(false);
        }
        match &self.shape {
            Shape::Plain(Some(scalars), _) if scalars.write(row, out) => {}
            Shape::Plain(_, formatter) => self.write_plain(formatter, row, out)?,
            Shape::List(items) => {
                let positions = item_positions(self.array, row);
                write_enclosed(*b"[]", positions, out, |at, out| items.write_nested(at, &[], out))?;
            }
            Shape::Struct(fields) => write_enclosed(*b"{}", fields, out, |(name, values), out| {
                out.extend_from_slice(name.as_bytes());
                out.extend_from_slice(b": ");
                values.write_nested(row, &[], out)
            })?,
            Shape::Map(entries, offsets) => {
                let [keys, values] = &**entries;
                let positions = offsets[row] as usize..offsets[row + 1] as usize;
                write_enclosed(*b"{}", positions, out, |at, out| {
                    // A cast also reads DuckDB's `key=value`.
                    keys.write_nested(at, &['='], out)?;
                    out.extend_from_slice(b": ");
                    values.write_nested(at, &[], out)
                })?;
            }
        }
        Ok(true)
    }

    fn write_plain(
        &self,
        formatter: &ArrayFormatter<'_>,
        row: usize,
        out: &mut Vec<u8>,
    ) -> io::Result<()> {
        if let Some(strings) = self.array.as_string_view_opt() {
            out.extend_from_slice(strings.value(row).as_bytes());
            return Ok(());
        }
        if let Some(strings) = self.array.as_string_opt::<i32>() {
            out.extend_from_slice(strings.value(row).as_bytes());
            return Ok(());
        }
        if let Some(span) = interval_at(self.array, row) {
            write_interval(span, out);
            return Ok(());
        }
        let text = if let Some(text) = infinite_at(self.array, row) {
            text.to_string()
        } else if let Some(bytes) = bytes_at(self.array, row) {
            bytes_text(bytes)
        } else {
            let text = formatter.value(row).try_to_string().map_err(|error| {
                if !matches!(self.array.data_type(), DataType::Time32(_) | DataType::Time64(_)) {
                    return io::Error::other(error);
                }
                let error = Error::data("a time of day is out of range");
                error.with_code(ErrorCode::DatetimeOverflow).into()
            })?;
            let is_time = matches!(
                self.array.data_type(),
                DataType::Timestamp(..) | DataType::Time32(_) | DataType::Time64(_)
            );
            if is_time { trim_fraction(text) } else { text }
        };
        out.extend_from_slice(text.as_bytes());
        Ok(())
    }

    /// Appends a value inside a nested one. A string or BLOB is quoted if it could be mistaken for
    /// several values or for NULL, or has one of the further `delimiters`.
    fn write_nested(&self, row: usize, delimiters: &[char], out: &mut Vec<u8>) -> io::Result<()> {
        let start = out.len();
        if !self.write(row, out)? {
            out.extend_from_slice(b"NULL");
            return Ok(());
        }
        let is_free_text = |data_type: &DataType| data_type.is_string() || data_type.is_binary();
        let may_need_quotes = match self.array.data_type() {
            DataType::Dictionary(_, values) => is_free_text(values),
            other => is_free_text(other),
        };
        if !may_need_quotes {
            return Ok(());
        }
        let text = std::str::from_utf8(&out[start..]).map_err(io::Error::other)?;
        if text.is_empty()
            || text.eq_ignore_ascii_case("null")
            || needs_quotes(text)
            || text.contains(delimiters)
        {
            let quoted = quote_literal(text);
            out.truncate(start);
            out.extend_from_slice(quoted.as_bytes());
        }
        Ok(())
    }
}

/// The strings that `write` appends for each row. It returns false, without writing, for NULL.
pub fn write_strings(
    row_count: usize,
    mut write: impl FnMut(usize, &mut Vec<u8>) -> io::Result<bool>,
) -> io::Result<StringViewArray> {
    let mut text = Vec::new();
    let mut offsets = Vec::with_capacity(row_count + 1);
    let mut nulls = NullBufferBuilder::new(row_count);
    offsets.push(0);
    for row in 0..row_count {
        nulls.append(write(row, &mut text)?);
        offsets.push(text.len() as i64);
    }
    text.shrink_to_fit();
    let offsets = OffsetBuffer::new(offsets.into());
    let strings = LargeStringArray::try_new(offsets, text.into(), nulls.finish());
    Ok(StringViewArray::from(&strings.map_err(io::Error::other)?))
}

/// Appends items between two brackets, with commas between them.
fn write_enclosed<T>(
    [open, close]: [u8; 2],
    items: impl IntoIterator<Item = T>,
    out: &mut Vec<u8>,
    write: impl Fn(T, &mut Vec<u8>) -> io::Result<()>,
) -> io::Result<()> {
    out.push(open);
    for (position, item) in items.into_iter().enumerate() {
        if position > 0 {
            out.extend_from_slice(b", ");
        }
        write(item, out)?;
    }
    out.push(close);
    Ok(())
}

/// The positions of the items of one list among those of all lists.
fn item_positions(lists: &dyn Array, row: usize) -> Range<usize> {
    match lists.data_type() {
        DataType::FixedSizeList(_, len) => row * *len as usize..(row + 1) * *len as usize,
        DataType::LargeList(_) => {
            let offsets = lists.as_list::<i64>().value_offsets();
            offsets[row] as usize..offsets[row + 1] as usize
        }
        _ => {
            let offsets = lists.as_list::<i32>().value_offsets();
            offsets[row] as usize..offsets[row + 1] as usize
        }
    }
}

/// Whether a cast would split or trim a string inside a nested value.
fn needs_quotes(text: &str) -> bool {
    text.trim() != text || text.contains([',', ':', '[', ']', '{', '}', '\'', '"'])
}

/// The interval or duration in a row: months, days and nanoseconds.
pub(crate) fn interval_at(array: &dyn Array, row: usize) -> Option<(i32, i64, i64)> {
    const NANOS_PER_DAY: i64 = 86_400_000_000_000;
    match array.data_type() {
        DataType::Interval(IntervalUnit::MonthDayNano) => {
            let span = array.as_primitive::<IntervalMonthDayNanoType>().value(row);
            Some((span.months, i64::from(span.days), span.nanoseconds))
        }
        DataType::Duration(unit) => {
            let (ticks, nanos_per_tick) = match unit {
                TimeUnit::Second => {
                    (array.as_primitive::<DurationSecondType>().value(row), 1_000_000_000)
                }
                TimeUnit::Millisecond => {
                    (array.as_primitive::<DurationMillisecondType>().value(row), 1_000_000)
                }
                TimeUnit::Microsecond => {
                    (array.as_primitive::<DurationMicrosecondType>().value(row), 1_000)
                }
                TimeUnit::Nanosecond => {
                    (array.as_primitive::<DurationNanosecondType>().value(row), 1)
                }
            };
            let per_day = NANOS_PER_DAY / nanos_per_tick;
            Some((0, ticks / per_day, ticks % per_day * nanos_per_tick))
        }
        _ => None,
    }
}

/// `infinity` or `-infinity` for the extreme dates and timestamps, as in PostgreSQL and DuckDB.
fn infinite_at(array: &dyn Array, row: usize) -> Option<&'static str> {
    let (value, end) = match array.data_type() {
        DataType::Date32 => {
            (i64::from(array.as_primitive::<Date32Type>().value(row)), i64::from(i32::MAX))
        }
        DataType::Timestamp(TimeUnit::Microsecond, _) => {
            (array.as_primitive::<TimestampMicrosecondType>().value(row), i64::MAX)
        }
        _ => return None,
    };
    match value {
        _ if value == end => Some("infinity"),
        _ if value == -end => Some("-infinity"),
        _ => None,
    }
}

fn bytes_at(array: &dyn Array, row: usize) -> Option<&[u8]> {
    match array.data_type() {
        DataType::Binary => Some(array.as_binary::<i32>().value(row)),
        DataType::LargeBinary => Some(array.as_binary::<i64>().value(row)),
        DataType::BinaryView => Some(array.as_binary_view().value(row)),
        DataType::FixedSizeBinary(_) => Some(array.as_fixed_size_binary().value(row)),
        _ => None,
    }
}

/// `ab\x00`: a BLOB as DuckDB writes it.
fn bytes_text(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for byte in bytes {
        match byte {
            b' '..=b'~' if *byte != b'\\' => text.push(char::from(*byte)),
            _ => text.push_str(&format!("\\x{byte:02X}")),
        }
    }
    text
}

/// The text of [`write_interval`].
pub(crate) fn format_interval(span: (i32, i64, i64)) -> String {
    let mut text = Vec::new();
    write_interval(span, &mut text);
    String::from_utf8_lossy(&text).into_owned()
}

/// Appends `1 year 2 months 3 days 04:05:06.5`, as PostgreSQL and DuckDB write it.
fn write_interval((months, days, nanos): (i32, i64, i64), out: &mut Vec<u8>) {
    const SECONDS_PER_100_HOURS: u64 = 360_000;
    let start = out.len();
    let begin_part = |count: i64, out: &mut Vec<u8>| {
        if out.len() > start {
            out.push(b' ');
        }
        if count < 0 {
            out.push(b'-');
        }
    };
    let units =
        [(i64::from(months / 12), " year"), (i64::from(months % 12), " month"), (days, " day")];
    for (count, unit) in units.into_iter().filter(|(count, _)| *count != 0) {
        begin_part(count, out);
        write_unsigned(count.unsigned_abs(), out);
        out.extend_from_slice(unit.as_bytes());
        if count.unsigned_abs() != 1 {
            out.push(b's');
        }
    }
    if nanos != 0 || out.len() == start {
        begin_part(nanos, out);
        let seconds = nanos.unsigned_abs() / 1_000_000_000;
        if seconds >= SECONDS_PER_100_HOURS {
            write_unsigned(seconds / SECONDS_PER_100_HOURS, out);
        }
        let fraction = (nanos.unsigned_abs() % 1_000_000_000) as u32;
        write_time((seconds % SECONDS_PER_100_HOURS) as u32, fraction, TimestampStyle::Sql, out);
    }
}

/// Removes the trailing zeros of a fraction: `10:00:00.500` becomes `10:00:00.5`.
fn trim_fraction(text: String) -> String {
    let Some((whole, fraction)) = text.split_once('.') else { return text };
    let end = fraction.find(|c: char| !c.is_ascii_digit()).unwrap_or(fraction.len());
    format!("{whole}.{}{}", fraction[..end].trim_end_matches('0'), &fraction[end..])
}

/// Whether a batch has no NaN and no infinity in its floating-point columns.
pub fn is_finite(batch: &RecordBatch) -> bool {
    batch.columns().iter().all(|column| match column.data_type() {
        DataType::Float64 => {
            column.as_primitive::<Float64Type>().iter().flatten().all(f64::is_finite)
        }
        DataType::Float32 => {
            column.as_primitive::<Float32Type>().iter().flatten().all(f32::is_finite)
        }
        _ => true,
    })
}

/// Whether a column of strings contains an empty one.
pub fn has_empty_string(column: &ArrayRef) -> bool {
    match column.data_type() {
        DataType::Utf8 => column.as_string::<i32>().iter().flatten().any(str::is_empty),
        DataType::LargeUtf8 => column.as_string::<i64>().iter().flatten().any(str::is_empty),
        DataType::Utf8View => column.as_string_view().iter().flatten().any(str::is_empty),
        _ => false,
    }
}

/// Whether a type is numeric, so that its values are right-aligned.
pub fn is_number(data_type: &DataType) -> bool {
    data_type.is_numeric()
}

/// The names of the columns.
pub fn names(schema: &SchemaRef) -> Vec<&str> {
    schema.fields().iter().map(|field| field.name().as_str()).collect()
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::array::{
        Date32Array, ListBuilder, StringBuilder, Time64MicrosecondArray,
    };

    use super::*;

    #[test]
    fn list_items_are_unambiguous() {
        let mut lists = ListBuilder::new(StringBuilder::new());
        for items in
            [vec![Some("a"), Some("b")], vec![Some("a, b")], vec![None, Some("NULL"), Some("")]]
        {
            items.into_iter().for_each(|item| lists.values().append_option(item));
            lists.append(true);
        }
        let lists: ArrayRef = std::sync::Arc::new(lists.finish());
        let values = Values::new(&lists).expect("shown");
        let shown = |row| values.get(row).expect("shown").expect("no NULL");
        assert_eq!([0, 1, 2].map(shown), ["[a, b]", "['a, b']", "[NULL, 'NULL', '']"]);
    }

    #[test]
    fn blobs_and_infinite_dates_match_duckdb() {
        assert_eq!(bytes_text(b"a b\\\0\xe9"), r"a b\x5C\x00\xE9");
        let dates: ArrayRef = std::sync::Arc::new(Date32Array::from(vec![i32::MAX, -i32::MAX, 0]));
        let values = Values::new(&dates).expect("shown");
        let shown = |row| values.get(row).expect("shown").expect("no NULL");
        assert_eq!([0, 1, 2].map(shown), ["infinity", "-infinity", "1970-01-01"]);
    }

    #[test]
    fn intervals_match_postgresql() {
        const HOUR: i64 = 3_600_000_000_000;
        assert_eq!(
            format_interval((14, 3, 4 * HOUR + 500_000_000)),
            "1 year 2 months 3 days 04:00:00.5"
        );
        assert_eq!(format_interval((0, 1, 10 * HOUR)), "1 day 10:00:00");
        assert_eq!(format_interval((0, -2, -HOUR)), "-2 days -01:00:00");
        assert_eq!(format_interval((0, 0, 0)), "00:00:00");
        assert_eq!(
            format_interval((-13, 0, 1_203 * HOUR + 1)),
            "-1 year -1 month 1203:00:00.000000001"
        );
        assert_eq!(format_interval((0, 0, i64::MIN)), "-2562047:47:16.854775808");
    }

    #[test]
    fn times_have_no_trailing_zeros() {
        let micros = vec![0, 36_000_500_000, 86_399_999_999];
        let times: ArrayRef = std::sync::Arc::new(Time64MicrosecondArray::from(micros));
        let values = Values::new(&times).expect("shown");
        assert!(matches!(values.shape, Shape::Plain(Some(_), _)));
        let shown = |row| values.get(row).expect("shown").expect("no NULL");
        assert_eq!([0, 1, 2].map(shown), ["00:00:00", "10:00:00.5", "23:59:59.999999"]);
    }
}
