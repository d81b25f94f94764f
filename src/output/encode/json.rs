//! JSON and JSON Lines writer: one array, or one object per line. NULL is written as `null`.

use std::io::{self, Write};
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, RecordBatch, StructArray};
use datafusion::arrow::compute::{max, min};
use datafusion::arrow::datatypes::{Date32Type, Field, Schema, SchemaRef};
use datafusion::arrow::json::writer::{EncoderOptions, make_encoder};
use swath_common::error::{Error, ErrorCode};
use swath_common::units::unique_names;
use swath_common::values::display::json::JsonEncoders;

use super::embedded_json::{embed_json, embedded_paths};
use super::parallel_encoder::ParallelEncoder;
use crate::format::RowWriter;

pub(crate) struct JsonWriter<W> {
    out: W,
    encoder: ParallelEncoder,
    is_array: bool,
    has_rows: bool,
}

impl<W: Write> JsonWriter<W> {
    pub(crate) fn new(out: W, schema: &Schema, is_array: bool, thread_count: usize) -> Self {
        let embedded: Vec<_> = schema.fields().iter().map(|field| embedded_paths(field)).collect();
        let encode = move |batch: &RecordBatch, out: &mut Vec<u8>| {
            write_rows(batch, &embedded, is_array, out)
        };
        let encoder = ParallelEncoder::new(thread_count, encode);
        JsonWriter { out, encoder, is_array, has_rows: false }
    }

    /// Writes what the encoder returns for a batch, or for `None` all that remains.
    fn advance(&mut self, batch: Option<&RecordBatch>) -> io::Result<()> {
        let JsonWriter { out, encoder, is_array, has_rows } = self;
        let mut sink = |text: &[u8]| match (std::mem::replace(has_rows, true), text) {
            (false, [b',', rest @ ..]) if *is_array => {
                out.write_all(b"[").and_then(|()| out.write_all(rest))
            }
            _ => out.write_all(text),
        };
        match batch {
            Some(batch) => encoder.push(batch, &mut sink),
            None => encoder.finish(&mut sink),
        }
    }
}

/// Rejects dates that cannot be formatted, for which Arrow's writer would output an error message.
fn check_dates(batch: &RecordBatch) -> io::Result<()> {
    for (field, column) in batch.schema().fields().iter().zip(batch.columns()) {
        let Some(dates) = column.as_primitive_opt::<Date32Type>() else { continue };
        let bounds = [min(dates), max(dates)];
        if let Some(days) = bounds.into_iter().flatten().find(|days| !can_format_date(*days)) {
            let message = format!(
                "cannot write `{}` as JSON: date out of range ({days} days from 1970-01-01)",
                field.name()
            );
            let hint = "to write NULL instead of infinity: CASE WHEN d < '9999-12-31' THEN d END; to \
                 keep the value, use CSV or Parquet";
            return Err(Error::data(message)
                .with_code(ErrorCode::DatetimeOverflow)
                .hint(hint)
                .into());
        }
    }
    Ok(())
}

/// Makes duplicate column names unique, as the CSV reader does: `x`, `x_1`.
pub fn with_unique_names(schema: &Schema) -> SchemaRef {
    let names = unique_names(schema.fields().iter().map(|field| field.name().clone()));
    let fields = schema.fields().iter().zip(names);
    let fields: Vec<_> =
        fields.map(|(field, name)| field.as_ref().clone().with_name(name)).collect();
    Arc::new(Schema::new_with_metadata(fields, schema.metadata().clone()))
}

fn can_format_date(days: i32) -> bool {
    Date32Type::to_naive_date_opt(days).is_some()
}

/// The values of a column as a JSON file has them.
///
/// # Errors
/// When a value cannot be written as JSON.
pub(crate) fn encode_json_values(field: &Field, values: ArrayRef) -> io::Result<Vec<String>> {
    let rows = RecordBatch::try_from_iter([("v", values)]).map_err(io::Error::other)?;
    let mut lines = Vec::new();
    write_rows(&rows, &[embedded_paths(field)], false, &mut lines)?;
    let value = |line: &str| Some(line.split_once(':')?.1.strip_suffix('}')?.to_string());
    Ok(String::from_utf8_lossy(&lines).lines().filter_map(value).collect())
}

/// Writes each row as an object: after a comma in an array, and otherwise as a line.
fn write_rows(
    batch: &RecordBatch,
    embedded: &[Vec<Vec<String>>],
    is_array: bool,
    out: &mut Vec<u8>,
) -> io::Result<()> {
    // Readers keep only one value of a duplicate key.
    let schema = with_unique_names(&batch.schema());
    let (mut fields, mut columns) = (Vec::new(), Vec::new());
    for (position, (field, column)) in schema.fields().iter().zip(batch.columns()).enumerate() {
        let mut column = Arc::clone(column);
        for path in embedded.get(position).into_iter().flatten() {
            column = embed_json(&column, path, field.name())?;
        }
        fields.push(Field::new(field.name(), column.data_type().clone(), true));
        columns.push(column);
    }
    let rows = StructArray::try_new_with_length(fields.into(), columns, None, batch.num_rows());
    let rows = rows.map_err(io::Error::other)?;
    let field = Arc::new(Field::new("", rows.data_type().clone(), false));
    let options = EncoderOptions::default()
        .with_explicit_nulls(true)
        .with_encoder_factory(Arc::new(JsonEncoders));
    let mut encoder = make_encoder(&field, &rows, &options).map_err(io::Error::other)?;
    for row in 0..rows.len() {
        out.extend(is_array.then_some(b','));
        encoder.encode(row, out);
        out.extend((!is_array).then_some(b'\n'));
    }
    Ok(())
}

impl<W: Write + Send> RowWriter for JsonWriter<W> {
    fn write(&mut self, batch: &RecordBatch) -> io::Result<()> {
        check_dates(batch)?;
        self.advance(Some(batch))
    }

    fn finish(mut self: Box<Self>) -> io::Result<()> {
        self.advance(None)?;
        if self.is_array {
            self.out.write_all(if self.has_rows { b"]\n" } else { b"[]\n" })?;
        }
        self.out.flush()
    }
}
