//! The statements that DataFusion plans or rejects: those for its own settings, functions and
//! databases.

use datafusion::sql::parser::{ResetStatement, Statement as DfStatement};
use datafusion::sql::sqlparser::ast::{self, Ident, ObjectName};

use super::{Dependents, DropObjects, ObjectKind, Statement};

#[derive(Debug, Clone, PartialEq)]
pub struct Delegated {
    pub kind: DelegatedKind,
    pub(super) statement: Box<ast::Statement>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DelegatedKind {
    Set,
    Show,
    Other,
}

impl Delegated {
    pub(crate) fn wrap(kind: DelegatedKind, statement: ast::Statement) -> Statement {
        Statement::Delegated(Delegated { kind, statement: Box::new(statement) })
    }

    pub fn to_datafusion(&self) -> DfStatement {
        match self.statement.as_ref() {
            ast::Statement::Reset(ast::ResetStatement {
                reset: ast::Reset::ConfigurationParameter(name),
            }) => DfStatement::Reset(ResetStatement::Variable(name.clone())),
            _ => DfStatement::Statement(self.statement.clone()),
        }
    }

    pub(crate) fn reset(name: ObjectName) -> Statement {
        let reset = ast::Reset::ConfigurationParameter(name);
        Self::wrap(DelegatedKind::Set, ast::Statement::Reset(ast::ResetStatement { reset }))
    }

    pub fn show(variable: Vec<Ident>) -> Statement {
        Self::wrap(DelegatedKind::Show, ast::Statement::ShowVariable { variable })
    }

    pub fn show_create(obj_name: ObjectName) -> Statement {
        let obj_type = ast::ShowCreateObject::Table;
        Self::wrap(DelegatedKind::Show, ast::Statement::ShowCreate { obj_type, obj_name })
    }

    pub fn create_schema(name: ObjectName, if_not_exists: bool) -> Statement {
        let statement = ast::Statement::CreateSchema {
            schema_name: ast::SchemaName::Simple(name),
            if_not_exists,
            with: None,
            options: None,
            default_collate_spec: None,
            clone: None,
        };
        Self::wrap(DelegatedKind::Other, statement)
    }

    /// DROP FUNCTION or DROP SCHEMA.
    pub fn drop(drop: &DropObjects) -> Statement {
        let (names, if_exists) = (drop.names.clone(), drop.if_exists);
        let statement = match drop.kind {
            ObjectKind::Macro => ast::Statement::DropFunction(ast::DropFunction {
                if_exists,
                func_desc: names
                    .into_iter()
                    .map(|name| ast::FunctionDesc { name, args: None })
                    .collect(),
                drop_behavior: None,
            }),
            _ => ast::Statement::Drop {
                object_type: ast::ObjectType::Schema,
                if_exists,
                names,
                cascade: drop.dependents == Dependents::Cascade,
                restrict: false,
                purge: false,
                temporary: false,
                table: None,
            },
        };
        Self::wrap(DelegatedKind::Other, statement)
    }

    /// The table of a SHOW COLUMNS.
    pub(super) fn table_mut(&mut self) -> Option<&mut ObjectName> {
        let ast::Statement::ShowColumns { show_options, .. } = self.statement.as_mut() else {
            return None;
        };
        show_options.show_in.as_mut()?.parent_name.as_mut()
    }
}
