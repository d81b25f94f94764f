//! The syntax tree of statements. Their queries and expressions are sqlparser's nodes.
//!
//! Invariant: a node has only the clauses that swath honors. The grammar rejects the others, and
//! destructures without `..` the nodes that sqlparser parses for it.

pub mod alter;
pub mod alteration;
pub mod attach;
pub mod change;
pub mod copy;
pub mod create;
pub mod declarations;
pub mod delegated;
pub mod explain;
pub mod identity;
pub mod maintain;
pub mod merge;
pub(crate) mod nested;
pub(crate) mod no_effect;
pub mod on_conflict;
pub mod prepare;
pub mod secret;
pub mod setting;
pub mod source_text;
#[cfg(feature = "delta")]
pub mod spark_conditions;
pub mod stored_expr;
pub mod summarize;
pub mod table_names;
pub mod transaction;
mod visit;

use datafusion::sql::sqlparser::ast::{DataType, Expr, Ident, ObjectName, Query};
use swath_common::error::Error;

use self::alter::{AlterTable, Comment, CreateIndex, Rename};
use self::attach::Attachment;
use self::change::{Change, ChangeKind};
use self::copy::{CopyInto, CopyTo, ExportDatabase};
use self::create::{CreateMacro, CreateSequence, CreateTable, CreateType, CreateView};
use self::declarations::DeclaredValues;
use self::delegated::{Delegated, DelegatedKind};
use self::explain::Explain;
use self::maintain::Maintenance;
use self::prepare::{Prepared, PreparedAction};
use self::secret::SecretAction;
use self::setting::StandardSetting;
use self::transaction::TransactionControl;
use super::locations::external_table::ExternalTable;

#[derive(Debug, Clone, PartialEq)]
pub enum Statement {
    Query(Box<Query>),
    Describe(Box<Query>),
    Summarize(Box<Query>),
    Explain(Box<Explain>),
    /// INSERT, UPDATE, DELETE, MERGE, TRUNCATE or COPY ... FROM.
    Change(Box<Change>),
    CopyTo(Box<CopyTo>),
    CopyInto(Box<CopyInto>),
    ExportDatabase(Box<ExportDatabase>),
    /// With the directory of the export.
    ImportDatabase(String),
    CreateTable(Box<CreateTable>),
    CreateExternalTable(Box<ExternalTable>),
    CreateView(Box<CreateView>),
    CreateMacro(Box<CreateMacro>),
    CreateType(Box<CreateType>),
    CreateSequence(Box<CreateSequence>),
    CreateIndex(Box<CreateIndex>),
    CreateSchema {
        name: ObjectName,
        if_not_exists: bool,
    },
    AlterTable(Box<AlterTable>),
    Rename(Box<Rename>),
    Comment(Box<Comment>),
    Drop(DropObjects),
    /// SET, RESET or USE. `None` stands for the default.
    Set(StandardSetting, Option<String>),
    SetVariable(String, Box<Expr>),
    ResetVariable(String),
    /// SHOW followed by the name of a setting or a table.
    Show(Vec<Ident>),
    ShowCreate(ObjectName),
    ShowTables,
    /// SHOW TABLES FROM an attached database or one of its namespaces.
    ShowTablesIn(ObjectName),
    /// ATTACH or DETACH.
    Attachment(Attachment),
    Secret(SecretAction),
    /// PREPARE, EXECUTE or DEALLOCATE.
    Prepared(PreparedAction),
    /// With a query that names its table and columns, if it has a table.
    Analyze(Option<Box<Query>>),
    RefreshView(ObjectName),
    Maintenance(Box<Maintenance>),
    Transaction(TransactionControl),
    /// It succeeds with this note.
    NoEffect(String),
    Delegated(Delegated),
    /// Part of the stored definition of a table. It is bound, but never parsed or run.
    Declared(Box<DeclaredValues>),
}

#[derive(Debug, Clone, PartialEq)]
pub struct DropObjects {
    pub kind: ObjectKind,
    pub names: Vec<ObjectName>,
    pub if_exists: bool,
    pub dependents: Dependents,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ObjectKind {
    Index,
    Macro,
    Schema,
    Sequence,
    Table,
    /// A table that is not in the catalog.
    TemporaryTable,
    Type,
    View,
}

/// What DROP does about the objects that depend on one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Dependents {
    Unstated,
    Cascade,
    Restrict,
}

