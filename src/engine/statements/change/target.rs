//! The interface between UPDATE, DELETE, MERGE and TRUNCATE and each kind of table.
//!
//! Invariant: a writer that is dropped before it has committed leaves the table as it was.

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::catalog::TableProvider;

use crate::common::error::Result;
use crate::common::row_edits::RowEdits;
use crate::engine::constraints::TableRules;

/// The kind of statement, for messages and the history of a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::engine) enum Verb {
    Delete,
    Insert,
    Merge,
    Truncate,
    Update,
}

/// One version of a table that a statement changes.
pub(in crate::engine) struct ChangeTarget {
    /// The columns as queries see them. Those that are NOT NULL are not nullable.
    pub(in crate::engine) schema: SchemaRef,
    /// The rows, with these columns and then their row IDs.
    pub(in crate::engine) rows: Arc<dyn TableProvider>,
    /// A row in which one of these columns changes is deleted and inserted again.
    pub(in crate::engine) partition_columns: Vec<usize>,
    /// The caller enforces them, and NOT NULL.
    pub(in crate::engine) rules: TableRules,
    pub(in crate::engine) writer: Box<dyn ChangeWriter>,
}

/// Applies the changes of one statement, on a thread that may block. It writes nothing until it
/// gets the first change.
pub(in crate::engine) trait ChangeWriter: Send {
    /// Updates or deletes rows of a file. Row IDs ascend from call to call.
    fn edit(&mut self, file: usize, edits: RowEdits) -> Result<()>;

    /// Adds rows with the schema of the table. Calls may alternate with those of `edit`.
    fn insert(&mut self, rows: RecordBatch) -> Result<()>;

    /// Deletes all rows without reading them, and returns their number. No other change follows.
    fn truncate(&mut self) -> Result<u64>;

    /// Ends the changes. A table that can have unique keys returns its rows after them.
    fn finish(&mut self) -> Result<Option<Arc<dyn TableProvider>>>;

    /// Passes the commit gate, and makes all changes visible at once. A conflict with another
    /// writer is a transient error with the code `SerializationFailure`.
    fn commit(self: Box<Self>) -> Result<()>;
}
