//! DataFusion drops a constant expression from a sort. If it then moves a projection into a join
//! below, it forgets that the expression is constant, and its own sanity check rejects the plan.
//! This rule sorts such an input again.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::physical_plan::ExecutionPlanProperties;
use datafusion::physical_plan::execution_plan::replace_children_if_necessary;
use datafusion::physical_plan::sorts::sort::SortExec;

use crate::rule::OperatorRule;
use crate::tree::Plan;

pub(crate) const RULE: OperatorRule = OperatorRule { name: "unmet_ordering", replacement };

fn replacement(plan: &Plan, _: &ConfigOptions) -> Result<Option<Plan>> {
    let mut inputs: Vec<Plan> = plan.children().into_iter().cloned().collect();
    let mut is_changed = false;
    for (input, required) in inputs.iter_mut().zip(plan.required_input_ordering()) {
        let Some(required) = required.map(|it| it.into_single()) else { continue };
        if !input.equivalence_properties().ordering_satisfy_requirement(required.clone())? {
            let sort = SortExec::new(required.into(), Arc::clone(input));
            (*input, is_changed) = (Arc::new(sort.with_preserve_partitioning(true)), true);
        }
    }
    is_changed.then(|| replace_children_if_necessary(Arc::clone(plan), inputs)).transpose()
}
