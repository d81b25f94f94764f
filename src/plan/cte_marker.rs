//! Markers on the plans of common table expressions, and on other plans that are read twice.
//!
//! Each reader gets a copy of the plan. The marker records that the copies are one table, so that
//! `optimizer::logical::shared_ctes` can replace them before other rules change them in different
//! ways. Only a plan marked as [`Sharing::Dependent`] is correlated or reads an enclosing recursion.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::common::{Result, TableReference};
use datafusion::datasource::source_as_provider;
use datafusion::logical_expr::{LogicalPlan, SubqueryAlias};

use super::inspect::any_node;
use super::outer_refs::outer_columns;
use super::work_table::WorkTable;

/// Why a plan is computed once.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sharing {
    /// It is read twice, and is not [repeatable](crate::repeatable).
    Required,
    /// Likewise, but it is computed once for each outer row, or for each iteration of a recursion.
    Dependent,
    /// It is declared `AS MATERIALIZED`.
    Requested,
    /// It may have several references, and is then shared if that is cheaper.
    Optional,
}

impl Sharing {
    fn prefix(self) -> &'static str {
        match self {
            Self::Required => "__swath_cte_",
            Self::Dependent => "__swath_dependent_cte_",
            Self::Requested => "__swath_materialized_cte_",
            Self::Optional => "__swath_repeated_cte_",
        }
    }
}

/// What all copies of a marked plan have in common.
#[derive(Debug, Clone, Copy)]
pub struct Marker {
    pub id: usize,
    pub sharing: Sharing,
}

impl Marker {
    /// Marks a plan.
    pub fn mark(self, plan: LogicalPlan) -> Result<LogicalPlan> {
        let name = TableReference::bare(format!("{}{}", self.sharing.prefix(), self.id));
        SubqueryAlias::try_new(Arc::new(plan), name).map(LogicalPlan::SubqueryAlias)
    }

    /// The marker that a node is, if it is one.
    pub fn from_plan(node: &LogicalPlan) -> Option<Self> {
        let LogicalPlan::SubqueryAlias(subquery) = node else { return None };
        let kinds = [Sharing::Required, Sharing::Dependent, Sharing::Requested, Sharing::Optional];
        kinds.into_iter().find_map(|sharing| {
            let id = subquery.alias.table().strip_prefix(sharing.prefix())?.parse().ok()?;
            Some(Marker { id, sharing })
        })
    }
}

/// Whether a node of a bound plan does more than scan, filter and project.
pub fn is_expensive(node: &LogicalPlan) -> bool {
    use LogicalPlan::{Aggregate, Distinct, Join, Subquery, Window};
    matches!(node, Aggregate(_) | Distinct(_) | Join(_) | Subquery(_) | Window(_))
}

/// The highest id of the markers in a plan.
pub fn last_id(plan: &LogicalPlan) -> Result<usize> {
    let mut last = 0;
    any_node(plan, |node| {
        last = Marker::from_plan(node).map_or(last, |marker| marker.id.max(last));
        Ok(false)
    })?;
    Ok(last)
}

/// Whether the rows of a plan depend on an outer row or on the iteration of a recursion.
pub fn is_dependent(plan: &LogicalPlan) -> Result<bool> {
    Ok(reads_work_table(plan) || !outer_columns(plan)?.is_empty())
}

/// Whether a plan reads the previous iteration of a recursion around it.
pub fn reads_work_table(plan: &LogicalPlan) -> bool {
    let mut inner_recursions = HashSet::new();
    let found = any_node(plan, |node| {
        if let LogicalPlan::RecursiveQuery(recursion) = node {
            inner_recursions.insert(recursion.name.clone());
        }
        Ok(matches!(node, LogicalPlan::TableScan(scan)
            if !inner_recursions.contains(scan.table_name.table()) && source_as_provider(&scan.source)?.is::<WorkTable>()))
    });
    found.unwrap_or_default()
}
