//! The reader of `read_json_objects`: splits a file into JSON values and keeps their text.

use std::fmt;
use std::io::{BufRead, BufReader, Cursor, Read};
use std::sync::Arc;

use datafusion::arrow::array::{ArrayBuilder, StringViewArray, StringViewBuilder};
use serde::Deserializer as _;
use serde::de::{Error as _, IgnoredAny, SeqAccess, Visitor};
use serde_json::Deserializer;
use serde_json::value::RawValue;
use swath_common::error::{Error, ErrorCode, Place, Result};
use swath_common::units::BOM_BYTES;
use swath_formats::compression::Compression;
use swath_formats::source_file::SourceFile;

use crate::options::OptionValue;

/// How much of a file decides whether it is one array.
const HEAD_LEN_BYTES: u64 = 1 << 20;
/// A batch ends after this many bytes ...
const BATCH_LEN_BYTES: usize = 8 << 20;
/// ... or this many values.
const BATCH_ROWS_MAX: usize = 8192;

/// How a file holds its values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Framing {
    Detect,
    /// One after the other, as in NDJSON.
    Sequence,
    /// As the elements of one array.
    Array,
}

impl Framing {
    pub(super) fn from_option(value: &OptionValue) -> Result<Self> {
        let word = if let OptionValue::Text(word) = value { word.as_str() } else { "" };
        match word.to_lowercase().as_str() {
            "auto" => Ok(Framing::Detect),
            "newline_delimited" | "nd" | "unstructured" => Ok(Framing::Sequence),
            "array" => Ok(Framing::Array),
            _ => Err(Error::sql(
                "option `format` must be 'auto', 'array', 'newline_delimited' or 'unstructured'",
            )
            .with_code(ErrorCode::InvalidParameterValue)),
        }
    }
}

/// Passes the values of a file to `send` in batches, until it returns false. Returns the number of
/// lines that were skipped.
pub(super) fn read_values(
    file: &Arc<SourceFile>,
    framing: Framing,
    skips_invalid: bool,
    send: &mut dyn FnMut(StringViewArray) -> bool,
) -> Result<u64> {
    let io_error = |error: std::io::Error| Error::io("read", &file.name, &error);
    let compression = Compression::detect(&file.head(16)?);
    let mut reader = compression.decode(file.read_all()?).map_err(io_error)?;
    let mut head = Vec::new();
    reader.by_ref().take(HEAD_LEN_BYTES).read_to_end(&mut head).map_err(io_error)?;
    if head.starts_with(BOM_BYTES) {
        head.drain(..BOM_BYTES.len());
    }
    let is_array = framing == Framing::Array || framing == Framing::Detect && is_one_array(&head);
    let reader = BufReader::new(Cursor::new(head).chain(reader));
    let mut batcher =
        Batcher { values: StringViewBuilder::new(), len_bytes: 0, is_wanted: true, send };
    let mut skipped = 0;
    let read = if is_array {
        let mut deserializer = Deserializer::from_reader(reader);
        (&mut deserializer).deserialize_seq(&mut batcher).and_then(|()| deserializer.end())
    } else if skips_invalid {
        skipped = batcher.read_lines(reader).map_err(io_error)?;
        Ok(())
    } else {
        batcher.read_sequence(reader)
    };
    match read {
        Err(_) if !batcher.is_wanted => {}
        Err(error) if error.is_io() => return Err(io_error(error.into())),
        Err(error) => {
            let hint = match is_array {
                true => "if the file is not one array: format => 'newline_delimited'",
                false => "to skip the lines that are not JSON: ignore_errors => true",
            };
            return Err(Error::data(format!("invalid JSON: {error}"))
                .with_code(ErrorCode::BadFileFormat)
                .at(Place::file(&file.name))
                .hint(hint));
        }
        Ok(()) => batcher.flush(),
    }
    Ok(skipped)
}

/// Whether a file starts with an array that, as far as its head shows, nothing follows.
fn is_one_array(head: &[u8]) -> bool {
    let mut values = Deserializer::from_slice(head).into_iter::<IgnoredAny>();
    head.trim_ascii_start().starts_with(b"[")
        && match values.next() {
            Some(Ok(_)) => values.next().is_none(),
            _ => true,
        }
}

struct Batcher<'a> {
    values: StringViewBuilder,
    len_bytes: usize,
    is_wanted: bool,
    send: &'a mut dyn FnMut(StringViewArray) -> bool,
}

