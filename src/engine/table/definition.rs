//! The columns and constraints of a table, in one form for all kinds of table.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::arrow::datatypes::{Field, FieldRef, Schema, SchemaRef};
use datafusion::logical_expr::{DdlStatement, Expr, LogicalPlan};
use swath_common::error::{Error, Result, nearest};
use swath_sql::binder::identifiers::is_same_name;
use swath_sql::statement::declarations::Declarations;
use swath_sql::types::assignment::TargetColumn;
use swath_sql::types::logical::{LogicalType, LogicalTypes};

use crate::planner::Planner;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TableKind {
    Memory,
    Catalog,
    Files,
}

#[derive(Debug, Clone)]
pub(crate) struct Definition {
    /// As messages show it.
    pub(crate) name: String,
    pub(crate) kind: TableKind,
    /// The columns as queries see them. Those that are NOT NULL are not nullable.
    pub(crate) schema: SchemaRef,
    /// The same columns, as the targets of assignments.
    pub(crate) columns: Vec<TargetColumn>,
    pub(crate) declared: Declarations,
    /// A row in which one of these columns changes is deleted and inserted again.
    pub(crate) partition_columns: Vec<usize>,
    /// The columns whose CSV files have decimal commas.
    pub(crate) decimal_comma_columns: Vec<usize>,
}

impl Definition {
    /// A definition whose defaults are not bound yet.
    pub(crate) fn new(
        name: String,
        kind: TableKind,
        schema: &Schema,
        types: &[Option<LogicalType>],
        declared: Declarations,
    ) -> Self {
        let column = |(idx, field): (usize, &FieldRef)| {
            let is_not_null = declared.columns.get(idx).is_some_and(|it| it.is_not_null);
            let field = field.as_ref().clone().with_nullable(field.is_nullable() && !is_not_null);
            TargetColumn::declared(&field, types.get(idx).cloned().flatten())
        };
        let columns: Vec<TargetColumn> = schema.fields().iter().enumerate().map(column).collect();
        let fields: Vec<Field> = columns.iter().map(|column| column.field.clone()).collect();
        let schema = Arc::new(Schema::new_with_metadata(fields, schema.metadata().clone()));
        let (partition_columns, decimal_comma_columns) = Default::default();
        Definition {
            name,
            kind,
            schema,
            columns,
            declared,
            partition_columns,
            decimal_comma_columns,
        }
    }

    pub(crate) async fn bind_defaults(mut self, planner: &Planner<'_>) -> Result<Self> {
        let Some(statement) = self.declared.table_of_defaults(&self.schema) else {
            return Ok(self);
        };
        let plan = planner.with_inferred_types().bind_part(statement).await?;
        let LogicalPlan::Ddl(DdlStatement::CreateMemoryTable(create)) = plan else {
            return Err(Error::internal("expected CREATE TABLE"));
        };
        self.set_defaults(create.column_defaults)?;
        Ok(self)
    }

    /// Sets the defaults of the columns with these names.
    pub(crate) fn set_defaults(&mut self, defaults: Vec<(String, Expr)>) -> Result<()> {
        let mut defaults: HashMap<String, Expr> = defaults.into_iter().collect();
        self.columns
            .iter_mut()
            .try_for_each(|column| column.set_default(defaults.remove(column.field.name())))
    }

    pub(crate) fn logical_types(&self) -> LogicalTypes {
        self.columns.iter().map(|column| column.logical_type.clone()).collect()
    }

    /// The schema of new rows before they are checked.
    pub(crate) fn nullable_schema(&self) -> SchemaRef {
        Arc::new(Declarations::default().with_nullability(&self.schema))
    }

    pub(crate) fn generated_columns(&self) -> Vec<usize> {
        (0..self.columns.len()).filter(|idx| self.declared.is_generated(*idx)).collect()
    }

    /// The columns that are not generated.
    pub(crate) fn assignable_columns(&self) -> Vec<usize> {
        (0..self.columns.len()).filter(|idx| !self.declared.is_generated(*idx)).collect()
    }

    /// The column with exactly this name, or else one that differs in case.
    pub(crate) fn find_column(&self, name: &str) -> Result<usize> {
        let names = || self.schema.fields().iter().map(|field| field.name().as_str());
        let found = names().position(|candidate| candidate == name);
        found.or_else(|| names().position(|candidate| is_same_name(candidate, name))).ok_or_else(
            || {
                Error::undefined_column(name).hint(match nearest(name, names()) {
                    Some(nearest) => format!("did you mean {nearest}?"),
                    None => format!("DESCRIBE {} lists the columns", self.name),
                })
            },
        )
    }

    /// The columns that a statement assigns by these names.
    pub(crate) fn find_assigned(&self, names: &[String]) -> Result<Vec<usize>> {
        let mut positions = Vec::with_capacity(names.len());
        for name in names {
            let position = self.find_column(name)?;
            if positions.contains(&position) {
                return Err(Error::sql(format!("column `{name}` is assigned more than once"))
                    .hint("remove one of the assignments"));
            }
            if self.declared.is_generated(position) {
                return Err(Error::sql(format!("cannot assign to the generated column `{name}`"))
                    .hint("omit the column; its value is computed from the others"));
            }
            positions.push(position);
        }
        Ok(positions)
    }
}
