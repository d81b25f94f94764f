//! Workaround: `ProjectionPushdown` reads the wrong columns below filters and in lambdas.
//!
//! DataFusion 55.2 pushes a projection below a
//! filter as if the filter returned all columns of its input, even if it has an embedded
//! projection, and other columns of the same names are read. So the rule is shown such a filter as
//! two operators, which it merges again.
//!
//! It also computes expressions below a filter, where they fail on the rows that the filter is
//! there to remove. Those projections stay where they are.
//!
//! It moves parts of the filter of a nested loop join into the inputs, even out of a lambda whose
//! parameters they use, and does not renumber those parameters. It is skipped for such plans.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::physical_expr::HigherOrderFunctionExpr;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_plan::filter::{FilterExec, FilterExecBuilder};
use datafusion::physical_plan::joins::NestedLoopJoinExec;
use datafusion::physical_plan::projection::{
    ProjectionExec, ProjectionExpr, remove_unnecessary_projections,
};
use swath_common::traverse::Traverse;

use super::Rule;
use crate::Plan;

/// Whether a plan has a nested loop join with a lambda.
pub(super) fn is_wrong_for(plan: &Plan) -> Result<bool> {
    plan.exists(|node| {
        if let Some(filter) =
            node.downcast_ref::<NestedLoopJoinExec>().and_then(NestedLoopJoinExec::filter)
        {
            return filter.expression().exists(|part| Ok(part.is::<HigherOrderFunctionExpr>()));
        }
        Ok(false)
    })
}

/// Pushes projections down as `rule` does, but no computed expression below a filter.
pub(super) fn apply(rule: &Rule, plan: Plan, config: &ConfigOptions) -> Result<Plan> {
    let plan = split_filter_projections(plan)?;
    let mut is_held_back = false;
    let push_down = |node: Plan| -> Result<Transformed<Plan>> {
        let pushed = remove_unnecessary_projections(Arc::clone(&node))?;
        if pushed.data.is::<FilterExec>() && computes_expressions(&node) {
            is_held_back = true;
            return Ok(Transformed::no(node));
        }
        Ok(pushed)
    };
    let pushed = Arc::clone(&plan).transform_down(push_down).data()?;
    // The rule has a step for nested loop joins, which cannot be called alone.
    if !is_held_back && plan.exists(|node| Ok(node.is::<NestedLoopJoinExec>()))? {
        return rule.optimize(plan, config);
    }
    Ok(pushed)
}

/// Whether a chain of projections at the top of a plan does more than select columns.
fn computes_expressions(plan: &Plan) -> bool {
    plan.downcast_ref::<ProjectionExec>().is_some_and(|projection| {
        projection.expr().iter().any(|item| !item.expr.is::<Column>())
            || computes_expressions(projection.input())
    })
}

/// Moves the projection embedded in a filter above it, unless it selects a prefix of the input.
fn split_filter_projections(plan: Plan) -> Result<Plan> {
    let split = |node: Plan| {
        let Some(filter) = node.downcast_ref::<FilterExec>() else {
            return Ok(Transformed::no(node));
        };
        let embedded = filter.projection().as_deref().unwrap_or_default();
        if embedded.iter().copied().eq(0..embedded.len()) {
            return Ok(Transformed::no(node));
        }
        let schema = filter.input().schema();
        let columns = embedded.iter().map(|&idx| {
            let name = schema.field(idx).name();
            ProjectionExpr::new(Arc::new(Column::new(name, idx)), name)
        });
        let plain = Arc::new(FilterExecBuilder::from(filter).apply_projection(None)?.build()?);
        Ok(Transformed::yes(Arc::new(ProjectionExec::try_new(columns, plain)?) as Plan))
    };
    plan.transform_up(split).data()
}
