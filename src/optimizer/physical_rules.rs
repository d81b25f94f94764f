//! The physical rules in their order. Each runs once.
//!
//! A rule has a trigger if it rebuilds operators or derives their properties where it changes
//! nothing. The others only look for their operators, which is all that a trigger would do.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_optimizer::aggregate_statistics::AggregateStatistics;
use datafusion::physical_optimizer::combine_partial_final_agg::CombinePartialFinalAggregate;
use datafusion::physical_optimizer::ensure_coop::EnsureCooperative;
use datafusion::physical_optimizer::ensure_requirements::EnsureRequirements;
use datafusion::physical_optimizer::filter_pushdown::FilterPushdown;
use datafusion::physical_optimizer::hash_join_buffering::HashJoinBuffering;
use datafusion::physical_optimizer::join_selection::JoinSelection;
use datafusion::physical_optimizer::limit_pushdown::LimitPushdown;
use datafusion::physical_optimizer::limit_pushdown_past_window::LimitPushPastWindows;
use datafusion::physical_optimizer::limited_distinct_aggregation::LimitedDistinctAggregation;
use datafusion::physical_optimizer::output_requirements::{
    OutputRequirementExec, OutputRequirements,
};
use datafusion::physical_optimizer::projection_pushdown::ProjectionPushdown;
use datafusion::physical_optimizer::pushdown_sort::PushdownSort;
use datafusion::physical_optimizer::sanity_checker::SanityCheckPlan;
use datafusion::physical_optimizer::topk_aggregation::TopKAggregation;
use datafusion::physical_optimizer::topk_repartition::TopKRepartition;
use datafusion::physical_optimizer::update_aggr_exprs::OptimizeAggregateOrder;
use datafusion::physical_optimizer::window_topn::WindowTopN;
use datafusion::physical_plan::ExecutionPlanProperties;
use datafusion::physical_plan::aggregates::AggregateExec;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::joins::{HashJoinExec, PartitionMode};
use datafusion::physical_plan::projection::ProjectionExec;
use swath_common::traverse::Traverse;

use crate::PlanTarget::{self, Cluster, Local, Plain};
use crate::driver::uses_triggers;
use crate::physical::cached_statistics::CachedStatistics;
use crate::physical::{
    late_materialization, list_unnest, memoize_expr, memory_partitions, nan_pruning,
    partition_wise_aggregate, partitioned_top_n, predicate_reorder, recursive_cte, top_n_filter,
    union_order, unpivot,
};
use crate::small_plan::SmallPlan;
use crate::tree::Plan;
use crate::workarounds::disabled_rules::guard_rule;
use crate::workarounds::filter_barriers::GuardedFilterPushdown;
use crate::workarounds::{
    constant_equivalence, lambda_positions, range_ordering, sort_properties, sort_pushdown,
    unmet_distribution, unmet_ordering,
};

pub(crate) type Rule = Arc<dyn PhysicalOptimizerRule + Send + Sync>;

/// Matches the operators without which a rule cannot change a plan.
type Trigger = fn(&Plan, &ConfigOptions) -> bool;

/// The physical optimizer rules: DataFusion's and ours.
pub fn physical(target: PlanTarget) -> Vec<Rule> {
    let with_barriers = |pushdown: FilterPushdown| rule(GuardedFilterPushdown(Arc::new(pushdown)));
    let entries = [
        rule(partition_wise_aggregate::RULE).only(&[Local]).unless_small(),
        rule(unpivot::RULE).only(&[Local]),
        rule(recursive_cte::RULE),
        rule(lambda_positions::RULE),
        rule(range_ordering::RULE),
        rule(constant_equivalence::RULE),
        rule(sort_pushdown::RULE),
        // The rules before this one do not depend on orderings.
        rule(sort_properties::RULE),
        rule(OutputRequirements::new_add_mode()),
        rule(AggregateStatistics::new()).on(global_aggregate).unless_small(),
        rule(CachedStatistics(JoinSelection::new())).on(undecided_join),
        rule(LimitedDistinctAggregation::new()).unless_small(),
        with_barriers(FilterPushdown::new()).on(|node, _| node.is::<FilterExec>()).unless_small(),
        // After filters are pushed down, and before exchanges are inserted.
        rule(partitioned_top_n::RULE).only(&[Local, Cluster]),
        rule(late_materialization::RULE).only(&[Local]).unless_small(),
        rule(WindowTopN::new()),
        rule(union_order::RULE),
        rule(memory_partitions::RULE).unless_small(),
        rule(CachedStatistics(EnsureRequirements::new())).on(partitions_or_requirements),
        rule(CombinePartialFinalAggregate::new()),
        rule(OptimizeAggregateOrder::new()).on(ordered_aggregate),
        rule(ProjectionPushdown::new()).unless_small(),
        rule(OutputRequirements::new_remove_mode()),
        rule(TopKAggregation::new()).unless_small(),
        rule(LimitPushPastWindows::new()),
        rule(HashJoinBuffering::new()).unless_small(),
        rule(LimitPushdown::new()),
        rule(TopKRepartition::new()).unless_small(),
        rule(ProjectionPushdown::new()).unless_small(),
        rule(PushdownSort::new()).unless_small(),
        rule(EnsureCooperative::new()),
        with_barriers(FilterPushdown::new_post_optimization())
            .on(|node, _| !only_streams(node))
            .unless_small(),
        // After the last filter pushdown.
        rule(nan_pruning::RULE).only(&[Local]).unless_small(),
        rule(top_n_filter::RULE).only(&[Local]).unless_small(),
        rule(list_unnest::RULE).only(&[Local]),
        rule(unmet_ordering::RULE),
        rule(unmet_distribution::RULE),
        rule(SanityCheckPlan::new()),
        rule(predicate_reorder::PredicateReorder).only(&[Local, Plain]),
        rule(memoize_expr::RULE).only(&[Local]),
    ];
    entries.into_iter().filter(|it| it.targets.contains(&target)).map(|it| it.rule).collect()
}

