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
mod late_values;
mod other_table;
mod records;
mod rejects;
mod runs;
mod skipped;
mod swallowed_rows;
mod table_end;
#[cfg(test)]
mod tests;
mod unseen;

use std::cell::LazyCell;
use std::io::Read;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, BooleanArray, Int64Builder, RecordBatch, RecordBatchOptions, new_empty_array,
    new_null_array,
};
use datafusion::arrow::compute::{concat, filter_record_batch};
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::arrow::error::ArrowError;
use swath_common::error::{Error, Place, Result};
use swath_common::notes::Counts;

pub(crate) use self::errors::{quote_hint, shorten, too_long, too_wide};
use self::runs::ScanResult;
pub(crate) use self::unseen::Unseen;
use super::decode::ColumnBuilder;
use super::dialect::{Dialect, Ragged};
use super::filter_pushdown::Prefilter;
use super::reject::OnError;
use super::shape::Shape;
use super::shape::row_filter::QuickFilter;
use super::simd::Scanner;
use super::tokenizer::{Field, Tokenizer};
use super::zone_map::{ZoneCollector, ZoneMapBuilder};
use crate::{ReadRequest, Wanted};

const BUFFER_LEN_BYTES: usize = 256 * 1024;
/// The default maximum record length. A longer record most likely has an unclosed quote.
///
/// Limit (Reading): Length of a CSV record or JSON object; `max_line_size` changes it
pub const RECORD_LEN_MAX_BYTES: usize = 64 * 1024 * 1024;
/// A batch ends after this much input, even if few rows have passed the prefilter.
const BATCH_TEXT_LEN_MAX_BYTES: u64 = 16 * 1024 * 1024;

/// A newline count that is computed when it is first needed.
pub type LinesBefore = LazyCell<u64, Box<dyn FnOnce() -> u64 + Send>>;

/// The bytes to read, and the settings of their file.
pub struct Input {
    /// The decoded bytes, beginning at `start`.
    pub bytes: Box<dyn Read + Send>,
    /// The offset of the first record in the decoded file.
    pub start: u64,
    /// Records that start at or after this offset belong to another split.
    pub end: u64,
    /// An upper bound on the number of bytes, if one is known.
    pub len_max: Option<u64>,
    /// The delimiter, quoting and line ending.
    pub dialect: Dialect,
    /// Whether the user has specified the quote, so that no quoted field is in doubt.
    pub is_quote_specified: bool,
    /// The number of fields in a record.
    pub width: usize,
    /// The lines that are not rows. `bytes` ends before a footer whose offset is known.
    pub(crate) shape: Shape,
    /// What the reader needs to find the footer and the totals, if inspection has not.
    pub(crate) unseen: Option<Unseen>,
    /// How to handle records with another number of fields.
    pub ragged: Ragged,
    /// How to handle invalid values and records.
    pub on_error: OnError,
    /// The maximum record length.
    pub record_len_max_bytes: usize,
    /// The name of the file for errors.
    pub name: String,
    /// The number of newlines before `start`. It is evaluated only when a line number is needed.
    pub lines_before: LinesBefore,
    /// Collects the zone map. If it is set, `start` must be the first record of a zone.
    pub zone_map_builder: Option<Arc<ZoneMapBuilder>>,
}

/// Reads one file or split.
pub struct CsvReader {
    input: Input,
    request: Arc<ReadRequest>,
    tokenizer: Tokenizer,
    /// `None` if every record needs the tokenizer.
    scanner: Option<Scanner>,
    scanned: ScanResult,
    quick_filter: QuickFilter,
    prefilter: Option<Prefilter>,
    zones: Option<ZoneCollector>,
    columns: Vec<Column>,
    fields: Vec<Field>,
    buffer: Vec<u8>,
    /// The unread bytes are `buffer[position..filled]`.
    position: usize,
    filled: usize,
    /// This many bytes after `filled` are held back, because a pending footer may start in them.
    withheld_len: usize,
    at_end: bool,
    /// Offset of `buffer[0]` in the decoded file.
    buffer_start: u64,
    /// Newlines between `input.start` and `buffer[0]`.
    lines_before_buffer: u64,
    /// A position in the buffer and the number of newlines before it, to avoid recounting.
    newline_checkpoint: (usize, u64),
    /// How many records had line breaks that separate no rows.
    quoted_text_count: usize,
    /// How many lines without values were checked for a header below them.
    gap_count: usize,
    /// The end of the blank lines that lookahead has found, so that each is examined only once.
    blank_end: u64,
    row_number: i64,
    /// Rows of the current batch that are removed when the batch is complete.
    rejected_rows: Vec<usize>,
    /// For each column that has one, its position and the error of its first type mismatch.
    late_values: Vec<(usize, Error)>,
    has_noted_tabs: bool,
}

