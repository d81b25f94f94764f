//! Splitting the data of COPY FROM STDIN into records and fields.
//!
//! Each reader returns the length of what it has read, or `None` if it needs more input.

use std::ops::Range;

use bytes::Buf;

use super::BINARY_HEADER;
use super::format::{CopyFormat, Kind};
use crate::error::{ClientError, Result, sqlstate};

const SIGNATURE_LEN: usize = 11;

#[derive(Debug, Default)]
pub(super) struct Record {
    /// The values without quotes and escapes.
    pub bytes: Vec<u8>,
    /// The range of each value in `bytes`, and whether it is written as NULL.
    pub fields: Vec<(Range<usize>, bool)>,
    /// Whether it marks the end of the data.
    pub is_end: bool,
}

impl Record {
    pub(super) fn read(&mut self, input: &[u8], format: &CopyFormat) -> Result<Option<usize>> {
        self.bytes.clear();
        self.fields.clear();
        match format.kind {
            Kind::Binary => Ok(self.read_tuple(input)),
            _ => self.read_line(input, format),
        }
    }

    fn end_field(&mut self, is_null: bool) {
        let start = self.fields.last().map_or(0, |(range, _)| range.end);
        self.fields.push((start..self.bytes.len(), is_null));
    }

    fn read_tuple(&mut self, input: &[u8]) -> Option<usize> {
        let mut rest = input;
        let count = rest.try_get_i16().ok()?;
        self.is_end = count == -1;
        for _ in 0..count {
            let len = rest.try_get_u32().ok()?;
            if len != u32::MAX {
                self.bytes.extend_from_slice(rest.split_off(..len as usize)?);
            }
            self.end_field(len == u32::MAX);
        }
        Some(input.len() - rest.len())
    }

    fn read_line(&mut self, input: &[u8], format: &CopyFormat) -> Result<Option<usize>> {
        let is_csv = format.kind == Kind::Csv;
        let (mut at, mut start, mut is_quoted) = (0, 0, false);
        while let Some(&byte) = input.get(at) {
            let (next, mut len) = (input.get(at + 1).copied(), 1);
            let escaped = next.filter(|next| [format.quote, format.escape].contains(next));
            if is_quoted && byte == format.escape && escaped.is_some() {
                self.bytes.extend(escaped);
                len = 2;
            } else if is_csv && byte == format.quote {
                is_quoted = !is_quoted;
            } else if !is_csv && byte == b'\\' {
                let Some((value, escape_len)) = unescape(&input[at + 1..]) else { break };
                self.bytes.push(value);
                len += escape_len;
            } else if is_quoted || ![format.delimiter, b'\r', b'\n'].contains(&byte) {
                self.bytes.push(byte);
            } else {
                let written = &input[start..at];
                self.end_field(match written.is_ascii() {
                    true => written == format.null.as_bytes(),
                    false => format.encoding.decode(written).is_ok_and(|it| it == format.null),
                });
                (self.is_end, start) = (&input[..at] == b"\\.", at + 1);
                match (byte, next) {
                    (b'\n', _) => return Ok(Some(at + 1)),
                    (b'\r', Some(b'\n')) => return Ok(Some(at + 2)),
                    (b'\r', Some(_)) => {
                        return Err(malformed("a carriage return must be quoted or escaped"));
                    }
                    _ if self.fields.len() > i16::MAX as usize => {
                        return Err(malformed("the row has too many values"));
                    }
                    _ => {}
                }
            }
            at += len;
        }
        Ok(None)
    }
}

/// The byte for what follows a backslash, and the length of that.
fn unescape(rest: &[u8]) -> Option<(u8, usize)> {
    let number = |start: usize, radix: u8| {
        let digit = |byte: &u8| char::from(*byte).to_digit(radix.into());
        let digits = rest[start..rest.len().min(3)].iter().map_while(digit);
        digits.fold((0_u8, start), |(sum, len), digit| {
            (sum.wrapping_mul(radix) + digit as u8, len + 1)
        })
    };
    Some(match *rest.first()? {
        b'0'..=b'7' => number(0, 8),
        b'x' if rest.get(1).is_some_and(u8::is_ascii_hexdigit) => number(1, 16),
        b'b' => (8, 1),
        b't' => (b'\t', 1),
        b'n' => (b'\n', 1),
        b'v' => (11, 1),
        b'f' => (12, 1),
        b'r' => (b'\r', 1),
        other => (other, 1),
    })
}

pub(super) fn read_binary_header(input: &[u8]) -> Result<Option<usize>> {
    let Some(mut rest) = input.get(SIGNATURE_LEN..BINARY_HEADER.len()) else { return Ok(None) };
    // The upper flags change the format.
    if !input.starts_with(&BINARY_HEADER[..SIGNATURE_LEN]) || rest.get_u32() >> 16 != 0 {
        return Err(malformed("the data does not start with the header of the binary format"));
    }
    let len = BINARY_HEADER.len().saturating_add(rest.get_u32() as usize);
    Ok((len <= input.len()).then_some(len))
}

pub(super) fn malformed(message: impl Into<String>) -> ClientError {
    ClientError::new(sqlstate::BAD_COPY_FORMAT, message)
}
