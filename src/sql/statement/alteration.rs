//! The operations of ALTER TABLE: what each does to the declarations of a table, and the query that
//! computes its new columns.

use std::ops::ControlFlow;

use datafusion::arrow::datatypes::Schema;
use datafusion::sql::sqlparser::ast::{
    ColumnDef, ColumnOption, ExcludeSelectItem, Expr, Ident, IdentWithAlias, ObjectName, Query,
    RenameSelectItem, ReplaceSelectElement, ReplaceSelectItem, SelectItem, TableFactor,
    WildcardAdditionalOptions,
};
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::notes::Notes;

use super::alter::{AlterOperation, ColumnChange};
use super::create::{generated_value, is_generated};
use super::declarations::{Declarations, DeclaredColumn, find_column};
use super::stored_expr::StoredExpr;
use super::table_names::quote_name;
use crate::ast::build;
use crate::ast::inspect::as_identifier;
use crate::ast::visit::{has, visit_expressions_mut};
use crate::binder::identifiers::{is_same_name, normalize};
use crate::parser::markers::ASSIGNED;

/// A table that is being altered.
pub struct Alteration {
    table: String,
    /// Those of its columns.
    pub(crate) names: Vec<String>,
    pub declared: Declarations,
    /// A select list for each operation that changes the columns, over the result of the one
    /// before.
    projections: Vec<Vec<SelectItem>>,
    /// Whether existing rows get other values than NULL in a new column, or values of another type.
    pub changes_values: bool,
    /// Whether existing rows may violate a new constraint.
    pub adds_constraint: bool,
}

impl Alteration {
    pub fn new(table: String, schema: &Schema, mut declared: Declarations) -> Self {
        declared.columns.resize_with(schema.fields().len(), Default::default);
        for (column, field) in declared.columns.iter_mut().zip(schema.fields().iter()) {
            column.is_not_null |= !field.is_nullable();
        }
        let names = schema.fields().iter().map(|field| field.name().clone()).collect();
        Alteration {
            table,
            names,
            declared,
            projections: Vec::new(),
            changes_values: false,
            adds_constraint: false,
        }
    }

    pub fn changes_columns(&self) -> bool {
        !self.projections.is_empty()
    }

    /// The query for the rows of the altered table.
    pub fn select_rows(&self, table: TableFactor) -> Query {
        let mut lists = self.projections.iter().cloned();
        let first =
            build::select_from(lists.next().unwrap_or_else(|| vec![build::wildcard()]), table);
        lists.fold(first, |rows, items| build::select_from(items, build::derived(rows, None)))
    }

    /// The caller skips the columns that IF EXISTS and IF NOT EXISTS rule out.
    pub fn apply(&mut self, operation: &AlterOperation, notes: &Notes) -> Result<()> {
        use AlterOperation::{
            AddColumn, AddConstraint, AddUnique, AlterColumn, DropColumn, DropConstraint,
            DropPrimaryKey, RenameColumn, SetComment,
        };
        match operation {
            AddColumn { column, .. } => self.add_column(column, notes)?,
            DropColumn { name, .. } => {
                let dropped = ExcludeSelectItem::Multiple(vec![self.drop_column(name)?]);
                self.select_all(|all| all.opt_exclude = Some(dropped));
            }
            RenameColumn { old, new } => self.rename_column(old, new)?,
            AlterColumn(name, change) => self.alter_column(name, change)?,
            AddConstraint(constraint) => {
                self.declared.add_constraint(constraint, &self.names, notes)?;
                self.adds_constraint = true;
            }
            AddUnique { name: Some(name), if_not_exists: true, .. }
                if self.declared.has_constraint(&name.value) => {}
            AddUnique { name, columns, .. } => {
                self.declared.add_unique(name.as_ref(), columns, &self.names)?;
                self.adds_constraint = true;
            }
            DropConstraint { name, if_exists: false }
                if !self.declared.has_constraint(&name.value) =>
            {
                return Err(self.lacks(&format!("constraint `{}`", name.value)));
            }
            DropConstraint { name, .. } => self.declared.drop_constraint(&name.value),
            DropPrimaryKey => {
                let idx = self.declared.keys.iter().position(|key| key.is_primary);
                let idx = idx.ok_or_else(|| self.lacks("primary key"))?;
                self.declared.keys.remove(idx);
            }
            SetComment(None, text) => self.declared.comment.clone_from(text),
            SetComment(Some(column), text) => {
                self.declared.columns[find_column(&self.names, column)?].comment.clone_from(text);
            }
        }
        Ok(())
    }

