//! JSON: objects one after the other (NDJSON, JSON Lines) or in one array.
//!
//! Invariant: numbers are taken as text and read by the rules of CSV columns, so that `3.75` in a
//! column of whole numbers is a misfit and not a 3. (Arrow's own JSON reader would round it.)

use std::borrow::Cow;
use std::collections::HashSet;
use std::io::{BufRead, BufReader, Read};
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, RecordBatch, RecordBatchOptions, new_null_array,
};
use datafusion::arrow::datatypes::{DataType, Field, Fields, Schema};
use datafusion::arrow::json::ReaderBuilder;
use datafusion::arrow::json::reader::Decoder;
use serde_json::value::RawValue;

use super::compression::Compression;
use super::csv::decode::{ColumnBuilder, ColumnSpec, strict_cast};
use super::source_file::SourceFile;
use super::text::parse::Notation;
use super::text::type_inference::Evidence;
use super::{FileColumn, FileLayout, Found, InputFormat, ReadRequest, Rows, Wanted, rows_of};
use crate::common::error::{Error, Place, Result, TypeMismatch};
use crate::common::notes::FileNote;
use crate::common::notes::{Counts, NoteKind};
use crate::common::units::show_count;

/// So many objects say what types there are; of those behind them only what is new is looked at.
const SAMPLE_ROWS_MAX: usize = 2000;
/// What lies deeper stays JSON text: each level is looked at by itself.
const NESTING_MAX: usize = 64;
/// What lies deeper than this is refused: Arrow's decoder calls itself for each level.
const DEPTH_MAX: u32 = 1000;
/// Objects within that have more different keys among them are maps, as of ids, and stay JSON text.
const FIELDS_MAX: usize = 2000;
/// A file whose objects have more is refused: each key is a column, and is looked for among all others.
const COLUMNS_MAX: usize = 20_000;
/// A batch ends when its objects are so long.
const BATCH_LEN_MAX_BYTES: usize = 16 << 20;
/// The longest line that is read.
const LINE_LEN_MAX_BYTES: u64 = 64 * 1024 * 1024;

/// Whether text starts like an object or an array of objects.
pub(super) fn looks_like_json(text: &[u8]) -> bool {
    let rest = match text {
        [b'{', rest @ ..] => rest,
        [b'[', rest @ ..] => match trim(rest) {
            [b'{', rest @ ..] => rest,
            [b']', ..] => return true,
            _ => return false,
        },
        _ => return false,
    };
    matches!(trim(rest).first(), Some(b'"' | b'}') | None)
}

fn trim(text: &[u8]) -> &[u8] {
    text.trim_ascii_start()
}

/// Looks at a JSON file for its columns: at all objects, since any may have a key that none before had.
///
/// # Errors
/// When the file cannot be read or holds something else than objects.
pub(crate) fn inspect(file: &Arc<SourceFile>, compression: Compression) -> Result<FileLayout> {
    let mut sample = Sample::default();
    if file.is_stream() {
        // The stream must stay whole for its one reader: only its head is looked at.
        let head = file.head(1 << 20)?;
        let unpacked = compression
            .decode(Box::new(std::io::Cursor::new(head)))
            .map_err(|error| Error::io("decompress", &file.name, &error))?;
        let mut lines = Lines::new(unpacked, &file.name);
        while let Ok(Some((_, text))) = lines.next_line() {
            if sample.row_count >= SAMPLE_ROWS_MAX || sample.take(&text, &file.name, 0).is_err() {
                break;
            }
        }
        // A text that is no date could not be read again as what it is.
        let texts = sample.shapes.iter_mut().filter(|shape| shape.has_text);
        texts.for_each(|shape| shape.evidence.force_text());
    } else {
        let mut lines = Lines::new(open_bytes(file, compression)?, &file.name);
        while sample.row_count < SAMPLE_ROWS_MAX || !is_sampled(file) {
            let Some((line, text)) = lines.next_line()? else { break };
            sample.take(&text, &file.name, line)?;
        }
    }
    Ok(FileLayout {
        format: InputFormat::Json,
        compression,
        notes: std::mem::take(&mut sample.notes),
        columns: sample.columns(),
        csv: None,
        parquet: None,
    })
}

/// Whether only the first objects are looked at: the reader then tells of keys that none of them had.
fn is_sampled(file: &SourceFile) -> bool {
    file.is_stream() || file.as_object().is_some()
}

fn open_bytes(file: &Arc<SourceFile>, compression: Compression) -> Result<Box<dyn Read + Send>> {
    compression
        .decode(file.read_all()?)
        .map_err(|error| Error::io("decompress", &file.name, &error))
}

