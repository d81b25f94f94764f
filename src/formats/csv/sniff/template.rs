//! Verifies a CSV file against the layout of a sibling, which spares it the search for a dialect
//! and a header.
//!
//! A file fits if it has the header of the sibling in the same line, and the SIMD scanner finds the
//! same width in each record. Its encoding, types, totals and footer are still its own.
//!
//! Invariant: the result depends only on the file, the options and the template.

use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use encoding_rs::UTF_8;
use serde::{Deserialize, Serialize};
use swath_common::error::Result;
use swath_common::notes::FileNote;

use super::delimiter::detect_padding;
use super::findings::{Clues, Findings, Heading, OpenHeader};
use super::findings::{has_escaped_quote, has_runs, hash_line, high_bytes, outline};
use super::grid::Grid;
use super::header::starts_with_row;
use super::notes::{report_encoding, report_values, share_number_hints};
use super::sample::read_records;
use super::{Sniffed, detect_encoding};
use crate::compression::Compression;
use crate::csv::dialect::{CsvOptions, Dialect, Padding, TotalRows};
use crate::csv::shape::body::Sample;
use crate::csv::shape::screen::has_only_data;
use crate::csv::shape::{Excerpt, Shape, trim_line_ending};
use crate::csv::{Depth, RECORDS_MIN, SAMPLE_LEN_BYTES, complete_layout, read_head, transcode};
use crate::detect::detect_format;
use crate::source_file::SourceFile;
use crate::text::encoding::{self, Detected};
use crate::text::type_inference::Evidence;
use crate::{FileLayout, Found, InputFormat};

/// This much of a file shows its format, and whether its fields are padded.
const START_LEN_BYTES: usize = 1024;
/// This many records show whether the first is a header.
const COMPARED_RECORDS_MAX: usize = 8;

/// The first sample of a file, decompressed.
pub struct Head<'a> {
    file: &'a Arc<SourceFile>,
    compression: Compression,
    raw: Bytes,
    truncated: bool,
}

impl<'a> Head<'a> {
    /// `None` if the file is of another format or cannot be read, which a full search reports.
    pub fn read(file: &'a Arc<SourceFile>, options: &CsvOptions) -> Option<Self> {
        let stored = file.head(SAMPLE_LEN_BYTES + 1).ok()?;
        let compression = Compression::detect(&stored).for_text_file(file);
        let text = match compression {
            Compression::None => Some(Bytes::from(stored)),
            _ => file.decompress_if_small(stored, compression),
        };
        let (raw, truncated) = match text {
            Some(text) if text.len() <= SAMPLE_LEN_BYTES => (text, false),
            Some(text) if options.sample_rows.is_none() => (text.slice(..SAMPLE_LEN_BYTES), true),
            _ => {
                let (raw, truncated) =
                    read_head(file, compression, options, SAMPLE_LEN_BYTES).ok()?;
                (raw.into(), truncated)
            }
        };
        let (format, _) = detect_format(&raw[..raw.len().min(START_LEN_BYTES)], &file.name);
        (format == InputFormat::Csv).then_some(Head { file, compression, raw, truncated })
    }
}

/// What the files of one writer have in common.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Template {
    dialect: Dialect,
    heading: Heading,
    names: Vec<String>,
    /// The columns that have strings. In any other, a string may be a header or a label.
    strings: Vec<bool>,
    shape: Shape,
    /// Whether `shape` has the rules for rows beyond the sample.
    is_of_long_file: bool,
    /// Whether the encoding was guessed from whole words that are not ASCII.
    has_runs: bool,
    open_header: Option<OpenHeader>,
}

impl Template {
    /// The template of a file that was searched in full, unless its layout is unusual.
    pub fn from_layout(layout: &FileLayout) -> Option<Self> {
        let csv = layout.csv()?;
        let heading = csv.findings.heading.as_deref()?.clone();
        Grid::scan(&csv.dialect, &[], layout.columns.len())?;
        let mut open_header = csv.findings.clues.open_header.clone();
        open_header.iter_mut().for_each(|open| open.line_hashes.clear());
        let strings = layout.columns.iter().map(|column| match &column.found {
            Found::Sniffed(evidence) => evidence.has_strings(),
            Found::Typed(_) => false,
        });
        Some(Template {
            dialect: csv.dialect.clone(),
            heading,
            names: layout.columns.iter().map(|column| column.name.clone()).collect(),
            strings: strings.collect(),
            shape: csv.shape.for_sibling(false),
            is_of_long_file: !csv.all_seen,
            has_runs: csv.findings.clues.guess.is_some_and(|guess| guess.has_runs),
            open_header,
        })
    }

