//! Rules of DataFusion (55.2) that are left out where they would make a plan wrong.
//!
//! - `TopKAggregation` has an aggregate keep only the groups that a LIMIT above it wants. It passes windows on its way
//!   down, which then counted and ranked just those. And it makes room for all of them at once, however many a LIMIT allows.
//! - `ProjectionPushdown` takes columns from below a merge join, whose condition goes on naming them by their old numbers.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::TreeNode;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::joins::SortMergeJoinExec;

use super::{Plan, has_windows};
use crate::exec::in_turn::HEAD_ROWS_MAX;

type Rule = Arc<dyn PhysicalOptimizerRule + Send + Sync>;

/// The same rule, kept from such plans if it is one of these.
pub(super) fn where_wrong(rule: Rule) -> Rule {
    match rule.name() {
        "LimitAggregation" => Arc::new(LeftOut { rule, is_wrong_for: has_windows_or_long_heads }),
        "ProjectionPushdown" => Arc::new(LeftOut { rule, is_wrong_for: merges_by_a_condition }),
        _ => rule,
    }
}

fn has_windows_or_long_heads(plan: &Plan) -> Result<bool> {
    Ok(has_windows(plan)? || plan.exists(|node| Ok(node.fetch() > Some(HEAD_ROWS_MAX)))?)
}

fn merges_by_a_condition(plan: &Plan) -> Result<bool> {
    plan.exists(|node| {
        Ok(node.downcast_ref::<SortMergeJoinExec>().is_some_and(|join| join.filter().is_some()))
    })
}

#[derive(Debug)]
struct LeftOut {
    rule: Rule,
    is_wrong_for: fn(&Plan) -> Result<bool>,
}

impl PhysicalOptimizerRule for LeftOut {
    fn name(&self) -> &str {
        self.rule.name()
    }

    fn schema_check(&self) -> bool {
        self.rule.schema_check()
    }

    fn optimize(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        config: &ConfigOptions,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        if (self.is_wrong_for)(&plan)? { Ok(plan) } else { self.rule.optimize(plan, config) }
    }
}
