//! CSV reader: decodes one file, or one byte range of it, into record batches.
//!
//! ```text
//! bytes -> buffer -> Scanner (finds the boundaries of many fields and records at once)
//!                      -> Prefilter (drops rows that a later filter would drop)
//!                      -> the projected columns, one at a time, into their ColumnBuilders
//!                 -> Tokenizer (one record at a time), for records the scanner cannot handle
//! ```
//!
//! Every record is split into fields and its fields are counted, even for `count(*)`: a row of the
//! wrong length is an error with file, line and column, whichever columns the statement reads.

mod errors;
mod rejects;
mod skipped;
mod table_end;

use std::cell::LazyCell;
use std::io::Read;
use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, BooleanArray, Int64Builder, RecordBatch, RecordBatchOptions, new_empty_array,
    new_null_array,
};
use datafusion::arrow::compute::{concat, filter_record_batch};
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::arrow::error::ArrowError;

pub(crate) use self::errors::{shorten, too_long, too_wide};
pub(crate) use self::skipped::PendingFooter;
use super::decode::{ColumnBuilder, Misread};
use super::dialect::{Dialect, Ragged};
use super::filter_pushdown::{self, Prefilter};
use super::reject::OnError;
use super::shape::Shape;
use super::shape::row_filter::QuickFilter;
use super::simd::fields::ColumnFields;
use super::simd::{Scanner, Structure};
use super::tokenizer::{Field, Tokenizer, is_blank_line};
use super::zone_map::{RangeWalk, ZoneMapBuilder};
use crate::common::error::{Error, Place, Result};
use crate::common::notes::Counts;
use crate::formats::{ReadRequest, Wanted};

const BUFFER_LEN_BYTES: usize = 256 * 1024;
/// The longest record that is read; more is most likely a quote that was never closed.
pub const RECORD_LEN_MAX_BYTES: usize = 64 * 1024 * 1024;
/// Bytes after which a batch is handed on although few rows have passed the prefilter.
const BATCH_TEXT_LEN_MAX_BYTES: u64 = 16 * 1024 * 1024;

/// A count of newlines that is made once, when it is first needed.
pub type LinesBefore = LazyCell<u64, Box<dyn FnOnce() -> u64 + Send>>;

/// What a reader must know of the file besides its bytes.
pub struct Input {
    /// Decoded bytes from `start` on.
    pub bytes: Box<dyn Read + Send>,
    /// Offset of the first record in the decoded file.
    pub start: u64,
    /// Records that begin at or behind this offset belong to another task.
    pub end: u64,
    /// How much there is to read at most, if that is known.
    pub len_max: Option<u64>,
    /// How the file is written.
    pub dialect: Dialect,
    /// How many fields a record has.
    pub width: usize,
    /// The lines that are not rows. `bytes` ends before a footer whose offset is known.
    pub(crate) shape: Shape,
    /// What the reader needs to find the footer, if inspection has not.
    pub(crate) pending: Option<PendingFooter>,
    /// What to do with records of another width.
    pub ragged: Ragged,
    /// What to do with what cannot be read.
    pub on_error: OnError,
    /// The longest record that is read.
    pub record_len_max_bytes: usize,
    /// The name of the file for errors.
    pub name: String,
    /// Counts the newlines before `start`; asked only for an error's line number.
    pub lines_before: LinesBefore,
    /// Where goes what the pass shows of the file; `start` is the first record of a range then.
    pub learner: Option<Arc<ZoneMapBuilder>>,
}