    /// The layout of a file, or `None` if it needs the full search.
    ///
    /// # Errors
    /// When the rest of the file cannot be read.
    pub fn verify(
        &self,
        head: &Head<'_>,
        options: &CsvOptions,
        depth: Depth,
    ) -> Result<Option<FileLayout>> {
        let Head { file, compression, truncated, .. } = *head;
        let complete = |it| complete_layout(file, compression, it, truncated, options, depth);
        self.sniff(head, options).map(complete).transpose()
    }

    fn sniff(&self, head: &Head<'_>, options: &CsvOptions) -> Option<Sniffed> {
        let (file_name, truncated) = (head.file.name.as_str(), head.truncated);
        let detected = self.detect_encoding(head, options);
        let (mut text, mark_len) = match detected.encoding == UTF_8 {
            true => (Cow::Borrowed(&head.raw[..]), detected.mark_len_bytes),
            false => (transcode(&head.raw, detected.encoding, truncated).into(), 0),
        };
        let len = text.len();
        if !truncated && !text.ends_with(b"\n") {
            text.to_mut().push(b'\n');
        }
        let (table_start, mut start) = self.match_heading(&text, mark_len)?;
        let table = text.get(table_start..len)?;
        let dialect =
            Dialect { encoding: detected.encoding, ..self.choose_escape(table, options)? };
        let mut clues = Clues::from_quotes(&dialect, table, truncated);
        let width = self.names.len();
        let mut grid = Grid::scan(&dialect, &text[start..], width)?;
        if clues.fits_both_quotes.is_some() && options.quote.is_none()
            || truncated && grid.row_count() < RECORDS_MIN
            || grid.row_count() > 1 && has_padding(&dialect, table, options)
            || !dialect.header && may_have_header(&dialect, table, truncated, options)
        {
            return None;
        }
        let mut notes = Vec::from_iter(report_encoding(detected, file_name));
        notes.extend_from_slice(&self.heading.notes);
        let is_plain = grid.is_regular
            && if truncated { self.is_of_long_file } else { start + grid.end() == text.len() }
            && options.skip_footer.is_none()
            && (!truncated || options.totals != Some(TotalRows::Skip))
            && has_only_data(&grid, &dialect, truncated);
        let mut shape = self.shape.for_sibling(truncated);
        if !is_plain {
            let (offset, newline) = (table_start as u64, dialect.newline);
            let first_line = Some(self.heading.titles.len() as u64 + 1);
            let excerpt = Excerpt { file_name, text: table, newline, offset, first_line };
            let rows;
            (shape, rows) = self.find_rows(&dialect, &excerpt, truncated, options, &mut notes)?;
            // The last line ends after the newline that was added.
            let locate = |at: usize| if at == table.len() { text.len() } else { table_start + at };
            let rows = locate(rows.start)..locate(rows.end);
            if rows != (start..start + grid.end()) {
                start = rows.start;
                grid = Grid::scan(&dialect, &text[rows], width).filter(|it| it.is_regular)?;
            }
        }
        let mut evidence = grid.gather_evidence(options);
        let is_new = |(own, had_strings): (&Evidence, &bool)| own.has_strings() && !had_strings;
        let repeats_header = |row: Range<usize>| {
            trim_line_ending(&text[start + row.start..start + row.end])
                .ends_with(&self.heading.line)
        };
        if evidence.iter().zip(&self.strings).any(is_new)
            || dialect.header
                && evidence.iter().all(Evidence::has_strings)
                && grid.rows().any(repeats_header)
        {
            return None;
        }
        share_number_hints(&mut evidence, dialect.delimiter, &mut notes);
        for (idx, (name, column)) in self.names.iter().zip(&evidence).enumerate() {
            notes.extend(report_values(|| grid.values(idx), name, column, options, file_name));
        }
        if dialect.header {
            clues.header_hash = Some(hash_line(&self.heading.line));
            clues.open_header.clone_from(&self.open_header);
        }
        let row_count = grid.row_count();
        let mut findings = Findings { clues, row_count, heading: None };
        if detected.guessed {
            findings.add_guess(&head.raw);
        }
        Some(Sniffed {
            record_count: row_count + usize::from(dialect.header),
            dialect,
            names: self.names.clone(),
            evidence,
            row_count,
            data_start: start.min(len) as u64,
            has_derived_names: false,
            shape,
            needs_totals: false,
            notes,
            findings,
        })
    }

