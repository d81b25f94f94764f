//! Outer aggregates: each use that `sql/desugar/outer_aggregates.rs` has annotated in a subquery
//! becomes an outer reference to the result of the aggregate.

use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode};
use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::{Expr, LogicalPlan};
use datafusion::optimizer::AnalyzerRule;

use super::builders::seen_from_within;
use super::outer_refs::{subquery_of, with_subquery};
use crate::functions::annotation::{self, AGGREGATE_BINDING, AGGREGATE_USE};
use crate::optimizer::{any_expr, schema_within, with_expressions};

/// The rule. It runs first, because other rules would take the annotations for real expressions.
#[derive(Debug)]
pub(crate) struct BindOuterAggregates;

impl AnalyzerRule for BindOuterAggregates {
    fn name(&self) -> &str {
        "outer_aggregates"
    }

    fn analyze(&self, plan: LogicalPlan, _: &ConfigOptions) -> Result<LogicalPlan> {
        // From the outside in: the aggregate of an inner binding may be a use of an outer one.
        plan.transform_down_with_subqueries(|node| {
            if !any_expr(&node, |expr| Ok(annotation::parts(expr, AGGREGATE_BINDING).is_some()))? {
                return Ok(Transformed::no(node));
            }
            let schema = schema_within(&node)?;
            with_expressions(node, |expr| bind(expr, &schema))
        })
        .data()
    }
}

/// Replaces a binding by its subquery, in which the uses refer to the aggregate.
fn bind(expr: Expr, schema: &DFSchema) -> Result<Transformed<Expr>> {
    let Some((id, [value, _, _, aggregate])) = annotation::parts(&expr, AGGREGATE_BINDING) else {
        return Ok(Transformed::no(expr));
    };
    let reference = seen_from_within(aggregate.clone().unalias(), schema)?;
    let replace_use = |part: Expr| {
        let is_use = annotation::parts(&part, AGGREGATE_USE).is_some_and(|(used, _)| used == id);
        Ok(if is_use { Transformed::yes(reference.clone()) } else { Transformed::no(part) })
    };
    let bound = value.clone().transform_up(|part| {
        let Some(subquery) = subquery_of(&part) else { return Ok(Transformed::no(part)) };
        let plan = subquery.subquery.as_ref().clone();
        let plan = plan.transform_up_with_subqueries(|node| with_expressions(node, replace_use));
        Ok(Transformed::yes(with_subquery(part, plan.data()?)))
    })?;
    Ok(Transformed::yes(bound.data))
}
