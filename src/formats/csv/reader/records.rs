//! The scalar path: tokenizes and decodes one record at a time.
//!
//! It handles whatever the scanner does not, such as comments, blank lines, ragged rows, malformed
//! quotes and records that extend past the buffer.

use swath_common::error::Result;

use super::{Column, CsvReader};
use crate::csv::tokenizer::is_blank_line;

impl CsvReader {
    /// Tokenizes the record at `position` into `self.fields` and returns its length.
    pub(super) fn next_record(&mut self) -> Result<Option<usize>> {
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
                            // The fields found so far depend on how much of the record is buffered.
                            let error = self.malformed_error(malformed);
                            self.fields.clear();
                            self.reject_record(error)?;
                            // Its quotes are unreliable, so the next record starts on the next
                            // line.
                            self.position = end.map_or(self.filled, |end| self.position + end + 1);
                            continue;
                        }
                    }
                }
            }
            if self.position == 0 && self.is_buffer_at_limit() {
                self.reject_record(self.too_long_error())?;
                self.skip_line()?;
                continue;
            }
            self.fill_buffer()?;
        }
    }

    /// Advances past the next newline, even one inside quotes.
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
            self.fill_buffer()?;
        }
    }

    /// Appends the record in `self.fields` as row `row` of the batch. Returns false if it is
    /// skipped.
    pub(super) fn decode_record(&mut self, row: usize) -> Result<bool> {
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
        let mut issues = Vec::new();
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
                    if let Err(issue) = builder.push(&value, field.quoted) {
                        builder.push_null();
                        issues.push((issue, column_idx, field));
                    }
                }
            }
        }
        for (issue, column_idx, field) in issues {
            self.handle_invalid_value(issue, column_idx, field, row, self.tokenized_len())?;
        }
        Ok(true)
    }

    pub(super) fn is_blank(&self) -> bool {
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
            self.fill_buffer()?;
        }
    }
}
