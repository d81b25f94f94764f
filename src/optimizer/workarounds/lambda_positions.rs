//! Workaround: a lambda fails once its expression has been moved to a wider input.
//!
//! DataFusion 55 numbers the parameters of a lambda after the columns of the input, and does not
//! renumber them when it merges projections or pushes a filter down. Only their order matters, so
//! this rule moves them beyond any column. It runs before those rewrites.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::Transformed;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::LambdaVariable;
use datafusion::physical_plan::filter::{FilterExec, FilterExecBuilder};
use datafusion::physical_plan::projection::ProjectionExec;
use swath_common::traverse::Traverse;

use crate::rule::OperatorRule;
use crate::tree::Plan;

pub(crate) const RULE: OperatorRule = OperatorRule { name: "lambda_positions", replacement };

/// More than the columns of any input.
const OFFSET: usize = 1 << 24;

fn replacement(plan: &Plan, _: &ConfigOptions) -> Result<Option<Plan>> {
    if let Some(filter) = plan.downcast_ref::<FilterExec>()
        && let Some(predicate) = renumber(filter.predicate())?
    {
        return Ok(Some(Arc::new(
            FilterExecBuilder::from(filter).with_predicate(predicate).build()?,
        )));
    }
    let Some(projection) = plan.downcast_ref::<ProjectionExec>() else { return Ok(None) };
    let mut items = None;
    for (position, item) in projection.expr().iter().enumerate() {
        if let Some(expr) = renumber(&item.expr)? {
            items.get_or_insert_with(|| projection.expr().to_vec())[position].expr = expr;
        }
    }
    let Some(items) = items else { return Ok(None) };
    Ok(Some(Arc::new(ProjectionExec::try_new(items, Arc::clone(projection.input()))?)))
}

fn renumber(expr: &Arc<dyn PhysicalExpr>) -> Result<Option<Arc<dyn PhysicalExpr>>> {
    let changed = Arc::clone(expr).transform_up(|part| {
        Ok(match part.downcast_ref::<LambdaVariable>() {
            Some(variable) if variable.index() < OFFSET => Transformed::yes(Arc::new(
                LambdaVariable::new(variable.index() + OFFSET, Arc::clone(variable.field())),
            ) as _),
            _ => Transformed::no(part),
        })
    })?;
    Ok(changed.transformed.then_some(changed.data))
}
