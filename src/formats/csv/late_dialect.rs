//! The encoding and the escape of a file whose sample has only ASCII, or no `\"`. Finding them takes
//! a pass over the file, so it is done only after a scan has failed without them.

use std::io::{BufRead, BufReader};
use std::sync::Arc;

use swath_common::error::{Error, Result};
use swath_common::interruption::check_interruption;
use swath_common::notes::FileNote;

use super::SAMPLE_LEN_BYTES;
use super::dialect::{CsvOptions, Dialect};
use super::sniff::findings::has_escaped_quote;
use super::sniff::sample::read_records;
use super::sniff::{Sniffed, report_encoding};
use crate::compression::Compression;
use crate::source_file::SourceFile;
use crate::text::encoding::{self, Detected};

/// The options with which a file is inspected again, and the note on its encoding.
pub(super) struct Revision {
    pub(super) options: CsvOptions,
    pub(super) note: Option<FileNote>,
}

/// `None` if the dialect of the sample holds for the whole file.
pub(super) fn revise(
    file: &Arc<SourceFile>,
    compression: Compression,
    sniffed: &Sniffed,
    options: &CsvOptions,
) -> Result<Option<Revision>> {
    let dialect = &sniffed.dialect;
    let mut encoding = EncodingSearch {
        is_open: options.encoding.is_none() && dialect.encoding == encoding_rs::UTF_8,
        ..EncodingSearch::default()
    };
    let mut is_escape_open =
        options.escape.is_none() && dialect.escape.is_none() && dialect.quote == Some(b'"');
    let mut has_escape = false;
    let fail = |error: std::io::Error| Error::io("read", &file.name, &error);
    let mut text = BufReader::with_capacity(
        SAMPLE_LEN_BYTES,
        compression.decode(file.read_all()?).map_err(fail)?,
    );
    let mut lines = Vec::new();
    while encoding.is_open || is_escape_open {
        check_interruption()?;
        lines.clear();
        lines.extend_from_slice(text.fill_buf().map_err(fail)?);
        text.consume(lines.len());
        text.read_until(dialect.newline, &mut lines).map_err(fail)?;
        if lines.is_empty() {
            break;
        }
        encoding.add(&lines, dialect.newline);
        if is_escape_open && has_escaped_quote(&lines) {
            let mut escaped = lines
                .split_inclusive(|byte| *byte == dialect.newline)
                .filter(|it| has_escaped_quote(it));
            let verdict = escaped.find_map(|line| needs_escape(line, dialect, sniffed.names.len()));
            is_escape_open = verdict.is_none();
            has_escape = verdict == Some(true);
        }
    }
    let detected = encoding.finish();
    if detected.is_none() && !has_escape {
        return Ok(None);
    }
    let mut options = CsvOptions { proves_dialect: false, ..options.clone() };
    options.encoding = detected.map(|it| it.encoding).or(options.encoding);
    if has_escape {
        options.escape = Some(Some(b'\\'));
    }
    Ok(Some(Revision { options, note: detected.and_then(|it| report_encoding(it, &file.name)) }))
}

/// Whether a line is a row only with the escape, or only without it. `None` if it does not tell.
fn needs_escape(line: &[u8], dialect: &Dialect, width: usize) -> Option<bool> {
    let is_row = |escape| {
        let dialect = Dialect { escape, ..dialect.clone() };
        read_records(&dialect, line, false, 1).first().is_some_and(|row| row.values.len() == width)
    };
    let with_escape = is_row(Some(b'\\'));
    (with_escape != is_row(None)).then_some(with_escape)
}

/// Collects the first lines that are not ASCII.
#[derive(Default)]
struct EncodingSearch {
    is_open: bool,
    /// The start of the file, among which a few accents weigh as they would in a sample.
    head: Vec<u8>,
    lines: Vec<u8>,
}

impl EncodingSearch {
    fn add(&mut self, text: &[u8], newline: u8) {
        if self.head.is_empty() {
            self.head = text.to_vec();
        }
        if !self.is_open || text.is_ascii() {
            return;
        }
        for line in text.split_inclusive(|byte| *byte == newline).filter(|line| !line.is_ascii()) {
            // Valid UTF-8 does not occur by chance, so later invalid bytes stay errors.
            if self.lines.is_empty() && std::str::from_utf8(line).is_ok() {
                self.is_open = false;
                return;
            }
            self.lines.extend_from_slice(line);
        }
        self.is_open = self.lines.len() < SAMPLE_LEN_BYTES;
    }

    fn finish(mut self) -> Option<Detected> {
        if self.lines.is_empty() {
            return None;
        }
        self.head.append(&mut self.lines);
        Some(encoding::detect(&self.head, false)).filter(|it| it.encoding != encoding_rs::UTF_8)
    }
}
