//! CSV reader for any delimiter, quote, header, encoding and compression. A file is read exactly,
//! or the error gives the position of the problem.
//!
//! ```text
//! sniff (dialect, header, types)  ->  layout of one file
//! shape (totals, footers, units)  ->  the lines that are not rows
//! split (record boundaries)       ->  byte ranges for tasks
//! reader (tokenize, decode)       ->  batches
//! ```

pub mod decode;
pub mod dialect;
pub(super) mod filter_pushdown;
mod late_dialect;
mod nested;
pub mod reader;
pub mod reject;
mod replay;
pub mod shape;
pub(crate) mod simd;
pub mod sniff;
pub mod split;
pub mod table_words;
#[cfg(any(test, fuzzing))]
pub mod test_support;
mod tokenizer;
mod whole_file;
pub mod zone_map;

use std::io::Read;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use swath_common::error::{Error, Place, Result};
use zone_map::{RANGE_LEN_BYTES, ZoneMapBuilder};

use self::dialect::{CsvOptions, Dialect};
use self::shape::Shape;
use self::sniff::findings::Findings;
use self::split::Splits;
use self::whole_file::Replay;
use super::compression::Compression;
use super::source_file::SourceFile;
use super::text::encoding::Utf8Reader;
use super::text::type_inference::Evidence;
use super::{
    Capabilities, Detection, FileColumn, FileFormat, FileLayout, FilePart, FormatDetails,
    FormatOptions, Found, InputFormat, ReadRequest, Rows, iterate_batches,
};

/// Bytes of one sample.
pub const SAMPLE_LEN_BYTES: usize = 64 * 1024;
/// A sample is extended until it has this many records, including the header.
const RECORDS_MIN: usize = 8;
/// A sample of this length needs only one record after the header, because a stray quote can turn
/// the rest of the file into one record.
const FEW_RECORDS_LEN_BYTES: usize = 64 * SAMPLE_LEN_BYTES;
/// The chunk size for inspecting a whole file.
const FULL_SCAN_CHUNK_LEN_BYTES: u64 = 1024 * 1024;

/// The CSV format, which covers all delimited text.
pub(super) struct CsvFormat;

impl FileFormat for CsvFormat {
    fn name(&self) -> &'static str {
        "CSV"
    }

    fn label(&self) -> &'static str {
        "csv"
    }

    fn extensions(&self) -> &'static [&'static str] {
        &["csv", "tsv"]
    }

    fn function_aliases(&self) -> &'static [&'static str] {
        &["read_csv_auto"]
    }

    fn capabilities(&self) -> Capabilities {
        Capabilities { takes_csv_options: true, can_reject_rows: true, ..Capabilities::default() }
    }

    fn takes_option(&self, name: &str) -> bool {
        !matches!(name, "sheet" | "range" | "fill_merged" | "stop_at_empty" | "format" | "records")
            && !matches!(name, "binary_as_string" | "maximum_depth" | "maximum_object_size")
    }

    fn detect(&self, _head: &[u8], _name: &str) -> Detection {
        Detection::Fallback
    }

    fn inspect(
        &self,
        file: &Arc<SourceFile>,
        compression: Compression,
        options: &FormatOptions,
        depth: Depth,
    ) -> Result<FileLayout> {
        inspect(file, compression, &options.csv, depth)
    }

    fn open(
        &self,
        file: &Arc<SourceFile>,
        layout: &FileLayout,
        part: FilePart<'_>,
        request: &Arc<ReadRequest>,
    ) -> Result<Rows> {
        let csv = layout.csv().ok_or_else(|| Error::internal("a CSV file has no dialect"))?;
        open(file, layout, csv, part.split, part.zone_map_builder, request)
    }

    fn is_splittable(&self, layout: &FileLayout) -> bool {
        layout.csv().is_some_and(|csv| csv.dialect.is_splittable() && csv.dialect.escape.is_none())
    }
}