/// What the sampled objects say about the columns, in the order of first sight.
#[derive(Default)]
struct Sample {
    row_count: usize,
    names: Vec<String>,
    shapes: Vec<Shape>,
    /// The last object in which each key was.
    seen_in: Vec<usize>,
    notes: Vec<FileNote>,
}

/// What the values of one key look like.
#[derive(Debug, Clone, Default)]
struct Shape {
    evidence: Evidence,
    has_boolean: bool,
    has_number: bool,
    has_text: bool,
    item: Option<Box<Shape>>,
    fields: Vec<(String, Shape)>,
    has_object: bool,
}

impl Sample {
    fn take(&mut self, text: &str, name: &str, line: u64) -> Result<()> {
        let place = || Place::File { path: name.to_string(), line: Some(line), column: None };
        let pairs = pairs_of(text)
            .map_err(|error| Error::data(format!("not JSON: {error}")).at(place()))?;
        self.row_count += 1;
        let depth = if self.row_count <= SAMPLE_ROWS_MAX { Look::Values } else { Look::Kinds };
        for (at, (key, value)) in pairs.into_iter().enumerate() {
            // Keys mostly stand where they stood before.
            let idx = match self.names.get(at).is_some_and(|name| *name == key.0) {
                true => Some(at),
                false => self.names.iter().position(|name| *name == key.0),
            };
            if idx.is_none() && self.names.len() == COLUMNS_MAX {
                let most = show_count(COLUMNS_MAX as u64);
                return Err(Error::data(format!(
                    "the objects have more than {most} different keys"
                ))
                .at(place())
                .hint("each is a column; to read lines as texts: read_csv('..', delim => '\\t', quote => '', header => false)"));
            }
            let idx = idx.unwrap_or_else(|| {
                self.names.push(key.0.into_owned());
                self.shapes.push(Shape::default());
                self.seen_in.push(0);
                self.names.len() - 1
            });
            if std::mem::replace(&mut self.seen_in[idx], self.row_count) == self.row_count
                && self.notes.is_empty()
            {
                let key = &self.names[idx];
                let note = format!(
                    "{name}:{line}: `{key}` comes twice in an object, the last value counts"
                );
                self.notes.push(FileNote::new(NoteKind::Renamed, note));
            }
            self.shapes[idx].observe(value.get(), depth, NESTING_MAX);
        }
        Ok(())
    }

    fn columns(self) -> Vec<FileColumn> {
        self.names
            .into_iter()
            .zip(self.shapes)
            .map(|(name, shape)| FileColumn { name, found: shape.found() })
            .collect()
    }
}

/// How closely a value is looked at.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Look {
    /// What its text allows.
    Values,
    /// Only whether it is of a kind, or has a key, that none before it had.
    Kinds,
}

#[derive(serde::Deserialize)]
struct Key<'a>(#[serde(borrow)] Cow<'a, str>);

/// The pairs of an object in the order in which they are written, values as their text: a number
/// keeps all of its digits.
fn pairs_of(text: &str) -> serde_json::Result<Vec<(Key<'_>, &RawValue)>> {
    struct InOrder;

    impl<'de> serde::de::Visitor<'de> for InOrder {
        type Value = Vec<(Key<'de>, &'de RawValue)>;

        fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.write_str("a JSON object")
        }

        fn visit_map<A: serde::de::MapAccess<'de>>(
            self,
            mut map: A,
        ) -> Result<Self::Value, A::Error> {
            let mut pairs = Vec::new();
            while let Some(pair) = map.next_entry()? {
                pairs.push(pair);
            }
            Ok(pairs)
        }
    }

    let mut deserializer = serde_json::Deserializer::from_str(text);
    let pairs = serde::Deserializer::deserialize_map(&mut deserializer, InOrder)?;
    deserializer.end()?;
    Ok(pairs)
}

