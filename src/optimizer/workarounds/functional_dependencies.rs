//! Workaround: the rules that rely on functional dependencies get corrected ones.
//! [`swath_plan::dependencies`] describes the defects.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::{Distinct, LogicalPlan};
use datafusion::optimizer::{OptimizerConfig, OptimizerRule};
use swath_plan::dependencies::{recompute, with_own_keys};

/// Before a rule that relies on keys: leaves an aggregate only its group key, and UNNEST no key.
#[derive(Debug)]
pub(crate) struct RecomputeDependencies;

impl OptimizerRule for RecomputeDependencies {
    fn name(&self) -> &str {
        "functional_dependencies"
    }

    fn rewrite(
        &self,
        plan: LogicalPlan,
        _: &dyn OptimizerConfig,
    ) -> Result<Transformed<LogicalPlan>> {
        recompute(plan)
    }
}

/// Applies the rule that removes a redundant DISTINCT, with corrected dependencies. That rule
/// creates aggregates itself, bottom-up.
pub(crate) fn distinct(
    rule: &dyn OptimizerRule,
    plan: LogicalPlan,
    config: &dyn OptimizerConfig,
) -> Result<Transformed<LogicalPlan>> {
    match plan {
        LogicalPlan::Distinct(Distinct::All(input))
            if !input.schema().functional_dependencies().is_empty() =>
        {
            let input = with_own_keys(Arc::unwrap_or_clone(input))?.data;
            rule.rewrite(LogicalPlan::Distinct(Distinct::All(Arc::new(input))), config)
        }
        plan => rule.rewrite(plan, config),
    }
}