/// Reads one file or piece.
pub struct CsvReader {
    input: Input,
    request: Arc<ReadRequest>,
    tokenizer: Tokenizer,
    /// None where each record needs the tokenizer.
    scanner: Option<Scanner>,
    scanned: Scanned,
    quick_filter: QuickFilter,
    prefilter: Option<Prefilter>,
    ranges: Option<RangeWalk>,
    columns: Vec<Column>,
    fields: Vec<Field>,
    buffer: Vec<u8>,
    /// The unread bytes are `buffer[position..filled]`.
    position: usize,
    filled: usize,
    /// This many bytes after `filled` are held back, because a pending footer may start in them.
    held_len: usize,
    at_end: bool,
    /// Offset of `buffer[0]` in the decoded file.
    buffer_start: u64,
    /// Newlines between `input.start` and `buffer[0]`.
    lines_dropped: u64,
    /// A position in the buffer, and the newlines before it.
    counted: (usize, u64),
    /// Up to this offset there are only blank lines: each is looked at once.
    blank_end: u64,
    row_number: i64,
    /// Rows of the current batch that are left out at its end.
    bad_rows: Vec<usize>,
}

/// What the scanner found in the buffer, and how much of it has been used.
#[derive(Default)]
struct Scanned {
    structure: Structure,
    /// Offset in the buffer of the text that was scanned.
    start: usize,
    /// Records that have been used.
    used_count: usize,
}

enum Column {
    /// `done` holds the rows of the batch before those in the builder.
    Field {
        idx: usize,
        builder: Box<ColumnBuilder>,
        done: Vec<ArrayRef>,
    },
    Missing,
    RowNumber(Int64Builder),
}

impl CsvReader {
    /// Makes a reader; `sources` gives for each wanted column the field that holds it.
    pub fn new(input: Input, request: Arc<ReadRequest>, sources: &[Option<usize>]) -> Self {
        let ranges = input
            .learner
            .clone()
            .map(|learner| RangeWalk::new(learner, input.start, &request.columns));
        let columns = request
            .columns
            .iter()
            .cloned()
            .chain(request.checked.iter().cloned().map(Wanted::Column))
            .zip(sources)
            .map(|(wanted, source)| match (wanted, source) {
                (Wanted::RowNumber, _) => Column::RowNumber(Int64Builder::new()),
                (Wanted::Column(spec), Some(idx)) => {
                    let builder = Box::new(ColumnBuilder::for_reader(spec, input.on_error));
                    Column::Field { idx: *idx, builder, done: Vec::new() }
                }
                (Wanted::Column(_), None) => Column::Missing,
            })
            .collect();
        CsvReader {
            tokenizer: Tokenizer::for_width(&input.dialect, input.width),
            // Blank lines are rows or not in a file of one column: the tokenizer's business.
            scanner: (input.width > 1).then(|| Scanner::new(&input.dialect)).flatten(),
            scanned: Scanned::default(),
            quick_filter: QuickFilter::new(&input.shape.filter),
            prefilter: Prefilter::new(&request),
            ranges,
            columns,
            fields: Vec::with_capacity(input.width),
            buffer: Vec::new(),
            position: 0,
            filled: 0,
            held_len: 0,
            at_end: false,
            buffer_start: input.start,
            lines_dropped: 0,
            counted: (0, 0),
            blank_end: 0,
            row_number: 0,
            bad_rows: Vec::new(),
            input,
            request,
        }
    }

    /// Reads each record by itself.
    #[cfg(any(test, fuzzing))]
    pub(crate) fn forget_scanner(&mut self) {
        self.scanner = None;
    }

