//! The columns of the source of a load, against which later loads bind their query.
//!
//! They are stored as an Arrow IPC stream without batches, so that every type stays exact.

use std::collections::HashMap;
use std::panic::catch_unwind;

use datafusion::arrow::datatypes::{DataType, Field, Schema};
use datafusion::arrow::ipc::reader::StreamReader;
use datafusion::arrow::ipc::writer::StreamWriter;
use swath_common::error::{Error, Result};

use super::document::{Document, invalid_document};

/// The keys in the metadata of the schema.
const GENERATION: &str = "generation";
const SOURCE: &str = "source";
/// The key in the metadata of a field, whose value is a list of these words.
const FLAGS: &str = "flags";
const CONVERTED: &str = "converted";
const OPERAND: &str = "operand";
const COMPUTED: &str = "computed";
const TYPE_SENSITIVE: &str = "type_sensitive";
const PRINTED: &str = "printed";

/// A column or a partition key of a source.
#[derive(Debug, Clone, PartialEq)]
pub struct SourceColumn {
    pub name: String,
    /// `Null` as long as it has had no values.
    pub data_type: DataType,
    /// Whether some file has written it in a notation, so that string operations get its text.
    pub is_converted: bool,
    pub uses: ValueUses,
}

/// What the queries of loads have done with the values of a column. That decides whether the rows
/// that they have stored would be the same with a wider type.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ValueUses {
    /// An operation has read them. Otherwise they were at most copied to the table.
    pub is_operand: bool,
    /// An operation would have failed, or given another result, if they had been strings.
    pub is_computed: bool,
    /// A result would differ for a wider number or for a timestamp, as `x::VARCHAR` does.
    pub is_type_sensitive: bool,
    /// They have become strings that need not be the text of their fields, as `1.50` becomes `1.5`.
    pub is_printed: bool,
}

impl ValueUses {
    #[must_use]
    pub fn union(self, other: ValueUses) -> Self {
        ValueUses {
            is_operand: self.is_operand || other.is_operand,
            is_computed: self.is_computed || other.is_computed,
            is_type_sensitive: self.is_type_sensitive || other.is_type_sensitive,
            is_printed: self.is_printed || other.is_printed,
        }
    }
}

/// All columns that the files of one source have had.
#[derive(Debug, Clone, PartialEq)]
pub struct SourceColumns {
    /// The number of the load that stored them.
    pub generation: u32,
    /// See [`super::FileEntry::source_id`].
    pub source: u32,
    pub columns: Vec<SourceColumn>,
}

impl SourceColumns {
    /// # Errors
    /// None that a user can cause.
    pub fn to_document(&self) -> Result<Document> {
        let metadata = [(GENERATION, self.generation), (SOURCE, self.source)];
        let metadata = metadata.map(|(key, number)| (key.to_string(), number.to_string()));
        let fields = Vec::from_iter(self.columns.iter().map(SourceColumn::to_field));
        let schema = Schema::new_with_metadata(fields, HashMap::from(metadata));
        let bytes = StreamWriter::try_new(Vec::new(), &schema).and_then(StreamWriter::into_inner);
        Document::compress(&bytes.map_err(|error| Error::internal(error.to_string()))?)
    }

    /// # Errors
    /// When the document is damaged.
    pub fn from_document(document: &Document) -> Result<Self> {
        let bytes = document.decompress()?;
        // Arrow panics on a type that it does not know.
        let schema = catch_unwind(|| StreamReader::try_new(&bytes[..], None).map(|it| it.schema()));
        let schema = schema.map_err(|_| invalid_document("unknown type"))?;
        let schema = schema.map_err(invalid_document)?;
        let number = |key: &str| {
            let number = schema.metadata().get(key).and_then(|text| text.parse().ok());
            number.ok_or_else(|| invalid_document(format!("it has no {key}")))
        };
        Ok(SourceColumns {
            generation: number(GENERATION)?,
            source: number(SOURCE)?,
            columns: schema.fields().iter().map(|it| SourceColumn::from_field(it)).collect(),
        })
    }
}

impl SourceColumn {
    fn to_field(&self) -> Field {
        let flags = [
            (CONVERTED, self.is_converted),
            (OPERAND, self.uses.is_operand),
            (COMPUTED, self.uses.is_computed),
            (TYPE_SENSITIVE, self.uses.is_type_sensitive),
            (PRINTED, self.uses.is_printed),
        ];
        let words = Vec::from_iter(flags.iter().filter(|(_, is_set)| *is_set).map(|it| it.0));
        let metadata = HashMap::from([(FLAGS.to_string(), words.join(","))]);
        Field::new(&self.name, self.data_type.clone(), true).with_metadata(metadata)
    }

    fn from_field(field: &Field) -> Self {
        let words = field.metadata().get(FLAGS).map_or("", String::as_str);
        let has = |word: &str| words.split(',').any(|it| it == word);
        SourceColumn {
            name: field.name().clone(),
            data_type: field.data_type().clone(),
            is_converted: has(CONVERTED),
            uses: ValueUses {
                is_operand: has(OPERAND),
                is_computed: has(COMPUTED),
                is_type_sensitive: has(TYPE_SENSITIVE),
                is_printed: has(PRINTED),
            },
        }
    }
}
