//! What the definition of a table declares besides names and types: constraints, defaults and
//! comments. They are read from syntax and printed as SQL, but hold no syntax.

use datafusion::arrow::datatypes::{FieldRef, Schema};
use datafusion::sql::sqlparser::ast::{
    ColumnDef, ColumnOption, ColumnOptionDef, Expr, Ident, IndexColumn, NullsDistinctOption,
    TableConstraint,
};
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::notes::{NoteKind, Notes};
use swath_common::units::quote_literal;

use super::Statement;
use super::create::CreateTable;
use super::stored_expr::StoredExpr;
use super::table_names::quote_name;
use crate::ast::inspect::{as_identifier, is_subquery};
use crate::ast::visit::has;
use crate::binder::identifiers::{is_same_name, normalize};
use crate::parser::{parse, with_stack};
use crate::types::logical::LogicalTypes;

/// Stands for the type of a column in [`Declarations::to_text`].
const ANY_TYPE: &str = "ANY";

#[derive(Debug, Clone, Default)]
pub struct Declarations {
    /// Empty if the table was created without a list of columns.
    pub columns: Vec<DeclaredColumn>,
    pub checks: Vec<Check>,
    pub keys: Vec<UniqueKey>,
    pub comment: Option<String>,
}

#[derive(Debug, Clone, Default)]
pub struct DeclaredColumn {
    pub is_not_null: bool,
    pub default: Option<StoredExpr>,
    pub comment: Option<String>,
    /// The expression of a generated column.
    pub generated: Option<StoredExpr>,
}

#[derive(Debug, Clone)]
pub struct Check {
    pub name: Option<String>,
    pub condition: StoredExpr,
}

#[derive(Debug, Clone)]
pub struct UniqueKey {
    pub name: Option<String>,
    pub columns: Vec<usize>,
    pub is_primary: bool,
}

/// The defaults, the generated columns or the CHECK constraints of a table.
#[derive(Debug, Clone, PartialEq)]
pub struct DeclaredValues {
    pub(crate) values: Vec<(String, Expr)>,
    /// The columns that they can refer to, besides the earlier values. Defaults refer to neither.
    pub(crate) row: Option<(Schema, LogicalTypes)>,
}

impl Declarations {
    /// Whether the values of the column at this position are computed from other columns.
    pub fn is_generated(&self, column: usize) -> bool {
        self.columns.get(column).is_some_and(|it| it.generated.is_some())
    }

    /// The defaults that may have a call or a subquery. Binding reports any that do not parse.
    pub fn computed_defaults(&self) -> Vec<Expr> {
        let defaults = self.columns.iter().filter_map(|column| column.default.as_ref());
        StoredExpr::all_to_syntax(defaults.filter(|it| it.text.contains('('))).unwrap_or_default()
    }

    /// The text in which a table of files stores them, or `None` if there are none. It refers to
    /// columns by name and has no types, because only the files say which columns there are.
    pub fn to_text(&self, schema: &Schema) -> Result<Option<String>> {
        let is_used = |idx: &usize| {
            self.keys.iter().any(|key| key.columns.contains(idx))
                || self.columns.get(*idx).is_some_and(|it| {
                    it.is_not_null || it.default.is_some() || it.comment.is_some()
                })
        };
        let columns =
            schema.fields().iter().map(|it| format!("{} {ANY_TYPE}", quote_name(it.name())));
        let mut items = self.format_items(columns.collect(), schema);
        (0..schema.fields().len())
            .rev()
            .filter(|idx| !is_used(idx))
            .for_each(|idx| drop(items.remove(idx)));
        let is_empty = items.is_empty() && self.comment.is_none();
        let text = format!("({}){}", items.join(", "), self.format_options());
        let format =
            |of: &Declarations| of.format_items(vec![String::new(); schema.fields().len()], schema);
        if format(&Self::from_text(&text, schema)?) != format(self) {
            return Err(Error::unsupported("storing this default or constraint with files"));
        }
        Ok((!is_empty).then_some(text))
    }

