//! Result values in the text and binary formats. Structs, maps and nested lists are sent as JSON.
//!
//! Invariant: a value that a client cannot receive without loss causes an error or a warning.

use bytes::{BufMut, BytesMut};
use pgwire::api::Type;
use swath_engine::binding::Zone;

use super::numeric;
use super::reader::Value;
use super::temporal::{self, EPOCH_DAYS, EPOCH_MICROS};
use super::types::{Column, element_of, element_of_vector};
use crate::error::{ClientError, Result, sqlstate};

const NANOSECONDS: &str = "has nanoseconds, which the PostgreSQL protocol cannot send; \
                           to keep them, cast it to VARCHAR";
const NUL_CHARACTER: &str = "contains the character NUL, at which some clients cut a string; \
                             to keep all of it, cast it to BLOB";

pub(crate) struct Encoder {
    zone: Zone,
    /// PostgreSQL's setting: unless it is positive, floating-point numbers are rounded in text.
    pub(crate) extra_float_digits: i32,
    /// What the current value has lost.
    loss: Option<&'static str>,
    /// The names of columns, with what they have lost.
    losses: Vec<(String, &'static str)>,
}

impl Encoder {
    pub(crate) fn new(zone: Zone) -> Self {
        Encoder { zone, extra_float_digits: 1, loss: None, losses: Vec::new() }
    }

    fn round<F>(&self, value: F, digits: u32) -> F
    where
        F: Copy + Into<f64> + std::fmt::LowerExp + std::str::FromStr,
    {
        if self.extra_float_digits > 0 {
            return value;
        }
        let decimals = digits.saturating_add_signed(self.extra_float_digits - 1) as usize;
        let rounded = format!("{value:.decimals$e}").parse::<F>().ok();
        rounded.filter(|rounded| (*rounded).into().is_finite()).unwrap_or(value)
    }

    /// Warnings about the values so far.
    pub(crate) fn into_losses(self) -> impl Iterator<Item = String> {
        self.losses.into_iter().map(|(column, loss)| format!("column `{column}` {loss}"))
    }

    /// Writes a value with its length.
    pub(crate) fn field(
        &mut self,
        value: Value<'_>,
        column: &Column,
        is_binary: bool,
        output: &mut BytesMut,
    ) -> Result<()> {
        if !is_binary && !matches!(value, Value::Null) {
            return with_length(output, 0, |output| self.text(value, column, output));
        }
        let written = self.write_binary_field(value, &column.wire_type, output);
        self.attribute(written, column)
    }

    /// Writes a value that is not NULL as text.
    pub(crate) fn text(
        &mut self,
        value: Value<'_>,
        column: &Column,
        output: &mut BytesMut,
    ) -> Result<()> {
        let written = match value {
            Value::Bytes(bytes) if column.wire_type == Type::CHAR => put(bytes, output),
            Value::Integer(number) if !fits(number, &column.wire_type) => Err(out_of_range(number)),
            Value::List(items, rows) if element_of_vector(&column.wire_type).is_some() => {
                rows.enumerate().try_for_each(|(idx, row)| {
                    output.put_bytes(b' ', usize::from(idx > 0));
                    self.write_text(items.value(row), output)
                })
            }
            _ => self.write_text(value, output),
        };
        self.attribute(written, column)
    }

    /// Names the column in an error or a loss.
    fn attribute(&mut self, written: Result<()>, column: &Column) -> Result<()> {
        if let Some(loss) = self.loss.take()
            && !self.losses.iter().any(|known| known.1 == loss && known.0 == column.name)
        {
            self.losses.push((column.name.clone(), loss));
        }
        written.map_err(|error| error.detail(format!("in column {column}")))
    }

