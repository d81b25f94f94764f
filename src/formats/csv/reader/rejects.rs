//! Rejected and ragged rows: applies the `on_error` and `ragged` options to invalid values and to
//! rows with the wrong number of fields.
//!
//! Invariant: whatever is skipped, padded, truncated, rounded or replaced by NULL is counted in a
//! note.

use swath_common::error::{Error, Result};
use swath_common::notes::{FileNote, NoteKind, NoteTag};
use swath_common::units::quote_literal;

use super::errors::shorten;
use super::{Column, CsvReader};
use crate::csv::decode::ValueIssue;
use crate::csv::dialect::Ragged;
use crate::csv::reject::{OnError, Reject};
use crate::csv::tokenizer::Field;

impl CsvReader {
    /// Applies `on_error` to an invalid value in the record at `position`, whose fields take
    /// `fields_len` bytes.
    pub(super) fn handle_invalid_value(
        &mut self,
        issue: ValueIssue,
        column_idx: usize,
        field: Field,
        row: usize,
        fields_len: usize,
    ) -> Result<()> {
        let Column::Field { builder, .. } = &self.columns[column_idx] else { return Ok(()) };
        if self.has_late_value(column_idx) {
            return Ok(());
        }
        let spec = builder.spec();
        let expected = spec.type_name();
        if self.input.on_error == OnError::Null {
            let subject = format!("treated invalid {expected} values in `{}` as NULL", spec.name);
            self.request.notes.tally(NoteKind::Rejected, &subject, 1, || {
                self.locate(self.position, field.start).to_string()
            });
            return Ok(());
        }
        let record = &self.buffer[self.position..self.filled];
        let text = String::from_utf8_lossy(&self.tokenizer.value(record, field)).into_owned();
        let error = self.value_error(issue, spec, field, &text);
        if self.input.on_error == OnError::Error {
            return self.defer_mismatch(column_idx, error);
        }
        let reject = Reject {
            column: Some(spec.name.clone()),
            expected: Some(expected),
            text: Some(text),
            ..self.describe_record(&error, fields_len)
        };
        if self.rejected_rows.last() != Some(&row) {
            self.count_rejected(&reject);
            self.rejected_rows.push(row);
        }
        self.request.rejects.push(reject);
        Ok(())
    }

    /// Where the last field that the tokenizer has found ends.
    pub(super) fn tokenized_len(&self) -> usize {
        self.fields.last().map_or(0, |field| field.end)
    }

    /// The current record as a reject. It ends with the line on which its known fields do.
    fn describe_record(&self, error: &Error, fields_len: usize) -> Reject {
        let record = &self.buffer[self.position..self.filled];
        let known_len = fields_len.min(record.len());
        let rest = memchr::memchr(self.input.dialect.newline, &record[known_len..]);
        let text = &record[..rest.map_or(record.len(), |len| known_len + len)];
        Reject {
            byte: Some(self.offset()),
            row: Some(String::from_utf8_lossy(text).trim_end_matches('\r').to_string()),
            ..Reject::from_error(&self.input.name, error)
        }
    }

    /// Counts a rejected row in a note.
    fn count_rejected(&self, reject: &Reject) {
        self.request.notes.tally_in_file(
            NoteKind::Rejected,
            &self.input.name,
            "skipped invalid rows",
            1,
            || format!("line {}: {}", reject.line.unwrap_or(0), reject.reason),
        );
    }

    /// Skips the current record if `on_error` allows it, and otherwise returns the error.
    pub(super) fn reject_record(&self, error: Error) -> Result<()> {
        if self.input.on_error != OnError::Reject {
            return Err(error);
        }
        self.skip_record(&error)
    }

    fn skip_record(&self, error: &Error) -> Result<()> {
        let reject = self.describe_record(error, self.tokenized_len());
        self.count_rejected(&reject);
        self.request.rejects.push(Reject { text: reject.row.as_deref().map(shorten), ..reject });
        self.request.rejects.count_rows(1)
    }