    /// The declarations in such a text, for a table with these columns.
    pub fn from_text(text: &str, schema: &Schema) -> Result<Self> {
        let mut parsed = with_stack(|| parse(&format!("CREATE TABLE t {text}")))
            .map_err(Error::without_place)?;
        let Some(Statement::CreateTable(table)) = parsed.pop().filter(|_| parsed.is_empty()) else {
            return Err(Error::data("expected a list of columns and constraints"));
        };
        // Whoever can write to a table must not make its other writers read files.
        if has(table.as_ref(), is_subquery) {
            return Err(Error::unsupported("a subquery in a default or a constraint of files"));
        }
        let names: Vec<String> = schema.fields().iter().map(|it| it.name().clone()).collect();
        let positions = table.columns.iter().map(|column| find_column(&names, &column.name));
        let positions = positions.collect::<Result<Vec<_>>>()?;
        let mut declared = Self::from_sql(&table, &Notes::default())?;
        let listed =
            std::mem::replace(&mut declared.columns, vec![DeclaredColumn::default(); names.len()]);
        for (column, position) in listed.into_iter().zip(&positions) {
            declared.columns[*position] = column;
        }
        for column in declared.keys.iter_mut().flat_map(|key| &mut key.columns) {
            *column = positions[*column];
        }
        Ok(declared)
    }

    pub fn from_sql(table: &CreateTable, notes: &Notes) -> Result<Self> {
        let mut declared = Declarations { comment: table.comment.clone(), ..Self::default() };
        let names: Vec<String> = table.columns.iter().map(|it| normalize(&it.name)).collect();
        table.columns.iter().try_for_each(|column| declared.add_column(column, notes))?;
        table.constraints.iter().try_for_each(|it| declared.add_constraint(it, &names, notes))?;
        Ok(declared)
    }

    pub(crate) fn add_column(&mut self, column: &ColumnDef, notes: &Notes) -> Result<()> {
        let idx = self.columns.len();
        self.columns.push(DeclaredColumn::default());
        for ColumnOptionDef { name, option } in &column.options {
            match option {
                ColumnOption::NotNull => self.columns[idx].is_not_null = true,
                ColumnOption::Default(it) => self.columns[idx].default = Some(StoredExpr::new(it)),
                ColumnOption::Comment(text) => self.columns[idx].comment = Some(text.clone()),
                ColumnOption::PrimaryKey(_) => self.add_key(name.as_ref(), vec![idx], true)?,
                ColumnOption::Unique(_) => self.add_key(name.as_ref(), vec![idx], false)?,
                ColumnOption::Check(check) => self.add_check(name.as_ref(), &check.expr)?,
                ColumnOption::Generated { generation_expr, .. } => {
                    self.columns[idx].generated = generation_expr.as_ref().map(StoredExpr::new)
                }
                ColumnOption::ForeignKey(_) => note_foreign_key(notes),
                _ => {}
            }
        }
        Ok(())
    }

