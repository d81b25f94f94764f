//! Workaround: DataFusion 55 pushes a sort, or its row limit, too far down.
//!
//! Below a LIMIT, the sort changes which rows the limit takes, and it keeps too few of them if
//! there is an OFFSET (apache/datafusion#24958). Below an aggregate of sorted input, a top-N counts
//! rows instead of groups (apache/datafusion#24932). A [`swath_exec::property_barrier`] stops
//! both. The rule must run before sorts are enforced.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::physical_plan::InputOrderMode;
use datafusion::physical_plan::aggregates::AggregateExec;
use datafusion::physical_plan::execution_plan::replace_children_if_necessary;
use datafusion::physical_plan::limit::GlobalLimitExec;
use datafusion::physical_plan::sorts::sort::SortExec;
use swath_common::traverse::Traverse;
use swath_exec::property_barrier::PropertyBarrierExec;

use crate::{OperatorRule, Plan};

/// The rule.
pub(crate) const RULE: OperatorRule = OperatorRule { name: "sort_pushdown", replacement };

fn replacement(plan: &Plan, _: &ConfigOptions) -> Result<Option<Plan>> {
    let is_sort = plan.is::<SortExec>();
    let needs_order = plan.required_input_ordering().iter().any(Option::is_some);
    if !is_sort && !needs_order || plan.is::<PropertyBarrierExec>() {
        return Ok(None);
    }
    let is_top_n = is_sort && plan.fetch().is_some();
    let inputs = plan.children().into_iter().map(|input| {
        let input = Arc::clone(input);
        match is_top_n && input.exists(|node| Ok(groups_sorted_input(node)))? {
            true => Ok(barrier(input)),
            false => guard_limits(input),
        }
    });
    replace_children_if_necessary(Arc::clone(plan), inputs.collect::<Result<_>>()?).map(Some)
}

fn groups_sorted_input(plan: &Plan) -> bool {
    plan.downcast_ref::<AggregateExec>()
        .is_some_and(|aggregate| *aggregate.input_order_mode() != InputOrderMode::Linear)
}

/// Puts a barrier above each limit that a sort could reach from above.
fn guard_limits(plan: Plan) -> Result<Plan> {
    plan.transform_down(|node| {
        Ok(if node.is::<GlobalLimitExec>() || pins_offset(&node) {
            Transformed::new(barrier(node), true, TreeNodeRecursion::Jump)
        } else if node.is::<PropertyBarrierExec>() || node.is::<SortExec>() {
            Transformed::new(node, false, TreeNodeRecursion::Jump)
        } else {
            Transformed::no(node)
        })
    })
    .data()
}

/// Whether this is the barrier that requires the order of an OFFSET. A sort passes it if one of
/// their keys agrees.
fn pins_offset(plan: &Plan) -> bool {
    plan.is::<PropertyBarrierExec>() && plan.required_input_ordering().iter().any(Option::is_some)
}

fn barrier(plan: Plan) -> Plan {
    Arc::new(PropertyBarrierExec::new(plan))
}
