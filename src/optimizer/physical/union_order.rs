//! Keeps the order within each branch of UNION ALL, and the branches apart. DataFusion would drop
//! the sort of a branch as unnecessary, or merge branches that are sorted alike.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::physical_plan::limit::GlobalLimitExec;
use datafusion::physical_plan::union::UnionExec;
use datafusion::physical_plan::{ExecutionPlanProperties, replace_children_if_necessary};
use swath_exec::input_order::{is_full_sort, is_pipelined};
use swath_exec::property_barrier::PropertyBarrierExec;

use crate::rule::OperatorRule;
use crate::tree::Plan;

/// The rule. It runs just before exchanges and sorts are inserted.
pub(crate) const RULE: OperatorRule = OperatorRule { name: "union_order", replacement };

fn replacement(plan: &Plan, _: &ConfigOptions) -> Result<Option<Plan>> {
    if !plan.is::<UnionExec>() {
        return Ok(None);
    }
    let branches = plan.children().into_iter().map(require_sort).collect::<Result<Vec<_>>>()?;
    let union = replace_children_if_necessary(Arc::clone(plan), branches)?;
    if union.output_ordering().is_some() {
        return Ok(Some(Arc::new(PropertyBarrierExec::new(union))));
    }
    Ok((!Arc::ptr_eq(&union, plan)).then_some(union))
}

fn require_sort(branch: &Plan) -> Result<Plan> {
    match (&branch.children()[..], branch.output_ordering()) {
        (_, Some(order)) if is_full_sort(branch) => {
            // A limit requires a single partition, even without a row count.
            let merged = Arc::new(GlobalLimitExec::new(Arc::clone(branch), 0, None));
            let sorted = Arc::new(PropertyBarrierExec::in_order(merged, order.clone()));
            Ok(Arc::new(PropertyBarrierExec::new(sorted)))
        }
        (&[input], _) if is_pipelined(branch) => {
            replace_children_if_necessary(Arc::clone(branch), vec![require_sort(input)?])
        }
        _ => Ok(Arc::clone(branch)),
    }
}