/// How one CSV file is laid out.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct CsvLayout {
    /// The delimiter, quoting and encoding.
    pub dialect: Dialect,
    /// Whether the quote is an option, and not a guess.
    pub is_quote_specified: bool,
    /// Offset of the first record in the decoded file.
    pub data_start: u64,
    /// The lines after `data_start` that are not rows.
    pub shape: Shape,
    /// Whether the names come from a `#Fields:` line or from two header rows.
    pub has_derived_names: bool,
    /// How to handle rows with the wrong number of fields.
    pub ragged: dialect::Ragged,
    /// How to handle invalid values.
    pub on_error: reject::OnError,
    /// The maximum record length.
    pub record_len_max_bytes: usize,
    /// Whether every record was inspected, not only a sample.
    pub all_seen: bool,
    /// The evidence for this layout, to be compared with that of other files.
    pub findings: Findings,
}

/// How much of a file is sampled.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Depth {
    /// The head: dialect, header, and the types of the first rows.
    Head,
    /// Also the middle and the end.
    Deep,
}

/// Inspects a CSV file: detects its dialect and column names, and samples its values for types.
///
/// # Errors
/// When the file cannot be read, or contradicts the options.
pub fn inspect(
    file: &Arc<SourceFile>,
    compression: Compression,
    options: &CsvOptions,
    depth: Depth,
) -> Result<FileLayout> {
    let mut len = SAMPLE_LEN_BYTES;
    let (mut sniffed, guessed_from, truncated) = loop {
        let (raw, truncated) = read_head(file, compression, options, len)?;
        len = raw.len();
        let encoding = sniff::detect_encoding(&raw, truncated, options);
        let is_utf8 = encoding.encoding == encoding_rs::UTF_8;
        let guessed_from = encoding.guessed.then(|| raw.clone());
        let text = if is_utf8 { raw } else { transcode(&raw, encoding.encoding, truncated) };
        let sniffed = sniff::sniff(&file.name, &text, truncated, encoding, options)?;
        // A few long records are too little evidence for the types.
        let len_max = match sniffed.record_count {
            0 | 1 => reader::RECORD_LEN_MAX_BYTES,
            2..RECORDS_MIN => FEW_RECORDS_LEN_BYTES,
            _ => 0,
        };
        if truncated && len < len_max {
            len = (8 * len).min(len_max);
            continue;
        }
        if !sniffed.needs_totals {
            break (sniffed, guessed_from, truncated);
        }
        let data = Replay::new(file, compression, sniffed.data_start);
        let totals = data.check_totals(&sniffed.dialect, &sniffed.shape)?.unwrap_or_default();
        let sniffed =
            sniff::sniff_with(&file.name, &text, truncated, encoding, options, Some(&totals))?;
        break (sniffed, guessed_from, truncated);
    };
    if let Some(raw) = guessed_from {
        sniffed.findings.add_guess(&raw);
    }
    complete_layout(file, compression, sniffed, truncated, options, depth)
}

