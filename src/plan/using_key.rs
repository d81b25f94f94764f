//! The columns of a recursive CTE with `USING KEY`.

use datafusion::arrow::datatypes::SchemaRef;
use swath_common::units::HIDDEN;

/// The role of a column in `USING KEY`. Any other column keeps its latest value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ColumnRole {
    Key,
    Min,
    Max,
}

impl ColumnRole {
    /// DataFusion's plan nodes have no place for the clause, so the column names carry it.
    pub fn column_name(self, name: &str) -> String {
        format!("{HIDDEN}{self:?}:{name}")
    }

    pub fn from_column_name(name: &str) -> Option<Self> {
        if !name.starts_with(HIDDEN) {
            return None;
        }
        [Self::Key, Self::Min, Self::Max]
            .into_iter()
            .find(|role| name.starts_with(&role.column_name("")))
    }
}

/// Whether the recursion with this schema has `USING KEY`.
pub fn has_key(schema: &SchemaRef) -> bool {
    schema
        .fields()
        .iter()
        .any(|field| ColumnRole::from_column_name(field.name()) == Some(ColumnRole::Key))
}
