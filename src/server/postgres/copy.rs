//! COPY TO STDOUT in the text, CSV and binary formats of PostgreSQL. psql's `\copy` and the ADBC
//! driver read results this way.

use bytes::{BufMut, BytesMut};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::tokenizer::Token;
use pgwire::messages::copy::{CopyDone, CopyOutResponse};

use super::command::Command;
use super::connection::Connection;
use super::portal::Portal;
use super::query::{Query, Script};
use super::rows::{RowFormat, message};
use super::tokens::Tokens;
use super::values::encode::Encoder;
use super::values::reader::Value;
use super::values::types::{self, Column};
use crate::server::error::{ClientError, Result, sqlstate};

/// The signature, no flags and no header extension.
const BINARY_HEADER: &[u8] = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Text,
    Csv,
    Binary,
}

#[derive(Debug, Clone)]
pub(super) struct CopyFormat {
    kind: Kind,
    has_header: bool,
    delimiter: u8,
    null: String,
}

/// Parses a COPY. One between files gives `None`, because the engine runs it.
pub(super) fn parse(tokens: &mut Tokens<'_>, script: &Script<'_>) -> Result<Option<Command>> {
    let is_direction = |token: &Token| matches!(token, Token::Word(word) if matches!(word.keyword, Keyword::TO | Keyword::FROM));
    tokens.advance();
    let table = tokens.until(|token| *token == Token::LParen || is_direction(token)).trim();
    let mut list = "*";
    if tokens.consume(&Token::LParen) {
        list = tokens.until(|token| *token == Token::RParen);
        tokens.advance();
    }
    if tokens.keywords("from stdin") {
        return Err(ClientError::unsupported("COPY FROM STDIN")
            .hint("use INSERT, or put the file in the served directory: COPY t FROM 'file.csv'"));
    }
    if !tokens.keywords("to stdout") {
        return Ok(None);
    }
    let query = match script.session.split(list)?[..] {
        [query] if table.is_empty() => script.query(query)?,
        _ => script.query(&format!("SELECT {list} FROM {table}"))?,
    };
    Ok(Some(Command::CopyOut(query, parse_format(tokens)?)))
}

/// Parses the options, in parentheses or in the older form without them.
fn parse_format(tokens: &mut Tokens<'_>) -> Result<CopyFormat> {
    let (mut kind, mut has_header, mut delimiter, mut null) = (Kind::Text, false, None, None);
    tokens.keywords("with");
    tokens.consume(&Token::LParen);
    while !tokens.is_at_end() && !tokens.consume(&Token::RParen) {
        let mut option = tokens.name()?;
        tokens.keywords("as");
        if option == "format" {
            option = tokens.value()?.to_lowercase();
        }
        match option.as_str() {
            "text" => kind = Kind::Text,
            "csv" => kind = Kind::Csv,
            "binary" => kind = Kind::Binary,
            "header" => {
                let value = tokens.one_of(&["true", "on", "false", "off"]);
                has_header = !matches!(value, Some("false" | "off"));
            }
            "delimiter" => delimiter = Some(tokens.value()?),
            "null" => null = Some(tokens.value()?),
            _ => {
                return Err(ClientError::unsupported(&format!("`{option}` in COPY TO STDOUT"))
                    .hint(
                        "the options are FORMAT text, csv or binary, HEADER, DELIMITER and NULL",
                    ));
            }
        }
        tokens.consume(&Token::Comma);
    }
    let (usual_delimiter, usual_null) = if kind == Kind::Csv { (",", "") } else { ("\t", "\\N") };
    let delimiter = match delimiter.as_deref().unwrap_or(usual_delimiter).as_bytes() {
        [byte] if !byte.is_ascii_alphanumeric() && !b"\"\\\r\n".contains(byte) => *byte,
        _ => {
            let message = "the delimiter must be a tab, a space or an ASCII punctuation character";
            return Err(ClientError::new(sqlstate::INVALID_VALUE, message));
        }
    };
    Ok(CopyFormat { kind, has_header, delimiter, null: null.unwrap_or(usual_null.to_string()) })
}

impl Connection {
    /// Returns the command tag.
    pub(super) async fn copy_out(
        &mut self,
        query: &Query,
        format: &CopyFormat,
        portal: &mut Portal,
    ) -> Result<String> {
        let mut rows = self.start_read(query, &portal.params).await?;
        let is_binary = format.kind == Kind::Binary;
        // The binary format names no types. A client that describes the query first relies on those.
        if let Some((sql, announced)) = self.last_described.take()
            && is_binary
            && sql == query.sql
        {
            rows.conform(&announced, false)?;
        }
        let count = types::column_count(&rows.columns)?;
        let formats = vec![i16::from(is_binary); rows.columns.len()];
        self.wire.send(&CopyOutResponse::new(i8::from(is_binary), count, formats))?;
        let mut writer =
            CopyWriter { format: format.clone(), is_first: true, text: BytesMut::new() };
        if format.has_header && !is_binary {
            let mut encoder = Encoder::new(self.settings.lock().time_zone()?);
            let names = rows.columns.iter().map(|column| (Value::Text(&column.name), column));
            message(b'd', &mut self.wire.output, |output| {
                writer.write_row(&mut encoder, names, output)
            })?;
        }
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

pub(super) struct CopyWriter {
    format: CopyFormat,
    is_first: bool,
    /// A value before it is escaped.
    text: BytesMut,
}

impl CopyWriter {
    pub(super) fn write_row<'a>(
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
        for (idx, (value, column)) in values.enumerate() {
            if idx > 0 {
                output.put_u8(self.format.delimiter);
            }
            if matches!(value, Value::Null) {
                output.put_slice(self.format.null.as_bytes());
                continue;
            }
            self.text.clear();
            encoder.text(value, column, &mut self.text)?;
            match self.format.kind {
                Kind::Csv => self.write_quoted(output),
                _ => self.write_escaped(output),
            }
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

    fn write_quoted(&self, output: &mut BytesMut) {
        let is_special = |byte: &u8| *byte == self.format.delimiter || b"\"\r\n".contains(byte);
        let text = &self.text[..];
        // Without quotes, the last of these would end the data.
        if !text.iter().any(is_special) && ![self.format.null.as_bytes(), b"\\."].contains(&text) {
            return output.put_slice(text);
        }
        output.put_u8(b'"');
        text.iter().for_each(|byte| output.put_bytes(*byte, 1 + usize::from(*byte == b'"')));
        output.put_u8(b'"');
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
