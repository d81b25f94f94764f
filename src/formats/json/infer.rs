//! JSON schema inference: the keys of the objects become columns.
//!
//! The first objects determine the types. The remaining objects of a local file are checked only
//! for new keys and new kinds of values; those of a stream or a remote object are not inspected.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, Fields};
use serde_json::value::RawValue;

use super::records::{RecordSplitter, parse_pairs};
use super::{is_sampled, open_bytes};
use crate::common::error::{Error, ErrorCode, Place, Result};
use crate::common::notes::{FileNote, NoteKind};
use crate::common::units::show_count;
use crate::formats::compression::Compression;
use crate::formats::source_file::SourceFile;
use crate::formats::text::parse::Notation;
use crate::formats::text::type_inference::Evidence;
use crate::formats::{FileColumn, FileLayout, FormatDetails, Found, InputFormat};

/// So many objects say what types there are; of those behind them only what is new is looked at.
const SAMPLE_ROWS_MAX: usize = 2000;
/// What lies deeper stays JSON text: each level is looked at by itself.
const NESTING_MAX: usize = 64;
/// Objects within that have more different keys among them are maps, as of ids, and stay JSON text.
const FIELDS_MAX: usize = 2000;
/// A file whose objects have more is refused: each key is a column, and is looked for among all others.
const COLUMNS_MAX: usize = 20_000;

/// Looks at a JSON file for its columns: at all objects, since any may have a key that none before had.
///
/// # Errors
/// When the file cannot be read or holds something else than objects.
pub(super) fn inspect(file: &Arc<SourceFile>, compression: Compression) -> Result<FileLayout> {
    let mut sample = Sample::default();
    if file.is_stream() {
        // The stream must stay whole for its one reader: only its head is looked at.
        let head = file.head(1 << 20)?;
        let unpacked = compression
            .decode(Box::new(std::io::Cursor::new(head)))
            .map_err(|error| Error::io("decompress", &file.name, &error))?;
        let mut lines = RecordSplitter::new(unpacked, &file.name);
        while let Ok(Some((_, text))) = lines.next_record() {
            if sample.row_count >= SAMPLE_ROWS_MAX || sample.take(&text, &file.name, 0).is_err() {
                break;
            }
        }
        // A text that is no date could not be read again as what it is.
        let texts = sample.shapes.iter_mut().filter(|shape| shape.has_text);
        texts.for_each(|shape| shape.evidence.force_text());
    } else {
        let mut lines = RecordSplitter::new(open_bytes(file, compression)?, &file.name);
        while sample.row_count < SAMPLE_ROWS_MAX || !is_sampled(file) {
            let Some((line, text)) = lines.next_record()? else { break };
            sample.take(&text, &file.name, line)?;
        }
    }
    Ok(FileLayout {
        format: InputFormat::Json,
        compression,
        notes: std::mem::take(&mut sample.notes),
        columns: sample.columns(),
        details: FormatDetails::None,
    })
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
        let pairs = parse_pairs(text).map_err(|error| {
            Error::data(format!("invalid JSON: {error}"))
                .with_code(ErrorCode::BadFileFormat)
                .at(place())
        })?;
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
                    "the objects have more than {most} distinct keys"
                )).with_code(ErrorCode::LimitExceeded)
                .at(place())
                .hint("each key becomes a column; to read each line as a string: read_csv('..', delim => '\\t', quote => '', header => false)"));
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
                    "{name}:{line}: `{key}` appears twice in an object; using the last value"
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
                for (at, (key, value)) in
                    parse_pairs(text).unwrap_or_default().into_iter().enumerate()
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
                self.evidence.observe_text(text.trim_matches('"'), &Notation::default());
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