    /// None behind the last row.
    pub(crate) fn next_batch(&mut self) -> Result<Option<RecordBatch>> {
        let mut row_count = 0;
        let (first_row_number, start) = (self.row_number, self.offset());
        if let Some(ranges) = &mut self.ranges {
            ranges.advance(start, first_row_number);
        }
        let mut is_over = false;
        // A batch ends with its range.
        let end = self.ranges.as_ref().map_or(u64::MAX, RangeWalk::end);
        while row_count < self.request.batch_rows
            && self.offset() - start < BATCH_TEXT_LEN_MAX_BYTES
            && self.offset() < end
        {
            if let Some(taken) = self.take_run(row_count)? {
                row_count += taken;
                continue;
            }
            let Some(record_len) = self.next_record()? else {
                is_over = true;
                break;
            };
            if !self.skip_by_filter(record_len) {
                self.tally_stray_quotes(record_len);
                row_count += usize::from(self.take_record(row_count)?);
            }
            self.position += record_len;
        }
        self.report_tallies();
        let seen_count = (self.row_number - first_row_number) as u64;
        if seen_count == 0 && is_over {
            if let Some(ranges) = self.ranges.take() {
                let offset = self.offset();
                let is_end_of_file = self.at_end || ranges.ends_at(offset);
                ranges.finish(offset, is_end_of_file, self.row_number);
            }
            return Ok(None);
        }
        let schema = Arc::clone(&self.request.schema);
        let arrays = self.finish_columns(&schema, row_count)?;
        let options = RecordBatchOptions::new().with_row_count(Some(row_count));
        let mut batch =
            RecordBatch::try_new_with_options(schema, arrays, &options).map_err(internal)?;
        let mut bad_count = 0;
        if !self.bad_rows.is_empty() {
            let mut is_good = vec![true; row_count];
            self.bad_rows.drain(..).for_each(|row| is_good[row] = false);
            let good = BooleanArray::from(is_good);
            bad_count = good.false_count() as u64;
            self.request.rejects.count_rows(bad_count)?;
            batch = filter_record_batch(&batch, &good).map_err(internal)?;
        }
        let counts = self.request.notes.counts();
        Counts::bump(&counts.rows_read, seen_count - bad_count);
        Counts::bump(&counts.bytes_passed, self.offset() - start);
        Ok(Some(batch))
    }

    /// Takes a run of well-formed records of the right width, column by column, behind the `taken`
    /// rows of the batch, and returns how many rows they became; None where the next record must be
    /// read by itself, or is not wholly here.
    fn take_run(&mut self, taken: usize) -> Result<Option<usize>> {
        let Some(records) = self.next_run(self.request.batch_rows - taken) else {
            return Ok(None);
        };
        let first_record = records.start;
        let mut run = RecordRun { records: records.clone(), kept: None, misreads: Vec::new() };
        let buffer = std::mem::take(&mut self.buffer);
        let result = self.take_columns(&buffer[self.scanned.start..self.filled], taken, &mut run);
        self.buffer = buffer;
        result?;
        for (misread, column_idx, field, record) in std::mem::take(&mut run.misreads) {
            self.position = self.scanned.record_start(record);
            let start = self.scanned.start + field.start - self.position;
            let end = self.scanned.start + field.end - self.position;
            let row = taken + record - first_record;
            self.handle_invalid_value(misread, column_idx, Field { start, end, ..field }, row)?;
        }
        self.row_number += records.len() as i64;
        self.scanned.used_count = records.end;
        self.position = self.scanned.record_start(records.end);
        if !self.scanned.structure.has_quoted_newlines {
            let before = self.newlines_before(self.scanned.record_start(first_record));
            self.counted = (self.position, before + records.len() as u64);
        }
        Ok(Some(run.row_count()))
    }

    fn take_columns(&mut self, text: &[u8], taken: usize, run: &mut RecordRun) -> Result<()> {
        let prefilter = self.prefilter.take_if(|prefilter| prefilter.is_due());
        let Some(mut prefilter) = prefilter else {
            (0..self.columns.len()).for_each(|column_idx| self.take_column(column_idx, text, run));
            return Ok(());
        };
        self.take_filtered(&mut prefilter, text, taken, run)?;
        (0..self.columns.len())
            .filter(|column_idx| !prefilter.columns().contains(column_idx))
            .for_each(|column_idx| self.take_column(column_idx, text, run));
        self.prefilter = Some(prefilter);
        Ok(())
    }

