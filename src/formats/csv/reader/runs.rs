//! The vectorized path: decodes runs of records that the scanner has validated, one column at a
//! time.
//!
//! A run ends before the first record that needs the tokenizer, so both paths yield the same rows.

use std::ops::Range;

use datafusion::arrow::array::new_null_array;
use swath_common::error::Result;

use super::{BUFFER_LEN_BYTES, Column, CsvReader, internal_error};
use crate::csv::decode::ValueIssue;
use crate::csv::filter_pushdown::{self, Prefilter};
use crate::csv::simd::Structure;
use crate::csv::simd::fields::ColumnFields;
use crate::csv::tokenizer::Field;
use crate::csv::zone_map::ZoneCollector;

/// The scanner's output for the buffer, and how much of it has been consumed.
#[derive(Default)]
pub(super) struct ScanResult {
    pub(super) structure: Structure,
    /// Offset in the buffer of the text that was scanned.
    pub(super) start: usize,
    /// The number of records that have been consumed.
    pub(super) consumed_count: usize,
}

impl ScanResult {
    /// The number of fields before a record, and the offset of the record in the scanned text.
    fn start_offsets(&self, record: usize) -> (u32, u32) {
        match record.checked_sub(1) {
            Some(previous) => self.structure.records[previous],
            None => (0, 0),
        }
    }

    /// The offset of a record in the buffer.
    fn record_start(&self, record: usize) -> usize {
        self.start + self.start_offsets(record).1 as usize
    }
}

/// Consecutive records that are being decoded.
struct RecordRun {
    records: Range<usize>,
    /// The records that passed the prefilter, if it was applied.
    kept: Option<Vec<usize>>,
    /// Values to report, each with its column, its field in the scanned text and its record.
    issues: Vec<(ValueIssue, usize, Field, usize)>,
}

impl RecordRun {
    /// The number of rows that it adds to the batch.
    fn row_count(&self) -> usize {
        self.kept.as_ref().map_or(self.records.len(), Vec::len)
    }
}

impl CsvReader {
    /// Decodes a run of well-formed records column by column, and appends it to the `batch_len`
    /// rows of the batch. Returns the number of rows added, or `None` if the next record needs the
    /// tokenizer or is not completely in the buffer.
    pub(super) fn decode_run(&mut self, batch_len: usize) -> Result<Option<usize>> {
        let Some(records) = self.next_run(self.request.batch_rows - batch_len) else {
            return Ok(None);
        };
        let first_record = records.start;
        let mut run = RecordRun { records: records.clone(), kept: None, issues: Vec::new() };
        let buffer = std::mem::take(&mut self.buffer);
        let result =
            self.decode_columns(&buffer[self.scanned.start..self.filled], batch_len, &mut run);
        self.buffer = buffer;
        result?;
        run.issues.sort_by_key(|(.., record)| *record);
        for (issue, column_idx, field, record) in std::mem::take(&mut run.issues) {
            self.position = self.scanned.record_start(record);
            let start = self.scanned.start + field.start - self.position;
            let end = self.scanned.start + field.end - self.position;
            let row = batch_len + record - first_record;
            let field = Field { start, end, ..field };
            let fields_len = self.scanned.record_start(record + 1) - self.position - "\n".len();
            self.handle_invalid_value(issue, column_idx, field, row, fields_len)?;
        }
        self.row_number += records.len() as i64;
        self.scanned.consumed_count = records.end;
        self.position = self.scanned.record_start(records.end);
        if self.scanned.structure.has_quoted_newlines {
            for record in records {
                if !self.may_swallow_rows() {
                    break;
                }
                self.report_swallowed_rows(
                    self.scanned.record_start(record)..self.scanned.record_start(record + 1),
                );
            }
        } else {
            let before = self.newlines_before(self.scanned.record_start(first_record));
            self.newline_checkpoint = (self.position, before + records.len() as u64);
        }
        Ok(Some(run.row_count()))
    }

