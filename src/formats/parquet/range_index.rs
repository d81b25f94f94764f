//! The range index of a pandas data frame, as a column.
//!
//! pandas stores an index of evenly spaced integers, such as years, only as a range in the
//! metadata of the file. If the index has a name, it is data; otherwise it merely numbers the rows.

use datafusion::arrow::datatypes::Schema;
use serde::Deserialize;
use swath_common::notes::{FileNote, NoteKind};

/// A column whose value is `start + step * row`.
#[derive(Debug, Clone, Deserialize)]
pub struct RangeIndex {
    pub name: String,
    pub start: i64,
    stop: i64,
    pub step: i64,
}

impl RangeIndex {
    fn row_count(&self) -> Option<i64> {
        let (span, step) = (i128::from(self.stop) - i128::from(self.start), i128::from(self.step));
        i64::try_from((span + step - step.signum()).checked_div(step)?.max(0)).ok()
    }
}

#[derive(Deserialize)]
struct PandasMetadata {
    /// The name of a stored column, or the description of a range.
    index_columns: Vec<serde_json::Value>,
}

fn declared(schema: &Schema) -> Option<RangeIndex> {
    let pandas: PandasMetadata = serde_json::from_str(schema.metadata().get("pandas")?).ok()?;
    let range = pandas.index_columns.into_iter().find(|index| index["kind"] == "range")?;
    serde_json::from_value(range).ok()
}

pub(super) fn is_declared(schema: &Schema) -> bool {
    declared(schema).is_some()
}

/// The named range index of a file, unless a stored column has its name.
pub(super) fn find(
    schema: &Schema,
    row_count: i64,
    notes: &mut Vec<FileNote>,
) -> Option<RangeIndex> {
    let index = declared(schema)?;
    let lower = index.name.to_lowercase();
    if schema.fields().iter().any(|field| field.name().to_lowercase() == lower) {
        return None;
    }
    // A frame that was filtered or split into files outside pandas keeps the range of the whole.
    if index.row_count() != Some(row_count) {
        let message = format!(
            "the pandas index `{}` is not read: it is stored as a range that does not match the row count of the file",
            index.name
        );
        notes.push(FileNote::new(NoteKind::MissingColumn, message));
        return None;
    }
    Some(index)
}