    /// Takes the prefilter's columns of a run and keeps the records that pass.
    fn take_filtered(
        &mut self,
        prefilter: &mut Prefilter,
        text: &[u8],
        taken: usize,
        run: &mut RecordRun,
    ) -> Result<()> {
        for &column_idx in prefilter.columns() {
            self.settle(column_idx, taken)?;
            self.take_column(column_idx, text, run);
        }
        let row_count = run.row_count();
        let mut arrays = Vec::with_capacity(prefilter.columns().len());
        for &column_idx in prefilter.columns() {
            arrays.push(match self.finish_builder(column_idx)? {
                Some(array) => array.slice(0, row_count),
                None => {
                    let field = self.request.schema.field(column_idx);
                    new_null_array(field.data_type(), row_count)
                }
            });
        }
        let passing = prefilter.passing(arrays.clone(), row_count);
        for (&column_idx, array) in prefilter.columns().iter().zip(arrays) {
            let Column::Field { done, .. } = &mut self.columns[column_idx] else { continue };
            done.push(match &passing {
                Some(passing) => filter_pushdown::keep(&array, passing).map_err(internal)?,
                None => array,
            });
        }
        if let Some(passing) = passing {
            if let Some(ranges) = &mut self.ranges {
                (0..self.columns.len())
                    .filter(|column_idx| !prefilter.columns().contains(column_idx))
                    .for_each(|column_idx| ranges.forget(column_idx));
            }
            let start = run.records.start;
            run.kept = Some(passing.values().set_indices().map(|row| start + row).collect());
        }
        Ok(())
    }

    /// Decodes one column of the records of a run.
    fn take_column(&mut self, column_idx: usize, text: &[u8], run: &mut RecordRun) {
        match &mut self.columns[column_idx] {
            Column::Missing => {}
            Column::RowNumber(builder) => {
                let start = run.records.start;
                let number = |record: usize| self.row_number + (record - start) as i64;
                match &run.kept {
                    Some(kept) => {
                        kept.iter().for_each(|&record| builder.append_value(number(record)));
                    }
                    None => {
                        let records = run.records.clone();
                        records.for_each(|record| builder.append_value(number(record)));
                    }
                }
            }
            Column::Field { idx, builder, .. } => {
                let before = self.scanned.before(run.records.start).0 as usize;
                let fields = ColumnFields {
                    text,
                    structure: &self.scanned.structure,
                    first: before + *idx,
                    records: run.records.clone(),
                    kept: run.kept.as_deref(),
                    width: self.input.width,
                    tokenizer: &self.tokenizer,
                    is_last: *idx + 1 == self.input.width,
                };
                let stops = self.input.on_error == OnError::Error;
                let misreads = builder.push_fields(&fields, stops);
                if stops
                    && let Some(&(misread, _, record)) = misreads.last()
                    && misread != Misread::Rounded
                {
                    run.end_at(record);
                }
                run.misreads.extend(
                    misreads
                        .into_iter()
                        .map(|(misread, field, record)| (misread, column_idx, field, record)),
                );
            }
        }
    }