impl Batcher<'_> {
    /// Adds a value, and returns whether more are wanted.
    fn push(&mut self, value: &RawValue) -> bool {
        self.values.append_value(value.get());
        self.len_bytes += value.get().len();
        if self.values.len() >= BATCH_ROWS_MAX || self.len_bytes >= BATCH_LEN_BYTES {
            self.flush();
        }
        self.is_wanted
    }

    fn flush(&mut self) {
        if !self.values.is_empty() {
            self.len_bytes = 0;
            self.is_wanted = (self.send)(self.values.finish());
        }
    }

    fn read_sequence(&mut self, reader: impl Read) -> serde_json::Result<()> {
        for value in Deserializer::from_reader(reader).into_iter::<Box<RawValue>>() {
            if !self.push(&value?) {
                break;
            }
        }
        Ok(())
    }

    /// Reads values, and skips the first line of each invalid one. Returns how many it skipped.
    fn read_lines(&mut self, mut reader: impl BufRead) -> std::io::Result<u64> {
        // `text` ends with a whole line, so only a value that spans lines can be cut off.
        let (mut text, mut start, mut has_more) = (Vec::<u8>::new(), 0_usize, true);
        let (mut skipped, mut broken_line_count, mut follows_error) = (0, 0_usize, false);
        while self.is_wanted && (has_more || start < text.len()) {
            let rest = &text[start..];
            let line = rest.split_inclusive(|byte| *byte == b'\n').next().unwrap_or_default();
            // Inside an invalid value, a value that spans lines is only a part of it.
            let is_inside = broken_line_count > 0
                || follows_error && matches!(line.first(), Some(b' ' | b'\t'));
            let parsed = parse_values(if is_inside { line } else { rest });
            let is_cut_off = !is_inside && parsed.as_ref().is_err_and(serde_json::Error::is_eof);
            if has_more && (rest.is_empty() || is_cut_off) {
                // Doubling the text keeps the time linear in the length of a value.
                text.drain(..std::mem::take(&mut start));
                reader.by_ref().take(text.len() as u64).read_to_end(&mut text)?;
                has_more = reader.read_until(b'\n', &mut text)? > 0;
                continue;
            }
            follows_error = parsed.is_err();
            broken_line_count = broken_line_count.saturating_sub(1);
            match parsed {
                Ok((values, len)) => {
                    start += len;
                    self.is_wanted = values.into_iter().all(|value| self.push(value));
                }
                Err(error) => {
                    start += line.len();
                    skipped += u64::from(!line.trim_ascii().is_empty());
                    // The lines between this one and that of the error.
                    broken_line_count = broken_line_count.max(error.line().saturating_sub(2));
                }
            }
        }
        Ok(skipped)
    }
}

/// The values up to the first that ends a line or spans lines, and the length of their text. So a
/// line that only starts like a value, such as `404 not found`, has none.
fn parse_values(text: &[u8]) -> serde_json::Result<(Vec<&RawValue>, usize)> {
    let mut stream = Deserializer::from_slice(text).into_iter::<&RawValue>();
    let mut values = Vec::new();
    while let Some(value) = stream.next().transpose()? {
        values.push(value);
        let end = stream.byte_offset();
        match text[end..].iter().position(|byte| !matches!(byte, b' ' | b'\t' | b'\r')) {
            Some(gap) if text[end + gap] == b'\n' => return Ok((values, end + gap + 1)),
            _ if value.get().contains('\n') => return Ok((values, end)),
            _ => {}
        }
    }
    Ok((values, text.len()))
}

impl<'de> Visitor<'de> for &mut Batcher<'_> {
    type Value = ();

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("an array")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<(), A::Error> {
        while let Some(value) = elements.next_element::<Box<RawValue>>()? {
            if !self.push(&value) {
                return Err(A::Error::custom("no more rows are wanted"));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(text: &str, expected: &[&str], skipped_count: u64) {
        let file = SourceFile::from_bytes("a.json".to_string(), text.as_bytes().to_vec().into());
        let mut found: Vec<String> = Vec::new();
        let skipped = read_values(&file, Framing::Sequence, true, &mut |values| {
            found.extend(values.iter().flatten().map(str::to_string));
            true
        });
        assert_eq!(found, expected, "{text}");
        assert_eq!(skipped.expect("read"), skipped_count, "{text}");
    }

    #[test]
    fn only_invalid_lines_are_skipped() {
        check("{\n \"a\": 1\n}\nbad\n\n[\n2\n][\n3]", &["{\n \"a\": 1\n}", "[\n2\n]", "[\n3]"], 1);
        check("[1] [2]\r\n3", &["[1]", "[2]", "3"], 0);
        check("404 not found\n[1] x\n[2]\n", &["[2]"], 2);
        // A truncated line does not take the next ones with it.
        check("{\"a\":\n[1]\n[2]\n[\n[3]\n", &["[1]", "[2]", "[3]"], 2);
        // The parts of an invalid value are not values.
        check("{\n bad: [\n  {\n   \"a\": 1\n  }\n ]\n}\n[\n1]\n", &["[\n1]"], 7);
    }
}
