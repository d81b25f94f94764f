//! What the definition of a table declares besides names and types: constraints, defaults and
//! comments. They are read from syntax and printed as SQL.

use datafusion::arrow::datatypes::{FieldRef, Schema};
use datafusion::logical_expr::{DdlStatement, Expr as LogicalExpr, LogicalPlan};
use datafusion::sql::sqlparser::ast::helpers::stmt_create_table::CreateTableBuilder;
use datafusion::sql::sqlparser::ast::{
    ColumnDef, ColumnOption, ColumnOptionDef, CommentDef, CreateTable, CreateTableOptions,
    DataType as SqlType, Expr, Ident, IndexColumn, NullsDistinctOption, SqlOption, TableConstraint,
};

use super::{Check, UniqueKey};
use crate::common::error::{Error, ErrorCode, Result};
use crate::common::notes::{NoteKind, Notes};
use crate::common::units::quote_literal;
use crate::engine::planner::{Planner, Request};
use crate::engine::stored::quote_name;
use crate::sql::ast::build;
use crate::sql::ast::inspect::as_identifier;
use crate::sql::binder::identifiers::{is_same_name, normalize};

#[derive(Debug, Clone, Default)]
pub(in crate::engine) struct Declarations {
    /// Empty if the table was created without a list of columns.
    pub(in crate::engine) columns: Vec<DeclaredColumn>,
    pub(in crate::engine) checks: Vec<Check>,
    pub(in crate::engine) keys: Vec<UniqueKey>,
    pub(in crate::engine) comment: Option<String>,
}

#[derive(Debug, Clone, Default)]
pub(in crate::engine) struct DeclaredColumn {
    pub(in crate::engine) is_not_null: bool,
    pub(in crate::engine) default: Option<Expr>,
    pub(in crate::engine) comment: Option<String>,
}

impl Declarations {
    pub(in crate::engine) fn from_sql(table: &CreateTable, notes: &Notes) -> Result<Self> {
        let mut declared = Declarations { comment: table_comment(table), ..Self::default() };
        let names: Vec<String> = table.columns.iter().map(|it| normalize(&it.name)).collect();
        table.columns.iter().try_for_each(|column| declared.add_column(column, notes))?;
        table.constraints.iter().try_for_each(|it| declared.add_constraint(it, &names, notes))?;
        Ok(declared)
    }

    pub(in crate::engine) fn add_column(
        &mut self,
        column: &ColumnDef,
        notes: &Notes,
    ) -> Result<()> {
        let idx = self.columns.len();
        self.columns.push(DeclaredColumn::default());
        for ColumnOptionDef { name, option } in &column.options {
            match option {
                ColumnOption::NotNull => self.columns[idx].is_not_null = true,
                ColumnOption::Default(value) => self.columns[idx].default = Some(value.clone()),
                ColumnOption::Comment(text) => self.columns[idx].comment = Some(text.clone()),
                ColumnOption::PrimaryKey(_) => self.add_key(name.as_ref(), vec![idx], true)?,
                ColumnOption::Unique(_) => self.add_key(name.as_ref(), vec![idx], false)?,
                ColumnOption::Check(check) => self.add_check(name.as_ref(), &check.expr)?,
                ColumnOption::ForeignKey(_) => note_foreign_key(notes),
                _ => {}
            }
        }
        Ok(())
    }

    pub(in crate::engine) fn add_constraint(
        &mut self,
        constraint: &TableConstraint,
        names: &[String],
        notes: &Notes,
    ) -> Result<()> {
        match constraint {
            TableConstraint::PrimaryKey(key) => {
                self.add_key(key.name.as_ref(), key_columns(&key.columns, names)?, true)
            }
            TableConstraint::Unique(key)
                if key.nulls_distinct != NullsDistinctOption::NotDistinct =>
            {
                self.add_unique(key.name.as_ref().or(key.index_name.as_ref()), &key.columns, names)
            }
            TableConstraint::Check(check) if check.enforced != Some(false) => {
                self.add_check(check.name.as_ref(), &check.expr)
            }
            TableConstraint::ForeignKey(_) => {
                note_foreign_key(notes);
                Ok(())
            }
            other => Err(Error::unsupported(format!("the constraint `{other}`"))
                .hint("use PRIMARY KEY (a), UNIQUE (a, b) or CHECK (a > 0)")),
        }
    }