    /// The next records that the scanner vouches for; scans the buffer when all are used.
    fn next_run(&mut self, len_max: usize) -> Option<Range<usize>> {
        let scanner = self.scanner.as_ref()?;
        if self.scanned.used_count < self.scanned.structure.records.len()
            && self.scanned.record_start(self.scanned.used_count + 1) == self.position
        {
            // The tokenizer has taken this one.
            self.scanned.used_count += 1;
        }
        if self.scanned.record_start(self.scanned.used_count) != self.position
            || self.scanned.used_count == self.scanned.structure.records.len()
        {
            let positions =
                self.columns.iter().any(|column| matches!(column, Column::Field { .. }));
            self.scanned.start = self.position;
            self.scanned.used_count = 0;
            // A buffer has grown for a long record, which is the tokenizer's.
            let text =
                &self.buffer[self.position..self.filled.min(self.position + BUFFER_LEN_BYTES)];
            scanner.scan(text, positions, &mut self.scanned.structure);
        }
        let first = self.scanned.used_count;
        let records = &self.scanned.structure.records;
        let width = self.input.width as u32;
        // Records that begin at or behind the end belong to another task.
        let end = self.ranges.as_ref().map_or(u64::MAX, RangeWalk::end).min(self.input.end);
        let end = end.min(self.input.shape.filter.next_subtotal(self.offset()).unwrap_or(u64::MAX));
        let own_len = end.saturating_sub(self.buffer_start + self.scanned.start as u64);
        let mut before = self.scanned.before(first);
        let len_max_bytes = self.input.record_len_max_bytes;
        let (text, quick_filter) = (&self.buffer[self.scanned.start..], &self.quick_filter);
        let run_len = records[first..records.len().min(first.saturating_add(len_max))]
            .iter()
            .take_while(|record| {
                let is_good = record.0.wrapping_sub(before.0) == width
                    && u64::from(before.1) < own_len
                    && record.1.wrapping_sub(before.1) as usize <= len_max_bytes
                    && !quick_filter.skips(text, before.1, record.1);
                before = **record;
                is_good
            })
            .count();
        (run_len > 0).then_some(first..first + run_len)
    }

    /// Makes `self.fields` the fields of the record at `position` and returns its length.
    fn next_record(&mut self) -> Result<Option<usize>> {
        loop {
            if self.offset() >= self.input.end {
                return Ok(None);
            }
            let rest = &self.buffer[self.position..self.filled];
            if rest.is_empty() && self.at_end {
                return Ok(None);
            }
            if !rest.is_empty() && self.input.dialect.comment == Some(rest[0]) && !self.is_row(rest)
            {
                match memchr::memchr(self.input.dialect.newline, rest) {
                    Some(at) => {
                        self.check_field_list(&rest[..at])?;
                        self.position += at + 1;
                        continue;
                    }
                    None if self.at_end => return Ok(None),
                    None => {}
                }
            } else if !rest.is_empty() {
                match self.tokenizer.record(rest, self.at_end, &mut self.fields) {
                    Ok(Some(len)) if len > self.input.record_len_max_bytes => {
                        self.reject_record(self.too_long_error())?;
                        self.skip_line()?;
                        continue;
                    }
                    Ok(Some(len)) => return Ok(Some(len)),
                    Ok(None) => {}
                    Err(malformed) => {
                        let end = memchr::memchr(self.input.dialect.newline, rest);
                        if end.is_some() || self.at_end {
                            // What its last field is depends on how much of it is here.
                            let error = self.malformed_error(malformed);
                            self.fields.clear();
                            self.reject_record(error)?;
                            // Its quotes say nothing: the next line is the next record.
                            self.position = end.map_or(self.filled, |end| self.position + end + 1);
                            continue;
                        }
                    }
                }
            }
            if self.position == 0 && self.is_too_full() {
                self.reject_record(self.too_long_error())?;
                self.skip_line()?;
                continue;
            }
            self.fill()?;
        }
    }

    /// Goes on behind the next newline, whatever quotes say.
    fn skip_line(&mut self) -> Result<()> {
        loop {
            let rest = &self.buffer[self.position..self.filled];
            if let Some(at) = memchr::memchr(self.input.dialect.newline, rest) {
                self.position += at + 1;
                return Ok(());
            }
            self.position = self.filled;
            if self.at_end {
                return Ok(());
            }
            self.fill()?;
        }
    }

    /// Whether the buffer may not grow for the record that fills it.
    fn is_too_full(&self) -> bool {
        self.filled + self.held_len == self.buffer.len()
            && self.filled >= self.input.record_len_max_bytes
    }