    fn add_column(&mut self, column: &ColumnDef, notes: &Notes) -> Result<()> {
        self.check_unused(&column.name)?;
        self.declared.add_column(column, notes)?;
        self.names.push(normalize(&column.name));
        let default = column.options.iter().rev().find_map(|it| match &it.option {
            ColumnOption::Default(value) => Some(value.clone()),
            _ => None,
        });
        self.changes_values |= default.is_some() || is_generated(column);
        self.adds_constraint |= !column.options.is_empty();
        let value = generated_value(column).unwrap_or_else(|| {
            let typed = |value| build::cast(value, column.data_type.clone());
            let (default, name) = (default.unwrap_or_else(build::null), &column.name.value);
            typed(build::call(ASSIGNED, [default, typed(build::null()), build::text(name)]))
        });
        self.projections.push(vec![build::wildcard(), build::item(value, column.name.clone())]);
        Ok(())
    }

    /// Fails if a generated column is computed from the column at this position.
    fn check_no_dependent(&self, idx: usize, verb: &str) -> Result<()> {
        let uses_it = |column: &DeclaredColumn| {
            column.generated.iter().any(|it| uses_column(it, &self.names, |used| used == idx))
        };
        let Some(dependent) = self.declared.columns.iter().position(uses_it) else { return Ok(()) };
        let (column, dependent) = (&self.names[idx], &self.names[dependent]);
        Err(Error::sql(format!(
            "cannot {verb} column `{column}`: the generated column `{dependent}` depends on it"
        ))
        .hint(format!(
            "first use ALTER TABLE {} DROP COLUMN {}",
            self.table,
            quote_name(dependent)
        )))
    }

    fn alter_column(&mut self, name: &Ident, change: &ColumnChange) -> Result<()> {
        let idx = find_column(&self.names, name)?;
        let is_primary =
            self.declared.keys.iter().any(|key| key.is_primary && key.columns.contains(&idx));
        match change {
            ColumnChange::NotNull(false) if is_primary => {
                return Err(Error::sql(format!("column `{}` is in the primary key", name.value))
                    .hint(format!("first use ALTER TABLE {} DROP PRIMARY KEY", self.table)));
            }
            ColumnChange::NotNull(is_not_null) => {
                self.declared.columns[idx].is_not_null = *is_not_null;
                self.adds_constraint |= is_not_null;
            }
            _ if self.declared.is_generated(idx) => {
                return Err(Error::sql(format!("column `{}` is generated", name.value))
                    .hint("drop the column, and add it again"));
            }
            ColumnChange::Default(value) => {
                let column = &mut self.declared.columns[idx];
                column.default = value.as_deref().map(StoredExpr::new);
                // Without its sequence, it is an ordinary column.
                column.is_always_identity = false;
            }
            ColumnChange::Type(data_type, using) => {
                self.check_no_dependent(idx, "change the type of")?;
                let value =
                    using.as_deref().cloned().unwrap_or_else(|| Expr::Identifier(name.clone()));
                let expr = build::cast(value, data_type.clone());
                let item =
                    ReplaceSelectElement { expr, column_name: name.clone(), as_keyword: true };
                self.select_all(|all| {
                    all.opt_replace = Some(ReplaceSelectItem { items: vec![Box::new(item)] })
                });
                (self.changes_values, self.adds_constraint) = (true, true);
            }
        }
        Ok(())
    }

