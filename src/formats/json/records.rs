//! JSON record splitting: finds where each top-level object ends, and splits it into key-value
//! pairs.
//!
//! An object may span lines, and an enclosing array is unwrapped. The length and nesting depth of
//! an object are limited here, before a recursive decoder sees it.

use std::borrow::Cow;
use std::io::{BufRead, BufReader, Read};

use serde_json::value::RawValue;

use crate::common::error::{Error, ErrorCode, Place, Result};

/// What lies deeper than this is refused: Arrow's decoder calls itself for each level.
const DEPTH_MAX: u32 = 1000;
/// The longest line that is read.
const LINE_LEN_MAX_BYTES: u64 = 64 * 1024 * 1024;

/// The objects of a file as text, each with the line it starts on; an array is taken apart.
pub(super) struct RecordSplitter {
    bytes: BufReader<Box<dyn Read + Send>>,
    name: String,
    line: u64,
    in_array: Option<bool>,
}

impl RecordSplitter {
    pub(super) fn new(bytes: Box<dyn Read + Send>, name: &str) -> Self {
        RecordSplitter {
            bytes: BufReader::with_capacity(1 << 18, bytes),
            name: name.to_string(),
            line: 1,
            in_array: None,
        }
    }

    fn fail(&self, message: impl Into<String>) -> Error {
        Error::data(message).with_code(ErrorCode::BadFileFormat).at(Place::File {
            path: self.name.clone(),
            line: Some(self.line),
            column: None,
        })
    }

    fn peek(&mut self) -> Result<Option<u8>> {
        let buffer =
            self.bytes.fill_buf().map_err(|error| Error::io("read", &self.name, &error))?;
        Ok(buffer.first().copied())
    }

    pub(super) fn next_record(&mut self) -> Result<Option<(u64, String)>> {
        loop {
            match self.peek()? {
                None if self.in_array == Some(true) => {
                    return Err(self.fail("unterminated JSON array"));
                }
                None => return Ok(None),
                Some(b'\n') => {
                    self.line += 1;
                    self.bytes.consume(1);
                }
                Some(b' ' | b'\t' | b'\r' | 0xef | 0xbb | 0xbf) => self.bytes.consume(1),
                Some(b'[') if self.in_array.is_none() => {
                    self.in_array = Some(true);
                    self.bytes.consume(1);
                }
                Some(b',') if self.in_array == Some(true) => self.bytes.consume(1),
                Some(b']') if self.in_array == Some(true) => {
                    self.in_array = Some(false);
                    self.bytes.consume(1);
                }
                Some(b'{') => break,
                Some(other) => {
                    let found = char::from(other).escape_default();
                    let error = self.fail(format!("expected a JSON object, found `{found}`"));
                    return Err(error.hint(
                        "to read it as delimited text regardless of its name: read_csv('path')",
                    ));
                }
            }
        }
        self.in_array.get_or_insert(false);
        self.object().map(Some)
    }

    /// Reads one value up to its closing brace, also over several lines.
    fn object(&mut self) -> Result<(u64, String)> {
        let start = self.line;
        let mut text: Vec<u8> = Vec::new();
        let (mut depth, mut in_string, mut escaped) = (0_u32, false, false);
        loop {
            let buffer =
                self.bytes.fill_buf().map_err(|error| Error::io("read", &self.name, &error))?;
            if buffer.is_empty() {
                return Err(Error::data("unexpected end of file inside a JSON object")
                    .with_code(ErrorCode::BadFileFormat)
                    .at(Place::File { path: self.name.clone(), line: Some(start), column: None })
                    .hint("the file may be truncated or still being written"));
            }
            let mut used = 0;
            let mut complete = false;
            for &byte in buffer {
                used += 1;
                match byte {
                    _ if escaped => escaped = false,
                    b'\\' if in_string => escaped = true,
                    b'"' => in_string = !in_string,
                    b'\n' => self.line += 1,
                    _ if in_string => {}
                    b'{' | b'[' if depth == DEPTH_MAX => {
                        let message =
                            format!("values are nested more than {DEPTH_MAX} levels deep");
                        return Err(self.fail(message).hint(
                            "to read it as delimited text regardless of its name: read_csv('path')",
                        ));
                    }
                    b'{' | b'[' => depth += 1,
                    b'}' | b']' => {
                        depth = depth.saturating_sub(1);
                        complete = depth == 0;
                    }
                    _ if depth == 0 => {
                        // Not an object: let the parser say so, with the whole line.
                        complete = matches!(buffer.get(used), None | Some(b'\n'));
                    }
                    _ => {}
                }
                if complete {
                    break;
                }
            }
            text.extend_from_slice(&buffer[..used]);
            self.bytes.consume(used);
            if complete {
                break;
            }
            if text.len() as u64 > LINE_LEN_MAX_BYTES {
                return Err(self.fail("a JSON object is larger than 64 MiB"));
            }
        }
        String::from_utf8(text).map(|text| (start, text)).map_err(|_| self.fail("invalid UTF-8"))
    }
}

#[derive(serde::Deserialize)]
pub(super) struct Key<'a>(#[serde(borrow)] pub(super) Cow<'a, str>);

/// The pairs of an object in the order in which they are written, values as their text: a number
/// keeps all of its digits.
pub(super) fn parse_pairs(text: &str) -> serde_json::Result<Vec<(Key<'_>, &RawValue)>> {
    struct InOrder;

    impl<'de> serde::de::Visitor<'de> for InOrder {
        type Value = Vec<(Key<'de>, &'de RawValue)>;

        fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.write_str("a JSON object")
        }

        fn visit_map<A: serde::de::MapAccess<'de>>(
            self,
            mut map: A,
        ) -> Result<Self::Value, A::Error> {
            let mut pairs = Vec::new();
            while let Some(pair) = map.next_entry()? {
                pairs.push(pair);
            }
            Ok(pairs)
        }
    }

    let mut deserializer = serde_json::Deserializer::from_str(text);
    let pairs = serde::Deserializer::deserialize_map(&mut deserializer, InOrder)?;
    deserializer.end()?;
    Ok(pairs)
}
