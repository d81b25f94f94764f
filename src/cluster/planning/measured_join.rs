//! Joins that are planned again once the size of one input is known.
//!
//! An estimate after a filter or an aggregate can be a million times too large. Such an input runs
//! as a job of its own, and if its result is small, the other input is not shuffled.
//!
//! ```text
//! join(shuffle(uncertain), shuffle(other))  ->  join(broadcast(result), other)
//!                                           or  join(shuffle(result), shuffle(other))
//! ```
//!
//! Invariant: the operators above the join get the partitioning that they were planned for.

use std::sync::Arc;

use datafusion::common::{Result, internal_err};
use datafusion::physical_expr::expressions::UnKnownColumn;
use datafusion::physical_expr::{Distribution, Partitioning};
use datafusion::physical_plan::aggregates::AggregateExec;
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::joins::{HashJoinExec, PartitionMode};
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::union::InterleaveExec;
use datafusion::physical_plan::{
    ExecutionPlan, ExecutionPlanProperties, replace_children_if_necessary,
};
use swath_common::traverse::Traverse;

use super::broadcast::{
    BROADCAST_LEN_MAX_BYTES, estimate_bytes, estimate_row_bytes, tracks_left_matches,
};
use super::outline::is_gather;
use crate::work::{Work, WorkExec};

type Plan = Arc<dyn ExecutionPlan>;

/// An input is measured only if its estimate is at most this many times that of the other. If it
/// is large after all, it has been written once more.
const ESTIMATE_RATIO_MAX: usize = 2;

/// One input of a shuffled join in a plan without scalar subqueries.
#[derive(Debug, Clone, Copy)]
pub(crate) struct UncertainInput {
    /// The position of the join in [`list_joins`].
    position: usize,
    /// 0 for the left input, and 1 for the right one.
    side: usize,
}

/// What became of an [`UncertainInput`].
#[derive(Debug, Clone, Copy)]
pub(crate) struct MeasuredInput {
    pub(crate) input: UncertainInput,
    pub(crate) row_count: usize,
    pub(crate) is_broadcast: bool,
}

impl UncertainInput {
    /// The lowest input that is worth measuring.
    pub(crate) fn find(plan: &Plan) -> Option<Self> {
        let joins = list_joins(plan).into_iter().enumerate();
        let mut inputs = joins.filter_map(|(position, join)| {
            Some(UncertainInput { position, side: choose_side(join)? })
        });
        // A window above the join may rely on a constant that only the input shows.
        let can_replan = |input: UncertainInput, is_broadcast| {
            MeasuredInput { input, row_count: 0, is_broadcast }.replan(plan, 0, &[]).is_ok()
        };
        inputs.find(|input| can_replan(*input, true) && can_replan(*input, false))
    }

    /// The plan of the job that computes its rows.
    pub(crate) fn job(self, plan: &Plan) -> Plan {
        Arc::clone(skip_exchange(list_joins(plan)[self.position].children()[self.side]))
    }

    /// Decides on the join. Each task of the other input would build its own hash table.
    pub(crate) fn measure(
        self,
        plan: &Plan,
        row_count: usize,
        written_bytes: usize,
        threshold_divisor: u32,
    ) -> MeasuredInput {
        let inputs = list_joins(plan)[self.position].children();
        let other = skip_exchange(inputs[1 - self.side]);
        // The written rows may be compressed.
        let row_bytes = estimate_row_bytes(&inputs[self.side].schema());
        let len_bytes = written_bytes.max(row_count.saturating_mul(row_bytes));
        let sent_bytes = len_bytes.saturating_mul(other.output_partitioning().partition_count());
        let is_broadcast = len_bytes < BROADCAST_LEN_MAX_BYTES.div_ceil(threshold_divisor) as usize
            && estimate_bytes(other).is_none_or(|shuffled_bytes| sent_bytes < shuffled_bytes);
        MeasuredInput { input: self, row_count, is_broadcast }
    }
}

