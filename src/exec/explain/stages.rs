//! Splits a plan into stages at its exchanges, for EXPLAIN STAGES, EXPLAIN ANALYZE and progress.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::common::Statistics;
use datafusion::common::stats::Precision;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::joins::PartitionMode;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::sorts::sort_preserving_merge::SortPreservingMergeExec;
use datafusion::physical_plan::statistics::{StatisticsArgs, StatisticsContext};
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties, Partitioning};
use swath_common::traverse::Traverse;

use super::columns::{ColumnNames, as_file_scan};
use super::expr::{Sql, order, print_all};
use super::metrics::{measure, operator_seconds};
use super::operator::{describe, file_fallback_mark, skip_wrappers};
use super::scan;
use crate::aggregate_cache::AggregateCacheExec;
use crate::external_sort::SortedMergeExec;
use crate::hash_aggregate::HashAggregateExec;
use crate::hash_join::SharedHashJoinExec;
use crate::loop_join::LoopJoinExec;
use crate::ordered_coalesce;
use crate::parquet_scan::FALLBACK_FILES;
use crate::range_join::RangeJoinExec;
use crate::shared_subplan::SharedSubplanExec;
use crate::stage_graph::{Exchange, Operator, Placement, Scan, Stage, StageGraph, StageNode};

type Plan = Arc<dyn ExecutionPlan>;

/// Splits a plan into stages at its exchanges. With `measured`, includes their metrics so far.
pub fn split(plan: &Plan, measured: bool) -> StageGraph {
    split_after(StageGraph::default(), plan, measured)
}

/// The same for a plan that runs after the stages of `graph`.
pub fn split_after(graph: StageGraph, plan: &Plan, measured: bool) -> StageGraph {
    split_with_shared(graph, plan, measured, HashMap::new())
}

/// The same if `graph` has the stages of some shared subplans, whose IDs are given by identity.
pub fn split_with_shared(
    graph: StageGraph,
    plan: &Plan,
    measured: bool,
    shared: HashMap<usize, usize>,
) -> StageGraph {
    let mut splitter = StageSplitter { graph, measured, shared, names: ColumnNames::default() };
    splitter.stage(plan, Exchange::Answer, None);
    splitter.graph
}

struct StageSplitter {
    graph: StageGraph,
    measured: bool,
    /// The stage ID of each shared subplan, by its identity.
    shared: HashMap<usize, usize>,
    names: ColumnNames,
}

impl StageSplitter {
    /// Adds the stage whose root is `top`, after the stages that it reads. Returns its ID. The time
    /// of the `sender`, the operator of its exchange, counts as that of the stage.
    fn stage(&mut self, top: &Plan, exchange: Exchange, sender: Option<&Plan>) -> usize {
        let top = skip_wrappers(top);
        let mut nodes = Vec::new();
        let source = self.walk(top, &mut nodes, false);
        let estimate = StatisticsContext::new().compute(top.as_ref(), &StatisticsArgs::new()).ok();
        let estimate = |select: fn(&Statistics) -> Precision<usize>| {
            estimate
                .as_ref()
                .and_then(|statistics| select(statistics).get_value().map(|value| *value as u64))
        };
        let row_estimate = estimate(|statistics| statistics.num_rows);
        let mut measured = self.measured.then(|| measure(top, &nodes));
        if let Some(measured) = &mut measured
            && let Some(metrics) = sender.and_then(|sender| sender.metrics())
        {
            measured.work_seconds += operator_seconds(&metrics);
        }
        let id = self.graph.stages.len() + 1;
        self.graph.stages.push(Stage {
            row_estimate,
            len_estimate_bytes: estimate(|statistics| statistics.total_byte_size)
                .or_else(|| Some(row_estimate?.saturating_mul(row_len_bytes(top)))),
            measured,
            ..new_stage(id, top, source, exchange, &nodes, &self.names)
        });
        id
    }

    /// Describes the operators of a stage from `node` down, and adds them to `nodes`.
    fn walk(&mut self, node: &Plan, nodes: &mut Vec<Plan>, is_broadcast: bool) -> StageNode {
        let node = skip_wrappers(node);
        if let Some((input, exchange)) = as_exchange(node, is_broadcast, &self.names) {
            let Some(shared) = node.downcast_ref().map(SharedSubplanExec::identity) else {
                return StageNode::Stage(self.stage(&input, exchange, Some(node)));
            };
            let known = self.shared.get(&shared).copied();
            let id = known.unwrap_or_else(|| self.stage(&input, exchange, None));
            self.shared.insert(shared, id);
            return StageNode::Stage(id);
        }
        let children = node.children();
        let broadcasts = SharedHashJoinExec::original(node)
            .is_some_and(|join| *join.partition_mode() == PartitionMode::CollectLeft)
            || node.downcast_ref::<RangeJoinExec>().is_some_and(RangeJoinExec::broadcasts);
        let inputs = match node.downcast_ref().and_then(HashAggregateExec::exchange) {
            Some(partitioning) => {
                let exchange = partitioning_exchange(partitioning, &self.names.of_input(node));
                vec![StageNode::Stage(self.stage(children[0], exchange, None))]
            }
            None => (children.iter().enumerate())
                .map(|(idx, child)| self.walk(child, nodes, broadcasts && idx == 0))
                .collect(),
        };
        nodes.push(Arc::clone(node));
        let mut operator = new_operator(node, inputs, &self.names);
        if self.measured
            && let Some(metrics) = node.metrics()
        {
            let fallbacks = metrics.sum_by_name(FALLBACK_FILES).map_or(0, |it| it.as_usize());
            operator.mark = file_fallback_mark(fallbacks);
            operator.row_count = metrics.output_rows().map(|count| count as u64);
            operator.seconds = Some(operator_seconds(&metrics));
        }
        StageNode::Operator(Box::new(operator))
    }
}