enum Column {
    /// `chunks` holds the rows of the batch that precede those in the builder.
    Field {
        idx: usize,
        builder: Box<ColumnBuilder>,
        chunks: Vec<ArrayRef>,
    },
    Missing,
    RowNumber(Int64Builder),
}

impl CsvReader {
    /// Creates a reader. `sources` has the field index of each requested column, if any.
    pub fn new(input: Input, request: Arc<ReadRequest>, sources: &[Option<usize>]) -> Self {
        let zones = input.zone_map_builder.clone().map(|zone_map_builder| {
            ZoneCollector::new(zone_map_builder, input.start, &request.columns)
        });
        let columns = request
            .columns
            .iter()
            .cloned()
            .chain(request.checked.iter().cloned().map(Wanted::Column))
            .zip(sources)
            .map(|(wanted, source)| match (wanted, source) {
                (Wanted::RowNumber, _) => Column::RowNumber(Int64Builder::new()),
                (Wanted::Column(mut spec), Some(idx)) => {
                    if input.width == 1 && spec.data_type.is_binary() {
                        // A NULL is written as `""` there, because an empty line is not a row.
                        spec.null_words.get_or_insert_with(|| ["", "\\N"].map(String::from).into());
                    }
                    let builder = Box::new(ColumnBuilder::for_reader(spec, input.on_error));
                    Column::Field { idx: *idx, builder, chunks: Vec::new() }
                }
                (Wanted::Column(_), None) => Column::Missing,
            })
            .collect();
        CsvReader {
            tokenizer: Tokenizer::for_width(&input.dialect, input.width),
            // In a file with one column a blank line may be a row, which the scanner cannot decide.
            scanner: (input.width > 1).then(|| Scanner::new(&input.dialect)).flatten(),
            scanned: ScanResult::default(),
            quick_filter: QuickFilter::new(&input.shape.filter),
            prefilter: Prefilter::new(&request),
            zones,
            columns,
            fields: Vec::with_capacity(input.width),
            buffer: Vec::new(),
            position: 0,
            filled: 0,
            withheld_len: 0,
            at_end: false,
            buffer_start: input.start,
            lines_before_buffer: 0,
            newline_checkpoint: (0, 0),
            quoted_text_count: 0,
            gap_count: 0,
            blank_end: 0,
            row_number: 0,
            rejected_rows: Vec::new(),
            late_values: Vec::new(),
            has_noted_tabs: false,
            input,
            request,
        }
    }

    /// Sends every record through the tokenizer.
    #[cfg(any(test, fuzzing))]
    pub(crate) fn disable_scanner(&mut self) {
        self.scanner = None;
    }

    /// The batch is void if there are `late_values` afterwards.
    fn read_batch(&mut self) -> Result<Option<RecordBatch>> {
        let mut row_count = 0;
        let (first_row_number, start) = (self.row_number, self.offset());
        if let Some(zones) = &mut self.zones {
            zones.advance(start, first_row_number);
        }
        let mut is_finished = false;
        // A batch never spans two zones.
        let end = self.zones.as_ref().map_or(u64::MAX, ZoneCollector::end);
        while row_count < self.request.batch_rows
            && self.offset() - start < BATCH_TEXT_LEN_MAX_BYTES
            && self.offset() < end
        {
            if let Some(added) = self.decode_run(row_count)? {
                row_count += added;
                continue;
            }
            let Some(record_len) = self.next_record()? else {
                is_finished = true;
                break;
            };
            self.report_other_table(record_len);
            if !self.skip_by_filter(record_len) {
                self.count_stray_quotes(record_len);
                self.report_swallowed_rows(self.position..self.position + record_len);
                row_count += usize::from(self.decode_record(row_count)?);
            }
            self.position += record_len;
        }
        self.report_column_notes();
        let seen_count = (self.row_number - first_row_number) as u64;
        if seen_count == 0 && is_finished {
            if let Some(zones) = self.zones.take() {
                let offset = self.offset();
                let is_end_of_file = self.at_end || zones.ends_at(offset);
                zones.finish(offset, is_end_of_file, self.row_number);
            }
            return Ok(None);
        }
        let schema = Arc::clone(&self.request.schema);
        for column in &mut self.columns[..schema.fields().len()] {
            if !is_finished && let Column::Field { builder, .. } = column {
                builder.offer_codes();
            }
        }
        let arrays = self.finish_columns(&schema, row_count)?;
        let options = RecordBatchOptions::new().with_row_count(Some(row_count));
        let mut batch =
            RecordBatch::try_new_with_options(schema, arrays, &options).map_err(internal_error)?;
        let mut rejected_count = 0;
        if !self.rejected_rows.is_empty() {
            let mut is_valid = vec![true; row_count];
            self.rejected_rows.drain(..).for_each(|row| is_valid[row] = false);
            let valid = BooleanArray::from(is_valid);
            rejected_count = valid.false_count() as u64;
            self.request.rejects.count_rows(rejected_count)?;
            batch = filter_record_batch(&batch, &valid).map_err(internal_error)?;
        }
        let counts = self.request.notes.counts();
        Counts::bump(&counts.rows_read, seen_count - rejected_count);
        Counts::bump(&counts.bytes_passed, self.offset() - start);
        Ok(Some(batch))
    }