fn global_aggregate(node: &Plan, _: &ConfigOptions) -> bool {
    node.downcast_ref::<AggregateExec>().is_some_and(|it| it.group_expr().is_empty())
}

fn ordered_aggregate(node: &Plan, _: &ConfigOptions) -> bool {
    node.downcast_ref::<AggregateExec>()
        .is_some_and(|it| it.aggr_expr().iter().any(|call| !call.order_bys().is_empty()))
}

/// A join whose build side or partition mode is not chosen yet.
fn undecided_join(node: &Plan, options: &ConfigOptions) -> bool {
    let mode = node.downcast_ref::<HashJoinExec>().map(HashJoinExec::partition_mode);
    mode == Some(&PartitionMode::Auto)
        || node.boundedness().is_unbounded()
        || options.optimizer.join_reordering && node.children().len() > 1
}

fn partitions_or_requirements(node: &Plan, options: &ConfigOptions) -> bool {
    options.execution.target_partitions > 1
        || node.output_partitioning().partition_count() != 1
        || node.fetch().is_some()
        || !only_streams(node)
}

/// Whether an operator is known to need no order or distribution, and to make no dynamic filter.
fn only_streams(node: &Plan) -> bool {
    node.is::<ProjectionExec>()
        || node.is::<FilterExec>()
        || node.is::<OutputRequirementExec>()
            && node.required_input_ordering().iter().all(Option::is_none)
        || node.children().is_empty()
}

struct Entry {
    rule: Rule,
    targets: &'static [PlanTarget],
}

fn rule(rule: impl PhysicalOptimizerRule + Send + Sync) -> Entry {
    Entry { rule: guard_rule(Arc::new(rule)), targets: &[Local, Plain, Cluster] }
}

impl Entry {
    fn only(self, targets: &'static [PlanTarget]) -> Self {
        Entry { targets, ..self }
    }

    /// For a rule that is only for speed, and gains less on a small plan than it costs.
    fn unless_small(self) -> Self {
        self.when(Condition::NotSmall)
    }

    fn on(self, trigger: Trigger) -> Self {
        self.when(Condition::Triggered(trigger))
    }

    fn when(self, condition: Condition) -> Self {
        Entry { rule: Arc::new(ConditionalRule { rule: self.rule, condition }), ..self }
    }
}

#[derive(Debug)]
enum Condition {
    Triggered(Trigger),
    NotSmall,
}

#[derive(Debug)]
struct ConditionalRule {
    rule: Rule,
    condition: Condition,
}

impl PhysicalOptimizerRule for ConditionalRule {
    fn name(&self) -> &str {
        self.rule.name()
    }

    fn schema_check(&self) -> bool {
        self.rule.schema_check()
    }

    fn optimize(&self, plan: Plan, options: &ConfigOptions) -> Result<Plan> {
        let applies = match self.condition {
            Condition::Triggered(trigger) => {
                !uses_triggers(options) || plan.exists(|node| Ok(trigger(node, options)))?
            }
            Condition::NotSmall => !SmallPlan::is_set(options),
        };
        if applies { self.rule.optimize(plan, options) } else { Ok(plan) }
    }
}