/// Adds the footer and the later samples to what the first sample has shown.
fn complete_layout(
    file: &Arc<SourceFile>,
    compression: Compression,
    mut sniffed: sniff::Sniffed,
    truncated: bool,
    options: &CsvOptions,
    depth: Depth,
) -> Result<FileLayout> {
    if options.proves_dialect
        && truncated
        && !file.is_stream()
        && let Some(revision) = late_dialect::revise(file, compression, &sniffed, options)?
    {
        let mut layout = inspect(file, compression, &revision.options, depth)?;
        layout.notes.extend(revision.note);
        return Ok(layout);
    }
    let is_utf8 = sniffed.dialect.encoding == encoding_rs::UTF_8;
    let is_plain = is_utf8 && compression == Compression::None && !file.is_stream();
    let mut all_seen = !truncated;
    let reads_all = options.sample_rows == Some(usize::MAX) || !options.compared_columns.is_empty();
    // The end of an object costs a request, so the reader finds the footer of a small one. It
    // cannot do so for a file that is split between tasks.
    let is_small_object = file.as_object().is_some() && file.identity.len <= RANGE_LEN_BYTES;
    let is_deep = is_plain && truncated && !reads_all && depth == Depth::Deep;
    // The samples of an object are requested together; the last one includes the footer.
    let _leases: Vec<_> = sample_starts(file.identity.len)
        .filter(|_| is_deep)
        .map(|start| split::with_margins(start..start + SAMPLE_LEN_BYTES as u64))
        .filter_map(|range| file.prefetch_sample(range))
        .collect();
    if is_plain && (!is_small_object || reads_all || depth == Depth::Deep) {
        whole_file::resolve_footer(file, &mut sniffed)?;
    }
    sniffed.notes.extend(sniffed.shape.report_totals(&file.name, &sniffed.names));
    // The rows of a sheet are not read by the CSV reader, which would find their totals.
    if is_plain && (reads_all || options.quotes_all_strings) {
        whole_file::find_late_totals(file, &mut sniffed, 0..u64::MAX)?;
    }
    if is_plain && truncated && reads_all {
        sample_all_records(file, &mut sniffed, options)?;
        all_seen = true;
    } else if is_deep {
        sample_middle_and_end(file, &mut sniffed, options)?;
    }
    for (name, evidence) in sniffed.names.iter().zip(&mut sniffed.evidence) {
        if options.compared_columns.iter().any(|column| column.eq_ignore_ascii_case(name)) {
            evidence.keep_spellings();
        }
    }
    Evidence::finish_file(&mut sniffed.evidence, !all_seen);
    let columns = sniffed
        .names
        .into_iter()
        .zip(sniffed.evidence)
        .map(|(name, evidence)| FileColumn { name, found: Found::Sniffed(evidence) })
        .collect();
    Ok(FileLayout {
        format: InputFormat::Csv,
        compression,
        columns,
        details: FormatDetails::Csv(CsvLayout {
            dialect: sniffed.dialect,
            is_quote_specified: options.quote.is_some(),
            data_start: sniffed.data_start,
            shape: sniffed.shape,
            has_derived_names: sniffed.has_derived_names,
            ragged: match options.ragged {
                dialect::Ragged::Error if options.lenient => dialect::Ragged::Fit,
                ragged => ragged,
            },
            on_error: options.on_error,
            record_len_max_bytes: options
                .record_len_max_bytes
                .unwrap_or(reader::RECORD_LEN_MAX_BYTES),
            all_seen,
            findings: sniffed.findings,
        }),
        notes: sniffed.notes,
    })
}

/// Returns at least `len` decompressed bytes from the start, and whether more follow. It reads on
/// until it has the lines of a sample, unless they are too long.
fn read_head(
    file: &Arc<SourceFile>,
    compression: Compression,
    options: &CsvOptions,
    mut len: usize,
) -> Result<(Vec<u8>, bool)> {
    let line_count = options.sample_rows.unwrap_or(1);
    let len_max = options.record_len_max_bytes.unwrap_or(0).max(reader::RECORD_LEN_MAX_BYTES);
    loop {
        let mut text = if compression == Compression::None {
            file.head(len + 1)?
        } else {
            let raw = file.head(compression.stored_len_for(len + 1))?;
            decompress_head(file, compression, raw, len + 1)?
        };
        let truncated = text.len() > len;
        if !truncated {
            return Ok((text, false));
        }
        text.truncate(len);
        // A sample needs a complete line, so read more, up to the maximum record length.
        let found = memchr::memchr2_iter(b'\n', b'\r', &text).take(line_count).count();
        if found == line_count || found > 0 && len >= reader::RECORD_LEN_MAX_BYTES {
            return Ok((text, true));
        }
        if len >= len_max {
            let place = Place::File { path: file.name.clone(), line: Some(1), column: None };
            return Err(reader::too_long(&file.name, len_max).at(place));
        }
        len = (8 * len).min(len_max);
    }
}

fn decompress_head(
    file: &Arc<SourceFile>,
    compression: Compression,
    raw: Vec<u8>,
    len_max: usize,
) -> Result<Vec<u8>> {
    let truncated = raw.len() as u64 != file.identity.len;
    let fail = |error: std::io::Error| Error::io("decompress", &file.name, &error);
    let mut reader = compression.decode(Box::new(std::io::Cursor::new(raw))).map_err(fail)?;
    let mut text = Vec::new();
    match reader.by_ref().take(len_max as u64).read_to_end(&mut text) {
        Err(error) if !truncated || text.is_empty() => Err(fail(error)),
        _ => Ok(text),
    }
}

