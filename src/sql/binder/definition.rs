//! The columns and constraints of a table, in one form for all kinds of table.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Schema, SchemaRef};
use datafusion::execution::SessionState;
use datafusion::logical_expr::{Expr, LogicalPlan};
use swath_common::error::{Error, Result, nearest};
use swath_plan::builders::projected;
use swath_plan::field_text::text_name;

use super::identifiers::is_same_name;
use crate::locations::fields::KeyText;
use crate::statement::declarations::Declarations;
use crate::types::assignment::TargetColumn;
use crate::types::logical::{LogicalType, LogicalTypes};

/// The column for `merge_action`.
pub(super) const ACTION: &str = "__swath_action";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TableKind {
    Memory,
    Catalog,
    Files,
}

#[derive(Debug, Clone)]
pub struct Definition {
    /// As messages show it.
    pub name: String,
    pub kind: TableKind,
    /// The columns as queries see them. Those that are NOT NULL are not nullable.
    pub schema: SchemaRef,
    /// The same columns, as the targets of assignments.
    pub columns: Vec<TargetColumn>,
    pub declared: Declarations,
    /// A row in which one of these columns changes is deleted and inserted again.
    pub partition_columns: Vec<usize>,
    /// The columns whose CSV files have decimal commas.
    pub decimal_comma_columns: Vec<usize>,
    /// Set if partition keys such as `month=01` have text.
    pub key_text: Option<KeyText>,
}

impl Definition {
    /// A definition whose defaults are not bound yet.
    pub fn new(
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
            key_text: None,
        }
    }

    /// Adds a column with this logical type, or gives the column of that name more fields.
    pub fn extend(&mut self, field: &Field, logical_type: Option<LogicalType>) {
        match self.find_column(field.name()) {
            Ok(idx) => self.columns[idx].field = field.clone(),
            Err(_) => self.columns.push(TargetColumn::declared(field, logical_type)),
        }
        if !self.declared.columns.is_empty() {
            self.declared.columns.resize_with(self.columns.len(), Default::default);
        }
        let fields = Vec::from_iter(self.columns.iter().map(|column| column.field.clone()));
        self.schema = Arc::new(Schema::new_with_metadata(fields, self.schema.metadata().clone()));
    }

    pub fn logical_types(&self) -> LogicalTypes {
        self.columns.iter().map(|column| column.logical_type.clone()).collect()
    }

    /// The schema of new rows before they are checked.
    pub fn nullable_schema(&self) -> SchemaRef {
        Arc::new(Declarations::default().with_nullability(&self.schema))
    }

    /// The schema of the rows that RETURNING reads, each with its action and the text of its keys.
    pub fn returned_schema(&self) -> SchemaRef {
        let mut fields = self.schema.fields().to_vec();
        fields.push(Arc::new(Field::new(ACTION, DataType::Utf8View, false)));
        let names = self.key_text.iter().flat_map(KeyText::names).map(text_name);
        fields.extend(names.map(|name| Arc::new(Field::new(name, DataType::Utf8View, true))));
        Arc::new(Schema::new(fields))
    }

    /// Converts the columns of `rows` to the columns `assigned`, and adds the defaults of the
    /// others. The columns `exact` of `rows` must be stored unchanged.
    pub fn assign_rows(
        &self,
        (rows, types): (LogicalPlan, &LogicalTypes),
        assigned: &[usize],
        exact: &[usize],
        state: &SessionState,
    ) -> Result<LogicalPlan> {
        let schema = rows.schema();
        let values = self.columns.iter().cloned().enumerate().map(|(idx, mut column)| {
            let Some(given) = assigned.iter().position(|it| *it == idx) else {
                let default = column.default.clone().unwrap_or_default();
                return column.assign(default, None, schema, state);
            };
            let value = Expr::from(schema.qualified_field(given));
            let given_type = types.get(given).and_then(Option::as_ref);
            column.is_exact |= exact.contains(&given);
            column.assign(value, given_type, schema, state)
        });
        let values = values.collect::<Result<_>>()?;
        Ok(projected(rows, values)?)
    }

    pub fn generated_columns(&self) -> Vec<usize> {
        (0..self.columns.len()).filter(|idx| self.declared.is_generated(*idx)).collect()
    }

    /// The columns that are not generated.
    pub fn assignable_columns(&self) -> Vec<usize> {
        (0..self.columns.len()).filter(|idx| !self.declared.is_generated(*idx)).collect()
    }

    /// The column with exactly this name, or else one that differs in case.
    pub fn find_column(&self, name: &str) -> Result<usize> {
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

    /// Fails if the column at this position takes no value other than DEFAULT.
    pub fn check_takes_values(&self, position: usize) -> Result<()> {
        if self.declared.columns.get(position).is_none_or(|it| !it.is_always_identity) {
            return Ok(());
        }
        let name = self.schema.field(position).name();
        Err(Error::sql(format!("cannot assign to `{name}`, which is GENERATED ALWAYS AS IDENTITY"))
            .hint("omit the column, or give it the value DEFAULT")
            .hint("to allow other values, declare it GENERATED BY DEFAULT AS IDENTITY"))
    }

    /// The columns that a statement assigns by these names.
    pub fn find_assigned(&self, names: &[String]) -> Result<Vec<usize>> {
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
