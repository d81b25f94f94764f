//! Faster expressions in filters and projections: expensive string functions are evaluated once for
//! repeated strings, and decimals and dates get kernels. See [`swath_exec::expr::accelerate`].

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::filter::{FilterExec, FilterExecBuilder};
use datafusion::physical_plan::projection::{ProjectionExec, ProjectionExpr};
use swath_exec::expr::accelerate;

use crate::rule::OperatorRule;

/// The rule. It runs last, because other rules inspect expressions. Aggregates accelerate their
/// own.
pub(crate) const RULE: OperatorRule = OperatorRule { name: "memoize_expr", replacement };

fn replacement(
    plan: &Arc<dyn ExecutionPlan>,
    _: &ConfigOptions,
) -> Result<Option<Arc<dyn ExecutionPlan>>> {
    if let Some(filter) = plan.downcast_ref::<FilterExec>() {
        let predicate = accelerate(filter.predicate(), &filter.input().schema())?;
        if Arc::ptr_eq(&predicate, filter.predicate()) {
            return Ok(None);
        }
        let filter = FilterExecBuilder::from(filter).with_predicate(predicate).build()?;
        return Ok(Some(Arc::new(filter)));
    }
    let Some(projection) = plan.downcast_ref::<ProjectionExec>() else { return Ok(None) };
    let schema = projection.input().schema();
    let mut is_changed = false;
    let columns = projection.expr().iter().map(|column| {
        let expr = accelerate(&column.expr, &schema)?;
        // A wrapper can hide from DataFusion that `WHEN f(x) IS NOT NULL THEN f(x)` gives no NULL.
        if Arc::ptr_eq(&expr, &column.expr)
            || expr.nullable(&schema)? && !column.expr.nullable(&schema)?
        {
            return Ok(column.clone());
        }
        is_changed = true;
        Ok(ProjectionExpr { expr, alias: column.alias.clone() })
    });
    let columns = columns.collect::<Result<Vec<_>>>()?;
    if !is_changed {
        return Ok(None);
    }
    let projection = ProjectionExec::try_new(columns, Arc::clone(projection.input()))?;
    // A wrapper can hide that the input is sorted or partitioned by its expression, which operators
    // above rely on. Partitionings are compared as text because unknown ones are never equal.
    let (old, new) = (plan.properties(), projection.properties());
    let keeps_properties = old.output_ordering() == new.output_ordering()
        && old.output_partitioning().to_string() == new.output_partitioning().to_string();
    Ok(keeps_properties.then(|| Arc::new(projection) as Arc<dyn ExecutionPlan>))
}