    fn decode_columns(&mut self, text: &[u8], batch_len: usize, run: &mut RecordRun) -> Result<()> {
        let prefilter = self.prefilter.take_if(|prefilter| prefilter.should_filter());
        let Some(mut prefilter) = prefilter else {
            (0..self.columns.len())
                .for_each(|column_idx| self.decode_column(column_idx, text, run));
            return Ok(());
        };
        self.decode_filter_columns(&mut prefilter, text, batch_len, run)?;
        (0..self.columns.len())
            .filter(|column_idx| !prefilter.columns().contains(column_idx))
            .for_each(|column_idx| self.decode_column(column_idx, text, run));
        self.prefilter = Some(prefilter);
        Ok(())
    }

    /// Decodes the prefilter's columns of a run and selects the records that pass.
    fn decode_filter_columns(
        &mut self,
        prefilter: &mut Prefilter,
        text: &[u8],
        batch_len: usize,
        run: &mut RecordRun,
    ) -> Result<()> {
        for &column_idx in prefilter.columns() {
            self.flush_builder(column_idx, batch_len)?;
            self.decode_column(column_idx, text, run);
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
            let Column::Field { chunks, .. } = &mut self.columns[column_idx] else { continue };
            chunks.push(match &passing {
                Some(passing) => {
                    filter_pushdown::filter_and_compact(&array, passing).map_err(internal_error)?
                }
                None => array,
            });
        }
        if let Some(passing) = passing {
            if let Some(zones) = &mut self.zones {
                (0..self.columns.len())
                    .filter(|column_idx| !prefilter.columns().contains(column_idx))
                    .for_each(|column_idx| zones.discard_column(column_idx));
            }
            let start = run.records.start;
            run.kept = Some(passing.values().set_indices().map(|row| start + row).collect());
        }
        Ok(())
    }

    /// Decodes one column of the records of a run.
    fn decode_column(&mut self, column_idx: usize, text: &[u8], run: &mut RecordRun) {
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
                let before = self.scanned.start_offsets(run.records.start).0 as usize;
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
                let issues = builder.push_fields(&fields);
                run.issues.extend(
                    issues
                        .into_iter()
                        .map(|(issue, field, record)| (issue, column_idx, field, record)),
                );
            }
        }
    }

    /// Returns the next records that the scanner has validated, scanning more of the buffer if
    /// needed.
    fn next_run(&mut self, len_max: usize) -> Option<Range<usize>> {
        let scanner = self.scanner.as_ref()?;
        if self.scanned.consumed_count < self.scanned.structure.records.len()
            && self.scanned.record_start(self.scanned.consumed_count + 1) == self.position
        {
            // The tokenizer has already read this record.
            self.scanned.consumed_count += 1;
        }
        if self.scanned.record_start(self.scanned.consumed_count) != self.position
            || self.scanned.consumed_count == self.scanned.structure.records.len()
        {
            let positions =
                self.columns.iter().any(|column| matches!(column, Column::Field { .. }));
            self.scanned.start = self.position;
            self.scanned.consumed_count = 0;
            // The buffer is larger only if it has grown for a long record, which the tokenizer
            // reads.
            let text =
                &self.buffer[self.position..self.filled.min(self.position + BUFFER_LEN_BYTES)];
            scanner.scan(text, positions, &mut self.scanned.structure);
        }
        let first = self.scanned.consumed_count;
        let records = &self.scanned.structure.records;
        let width = self.input.width as u32;
        // Records that start at or after `end` belong to another zone or split.
        let end = self.zones.as_ref().map_or(u64::MAX, ZoneCollector::end).min(self.input.end);
        let end = end.min(self.input.shape.filter.next_subtotal(self.offset()).unwrap_or(u64::MAX));
        let split_len = end.saturating_sub(self.buffer_start + self.scanned.start as u64);
        let mut before = self.scanned.start_offsets(first);
        let len_max_bytes = self.input.record_len_max_bytes;
        let (text, quick_filter) = (&self.buffer[self.scanned.start..], &self.quick_filter);
        let run_len = records[first..records.len().min(first.saturating_add(len_max))]
            .iter()
            .take_while(|record| {
                let is_valid = record.0.wrapping_sub(before.0) == width
                    && u64::from(before.1) < split_len
                    && record.1.wrapping_sub(before.1) as usize <= len_max_bytes
                    && !quick_filter.skips(text, before.1, record.1);
                before = **record;
                is_valid
            })
            .count();
        (run_len > 0).then_some(first..first + run_len)
    }
}