    pub(crate) fn add_constraint(
        &mut self,
        constraint: &TableConstraint,
        names: &[String],
        notes: &Notes,
    ) -> Result<()> {
        match constraint {
            TableConstraint::PrimaryKey(key) => self.add_key(
                key.name.as_ref(),
                key_columns(index_values(&key.columns), names)?,
                true,
            ),
            TableConstraint::Unique(key)
                if key.nulls_distinct != NullsDistinctOption::NotDistinct =>
            {
                self.add_unique(
                    key.name.as_ref().or(key.index_name.as_ref()),
                    index_values(&key.columns),
                    names,
                )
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

    pub(crate) fn add_unique<'a>(
        &mut self,
        name: Option<&Ident>,
        columns: impl IntoIterator<Item = &'a Expr>,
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
        self.checks.push(Check { name, condition: StoredExpr::new(condition) });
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

    pub fn has_constraint(&self, name: &str) -> bool {
        let names =
            self.keys.iter().map(|it| &it.name).chain(self.checks.iter().map(|it| &it.name));
        names.flatten().any(|known| is_same_name(known, name))
    }

    pub(crate) fn drop_constraint(&mut self, name: &str) {
        self.keys.retain(|it| it.name.as_ref().is_none_or(|known| !is_same_name(known, name)));
        self.checks.retain(|it| it.name.as_ref().is_none_or(|known| !is_same_name(known, name)));
    }

    /// A unique index is a named UNIQUE constraint.
    pub fn index_names(&self) -> impl Iterator<Item = &str> {
        self.keys.iter().filter(|key| !key.is_primary).filter_map(|key| key.name.as_deref())
    }

    /// A schema whose columns are nullable unless they are declared NOT NULL.
    pub fn with_nullability(&self, schema: &Schema) -> Schema {
        let field = |(idx, field): (usize, &FieldRef)| {
            field
                .as_ref()
                .clone()
                .with_nullable(self.columns.get(idx).is_none_or(|it| !it.is_not_null))
        };
        Schema::new(schema.fields().iter().enumerate().map(field).collect::<Vec<_>>())
    }

    /// The items of a CREATE TABLE, given the name and type of each column as SQL.
    pub fn format_items(&self, mut items: Vec<String>, schema: &Schema) -> Vec<String> {
        for (item, column) in items.iter_mut().zip(&self.columns) {
            let generated = column.generated.iter();
            item.extend(generated.map(|value| format!(" GENERATED ALWAYS AS ({})", value.text)));
            item.push_str(if column.is_not_null { " NOT NULL" } else { "" });
            item.extend(column.default.iter().map(|value| format!(" DEFAULT {}", value.text)));
            item.push_str(&format_comment(column.comment.as_deref()));
        }
        items.extend(self.keys.iter().map(|key| key.to_sql(schema)));
        items.extend(self.checks.iter().map(Check::to_sql));
        items
    }

    /// What follows the items of a CREATE TABLE.
    pub fn format_options(&self) -> String {
        format_comment(self.comment.as_deref())
    }
}

impl UniqueKey {
    pub fn to_sql(&self, schema: &Schema) -> String {
        let names: Vec<String> =
            self.columns.iter().map(|idx| quote_name(schema.field(*idx).name())).collect();
        let kind = if self.is_primary { "PRIMARY KEY" } else { "UNIQUE" };
        format!("{}{kind} ({})", format_name(self.name.as_deref()), names.join(", "))
    }
}

impl Check {
    pub fn to_sql(&self) -> String {
        format!("{}CHECK ({})", format_name(self.name.as_deref()), self.condition.text)
    }
}

fn format_name(name: Option<&str>) -> String {
    name.map(|name| format!("CONSTRAINT {} ", quote_name(name))).unwrap_or_default()
}

fn format_comment(text: Option<&str>) -> String {
    text.map(|text| format!(" COMMENT {}", quote_literal(text))).unwrap_or_default()
}

/// The position of the column with exactly this name, or else of one that differs in case.
pub fn find_column(names: &[String], written: &Ident) -> Result<usize> {
    let wanted = normalize(written);
    let exact = names.iter().position(|name| *name == wanted);
    exact
        .or_else(|| names.iter().position(|name| is_same_name(name, &wanted)))
        .ok_or_else(|| Error::undefined_column(&written.value))
}

fn index_values(columns: &[IndexColumn]) -> impl Iterator<Item = &Expr> {
    columns.iter().map(|it| &it.column.expr)
}

fn key_columns<'a>(
    columns: impl IntoIterator<Item = &'a Expr>,
    names: &[String],
) -> Result<Vec<usize>> {
    let mut positions = Vec::new();
    for column in columns {
        let name = as_identifier(column).ok_or_else(|| {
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
