//! The expressions that a table declares. They are stored as text, and bound apart from the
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
use crate::statement::stored_expr::StoredExpr;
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
        let columns = self.declared.columns.iter().take(self.columns.len());
        let stored: Vec<Option<&StoredExpr>> = match kind {
            Declared::Defaults => columns.map(|it| it.default.as_ref()).collect(),
            Declared::Generated => columns.map(|it| it.generated.as_ref()).collect(),
            Declared::Checks => self.declared.checks.iter().map(|it| Some(&it.condition)).collect(),
        };
        let parsed = StoredExpr::all_to_syntax(stored.iter().flatten().copied())?;
        if parsed.is_empty() {
            return Ok(None);
        }
        let name = |idx: usize| self.columns[idx].field.name().clone();
        let positions = (0..stored.len()).filter(|idx| stored[*idx].is_some());
        let values = Vec::from_iter(positions.zip(parsed).map(|(idx, value)| match kind {
            Declared::Defaults => (name(idx), value),
            Declared::Generated => (name(idx), cast_to_column(value, &self.columns[idx], state)),
            Declared::Checks => (format!("swath_check{idx}"), build::cast_to_boolean(value)),
        }));
        let (mut inputs, mut row) = (Vec::from_iter(0..self.columns.len()), None);
        inputs.retain(|idx| kind == Declared::Checks || !self.declared.is_generated(*idx));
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
