//! Traversal of statements by sqlparser's visitors.
//!
//! A visitor sees each query and expression, and each name of a table as a relation.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{Visit, VisitMut, Visitor, VisitorMut};

use super::alter::{AlterOperation, AlterTable, ColumnChange, Comment, CreateIndex, Rename};
use super::change::{Assignment, Change, ChangeKind, Clause, FilteredChange, Insert};
use super::copy::{CopyInto, CopyTo};
use super::create::{CreateMacro, CreateTable, CreateType, CreateView, MacroForm, MacroParameter};
use super::declarations::DeclaredValues;
use super::maintain::{Command, MaintainedTable, Maintenance};
use super::merge::{Merge, MergeClause, MergeCondition};
use super::on_conflict::{OnConflict, Resolution};
use super::prepare::{Prepared, PreparedAction};
use super::{DropObjects, Statement};

/// The steps of a traversal, for one kind of reference.
macro_rules! steps {
    ($module:ident, $visit:ident, $visitor:ident, $($mutable:ident)?) => {
        mod $module {
            use datafusion::sql::sqlparser::ast::{Expr, ObjectName, Query, SetExpr, TypedString};

            use super::{ControlFlow, $visit, $visitor};

            pub(super) fn part<V: $visitor>(
                node: &$($mutable)? impl $visit,
                visitor: &mut V,
            ) -> ControlFlow<V::Break> {
                node.visit(visitor)
            }

            pub(super) fn relation<V: $visitor>(
                name: &$($mutable)? ObjectName,
                visitor: &mut V,
            ) -> ControlFlow<V::Break> {
                visitor.pre_visit_relation(name)?;
                visitor.post_visit_relation(name)
            }

            /// Brings the CTEs of a query into scope, until `post_visit_query`.
            pub(super) fn enter<V: $visitor>(
                query: &$($mutable)? Query,
                visitor: &mut V,
            ) -> ControlFlow<V::Break> {
                visitor.pre_visit_query(query)?;
                query.with.visit(visitor)
            }

            /// Like `part`, but faster on VALUES: sqlparser also walks the span of each literal.
            pub(super) fn rows<V: $visitor>(
                query: &$($mutable)? Query,
                visitor: &mut V,
            ) -> ControlFlow<V::Break> {
                enter(query, visitor)?;
                match &$($mutable)? *query.body {
                    SetExpr::Values(values) => for row in &$($mutable)? values.rows {
                        for cell in &$($mutable)? row.content {
                            if !matches!(cell, Expr::Value(_) | Expr::TypedString(_)) {
                                cell.visit(visitor)?;
                                continue;
                            }
                            visitor.pre_visit_expr(cell)?;
                            if let Expr::Value(value) | Expr::TypedString(TypedString { value, .. }) = cell {
                                visitor.pre_visit_value(value)?;
                                visitor.post_visit_value(value)?;
                            }
                            visitor.post_visit_expr(cell)?;
                        }
                    },
                    body => body.visit(visitor)?,
                }
                query.order_by.visit(visitor)?;
                query.limit_clause.visit(visitor)?;
                query.fetch.visit(visitor)?;
                query.settings.visit(visitor)?;
                query.pipe_operators.visit(visitor)?;
                visitor.post_visit_query(query)
            }
        }
    };
}

steps!(shared, Visit, Visitor,);
steps!(mutable, VisitMut, VisitorMut, mut);

/// Implements both traversals from one body for each node.
macro_rules! traverse {
    ($visitor:ident; $($type:ty: $node:pat => $body:block)+) => {$(
        impl Visit for $type {
            fn visit<V: Visitor>(&self, $visitor: &mut V) -> ControlFlow<V::Break> {
                use self::shared::*;
                let $node = self;
                $body
                ControlFlow::Continue(())
            }
        }

        impl VisitMut for $type {
            fn visit<V: VisitorMut>(&mut self, $visitor: &mut V) -> ControlFlow<V::Break> {
                use self::mutable::*;
                let $node = self;
                $body
                ControlFlow::Continue(())
            }
        }
    )+};
}

