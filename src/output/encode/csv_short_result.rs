//! Short CSV results are written without marks ([`super::csv_marks`]) if they need none.
//!
//! Marks go on every row that the reader might skip. But scripts compare the text of short results,
//! and some programs read a quoted NULL as a string. A result that fits in the reader's sample is
//! therefore sniffed, and keeps its marks only if a row would be lost without them. A file also
//! keeps them if its totals would be in doubt.

use std::io::{self, Write};

use swath_common::notes::FileNote;
use swath_common::units::BOM;
use swath_formats::csv::SAMPLE_LEN_BYTES;
use swath_formats::csv::dialect::CsvOptions;
use swath_formats::csv::sniff::{detect_encoding, sniff};

/// Takes the marked text of a result, and holds it back from the first mark on while it is short.
pub(super) struct ShortResult<W> {
    out: W,
    column_count: usize,
    is_file: bool,
    /// `None` once the result is too long.
    plain: Option<PlainText>,
    held: Vec<u8>,
}

/// The result without marks on its rows.
struct PlainText {
    text: Vec<u8>,
    row_count: usize,
    /// How much of it has been written, because the marked text starts with it.
    written_len: usize,
}

impl<W: Write> ShortResult<W> {
    /// A result without a header cannot be checked, and is written as it is given. A byte order
    /// mark has already been written, but affects which rows are read.
    pub(super) fn new(
        mut out: W,
        header: Option<Vec<u8>>,
        column_count: usize,
        has_byte_order_mark: bool,
        is_file: bool,
    ) -> io::Result<Self> {
        out.write_all(header.as_deref().unwrap_or_default())?;
        let start = if has_byte_order_mark { BOM.to_string() } else { String::new() };
        let text = header.map(|header| [start.into_bytes(), header].concat());
        let plain = text.map(|text| PlainText { written_len: text.len(), text, row_count: 0 });
        Ok(ShortResult { out, column_count, is_file, plain, held: Vec::new() })
    }

    /// Whether the rows so far keep their marks only if they need them.
    pub(super) fn is_short(&self) -> bool {
        self.plain.is_some()
    }

    /// Adds rows without marks, before their marked text is written.
    pub(super) fn add_plain(
        &mut self,
        row_count: usize,
        encode: impl FnOnce(&mut Vec<u8>) -> io::Result<()>,
    ) -> io::Result<()> {
        const ROWS_MAX: usize = 1000;
        let Some(plain) = &mut self.plain else { return Ok(()) };
        plain.row_count += row_count;
        if plain.row_count <= ROWS_MAX {
            encode(&mut plain.text)?;
            if plain.text.len() < SAMPLE_LEN_BYTES {
                return Ok(());
            }
        }
        self.plain = None;
        self.out.write_all(&std::mem::take(&mut self.held))
    }

    pub(super) fn write_marked(&mut self, text: &[u8]) -> io::Result<()> {
        if let Some(plain) = &mut self.plain {
            if !self.held.is_empty() || !plain.text[plain.written_len..].starts_with(text) {
                return self.held.write_all(text);
            }
            plain.written_len += text.len();
        }
        self.out.write_all(text)
    }

    pub(super) fn finish(&mut self) -> io::Result<()> {
        self.out.write_all(match &self.plain {
            Some(plain)
                if !self.held.is_empty() && plain.reads_back(self.column_count, self.is_file) =>
            {
                &plain.text[plain.written_len..]
            }
            _ => &self.held,
        })?;
        self.out.flush()
    }
}

impl PlainText {
    fn reads_back(&self, column_count: usize, is_file: bool) -> bool {
        let options = CsvOptions::default();
        let encoding = detect_encoding(&self.text, false, &options);
        sniff("", &self.text, false, encoding, &options).is_ok_and(|found| {
            let is_in_doubt = is_file && found.notes.iter().any(FileNote::doubts_totals);
            !is_in_doubt
                && found.names.len() == column_count
                && found.row_count + usize::from(found.dialect.header) == self.row_count + 1
        })
    }
}
