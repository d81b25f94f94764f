//! Summaries of the chunks of a file, which threads make independently: the rows that may be
//! totals, and the sums of the rows between them. Those are added up a column at a time.
//!
//! Invariant: in the columns that are added up, a block has the sums that its rows would give.

use std::collections::BTreeSet;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::Shape;
use super::footer::TAIL_LEN_BYTES;
use super::labels::LabelFinder;
use super::row_filter::QuickFilter;
use super::stride_sums::StrideColumn;
use super::sums::{Sums, is_amount};
use super::totals::find_label;
use crate::csv::dialect::Dialect;
use crate::csv::simd::fields::{ColumnFields, Lanes, STRIDE, Span, each_lane, strip_quotes};
use crate::csv::simd::{Scanner, Structure};
use crate::csv::sniff::sample::{Record, read_records};
use crate::csv::tokenizer::Tokenizer;

/// The text and its field offsets stay in the processor's cache.
const SCANNED_LEN_BYTES: usize = 64 * 1024;
/// The number of records that are tokenized at once, if the dialect has no scanner.
const TOKENIZED_COUNT: usize = 256;
/// In a chunk, at most this many rows without a label are singled out for their large values.
const OUTLIERS_MAX: usize = 64;

/// What the rows that suggest totals ask of the check of the whole file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Suspects {
    /// For each column, whether it is added up.
    pub(in crate::csv) columns: Vec<bool>,
    /// Whether the first rows have unproven totals, so that more rows are searched one by one.
    pub(in crate::csv) has_doubts: bool,
    /// Whether nothing else is to be checked, so that the rest of the file is not read.
    pub(in crate::csv) has_only_doubts: bool,
    /// Whether totals without a label lie between the rows, so that all are searched one by one.
    pub(in crate::csv) needs_each_row: bool,
}

impl Suspects {
    pub(super) fn new<'r, 't: 'r>(
        width: usize,
        rows: impl IntoIterator<Item = &'r Record<'t>>,
    ) -> Self {
        let mut columns = vec![false; width];
        for row in rows {
            columns.iter_mut().enumerate().for_each(|(idx, it)| *it |= is_amount(row.cell(idx)));
        }
        Suspects { columns, ..Suspects::default() }
    }

    pub(super) fn for_all_columns(width: usize, has_doubts: bool) -> Self {
        Suspects { columns: vec![true; width], has_doubts, ..Suspects::default() }
    }

    /// Whether a labeled row has a number in a column that is not added up.
    pub(in crate::csv) fn lacks_column_of(&self, row: &Record<'_>) -> bool {
        let mut columns = self.columns.iter().enumerate();
        columns.any(|(idx, is_added)| !is_added && is_amount(row.cell(idx)))
            && find_label(row).is_some()
    }
}

/// Consecutive rows of data.
#[derive(Default)]
pub(in crate::csv) struct Block {
    pub(super) sums: Sums,
    /// Including the rows without a number.
    pub(super) record_count: usize,
    /// The last row that has a number, as offsets in the file.
    pub(super) last_row: Range<u64>,
}

/// A chunk as blocks, each followed by a range of the text whose rows must be seen one by one.
#[derive(Default)]
pub(in crate::csv) struct Summary {
    pub(in crate::csv) parts: Vec<(Block, Range<usize>)>,
    /// The length of the complete records.
    pub(in crate::csv) len: usize,
    pub(in crate::csv) line_count: u64,
}

/// Summarizes the chunks of one file.
pub(in crate::csv) struct Summarizer<'a> {
    dialect: &'a Dialect,
    shape: &'a Shape,
    columns: &'a [bool],
    head_end: u64,
    labels: LabelFinder,
    scanner: Option<Scanner>,
    tokenizer: Tokenizer,
    quick_filter: QuickFilter,
}

impl<'a> Summarizer<'a> {
    /// The rows before `head_end` and the last rows are seen one by one.
    pub(in crate::csv) fn new(
        dialect: &'a Dialect,
        shape: &'a Shape,
        suspects: &'a Suspects,
        head_end: u64,
    ) -> Self {
        // A frequent label may then be that of subtotals, which a grand total does not include.
        let categories: &[_] = if suspects.has_doubts { &[] } else { &shape.categories[..] };
        Summarizer {
            dialect,
            shape,
            columns: &suspects.columns,
            head_end,
            labels: LabelFinder::new(dialect, categories),
            scanner: Scanner::new(dialect).filter(|_| suspects.columns.len() > 1),
            tokenizer: Tokenizer::new(dialect),
            quick_filter: QuickFilter::new(&shape.filter),
        }
    }

