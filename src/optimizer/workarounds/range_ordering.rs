//! Workaround: the output ordering of `range()` makes DataFusion drop a sort that is needed.
//!
//! In DataFusion 55, `LazyMemoryExec` reports its ordering to some rules, which then omit a sort,
//! but not to the join above it, which then does not keep the ordering. The rule removes the
//! ordering.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::physical_plan::memory::LazyMemoryExec;
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties};

use crate::OperatorRule;

/// The rule.
pub(crate) const RULE: OperatorRule = OperatorRule { name: "range_ordering", replacement };

fn replacement(
    plan: &Arc<dyn ExecutionPlan>,
    _: &ConfigOptions,
) -> Result<Option<Arc<dyn ExecutionPlan>>> {
    let Some(range) = plan.downcast_ref::<LazyMemoryExec>() else { return Ok(None) };
    if plan.equivalence_properties().oeq_class().is_empty() || range.schema().fields().len() != 1 {
        return Ok(None);
    }
    let unordered = LazyMemoryExec::try_new(range.schema(), range.generators().clone())?;
    Ok(Some(Arc::new(unordered)))
}
