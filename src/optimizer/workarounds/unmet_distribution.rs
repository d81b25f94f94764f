//! DataFusion can lose track of the partitioning when a key turns out to be constant, and then
//! builds a plan that its own sanity check rejects. This rule finds such a plan first, so that the
//! planner can use a single partition.

use datafusion::common::config::ConfigOptions;
use datafusion::common::{DataFusionError, Result};
use datafusion::physical_plan::ChildSatisfactionOptions;
use swath_common::error::{Detail, Error};

use crate::rule::OperatorRule;
use crate::tree::Plan;

pub(crate) const RULE: OperatorRule =
    OperatorRule { name: "unmet_distribution", replacement: check };

fn check(plan: &Plan, _: &ConfigOptions) -> Result<Option<Plan>> {
    let required = plan.input_distribution_requirements();
    for (position, input) in plan.children().into_iter().enumerate() {
        let options = ChildSatisfactionOptions::new().with_allow_subset(true);
        if !required.child_satisfaction(position, input.as_ref(), options)?.is_satisfied() {
            let message = format!("the input of {} is not partitioned as it requires", plan.name());
            return Err(Error::internal(message).with_detail(Detail::UnmetDistribution).into());
        }
    }
    Ok(None)
}

/// Whether [`RULE`] has rejected the plan.
pub(crate) fn is_unmet(error: &DataFusionError) -> bool {
    let DataFusionError::External(cause) = error.find_root() else { return false };
    cause.downcast_ref::<Error>().is_some_and(|inner| inner.has_detail(&Detail::UnmetDistribution))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use datafusion::arrow::datatypes::Schema;
    use datafusion::physical_plan::empty::EmptyExec;
    use datafusion::physical_plan::limit::GlobalLimitExec;

    use super::*;

    #[test]
    fn a_global_limit_over_several_partitions_is_rejected() {
        for (partitions, is_rejected) in [(1, false), (2, true)] {
            let input = EmptyExec::new(Arc::new(Schema::empty())).with_partitions(partitions);
            let plan: Plan = Arc::new(GlobalLimitExec::new(Arc::new(input), 0, Some(1)));
            let checked = check(&plan, &ConfigOptions::default());
            assert_eq!(checked.is_err_and(|error| is_unmet(&error.context("a rule"))), is_rejected);
        }
    }
}
