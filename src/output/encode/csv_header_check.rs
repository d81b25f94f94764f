//! The header of a CSV file gets quotes if the reader would otherwise take it for a row.
//!
//! Above typed values, names are recognized. Above strings, that depends on the rows: a name may
//! recur in its column, or have the same pattern as the values. So the start of the file is held
//! back until it fills the reader's sample, and is sniffed.

use std::io::{self, Write};

use swath_formats::csv::SAMPLE_LEN_BYTES;
use swath_formats::csv::dialect::CsvOptions;
use swath_formats::csv::sniff::{detect_encoding, sniff};

/// Takes the text of a file from its header on. Only the end of the file may flush it.
pub(super) struct HeaderCheck<W> {
    out: W,
    /// `None` once the header is written, or if it needs no check.
    headers: Option<Headers>,
    held: Vec<u8>,
}

/// The two forms of a header line.
pub(super) struct Headers {
    pub(super) plain_len: usize,
    pub(super) quoted: Vec<u8>,
    pub(super) delimiter: u8,
}

impl<W: Write> HeaderCheck<W> {
    pub(super) fn new(out: W, headers: Option<Headers>) -> Self {
        HeaderCheck { out, headers, held: Vec::new() }
    }

    fn release(&mut self) -> io::Result<()> {
        let Some(headers) = self.headers.take() else { return Ok(()) };
        let held = std::mem::take(&mut self.held);
        let is_truncated = held.len() == SAMPLE_LEN_BYTES;
        let options = CsvOptions { delimiter: Some(headers.delimiter), ..CsvOptions::default() };
        let encoding = detect_encoding(&held, is_truncated, &options);
        match (sniff("", &held, is_truncated, encoding, &options), held.get(headers.plain_len..)) {
            (Ok(found), Some(rows)) if !found.dialect.header => {
                self.out.write_all(&headers.quoted)?;
                self.out.write_all(rows)
            }
            _ => self.out.write_all(&held),
        }
    }
}

impl<W: Write> Write for HeaderCheck<W> {
    fn write(&mut self, text: &[u8]) -> io::Result<usize> {
        if self.headers.is_none() {
            return self.out.write(text);
        }
        let len = text.len().min(SAMPLE_LEN_BYTES - self.held.len());
        self.held.extend_from_slice(&text[..len]);
        if self.held.len() == SAMPLE_LEN_BYTES {
            self.release()?;
        }
        Ok(len)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.release()?;
        self.out.flush()
    }
}