    /// Whether the buffer is full and has reached the maximum record length.
    fn is_buffer_at_limit(&self) -> bool {
        self.filled + self.withheld_len == self.buffer.len()
            && self.filled >= self.input.record_len_max_bytes
    }

    /// Moves the unread bytes to the front of the buffer and reads more after them.
    fn fill_buffer(&mut self) -> Result<()> {
        self.scanned.structure.records.clear();
        self.scanned.consumed_count = 0;
        self.scanned.start = 0;
        if self.position > 0 {
            self.lines_before_buffer += self.newlines_before(self.position);
            self.newline_checkpoint = (0, 0);
            self.buffer.copy_within(self.position..self.filled + self.withheld_len, 0);
            self.buffer_start += self.position as u64;
            self.filled -= self.position;
            self.position = 0;
        }
        let read_len = self.filled + self.withheld_len;
        if read_len == self.buffer.len() {
            if self.is_buffer_at_limit() {
                return Err(self.too_long_error());
            }
            // One extra byte leaves room to detect the end of the input.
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
        self.withheld_len = (self.withheld_len + count).min(self.input.shape.footer.tail_len());
        self.filled = read_len + count - self.withheld_len;
        if self.at_end && self.withheld_len > 0 {
            self.release_tail()?;
        }
        self.watch_labels()
    }

    fn finish_columns(&mut self, schema: &SchemaRef, row_count: usize) -> Result<Vec<ArrayRef>> {
        for column in &mut self.columns[schema.fields().len()..] {
            // These columns are decoded only for validation.
            if let Column::Field { builder, .. } = column {
                builder.clear();
            }
        }
        for column_idx in 0..schema.fields().len() {
            self.flush_builder(column_idx, row_count)?;
        }
        self.columns
            .iter_mut()
            .zip(schema.fields())
            .map(|(column, field)| {
                Ok(match column {
                    Column::Missing => new_null_array(field.data_type(), row_count),
                    Column::RowNumber(builder) => Arc::new(builder.finish()) as ArrayRef,
                    Column::Field { chunks, .. } => match &std::mem::take(chunks)[..] {
                        [] => new_empty_array(field.data_type()),
                        [array] => Arc::clone(array),
                        many => {
                            let many: Vec<&dyn Array> = many.iter().map(AsRef::as_ref).collect();
                            concat(&many).map_err(internal_error)?
                        }
                    },
                })
            })
            .collect()
    }

    /// Moves the values in a column's builder to `chunks`, unless those have all `batch_len` rows.
    fn flush_builder(&mut self, column_idx: usize, batch_len: usize) -> Result<()> {
        let Column::Field { chunks, .. } = &self.columns[column_idx] else { return Ok(()) };
        if chunks.iter().map(|array| array.len()).sum::<usize>() == batch_len {
            return Ok(());
        }
        let array = self.finish_builder(column_idx)?;
        if let Column::Field { chunks, .. } = &mut self.columns[column_idx] {
            chunks.extend(array);
        }
        Ok(())
    }

    /// Returns the values in a column's builder, if it has one, and adds them to the zone map.
    fn finish_builder(&mut self, column_idx: usize) -> Result<Option<ArrayRef>> {
        let Column::Field { builder, .. } = &mut self.columns[column_idx] else { return Ok(None) };
        let array = builder
            .finish()
            .map_err(|error| Error::data(error.to_string()).at(Place::file(&self.input.name)))?;
        if let Some(zones) = &mut self.zones {
            zones.observe(column_idx, &array);
        }
        Ok(Some(array))
    }

    /// The offset of the next unread byte in the decoded file.
    fn offset(&self) -> u64 {
        self.buffer_start + self.position as u64
    }

    /// Newlines in the buffer before a position.
    fn newlines_before(&self, position: usize) -> u64 {
        let (from, count) =
            if self.newline_checkpoint.0 <= position { self.newline_checkpoint } else { (0, 0) };
        count
            + memchr::memchr_iter(self.input.dialect.newline, &self.buffer[from..position]).count()
                as u64
    }
}

fn internal_error(error: ArrowError) -> Error {
    Error::internal(error.to_string())
}