    /// Bytes that the sibling has too need no new guess, which is slow.
    fn detect_encoding(&self, head: &Head<'_>, options: &CsvOptions) -> Detected {
        let (known, encoding) = (self.heading.high_bytes, self.dialect.encoding);
        if known == 0
            || !encoding.is_single_byte()
            || high_bytes(&head.raw) & !known != 0
            || has_runs(&head.raw) != self.has_runs
        {
            return detect_encoding(&head.raw, head.truncated, options);
        }
        let guess = Detected { encoding, mark_len_bytes: 0, guessed: true };
        encoding::detect_unicode(&head.raw, head.truncated).unwrap_or(guess)
    }

    /// The offsets after the titles and after the header, if the text starts with these.
    fn match_heading(&self, text: &[u8], mut start: usize) -> Option<(usize, usize)> {
        let line_end = |start: usize| Some(start + memchr::memchr(b'\n', text.get(start..)?)? + 1);
        for title in &self.heading.titles {
            let end = line_end(start)?;
            start = (outline(&text[start..end], &self.dialect) == *title).then_some(end)?;
        }
        if !self.dialect.header {
            return Some((start, start));
        }
        let end = line_end(start + self.heading.line.len())?;
        (trim_line_ending(&text[start..end]) == self.heading.line).then_some((start, end))
    }

    /// The dialect with an escape only if the text uses it. `None` if it may have a new one.
    fn choose_escape(&self, text: &[u8], options: &CsvOptions) -> Option<Dialect> {
        let escape = match options.escape {
            Some(escape) => escape,
            None if has_escaped_quote(text) => Some(self.dialect.escape?),
            None => None,
        };
        Some(Dialect { escape, ..self.dialect.clone() })
    }

    /// Searches a table for units, totals and a footer. Returns its shape and the position of its
    /// rows, unless other lines lie between them.
    fn find_rows(
        &self,
        dialect: &Dialect,
        excerpt: &Excerpt<'_>,
        truncated: bool,
        options: &CsvOptions,
        notes: &mut Vec<FileNote>,
    ) -> Option<(Shape, Range<usize>)> {
        let mut header = read_records(dialect, excerpt.text, truncated, usize::MAX);
        let rest = excerpt.text[header.last()?.end..].trim_ascii();
        if !rest.is_empty() && (!truncated || rest.contains(&dialect.newline)) {
            return None;
        }
        let records = header.split_off(usize::from(dialect.header));
        let sample = Sample {
            excerpt,
            truncated,
            dialect,
            header: &header,
            names: &self.names,
            is_header_like_rows: self.heading.is_header_like_rows,
            has_comments: self.heading.has_comments,
            later_header: None,
            totals: None,
        };
        let body = sample.find_body(records, options, notes);
        let end =
            body.rows.iter().try_fold(body.start, |at, it| (it.start == at).then_some(it.end))?;
        (!body.needs_totals).then_some((body.shape, body.start..end))
    }
}

fn has_padding(dialect: &Dialect, table: &[u8], options: &CsvOptions) -> bool {
    let start = &table[..table.len().min(4 * START_LEN_BYTES)];
    options.delimiter.is_none()
        && detect_padding(dialect, start, start.len() < table.len()) != Padding::None
}

fn may_have_header(dialect: &Dialect, table: &[u8], truncated: bool, options: &CsvOptions) -> bool {
    table.starts_with(b"#")
        || options.header.is_none()
            && !starts_with_row(&read_records(dialect, table, truncated, COMPARED_RECORDS_MAX))
}
