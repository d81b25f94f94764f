//! JSON: a sequence of objects, such as NDJSON, or an array of objects. Other values at the top
//! level are read as one column.
//!
//! ```text
//! tokenizer, records (bytes to validated objects)
//!   -> inspect, chunks, observe (keys and types)  ->  layout with shapes and checkpoints
//!   -> reader, decode (requested columns)         ->  batches
//!   -> provisional (confirms a layout that was inferred from the start of a file)
//!   -> samples (inspects more of a stream or an object whose start lacks a key)
//! ```
//!
//! Invariant: scalars are inferred and parsed by the same rules as CSV values, so `3.75` in an
//! integer column is a type mismatch and never 3.

mod chunks;
mod decode;
mod events;
#[cfg(any(test, fuzzing))]
pub mod fuzzing;
mod inspect;
mod keys;
mod observe;
mod provisional;
mod read_ahead;
mod reader;
mod records;
mod samples;
mod shape;
pub mod shared;
#[cfg(test)]
mod tests;
mod tokenizer;
mod unescape;

use std::io::{Cursor, Read};
use std::sync::Arc;

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE};
use serde::{Deserialize, Serialize};
use swath_common::error::{Error, Result};
use swath_common::parallel::thread_count;
use swath_common::values::parse::Notation;

pub use self::observe::shape_of;
pub use self::provisional::{Confirmation, unconfirmed};
use self::read_ahead::ReadAhead;
use self::records::{Position, RecordOptions};
pub use self::samples::Samples;
pub use self::shape::{Member, Shape};
use super::compression::Compression;
use super::csv::Depth;
use super::csv::dialect::{CsvOptions, Dialect};
use super::csv::reader::RECORD_LEN_MAX_BYTES;
use super::csv::reject::OnError;
use super::csv::split::Splits;
use super::source_file::SourceFile;
use super::text::encoding::Utf8Reader;
use super::{
    Capabilities, Detection, FileFormat, FileLayout, FilePart, FormatOptions, ReadRequest, Rows,
};

/// A shorter compressed file is not worth a thread for its decompression.
const READ_AHEAD_LEN_MIN_BYTES: u64 = 256 * 1024;

/// The JSON format.
pub(super) struct JsonFormat;

impl FileFormat for JsonFormat {
    fn name(&self) -> &'static str {
        "JSON"
    }

    fn label(&self) -> &'static str {
        "json"
    }

    fn extensions(&self) -> &'static [&'static str] {
        &["json", "jsonl", "ndjson"]
    }

    fn function_aliases(&self) -> &'static [&'static str] {
        &["read_json_auto", "read_ndjson", "read_ndjson_auto"]
    }

    fn capabilities(&self) -> Capabilities {
        Capabilities { can_reject_rows: true, ..Capabilities::default() }
    }

    fn takes_option(&self, name: &str) -> bool {
        const OPTIONS: [&str; 15] = [
            "all_varchar",
            "auto_type_candidates",
            "dateformat",
            "encoding",
            "format",
            "ignore_errors",
            "max_line_size",
            "max_rejects",
            "maximum_depth",
            "maximum_object_size",
            "nullstr",
            "on_error",
            "records",
            "sample_size",
            "timestampformat",
        ];
        OPTIONS.contains(&name)
    }

    fn detect(&self, head: &[u8], name: &str) -> Detection {
        let (text, _) = detect_encoding(head).decode_with_bom_removal(head);
        let text = text.as_bytes();
        // Without the extension, a list of numbers could be a line of CSV.
        let is_named = self.has_extension(Compression::strip_extension(name)) && !text.is_empty();
        if looks_like_json(trim(text)) || is_named { Detection::Likely } else { Detection::No }
    }

    fn inspect(
        &self,
        file: &Arc<SourceFile>,
        compression: Compression,
        options: &FormatOptions,
        depth: Depth,
    ) -> Result<FileLayout> {
        inspect::inspect(file, compression, options, depth)
    }

    fn open(
        &self,
        file: &Arc<SourceFile>,
        layout: &FileLayout,
        part: FilePart<'_>,
        request: &Arc<ReadRequest>,
    ) -> Result<Rows> {
        let json =
            layout.json().ok_or_else(|| Error::internal("a JSON file has no JSON layout"))?;
        reader::open(file, layout.compression, json, part.split, request)
    }

    fn splits(
        &self,
        file: &Arc<SourceFile>,
        layout: &FileLayout,
        split_len: u64,
    ) -> Option<Splits> {
        layout.json()?.splits(file, split_len)
    }

    fn is_splittable(&self, layout: &FileLayout) -> bool {
        layout.json().is_some_and(|json| !json.checkpoints.is_empty())
    }

    fn no_columns_message(&self) -> Option<&'static str> {
        Some("no columns found: the file contains no JSON objects with keys")
    }
}

