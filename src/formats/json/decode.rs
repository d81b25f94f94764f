//! JSON decoding: objects to record batches.
//!
//! Arrow's decoder reads every scalar as a string, and the CSV column builders convert the strings
//! to the column types. Objects and arrays in a string column are kept as JSON strings.

use std::borrow::Cow;
use std::collections::HashSet;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, RecordBatch, RecordBatchOptions, new_null_array,
};
use datafusion::arrow::datatypes::{DataType, Field, Schema};
use datafusion::arrow::json::ReaderBuilder;
use datafusion::arrow::json::reader::Decoder;
use serde_json::value::RawValue;

use super::records::{RecordSplitter, parse_pairs};
use super::{is_sampled, open_bytes};
use crate::common::error::{Error, ErrorCode, Place, Result, TypeMismatch};
use crate::common::notes::{Counts, NoteKind};
use crate::formats::csv::decode::{ColumnBuilder, ColumnSpec, strict_cast};
use crate::formats::source_file::SourceFile;
use crate::formats::{FileLayout, ReadRequest, Rows, Wanted, rows_of};

/// A batch ends when its objects are so long.
const BATCH_LEN_MAX_BYTES: usize = 16 << 20;

/// Opens a JSON file for reading.
///
/// # Errors
/// When the file cannot be opened, or changed since it was listed.
pub(super) fn open(
    file: &Arc<SourceFile>,
    layout: &FileLayout,
    request: &Arc<ReadRequest>,
) -> Result<Rows> {
    let sources: Vec<_> = request.columns.iter().map(|wanted| layout.source_of(wanted)).collect();
    let mut reader = JsonReader {
        lines: RecordSplitter::new(open_bytes(file, layout.compression)?, &file.name),
        request: Arc::clone(request),
        keys: sources
            .iter()
            .map(|source| source.map(|idx| layout.columns[idx].name.clone()))
            .collect(),
        known: is_sampled(file)
            .then(|| layout.columns.iter().map(|column| column.name.clone()).collect()),
        name: file.name.clone(),
        rows_before: 0,
        has_nested_texts: false,
    };
    Ok(rows_of(move || reader.next_batch()))
}

struct JsonReader {
    lines: RecordSplitter,
    request: Arc<ReadRequest>,
    /// The key of each wanted column in this file.
    keys: Vec<Option<String>>,
    /// All keys that are columns, where only the first objects were looked at for them.
    known: Option<HashSet<String>>,
    name: String,
    rows_before: i64,
    /// Whether objects or lists were found where texts are expected.
    has_nested_texts: bool,
}

impl JsonReader {
    /// The schema that Arrow decodes into: every number is text.
    fn text_schema(&self) -> Arc<Schema> {
        let fields: Vec<_> = self
            .keys
            .iter()
            .zip(self.request.schema.fields())
            .filter_map(|(key, field)| {
                key.as_ref().map(|key| Field::new(key, as_text(field.data_type()), true))
            })
            .collect();
        Arc::new(Schema::new(fields))
    }

    fn decoder(&self, schema: &Arc<Schema>) -> Result<Decoder> {
        ReaderBuilder::new(Arc::clone(schema))
            .with_coerce_primitive(true)
            .with_batch_size(self.request.batch_rows)
            .build_decoder()
            .map_err(|error| Error::data(error.to_string()).at(Place::file(&self.name)))
    }

    /// Tells of keys that are no columns, since none of the first objects had them.
    fn tally_unknown(&self, text: &str, line: u64) {
        let Some(known) = &self.known else { return };
        for (key, _) in parse_pairs(text).unwrap_or_default() {
            if !known.contains(key.0.as_ref()) {
                let subject = format!(
                    "{}: skipped key `{}`, which is not in the sampled objects",
                    self.name, key.0
                );
                self.request
                    .notes
                    .tally(NoteKind::MissingColumn, &subject, 1, || format!("line {line}"));
            }
        }
    }