    fn write_text(&mut self, value: Value<'_>, output: &mut BytesMut) -> Result<()> {
        match value {
            Value::Null => output.put_slice(b"NULL"),
            Value::Boolean(value) => output.put_u8(if value { b't' } else { b'f' }),
            Value::Integer(value) => output.put_slice(itoa::Buffer::new().format(value).as_bytes()),
            Value::Real(value) => {
                write_float(ryu::Buffer::new().format(self.round(value, f32::DIGITS)), output)
            }
            Value::Double(value) => {
                write_float(ryu::Buffer::new().format(self.round(value, f64::DIGITS)), output)
            }
            Value::Decimal { unscaled, scale } => {
                output.put_slice(numeric::format(unscaled, scale).as_bytes())
            }
            Value::Text(text) => {
                if text.as_bytes().contains(&0) {
                    self.loss = Some(NUL_CHARACTER);
                }
                output.put_slice(text.as_bytes());
            }
            Value::Bytes(bytes) => {
                output.put_slice(b"\\x");
                let digits = bytes.iter().flat_map(|byte| [byte >> 4, byte & 15]);
                output.extend(digits.map(|digit| b"0123456789abcdef"[usize::from(digit)]));
            }
            Value::Date(days) => temporal::write_date(days, output).ok_or_else(time_overflow)?,
            Value::Time { nanos } => temporal::write_time(self.micros(nanos)?, output),
            Value::Timestamp { nanos, has_zone } => {
                let zone = has_zone.then_some(self.zone);
                temporal::write_timestamp(self.micros(nanos)?, zone, output)
                    .ok_or_else(time_overflow)?;
            }
            Value::Interval { months, days, nanos } => {
                temporal::write_interval(months, days, self.micros(nanos)?, output);
            }
            Value::List(items, rows) if !items.is_nested() => {
                write_delimited(b"{}", rows, output, |row, output| {
                    self.write_array_item(items.value(row), output)
                })?;
            }
            Value::List(..) | Value::Struct(..) | Value::Map(..) => {
                self.write_json(value, output)?
            }
        }
        Ok(())
    }

    fn write_array_item(&mut self, item: Value<'_>, output: &mut BytesMut) -> Result<()> {
        let (start, is_null) = (output.len(), matches!(item, Value::Null));
        self.write_text(item, output)?;
        let text = &output[start..];
        let is_special = |byte: &u8| *byte <= b' ' || b"{},\"\\".contains(byte);
        let is_plain =
            !text.is_empty() && !text.eq_ignore_ascii_case(b"null") && !text.iter().any(is_special);
        if !is_null && !is_plain {
            let text = text.to_vec();
            output.truncate(start);
            output.put_u8(b'"');
            for byte in text {
                output.put_bytes(b'\\', usize::from(matches!(byte, b'"' | b'\\')));
                output.put_u8(byte);
            }
            output.put_u8(b'"');
        }
        Ok(())
    }

    fn write_json(&mut self, value: Value<'_>, output: &mut BytesMut) -> Result<()> {
        match value {
            Value::Null => put(b"null", output),
            Value::Boolean(value) => put(if value { b"true" } else { b"false" }, output),
            Value::Integer(_) | Value::Decimal { .. } => self.write_text(value, output),
            Value::Real(number) if number.is_finite() => self.write_text(value, output),
            Value::Double(number) if number.is_finite() => self.write_text(value, output),
            Value::List(items, rows) => write_delimited(b"[]", rows, output, |row, output| {
                self.write_json(items.value(row), output)
            }),
            Value::Struct(fields, row) => {
                write_delimited(b"{}", fields, output, |(name, field), output| {
                    self.write_json_member(Value::Text(name), field.value(row), output)
                })
            }
            Value::Map([keys, values], rows) => {
                write_delimited(b"{}", rows, output, |row, output| {
                    self.write_json_member(keys.value(row), values.value(row), output)
                })
            }
            _ => self.write_json_string(value, output),
        }
    }

    fn write_json_member(
        &mut self,
        key: Value<'_>,
        value: Value<'_>,
        output: &mut BytesMut,
    ) -> Result<()> {
        self.write_json_string(key, output)?;
        output.put_u8(b':');
        self.write_json(value, output)
    }

    fn write_json_string(&mut self, value: Value<'_>, output: &mut BytesMut) -> Result<()> {
        let mut buffer = BytesMut::new();
        let text = match value {
            Value::Text(text) => text.into(),
            _ => self.write_text(value, &mut buffer).map(|()| String::from_utf8_lossy(&buffer))?,
        };
        serde_json::to_writer(output.writer(), &text)
            .map_err(|error| ClientError::new(sqlstate::INTERNAL, error.to_string()))
    }

    fn write_binary_field(
        &mut self,
        value: Value<'_>,
        wire_type: &Type,
        output: &mut BytesMut,
    ) -> Result<()> {
        match value {
            Value::Null => put(&(-1_i32).to_be_bytes(), output),
            _ => with_length(output, 0, |output| self.write_binary(value, wire_type, output)),
        }
    }

