//! Workaround: `TopKAggregation` pushes a LIMIT through windows, and allocates for any LIMIT.
//!
//! The rule makes an aggregate keep only the groups that a LIMIT above it needs. In DataFusion 55.2
//! it passes windows on its way down, which then count and rank only those groups. The aggregate
//! also allocates room for all groups at once, however many the LIMIT allows, and cannot find a
//! group again whose key is NaN.

use datafusion::common::Result;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::aggregates::AggregateExec;
use swath_common::traverse::Traverse;
use swath_exec::ordered_coalesce::HEAD_ROWS_MAX;

use crate::{Plan, has_windows};

/// Whether a plan has a window, a large limit or a floating-point group key.
pub(super) fn is_wrong_for(plan: &Plan) -> Result<bool> {
    Ok(has_windows(plan)?
        || plan.exists(|node| Ok(node.fetch() > Some(HEAD_ROWS_MAX) || has_float_key(node)))?)
}

/// The rule only applies to aggregates with one key.
fn has_float_key(node: &Plan) -> bool {
    node.downcast_ref::<AggregateExec>().is_some_and(|aggregate| {
        aggregate.group_expr().expr().len() == 1
            && aggregate.schema().field(0).data_type().is_floating()
    })
}
