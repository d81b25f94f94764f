//! JSON: a sequence of objects (NDJSON, JSON RecordSplitter) or one array of objects.
//!
//! Invariant: numbers are decoded as strings and then parsed by the same rules as CSV values, so
//! `3.75` in an integer column is a type mismatch. Arrow's own JSON reader would turn it into 3.

mod decode;
mod infer;
mod records;

use std::io::Read;
use std::sync::Arc;

use super::compression::Compression;
use super::csv::Depth;
use super::source_file::SourceFile;
use super::{
    Capabilities, Detection, FileFormat, FileLayout, FilePart, FormatOptions, ReadRequest, Rows,
};
use crate::common::error::{Error, Result};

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
        &["read_json_auto", "read_ndjson"]
    }

    fn capabilities(&self) -> Capabilities {
        Capabilities::default()
    }

    fn detect(&self, head: &[u8], name: &str) -> Detection {
        let text = head.strip_prefix(b"\xef\xbb\xbf").unwrap_or(head);
        // Without the extension, a list of numbers could be a line of CSV.
        let is_named = self.has_extension(Compression::strip_extension(name)) && !text.is_empty();
        if looks_like_json(trim(text)) || is_named { Detection::Likely } else { Detection::No }
    }

    fn inspect(
        &self,
        file: &Arc<SourceFile>,
        compression: Compression,
        _options: &FormatOptions,
        _depth: Depth,
    ) -> Result<FileLayout> {
        infer::inspect(file, compression)
    }

    fn open(
        &self,
        file: &Arc<SourceFile>,
        layout: &FileLayout,
        _part: FilePart<'_>,
        request: &Arc<ReadRequest>,
    ) -> Result<Rows> {
        decode::open(file, layout, request)
    }

    fn no_columns_message(&self) -> Option<&'static str> {
        Some("no columns found: the file contains no JSON objects with keys")
    }

    fn duplicate_column_hint(&self) -> &'static str {
        "to read each line as a string and extract the keys: read_csv('..', delim => '\\t', \
         quote => '', header => false, names => ['line']), line ->> 'key'"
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

/// Whether only the first objects are looked at: the reader then tells of keys that none of them had.
fn is_sampled(file: &SourceFile) -> bool {
    file.is_stream() || file.as_object().is_some()
}

fn open_bytes(file: &Arc<SourceFile>, compression: Compression) -> Result<Box<dyn Read + Send>> {
    compression
        .decode(file.read_all()?)
        .map_err(|error| Error::io("decompress", &file.name, &error))
}
