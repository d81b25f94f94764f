//! Chooses between microseconds and nanoseconds for the columns of a Parquet file.
//!
//! The types of a file are fixed before its first page is written, so the first rows are held back.
//! A column in nanoseconds keeps that unit if one of them needs it, or if the caller asks for it.
//!
//! Invariant: no digit is lost. A later row that needs nanoseconds is an error, after which a
//! statement restarts and asks for them.

use std::io::{self, Write};
use std::sync::Arc;

use datafusion::arrow::array::{Array, RecordBatch};
use datafusion::arrow::datatypes::{Field, Schema, SchemaRef, TimeUnit};
use parquet::file::properties::WriterProperties;
use swath_common::error::{Detail, Error, ErrorCode};
use swath_formats::parquet::raw_types::with_exact_intervals;

use super::parquet::ParquetWriter;
use super::parquet_template::ParquetTemplate;
use super::parquet_types::{has_nanosecond_digits, has_nanoseconds, storable_type};
use crate::format::{FileOptions, RowWriter};
use crate::partition::buffer::unshared_len_bytes;

/// The most that is held back, unless row groups are smaller.
const HELD_LEN_MAX_BYTES: usize = 64 << 20;

/// A Parquet writer. Columns of the `nanosecond_types` stay in nanoseconds whatever their values.
pub(crate) fn writer<'a, W: Write + Send + 'a>(
    out: W,
    schema: SchemaRef,
    properties: WriterProperties,
    options: &FileOptions,
) -> io::Result<Box<dyn RowWriter + 'a>> {
    let FileOptions { nanosecond_types: kept, thread_count, template, .. } = options.clone();
    let is_narrowed = |idx: &usize| {
        let field = schema.field(*idx);
        has_nanoseconds(field.data_type())
            && !kept.contains(field.data_type())
            && !options.nanosecond_columns.contains(field.name())
    };
    let narrowed: Vec<usize> = (0..schema.fields().len()).filter(is_narrowed).collect();
    let schema = match options.has_exact_intervals {
        true => {
            let fields = Vec::from_iter(schema.fields().iter().map(with_exact_intervals));
            Arc::new(Schema::new_with_metadata(fields, schema.metadata().clone()))
        }
        false => schema,
    };
    if narrowed.is_empty() {
        return Ok(Box::new(ParquetWriter::new(
            out,
            &schema,
            (properties, template.as_deref()),
            thread_count,
        )?));
    }
    let room_bytes = properties.max_row_group_bytes().unwrap_or(usize::MAX).min(HELD_LEN_MAX_BYTES);
    let held =
        Some(Held { out, properties, template, batches: Vec::new(), room_bytes, thread_count });
    Ok(Box::new(Lookahead { schema, narrowed, held, file: None }))
}

struct Lookahead<W: Write + Send> {
    schema: SchemaRef,
    /// The columns in nanoseconds that are written in microseconds.
    narrowed: Vec<usize>,
    /// Set until the file is begun.
    held: Option<Held<W>>,
    file: Option<ParquetWriter<W>>,
}

struct Held<W> {
    out: W,
    properties: WriterProperties,
    template: Option<Arc<ParquetTemplate>>,
    batches: Vec<RecordBatch>,
    room_bytes: usize,
    thread_count: usize,
}

impl<W: Write + Send> Lookahead<W> {
    /// Begins the file with the rows that were held back, unless it is begun.
    fn begin(&mut self) -> io::Result<()> {
        let Some(held) = self.held.take() else { return Ok(()) };
        let mut fields = self.schema.fields().to_vec();
        for idx in &self.narrowed {
            let field = self.schema.field(*idx);
            let data_type = storable_type(field.data_type(), TimeUnit::Microsecond);
            fields[*idx] = Arc::new(field.clone().with_data_type(data_type));
        }
        let schema = Arc::new(Schema::new_with_metadata(fields, self.schema.metadata().clone()));
        let file = self.file.insert(ParquetWriter::new(
            held.out,
            &schema,
            (held.properties, held.template.as_deref()),
            held.thread_count,
        )?);
        held.batches.into_iter().try_for_each(|batch| file.write(&batch))
    }
}

impl<W: Write + Send> RowWriter for Lookahead<W> {
    fn write(&mut self, batch: &RecordBatch) -> io::Result<()> {
        let needs_nanoseconds = |idx: &usize| has_nanosecond_digits(&batch.column(*idx).to_data());
        if let Some(file) = &mut self.file {
            return match self.narrowed.iter().copied().find(needs_nanoseconds) {
                Some(idx) => Err(late_nanoseconds(self.schema.field(idx)).into()),
                None => file.write(batch),
            };
        }
        let Some(held) = &mut self.held else {
            return Err(io::Error::other("the Parquet file could not be begun"));
        };
        self.narrowed.retain(|idx| !needs_nanoseconds(idx));
        held.batches.push(batch.clone());
        let len_bytes: usize = batch.columns().iter().map(unshared_len_bytes).sum();
        held.room_bytes = held.room_bytes.saturating_sub(len_bytes);
        if held.room_bytes == 0 || self.narrowed.is_empty() { self.begin() } else { Ok(()) }
    }

    fn finish(mut self: Box<Self>) -> io::Result<()> {
        self.begin()?;
        self.file.map_or(Ok(()), |file| Box::new(file).finish())
    }
}

fn late_nanoseconds(field: &Field) -> Error {
    let name = field.name();
    let quoted = format!("\"{}\"", name.replace('"', "\"\""));
    let error = Error::data(format!(
        "cannot write column `{name}` to Parquet: a value has nanoseconds, but the rows before it were written in microseconds"
    ))
    .with_code(ErrorCode::DatetimeOverflow).with_detail(Detail::LateNanoseconds(name.clone()));
    match field.data_type().is_nested() {
        true => error.hint("sort the rows so that one with nanoseconds comes first"),
        false => error
            .hint(format!("to keep them, write such rows first: ORDER BY date_part('nanosecond', {quoted}) % 1000 = 0"))
            .hint(format!("to drop them: date_trunc('microsecond', {quoted})")),
    }
}
