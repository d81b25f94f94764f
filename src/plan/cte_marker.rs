//! Markers on the plans of common table expressions that may have to be computed only once.
//!
//! Each reference to a CTE gets a copy of its plan. The marker records that the copies are one
//! table, so that `optimizer::logical::shared_ctes` can replace them before other rules change
//! them in different ways. A marked plan is not correlated and reads no enclosing recursion.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Result, TableReference};
use datafusion::datasource::source_as_provider;
use datafusion::logical_expr::{LogicalPlan, SubqueryAlias};
use swath_common::traverse::TraverseSubqueries;

use super::expr_properties::is_volatile_call;
use super::inspect::{any_expr, any_node};
use super::work_table::WorkTable;

/// Why a CTE is computed once.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sharing {
    /// Two evaluations could return different rows: it is volatile, sampled or limited.
    Required,
    /// It is declared `AS MATERIALIZED`.
    Requested,
    /// It has several references, so it is shared if that is cheaper.
    Optional,
}

impl Sharing {
    fn prefix(self) -> &'static str {
        match self {
            Self::Required => "__swath_cte_",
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
        [Sharing::Required, Sharing::Requested, Sharing::Optional].into_iter().find_map(|sharing| {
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

pub fn is_volatile(plan: &LogicalPlan) -> bool {
    any_node(plan, |node| any_expr(node, |expr| Ok(is_volatile_call(expr)))).unwrap_or_default()
}

/// Whether a plan is volatile or limited, other than through the marked plans in it.
pub fn may_vary(plan: &LogicalPlan) -> bool {
    let mut varies = false;
    // The closure does not fail.
    let _ = plan.apply_deep(|node| {
        varies |= matches!(node, LogicalPlan::Limit(_))
            || any_expr(node, |expr| Ok(is_volatile_call(expr)))?;
        Ok(match Marker::from_plan(node) {
            Some(_) => TreeNodeRecursion::Jump,
            None => TreeNodeRecursion::Continue,
        })
    });
    varies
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