fn new_operator(node: &Plan, inputs: Vec<StageNode>, names: &ColumnNames) -> Operator {
    let is_join = SharedHashJoinExec::original(node).is_some()
        || node.is::<RangeJoinExec>()
        || node.is::<LoopJoinExec>();
    Operator {
        description: describe(node, names),
        main_input: usize::from(is_join),
        inputs,
        ..Operator::default()
    }
}

/// A stage without estimates and metrics.
fn new_stage(
    id: usize,
    top: &Plan,
    source: StageNode,
    exchange: Exchange,
    nodes: &[Plan],
    names: &ColumnNames,
) -> Stage {
    Stage {
        task_count: top.output_partitioning().partition_count(),
        scans: nodes.iter().flat_map(scans_below).collect(),
        columns: names.of(top),
        ..Stage::new(id, source, exchange)
    }
}

/// The estimated size of one output row of an operator.
fn row_len_bytes(node: &Plan) -> u64 {
    const STRING_LEN_BYTES: usize = 24;
    let schema = node.schema();
    let widths = schema.fields().iter().map(|field| field.data_type().primitive_width());
    widths.map(|width| width.unwrap_or(STRING_LEN_BYTES) as u64).sum()
}

/// Adds a stage that Ballista has planned. `input` returns the ID of the stage that a node reads, if
/// the node is a shuffle reader. `exchange` receives the output columns of the stage.
pub fn add_planned_stage(
    graph: &mut StageGraph,
    top: &Plan,
    id: usize,
    exchange: impl FnOnce(&[Sql]) -> Exchange,
    input: &dyn Fn(&Plan) -> Option<usize>,
) {
    let names = ColumnNames::default();
    let _ = top.apply(|node| {
        let read = input(node).and_then(|id| graph.stages.iter().find(|stage| stage.id == id));
        if let Some(stage) = read
            && stage.columns.len() == node.schema().fields().len()
        {
            names.set(node, Arc::clone(&stage.columns));
        }
        Ok(TreeNodeRecursion::Continue)
    });
    let mut nodes = Vec::new();
    let source = walk_planned(top, &mut nodes, input, &names);
    let mut stage = new_stage(id, top, source, exchange(&names.of(top)), &nodes, &names);
    let has_one_task = stage.task_count == 1;
    stage.placement = Some(if has_one_task { Placement::OneTask } else { Placement::Executors });
    graph.stages.push(stage);
}

fn walk_planned(
    node: &Plan,
    nodes: &mut Vec<Plan>,
    input: &dyn Fn(&Plan) -> Option<usize>,
    names: &ColumnNames,
) -> StageNode {
    let node = skip_wrappers(node);
    // A gather or merge of an input stage is already shown as the exchange of that stage.
    let gathered = || input(&as_exchange(node, false, names)?.0);
    if let Some(id) = input(node).or_else(gathered) {
        return StageNode::Stage(id);
    }
    let children = node.children().into_iter();
    let inputs = children.map(|child| walk_planned(child, nodes, input, names)).collect();
    nodes.push(Arc::clone(node));
    StageNode::Operator(Box::new(new_operator(node, inputs, names)))
}

/// The exchange that partitions rows with these columns.
pub fn partitioning_exchange(partitioning: &Partitioning, columns: &[Sql]) -> Exchange {
    match partitioning {
        Partitioning::Hash(keys, into) => {
            let keys = print_all(keys, columns).iter().map(Sql::to_string).collect();
            Exchange::Hash { keys, into: *into }
        }
        other => Exchange::Deal { into: other.partition_count() },
    }
}

/// The exchange that merges rows with these columns.
pub fn merge_exchange(merge: &SortPreservingMergeExec, columns: &[Sql]) -> Exchange {
    Exchange::Merge { order: order(merge.expr(), columns) }
}

/// The input and the kind of an exchange, or `None` if the node is not one.
fn as_exchange(node: &Plan, is_broadcast: bool, names: &ColumnNames) -> Option<(Plan, Exchange)> {
    if let Some(exchange) = node.downcast_ref::<RepartitionExec>() {
        let input = Arc::clone(exchange.input());
        return Some((
            input,
            partitioning_exchange(exchange.partitioning(), &names.of_input(node)),
        ));
    }
    if let Some(shared) = node.downcast_ref::<SharedSubplanExec>() {
        return Some((Arc::clone(shared.inner()), Exchange::Gather));
    }
    if let Some(gather) = node.downcast_ref::<CoalescePartitionsExec>() {
        let exchange = if is_broadcast { Exchange::Broadcast } else { Exchange::Gather };
        return Some((Arc::clone(gather.input()), exchange));
    }
    if let Some(input) = ordered_coalesce::MorselExec::batch_input(node) {
        return Some((
            Arc::clone(input),
            partitioning_exchange(node.output_partitioning(), &names.of(input)),
        ));
    }
    if let Some(input) = ordered_coalesce::concurrent_input(node) {
        return Some((Arc::clone(input), Exchange::Gather));
    }
    let merge = SortedMergeExec::original(node)?;
    Some((Arc::clone(merge.input()), merge_exchange(merge, &names.of_input(node))))
}

/// The file scans of an operator: itself, or those that an aggregate cache replaces.
fn scans_below(node: &Plan) -> Vec<Scan> {
    if let Some(reuse) = node.downcast_ref::<AggregateCacheExec>() {
        let mut scans = Vec::new();
        let _ = reuse.template().apply(|node| {
            scans.extend(scans_below(node));
            Ok(TreeNodeRecursion::Continue)
        });
        return scans;
    }
    as_file_scan(node).map(scan::summarize).into_iter().collect()
}