    /// Moves the unread bytes to the front and reads more behind them.
    fn fill(&mut self) -> Result<()> {
        self.scanned.structure.records.clear();
        self.scanned.used_count = 0;
        self.scanned.start = 0;
        if self.position > 0 {
            self.lines_dropped += self.newlines_before(self.position);
            self.counted = (0, 0);
            self.buffer.copy_within(self.position..self.filled + self.held_len, 0);
            self.buffer_start += self.position as u64;
            self.filled -= self.position;
            self.position = 0;
        }
        let read_len = self.filled + self.held_len;
        if read_len == self.buffer.len() {
            if self.is_too_full() {
                return Err(self.too_long_error());
            }
            // One byte more than there is shows that nothing follows.
            let first_len = self.input.len_max.map_or(BUFFER_LEN_BYTES, |len| {
                usize::try_from(len + 1).unwrap_or(BUFFER_LEN_BYTES).min(BUFFER_LEN_BYTES)
            });
            let len = (self.buffer.len() * 2).max(first_len);
            self.buffer.resize(len, 0);
        }
        let read = loop {
            match self.input.bytes.read(&mut self.buffer[read_len..]) {
                Err(error) if error.kind() == std::io::ErrorKind::Interrupted => {}
                result => break result,
            }
        };
        let count = read.map_err(|error| Error::io("read", &self.input.name, &error))?;
        self.at_end = count == 0;
        self.held_len = (self.held_len + count).min(self.input.shape.footer.tail_len());
        self.filled = read_len + count - self.held_len;
        if self.at_end && self.held_len > 0 {
            self.release_tail()?;
        }
        Ok(())
    }

    /// Takes the record in `self.fields` into the columns, as row `row` of the batch; returns false
    /// if it is no row.
    fn take_record(&mut self, row: usize) -> Result<bool> {
        if self.fields.len() != self.input.width && !self.handle_ragged_row()? {
            return Ok(false);
        }
        if self.input.width == 1 && !self.input.dialect.keeps_blank_lines && self.is_blank() {
            if self.rest_is_blank()? {
                return Ok(false);
            }
            self.fields[0].end = self.fields[0].start;
        }
        let row_number = self.row_number;
        self.row_number += 1;
        let record = &self.buffer[self.position..self.filled];
        let mut misreads = Vec::new();
        for (column_idx, column) in self.columns.iter_mut().enumerate() {
            match column {
                Column::Missing => {}
                Column::RowNumber(builder) => builder.append_value(row_number),
                Column::Field { idx, builder, .. } => {
                    let Some(&field) = self.fields.get(*idx) else {
                        builder.push_null();
                        continue;
                    };
                    let value = self.tokenizer.value(record, field);
                    if let Err(misread) = builder.push(&value, field.quoted) {
                        builder.push_null();
                        misreads.push((misread, column_idx, field));
                    } else if builder.take_first_rounding() {
                        misreads.push((Misread::Rounded, column_idx, field));
                    }
                }
            }
        }
        for (misread, column_idx, field) in misreads {
            self.handle_invalid_value(misread, column_idx, field, row)?;
        }
        Ok(true)
    }

    fn is_blank(&self) -> bool {
        is_blank_line(&self.buffer[self.position..], &self.fields)
    }

    /// Whether only blank lines follow, which are not rows at the end of a file.
    fn rest_is_blank(&mut self) -> Result<bool> {
        self.blank_end = self.blank_end.max(self.offset());
        loop {
            let rest = &self.buffer[(self.blank_end - self.buffer_start) as usize..self.filled];
            let other = rest.iter().position(|byte| !matches!(byte, b'\n' | b'\r' | b' '));
            self.blank_end += other.unwrap_or(rest.len()) as u64;
            if other.is_some() || self.at_end {
                return Ok(other.is_none());
            }
            self.fill()?;
        }
    }

