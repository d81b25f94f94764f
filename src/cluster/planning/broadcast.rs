//! Broadcast join selection: a small build side goes to every task, and neither input is shuffled.
//!
//! Ballista makes the same choice, but only after the exchanges have been planned, and then keeps
//! both of them. This rule anticipates it for either input, with Ballista's limit and size estimate.

use std::sync::Arc;

use ballista_core::config::BallistaConfig;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{JoinType, Result};
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::joins::{HashJoinExec, PartitionMode};
use datafusion::physical_plan::statistics::StatisticsContext;
use datafusion::physical_plan::{ExecutionPlan, StatisticsArgs};
use swath_common::traverse::Traverse;
use swath_optimizer::PlanTarget;

type Plan = Arc<dyn ExecutionPlan>;

/// The assumed width of a value that is not a number or a date.
const OTHER_WIDTH_BYTES: usize = 32;

/// The physical rules for a cluster plan.
pub fn physical_rules() -> Vec<Arc<dyn PhysicalOptimizerRule + Send + Sync>> {
    let mut rules = swath_optimizer::physical(PlanTarget::Cluster);
    if let Some(position) = rules.iter().position(|rule| rule.name() == "join_selection") {
        rules.insert(position + 1, Arc::new(BroadcastJoins));
        rules.insert(position + 1, Arc::new(super::holistic::SinglePhase));
    }
    rules
}

#[derive(Debug)]
struct BroadcastJoins;

impl PhysicalOptimizerRule for BroadcastJoins {
    fn name(&self) -> &str {
        "broadcast_joins"
    }

    fn schema_check(&self) -> bool {
        true
    }

    fn optimize(&self, plan: Plan, _: &ConfigOptions) -> Result<Plan> {
        plan.transform_up(|node| {
            let Some(join) = node.downcast_ref::<HashJoinExec>() else {
                return Ok(Transformed::no(node));
            };
            let join_type = *join.join_type();
            if *join.partition_mode() != PartitionMode::Partitioned {
                Ok(Transformed::no(node))
            } else if can_broadcast(join.left(), join_type) {
                let join = join.builder().with_partition_mode(PartitionMode::CollectLeft);
                join.build_exec().map(Transformed::yes)
            } else if !join.null_aware && can_broadcast(join.right(), join_type.swap()) {
                join.swap_inputs(PartitionMode::CollectLeft).map(Transformed::yes)
            } else {
                Ok(Transformed::no(node))
            }
        })
        .data()
    }
}

/// Whether an input is small, and the result of a join with it on the left does not depend on which
/// of its rows have a match.
fn can_broadcast(input: &Plan, join_type: JoinType) -> bool {
    use JoinType::{Inner, Right, RightAnti, RightMark, RightSemi};
    let limit = BallistaConfig::default().broadcast_join_threshold_bytes();
    matches!(join_type, Inner | Right | RightSemi | RightAnti | RightMark)
        && estimate_bytes(input).is_some_and(|bytes| (1..limit).contains(&bytes))
}

pub(crate) fn estimate_bytes(plan: &Plan) -> Option<usize> {
    let statistics =
        StatisticsContext::new().compute(plan.as_ref(), &StatisticsArgs::new()).ok()?;
    if let Some(bytes) = statistics.total_byte_size.get_value().filter(|bytes| **bytes > 0) {
        return Some(*bytes);
    }
    let width = |data_type: &DataType| match data_type {
        DataType::Boolean => Some(1),
        DataType::Date32 => Some(4),
        other => other.primitive_width().filter(|_| other.is_numeric()),
    };
    let schema = plan.schema();
    let widths = schema.fields().iter().map(|field| width(field.data_type()));
    let row_bytes: usize = widths.map(|width| width.unwrap_or(OTHER_WIDTH_BYTES)).sum();
    Some(statistics.num_rows.get_value()?.saturating_mul(row_bytes.max(8)))
}
