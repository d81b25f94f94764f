//! Fields: where those of one column stand in a run of records that the scanner vouches for.

use std::ops::Range;

use super::Structure;
use crate::formats::csv::records::Field;

/// The scanned text, and the part of it that is known to be UTF-8.
pub(crate) struct RunText<'a> {
    /// All of it.
    pub(crate) bytes: &'a [u8],
    valid: Option<&'a str>,
    valid_start: usize,
}

impl<'a> RunText<'a> {
    /// Looks whether a part of the text is UTF-8.
    pub(crate) fn new(bytes: &'a [u8], part: Option<Range<usize>>) -> Self {
        let valid_start = part.as_ref().map_or(0, |part| part.start);
        let valid = part.and_then(|part| std::str::from_utf8(&bytes[part]).ok());
        RunText { bytes, valid, valid_start }
    }

    /// The part that is UTF-8, and where it begins in the text.
    pub(crate) fn valid(&self) -> Option<(&'a str, usize)> {
        Some((self.valid?, self.valid_start))
    }
}

/// The fields of one column in a run of records, each of the right width.
pub(crate) struct ColumnFields<'a> {
    /// Where they stand.
    pub(crate) text: &'a RunText<'a>,
    /// Where all fields end.
    pub(crate) structure: &'a Structure,
    /// Which field of the text is that of the column in the first record of the run.
    pub(crate) first: usize,
    /// The first record of the run.
    pub(crate) first_record: usize,
    /// How many fields a record has.
    pub(crate) width: usize,
    /// The quote of the dialect.
    pub(crate) quote: Option<u8>,
    /// Whether the column is the last one, behind which a return may stand.
    pub(crate) is_last: bool,
}

impl ColumnFields<'_> {
    /// Where the field stands in the text, with its quotes.
    #[inline(always)]
    pub(crate) fn bounds(&self, record: usize) -> (usize, usize) {
        // Both are counts of what is in memory: no sum of them wraps.
        let rows = record.wrapping_sub(self.first_record);
        let idx = self.first.wrapping_add(rows.wrapping_mul(self.width));
        let (start, mut end) = self.structure.bounds(idx);
        while self.is_last && end > start && self.text.bytes[end - 1] == b'\r' {
            end -= 1;
        }
        (start, end)
    }

    /// The field without its quotes.
    pub(crate) fn get(&self, record: usize) -> Field {
        let (start, end) = self.bounds(record);
        if end > start && Some(self.text.bytes[start]) == self.quote {
            let (start, end) = (start + 1, end - 1);
            let inner = &self.text.bytes[start..end];
            let escaped = self.quote.is_some_and(|quote| inner.contains(&quote));
            return Field { start, end, quoted: true, escaped };
        }
        Field { start, end, quoted: false, escaped: false }
    }
}