    fn decoded(&self, schema: &Arc<Schema>, objects: &[(u64, String)]) -> Result<RecordBatch> {
        let place = |line| Place::File { path: self.name.clone(), line: Some(line), column: None };
        let first_line = objects.first().map_or(1, |(line, _)| *line);
        let mut decoder = self.decoder(schema)?;
        for (idx, (line, text)) in objects.iter().enumerate() {
            let text = match self.has_nested_texts {
                true => Cow::Owned(self.with_nested_texts(text, schema, *line)),
                false => Cow::Borrowed(text.as_str()),
            };
            decoder.decode(text.as_bytes()).map_err(|error| {
                Error::data(format!("invalid JSON: {error}"))
                    .with_code(ErrorCode::BadFileFormat)
                    .at(place(*line))
            })?;
            if decoder.has_partial_record() || decoder.len() != idx + 1 {
                return Err(Error::data("expected one JSON object")
                    .with_code(ErrorCode::BadFileFormat)
                    .at(place(*line)));
            }
        }
        let fail = |error: String| {
            Error::data(format!("a value does not match the type of its column: {error}"))
                .at(place(first_line))
        };
        let batch = decoder.flush().map_err(|error| fail(error.to_string()))?;
        batch.ok_or_else(|| fail("no rows were decoded".into()))
    }

    /// The same object, with objects and lists as texts where the column is one of texts.
    fn with_nested_texts(&self, text: &str, schema: &Schema, line: u64) -> String {
        let Ok(pairs) = parse_pairs(text) else { return text.to_string() };
        let mut out = String::with_capacity(text.len() + 16);
        out.push('{');
        for (key, value) in pairs {
            let Ok(field) = schema.field_with_name(&key.0) else { continue };
            if push_pair(&key.0, value, field.data_type(), &mut out) {
                let subject = format!(
                    "{}: `{}` contains objects or arrays with no common type; read as JSON strings",
                    self.name, key.0
                );
                let notes = &self.request.notes;
                notes.tally(NoteKind::Widened, &subject, 1, || format!("line {line}"));
            }
        }
        out.push('}');
        out
    }

    fn next_batch(&mut self) -> Result<Option<RecordBatch>> {
        let (mut objects, mut len_bytes) = (Vec::new(), 0);
        while objects.len() < self.request.batch_rows && len_bytes < BATCH_LEN_MAX_BYTES {
            let Some((line, text)) = self.lines.next_record()? else { break };
            self.tally_unknown(&text, line);
            len_bytes += text.len();
            objects.push((line, text));
        }
        if objects.is_empty() {
            return Ok(None);
        }
        let schema = self.text_schema();
        let mut batch = self.decoded(&schema, &objects);
        if batch.is_err() && !self.has_nested_texts {
            self.has_nested_texts = true;
            batch = self.decoded(&schema, &objects);
        }
        let batch = batch.map_err(|error| {
            // Arrow decodes many objects at once: alone, the first that fails tells its line.
            let mut alone = objects.chunks(1).map(|object| self.decoded(&schema, object));
            alone.find_map(Result::err).unwrap_or(error)
        })?;
        let line_numbers: Vec<u64> = objects.iter().map(|(line, _)| *line).collect();
        Counts::bump(&self.request.notes.counts().rows_read, batch.num_rows() as u64);
        self.typed(&batch, &line_numbers).map(Some)
    }

    /// Turns the text columns into the wanted types.
    fn typed(&mut self, batch: &RecordBatch, line_numbers: &[u64]) -> Result<RecordBatch> {
        let row_count = batch.num_rows();
        let mut arrays: Vec<ArrayRef> = Vec::with_capacity(self.keys.len());
        for ((wanted, key), field) in
            self.request.columns.iter().zip(&self.keys).zip(self.request.schema.fields())
        {
            let array = match (wanted, key) {
                (Wanted::RowNumber, _) => {
                    let first = self.rows_before;
                    Arc::new(datafusion::arrow::array::Int64Array::from_iter_values(
                        first..first + row_count as i64,
                    )) as ArrayRef
                }
                (Wanted::Column(_), None) => new_null_array(field.data_type(), row_count),
                (Wanted::Column(spec), Some(key)) => {
                    let array = batch.column_by_name(key).ok_or_else(|| {
                        Error::data(format!("key `{key}` does not exist"))
                            .at(Place::file(&self.name))
                    })?;
                    if is_flat(array.data_type()) && !spec.data_type.is_nested() {
                        self.parse_column(array, spec, line_numbers)?
                    } else {
                        strict_cast(array, field.data_type()).map_err(|error| {
                            Error::data(format!("cannot read `{key}`: {error}"))
                                .with_code(ErrorCode::InvalidTextRepresentation)
                                .at(Place::File {
                                    path: self.name.clone(),
                                    line: line_numbers.first().copied(),
                                    column: None,
                                })
                        })?
                    }
                }
            };
            arrays.push(array);
        }
        self.rows_before += row_count as i64;
        let options = RecordBatchOptions::new().with_row_count(Some(row_count));
        RecordBatch::try_new_with_options(Arc::clone(&self.request.schema), arrays, &options)
            .map_err(|error| Error::data(error.to_string()).at(Place::file(&self.name)))
    }

