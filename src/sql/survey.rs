//! What must be known of a whole statement before its tables are opened and it is bound.
//!
//! One traversal finds all of it. A step that needs another fact about the syntax adds it here.

use std::collections::HashSet;
use std::ops::{ControlFlow, Deref};

use datafusion::common::TableReference;
use datafusion::sql::sqlparser::ast::{
    Expr, JoinConstraint, ObjectName, Select, TableFactor, TableWithJoins, Visitor,
};
use swath_functions::operators::compares;

use crate::ast::visit::{Both, walk};
use crate::binder::identifiers::{constraint_of, table_reference, written_name};
use crate::binder::{has_table_argument, is_columns};
use crate::complexity_limits::ExpandedSize;
use crate::error_span::StatementCasts;
use crate::locations::compared::{Comparison, as_comparison};
use crate::locations::scan_hints::HintFinder;
use crate::statement::Statement;
use crate::statement::change::ChangeKind;

/// A statement whose views and locations are resolved, and its survey, which is always current.
pub struct Surveyed {
    statement: Statement,
    survey: Survey,
}

#[derive(Default)]
pub struct Survey {
    /// The names of its tables, CTEs and table functions, without the target of a change, which is
    /// opened before it is bound.
    pub tables: HashSet<TableReference>,
    /// The last parts of all names in its expressions, in lower case.
    pub mentioned: HashSet<String>,
    /// Their other parts. Any part of `a.b.c` may be a column, with fields after it.
    qualifiers: HashSet<String>,
    /// The columns in USING clauses, in lower case.
    pub using_columns: Vec<String>,
    /// The keys of such a join depend on the columns of all files.
    pub has_natural_join: bool,
    /// The calls of `diff` that compare two locations.
    pub comparisons: Vec<Comparison>,
    pub casts: StatementCasts,
    pub(crate) hints: HintFinder,
    pub(crate) size: ExpandedSize,
    pub(crate) has_collations: bool,
    pub(crate) has_table_functions: bool,
    /// Whether it has `COLUMNS(..)`.
    pub(crate) expands_columns: bool,
    /// Whether it may have `count(t.*)`.
    pub(crate) counts_table_rows: bool,
    relation_count: usize,
    compares_columns: bool,
}

impl Surveyed {
    pub fn new(statement: Statement) -> Self {
        Surveyed { survey: Survey::new(&statement), statement }
    }

    pub fn survey(&self) -> &Survey {
        &self.survey
    }

    pub fn into_statement(self) -> Statement {
        self.statement
    }

    /// Changes the statement, and surveys it again.
    pub fn change<T>(&mut self, change: impl FnOnce(&mut Statement) -> T) -> T {
        let outcome = change(&mut self.statement);
        self.survey = Survey::new(&self.statement);
        outcome
    }
}

impl Deref for Surveyed {
    type Target = Statement;

    fn deref(&self) -> &Statement {
        &self.statement
    }
}

impl Survey {
    fn new(statement: &Statement) -> Self {
        let mut survey = Survey::default();
        let mut target = None;
        if let Statement::Change(change) = statement {
            target = Some(&change.table);
            if let ChangeKind::Filtered(filtered) = &change.kind {
                filtered.others.iter().for_each(|table| survey.add_joins(table));
            }
        }
        let mut hints = HintFinder::default();
        let mut size = ExpandedSize::default();
        let mut surveyor = Surveyor { survey: &mut survey, target };
        let _ = walk(statement, &mut Both(&mut surveyor, &mut Both(&mut hints, &mut size)));
        Survey { hints, size, ..survey }
    }

    /// All parts of all names in its expressions, in lower case.
    pub fn mentioned_parts(&self) -> HashSet<String> {
        self.mentioned.union(&self.qualifiers).cloned().collect()
    }

    /// The number of its nodes once its repeated parts are expanded.
    pub fn expanded_size(&self) -> usize {
        self.size.total
    }

    /// Whether it reads several tables or one several times, or compares the columns of one.
    pub fn may_compare_columns(&self) -> bool {
        self.relation_count > 1 || self.compares_columns
    }

    fn add_joins(&mut self, table: &TableWithJoins) {
        for constraint in table.joins.iter().filter_map(constraint_of) {
            self.has_natural_join |= *constraint == JoinConstraint::Natural;
            if let JoinConstraint::Using(columns) = constraint {
                self.using_columns.extend(columns.iter().map(|it| written_name(it).to_lowercase()));
            }
        }
    }
}

struct Surveyor<'a> {
    survey: &'a mut Survey,
    /// The table that the statement changes.
    target: Option<&'a ObjectName>,
}

impl Visitor for Surveyor<'_> {
    type Break = ();

    fn pre_visit_select(&mut self, select: &Select) -> ControlFlow<()> {
        select.from.iter().for_each(|table| self.survey.add_joins(table));
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, table: &TableFactor) -> ControlFlow<()> {
        match table {
            TableFactor::NestedJoin { table_with_joins, .. } => {
                self.survey.add_joins(table_with_joins);
            }
            TableFactor::Table { args: Some(_), .. } | TableFactor::Function { .. } => {
                self.survey.has_table_functions = true;
                self.survey.comparisons.extend(as_comparison(table));
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_relation(&mut self, name: &ObjectName) -> ControlFlow<()> {
        self.survey.relation_count += 1;
        if !self.target.is_some_and(|target| std::ptr::eq(target, name)) {
            self.survey.tables.extend(table_reference(name));
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<()> {
        let is_name = |it: &Expr| matches!(it, Expr::Identifier(_) | Expr::CompoundIdentifier(_));
        let survey = &mut *self.survey;
        match expr {
            Expr::Identifier(name) => survey.mentioned.extend([name.value.to_lowercase()]),
            Expr::CompoundIdentifier(parts) => {
                let mut parts = parts.iter().map(|part| part.value.to_lowercase());
                survey.mentioned.extend(parts.next_back());
                survey.qualifiers.extend(parts);
            }
            Expr::BinaryOp { left, op, right } if compares(op) => {
                survey.compares_columns |= is_name(left) && is_name(right);
            }
            Expr::IsDistinctFrom(..) | Expr::IsNotDistinctFrom(..) => {
                survey.compares_columns = true
            }
            Expr::Collate { .. } => survey.has_collations = true,
            Expr::Function(_) => {
                survey.expands_columns |= is_columns(expr);
                survey.counts_table_rows |= has_table_argument(expr);
            }
            _ => {}
        }
        survey.casts.add(expr);
        ControlFlow::Continue(())
    }
}
