//! The operations of ALTER TABLE: what each does to the declarations of a table, and the select list
//! that computes its new columns.

use std::ops::ControlFlow;

use datafusion::arrow::datatypes::Schema;
use datafusion::sql::sqlparser::ast::{
    AlterColumnOperation, AlterTableOperation, ExcludeSelectItem, Expr, Ident, IdentWithAlias,
    ObjectName, RenameSelectItem, ReplaceSelectElement, ReplaceSelectItem, SelectItem,
    WildcardAdditionalOptions,
};

use crate::common::error::{Error, ErrorCode, Result};
use crate::common::notes::Notes;
use crate::engine::constraints::{Declarations, find_column};
use crate::sql::ast::build;
use crate::sql::ast::inspect::as_identifier;
use crate::sql::ast::visit::{has, visit_expressions_mut};
use crate::sql::binder::identifiers::{is_same_name, normalize};
use crate::sql::parser::markers::ASSIGNED;

/// A table that is being altered.
pub(super) struct Alteration {
    table: String,
    /// Those of its columns.
    pub(super) names: Vec<String>,
    pub(super) declared: Declarations,
    /// The select list over the old table, if its columns change.
    pub(super) items: Option<Vec<SelectItem>>,
    /// Whether existing rows may violate a new constraint.
    pub(super) adds_constraint: bool,
}

impl Alteration {
    pub(super) fn new(table: String, schema: &Schema, mut declared: Declarations) -> Self {
        declared.columns.resize_with(schema.fields().len(), Default::default);
        for (column, field) in declared.columns.iter_mut().zip(schema.fields().iter()) {
            column.is_not_null |= !field.is_nullable();
        }
        let names = schema.fields().iter().map(|field| field.name().clone()).collect();
        Alteration { table, names, declared, items: None, adds_constraint: false }
    }

    pub(super) fn apply(&mut self, operation: &AlterTableOperation, notes: &Notes) -> Result<()> {
        use AlterTableOperation::{
            AddColumn, AddConstraint, AlterColumn, DropColumn, DropConstraint, DropPrimaryKey,
            RenameColumn,
        };
        match operation {
            AddColumn { column_def, if_not_exists: true, .. }
                if self.has_column(&column_def.name) => {}
            AddColumn { column_def, column_position: None, .. } => {
                self.check_unused(&column_def.name)?;
                self.declared.add_column(column_def, notes)?;
                let default = self.declared.columns.last().and_then(|it| it.default.clone());
                let typed = |value| build::cast(value, column_def.data_type.clone());
                let (default, name) = (default.unwrap_or_else(build::null), &column_def.name.value);
                let value = typed(build::call(
                    ASSIGNED,
                    [default, typed(build::null()), build::text(name)],
                ));
                self.items =
                    Some(vec![build::wildcard(), build::item(value, column_def.name.clone())]);
            }
            DropColumn { column_names, if_exists, .. } => {
                let mut dropped = column_names.clone();
                dropped.retain(|name| !if_exists || self.has_column(name));
                let dropped = dropped.iter().map(|name| self.drop_column(name));
                let dropped = dropped.collect::<Result<Vec<_>>>()?;
                if !dropped.is_empty() {
                    self.select_all(|all| {
                        all.opt_exclude = Some(ExcludeSelectItem::Multiple(dropped))
                    });
                }
            }
            RenameColumn { old_column_name, new_column_name } => {
                self.rename_column(old_column_name, new_column_name)?
            }
            AlterColumn { column_name, op } => self.alter_column(column_name, op)?,
            AddConstraint { constraint, not_valid: false } => {
                self.declared.add_constraint(constraint, &self.names, notes)?;
                self.adds_constraint = true;
            }
            DropConstraint { name, if_exists: false, .. }
                if !self.declared.has_constraint(&name.value) =>
            {
                return Err(self.lacks(&format!("constraint `{}`", name.value)));
            }
            DropConstraint { name, .. } => self.declared.drop_constraint(&name.value),
            DropPrimaryKey { .. } => {
                let idx = self.declared.keys.iter().position(|key| key.is_primary);
                let idx = idx.ok_or_else(|| self.lacks("primary key"))?;
                self.declared.keys.remove(idx);
            }
            _ => return Err(self.unsupported()),
        }
        Ok(())
    }

