//! Typed access to the rows of a result, without Arrow downcasts.
//!
//! Invariant: a conversion keeps the value or fails. `from_sql` decides that for both [`Row::get`]
//! and serde.

mod deserialize;
mod from_sql;
mod value;

use std::fmt;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::Schema;
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::logical_type::LogicalType;
use swath_common::units::format_counted;

pub use self::from_sql::FromSql;
pub use self::value::ValueRef;
use super::answer::Answer;

/// One row of a result.
#[derive(Clone, Copy)]
pub struct Row<'a> {
    batch: &'a RecordBatch,
    /// Empty for a batch without its result.
    types: &'a [Option<LogicalType>],
    index: usize,
}

impl<'a> Row<'a> {
    /// The rows of a batch, such as one from an [`AnswerStream`](crate::AnswerStream).
    pub fn iter(batch: &'a RecordBatch) -> impl ExactSizeIterator<Item = Row<'a>> {
        (0..batch.num_rows()).map(move |index| Row { batch, types: &[], index })
    }

    /// The names and types of the columns.
    pub fn schema(&self) -> &'a Schema {
        self.batch.schema_ref()
    }

    /// The value of a column, given by its name or its position from 0. [`FromSql`] lists the
    /// conversions.
    ///
    /// # Errors
    /// When there is no such column, or `T` cannot hold the value.
    pub fn get<T: FromSql<'a>>(&self, column: impl ColumnIndex) -> Result<T> {
        let (position, count) = (column.position(self.schema())?, self.batch.num_columns());
        if position >= count {
            let columns = format_counted(count as u64, "column");
            return Err(Error::usage(format!("no column {position} in a result of {columns}"))
                .with_code(ErrorCode::UndefinedColumn)
                .hint("positions start at 0"));
        }
        self.value(position).get()
    }

    /// The values of all columns.
    pub fn values(&self) -> impl ExactSizeIterator<Item = ValueRef<'a>> + use<'a> {
        let row = *self;
        (0..row.batch.num_columns()).map(move |position| row.value(position))
    }

    fn value(&self, position: usize) -> ValueRef<'a> {
        ValueRef::new(self.schema().field(position), self.batch.column(position), self.index)
            .with_logical_type(self.types.get(position).and_then(Option::as_ref))
    }
}

impl fmt::Debug for Row<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.values().map(|value| (value.column_name(), value))).finish()
    }
}

/// Identifies a column: a position from 0, or a name. Case is ignored unless a name matches
/// exactly.
pub trait ColumnIndex {
    /// The position of the column.
    ///
    /// # Errors
    /// When a name matches no column, or several.
    fn position(&self, schema: &Schema) -> Result<usize>;
}

impl ColumnIndex for usize {
    fn position(&self, _: &Schema) -> Result<usize> {
        Ok(*self)
    }
}

impl ColumnIndex for str {
    fn position(&self, schema: &Schema) -> Result<usize> {
        let names = || schema.fields().iter().map(|field| field.name().as_str());
        let is_exact = names().any(|name| name == self);
        let mut found = names().enumerate().filter(|(_, name)| match is_exact {
            true => *name == self,
            false => equals_ignoring_case(name, self),
        });
        match (found.next(), found.next()) {
            (Some((position, _)), None) => Ok(position),
            (Some(_), Some(_)) => {
                Err(Error::usage(format!("the result has several columns named `{self}`"))
                    .with_code(ErrorCode::AmbiguousColumn)
                    .hint("use a position, or rename the columns with AS"))
            }
            (None, _) => Err(Error::usage(format!("the result has no column `{self}`"))
                .with_code(ErrorCode::UndefinedColumn)
                .hint(available_columns(schema))),
        }
    }
}

impl ColumnIndex for String {
    fn position(&self, schema: &Schema) -> Result<usize> {
        ColumnIndex::position(self.as_str(), schema)
    }
}

impl<T: ColumnIndex + ?Sized> ColumnIndex for &T {
    fn position(&self, schema: &Schema) -> Result<usize> {
        T::position(self, schema)
    }
}

fn equals_ignoring_case(left: &str, right: &str) -> bool {
    left.chars().flat_map(char::to_lowercase).eq(right.chars().flat_map(char::to_lowercase))
}

fn available_columns(schema: &Schema) -> String {
    let names: Vec<_> = schema.fields().iter().map(|field| field.name().as_str()).collect();
    format!("available columns: {}", names.join(", "))
}

impl Answer {
    /// The rows, in order.
    pub fn rows(&self) -> impl Iterator<Item = Row<'_>> {
        self.batches().iter().flat_map(Row::iter).map(|row| Row { types: &self.types, ..row })
    }

    /// The only value of a result with one row and one column.
    ///
    /// # Errors
    /// When the result has another shape, or `T` cannot hold the value.
    pub fn scalar<'a, T: FromSql<'a>>(&'a self) -> Result<T> {
        let (row_count, column_count) = (self.row_count(), self.schema().fields().len());
        match self.rows().next() {
            Some(row) if row_count == 1 && column_count == 1 => row.value(0).get(),
            _ => {
                let rows = format_counted(row_count as u64, "row");
                let columns = format_counted(column_count as u64, "column");
                Err(Error::usage(format!("expected a single value, got {rows} of {columns}"))
                    .with_code(ErrorCode::CardinalityViolation)
                    .hint("use rows() to read a result of any shape"))
            }
        }
    }

    /// Converts every row with [`Row::deserialize`].
    ///
    /// # Errors
    /// As [`Row::deserialize`].
    pub fn deserialize<'a, T: serde::Deserialize<'a>>(&'a self) -> Result<Vec<T>> {
        self.rows().map(|row| row.deserialize()).collect()
    }
}