    fn write_binary(
        &mut self,
        value: Value<'_>,
        wire_type: &Type,
        output: &mut BytesMut,
    ) -> Result<()> {
        match (value, wire_type) {
            (value, &Type::TEXT | &Type::JSON) => self.write_text(value, output)?,
            (Value::Boolean(value), _) => output.put_u8(value.into()),
            (Value::Integer(value), _) if !fits(value, wire_type) => {
                return Err(out_of_range(value));
            }
            (Value::Integer(value), &Type::INT2) => output.put_int(value, 2),
            (Value::Integer(value), &Type::INT4 | &Type::OID) => output.put_int(value, 4),
            (Value::Integer(value), &Type::NUMERIC) => {
                numeric::write_binary(&value.to_string(), output)
            }
            (Value::Integer(value), _) => output.put_i64(value),
            (Value::Real(value), &Type::FLOAT8) => output.put_f64(value.into()),
            (Value::Real(value), _) => output.put_f32(value),
            (Value::Double(value), _) => output.put_f64(value),
            (Value::Decimal { unscaled, scale }, _) => {
                numeric::write_binary(&numeric::format(unscaled, scale), output);
            }
            (Value::Bytes(bytes), _) => output.put_slice(bytes),
            (Value::Date(days), _) => {
                output.put_i32(days.checked_sub(EPOCH_DAYS).ok_or_else(time_overflow)?)
            }
            (Value::Time { nanos }, _) => output.put_i64(self.micros(nanos)?),
            (Value::Timestamp { nanos, .. }, _) => {
                output.put_i64(
                    self.micros(nanos)?.checked_sub(EPOCH_MICROS).ok_or_else(time_overflow)?,
                );
            }
            (Value::Interval { months, days, nanos }, _) => {
                output.put_i64(self.micros(nanos)?);
                output.put_i32(days);
                output.put_i32(months);
            }
            (Value::List(items, mut rows), _) => {
                let vector_element = element_of_vector(wire_type);
                let first_index = u32::from(vector_element.is_none());
                let element = element_of(wire_type).or(vector_element).unwrap_or(Type::TEXT);
                let has_nulls = rows.clone().any(|row| matches!(items.value(row), Value::Null));
                // The number of dimensions, then the length and the first index of each.
                let header = [
                    u32::from(!rows.is_empty()),
                    has_nulls.into(),
                    element.oid(),
                    rows.len() as u32,
                    first_index,
                ];
                let len = if rows.is_empty() { 3 } else { 5 };
                header[..len].iter().for_each(|number| output.put_u32(*number));
                rows.try_for_each(|row| {
                    self.write_binary_field(items.value(row), &element, output)
                })?;
            }
            (value, _) => self.write_text(value, output)?,
        }
        Ok(())
    }

    fn micros(&mut self, nanos: i128) -> Result<i64> {
        let micros = nanos.div_euclid(1000);
        if micros * 1000 != nanos {
            self.loss = Some(NANOSECONDS);
        }
        micros.try_into().map_err(|_| time_overflow())
    }
}

/// Writes a body after its length, to which `extra` is added.
pub(crate) fn with_length(
    output: &mut BytesMut,
    extra: usize,
    body: impl FnOnce(&mut BytesMut) -> Result<()>,
) -> Result<()> {
    let start = output.len();
    output.put_i32(0);
    body(output)?;
    let len = i32::try_from(output.len() - start - 4 + extra)
        .map_err(|_| ClientError::new(sqlstate::LIMIT_EXCEEDED, "a row is larger than 2 GB"))?;
    output[start..start + 4].copy_from_slice(&len.to_be_bytes());
    Ok(())
}

fn write_delimited<T>(
    brackets: &[u8; 2],
    items: impl IntoIterator<Item = T>,
    output: &mut BytesMut,
    mut write: impl FnMut(T, &mut BytesMut) -> Result<()>,
) -> Result<()> {
    output.put_u8(brackets[0]);
    for (idx, item) in items.into_iter().enumerate() {
        output.put_bytes(b',', usize::from(idx > 0));
        write(item, output)?;
    }
    put(&brackets[1..], output)
}

fn write_float(shortest: &str, output: &mut BytesMut) {
    let text = match shortest {
        "inf" => "Infinity",
        "-inf" => "-Infinity",
        _ => shortest.strip_suffix(".0").unwrap_or(shortest),
    };
    output.put_slice(text.as_bytes());
}

fn put(bytes: &[u8], output: &mut BytesMut) -> Result<()> {
    output.put_slice(bytes);
    Ok(())
}

fn fits(number: i64, wire_type: &Type) -> bool {
    match *wire_type {
        Type::INT2 => i16::try_from(number).is_ok(),
        Type::INT4 => i32::try_from(number).is_ok(),
        _ => true,
    }
}

fn out_of_range(number: i64) -> ClientError {
    ClientError::new(
        sqlstate::OUT_OF_RANGE,
        format!("{number} is out of range for the announced type"),
    )
    .hint("cast the expression to BIGINT")
}

fn time_overflow() -> ClientError {
    ClientError::new(sqlstate::DATETIME_OVERFLOW, "a date, timestamp or interval is out of range")
}
