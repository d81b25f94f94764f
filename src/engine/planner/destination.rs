//! Where the rows of a planned query go, as far as that decides how its files are read.

use std::sync::Arc;

use datafusion::arrow::datatypes::Field;
use swath_common::error::Error;
use swath_sql::locations::copy_from::CopiedColumns;
use swath_sql::locations::sources::Source;

/// What planning needs to know of a COPY INTO.
pub(crate) trait PlannedLoad: Send + Sync {
    /// Restricts a source to the new files, if it is the one that is loaded.
    fn apply(&self, source: &mut Source);

    /// The columns of the target.
    fn columns(&self) -> &[Field];

    /// The statement that gives a column of the target the type that a value needs.
    fn suggest_widening(&self, error: &Error) -> Option<String>;

    /// Adds the ways to go on after an error in one of the new files.
    fn add_hints(&self, error: Error) -> Error;
}

#[derive(Clone, Default)]
pub(crate) enum Destination {
    /// To the caller. They keep the types of the query.
    #[default]
    Result,
    /// The same for an export.
    Export,
    /// To the statistics of SUMMARIZE, which shows a file as it is read.
    Summary,
    /// To a new table, whose columns they define.
    NewTable,
    /// Nowhere: `information_schema` only lists its columns.
    ColumnList,
    /// To the columns of a table.
    Table,
    /// The same for a MERGE, whose table has these string columns.
    Merge(Vec<Field>),
    /// The same for a COPY ... FROM.
    Copy(Arc<CopiedColumns>),
    /// The same for a COPY INTO.
    Load(Arc<dyn PlannedLoad>),
}

impl Destination {
    /// Whether the result is assigned to the columns of a table.
    pub(crate) fn is_table(&self) -> bool {
        matches!(
            self,
            Destination::Table
                | Destination::Merge(_)
                | Destination::Copy(_)
                | Destination::Load(_)
        )
    }

    pub(crate) fn is_column_list(&self) -> bool {
        matches!(self, Destination::ColumnList)
    }

    /// Columns of the target. A field of a text file with the name of one can get its type before
    /// any assignment is known, if an operation needs that.
    pub(crate) fn expected_columns(&self) -> &[Field] {
        match self {
            Destination::Merge(columns) => columns,
            Destination::Load(load) => load.columns(),
            _ => &[],
        }
    }

    pub(crate) fn as_load(&self) -> Option<&dyn PlannedLoad> {
        match self {
            Destination::Load(load) => Some(load.as_ref()),
            _ => None,
        }
    }
}