    pub(in crate::engine) fn add_unique(
        &mut self,
        name: Option<&Ident>,
        columns: &[IndexColumn],
        names: &[String],
    ) -> Result<()> {
        self.add_key(name, key_columns(columns, names)?, false)
    }

    fn add_key(
        &mut self,
        name: Option<&Ident>,
        columns: Vec<usize>,
        is_primary: bool,
    ) -> Result<()> {
        if is_primary && self.keys.iter().any(|key| key.is_primary) {
            return Err(Error::sql("a table can have only one primary key")
                .hint("for a key of several columns, use PRIMARY KEY (a, b)"));
        }
        columns.iter().for_each(|idx| self.columns[*idx].is_not_null |= is_primary);
        let name = self.unused_name(name)?;
        self.keys.push(UniqueKey { name, columns, is_primary });
        Ok(())
    }

    fn add_check(&mut self, name: Option<&Ident>, condition: &Expr) -> Result<()> {
        let name = self.unused_name(name)?;
        self.checks.push(Check { name, condition: condition.clone() });
        Ok(())
    }

    fn unused_name(&self, name: Option<&Ident>) -> Result<Option<String>> {
        match name.map(normalize) {
            Some(name) if self.has_constraint(&name) => {
                Err(Error::sql(format!("constraint `{name}` already exists"))
                    .with_code(ErrorCode::DuplicateObject))
            }
            name => Ok(name),
        }
    }

    pub(in crate::engine) fn has_constraint(&self, name: &str) -> bool {
        let names =
            self.keys.iter().map(|it| &it.name).chain(self.checks.iter().map(|it| &it.name));
        names.flatten().any(|known| is_same_name(known, name))
    }

    pub(in crate::engine) fn drop_constraint(&mut self, name: &str) {
        self.keys.retain(|it| it.name.as_ref().is_none_or(|known| !is_same_name(known, name)));
        self.checks.retain(|it| it.name.as_ref().is_none_or(|known| !is_same_name(known, name)));
    }

    /// A unique index is a named UNIQUE constraint.
    pub(in crate::engine) fn index_names(&self) -> impl Iterator<Item = &str> {
        self.keys.iter().filter(|key| !key.is_primary).filter_map(|key| key.name.as_deref())
    }

    /// A schema whose columns are nullable unless they are declared NOT NULL.
    pub(in crate::engine) fn with_nullability(&self, schema: &Schema) -> Schema {
        let field = |(idx, field): (usize, &FieldRef)| {
            field
                .as_ref()
                .clone()
                .with_nullable(self.columns.get(idx).is_none_or(|it| !it.is_not_null))
        };
        Schema::new(schema.fields().iter().enumerate().map(field).collect::<Vec<_>>())
    }

    /// Binds the defaults. Returns them by column name.
    pub(in crate::engine) async fn bind_defaults(
        &self,
        planner: &Planner<'_>,
        schema: &Schema,
        request: Request<'_>,
    ) -> Result<Vec<(String, LogicalExpr)>> {
        let columns =
            self.columns.iter().zip(schema.fields().iter()).filter_map(|(column, field)| {
                let option = ColumnOption::Default(column.default.clone()?);
                let options = vec![ColumnOptionDef { name: None, option }];
                // The planner does not know all stored types, and does not need them for the defaults.
                Some(ColumnDef {
                    name: build::name(field.name()),
                    data_type: SqlType::Text,
                    options,
                })
            });
        let columns: Vec<ColumnDef> = columns.collect();
        if columns.is_empty() {
            return Ok(Vec::new());
        }
        let create = CreateTableBuilder::new(build::name("defaults").into()).columns(columns);
        let (mut own, statement) =
            (planner.with_inferred_types(), build::statement(create.build()));
        let plan = own
            .plan_with(&statement, request, async |planner, bound| {
                planner.logical(&bound.statement).await
            })
            .await?;
        match plan {
            LogicalPlan::Ddl(DdlStatement::CreateMemoryTable(create)) => Ok(create.column_defaults),
            _ => Err(Error::internal("expected CREATE TABLE")),
        }
    }