    /// Applies `ragged` to a record with the wrong number of fields. Returns false if it is
    /// skipped.
    pub(super) fn handle_ragged_row(&mut self) -> Result<bool> {
        if self.is_blank() {
            return Ok(false);
        }
        let (found, width) = (self.fields.len(), self.input.width);
        let extra_is_empty = self
            .fields
            .get(width..)
            .is_some_and(|extra| extra.iter().all(|field| field.start == field.end));
        if found > width && extra_is_empty {
            let event = "ignored empty fields after the last column";
            // A value may hold a comma that shifts the later fields, but hardly a tab.
            if self.input.dialect.delimiter != Some(b'\t') {
                self.count_repaired_row(event);
            } else if !std::mem::replace(&mut self.has_noted_tabs, true) {
                self.zones = None;
                let note = FileNote::tagged(NoteKind::Padded, NoteTag::Routine, event.into());
                self.request.notes.add_file_note(&note.named(&self.input.name));
            }
            self.fields.truncate(width);
            return Ok(true);
        }
        if found < width && matches!(self.input.ragged, Ragged::Pad | Ragged::Fit) {
            self.count_repaired_row("padded short rows with NULL");
            return Ok(true);
        }
        if found > width && self.input.ragged == Ragged::Fit {
            self.count_repaired_row("ignored extra fields after the last column");
            self.fields.truncate(width);
            return Ok(true);
        }
        let error = self.width_error();
        if self.input.ragged == Ragged::Reject {
            self.skip_record(&error)?;
        } else {
            self.reject_record(error)?;
        }
        Ok(false)
    }

    /// Counts a repaired record in a note. The line number is computed only for the first one.
    fn count_repaired_row(&mut self, event: &str) {
        if let Some(zones) = &mut self.zones {
            zones.discard_zone();
        }
        let line = || format!("line {}", self.line_number(self.position));
        self.request.notes.tally_in_file(NoteKind::Padded, &self.input.name, event, 1, line);
    }

    /// Counts a record with unpaired quotes, if the dialect tolerates them.
    pub(super) fn count_stray_quotes(&mut self, record_len: usize) {
        if self.input.dialect.strict {
            return;
        }
        let record = &self.buffer[self.position..self.position + record_len];
        if self.tokenizer.has_strays(record, &self.fields) {
            self.count_repaired_row("treated stray quotes as ordinary characters");
        }
    }

    pub(super) fn report_column_notes(&mut self) {
        for (column_idx, column) in self.columns.iter_mut().enumerate() {
            let Column::Field { builder, .. } = column else { continue };
            let name = builder.spec().name.clone();
            let type_name = builder.spec().type_name();
            let has_note = builder.null_words_seen.is_some()
                || builder.rounded_count > 0
                || builder.respelled_seen.is_some();
            if let (true, Some(zones)) = (has_note, &mut self.zones) {
                zones.discard_column(column_idx);
            }
            if let Some((count, word)) = builder.null_words_seen.take() {
                let subject = format!("treated '{word}' and similar values as NULL");
                self.request.notes.tally(NoteKind::NullWord, &subject, count, || {
                    format!("{}, `{name}`", self.input.name)
                });
            }
            if let Some((count, first)) = builder.respelled_seen.take() {
                let subject = format!(
                    "read quoted values in `{name}` as {type_name}, which does not keep their \
                     spelling; to keep it: types => {{{}: 'VARCHAR'}}",
                    quote_literal(&name)
                );
                self.request.notes.tally(NoteKind::Dialect, &subject, count, || {
                    format!("{}, {}", self.input.name, quote_literal(&first))
                });
            }
            let rounded = std::mem::take(&mut builder.rounded_count);
            if rounded > 0 {
                let subject = format!(
                    "rounded values in `{name}` that have more digits than {type_name} can hold"
                );
                self.request
                    .notes
                    .tally(NoteKind::Rounded, &subject, rounded, || self.input.name.clone());
            }
        }
    }
}
