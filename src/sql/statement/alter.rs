//! The statements that change the definition of a table: ALTER TABLE, COMMENT ON and CREATE INDEX.

use datafusion::sql::sqlparser::ast::{
    ColumnDef, DataType, Expr, Ident, ObjectName, TableConstraint,
};

#[derive(Debug, Clone, PartialEq)]
pub struct AlterTable {
    pub table: ObjectName,
    pub if_exists: bool,
    pub operations: Vec<AlterOperation>,
}

#[derive(Debug, Clone, PartialEq)]
pub enum AlterOperation {
    AddColumn {
        column: Box<ColumnDef>,
        if_not_exists: bool,
    },
    DropColumn {
        name: Ident,
        if_exists: bool,
    },
    RenameColumn {
        old: Ident,
        new: Ident,
    },
    AlterColumn(Ident, ColumnChange),
    AddConstraint(Box<TableConstraint>),
    /// A unique index.
    AddUnique {
        name: Option<Ident>,
        columns: Vec<Expr>,
        if_not_exists: bool,
    },
    DropConstraint {
        name: Ident,
        if_exists: bool,
    },
    DropPrimaryKey,
    /// For a column, or else for the table.
    SetComment(Option<Ident>, Option<String>),
}

#[derive(Debug, Clone, PartialEq)]
pub enum ColumnChange {
    NotNull(bool),
    Default(Option<Box<Expr>>),
    /// With the expression after USING.
    Type(DataType, Option<Box<Expr>>),
}

impl AlterOperation {
    pub(super) fn column_type_mut(&mut self) -> Option<&mut DataType> {
        match self {
            AlterOperation::AddColumn { column, .. } => Some(&mut column.data_type),
            AlterOperation::AlterColumn(_, ColumnChange::Type(data_type, _)) => Some(data_type),
            _ => None,
        }
    }
}

/// `ALTER TABLE ... RENAME TO` or `ALTER VIEW ... RENAME TO`.
#[derive(Debug, Clone, PartialEq)]
pub struct Rename {
    pub old: ObjectName,
    pub new: ObjectName,
    pub if_exists: bool,
    /// ALTER TABLE renames views too, but ALTER VIEW renames no table.
    pub is_view_only: bool,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Comment {
    pub table: ObjectName,
    pub column: Option<Ident>,
    pub if_exists: bool,
    pub text: Option<String>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct CreateIndex {
    pub name: Option<Ident>,
    pub table: ObjectName,
    pub columns: Vec<Expr>,
    pub is_unique: bool,
    pub if_not_exists: bool,
}
