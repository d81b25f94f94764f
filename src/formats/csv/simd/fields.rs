//! Field offsets: locates the fields of one column in a run of records that the scanner has
//! validated.

use std::ops::Range;

use super::{ESCAPE, Structure};
use crate::csv::tokenizer::{Field, Tokenizer};

/// The number of fields that are decoded at once: one for each bit of a [`Lanes`].
pub(crate) const STRIDE: usize = Lanes::BITS as usize;

/// A set of the fields in a stride, with the first field in the lowest bit.
pub(crate) type Lanes = u64;

/// The indices of the set bits, in ascending order.
#[inline]
pub(crate) fn each_lane(mut lanes: Lanes) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || {
        let lane = (lanes != 0).then_some(lanes.trailing_zeros() as usize);
        lanes &= lanes.wrapping_sub(1);
        lane
    })
}

/// The position of a field in the text, including its quotes.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Span {
    /// The offset of the byte before it, which wraps around at the start of the text.
    pub(super) before: u32,
    /// The offset of the byte after it.
    pub(super) end: u32,
}

impl Span {
    #[inline(always)]
    pub(crate) fn new(start: usize, len: usize) -> Self {
        Span { before: (start as u32).wrapping_sub(1), end: start.wrapping_add(len) as u32 }
    }

    /// Joins fields with a comma after each, and returns the text and their spans.
    #[cfg(test)]
    pub(super) fn joined(fields: &[impl AsRef<[u8]>]) -> (Vec<u8>, Vec<Span>) {
        let (mut text, mut spans) = (Vec::new(), Vec::new());
        for field in fields {
            let before = (text.len() as u32).wrapping_sub(1);
            text.extend(field.as_ref());
            spans.push(Span { before, end: text.len() as u32 });
            text.push(b',');
        }
        (text, spans)
    }

    #[inline(always)]
    pub(crate) fn range(self) -> Range<usize> {
        self.before.wrapping_add(1) as usize..self.end as usize
    }

    #[inline(always)]
    pub(crate) fn len(self) -> u32 {
        self.end.wrapping_sub(self.before).wrapping_sub(1)
    }

    /// `N` bytes from its start, which may extend past its end. `None` if the text ends sooner.
    #[inline(always)]
    pub(crate) fn front<const N: usize>(self, text: &[u8]) -> Option<&[u8; N]> {
        let start = self.range().start;
        text.get(start..start.wrapping_add(N))?.first_chunk()
    }

    /// The field without its quotes.
    #[inline(always)]
    pub(crate) fn field(self, text: &[u8], quote: Option<u8>) -> Field {
        let Range { start, end } = self.range();
        match &text[start..end] {
            [first, inner @ .., _] if Some(*first) == quote => Field {
                start: start + 1,
                end: end - 1,
                quoted: true,
                escaped: memchr::memchr2(*first, ESCAPE, inner).is_some(),
            },
            _ => Field { start, end, quoted: false, escaped: false },
        }
    }
}

/// Narrows the spans of quoted fields to the bytes between their quotes, which may have escapes.
#[inline]
pub(crate) fn strip_quotes(text: &[u8], spans: &mut [Span], quote: u8) {
    for span in spans {
        let len = u32::from(text.get(span.range().start) == Some(&quote));
        *span = Span { before: span.before.wrapping_add(len), end: span.end.wrapping_sub(len) };
    }
}

/// The fields of one column in a run of records, each of the right width.
pub(crate) struct ColumnFields<'a> {
    /// The scanned text.
    pub(crate) text: &'a [u8],
    /// The end offsets of all fields.
    pub(crate) structure: &'a Structure,
    /// The index of this column's field in the first record of the run.
    pub(crate) first: usize,
    /// The records of the run.
    pub(crate) records: Range<usize>,
    /// The selected records, if not all are selected.
    pub(crate) kept: Option<&'a [usize]>,
    /// How many fields a record has.
    pub(crate) width: usize,
    /// Unescapes quoted fields.
    pub(crate) tokenizer: &'a Tokenizer,
    /// Whether this is the last column, which a carriage return may follow.
    pub(crate) is_last: bool,
}

impl ColumnFields<'_> {
    /// The number of selected records.
    pub(crate) fn len(&self) -> usize {
        self.kept.map_or(self.records.len(), <[_]>::len)
    }

    /// The record of a selected row.
    pub(crate) fn record(&self, row: usize) -> usize {
        self.kept.map_or(self.records.start + row, |kept| kept[row])
    }

    /// Fills `spans` with the fields from `row` onward.
    pub(crate) fn locate(&self, row: usize, spans: &mut [Span]) {
        // These are counts of items in memory, so the arithmetic cannot overflow.
        let at = |record: usize| {
            self.structure.span(self.first.wrapping_add(record.wrapping_mul(self.width)))
        };
        match self.kept {
            Some(kept) => {
                for (span, record) in spans.iter_mut().zip(&kept[row..]) {
                    *span = at(record.wrapping_sub(self.records.start));
                }
            }
            None => {
                for (lane, span) in spans.iter_mut().enumerate() {
                    *span = at(row.wrapping_add(lane));
                }
            }
        }
        if self.is_last && self.structure.has_returns {
            for span in spans {
                while self.text[span.range()].ends_with(b"\r") {
                    span.end -= 1;
                }
            }
        }
    }
}