    fn finish_columns(&mut self, schema: &SchemaRef, row_count: usize) -> Result<Vec<ArrayRef>> {
        for column in &mut self.columns[schema.fields().len()..] {
            // Read only to be checked.
            if let Column::Field { builder, .. } = column {
                builder.clear();
            }
        }
        for column_idx in 0..schema.fields().len() {
            self.settle(column_idx, row_count)?;
        }
        self.columns
            .iter_mut()
            .zip(schema.fields())
            .map(|(column, field)| {
                Ok(match column {
                    Column::Missing => new_null_array(field.data_type(), row_count),
                    Column::RowNumber(builder) => Arc::new(builder.finish()) as ArrayRef,
                    Column::Field { done, .. } => match &std::mem::take(done)[..] {
                        [] => new_empty_array(field.data_type()),
                        [array] => Arc::clone(array),
                        many => {
                            let many: Vec<&dyn Array> = many.iter().map(AsRef::as_ref).collect();
                            concat(&many).map_err(internal)?
                        }
                    },
                })
            })
            .collect()
    }

    /// Moves what is in a column's builder to what is done, `taken` rows of the batch in all.
    fn settle(&mut self, column_idx: usize, taken: usize) -> Result<()> {
        let Column::Field { done, .. } = &self.columns[column_idx] else { return Ok(()) };
        if done.iter().map(|array| array.len()).sum::<usize>() == taken {
            return Ok(());
        }
        let array = self.finish_builder(column_idx)?;
        if let Column::Field { done, .. } = &mut self.columns[column_idx] {
            done.extend(array);
        }
        Ok(())
    }

    /// What is in a column's builder, if it has one.
    fn finish_builder(&mut self, column_idx: usize) -> Result<Option<ArrayRef>> {
        let Column::Field { builder, .. } = &mut self.columns[column_idx] else { return Ok(None) };
        let array = builder
            .finish()
            .map_err(|error| Error::data(error.to_string()).at(Place::file(&self.input.name)))?;
        if let Some(ranges) = &mut self.ranges {
            ranges.observe(column_idx, &array);
        }
        Ok(Some(array))
    }

    /// Offset in the decoded file of what is read next.
    fn offset(&self) -> u64 {
        self.buffer_start + self.position as u64
    }

    /// Newlines in the buffer before a position.
    fn newlines_before(&self, position: usize) -> u64 {
        let (from, count) = if self.counted.0 <= position { self.counted } else { (0, 0) };
        count
            + memchr::memchr_iter(self.input.dialect.newline, &self.buffer[from..position]).count()
                as u64
    }
}

impl Scanned {
    /// How many fields end before a record, and the offset of the record in the scanned text.
    fn before(&self, record: usize) -> (u32, u32) {
        match record.checked_sub(1) {
            Some(previous) => self.structure.records[previous],
            None => (0, 0),
        }
    }

    /// Where a record begins in the buffer.
    fn record_start(&self, record: usize) -> usize {
        self.start + self.before(record).1 as usize
    }
}

/// A run of records on its way into the columns.
struct RecordRun {
    records: Range<usize>,
    /// Those that passed the prefilter, if it was tried.
    kept: Option<Vec<usize>>,
    /// What does not fit: the column, the field in the scanned text, the record.
    misreads: Vec<(Misread, usize, Field, usize)>,
}

impl RecordRun {
    /// How many rows of the batch it becomes.
    fn row_count(&self) -> usize {
        self.kept.as_ref().map_or(self.records.len(), Vec::len)
    }

    /// Leaves out what comes behind an error: only an earlier record can hold an earlier one.
    fn end_at(&mut self, record: usize) {
        self.misreads.clear();
        self.records.end = record;
        if let Some(kept) = &mut self.kept {
            kept.truncate(kept.partition_point(|&other| other < record));
        }
    }
}