traverse! { visitor;
    Statement: statement => {
        match statement {
            Statement::Query(query) | Statement::Describe(query) | Statement::Summarize(query) => {
                part(query, visitor)?
            }
            Statement::Explain(explain) => part(explain, visitor)?,
            Statement::Change(change) => part(change, visitor)?,
            Statement::CopyTo(copy) => part(copy, visitor)?,
            Statement::CopyInto(copy) => part(copy, visitor)?,
            Statement::CreateTable(table) => part(table, visitor)?,
            Statement::CreateView(view) => part(view, visitor)?,
            Statement::CreateMacro(definition) => part(definition, visitor)?,
            Statement::CreateType(definition) => part(definition, visitor)?,
            Statement::CreateIndex(index) => part(index, visitor)?,
            Statement::AlterTable(alter) => part(alter, visitor)?,
            Statement::Rename(rename) => part(rename, visitor)?,
            Statement::Comment(comment) => part(comment, visitor)?,
            Statement::Drop(drop) => part(drop, visitor)?,
            Statement::SetVariable(_, value) => part(value, visitor)?,
            Statement::Prepared(PreparedAction::Keep(_, prepared)) => part(prepared, visitor)?,
            Statement::Prepared(PreparedAction::Run(_, values)) => part(values, visitor)?,
            Statement::Analyze(query) => part(query, visitor)?,
            Statement::Maintenance(maintenance) => part(maintenance, visitor)?,
            Statement::Delegated(delegated) => part(delegated, visitor)?,
            Statement::Declared(declared) => part(declared, visitor)?,
            Statement::CreateExternalTable(_)
            | Statement::CreateSequence(_)
            | Statement::CreateSchema { name: _, if_not_exists: _ }
            | Statement::ExportDatabase(_)
            | Statement::ImportDatabase(_)
            | Statement::Secret(_)
            | Statement::Set(_, _)
            | Statement::ResetVariable(_)
            | Statement::Show(_)
            | Statement::ShowCreate(_)
            | Statement::ShowTables
            | Statement::ShowTablesIn(_)
            | Statement::Attachment(_)
            | Statement::Prepared(PreparedAction::Forget(_))
            | Statement::RefreshView(_)
            | Statement::Transaction(_)
            | Statement::NoEffect(_) => {}
        }
    }
    super::explain::Explain: super::explain::Explain { statement, view: _, options: _ } => {
        part(statement, visitor)?;
    }
    super::delegated::Delegated: super::delegated::Delegated { kind: _, statement } => {
        part(statement, visitor)?;
    }
    DeclaredValues: DeclaredValues { values, .. } => {
        for (_, value) in values {
            part(value, visitor)?;
        }
    }
    Prepared: Prepared { statement, types: _, text_len: _, token_count: _ } => {
        part(statement, visitor)?;
    }
    Change: Change { with, table, alias: _, kind, returning } => {
        if let Some(with) = with {
            enter(with, visitor)?;
        }
        relation(table, visitor)?;
        match kind {
            ChangeKind::Insert(Insert { columns: _, source, on_conflict, is_copy: _, is_import: _ }) => {
                if let Some(source) = source {
                    rows(source, visitor)?;
                }
                if let Some(OnConflict { key: _, resolution: Resolution::Update(clause), is_shorthand: _ }) = on_conflict {
                    part(clause, visitor)?;
                }
            }
            ChangeKind::Filtered(FilteredChange { clause, others, selection, is_truncate: _, restarts_identity: _ }) => {
                part(clause, visitor)?;
                part(others, visitor)?;
                part(selection, visitor)?;
            }
            ChangeKind::Merge(Merge { source, condition, clauses }) => {
                part(source, visitor)?;
                part(condition, visitor)?;
                part(clauses, visitor)?;
            }
        }
        if let Some(with) = with {
            visitor.post_visit_query(with)?;
        }
        part(returning, visitor)?;
    }
    Clause: Clause { rows: _, condition, action: _, assignments } => {
        part(condition, visitor)?;
        part(assignments, visitor)?;
    }
    Assignment: Assignment { column: _, value } => {
        part(value, visitor)?;
    }
    MergeCondition: condition => {
        if let MergeCondition::On(condition) = condition {
            part(condition, visitor)?;
        }
    }
    MergeClause: MergeClause { clause, columns: _ } => {
        part(clause, visitor)?;
    }
    CopyTo: CopyTo { query, target: _, options: _ } => {
        part(query, visitor)?;
    }
    CopyInto: CopyInto { table, query, options: _ } => {
        relation(table, visitor)?;
        part(query, visitor)?;
    }
    CreateTable: CreateTable { name, columns, constraints, query, .. } => {
        relation(name, visitor)?;
        part(columns, visitor)?;
        part(constraints, visitor)?;
        part(query, visitor)?;
    }
    CreateView: CreateView { query, .. } => {
        part(query, visitor)?;
    }
    CreateMacro: CreateMacro { forms, .. } => {
        part(forms, visitor)?;
    }
    MacroForm: MacroForm { parameters, body, return_type: _, is_strict: _ } => {
        part(parameters, visitor)?;
        part(body, visitor)?;
    }
    MacroParameter: MacroParameter { name: _, data_type: _, default } => {
        part(default, visitor)?;
    }
    CreateType: CreateType { labels, .. } => {
        part(labels, visitor)?;
    }
    CreateIndex: CreateIndex { table, .. } => {
        relation(table, visitor)?;
    }
    AlterTable: AlterTable { table, if_exists: _, operations } => {
        relation(table, visitor)?;
        part(operations, visitor)?;
    }
    AlterOperation: operation => {
        match operation {
            AlterOperation::AddColumn { column, if_not_exists: _ } => part(column, visitor)?,
            AlterOperation::AddConstraint(constraint) => part(constraint, visitor)?,
            AlterOperation::AlterColumn(
                _,
                ColumnChange::Default(value) | ColumnChange::Type(_, value),
            ) => part(value, visitor)?,
            _ => {}
        }
    }
    Rename: Rename { old, .. } => {
        relation(old, visitor)?;
    }
    Comment: Comment { table, .. } => {
        relation(table, visitor)?;
    }
    DropObjects: DropObjects { kind, names, .. } => {
        for name in names {
            if kind.is_relation() {
                relation(name, visitor)?;
            }
        }
    }
    Maintenance: Maintenance { table, command } => {
        if let MaintainedTable::Location(location) = table {
            part(location, visitor)?;
        }
        match command {
            Command::Vacuum { hours, .. } => part(hours, visitor)?,
            Command::RestoreVersion(value) | Command::RestoreTimestamp(value) => {
                part(value, visitor)?
            }
            Command::SetProperties(properties) => {
                for (_, value) in properties {
                    part(value, visitor)?;
                }
            }
            Command::Optimize { .. } | Command::UnsetProperties { .. } | Command::ShowProperties => {}
        }
    }
}