    fn alter_column(&mut self, name: &Ident, operation: &AlterColumnOperation) -> Result<()> {
        let idx = find_column(&self.names, name)?;
        let is_primary =
            self.declared.keys.iter().any(|key| key.is_primary && key.columns.contains(&idx));
        let column = &mut self.declared.columns[idx];
        match operation {
            AlterColumnOperation::SetNotNull => {
                (column.is_not_null, self.adds_constraint) = (true, true)
            }
            AlterColumnOperation::DropNotNull if is_primary => {
                return Err(Error::sql(format!("column `{}` is in the primary key", name.value))
                    .hint(format!("first use ALTER TABLE {} DROP PRIMARY KEY", self.table)));
            }
            AlterColumnOperation::DropNotNull => column.is_not_null = false,
            AlterColumnOperation::SetDefault { value } => column.default = Some(value.clone()),
            AlterColumnOperation::DropDefault => column.default = None,
            AlterColumnOperation::SetDataType { data_type, using, .. } => {
                let value = using.clone().unwrap_or_else(|| Expr::Identifier(name.clone()));
                let expr = build::cast(value, data_type.clone());
                let items = vec![Box::new(ReplaceSelectElement {
                    expr,
                    column_name: name.clone(),
                    as_keyword: true,
                })];
                self.select_all(|all| all.opt_replace = Some(ReplaceSelectItem { items }));
            }
            AlterColumnOperation::AddGenerated { .. } => return Err(self.unsupported()),
        }
        Ok(())
    }

    /// Also drops the checks on this column alone. Returns its exact name.
    fn drop_column(&mut self, name: &Ident) -> Result<ObjectName> {
        let idx = find_column(&self.names, name)?;
        let uses_it =
            |condition: &Expr| has(condition, |it| column_of(it, &self.names) == Some(idx));
        let is_other = |expr: &Expr| column_of(expr, &self.names).is_some_and(|used| used != idx);
        let Declarations { columns, checks, keys, .. } = &mut self.declared;
        checks.retain(|it| !uses_it(&it.condition) || has(&it.condition, is_other));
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
        let is_either =
            |name: &Ident| [old, new].iter().any(|it| is_same_name(&it.value, &name.value));
        let hides_column = |expr: &Expr| matches!(expr, Expr::Lambda(lambda) if lambda.params.iter().any(|it| is_either(&it.name)));
        for check in &mut self.declared.checks {
            if has(&check.condition, hides_column) {
                return Err(in_use("rename", old));
            }
            let _ = visit_expressions_mut(&mut check.condition, |expr| {
                if column_of(expr, &self.names) == Some(idx) {
                    let name = build::name(normalize(new));
                    match expr {
                        Expr::CompoundIdentifier(parts) => parts[0] = name,
                        other => *other = Expr::Identifier(name),
                    }
                }
                ControlFlow::<()>::Continue(())
            });
        }
        let rename = IdentWithAlias { ident: old.clone(), alias: new.clone() };
        self.select_all(|all| all.opt_rename = Some(RenameSelectItem::Multiple(vec![rename])));
        Ok(())
    }

    fn select_all(&mut self, change: impl FnOnce(&mut WildcardAdditionalOptions)) {
        let mut options = WildcardAdditionalOptions::default();
        change(&mut options);
        self.items = Some(vec![SelectItem::Wildcard(options)]);
    }

    fn has_column(&self, name: &Ident) -> bool {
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

    fn unsupported(&self) -> Error {
        let table = &self.table;
        Error::unsupported("this form of ALTER TABLE").hint(format!(
            "recreate the table: CREATE TABLE new AS SELECT ... FROM {table}; DROP TABLE {table}"
        ))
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

fn in_use(verb: &str, column: &Ident) -> Error {
    Error::sql(format!("cannot {verb} column `{}`: a constraint depends on it", column.value))
        .hint("first use DROP CONSTRAINT or DROP PRIMARY KEY, or recreate the table")
}