fn transcode(raw: &[u8], encoding: &'static encoding_rs::Encoding, truncated: bool) -> Vec<u8> {
    let mut decoder = encoding.new_decoder_with_bom_removal();
    let mut text = String::with_capacity(decoder.max_utf8_buffer_length(raw.len()).unwrap_or(0));
    // Replacement characters are harmless in a sample: the reader rejects malformed input.
    let _ = decoder.decode_to_string(raw, &mut text, !truncated);
    text.into_bytes()
}

/// Collects type evidence from all records of a file.
fn sample_all_records(
    file: &Arc<SourceFile>,
    sniffed: &mut sniff::Sniffed,
    options: &CsvOptions,
) -> Result<()> {
    let open = file.open()?;
    let (mut start, mut len) = (sniffed.data_start, FULL_SCAN_CHUNK_LEN_BYTES);
    let data_end = sniffed.shape.footer.offset().unwrap_or(file.identity.len);
    while start < data_end {
        let end = (start + len).min(data_end);
        let mut text = vec![0; usize::try_from(end - start).unwrap_or(SAMPLE_LEN_BYTES)];
        open.read_exact_at(&mut text, start)?;
        let truncated = end < data_end;
        let (width, filter) = (sniffed.names.len(), &sniffed.shape.filter.for_range(start, end));
        let (sampled, used) =
            sniff::sniff_records(&sniffed.dialect, &text, truncated, width, filter, options);
        for (column, more) in sniffed.evidence.iter_mut().zip(&sampled) {
            column.merge(more);
        }
        if used == 0 && len > reader::RECORD_LEN_MAX_BYTES as u64 {
            // The reader will report this record.
            return Ok(());
        }
        start += used as u64;
        len = if used == 0 { 8 * len } else { FULL_SCAN_CHUNK_LEN_BYTES };
    }
    Ok(())
}

/// The offsets of the samples after the first, in data that ends at `len`.
fn sample_starts(len: u64) -> impl Iterator<Item = u64> {
    let sample = SAMPLE_LEN_BYTES as u64;
    let starts = [len / 4, len / 2, len / 4 * 3, len.saturating_sub(sample)];
    starts.into_iter().filter(move |&start| start >= sample)
}

/// Adds evidence from the middle and the end of a large file.
fn sample_middle_and_end(
    file: &Arc<SourceFile>,
    sniffed: &mut sniff::Sniffed,
    options: &CsvOptions,
) -> Result<()> {
    let open = file.open()?;
    let len = sniffed.shape.footer.offset().unwrap_or(file.identity.len);
    let sample = SAMPLE_LEN_BYTES as u64;
    let width = sniffed.names.len();
    let splits = Splits::new(Arc::clone(file), sniffed.dialect.clone(), sniffed.data_start, 1, 1);
    for start in sample_starts(len) {
        let start = splits.find_record_start(&open, start)?.min(len);
        let end = (start + sample).min(len);
        whole_file::find_late_totals(file, sniffed, start.saturating_sub(1)..end)?;
        let mut text = vec![0; usize::try_from(end - start).unwrap_or(SAMPLE_LEN_BYTES)];
        open.read_exact_at(&mut text, start)?;
        let filter = &sniffed.shape.filter.for_range(start, end);
        let sampled =
            sniff::sniff_inner_sample(&sniffed.dialect, &text, end < len, width, filter, options);
        for (column, more) in sniffed.evidence.iter_mut().zip(&sampled) {
            column.merge(more);
        }
    }
    Ok(())
}

/// A split: the byte range of a file that one task reads.
#[derive(Debug, Clone)]
pub struct Split {
    /// All splits of the file.
    pub splits: Arc<Splits>,
    /// The index of this split.
    pub idx: usize,
}