impl Shape {
    /// Takes in the text of a value that has been read as JSON; `levels` within it become columns.
    fn observe(&mut self, text: &str, look: Look, levels: usize) {
        let is_new = |seen: bool| look == Look::Values || !seen || self.evidence.is_empty();
        match text.as_bytes().first() {
            Some(b'{' | b'[') if levels == 0 => {
                self.has_text = true;
                self.evidence.force_text();
            }
            Some(b'{') => {
                self.has_object = true;
                for (at, (key, value)) in pairs_of(text).unwrap_or_default().into_iter().enumerate()
                {
                    if self.is_map() {
                        break;
                    }
                    let is_it = |(name, _): &(String, Shape)| *name == key.0;
                    let idx = match self.fields.get(at).is_some_and(is_it) {
                        true => Some(at),
                        false => self.fields.iter().position(is_it),
                    };
                    let idx = idx.unwrap_or_else(|| {
                        self.fields.push((key.0.into_owned(), Shape::default()));
                        self.fields.len() - 1
                    });
                    self.fields[idx].1.observe(value.get(), look, levels - 1);
                }
            }
            Some(b'[') => {
                let items: Vec<&RawValue> = serde_json::from_str(text).unwrap_or_default();
                let item = self.item.get_or_insert_default();
                items.iter().for_each(|value| item.observe(value.get(), look, levels - 1));
            }
            Some(b't' | b'f') if is_new(self.has_boolean) => {
                self.has_boolean = true;
                self.evidence.observe(text, &Notation::default());
            }
            Some(b'"') if is_new(self.has_text) => {
                self.has_text = true;
                self.evidence.observe_text(text.trim_matches('"'));
            }
            Some(b'-' | b'0'..=b'9')
                if is_new(self.has_number) || self.evidence.is_open_to(text) =>
            {
                self.has_number = true;
                self.evidence.observe(text, &Notation::default());
            }
            // Also null.
            _ => {}
        }
    }

    fn is_map(&self) -> bool {
        self.fields.len() > FIELDS_MAX
    }

    fn is_scalar(&self) -> bool {
        self.item.is_none() && !self.has_object
    }

    fn found(self) -> Found {
        if self.is_scalar() {
            Found::Sniffed(self.evidence)
        } else {
            Found::Typed(self.data_type())
        }
    }

    fn data_type(&self) -> DataType {
        let has_scalar = self.has_boolean || self.has_number || self.has_text;
        match (&self.item, self.has_object, has_scalar) {
            // One that does not fit could not be read as a text later on.
            (None, false, _) if self.has_text => DataType::Utf8View,
            (None, false, _) => self.evidence.decide().data_type,
            (Some(item), false, false) => {
                DataType::List(Arc::new(Field::new_list_field(item.data_type(), true)))
            }
            (None, true, false) if !self.fields.is_empty() && !self.is_map() => DataType::Struct(
                self.fields
                    .iter()
                    .map(|(name, shape)| Field::new(name, shape.data_type(), true))
                    .collect::<Fields>(),
            ),
            // An empty object, a map, or values of several kinds: their JSON text.
            _ => DataType::Utf8View,
        }
    }
}

