//! Column mapping: how a table format finds its columns in data files.
//!
//! A table that can rename and drop columns without rewriting its files identifies each column by
//! a physical name or a Parquet field id, at every level of nesting.

use std::panic::catch_unwind;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::buffer::Buffer;
use datafusion::arrow::ipc::reader::StreamDecoder;
use serde::{Deserialize, Serialize};

/// What identifies a column or a struct field in data files.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum StoredAs {
    Name(String),
    FieldId(i64),
    NameInAnyCase(String),
    /// No file that uses this mapping has it.
    Absent,
}

/// A column or a struct field.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct MappedField {
    /// The name in the table.
    pub name: String,
    pub stored_as: StoredAs,
    pub mapping: ColumnMapping,
    /// The value of a struct field in files that lack it, if that is not NULL.
    pub default: Option<FieldDefault>,
}

/// A field with one value, as an Arrow IPC stream in Base64, which the metadata of a field can
/// hold.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct FieldDefault(pub String);

impl FieldDefault {
    #[cfg(feature = "iceberg")]
    pub(crate) fn new(
        name: &str,
        value: &datafusion::scalar::ScalarValue,
    ) -> datafusion::error::Result<Self> {
        let batch = RecordBatch::try_from_iter_with_nullable([(name, value.to_array()?, true)])?;
        let mut writer =
            datafusion::arrow::ipc::writer::StreamWriter::try_new(vec![], &batch.schema())?;
        writer.write(&batch)?;
        Ok(FieldDefault(STANDARD.encode(writer.into_inner()?)))
    }

    /// A batch of one row and one column.
    pub fn decode(encoded: &str) -> Option<RecordBatch> {
        let bytes = STANDARD.decode(encoded).ok()?;
        // Any file can have such metadata, and Arrow panics on a type that it does not know.
        let decoded = catch_unwind(|| StreamDecoder::new().decode(&mut Buffer::from(bytes)));
        decoded.ok()?.ok()?.filter(|batch| batch.num_rows() == 1 && batch.num_columns() == 1)
    }
}

/// The mapping of the fields within a type. That of a table is a `Struct`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ColumnMapping {
    Scalar,
    Struct(Vec<MappedField>),
    List(Box<ColumnMapping>),
    /// The key and the value.
    Map(Box<[ColumnMapping; 2]>),
    /// A VARIANT, whether or not the file annotates it.
    Variant,
}

impl ColumnMapping {
    /// Whether a struct field at any depth has a default.
    pub fn has_defaults(&self) -> bool {
        match self {
            Self::Struct(fields) => {
                fields.iter().any(|field| field.default.is_some() || field.mapping.has_defaults())
            }
            Self::List(item) => item.has_defaults(),
            Self::Map(parts) => parts.iter().any(Self::has_defaults),
            Self::Scalar | Self::Variant => false,
        }
    }
}
