//! A sample whose records all have the same width, split by the SIMD scanner.
//!
//! It yields the same type evidence as the records of [`super::sample`], without building them.

use std::ops::Range;

use super::sample::{Record, is_null_word};
use crate::csv::dialect::{CsvOptions, Dialect};
use crate::csv::simd::fields::{ColumnFields, Span};
use crate::csv::simd::{Scanner, Structure};
use crate::csv::tokenizer::Tokenizer;
use crate::text::type_inference::{ColumnObserver, Evidence, Quoting};

/// The number of fields that are counted together if none of them shows anything new.
const CHUNK_LEN: usize = 32;
/// The scanner has 32-bit offsets.
const LEN_MAX_BYTES: usize = 1 << 30;

/// The first records of a text that are complete and have the width of the table.
pub(in crate::csv) struct Grid<'a> {
    pub(in crate::csv) text: &'a str,
    structure: Structure,
    tokenizer: Tokenizer,
    pub(in crate::csv) width: usize,
    /// The quote character, if it occurs.
    quote: Option<u8>,
    /// Whether no complete record follows those of the grid.
    pub(super) is_regular: bool,
}

impl<'a> Grid<'a> {
    /// `None` if the text needs the tokenizer.
    pub(super) fn scan(dialect: &Dialect, text: &'a [u8], width: usize) -> Option<Self> {
        let is_supported = width > 1
            && text.len() <= LEN_MAX_BYTES
            && dialect.delimiter.is_some_and(|byte| byte.is_ascii());
        let mut structure = Structure::default();
        Scanner::new(dialect).filter(|_| is_supported)?.scan(text, true, &mut structure);
        let records = structure.records.iter().enumerate();
        let count = records.take_while(|(idx, it)| it.0 as usize == (idx + 1) * width).count();
        let is_regular = count == structure.records.len() && !structure.is_irregular;
        structure.records.truncate(count);
        let text = &text[..structure.records.last().map_or(0, |record| record.1 as usize)];
        Some(Grid {
            text: simdutf8::basic::from_utf8(text).ok()?,
            structure,
            tokenizer: Tokenizer::new(dialect),
            width,
            quote: dialect.quote.filter(|quote| memchr::memchr(*quote, text).is_some()),
            is_regular,
        })
    }

    pub(in crate::csv) fn row_count(&self) -> usize {
        self.structure.records.len()
    }

    /// The offset after the last record.
    pub(super) fn end(&self) -> usize {
        self.text.len()
    }

    /// Where each record is in the text.
    pub(in crate::csv) fn rows(&self) -> impl Iterator<Item = Range<usize>> {
        let mut start = 0;
        let ends = self.structure.records.iter().map(|record| record.1 as usize);
        ends.map(move |end| std::mem::replace(&mut start, end)..end)
    }

    fn locate(&self, column: usize, spans: &mut [Span]) {
        let fields = ColumnFields {
            text: self.text.as_bytes(),
            structure: &self.structure,
            first: column,
            records: 0..self.row_count(),
            kept: None,
            width: self.width,
            tokenizer: &self.tokenizer,
            is_last: column + 1 == self.width,
        };
        fields.locate(0, spans);
    }

    /// Where a field is in the text, with its quotes and any carriage return.
    #[inline(always)]
    pub(in crate::csv) fn locate_cell(&self, row: usize, column: usize) -> Range<usize> {
        self.structure.span(row * self.width + column).range()
    }

    /// A value without surrounding spaces, and with its escapes.
    #[inline]
    pub(in crate::csv) fn cell(&self, row: usize, column: usize) -> &'a str {
        let cell = self.text[self.locate_cell(row, column)].trim_ascii();
        match cell.as_bytes() {
            [first, .., last] if Some(*first) == self.quote && first == last => {
                cell[1..cell.len() - 1].trim_ascii()
            }
            _ => cell,
        }
    }

    /// The cells of a row, without its position and its quotes.
    pub(in crate::csv) fn record(&self, row: usize) -> Record<'a> {
        let values = (0..self.width).map(|column| self.cell(row, column).into()).collect();
        Record { values, quoted: Vec::new(), start: 0, end: 0 }
    }

    /// The cells of a column that are not empty.
    pub(super) fn values(&self, column: usize) -> impl Iterator<Item = &'a str> {
        (0..self.row_count()).map(move |row| self.cell(row, column)).filter(|it| !it.is_empty())
    }

    pub(super) fn gather_evidence(&self, options: &CsvOptions) -> Vec<Evidence> {
        let mut spans = vec![Span::default(); self.row_count()];
        let columns = (0..self.width).map(|column| {
            self.locate(column, &mut spans);
            let mut evidence = self.observe(&spans, options);
            evidence.compare_fractions(self.values(column));
            if options.all_varchar {
                evidence.force_text();
            }
            evidence
        });
        columns.collect()
    }

    fn observe(&self, spans: &[Span], options: &CsvOptions) -> Evidence {
        let (text, bytes) = (self.text, self.text.as_bytes());
        let opens = |quote| spans.iter().any(|span| bytes.get(span.range().start) == Some(&quote));
        let has_quotes = self.quote.is_some_and(opens);
        let unquoted = if self.quote.is_some() { Quoting::Unquoted } else { Quoting::Unused };
        let mut observer = ColumnObserver::new(&options.notation, has_quotes);
        if !has_quotes && options.null_words.is_none() {
            for chunk in spans.chunks(CHUNK_LEN) {
                if !observer.count_all(chunk.iter().map(|span| &bytes[span.range()])) {
                    chunk.iter().for_each(|span| observer.observe(text, span.range(), unquoted));
                }
            }
            return observer.finish();
        }
        for span in spans {
            let field = span.field(bytes, self.quote);
            let unescaped;
            let (text, range) = if field.escaped {
                let value = self.tokenizer.value(bytes, field).into_owned();
                unescaped = String::from_utf8(value).unwrap_or_default();
                (unescaped.as_str(), 0..unescaped.len())
            } else {
                (text, field.start..field.end)
            };
            if !is_null_word(&text[range.clone()], options) {
                observer.observe(
                    text,
                    range,
                    if field.quoted { Quoting::Quoted } else { unquoted },
                );
            }
        }
        observer.finish()
    }
}