    /// Also drops the checks on this column alone. Returns its exact name.
    fn drop_column(&mut self, name: &Ident) -> Result<ObjectName> {
        let idx = find_column(&self.names, name)?;
        self.check_no_dependent(idx, "drop")?;
        let uses_it = |it: &StoredExpr| uses_column(it, &self.names, |used| used == idx);
        let uses_other = |it: &StoredExpr| uses_column(it, &self.names, |used| used != idx);
        let Declarations { columns, checks, keys, .. } = &mut self.declared;
        checks.retain(|it| !uses_it(&it.condition) || uses_other(&it.condition));
        if keys.iter().any(|it| it.columns.contains(&idx))
            || checks.iter().any(|it| uses_it(&it.condition))
        {
            return Err(in_use("drop", name));
        }
        if columns.len() == 1 {
            return Err(Error::sql("cannot drop the only column of a table").hint("use DROP TABLE"));
        }
        columns.remove(idx);
        for position in keys.iter_mut().flat_map(|key| &mut key.columns) {
            *position -= usize::from(*position > idx);
        }
        Ok(build::name(self.names.remove(idx)).into())
    }

    fn rename_column(&mut self, old: &Ident, new: &Ident) -> Result<()> {
        let idx = find_column(&self.names, old)?;
        self.check_unused(new)?;
        self.check_no_dependent(idx, "rename")?;
        let is_either =
            |name: &Ident| [old, new].iter().any(|it| is_same_name(&it.value, &name.value));
        let hides_column = |expr: &Expr| matches!(expr, Expr::Lambda(lambda) if lambda.params.iter().any(|it| is_either(&it.name)));
        for check in &mut self.declared.checks {
            let mut condition = check.condition.to_syntax()?;
            if has(&condition, hides_column) {
                return Err(in_use("rename", old));
            }
            let _ = visit_expressions_mut(&mut condition, |expr| {
                if column_of(expr, &self.names) == Some(idx) {
                    let name = build::name(normalize(new));
                    match expr {
                        Expr::CompoundIdentifier(parts) => parts[0] = name,
                        other => *other = Expr::Identifier(name),
                    }
                }
                ControlFlow::<()>::Continue(())
            });
            check.condition = StoredExpr::new(&condition);
        }
        self.names[idx] = normalize(new);
        let rename = IdentWithAlias { ident: old.clone(), alias: new.clone() };
        self.select_all(|all| all.opt_rename = Some(RenameSelectItem::Multiple(vec![rename])));
        Ok(())
    }

    fn select_all(&mut self, change: impl FnOnce(&mut WildcardAdditionalOptions)) {
        let mut options = WildcardAdditionalOptions::default();
        change(&mut options);
        self.projections.push(vec![SelectItem::Wildcard(options)]);
    }

    pub fn has_column(&self, name: &Ident) -> bool {
        find_column(&self.names, name).is_ok()
    }

    fn check_unused(&self, name: &Ident) -> Result<()> {
        if !self.has_column(name) {
            return Ok(());
        }
        let (table, column) = (&self.table, &name.value);
        Err(Error::sql(format!("column `{column}` of table {table} already exists"))
            .with_code(ErrorCode::DuplicateObject)
            .hint(format!("choose another name, or ALTER TABLE {table} DROP COLUMN {column}")))
    }

    fn lacks(&self, constraint: &str) -> Error {
        Error::sql(format!("table {} has no {constraint}", self.table))
            .with_code(ErrorCode::UndefinedObject)
            .hint(format!("SHOW CREATE TABLE {} lists its constraints", self.table))
    }
}

/// The column that a name in a CHECK refers to, or of which it is a field.
fn column_of(expr: &Expr, names: &[String]) -> Option<usize> {
    let name = match expr {
        Expr::CompoundIdentifier(parts) => parts.first(),
        other => as_identifier(other),
    };
    find_column(names, name?).ok()
}

fn uses_column(value: &StoredExpr, names: &[String], is_wanted: impl Fn(usize) -> bool) -> bool {
    has(&value.to_syntax().ok(), |part| column_of(part, names).is_some_and(&is_wanted))
}

fn in_use(verb: &str, column: &Ident) -> Error {
    Error::sql(format!("cannot {verb} column `{}`: a constraint depends on it", column.value))
        .hint("first use DROP CONSTRAINT or DROP PRIMARY KEY, or recreate the table")
}