/// What inspecting a JSON file found, and the options with which it must be read.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct JsonLayout {
    /// The top-level keys, in the order of the columns of the file.
    pub members: Vec<Member>,
    /// Whether the file is a stream, such as standard input.
    is_stream: bool,
    /// Whether only the first objects were inspected.
    is_sample: bool,
    /// Positions of records at which a task can start to read, in ascending order. In a
    /// provisional layout they are guesses, without line numbers.
    checkpoints: Vec<Position>,
    /// The encoding, if the user gave one.
    encoding: Option<&'static Encoding>,
    pub on_error: OnError,
    record_len_max_bytes: usize,
    all_varchar: bool,
    /// Whether the user has asked for JSON strings below some depth.
    has_depth_limit: bool,
    /// Set if the layout is provisional.
    #[serde(skip)]
    pub(super) confirmation: Option<Arc<Confirmation>>,
    /// Set if the layout is a sample, and its scans can ask for a longer one.
    #[serde(skip)]
    pub samples: Option<Arc<Samples>>,
}

impl JsonLayout {
    fn new(file: &SourceFile, findings: inspect::Findings, options: &CsvOptions) -> Self {
        JsonLayout {
            members: findings.members,
            is_stream: file.is_piped(),
            samples: None,
            is_sample: findings.is_sample,
            checkpoints: findings.checkpoints,
            encoding: options.encoding,
            on_error: options.on_error,
            record_len_max_bytes: record_options(options).len_max_bytes,
            all_varchar: options.all_varchar,
            has_depth_limit: options.nesting_max.is_some(),
            confirmation: findings.is_provisional.then(|| Arc::new(Confirmation::new(1, options))),
        }
    }

    /// Splits the file at checkpoints into ranges of about this length, if there are several.
    pub fn splits(&self, file: &Arc<SourceFile>, split_len: u64) -> Option<Splits> {
        let (mut ranges, mut start) = (Vec::new(), 0);
        for checkpoint in &self.checkpoints {
            // Rounding to the nearest checkpoint keeps the number of splits close to the plan.
            let target = split_len.saturating_mul(ranges.len() as u64 + 1);
            if checkpoint.offset + chunks::CHUNK_LEN_BYTES / 2 >= target {
                ranges.push((start, checkpoint.offset));
                start = checkpoint.offset;
            }
        }
        ranges.push((start, file.identity.len));
        (ranges.len() > 1)
            .then(|| Splits::from_record_ranges(Arc::clone(file), Dialect::default(), ranges))
    }

    /// The position at which a split of [`JsonLayout::splits`] starts.
    fn position_at(&self, offset: u64) -> Result<Position> {
        match self.checkpoints.binary_search_by_key(&offset, |checkpoint| checkpoint.offset) {
            Ok(idx) => Ok(self.checkpoints[idx]),
            Err(_) if offset == 0 => Ok(Position::default()),
            Err(_) => Err(Error::internal("a piece of a JSON file does not start at a record")),
        }
    }