pub fn filtered_show_tables() -> Error {
    Error::unsupported("SHOW TABLES with a filter")
        .hint("use SELECT table_name FROM information_schema.tables WHERE table_name LIKE 'x%'")
}

impl From<Query> for Statement {
    fn from(query: Query) -> Self {
        Statement::Query(Box::new(query))
    }
}

impl Statement {
    pub fn as_query(&self) -> Option<&Query> {
        match self {
            Statement::Query(query) => Some(query),
            _ => None,
        }
    }

    pub(crate) fn change_kind_mut(&mut self) -> Option<&mut ChangeKind> {
        match self {
            Statement::Change(change) => Some(&mut change.kind),
            _ => None,
        }
    }

    /// Whether the names and parameters in it are resolved only when what it defines is used.
    pub fn is_template(&self) -> bool {
        matches!(self, Statement::CreateMacro(_) | Statement::Prepared(PreparedAction::Keep(..)))
    }

    /// Whether a catalog would store its text.
    pub fn is_definition(&self) -> bool {
        use Statement::{CreateMacro, CreateType, CreateView};
        matches!(self, CreateMacro(_) | CreateType(_) | CreateView(_))
    }

    /// Whether it is a DESCRIBE or a SHOW.
    pub fn only_inspects(&self) -> bool {
        use Statement::{Describe, Show, ShowCreate, ShowTables};
        match self {
            Statement::Delegated(delegated) => delegated.kind == DelegatedKind::Show,
            Statement::ShowTablesIn(_) => true,
            other => matches!(other, Describe(_) | Show(_) | ShowCreate(_) | ShowTables),
        }
    }

    /// Whether it returns rows, as opposed to only taking effect.
    pub fn gives_rows(&self) -> bool {
        use Statement::{Change, CopyInto, CopyTo, Explain, Query, Summarize};
        match self {
            Query(_) | Summarize(_) | Explain(_) | Change(_) | CopyTo(_) | CopyInto(_) => true,
            Statement::ExportDatabase(_) => true,
            Statement::Prepared(action) => matches!(action, PreparedAction::Run(..)),
            Statement::Maintenance(maintenance) => maintenance.command.gives_rows(),
            other => other.only_inspects(),
        }
    }

    /// Whether its result is the number of rows that it wrote or changed.
    pub fn gives_count(&self) -> bool {
        match self {
            Statement::Change(change) => change.returning.is_none(),
            Statement::CopyInto(copy) => !copy.is_dry_run(),
            Statement::CopyTo(copy) => !copy.options.has("return_stats"),
            _ => false,
        }
    }

    /// The table that it creates, changes or drops.
    pub fn written_table(&self) -> Option<&ObjectName> {
        match self {
            Statement::AlterTable(alter) => Some(&alter.table),
            Statement::Change(change) => Some(&change.table),
            Statement::Comment(comment) => Some(&comment.table),
            Statement::CopyInto(copy) => Some(&copy.table),
            Statement::CreateIndex(index) => Some(&index.table),
            Statement::CreateTable(table) => Some(&table.name),
            Statement::Drop(drop) if drop.kind.is_relation() => drop.names.first(),
            Statement::Rename(rename) => Some(&rename.old),
            _ => None,
        }
    }

    /// The types that it gives to columns. Those of casts are part of its expressions.
    pub(crate) fn column_types_mut(&mut self) -> Vec<&mut DataType> {
        match self {
            Statement::AlterTable(alter) => {
                alter.operations.iter_mut().filter_map(|it| it.column_type_mut()).collect()
            }
            Statement::CreateExternalTable(table) => {
                table.columns.iter_mut().map(|column| &mut column.data_type).collect()
            }
            Statement::CreateTable(table) => {
                table.columns.iter_mut().map(|column| &mut column.data_type).collect()
            }
            _ => Vec::new(),
        }
    }

    /// The statement that a PREPARE or an EXPLAIN contains, or else itself.
    pub fn innermost_mut(&mut self) -> &mut Statement {
        match self {
            Statement::Explain(explain) => explain.statement.innermost_mut(),
            Statement::Prepared(PreparedAction::Keep(_, prepared)) => {
                let Prepared { statement, .. } = prepared.as_mut();
                statement.innermost_mut()
            }
            other => other,
        }
    }
}

impl ObjectKind {
    pub fn is_relation(self) -> bool {
        matches!(self, ObjectKind::Table | ObjectKind::TemporaryTable | ObjectKind::View)
    }
}
