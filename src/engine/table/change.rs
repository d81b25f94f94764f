//! The interface between UPDATE, DELETE, MERGE and TRUNCATE and each kind of table.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::catalog::TableProvider;
use swath_common::error::{Error, Result};
use swath_common::row_edits::RowEdits;
use swath_sql::binder::definition::Definition;
use swath_storage::load_record::Load;

use super::Staged;

/// One version of a table that a statement changes.
pub(crate) struct ChangeTarget {
    /// The caller enforces its constraints.
    pub(crate) definition: Definition,
    /// The rows, with the columns of the table and then their row IDs.
    pub(crate) rows: Arc<dyn TableProvider>,
    pub(crate) writer: Box<dyn ChangeWriter>,
}

/// Applies the changes of one statement, on a thread that may block. It writes nothing until it
/// gets the first change.
pub(crate) trait ChangeWriter: Send {
    /// Updates or deletes rows of a file. Row IDs ascend from call to call.
    fn edit(&mut self, file: usize, edits: RowEdits) -> Result<()>;

    /// Adds rows with the schema of the table. Calls may alternate with those of `edit`.
    fn insert(&mut self, rows: RecordBatch) -> Result<()>;

    /// Adds updated rows that an edit deletes from another partition.
    fn insert_moved(&mut self, rows: RecordBatch) -> Result<()> {
        self.insert(rows)
    }

    /// Deletes all rows without reading them, and returns their number. No edit follows.
    fn truncate(&mut self) -> Result<u64>;

    /// Fails if the edits of a DELETE without WHERE, which remove `count` rows, amount to a
    /// truncation that the table refuses.
    fn check_delete_without_where(&self, _count: u64) -> Result<()> {
        Ok(())
    }

    /// Gives a table of files the columns and fields that `table` has besides its own, in the same
    /// commit. New rows then have those too. It precedes all changes.
    fn add_columns(&mut self, _table: &Definition) -> Result<()> {
        Err(Error::internal("only a table of files gets columns with its rows"))
    }

    /// The parts of the record of the files that COPY INTO has loaded.
    fn load_record(&self) -> Result<HashSet<String>>;

    /// Adds to that record in the same commit.
    fn set_load(&mut self, load: Load) -> Result<()>;

    /// Completes the files of the changes.
    fn stage(self: Box<Self>) -> Result<Staged>;
}

pub(crate) fn lossy_move_error(reason: &str) -> Error {
    Error::data(format!("cannot move rows to another partition: {reason}"))
        .hint("to accept that, INSERT the changed rows and DELETE the old ones")
}
