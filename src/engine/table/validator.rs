//! Completes new rows with their generated columns, and enforces the constraints of their table.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, RecordBatch};
use datafusion::arrow::compute::{CastOptions, cast_with_options};
use datafusion::arrow::datatypes::{DataType, Field, SchemaRef};
use datafusion::execution::SessionState;
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::logical_type::LogicalType;
use swath_sql::ast::{Expr as SqlExpr, build};
use swath_sql::parser::markers::as_written;
use swath_sql::types::assignment::TargetColumn;
use swath_sql::types::type_names::parse_sql_type;

use super::definition::Definition;
use super::row_projection::RowProjection;
use super::unique::{KeyCheck, format_row};
use crate::planner::Planner;

pub(crate) struct Validator {
    schema: SchemaRef,
    /// The positions of the generated columns, and what computes them.
    generated: Option<(Vec<usize>, RowProjection)>,
    /// How errors name each CHECK constraint, and what evaluates them.
    checks: Option<(Vec<String>, RowProjection)>,
    pub(crate) keys: KeyCheck,
}

impl Validator {
    pub(crate) async fn compile(planner: &Planner<'_>, table: &Definition) -> Result<Self> {
        let (mut generated, mut checks) = (None, None);
        let positions = table.generated_columns();
        if !positions.is_empty() {
            let state = planner.catalog.context().state();
            let values = table.declared.columns.iter().zip(&table.columns).filter_map(
                |(declared, column)| {
                    Some((
                        column.field.name().clone(),
                        cast_to_column(declared.generated.clone()?, column, &state),
                    ))
                },
            );
            let inputs = table.assignable_columns();
            let projection =
                RowProjection::compile(planner, table, inputs, values.collect()).await?;
            generated = Some((positions, projection));
        }
        if !table.declared.checks.is_empty() {
            let all = || table.declared.checks.iter();
            let labels =
                all().map(|it| format!("{} of table {}", as_written(&it.to_sql()), table.name));
            let values = all().enumerate().map(|(idx, check)| {
                (format!("swath_check{idx}"), build::cast_to_boolean(check.condition.clone()))
            });
            let inputs = (0..table.columns.len()).collect();
            checks = Some((
                labels.collect(),
                RowProjection::compile(planner, table, inputs, values.collect()).await?,
            ));
        }
        let keys = KeyCheck::new(planner, table);
        Ok(Validator { schema: Arc::clone(&table.schema), generated, checks, keys })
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

/// A value with a cast to the type of its column. A type that SQL cannot name is that of the value.
fn cast_to_column(value: SqlExpr, column: &TargetColumn, state: &SessionState) -> SqlExpr {
    let name =
        LogicalType::column_type_name(column.logical_type.as_ref(), column.field.data_type());
    match parse_sql_type(&name, state, |_| {}) {
        Some(sql_type) => build::cast(value, sql_type),
        None => value,
    }
}

pub(crate) fn check_not_null(field: &Field, column: &ArrayRef) -> Result<()> {
    if field.is_nullable() || column.logical_null_count() == 0 {
        return Ok(());
    }
    Err(Error::data(format!("NULL in column `{}` violates its NOT NULL constraint", field.name()))
        .with_code(ErrorCode::NotNullViolation)
        .hint("to replace NULL by another value: coalesce(x, 0)"))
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
