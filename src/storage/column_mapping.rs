//! Column mapping: how a table format finds its columns in data files.
//!
//! A table that can rename and drop columns without rewriting its files identifies each column by
//! a physical name or a Parquet field id, at every level of nesting.

use serde::{Deserialize, Serialize};

/// What identifies a column or a struct field in data files.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) enum StoredAs {
    Name(String),
    FieldId(i64),
}

/// A column or a struct field.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct MappedField {
    /// The name in the table.
    pub name: String,
    pub stored_as: StoredAs,
    pub mapping: ColumnMapping,
}

/// The mapping of the fields within a type. That of a table is a `Struct`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) enum ColumnMapping {
    Scalar,
    Struct(Vec<MappedField>),
    List(Box<ColumnMapping>),
    /// The key and the value.
    Map(Box<[ColumnMapping; 2]>),
}
