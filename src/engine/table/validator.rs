//! Completes new rows with their generated columns, and enforces the constraints of their table.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, RecordBatch};
use datafusion::arrow::compute::{CastOptions, cast_with_options};
use datafusion::arrow::datatypes::{DataType, Field, SchemaRef};
use swath_common::error::{Error, ErrorCode, Result};
use swath_sql::binder::declared::Declared;
use swath_sql::binder::definition::Definition;

use super::context::Context;
use super::row_projection::RowProjection;
use super::unique::{KeyCheck, format_row};

pub(crate) struct Validator {
    schema: SchemaRef,
    /// The positions of the generated columns, and what computes them.
    generated: Option<(Vec<usize>, RowProjection)>,
    /// How errors name each CHECK constraint, and what evaluates them.
    checks: Option<(Vec<String>, RowProjection)>,
    pub(crate) keys: KeyCheck,
}

impl Validator {
    pub(crate) async fn compile(context: &dyn Context, table: &Definition) -> Result<Self> {
        let generated = RowProjection::compile(context, table, Declared::Generated).await?;
        let generated = generated.map(|projection| (table.generated_columns(), projection));
        let checks = RowProjection::compile(context, table, Declared::Checks).await?;
        let checks = checks.map(|projection| (table.check_labels(), projection));
        let keys = KeyCheck::new(context, table);
        Ok(Validator { schema: Arc::clone(&table.schema), generated, checks, keys })
    }

    /// Whether it does more than enforce NOT NULL, which the writer of a Delta table does too.
    pub(crate) fn needs_rows(&self) -> bool {
        self.generated.is_some() || self.checks.is_some() || self.keys.has_keys()
    }

    /// Computes the generated columns of rows that start with the columns of the table.
    pub(crate) fn complete(&self, rows: RecordBatch) -> Result<RecordBatch> {
        let Some((positions, projection)) = &self.generated else { return Ok(rows) };
        let mut columns = rows.columns().to_vec();
        for (position, values) in positions.iter().zip(projection.evaluate(&rows)?) {
            columns[*position] = cast_exactly(&values, columns[*position].data_type())?;
        }
        Ok(RecordBatch::try_new(rows.schema(), columns)?)
    }

    /// Fails if one of these complete rows violates NOT NULL or CHECK. A condition that is NULL
    /// passes.
    pub(crate) fn check(&self, rows: &RecordBatch) -> Result<()> {
        self.schema
            .fields()
            .iter()
            .zip(rows.columns())
            .try_for_each(|(field, it)| check_not_null(field, it))?;
        let Some((labels, projection)) = &self.checks else { return Ok(()) };
        for (label, values) in labels.iter().zip(projection.evaluate(rows)?) {
            let values = values
                .as_boolean_opt()
                .ok_or_else(|| Error::internal("a CHECK is not a condition"))?;
            if let Some(row) = values.iter().position(|value| value == Some(false)) {
                let message = format!("row ({}) violates {label}", format_row(rows.columns(), row));
                return Err(Error::data(message).with_code(ErrorCode::CheckViolation));
            }
        }
        Ok(())
    }

    /// All steps for inserted rows. Their keys are checked at the end, by [`KeyCheck::run`].
    pub(crate) fn validate(&mut self, rows: RecordBatch) -> Result<RecordBatch> {
        self.accept(self.complete(rows)?)
    }

    /// The same for rows that have their generated columns.
    pub(crate) fn accept(&mut self, rows: RecordBatch) -> Result<RecordBatch> {
        self.check(&rows)?;
        self.keys.add_rows(&rows)?;
        Ok(rows)
    }
}

pub(crate) fn check_not_null(field: &Field, column: &ArrayRef) -> Result<()> {
    if field.is_nullable() || column.logical_null_count() == 0 {
        return Ok(());
    }
    Err(Error::not_null_violation(&format!("`{}`", field.name())))
}

/// Converts columns to the representation that a table has, and checks its NOT NULL constraints.
pub(crate) fn conform(columns: &[ArrayRef], schema: &SchemaRef) -> Result<RecordBatch> {
    let columns = schema.fields().iter().zip(columns).map(|(field, column)| {
        check_not_null(field, column)?;
        cast_exactly(column, field.data_type())
    });
    Ok(RecordBatch::try_new(Arc::clone(schema), columns.collect::<Result<_>>()?)?)
}

/// A cast that fails where Arrow's would give NULL.
pub(super) fn cast_exactly(values: &ArrayRef, data_type: &DataType) -> Result<ArrayRef> {
    if values.data_type() == data_type {
        return Ok(Arc::clone(values));
    }
    Ok(cast_with_options(
        values,
        data_type,
        &CastOptions { safe: false, ..CastOptions::default() },
    )?)
}
