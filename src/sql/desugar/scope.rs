//! Name scopes: the queries that enclose the node being rewritten, and column lookups within them.
//!
//! The columns of a table or subquery are found by planning it. It is first wrapped in the common
//! table expressions that it can see and, if it is correlated, joined laterally to the outer
//! tables.

use std::ops::ControlFlow;

use datafusion::arrow::datatypes::DataType;
use datafusion::sql::sqlparser::ast::{
    Cte, GroupByExpr, Ident, JoinConstraint, Query, Select, SelectFlavor, SelectItem,
    SelectItemQualifiedWildcardKind, SetExpr, TableFactor, TableWithJoins,
    WildcardAdditionalOptions, With,
};

use super::{Rewriter, join_using, joins, lateral};
use crate::common::error::Result;
use crate::sql::ast::build;
use crate::sql::ast::visit::visit_relations;
use crate::sql::binder::identifiers::constraint_of;

/// A query around what is visited.
pub(super) struct QueryScope {
    /// Whether it is only searched, in whatever order.
    pub(super) is_searched: bool,
    /// Its WITH; the first `done_count` tables of it are rewritten.
    pub(super) with: Option<With>,
    pub(super) done_count: usize,
    /// Its tables, as they were written.
    pub(super) from: Vec<TableWithJoins>,
    /// Columns of its SELECT that stand for those of several tables.
    pub(super) merged: Vec<join_using::Merged>,
    /// Columns that are computed from those of its tables.
    pub(super) made: Vec<lateral::LateralColumn>,
}

impl QueryScope {
    /// What can be named in its parts now; a recursive table also within itself.
    fn visible(&self) -> Option<With> {
        let mut with = self.with.clone()?;
        let names_itself = |table: &Cte| {
            let own = table.alias.name.value.to_lowercase();
            let found = visit_relations(&table.query, |name| {
                if name.to_string().to_lowercase() == own {
                    ControlFlow::Break(())
                } else {
                    ControlFlow::Continue(())
                }
            });
            found.is_break()
        };
        let is_recursive =
            with.recursive && with.cte_tables.get(self.done_count).is_some_and(names_itself);
        with.cte_tables.truncate(self.done_count + usize::from(is_recursive));
        (!with.cte_tables.is_empty()).then_some(with)
    }
}

impl Rewriter<'_> {
    /// The columns of a table.
    pub(super) fn columns_of_table(&self, table: &TableFactor) -> Result<Vec<String>> {
        self.columns_of(&build::select([build::wildcard()], [table.clone()]))
    }

    /// Whether the FROM clause of a SELECT has a column of this name. An invalid clause has none,
    /// and is left for the planner to report.
    pub(super) fn is_column(&self, name: &str, select: &Select) -> bool {
        let name = name.to_lowercase();
        self.columns_of(select)
            .is_ok_and(|columns| columns.iter().any(|column| column.to_lowercase() == name))
    }

    /// The columns of all that stands in a FROM.
    pub(super) fn columns_of(&self, select: &Select) -> Result<Vec<String>> {
        if select.from.is_empty() {
            return Ok(Vec::new());
        }
        let mut all = select.clone();
        all.projection = vec![build::wildcard()];
        all.flavor = SelectFlavor::Standard;
        (all.selection, all.having, all.qualify, all.distinct) = (None, None, None, None);
        all.group_by = GroupByExpr::Expressions(vec![], vec![]);
        all.named_window.clear();
        // Their columns are named, and the lists may be of a query around. Conditions change no names.
        let mut tables: Vec<&mut TableFactor> = Vec::new();
        for table in &mut all.from {
            tables.push(&mut table.relation);
            for join in &mut table.joins {
                if let Some(JoinConstraint::On(condition)) = constraint_of(join) {
                    *condition = build::boolean(true);
                }
                tables.push(&mut join.relation);
            }
        }
        for table in tables {
            if let TableFactor::UNNEST { array_exprs, alias: Some(alias), .. } = table
                && alias.columns.len() == array_exprs.len()
            {
                for list in array_exprs {
                    *list = build::array([build::number(1)]);
                }
            }
        }
        let mut columns = self.columns_of_query(build::select_query(all))?;
        columns.retain(|name| !name.starts_with(joins::HIDDEN));
        Ok(columns)
    }

    /// The columns of a query, which may name some of the queries around it.
    pub(super) fn columns_of_query(&self, query: Query) -> Result<Vec<String>> {
        self.describe(query, self.lookups.columns)
    }

    /// The types of the columns of such a query.
    pub(super) fn types_of_query(&self, query: Query) -> Result<Vec<DataType>> {
        self.describe(query, self.lookups.types)
    }

    fn describe<T>(&self, query: Query, lookup: &dyn Fn(Query) -> Result<T>) -> Result<T> {
        match lookup(self.in_context(query.clone())) {
            Err(error) if self.around.len() > 1 => {
                lookup(self.within(query, true)).map_err(|_| error)
            }
            description => description,
        }
    }

    /// A query with the tables of the WITHs around it.
    pub(super) fn in_context(&self, query: Query) -> Query {
        self.within(query, false)
    }

    /// The same, behind the tables of the queries around if they may be named.
    fn within(&self, mut query: Query, is_lateral: bool) -> Query {
        for (depth, around) in self.around.iter().rev().enumerate() {
            // The first one is the query itself.
            if is_lateral && depth > 0 && !around.from.is_empty() {
                let name = format!("{}inner{depth}", joins::HIDDEN);
                let kind = SelectItemQualifiedWildcardKind::ObjectName(build::object_name(&name));
                let all = SelectItem::QualifiedWildcard(kind, WildcardAdditionalOptions::default());
                let alias = Some(build::alias(Ident::new(name)));
                let subquery = Box::new(query);
                let lateral = TableFactor::Derived { lateral: true, subquery, alias, sample: None };
                let mut select = build::select([all], [lateral]);
                select.from.splice(..0, around.from.iter().cloned());
                query = build::select_query(select);
            }
            if let Some(with) = around.visible() {
                query = build::query(SetExpr::Query(Box::new(query)));
                query.with = Some(with);
            }
        }
        query
    }
}
