//! Header detection for a file whose columns have declared types, as in COPY FROM.
//!
//! Inference sees UUIDs, lists and intervals as strings, so it takes a first row of them for names.

use datafusion::arrow::datatypes::DataType;
use serde::{Deserialize, Serialize};

use super::sample::Record;
use crate::csv::decode::{ColumnBuilder, ColumnSpec};

/// A column of the table that a file is read into.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct DeclaredColumn {
    pub name: String,
    pub values: DeclaredValues,
}

/// The values that a column accepts.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum DeclaredValues {
    Type(#[serde(with = "swath_common::arrow_serde")] DataType),
    Enum(Vec<String>),
    Json,
    Uuid,
}

impl DeclaredValues {
    /// Whether a field is one of the values. `None` if it is NULL, or if any string would be one.
    fn accept(&self, field: &str) -> Option<bool> {
        match self {
            DeclaredValues::Type(own) if own.is_string() || own.is_binary() => None,
            DeclaredValues::Type(own) => {
                let mut builder = ColumnBuilder::new(ColumnSpec::new("", own.clone()));
                let is_parsed = builder.push(field.as_bytes(), false).is_ok();
                builder.null_words_seen.is_none().then_some(is_parsed)
            }
            DeclaredValues::Enum(labels) => Some(labels.iter().any(|label| label == field)),
            DeclaredValues::Json => Some(serde_json::from_str::<serde_json::Value>(field).is_ok()),
            DeclaredValues::Uuid => Some(uuid::Uuid::try_parse(field).is_ok()),
        }
    }
}

/// Whether a record fits the declared types, one of which is not VARCHAR. A name such as `y` is also
/// a BOOLEAN, so a field with the name of its column does not count.
pub(super) fn is_declared_row(record: &Record<'_>, columns: &[DeclaredColumn]) -> bool {
    let mut verdicts = record.filled().filter_map(|(idx, field)| {
        let column = columns.get(idx)?;
        Some(column.values.accept(field)? && !field.eq_ignore_ascii_case(&column.name))
    });
    verdicts.next() == Some(true) && verdicts.all(|fits| fits)
}
