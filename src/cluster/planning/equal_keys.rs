//! Exchanges that are redundant only because of an equality that an earlier stage has established.
//!
//! After a join on `a = b`, rows that are partitioned by `a` are also partitioned by `b`. A later
//! stage does not know this. Ballista plans it again, and puts the missing exchange inside the
//! stage, where a task sees only some of its input.

use std::sync::Arc;

use ballista_core::execution_plans::UnresolvedShuffleExec;
use datafusion::common::Result;
use datafusion::common::tree_node::Transformed;
use datafusion::physical_expr::{Distribution, Partitioning};
use datafusion::physical_plan::joins::{HashJoinExec, PartitionMode};
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::{
    ChildSatisfactionOptions, ExecutionPlan, ExecutionPlanProperties, replace_children_if_necessary,
};

type Plan = Arc<dyn ExecutionPlan>;

/// Adds an exchange to each input whose stage cannot infer that it is partitioned as required.
pub(crate) fn add_exchanges(node: Plan) -> Result<Transformed<Plan>> {
    let required = node.input_distribution_requirements();
    let mut inputs: Vec<Plan> = node.children().into_iter().cloned().collect();
    let mut is_changed = false;
    for (position, input) in inputs.iter_mut().enumerate() {
        let Some(Distribution::KeyPartitioned(keys)) = required.child_distribution(position) else {
            continue;
        };
        let is_met = |input: &Plan| {
            let options = ChildSatisfactionOptions::new().with_allow_subset(true);
            required
                .child_satisfaction(position, input.as_ref(), options)
                .map(|it| it.is_satisfied())
        };
        let count = input.output_partitioning().partition_count();
        if count == 1 || !is_met(input)? || is_met(&within_stage(input)?)? {
            continue;
        }
        let partitioning = Partitioning::Hash(keys.clone(), count);
        let exchange: Plan = Arc::new(RepartitionExec::try_new(Arc::clone(input), partitioning)?);
        *input = match input.output_ordering().cloned() {
            Some(order) => {
                Arc::new(SortExec::new(order, exchange).with_preserve_partitioning(true))
            }
            None => exchange,
        };
        is_changed = true;
    }
    Ok(Transformed::new_transformed(replace_children_if_necessary(node, inputs)?, is_changed))
}

/// The top stage of a plan, with readers in place of the stages that are shuffled or broadcast to
/// it.
fn within_stage(plan: &Plan) -> Result<Plan> {
    let reader = |stage: &Plan| -> Plan {
        Arc::new(UnresolvedShuffleExec::new(0, stage.schema(), stage.output_partitioning().clone()))
    };
    if plan.is::<RepartitionExec>() {
        return Ok(reader(plan));
    }
    let mode = plan.downcast_ref::<HashJoinExec>().map(|join| *join.partition_mode());
    let inputs = plan.children().into_iter().enumerate().map(|(position, input)| match position {
        0 if mode == Some(PartitionMode::CollectLeft) => Ok(reader(input)),
        _ if input.output_partitioning().partition_count() == 1 => Ok(Arc::clone(input)),
        _ => within_stage(input),
    });
    replace_children_if_necessary(Arc::clone(plan), inputs.collect::<Result<_>>()?)
}