/// Opens a CSV file, or a split of it, for reading.
///
/// # Errors
/// When the file cannot be opened or changed since it was listed.
pub fn open(
    file: &Arc<SourceFile>,
    layout: &FileLayout,
    csv: &CsvLayout,
    split: Option<&Split>,
    zone_map_builder: Option<&Arc<ZoneMapBuilder>>,
    request: &Arc<ReadRequest>,
) -> Result<Rows> {
    let mut sources: Vec<_> =
        request.columns.iter().map(|wanted| layout.source_of(wanted)).collect();
    sources.extend(request.checked.iter().map(|spec| layout.position_of_column(spec)));
    let plain =
        layout.compression == Compression::None && csv.dialect.encoding == encoding_rs::UTF_8;
    let (start, end) = match split {
        Some(split) => split.splits.record_range(split.idx)?,
        None => (csv.data_start, u64::MAX),
    };
    let newline = csv.dialect.newline;
    let (bytes, skipped_lines) = if plain && !file.is_stream() {
        (file.read_split(start, end, file.identity.len)?, None)
    } else {
        let (bytes, lines) = open_decoded(file, layout.compression, &csv.dialect, start)?;
        (bytes, Some(lines))
    };
    let unseen = reader::Unseen::new(file, layout, csv, split);
    let bytes: Box<dyn Read + Send> = match csv.shape.footer.offset() {
        Some(data_end) => Box::new(bytes.take(data_end.saturating_sub(start))),
        None => bytes,
    };
    let counted = Arc::clone(file);
    let lines_before: Box<dyn FnOnce() -> u64 + Send> = match skipped_lines {
        Some(lines) => Box::new(move || lines),
        None => Box::new(move || count_newlines(&counted, start, newline)),
    };
    let len = match file.decompressed().filter(|_| csv.dialect.encoding == encoding_rs::UTF_8) {
        Some(text) => Some(text.len() as u64),
        None => (plain && !file.is_stream()).then_some(file.identity.len),
    };
    let input = reader::Input {
        bytes,
        start,
        end,
        len_max: len.map(|len| len.saturating_sub(start)),
        dialect: csv.dialect.clone(),
        is_quote_specified: csv.is_quote_specified,
        width: layout.columns.len(),
        shape: csv.shape.clone(),
        unseen,
        ragged: csv.ragged,
        on_error: csv.on_error,
        record_len_max_bytes: csv.record_len_max_bytes,
        name: file.name.clone(),
        lines_before: reader::LinesBefore::new(lines_before),
        zone_map_builder: zone_map_builder.cloned(),
    };
    let mut reader = reader::CsvReader::new(input, Arc::clone(request), &sources);
    Ok(iterate_batches(move || reader.next_batch()))
}

/// Decompresses and transcodes a file, and returns it from `start` on, with the lines before that.
fn open_decoded(
    file: &Arc<SourceFile>,
    compression: Compression,
    dialect: &Dialect,
    start: u64,
) -> Result<(Box<dyn Read + Send>, u64)> {
    let decoded = match file.decompressed() {
        Some(text) => Ok(Box::new(std::io::Cursor::new(text)) as Box<dyn Read + Send>),
        None => compression.decode(file.read_all()?),
    };
    let mut bytes = decoded.map_err(|error| Error::io("decompress", &file.name, &error))?;
    if dialect.encoding != encoding_rs::UTF_8 {
        bytes = Box::new(Utf8Reader::new(bytes, dialect.encoding, &file.name));
    }
    let mut head = Vec::new();
    let read = bytes.by_ref().take(start).read_to_end(&mut head);
    read.map_err(|error| Error::io("read", &file.name, &error))?;
    Ok((bytes, memchr::memchr_iter(dialect.newline, &head).count() as u64))
}

/// Newlines before an offset; 0 if the file cannot be read, which only costs the line number.
fn count_newlines(file: &Arc<SourceFile>, end: u64, newline: u8) -> u64 {
    let Ok(mut reader) = file.read_range(0, end) else { return 0 };
    let (mut buffer, mut lines) = (vec![0; 1 << 20], 0);
    while let Ok(count @ 1..) = reader.read(&mut buffer) {
        lines += memchr::memchr_iter(newline, &buffer[..count]).count() as u64;
    }
    lines
}
