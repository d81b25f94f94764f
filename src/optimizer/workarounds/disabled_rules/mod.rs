//! Workaround: physical optimizer rules of DataFusion are skipped for plans that they would break.
//!
//! Each submodule describes the defects of one rule and recognizes the affected plans.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::ExecutionPlan;

use crate::Plan;

mod aggregate_statistics;
mod limited_distinct;
mod projection_pushdown;
mod topk_aggregation;

type Rule = Arc<dyn PhysicalOptimizerRule + Send + Sync>;

/// Wraps a rule with known defects so that it skips the affected plans. Others are returned as is.
pub(crate) fn guard_rule(rule: Rule) -> Rule {
    match rule.name() {
        "aggregate_statistics" => Arc::new(GuardedRule {
            rule,
            is_wrong_for: aggregate_statistics::is_wrong_for,
            apply: apply_unchanged,
        }),
        // The name of `TopKAggregation`.
        "LimitAggregation" => Arc::new(GuardedRule {
            rule,
            is_wrong_for: topk_aggregation::is_wrong_for,
            apply: apply_unchanged,
        }),
        "LimitedDistinctAggregation" => Arc::new(GuardedRule {
            rule,
            is_wrong_for: limited_distinct::is_wrong_for,
            apply: apply_unchanged,
        }),
        "ProjectionPushdown" => Arc::new(GuardedRule {
            rule,
            is_wrong_for: projection_pushdown::is_wrong_for,
            apply: projection_pushdown::apply,
        }),
        _ => rule,
    }
}

#[derive(Debug)]
struct GuardedRule {
    rule: Rule,
    is_wrong_for: fn(&Plan) -> Result<bool>,
    apply: fn(&Rule, Plan, &ConfigOptions) -> Result<Plan>,
}

fn apply_unchanged(rule: &Rule, plan: Plan, config: &ConfigOptions) -> Result<Plan> {
    rule.optimize(plan, config)
}

impl PhysicalOptimizerRule for GuardedRule {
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
        if (self.is_wrong_for)(&plan)? {
            crate::trace::record_rule("disabled_rules");
            Ok(plan)
        } else {
            (self.apply)(&self.rule, plan, config)
        }
    }
}