    /// Summarizes a text that starts with a record at an offset of the file, up to the first record
    /// that is incomplete or malformed.
    pub(in crate::csv) fn summarize(&self, text: &[u8], offset: u64, truncated: bool) -> Summary {
        let labels = self.labels.find(text).into_iter().map(|cell| cell.start);
        let formulas = self.shape.formula_totals.iter().filter_map(|it| it.checked_sub(offset));
        let formulas = formulas.map(|at| at as usize).take_while(|at| *at < text.len());
        let tail_len = if truncated { 0 } else { TAIL_LEN_BYTES };
        let mut chunk = Chunk {
            file: self,
            text,
            offset,
            middle: self.head_end..offset + text.len().saturating_sub(tail_len) as u64,
            stops: labels.chain(formulas).collect(),
            quote: self.dialect.quote.filter(|quote| memchr::memchr(*quote, text).is_some()),
            outlier_count: 0,
            block: Block::default(),
            parts: Vec::new(),
            stride: Vec::new(),
        };
        let (mut len, mut structure) = (0, Structure::default());
        while len < text.len() {
            if let Some(scanner) = &self.scanner {
                let end = text.len().min(len + SCANNED_LEN_BYTES);
                scanner.scan(&text[len..end], true, &mut structure);
            }
            let count = if self.scanner.is_some() { 1 } else { TOKENIZED_COUNT };
            let added_len = match structure.records.is_empty() {
                true => chunk.add_tokenized(len..text.len(), truncated, count),
                false => chunk.add_scanned(len, &structure),
            };
            if added_len == 0 {
                break;
            }
            len += added_len;
        }
        chunk.parts.push((chunk.block, len..len));
        let line_count = memchr::memchr_iter(self.dialect.newline, &text[..len]).count() as u64;
        Summary { parts: chunk.parts, len, line_count }
    }
}

/// A chunk that is being summarized.
struct Chunk<'a> {
    file: &'a Summarizer<'a>,
    text: &'a [u8],
    offset: u64,
    /// Only rows in this part of the file are put in blocks.
    middle: Range<u64>,
    /// Offsets in the rows that may be totals.
    stops: BTreeSet<usize>,
    /// The quote, if the text has any.
    quote: Option<u8>,
    outlier_count: usize,
    block: Block,
    parts: Vec<(Block, Range<usize>)>,
    stride: Vec<StrideColumn>,
}