    /// The options that the values depend on besides the file and the column, for cache keys.
    pub(super) fn reading_key(&self) -> String {
        // The other fields follow from the file and from how much of it was inspected.
        let JsonLayout {
            encoding,
            on_error,
            record_len_max_bytes,
            all_varchar,
            has_depth_limit,
            members: _,
            is_stream: _,
            is_sample: _,
            checkpoints: _,
            confirmation: _,
            samples: _,
        } = self;
        format!("{encoding:?} {on_error:?} {record_len_max_bytes} {all_varchar} {has_depth_limit}")
    }
}

/// Whether text starts like an object or an array of objects.
fn looks_like_json(text: &[u8]) -> bool {
    let rest = match text {
        [b'{', rest @ ..] => rest,
        [b'[', rest @ ..] => match trim(rest) {
            [b'{', rest @ ..] => rest,
            [b']', ..] => return true,
            _ => return false,
        },
        _ => return false,
    };
    matches!(trim(rest).first(), Some(b'"' | b'}') | None)
}

fn trim(text: &[u8]) -> &[u8] {
    text.trim_ascii_start()
}

fn record_options(options: &CsvOptions) -> RecordOptions {
    RecordOptions {
        len_max_bytes: options.record_len_max_bytes.unwrap_or(RECORD_LEN_MAX_BYTES),
        skips_invalid: options.on_error == OnError::Reject,
    }
}

/// The part of a notation that applies to JSON, whose grammar fixes how numbers are written.
fn json_notation(notation: &Notation) -> Notation {
    Notation {
        date_format: notation.date_format.clone(),
        timestamp_format: notation.timestamp_format.clone(),
        ..Notation::default()
    }
}

#[inline(always)]
fn is_null_word(null_words: &[String], text: &[u8]) -> bool {
    null_words.iter().any(|word| word.as_bytes() == text)
}

/// JSON starts with an ASCII character, so two bytes identify UTF-16 even without a byte order
/// mark.
fn detect_encoding(head: &[u8]) -> &'static Encoding {
    match head {
        [0xff, 0xfe, ..] | [1..=0x7f, 0, ..] => UTF_16LE,
        [0xfe, 0xff, ..] | [0, 1..=0x7f, ..] => UTF_16BE,
        _ => UTF_8,
    }
}

/// The text of a file that is read to its end, decompressed on another thread if that pays.
fn with_read_ahead(
    text: Box<dyn Read + Send>,
    file: &SourceFile,
    compression: Compression,
) -> Result<Box<dyn Read + Send>> {
    let is_large = file.path().is_some() && file.identity.len >= READ_AHEAD_LEN_MIN_BYTES;
    if compression == Compression::None || !is_large || thread_count() == 1 {
        return Ok(text);
    }
    let text = ReadAhead::spawn(text).map_err(|error| Error::io("read", &file.name, &error))?;
    Ok(Box::new(text))
}

/// Decompresses the bytes of a file and converts them to UTF-8. Also returns whether they were
/// UTF-8 already.
fn open_text(
    bytes: Box<dyn Read + Send>,
    name: &str,
    compression: Compression,
    encoding: Option<&'static Encoding>,
) -> Result<(Box<dyn Read + Send>, bool)> {
    let mut bytes =
        compression.decode(bytes).map_err(|error| Error::io("decompress", name, &error))?;
    let mut head = Vec::new();
    bytes
        .by_ref()
        .take(3)
        .read_to_end(&mut head)
        .map_err(|error| Error::io("read", name, &error))?;
    let marked = Encoding::for_bom(&head).map(|(encoding, _)| encoding);
    let encoding = marked.or(encoding).unwrap_or_else(|| detect_encoding(&head));
    let bytes = Cursor::new(head).chain(bytes);
    Ok(match encoding == UTF_8 {
        true => (Box::new(bytes), true),
        false => (Box::new(Utf8Reader::new(bytes, encoding, name)), false),
    })
}
