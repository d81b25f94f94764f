//! Row edits: the updates and deletes of a statement, addressed by row ID.
//!
//! A row ID is the index of a file (or of a batch, in memory), followed by the position of the row
//! in it. Positions count from 0 and include the rows that a deletion vector hides.

use datafusion::arrow::array::ArrayRef;
use datafusion::arrow::buffer::{BooleanBuffer, ScalarBuffer};

/// The name of the `UInt64` column with row IDs, which follows the columns of a target table.
pub const ROW_ID: &str = "__swath_row_id";
/// The low bits of a row ID, which hold the position.
pub const POSITION_BITS: u32 = 36;

/// The file and the position of a row.
pub fn split_row_id(id: u64) -> (usize, u64) {
    ((id >> POSITION_BITS) as usize, id & ((1 << POSITION_BITS) - 1))
}

/// Changes to some rows of one file. All arrays have the length of `positions`.
#[derive(Debug, Clone)]
pub struct RowEdits {
    /// Strictly ascending.
    pub positions: ScalarBuffer<u64>,
    pub is_deleted: BooleanBuffer,
    /// The same columns in all edits of a statement.
    pub columns: Vec<ColumnEdits>,
}

/// The new values of one column.
#[derive(Debug, Clone)]
pub struct ColumnEdits {
    /// The index of the column in the table.
    pub column: usize,
    /// Of the type of that column. Arbitrary where `is_assigned` is false.
    pub values: ArrayRef,
    /// False for deleted rows, and for those that keep their value.
    pub is_assigned: BooleanBuffer,
}

impl RowEdits {
    pub fn slice(&self, start: usize, len: usize) -> Self {
        let columns = self.columns.iter().map(|edits| ColumnEdits {
            column: edits.column,
            values: edits.values.slice(start, len),
            is_assigned: edits.is_assigned.slice(start, len),
        });
        RowEdits {
            positions: self.positions.slice(start, len),
            is_deleted: self.is_deleted.slice(start, len),
            columns: columns.collect(),
        }
    }
}
