//! Searches in logical plans and expressions.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{DFSchema, DFSchemaRef, Result};
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{Expr, LogicalPlan, Operator};
use swath_common::traverse::{Traverse, TraverseSubqueries};

use super::cte_marker::Marker;

/// Whether an operator is a comparison.
pub fn compares(op: Operator) -> bool {
    use Operator::{Eq, Gt, GtEq, IsDistinctFrom, IsNotDistinctFrom, Lt, LtEq, NotEq};
    matches!(op, Eq | NotEq | Lt | LtEq | Gt | GtEq | IsDistinctFrom | IsNotDistinctFrom)
}

/// An expression without the aliases around it.
pub fn unaliased(expr: &Expr) -> &Expr {
    match expr {
        Expr::Alias(alias) => unaliased(&alias.expr),
        other => other,
    }
}

/// Whether an expression is a subquery, or a test of its rows.
pub fn is_subquery(expr: &Expr) -> bool {
    use Expr::{Exists, InSubquery, ScalarSubquery, SetComparison};
    matches!(expr, Exists(_) | InSubquery(_) | ScalarSubquery(_) | SetComparison(_))
}

/// Whether any node of a plan or of its subqueries matches. The references to a CTE share the nodes
/// of its plan, which are visited only once.
pub fn any_node(
    plan: &LogicalPlan,
    mut is_it: impl FnMut(&LogicalPlan) -> Result<bool>,
) -> Result<bool> {
    let (mut is_found, mut visited) = (false, HashSet::new());
    plan.apply_deep(|node| {
        is_found = is_found || is_it(node)?;
        Ok(match node {
            _ if is_found => TreeNodeRecursion::Stop,
            LogicalPlan::SubqueryAlias(alias)
                if Marker::from_plan(node).is_some()
                    && !visited.insert(Arc::as_ptr(&alias.input)) =>
            {
                TreeNodeRecursion::Jump
            }
            _ => TreeNodeRecursion::Continue,
        })
    })?;
    Ok(is_found)
}

/// Whether any expression or subexpression of one plan node matches.
pub fn any_expr(node: &LogicalPlan, mut is_it: impl FnMut(&Expr) -> Result<bool>) -> Result<bool> {
    let mut is_found = false;
    node.apply_expressions(|expr| {
        is_found = is_found || expr.exists(&mut is_it)?;
        Ok(if is_found { TreeNodeRecursion::Stop } else { TreeNodeRecursion::Continue })
    })?;
    Ok(is_found)
}

/// The columns that the expressions of a plan node can refer to.
pub fn schema_within(plan: &LogicalPlan) -> Result<DFSchemaRef> {
    Ok(match (plan, &plan.inputs()[..]) {
        (_, [input]) => Arc::clone(input.schema()),
        // Building a schema hashes every column, and a node without expressions needs none.
        _ if !any_expr(plan, |_| Ok(true))? => Arc::clone(plan.schema()),
        (LogicalPlan::TableScan(scan), _) => {
            let name = scan.table_name.clone();
            Arc::new(DFSchema::try_from_qualified_schema(name, &scan.source.schema())?)
        }
        (_, inputs) => Arc::new(merge_schema(inputs)),
    })
}