fn internal(error: ArrowError) -> Error {
    Error::internal(error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::formats::csv::test_support::{How, read};

    /// Texts in which odd pieces become more frequent, with an end and a mode.
    fn for_random_strings(mut check: impl FnMut(&str, u64, How)) {
        const PIECES: [&str; 14] = [
            "1,x,2.5\n",
            "-7,\"y\"\"z\",1e3\r\n",
            ",,\n",
            "3,\"a\nb\",0\n",
            "4,5\" pipe,1\n",
            "\n",
            "5,\"q\" ,2\n",
            "6,short\n",
            "7,x,y\n",
            "8,x,1,\n",
            "\"9\",\"\",\"1.5\"\n",
            "10,ä,NA\n",
            "11,\"open,1\n",
            "12,x,3",
        ];
        let mut state: u64 = 3;
        let mut random = |below: usize| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (state >> 33) as usize % below
        };
        for round in 0..400 {
            let kinds = 4 + round * (PIECES.len() - 3) / 400;
            let text: String = (0..random(40)).map(|_| PIECES[random(kinds)]).collect();
            let end = if round % 3 == 0 { random(text.len() + 1) as u64 } else { u64::MAX };
            let ragged = [Ragged::Pad, Ragged::Error, Ragged::Reject, Ragged::Fit][round % 4];
            for on_error in [OnError::Error, OnError::Null, OnError::Reject] {
                let how = How { ragged, on_error, with_scanner: true, with_prefilter: false };
                check(&text, end, how);
            }
        }
    }

    /// The scanner changes how fast a file is read, never what is read.
    #[test]
    fn with_and_without_the_scanner_the_rows_are_the_same() {
        for_random_strings(|text, end, how| {
            let expected =
                read(text.as_bytes(), usize::MAX, end, How { with_scanner: false, ..how });
            for step in [1, 7, 64, usize::MAX] {
                assert_eq!(read(text.as_bytes(), step, end, how), expected, "{text:?} by {step}");
            }
        });
    }

    /// What is rejected is told alike, however much of it had come when its quotes stopped to pair (found by
    /// fuzzing).
    #[test]
    fn rejects_have_the_text_of_their_line() {
        let text = [
            b"1,2,3\n\"\n\",\"84)text\\n0,\\\"lin".as_slice(),
            &[0; 34],
            b"\xcc\xcc\xcc\xcc\n\xcc1,\"",
        ]
        .concat();
        let (ragged, on_error, with_prefilter) = (Ragged::Pad, OnError::Reject, false);
        let how = How { ragged, on_error, with_scanner: false, with_prefilter };
        let expected = read(&text, usize::MAX, u64::MAX, how);
        for step in 1..70 {
            let found = read(&text, step, u64::MAX, How { with_scanner: true, ..how });
            assert_eq!(found, expected, "by {step}");
        }
    }

    /// Trying a filter first spares work on rows that do not pass, and nothing else.
    #[test]
    fn rows_that_pass_a_filter_are_the_same_whenever_it_is_tried() {
        let mut dropped_count = 0;
        for_random_strings(|text, end, how| {
            if how.on_error == OnError::Reject {
                return;
            }
            let (all, outcome) = read(text.as_bytes(), 64, end, how);
            let passing = |rows: &[(Option<i64>, String)]| -> Vec<_> {
                rows.iter().filter(|(key, _)| key.is_some_and(|key| key >= 5)).cloned().collect()
            };
            for (step, with_scanner) in [(1, true), (7, true), (usize::MAX, true), (7, false)] {
                let tried = How { with_prefilter: true, with_scanner, ..how };
                let (rows, tried_outcome) = read(text.as_bytes(), step, end, tried);
                if outcome.contains("Error") {
                    // Only a row that does not pass may hide its error.
                    assert!(tried_outcome == outcome || !tried_outcome.contains("Error"));
                    continue;
                }
                assert_eq!(passing(&rows), passing(&all), "{text:?} by {step}");
                assert_eq!(tried_outcome, outcome, "{text:?} by {step}");
                dropped_count += all.len() - rows.len();
            }
        });
        assert!(dropped_count > 0, "the filter was tried");
    }
}