    /// The items of a CREATE TABLE, given the name and type of each column as SQL.
    pub(in crate::engine) fn format_items(
        &self,
        mut items: Vec<String>,
        schema: &Schema,
    ) -> Vec<String> {
        for (item, column) in items.iter_mut().zip(&self.columns) {
            item.push_str(if column.is_not_null { " NOT NULL" } else { "" });
            item.extend(column.default.iter().map(|value| format!(" DEFAULT {value}")));
            item.push_str(&format_comment(column.comment.as_deref()));
        }
        items.extend(self.keys.iter().map(|key| key.to_sql(schema)));
        items.extend(self.checks.iter().map(Check::to_sql));
        items
    }

    /// What follows the items of a CREATE TABLE.
    pub(in crate::engine) fn format_options(&self) -> String {
        format_comment(self.comment.as_deref())
    }
}

impl UniqueKey {
    pub(super) fn to_sql(&self, schema: &Schema) -> String {
        let names: Vec<String> =
            self.columns.iter().map(|idx| quote_name(schema.field(*idx).name())).collect();
        let kind = if self.is_primary { "PRIMARY KEY" } else { "UNIQUE" };
        format!("{}{kind} ({})", format_name(self.name.as_deref()), names.join(", "))
    }
}

impl Check {
    pub(super) fn to_sql(&self) -> String {
        format!("{}CHECK ({})", format_name(self.name.as_deref()), self.condition)
    }
}

fn format_name(name: Option<&str>) -> String {
    name.map(|name| format!("CONSTRAINT {} ", quote_name(name))).unwrap_or_default()
}

fn format_comment(text: Option<&str>) -> String {
    text.map(|text| format!(" COMMENT {}", quote_literal(text))).unwrap_or_default()
}

fn table_comment(table: &CreateTable) -> Option<String> {
    let CreateTableOptions::Plain(options) = &table.table_options else { return None };
    match &options[..] {
        [SqlOption::Comment(CommentDef::WithEq(text) | CommentDef::WithoutEq(text))] => {
            Some(text.clone())
        }
        _ => None,
    }
}

/// Removes the declarations that DataFusion would reject, or pass to its optimizer.
pub(in crate::engine) fn remove_constraints(table: &mut CreateTable) {
    use ColumnOption::{ForeignKey, PrimaryKey, Unique};
    if table_comment(table).is_some() {
        table.table_options = CreateTableOptions::None;
    }
    table.constraints.clear();
    for column in &mut table.columns {
        column.options.retain(|it| {
            !matches!(it.option, PrimaryKey(_) | Unique(_) | ForeignKey(_) | ColumnOption::Check(_))
        });
    }
}

/// The position of the column with exactly this name, or else of one that differs in case.
pub(in crate::engine) fn find_column(names: &[String], written: &Ident) -> Result<usize> {
    let wanted = normalize(written);
    let exact = names.iter().position(|name| *name == wanted);
    exact
        .or_else(|| names.iter().position(|name| is_same_name(name, &wanted)))
        .ok_or_else(|| Error::undefined_column(&written.value))
}

fn key_columns(columns: &[IndexColumn], names: &[String]) -> Result<Vec<usize>> {
    let mut positions = Vec::new();
    for column in columns {
        let name = as_identifier(&column.column.expr).ok_or_else(|| {
            Error::unsupported("a key or unique index on an expression")
                .hint("store the value in a column, and make that unique")
        })?;
        let position = find_column(names, name)?;
        if positions.contains(&position) {
            return Err(Error::sql(format!("column `{}` appears twice in a key", name.value)));
        }
        positions.push(position);
    }
    Ok(positions)
}

fn note_foreign_key(notes: &Notes) {
    notes.add(
        NoteKind::NotWritten,
        "FOREIGN KEY has no effect: references are not checked".to_string(),
    );
}