impl MeasuredInput {
    /// The plan in which the join reads the result of a job, at these encoded locations.
    pub(crate) fn replan(self, plan: &Plan, job: usize, locations: &[Vec<u8>]) -> Result<Plan> {
        let node = list_joins(plan)[self.input.position];
        let Some(join) = node.downcast_ref::<HashJoinExec>() else {
            return internal_err!("expected a join");
        };
        let side = self.input.side;
        let mut inputs = Vec::from_iter(node.children().into_iter().cloned());
        let partition_count = node.output_partitioning().partition_count();
        let row_estimate = Some(self.row_count);
        let work = Work::Read { job, schema: inputs[side].schema(), row_estimate };
        if !self.is_broadcast {
            let result = WorkExec::on_messages(work, locations, partition_count)?;
            let keys = join.on().iter().map(|(left, right)| Arc::clone([left, right][side]));
            let partitioning = Partitioning::Hash(keys.collect(), partition_count);
            inputs[side] = Arc::new(RepartitionExec::try_new(result, partitioning)?);
            let shuffled = replace_children_if_necessary(Arc::clone(node), inputs)?;
            return replace_join(plan, node, false, &|_| Ok(Arc::clone(&shuffled)));
        }
        let result = WorkExec::on_messages(work, locations, 1)?;
        inputs[side] = Arc::new(CoalescePartitionsExec::new(result));
        inputs[1 - side] = Arc::clone(skip_exchange(&inputs[1 - side]));
        let builder = join.builder().with_partition_mode(PartitionMode::CollectLeft);
        let join = builder.with_new_children(inputs)?.build()?;
        let broadcast: Plan =
            if side == 0 { Arc::new(join) } else { join.swap_inputs(PartitionMode::CollectLeft)? };
        replace_join(plan, node, false, &|is_partitioning_used| {
            let broadcast = Arc::clone(&broadcast);
            if is_partitioning_used { partition_like(broadcast, node) } else { Ok(broadcast) }
        })
    }
}

/// The hash joins of a plan, each after those below it.
fn list_joins(plan: &Plan) -> Vec<&Plan> {
    let mut joins = Vec::new();
    let mut pending = vec![plan];
    while let Some(node) = pending.pop() {
        if node.is::<HashJoinExec>() {
            joins.push(node);
        }
        pending.extend(node.children());
    }
    joins.reverse();
    joins
}

/// The input of uncertain size whose broadcast would spare the other one its shuffle.
fn choose_side(node: &Plan) -> Option<usize> {
    let join = node.downcast_ref::<HashJoinExec>()?;
    if *join.partition_mode() != PartitionMode::Partitioned
        || node.output_partitioning().partition_count() < 2
        || node.output_ordering().is_some()
        || node.fetch().is_some()
    {
        return None;
    }
    let inputs = [join.left(), join.right()];
    let estimates = inputs.map(|input| estimate_bytes(input).unwrap_or(usize::MAX));
    let join_types = [*join.join_type(), join.join_type().swap()];
    let is_worth_measuring = |side: &usize| {
        let other = 1 - side;
        !tracks_left_matches(join_types[*side])
            && inputs[other].is::<RepartitionExec>()
            && estimates[*side] / ESTIMATE_RATIO_MAX <= estimates[other]
            && has_uncertain_size(inputs[*side])
    };
    [0, 1].into_iter().filter(is_worth_measuring).min_by_key(|side| estimates[*side])
}

fn has_uncertain_size(input: &Plan) -> bool {
    let drops_rows = |node: &Plan| {
        node.is::<FilterExec>() || node.is::<AggregateExec>() || node.is::<HashJoinExec>()
    };
    input.exists(|node| Ok(drops_rows(node))).unwrap_or(false)
}

fn skip_exchange(input: &Plan) -> &Plan {
    input.downcast_ref::<RepartitionExec>().map_or(input, RepartitionExec::input)
}

/// `replace` learns whether an operator above the join relies on its partitioning.
fn replace_join(
    node: &Plan,
    join: &Plan,
    is_partitioning_used: bool,
    replace: &dyn Fn(bool) -> Result<Plan>,
) -> Result<Plan> {
    if Arc::ptr_eq(node, join) {
        return replace(is_partitioning_used);
    }
    let is_exchange = node.is::<RepartitionExec>() || is_gather(node);
    let required = node.input_distribution_requirements();
    let mut inputs = Vec::new();
    for (input, required) in node.children().into_iter().zip(required.per_child_distributions()) {
        let needs_keys = node.is::<InterleaveExec>()
            || !matches!(
                required,
                Distribution::UnspecifiedDistribution | Distribution::SinglePartition
            );
        let is_used = !is_exchange && (is_partitioning_used || needs_keys);
        inputs.push(replace_join(input, join, is_used, replace)?);
    }
    replace_children_if_necessary(Arc::clone(node), inputs)
}

fn partition_like(plan: Plan, model: &Plan) -> Result<Plan> {
    match model.output_partitioning() {
        Partitioning::Hash(keys, _) if !keys.iter().any(|key| key.is::<UnKnownColumn>()) => {
            Ok(Arc::new(RepartitionExec::try_new(plan, model.output_partitioning().clone())?))
        }
        _ => internal_err!("the keys of a join are not among its columns"),
    }
}
