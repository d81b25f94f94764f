//! The reader of `read_json_objects`: splits a file into JSON values and keeps their text.

use std::fmt;
use std::io::{BufRead, BufReader, Cursor, Read};
use std::sync::Arc;

use datafusion::arrow::array::{ArrayBuilder, StringViewArray, StringViewBuilder};
use serde::Deserializer as _;
use serde::de::{Error as _, IgnoredAny, SeqAccess, Visitor};
use serde_json::Deserializer;
use serde_json::value::RawValue;

use crate::common::error::{Error, ErrorCode, Place, Result};
use crate::dataset::options::OptionValue;
use crate::formats::compression::Compression;
use crate::formats::source_file::SourceFile;

/// How much of a file decides whether it is one array.
const HEAD_LEN_BYTES: u64 = 1 << 20;
/// A batch ends after this many bytes ...
const BATCH_LEN_BYTES: usize = 8 << 20;
/// ... or this many values.
const BATCH_ROWS_MAX: usize = 8192;
const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// How a file holds its values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::dataset) enum Framing {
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
    if head.starts_with(BYTE_ORDER_MARK) {
        head.drain(..BYTE_ORDER_MARK.len());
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

    /// Reads one value from each line, and returns the number of invalid lines.
    fn read_lines(&mut self, reader: impl BufRead) -> std::io::Result<u64> {
        let mut skipped = 0;
        for line in reader.split(b'\n') {
            let line = line?;
            match serde_json::from_slice::<&RawValue>(&line) {
                Ok(value) if !self.push(value) => break,
                Ok(_) => {}
                Err(_) => skipped += u64::from(!line.trim_ascii().is_empty()),
            }
        }
        Ok(skipped)
    }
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
