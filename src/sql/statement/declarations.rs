//! What the definition of a table declares besides names and types: constraints, defaults and
//! comments. They are read from syntax and printed as SQL, but hold no syntax.

use datafusion::arrow::datatypes::{FieldRef, Schema};
use datafusion::sql::sqlparser::ast::{
    ColumnDef, ColumnOption, ColumnOptionDef, ConstraintCharacteristics, DeferrableInitial, Expr,
    ForeignKeyConstraint, GeneratedAs, Ident, IndexColumn, NullsDistinctOption, ReferentialAction,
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
    /// GENERATED ALWAYS AS IDENTITY: its values come only from its default.
    pub is_always_identity: bool,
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
                ColumnOption::PrimaryKey(key) => {
                    check_immediate(key.characteristics.as_ref())?;
                    self.add_key(name.as_ref(), vec![idx], true)?;
                }
                ColumnOption::Unique(key) => {
                    check_immediate(key.characteristics.as_ref())?;
                    self.add_key(name.as_ref(), vec![idx], false)?;
                }
                ColumnOption::Check(check) if check.enforced == Some(false) => {
                    return Err(Error::unsupported("CHECK with NOT ENFORCED")
                        .hint("remove NOT ENFORCED, or the whole constraint"));
                }
                ColumnOption::Check(check) => self.add_check(name.as_ref(), &check.expr)?,
                ColumnOption::Generated { generation_expr: Some(value), .. } => {
                    self.columns[idx].generated = Some(StoredExpr::new(value));
                }
                ColumnOption::Generated { generated_as: GeneratedAs::Always, .. } => {
                    self.columns[idx].is_always_identity = true;
                }
                ColumnOption::ForeignKey(key) => check_foreign_key(key, notes)?,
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
            TableConstraint::PrimaryKey(key) => {
                check_immediate(key.characteristics.as_ref())?;
                let columns = key_columns(index_values(&key.columns), names)?;
                self.add_key(key.name.as_ref(), columns, true)
            }
            TableConstraint::Unique(key)
                if key.nulls_distinct != NullsDistinctOption::NotDistinct =>
            {
                check_immediate(key.characteristics.as_ref())?;
                self.add_unique(
                    key.name.as_ref().or(key.index_name.as_ref()),
                    index_values(&key.columns),
                    names,
                )
            }
            TableConstraint::Check(check) if check.enforced != Some(false) => {
                self.add_check(check.name.as_ref(), &check.expr)
            }
            TableConstraint::ForeignKey(key) => check_foreign_key(key, notes),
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
            if column.is_always_identity {
                item.push_str(" GENERATED ALWAYS AS IDENTITY");
            }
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

/// Rejects a key that would not be checked at the end of each statement.
fn check_immediate(written: Option<&ConstraintCharacteristics>) -> Result<()> {
    let clause = match written {
        Some(it) if it.enforced == Some(false) => "NOT ENFORCED",
        Some(it) if it.initially == Some(DeferrableInitial::Deferred) => "INITIALLY DEFERRED",
        _ => return Ok(()),
    };
    Err(Error::unsupported(format!("a key that is {clause}"))
        .hint(format!("remove {clause}; keys are checked at the end of each statement")))
}

/// Accepts a foreign key only if it asks for neither a check nor an action.
fn check_foreign_key(key: &ForeignKeyConstraint, notes: &Notes) -> Result<()> {
    use ReferentialAction::{Cascade, SetDefault, SetNull};
    for (event, action) in [("DELETE", &key.on_delete), ("UPDATE", &key.on_update)] {
        if let Some(action @ (Cascade | SetNull | SetDefault)) = action {
            return Err(Error::unsupported(format!("a FOREIGN KEY with ON {event} {action}"))
                .hint(
                    "declare it NOT ENFORCED and without the action, and change both tables in one \
                 transaction",
                ));
        }
    }
    if key.characteristics.as_ref().is_none_or(|it| it.enforced != Some(false)) {
        return Err(Error::unsupported("enforcing a FOREIGN KEY")
            .hint("to declare it without a check: REFERENCES parent (id) NOT ENFORCED"));
    }
    let message = "a FOREIGN KEY that is NOT ENFORCED is not stored with its table";
    notes.add(NoteKind::NotWritten, message.to_string());
    Ok(())
}
