//! COPY TO STDOUT in the text, CSV and binary formats of PostgreSQL. psql's `\copy` and the ADBC
//! driver read results this way.

use bytes::{BufMut, BytesMut};
use pgwire::messages::copy::{CopyDone, CopyOutResponse};

use super::BINARY_HEADER;
use super::format::{CopyFormat, Encoding, Kind};
use super::records::Record;
use crate::error::{ClientError, Result, sqlstate};
use crate::postgres::connection::Connection;
use crate::postgres::portal::Portal;
use crate::postgres::query::Query;
use crate::postgres::rows::{RowFormat, message};
use crate::postgres::values::encode::Encoder;
use crate::postgres::values::reader::Value;
use crate::postgres::values::types::{self, Column};

impl Connection {
    /// Returns the command tag.
    pub(in crate::postgres) async fn copy_out(
        &mut self,
        query: &Query,
        format: &CopyFormat,
        portal: &mut Portal,
    ) -> Result<String> {
        let mut rows = self.start_read(query, &portal.params).await?;
        let is_binary = format.kind == Kind::Binary;
        // The binary format names no types. A client that describes the query first relies on
        // those.
        if let Some((sql, announced)) = self.last_described.take()
            && is_binary
            && sql == query.sql
        {
            rows.conform(&announced, false)?;
        }
        let is_forced = format.force_quote.resolve(&rows.columns)?;
        let count = types::column_count(&rows.columns)?;
        let formats = vec![i16::from(is_binary); rows.columns.len()];
        self.wire.send(&CopyOutResponse::new(i8::from(is_binary), count, formats))?;
        let mut writer = CopyWriter {
            format: format.clone(),
            is_null_readable: is_null_readable(format, rows.columns.len()),
            is_first: true,
            is_forced: Vec::new(),
            text: BytesMut::new(),
        };
        if format.has_header && !is_binary {
            let mut encoder = self.settings.lock().encoder()?;
            let names = rows.columns.iter().map(|column| (Value::Text(&column.name), column));
            let mut header = BytesMut::new();
            message(b'd', &mut header, |output| writer.write_row(&mut encoder, names, output))?;
            self.wire.output.put_slice(&header);
        }
        writer.is_forced = is_forced;
        let count = self.send_rows(&mut rows, RowFormat::Copy(&mut writer), u64::MAX).await;
        let count = count.map_err(|error| query.locate(error))?;
        portal.count_rows(count);
        if is_binary {
            message(b'd', &mut self.wire.output, |output| {
                writer.begin_binary_row(-1, output);
                Ok(())
            })?;
        }
        self.wire.send(&CopyDone::new())?;
        Ok(format!("COPY {count}"))
    }
}

/// Whether the NULL string is read back as one NULL, which it is not if it has a delimiter in it.
fn is_null_readable(format: &CopyFormat, column_count: usize) -> bool {
    let format = CopyFormat { encoding: Encoding::Utf8, ..format.clone() };
    let (line, mut record) = (format!("{}\n", format.null), Record::default());
    record.read(line.as_bytes(), &format).is_ok_and(|len| len.is_some())
        && matches!(record.fields[..], [(_, true)])
        && (!record.is_end || column_count > 1)
}

pub(crate) struct CopyWriter {
    format: CopyFormat,
    is_null_readable: bool,
    is_first: bool,
    /// Which columns are always quoted. None are in the header.
    is_forced: Vec<bool>,
    /// A value before it is escaped.
    text: BytesMut,
}

impl CopyWriter {
    pub(in crate::postgres) fn write_row<'a>(
        &mut self,
        encoder: &mut Encoder,
        mut values: impl ExactSizeIterator<Item = (Value<'a>, &'a Column)>,
        output: &mut BytesMut,
    ) -> Result<()> {
        if self.format.kind == Kind::Binary {
            self.begin_binary_row(values.len() as i16, output);
            return values
                .try_for_each(|(value, column)| encoder.field(value, column, true, output));
        }
        let start = output.len();
        for (idx, (value, column)) in values.enumerate() {
            if idx > 0 {
                output.put_u8(self.format.delimiter);
            }
            if matches!(value, Value::Null) {
                if !self.is_null_readable {
                    let message = "cannot write NULL: the NULL string would not be read as NULL";
                    return Err(ClientError::new(sqlstate::INVALID_VALUE, message).hint(
                        "use one without the delimiter, quotes, backslashes or line breaks",
                    ));
                }
                output.put_slice(self.format.null.as_bytes());
                continue;
            }
            self.text.clear();
            encoder.text(value, column, &mut self.text)?;
            match self.format.kind {
                Kind::Csv => self.write_quoted(self.is_forced.get(idx) == Some(&true), output),
                _ => self.write_escaped(output),
            }
        }
        // An escaped delimiter `.` that is alone on its line would end the data.
        if self.format.kind == Kind::Text && output[start..] == *b"\\." {
            output.truncate(start);
            output.put_slice(b"\\056");
        }
        if !matches!(self.format.encoding, Encoding::Utf8) {
            let row = self.format.encoding.encode(&String::from_utf8_lossy(&output[start..]))?;
            output.truncate(start);
            output.put_slice(&row);
        }
        output.put_u8(b'\n');
        Ok(())
    }

    /// Clients expect the header in the same message as the first row.
    fn begin_binary_row(&mut self, column_count: i16, output: &mut BytesMut) {
        if std::mem::take(&mut self.is_first) {
            output.put_slice(BINARY_HEADER);
        }
        output.put_i16(column_count);
    }

    fn write_quoted(&self, is_forced: bool, output: &mut BytesMut) {
        let CopyFormat { delimiter, quote, escape, .. } = self.format;
        let is_special = |byte: &u8| [delimiter, quote, b'\r', b'\n'].contains(byte);
        let text = &self.text[..];
        // Without quotes, the last of these would end the data.
        let is_marker = [self.format.null.as_bytes(), b"\\."].contains(&text);
        if !is_forced && !is_marker && !text.iter().any(is_special) {
            return output.put_slice(text);
        }
        output.put_u8(quote);
        for byte in text {
            if [quote, escape].contains(byte) {
                output.put_u8(escape);
            }
            output.put_u8(*byte);
        }
        output.put_u8(quote);
    }

    fn write_escaped(&self, output: &mut BytesMut) {
        for byte in self.text.iter().copied() {
            match byte {
                b'\n' => output.put_slice(b"\\n"),
                b'\r' => output.put_slice(b"\\r"),
                b'\t' => output.put_slice(b"\\t"),
                _ if byte == b'\\' || byte == self.format.delimiter => {
                    output.put_slice(&[b'\\', byte])
                }
                _ => output.put_u8(byte),
            }
        }
    }
}
