//! Broadcast join selection: a small build side goes to every task, and neither input is shuffled.
//!
//! This rule decides from estimates, before exchanges are planned. `measured_join` may still turn a
//! shuffled join into a broadcast.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Schema};
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{JoinType, Result};
use datafusion::physical_expr::Distribution;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::joins::{HashJoinExec, PartitionMode};
use datafusion::physical_plan::statistics::StatisticsContext;
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties, StatisticsArgs};
use swath_common::traverse::Traverse;
use swath_optimizer::PlanTarget;
use swath_optimizer::thresholds::Threshold;

type Plan = Arc<dyn ExecutionPlan>;

/// A build side must be smaller to be sent to every task.
pub(super) const BROADCAST_LEN_MAX_BYTES: u32 = 128 << 20;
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

    fn optimize(&self, plan: Plan, options: &ConfigOptions) -> Result<Plan> {
        // A single task needs no exchange for any join.
        if options.execution.target_partitions == 1 {
            return Ok(plan);
        }
        plan.transform_up(|node| {
            let Some(join) = node.downcast_ref::<HashJoinExec>() else {
                return Ok(Transformed::no(node));
            };
            let join_type = *join.join_type();
            // NOT IN must know whether any row of an input has NULL.
            let mode = if join.null_aware || can_broadcast(join.left(), join_type) {
                PartitionMode::CollectLeft
            } else if can_broadcast(join.right(), join_type.swap()) {
                return join.swap_inputs(PartitionMode::CollectLeft).map(Transformed::yes);
            } else {
                PartitionMode::Partitioned
            };
            if *join.partition_mode() == mode {
                return Ok(Transformed::no(node));
            }
            join.builder().with_partition_mode(mode).build_exec().map(Transformed::yes)
        })
        .data()
    }
}

/// Whether an input is small, and each task can join it by itself as the left input.
fn can_broadcast(input: &Plan, join_type: JoinType) -> bool {
    let limit = Threshold::new(BROADCAST_LEN_MAX_BYTES).get();
    !tracks_left_matches(join_type)
        && estimate_bytes(input).is_some_and(|bytes| bytes > 0 && (bytes as f64) < limit)
}

/// Whether the output of a join depends on which left rows have a match.
pub(super) fn tracks_left_matches(join_type: JoinType) -> bool {
    use JoinType::{Full, Left, LeftAnti, LeftMark, LeftSemi};
    matches!(join_type, Left | Full | LeftSemi | LeftAnti | LeftMark)
}

/// Whether each task of an operator reads all of the input at a position.
pub(super) fn is_broadcast(operator: &Plan, position: usize) -> bool {
    let required = operator.input_distribution_requirements();
    matches!(required.child_distribution(position), Some(Distribution::SinglePartition))
        && (operator.is::<HashJoinExec>() || operator.output_partitioning().partition_count() > 1)
}

pub(crate) fn estimate_bytes(plan: &Plan) -> Option<usize> {
    let statistics =
        StatisticsContext::new().compute(plan.as_ref(), &StatisticsArgs::new()).ok()?;
    if let Some(bytes) = statistics.total_byte_size.get_value().filter(|bytes| **bytes > 0) {
        return Some(*bytes);
    }
    Some(statistics.num_rows.get_value()?.saturating_mul(estimate_row_bytes(&plan.schema())))
}

pub(super) fn estimate_row_bytes(schema: &Schema) -> usize {
    let width = |data_type: &DataType| match data_type {
        DataType::Boolean => Some(1),
        DataType::Date32 => Some(4),
        other => other.primitive_width().filter(|_| other.is_numeric()),
    };
    let widths = schema.fields().iter().map(|field| width(field.data_type()));
    widths.map(|width| width.unwrap_or(OTHER_WIDTH_BYTES)).sum::<usize>().max(8)
}