impl Chunk<'_> {
    /// The offset up to which the rows from `start` on may be put in a block.
    fn find_block_end(&self, start: usize) -> usize {
        let middle = &self.middle;
        if !middle.contains(&(self.offset + start as u64)) {
            return start;
        }
        let stop = self.stops.range(start..).next().map_or(self.text.len(), |at| *at);
        (middle.end - self.offset).min(stop as u64) as usize
    }

    /// Adds the first records of a part of the text, and returns their length.
    fn add_tokenized(&mut self, part: Range<usize>, truncated: bool, count: usize) -> usize {
        let (file, all) = (self.file, self.text);
        let text = &all[part.clone()];
        let records = read_records(file.dialect, text, truncated, count);
        for row in file.shape.filter.select(&records, text) {
            let (start, end) = (part.start + row.start, part.start + row.end);
            let is_single = end > self.find_block_end(start)
                || row.cell(0).starts_with('(') && row.filled().count() == 1;
            let is_outlier = !is_single
                && self.outlier_count < OUTLIERS_MAX
                && self.block.sums.is_dwarfed_by(&row.values, file.columns);
            self.outlier_count += usize::from(is_outlier);
            if !is_single && !is_outlier {
                self.block.record_count += 1;
                if self.block.sums.add(&row.values) {
                    self.block.last_row = self.offset + start as u64..self.offset + end as u64;
                }
            } else if let (0, Some((_, rows))) = (self.block.record_count, self.parts.last_mut()) {
                rows.end = end;
            } else {
                self.parts.push((std::mem::take(&mut self.block), start..end));
            }
        }
        records.last().map_or(0, |record| record.end)
    }

    /// Adds the records that the scanner has found from `base` on, and returns their length.
    fn add_scanned(&mut self, base: usize, structure: &Structure) -> usize {
        let (file, all, records) = (self.file, self.text, &structure.records);
        let (text, width) = (&all[base..], file.columns.len() as u32);
        let mut idx = 0;
        while idx < records.len() {
            let mut before = start_of(structure, idx);
            let start = base + before.1 as usize;
            // The first row of a block is kept as strings.
            let is_first = self.block.sums.row_count() == 0;
            let len_max = if is_first { 0 } else { self.find_block_end(start) - base };
            let run = records[idx..].iter().take(STRIDE).take_while(|record| {
                let is_plain = record.0.wrapping_sub(before.0) == width
                    && record.1 as usize <= len_max
                    && !file.quick_filter.skips(text, before.1, record.1);
                before = **record;
                is_plain
            });
            let count = run.count();
            if count == 0 {
                self.add_tokenized(start..base + records[idx].1 as usize, false, 1);
                idx += 1;
            } else if let Some(stop) = self.add_stride(base, structure, idx..idx + count) {
                self.stops.insert(stop);
            } else {
                idx += count;
            }
        }
        start_of(structure, idx).1 as usize
    }

    /// Adds some scanned records to the block, or else returns the offset of one that may be a total.
    fn add_stride(
        &mut self,
        base: usize,
        structure: &Structure,
        records: Range<usize>,
    ) -> Option<usize> {
        let (file, all, count) = (self.file, self.text, records.len());
        let (text, width) = (&all[base..], file.columns.len());
        let start_at = |lane: usize| base + start_of(structure, records.start + lane).1 as usize;
        let (lanes, mut spans) = (Lanes::MAX >> (STRIDE - count), [Span::default(); STRIDE]);
        let (spans, mut with_number) = (&mut spans[..count], Lanes::MIN);
        self.stride.resize_with(width, StrideColumn::default);
        self.block.sums.widen(width);
        // After the columns that are added up, few rows are left that may have no number.
        let columns = |is_added: bool| (0..width).filter(move |idx| file.columns[*idx] == is_added);
        for idx in columns(true).chain(columns(false)) {
            let fields = ColumnFields {
                text,
                structure,
                first: start_of(structure, records.start).0 as usize + idx,
                records: records.clone(),
                kept: None,
                width,
                tokenizer: &file.tokenizer,
                is_last: idx + 1 == width,
            };
            fields.locate(0, spans);
            if let Some(quote) = self.quote {
                strip_quotes(text, spans, quote);
            }
            let (column, known) = (&mut self.stride[idx], &self.block.sums.columns[idx]);
            if !file.columns[idx] {
                with_number |= column.classify(text, spans, lanes & !with_number, known);
                continue;
            }
            with_number |= column.add_up(text, spans, lanes);
            if self.outlier_count < OUTLIERS_MAX
                && let Some(lane) = column.find_outlier(text, spans, known)
            {
                self.outlier_count += 1;
                return Some(start_at(lane));
            }
        }
        // A row count such as `(2 rows)`.
        if let Some(at) = each_lane(lanes & !with_number).map(start_at).find(|at| all[*at] == b'(')
        {
            return Some(at);
        }
        for (column, sums) in self.stride.iter().zip(&mut self.block.sums.columns) {
            column.add_to(sums, with_number);
        }
        self.block.sums.row_count += with_number.count_ones() as usize;
        self.block.record_count += count;
        if let Some(last) = with_number.checked_ilog2() {
            let [start, end] =
                [last, last + 1].map(|it| self.offset + start_at(it as usize) as u64);
            self.block.last_row = start..end;
        }
        None
    }
}

/// The number of fields before a scanned record, and its offset.
fn start_of(structure: &Structure, record: usize) -> (u32, u32) {
    record.checked_sub(1).map_or((0, 0), |previous| structure.records[previous])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strides_have_the_sums_of_their_rows() {
        let cells = Vec::from_iter(
            "7|-3|1.250|2.5|\"1,250\"|\"4,5\"|\"12\"||-| |NA|$5|(2)| 8|2024-01-02|a\"b|é"
                .split('|'),
        );
        let (dialect, shape) = (Dialect::default(), Shape::default());
        let suspects = Suspects { columns: vec![true, true, false], ..Suspects::default() };
        for kinds in cells.windows(3) {
            let row =
                |idx: usize| [1, 3, 9].map(|it: usize| kinds[idx / it % 3]).join(",") + "\r\n";
            let text: String = (0..200).map(row).collect();
            let mut summarizer = Summarizer::new(&dialect, &shape, &suspects, 0);
            let [vectorized, scalar] = [(); 2].map(|()| {
                let (mut sums, parts) =
                    (Sums::default(), summarizer.summarize(text.as_bytes(), 0, true).parts);
                for (block, rows) in parts {
                    sums.merge(&block.sums);
                    for row in read_records(&dialect, &text.as_bytes()[rows], false, usize::MAX) {
                        sums.add(&row.values);
                    }
                }
                summarizer.scanner = None;
                sums.widen(3);
                sums.columns[2].readings = Default::default();
                format!("{sums:.4?}")
            });
            assert_eq!(vectorized, scalar, "{kinds:?}");
        }
    }
}
