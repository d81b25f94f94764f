//! Results for other programs: as an Arrow `RecordBatchReader`, or written in an output format.

use std::io::{self, Write};
use std::sync::Arc;

use datafusion::arrow::array::{RecordBatch, RecordBatchReader};
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::arrow::error::ArrowError;
use swath_common::error::{Error, Result};
use swath_common::logical_type::LogicalType;
use swath_common::notes::{Note, NoteKind, Notes};
use swath_functions::json::unquote::unquote_all;
use swath_output::{FileOptions, OutputFormat, TableOptions, text_lines};

use super::answer::{Answer, AnswerKind, AnswerStream};
use crate::runtime::handle::Handle;

/// An [`AnswerStream`] as an Arrow `RecordBatchReader`. Dropping it cancels the statement.
///
/// A failure is an `ArrowError::ExternalError` that holds an [`Error`].
#[derive(Debug)]
pub struct AnswerReader(AnswerStream);

impl AnswerReader {
    /// The notes so far. They are complete once the reader has ended.
    pub fn notes(&self) -> &Notes {
        self.0.notes()
    }

    /// A handle that cancels the statement and reports its progress.
    pub fn handle(&self) -> Handle {
        self.0.handle()
    }
}

impl Iterator for AnswerReader {
    type Item = Result<RecordBatch, ArrowError>;

    fn next(&mut self) -> Option<Self::Item> {
        Some(self.0.next()?.map_err(|error| ArrowError::ExternalError(Box::new(error))))
    }
}

impl RecordBatchReader for AnswerReader {
    fn schema(&self) -> SchemaRef {
        Arc::clone(self.0.schema())
    }
}

/// What was written by [`Answer::write_to`] or [`AnswerStream::write_to`].
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct WriteReport {
    /// The number of rows.
    pub row_count: u64,
    /// The notes of the statement, and notes about values that the format cannot represent.
    pub notes: Vec<Note>,
}

impl AnswerStream {
    /// The batches as an Arrow `RecordBatchReader`.
    pub fn into_reader(self) -> AnswerReader {
        AnswerReader(self)
    }

    /// Writes the rest of the stream, and flushes `out`. The table formats hold all rows in
    /// memory to align them; the others do not.
    ///
    /// For files, prefer COPY, which has options and leaves no files when it fails.
    ///
    /// # Errors
    /// When the statement or the output fails. What was written until then is incomplete.
    pub fn write_to(mut self, out: impl Write + Send, format: OutputFormat) -> Result<WriteReport> {
        let (schema, notes) = (self.schema_for(format), self.notes().clone());
        let options = self.file_options();
        let export = Export { schema: &schema, kind: self.kind(), options, format };
        let types = self.types.clone();
        let batches = self.by_ref().map(|batch| to_stored(batch?, &types, format));
        let mut report = export.write(batches, out)?;
        report.notes.extend(notes.list());
        Ok(report)
    }
}

impl AnswerStream {
    /// One of its batches as a format stores it.
    ///
    /// # Errors
    /// When a VARIANT is not stored as a string.
    #[doc(hidden)]
    pub fn to_stored(&self, batch: RecordBatch, format: OutputFormat) -> Result<RecordBatch> {
        to_stored(batch, &self.types, format)
    }
}

fn to_stored(
    batch: RecordBatch,
    types: &[Option<LogicalType>],
    format: OutputFormat,
) -> Result<RecordBatch> {
    if !format.stores_variants_as_strings() || !types.contains(&Some(LogicalType::Variant)) {
        return Ok(batch);
    }
    let (schema, mut columns, _) = batch.into_parts();
    for (column, logical_type) in columns.iter_mut().zip(types) {
        if *logical_type == Some(LogicalType::Variant) {
            *column = unquote_all(column)?;
        }
    }
    Ok(RecordBatch::try_new(schema, columns)?)
}

impl Answer {
    /// Writes all rows, and flushes `out`.
    ///
    /// # Errors
    /// When the output fails, or the format does not support the type of a column.
    pub fn write_to(&self, out: impl Write + Send, format: OutputFormat) -> Result<WriteReport> {
        let schema = format.mark_types(self.schema(), &self.types);
        let options = self.origin.file_options();
        let export = Export { schema: &schema, kind: self.kind(), options, format };
        let batches = self.batches().iter().map(|it| to_stored(it.clone(), &self.types, format));
        let mut report = export.write(batches, out)?;
        report.notes.extend_from_slice(self.notes());
        Ok(report)
    }
}

struct Export<'a> {
    schema: &'a SchemaRef,
    kind: AnswerKind,
    options: FileOptions,
    format: OutputFormat,
}

impl Export<'_> {
    fn write(
        &self,
        mut batches: impl Iterator<Item = Result<RecordBatch>>,
        mut out: impl Write + Send,
    ) -> Result<WriteReport> {
        self.write_batches(&mut batches, &mut out)
            .and_then(|report| out.flush().map(|()| report))
            .map_err(|error| Error::cannot_write("the result".as_ref(), &error))
    }

    fn write_batches(
        &self,
        batches: &mut dyn Iterator<Item = Result<RecordBatch>>,
        out: &mut (dyn Write + Send),
    ) -> io::Result<WriteReport> {
        let Export { schema, kind, ref options, format } = *self;
        let mut report = WriteReport::default();
        if kind == AnswerKind::Text && matches!(format, OutputFormat::Table | OutputFormat::Box) {
            for batch in batches {
                let batch = batch?;
                report.row_count += batch.num_rows() as u64;
                out.write_all(text_lines(&[batch]).as_bytes())?;
            }
            return Ok(report);
        }
        let out = Box::new(out);
        let mut writer = match format {
            // The stream format, because the other end may not be able to seek.
            OutputFormat::Arrow => format.writer(out, schema, &TableOptions::default(), false)?,
            _ => format.file_writer(out, schema, options)?,
        };
        let losses = Notes::default();
        for batch in batches {
            let batch = batch?;
            report.row_count += batch.num_rows() as u64;
            if let Some(loss) = format.describe_loss(&batch) {
                losses.add(NoteKind::Lost, loss);
            }
            writer.write(&batch)?;
        }
        writer.finish()?;
        report.notes = losses.list();
        Ok(report)
    }
}