    fn parse_column(
        &self,
        array: &ArrayRef,
        spec: &ColumnSpec,
        line_numbers: &[u64],
    ) -> Result<ArrayRef> {
        let texts = array.as_string_view();
        // NULL has a word of its own here.
        let null_words = Some(spec.null_words.clone().unwrap_or_default());
        let spec = &ColumnSpec { null_words, ..spec.clone() };
        let mut builder = ColumnBuilder::new(spec.clone());
        for (text, &line) in texts.iter().zip(line_numbers) {
            let Some(text) = text else {
                builder.push_null();
                continue;
            };
            // A string is quoted whatever it holds: only `null` is NULL.
            let is_empty = text.is_empty() && !builder.is_text();
            if is_empty || builder.push(text.as_bytes(), true).is_err() {
                return Err(self.mismatch_error(spec, text, line));
            }
        }
        builder.finish().map_err(|error| Error::data(error.to_string()).at(Place::file(&self.name)))
    }

    fn mismatch_error(&self, spec: &ColumnSpec, text: &str, line: u64) -> Error {
        let wanted = crate::common::sql_type::sql_type_name(&spec.data_type);
        let error = Error::data(format!("cannot read `{}` as {wanted}: found {text:?}", spec.name))
            .with_code(ErrorCode::InvalidTextRepresentation)
            .at(Place::File { path: self.name.clone(), line: Some(line), column: None })
            .hint(format!(
                "to read it as a string: read_json('{}', types => {{'{}': 'VARCHAR'}})",
                self.name, spec.name
            ));
        if !spec.guessed {
            return error;
        }
        error.misfit(TypeMismatch {
            dataset: self.request.dataset,
            column: spec.name.clone(),
            text: text.to_string(),
        })
    }
}

/// Adds a pair to the text of an object; returns whether an object or list in it became a text.
fn push_pair(key: &str, value: &RawValue, wanted: &DataType, out: &mut String) -> bool {
    if !out.ends_with('{') {
        out.push(',');
    }
    out.push_str(&serde_json::Value::from(key).to_string());
    out.push(':');
    push_value(value, wanted, out)
}

fn push_value(value: &RawValue, wanted: &DataType, out: &mut String) -> bool {
    let text = value.get();
    match (text.as_bytes().first(), wanted) {
        (Some(b'{'), DataType::Struct(fields)) => {
            out.push('{');
            let mut has_texts = false;
            for (key, value) in parse_pairs(text).unwrap_or_default() {
                if let Some((_, field)) = fields.find(&key.0) {
                    has_texts |= push_pair(&key.0, value, field.data_type(), out);
                }
            }
            out.push('}');
            has_texts
        }
        (Some(b'['), DataType::List(item)) => {
            let values: Vec<&RawValue> = serde_json::from_str(text).unwrap_or_default();
            let mut has_texts = false;
            out.push('[');
            for (idx, value) in values.into_iter().enumerate() {
                if idx > 0 {
                    out.push(',');
                }
                has_texts |= push_value(value, item.data_type(), out);
            }
            out.push(']');
            has_texts
        }
        (Some(b'{' | b'['), _) => {
            out.push_str(&serde_json::Value::from(text).to_string());
            true
        }
        _ => {
            out.push_str(text);
            false
        }
    }
}

fn is_flat(data_type: &DataType) -> bool {
    *data_type == DataType::Utf8View
}

/// The type with every leaf turned into text.
fn as_text(data_type: &DataType) -> DataType {
    match data_type {
        DataType::List(item) => DataType::List(Arc::new(
            item.as_ref().clone().with_data_type(as_text(item.data_type())),
        )),
        DataType::Struct(fields) => DataType::Struct(
            fields
                .iter()
                .map(|field| field.as_ref().clone().with_data_type(as_text(field.data_type())))
                .collect(),
        ),
        _ => DataType::Utf8View,
    }
}
