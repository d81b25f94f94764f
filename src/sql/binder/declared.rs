//! The expressions that a table declares. They are stored as syntax, and bound apart from the
//! statement that needs them, whose parameters, aliases and CTEs they must not see.

use std::sync::Arc;

use datafusion::datasource::empty::EmptyTable;
use datafusion::execution::SessionState;
use datafusion::logical_expr::LogicalPlan;
use swath_common::error::Error;

use super::change::{Side, scan};
use super::columns::has_columns;
use super::definition::Definition;
use super::plans::{one_row, project};
use super::{Binder, Result};
use crate::ast::inspect::is_subquery;
use crate::ast::visit::has;
use crate::ast::{Expr as SqlExpr, build};
use crate::parser::markers::as_written;
use crate::statement::Statement;
use crate::statement::declarations::DeclaredValues;
use crate::types::assignment::TargetColumn;
use crate::types::logical::LogicalType;
use crate::types::type_names::parse_sql_type;

/// Defaults become part of later statements, whose volatile calls must have other ids.
const DEFAULT_IDS_START: usize = 1 << 30;

/// Each kind is bound as a projection with one column for each of its expressions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Declared {
    Defaults,
    Generated,
    Checks,
}

impl Definition {
    /// Its expressions of one kind, if it has any.
    pub fn unbound(
        &self,
        kind: Declared,
        state: &SessionState,
    ) -> Result<Option<Statement>, Error> {
        let columns = self.declared.columns.iter().zip(&self.columns);
        let mut values = Vec::from_iter(columns.filter_map(|(declared, column)| {
            let value = match kind {
                Declared::Defaults => declared.default.clone()?,
                Declared::Generated => cast_to_column(declared.generated.clone()?, column, state),
                Declared::Checks => return None,
            };
            Some((column.field.name().clone(), value))
        }));
        let (mut inputs, mut row) = (self.assignable_columns(), None);
        if kind == Declared::Checks {
            inputs = (0..self.columns.len()).collect();
            values.extend(self.declared.checks.iter().enumerate().map(|(idx, check)| {
                (format!("swath_check{idx}"), build::cast_to_boolean(check.condition.clone()))
            }));
        }
        if values.is_empty() {
            return Ok(None);
        }
        if kind != Declared::Defaults {
            if values.iter().any(|(_, value)| has(value, is_subquery) || has_columns(value)) {
                return Err(not_on_one_row());
            }
            let types = inputs.iter().map(|idx| self.columns[*idx].logical_type.clone()).collect();
            row = Some((self.nullable_schema().project(&inputs)?, types));
        }
        Ok(Some(Statement::Declared(Box::new(DeclaredValues { values, row }))))
    }

    /// How errors name each CHECK constraint.
    pub fn check_labels(&self) -> Vec<String> {
        let checks = self.declared.checks.iter();
        checks.map(|it| format!("{} of table {}", as_written(&it.to_sql()), self.name)).collect()
    }
}

impl Binder<'_> {
    pub(super) fn bind_declared(&mut self, declared: &DeclaredValues) -> Result<LogicalPlan> {
        let values = declared.values.iter();
        let Some((schema, types)) = &declared.row else {
            self.last_id += DEFAULT_IDS_START;
            let values = values.map(|(name, it)| Ok(self.bind_constant(it, None)?.alias(name)));
            return project(one_row(), values.collect::<Result<_>>()?);
        };
        let rows = scan(Arc::new(EmptyTable::new(Arc::new(schema.clone()))))?;
        let side = Side { alias: build::name("__swath_hidden_rows"), schema: None };
        let items = values.map(|(name, value)| build::item(value.clone(), build::name(name)));
        self.bind_beside(&side.bind(rows, types, None)?, &build::select(items, []), None)?
            .into_rows()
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

pub fn not_on_one_row() -> Error {
    Error::sql("a CHECK constraint or a generated column must be computed from one row")
        .hint("remove subqueries, aggregates, window functions, unnest and COLUMNS")
}