/// Opens a JSON file for reading.
///
/// # Errors
/// When the file cannot be opened, or changed since it was listed.
pub(crate) fn open(
    file: &Arc<SourceFile>,
    layout: &FileLayout,
    request: &Arc<ReadRequest>,
) -> Result<Rows> {
    let sources: Vec<_> = request.columns.iter().map(|wanted| layout.source_of(wanted)).collect();
    let mut reader = JsonReader {
        lines: Lines::new(open_bytes(file, layout.compression)?, &file.name),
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
    lines: Lines,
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
        for (key, _) in pairs_of(text).unwrap_or_default() {
            if !known.contains(key.0.as_ref()) {
                let subject = format!("{}: key `{}` is left out, it comes late", self.name, key.0);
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
            decoder
                .decode(text.as_bytes())
                .map_err(|error| Error::data(format!("not JSON: {error}")).at(place(*line)))?;
            if decoder.has_partial_record() || decoder.len() != idx + 1 {
                return Err(Error::data("expected one JSON object").at(place(*line)));
            }
        }
        let fail = |error: String| {
            Error::data(format!("a value does not fit: {error}")).at(place(first_line))
        };
        let batch = decoder.flush().map_err(|error| fail(error.to_string()))?;
        batch.ok_or_else(|| fail("no rows".into()))
    }

    /// The same object, with objects and lists as texts where the column is one of texts.
    fn with_nested_texts(&self, text: &str, schema: &Schema, line: u64) -> String {
        let Ok(pairs) = pairs_of(text) else { return text.to_string() };
        let mut out = String::with_capacity(text.len() + 16);
        out.push('{');
        for (key, value) in pairs {
            let Ok(field) = schema.field_with_name(&key.0) else { continue };
            if push_pair(&key.0, value, field.data_type(), &mut out) {
                let subject = format!(
                    "{}: `{}` holds objects or lists that have no one type: they are JSON texts",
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
            let Some((line, text)) = self.lines.next_line()? else { break };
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
                        Error::data(format!("no key `{key}`")).at(Place::file(&self.name))
                    })?;
                    if is_flat(array.data_type()) && !spec.data_type.is_nested() {
                        self.parse_column(array, spec, line_numbers)?
                    } else {
                        strict_cast(array, field.data_type()).map_err(|error| {
                            Error::data(format!("cannot read `{key}`: {error}")).at(Place::File {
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
                return Err(self.misread(spec, text, line));
            }
        }
        builder.finish().map_err(|error| Error::data(error.to_string()).at(Place::file(&self.name)))
    }

    fn misread(&self, spec: &ColumnSpec, text: &str, line: u64) -> Error {
        let wanted = crate::common::sql_type::sql_type_name(&spec.data_type);
        let error = Error::data(format!("cannot read `{}` as {wanted}: found {text:?}", spec.name))
            .at(Place::File { path: self.name.clone(), line: Some(line), column: None })
            .hint(format!(
                "to read it as text: read_json('{}', types => {{'{}': 'VARCHAR'}})",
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
            for (key, value) in pairs_of(text).unwrap_or_default() {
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

/// The objects of a file as text, each with the line it starts on; an array is taken apart.
struct Lines {
    bytes: BufReader<Box<dyn Read + Send>>,
    name: String,
    line: u64,
    in_array: Option<bool>,
}

impl Lines {
    fn new(bytes: Box<dyn Read + Send>, name: &str) -> Self {
        Lines {
            bytes: BufReader::with_capacity(1 << 18, bytes),
            name: name.to_string(),
            line: 1,
            in_array: None,
        }
    }

    fn fail(&self, message: impl Into<String>) -> Error {
        Error::data(message).at(Place::File {
            path: self.name.clone(),
            line: Some(self.line),
            column: None,
        })
    }

    fn peek(&mut self) -> Result<Option<u8>> {
        let buffer =
            self.bytes.fill_buf().map_err(|error| Error::io("read", &self.name, &error))?;
        Ok(buffer.first().copied())
    }

    fn next_line(&mut self) -> Result<Option<(u64, String)>> {
        loop {
            match self.peek()? {
                None if self.in_array == Some(true) => {
                    return Err(self.fail("the array is never closed"));
                }
                None => return Ok(None),
                Some(b'\n') => {
                    self.line += 1;
                    self.bytes.consume(1);
                }
                Some(b' ' | b'\t' | b'\r' | 0xef | 0xbb | 0xbf) => self.bytes.consume(1),
                Some(b'[') if self.in_array.is_none() => {
                    self.in_array = Some(true);
                    self.bytes.consume(1);
                }
                Some(b',') if self.in_array == Some(true) => self.bytes.consume(1),
                Some(b']') if self.in_array == Some(true) => {
                    self.in_array = Some(false);
                    self.bytes.consume(1);
                }
                Some(b'{') => break,
                Some(other) => {
                    let found = char::from(other).escape_default();
                    let error = self.fail(format!("expected a JSON object, found `{found}`"));
                    return Err(
                        error.hint("read_csv('path') reads a file of text whatever its name")
                    );
                }
            }
        }
        self.in_array.get_or_insert(false);
        self.object().map(Some)
    }

    /// Reads one value up to its closing brace, also over several lines.
    fn object(&mut self) -> Result<(u64, String)> {
        let start = self.line;
        let mut text: Vec<u8> = Vec::new();
        let (mut depth, mut in_string, mut escaped) = (0_u32, false, false);
        loop {
            let buffer =
                self.bytes.fill_buf().map_err(|error| Error::io("read", &self.name, &error))?;
            if buffer.is_empty() {
                return Err(Error::data("the file ends in the middle of an object")
                    .at(Place::File { path: self.name.clone(), line: Some(start), column: None })
                    .hint("its writer may still be at it, or was cut off"));
            }
            let mut used = 0;
            let mut complete = false;
            for &byte in buffer {
                used += 1;
                match byte {
                    _ if escaped => escaped = false,
                    b'\\' if in_string => escaped = true,
                    b'"' => in_string = !in_string,
                    b'\n' => self.line += 1,
                    _ if in_string => {}
                    b'{' | b'[' if depth == DEPTH_MAX => {
                        let message = format!("values are nested more than {DEPTH_MAX} deep");
                        return Err(self
                            .fail(message)
                            .hint("read_csv('path') reads a file of text whatever its name"));
                    }
                    b'{' | b'[' => depth += 1,
                    b'}' | b']' => {
                        depth = depth.saturating_sub(1);
                        complete = depth == 0;
                    }
                    _ if depth == 0 => {
                        // Not an object: let the parser say so, with the whole line.
                        complete = matches!(buffer.get(used), None | Some(b'\n'));
                    }
                    _ => {}
                }
                if complete {
                    break;
                }
            }
            text.extend_from_slice(&buffer[..used]);
            self.bytes.consume(used);
            if complete {
                break;
            }
            if text.len() as u64 > LINE_LEN_MAX_BYTES {
                return Err(self.fail("an object is longer than 64 MiB"));
            }
        }
        String::from_utf8(text)
            .map(|text| (start, text))
            .map_err(|_| self.fail("bytes that are not UTF-8"))
    }
}
