//! EXPLAIN STAGES and EXPLAIN ANALYZE: splits a plan into stages at its exchanges, collects their
//! metrics, and renders them as text.
//!
//! ```text
//! Stage 1: 2 tasks
//!   Scan csv: 12 of 340 files, ... -> Aggregate (partial): sum(amount) by region
//!   exchange: hash(region) into 2 tasks
//! Stage 2: 2 tasks
//!   stage 1 -> Aggregate (final): sum(amount) by region
//!   output: query result
//! ```

use std::collections::HashMap;
use std::fmt::Write;
use std::sync::Arc;

use datafusion::common::Statistics;
use datafusion::common::stats::Precision;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::datasource::source::DataSourceExec;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::joins::PartitionMode;
use datafusion::physical_plan::metrics::{MetricValue, MetricsSet};
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::sorts::sort_preserving_merge::SortPreservingMergeExec;
use datafusion::physical_plan::statistics::{StatisticsArgs, StatisticsContext};
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties, Partitioning};
use swath_common::traverse::Traverse;
use swath_common::units::{format_bytes, format_counted};
use swath_formats::file_source::READ_BYTES;

use super::expr;
use super::operator::{describe, file_fallback_mark, skip_wrappers, summarize_scan};
use crate::aggregate_cache::{AggregateCacheExec, FILES_REUSED};
use crate::external_sort::SortedMergeExec;
use crate::hash_aggregate::HashAggregateExec;
use crate::hash_join::SharedHashJoinExec;
use crate::ordered_coalesce;
use crate::parquet_scan::FALLBACK_FILES;
use crate::range_join::RangeJoinExec;
use crate::shared_subplan::SharedSubplanExec;
use crate::stage_graph::{Exchange, Measured, Placement, Scan, Stage, StageGraph};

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
    let mut splitter = StageSplitter { graph, measured, shared };
    splitter.stage(plan, Exchange::Answer);
    splitter.graph
}

struct StageSplitter {
    graph: StageGraph,
    measured: bool,
    /// The stage ID of each shared subplan, by its identity.
    shared: HashMap<usize, usize>,
}

/// A stage while its operators are collected.
#[derive(Default)]
struct StageBuilder {
    inputs: Vec<usize>,
    pipelines: Vec<Vec<String>>,
    nodes: Vec<Plan>,
}

impl StageSplitter {
    /// Adds the stage whose root is `top`, after the stages that it reads. Returns its ID.
    fn stage(&mut self, top: &Plan, exchange: Exchange) -> usize {
        let top = skip_wrappers(top);
        let mut builder = StageBuilder::default();
        self.walk(top, &mut builder, false);
        let scans = builder.nodes.iter().flat_map(scans_below).collect();
        let estimate = StatisticsContext::new().compute(top.as_ref(), &StatisticsArgs::new()).ok();
        let estimate = |select: fn(&Statistics) -> Precision<usize>| {
            estimate
                .as_ref()
                .and_then(|statistics| select(statistics).get_value().map(|value| *value as u64))
        };
        let row_estimate = estimate(|statistics| statistics.num_rows);
        let id = self.graph.stages.len() + 1;
        self.graph.stages.push(Stage {
            id,
            task_count: top.output_partitioning().partition_count(),
            inputs: builder.inputs,
            scans,
            pipelines: builder.pipelines,
            exchange,
            row_estimate,
            len_estimate_bytes: estimate(|statistics| statistics.total_byte_size)
                .or_else(|| Some(row_estimate?.saturating_mul(row_len_bytes(top)))),
            measured: self.measured.then(|| measure(top, &builder.nodes)),
            placement: None,
        });
        id
    }

    /// Describes an operator in one line, with its output row count if it has run.
    fn describe(&self, node: &Plan) -> String {
        let metrics = node.metrics().filter(|_| self.measured).unwrap_or_default();
        let fallbacks = metrics.sum_by_name(FALLBACK_FILES).map_or(0, |count| count.as_usize());
        let rows = metrics.output_rows();
        let rows = rows.map(|rows| format!(" [{}]", format_counted(rows as u64, "row")));
        describe(node) + &rows.unwrap_or_default() + &file_fallback_mark(fallbacks)
    }

    fn walk(&mut self, node: &Plan, builder: &mut StageBuilder, is_broadcast: bool) {
        let node = skip_wrappers(node);
        if let Some((input, exchange)) = as_exchange(node, is_broadcast) {
            let shared = node.downcast_ref::<SharedSubplanExec>().map(SharedSubplanExec::identity);
            let known = shared.and_then(|shared| self.shared.get(&shared).copied());
            let id = known.unwrap_or_else(|| self.stage(&input, exchange));
            if let Some(shared) = shared {
                self.shared.insert(shared, id);
            }
            builder.inputs.push(id);
            builder.pipelines.push(vec![format!("stage {id}")]);
            return;
        }
        let children = node.children();
        let exchange =
            node.downcast_ref::<HashAggregateExec>().and_then(HashAggregateExec::exchange);
        if let Some(exchange) = exchange {
            let id = self.stage(children[0], partitioning_exchange(exchange));
            builder.inputs.push(id);
            builder.pipelines.push(vec![format!("stage {id}"), self.describe(node)]);
            builder.nodes.push(Arc::clone(node));
            return;
        }
        let broadcasts = SharedHashJoinExec::original(node)
            .is_some_and(|join| *join.partition_mode() == PartitionMode::CollectLeft)
            || node.downcast_ref::<RangeJoinExec>().is_some_and(RangeJoinExec::broadcasts);
        for (idx, child) in children.iter().enumerate() {
            self.walk(child, builder, broadcasts && idx == 0);
        }
        if children.is_empty() {
            builder.pipelines.push(Vec::new());
        }
        if let Some(pipeline) = builder.pipelines.last_mut() {
            pipeline.push(self.describe(node));
        }
        builder.nodes.push(Arc::clone(node));
    }
}

/// The estimated size of one output row of an operator.
fn row_len_bytes(node: &Plan) -> u64 {
    const STRING_LEN_BYTES: usize = 24;
    let schema = node.schema();
    let widths = schema.fields().iter().map(|field| field.data_type().primitive_width());
    widths.map(|width| width.unwrap_or(STRING_LEN_BYTES) as u64).sum()
}

/// Describes a stage that Ballista has planned. `input` returns the ID of the stage that a node
/// reads, if the node is a shuffle reader.
pub fn describe_planned_stage(
    top: &Plan,
    id: usize,
    exchange: Exchange,
    input: &dyn Fn(&Plan) -> Option<usize>,
) -> Stage {
    let mut builder = StageBuilder::default();
    walk_planned(top, &mut builder, input);
    let task_count = top.output_partitioning().partition_count();
    Stage {
        id,
        task_count,
        inputs: builder.inputs,
        scans: builder.nodes.iter().flat_map(scans_below).collect(),
        pipelines: builder.pipelines,
        exchange,
        row_estimate: None,
        len_estimate_bytes: None,
        measured: None,
        placement: Some(if task_count == 1 { Placement::OneTask } else { Placement::Executors }),
    }
}

fn walk_planned(node: &Plan, builder: &mut StageBuilder, input: &dyn Fn(&Plan) -> Option<usize>) {
    let node = skip_wrappers(node);
    if let Some(id) = input(node) {
        builder.inputs.push(id);
        builder.pipelines.push(vec![format!("stage {id}")]);
        return;
    }
    let children = node.children();
    for child in &children {
        walk_planned(child, builder, input);
    }
    if children.is_empty() {
        builder.pipelines.push(Vec::new());
    }
    // A gather or merge of an input stage is already shown as the exchange of that stage.
    let is_redundant = as_exchange(node, false).is_some_and(|(below, _)| input(&below).is_some());
    if let Some(pipeline) = builder.pipelines.last_mut().filter(|_| !is_redundant) {
        pipeline.push(describe(node));
    }
    builder.nodes.push(Arc::clone(node));
}

/// Formats the hash keys of an exchange as SQL.
pub fn format_keys(keys: &[Arc<dyn PhysicalExpr>]) -> Vec<String> {
    keys.iter().map(|key| expr::to_sql(&key.to_string())).collect()
}

/// Formats the sort order of a merge.
pub fn format_merge_order(merge: &SortPreservingMergeExec) -> String {
    expr::order(merge.expr())
}

fn partitioning_exchange(partitioning: &Partitioning) -> Exchange {
    match partitioning {
        Partitioning::Hash(keys, into) => Exchange::Hash { keys: format_keys(keys), into: *into },
        other => Exchange::Deal { into: other.partition_count() },
    }
}

/// The input and the kind of an exchange, or `None` if the node is not one.
fn as_exchange(node: &Plan, is_broadcast: bool) -> Option<(Plan, Exchange)> {
    if let Some(exchange) = node.downcast_ref::<RepartitionExec>() {
        let input = Arc::clone(exchange.input());
        return Some((input, partitioning_exchange(exchange.partitioning())));
    }
    if let Some(shared) = node.downcast_ref::<SharedSubplanExec>() {
        return Some((Arc::clone(shared.inner()), Exchange::Gather));
    }
    if let Some(gather) = node.downcast_ref::<CoalescePartitionsExec>() {
        let exchange = if is_broadcast { Exchange::Broadcast } else { Exchange::Gather };
        return Some((Arc::clone(gather.input()), exchange));
    }
    if let Some(input) = ordered_coalesce::MorselExec::batch_input(node) {
        return Some((Arc::clone(input), partitioning_exchange(node.output_partitioning())));
    }
    if let Some(input) = ordered_coalesce::concurrent_input(node) {
        return Some((Arc::clone(input), Exchange::Gather));
    }
    let merge = SortedMergeExec::original(node)?;
    Some((Arc::clone(merge.input()), Exchange::Merge { order: format_merge_order(merge) }))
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
    let scan = || node.downcast_ref::<DataSourceExec>()?.data_source().downcast_ref();
    scan().map(summarize_scan).into_iter().collect()
}

/// The metrics of a stage so far.
fn measure(top: &Plan, nodes: &[Plan]) -> Measured {
    let task_count = top.output_partitioning().partition_count();
    let measured = summarize_metrics(nodes.iter().filter_map(|node| node.metrics()), task_count);
    Measured {
        task_done_count: top
            .metrics()
            .map_or(0, |metrics| finished_task_count(&metrics, task_count)),
        row_count: output_row_count(top).unwrap_or(0) as u64,
        ..measured
    }
}

/// The output row count of an operator, or of its input if it has no such metric.
fn output_row_count(node: &Plan) -> Option<usize> {
    let reported = node.metrics().and_then(|metrics| metrics.output_rows());
    reported.or_else(|| output_row_count(node.children().first()?))
}

/// Sums the metrics of a stage's operators. The row and task counts are left to the caller.
pub fn summarize_metrics(all: impl Iterator<Item = MetricsSet>, task_count: usize) -> Measured {
    let mut seconds = vec![0.0; task_count];
    let (mut read_bytes, mut spilled_bytes, mut reused_file_count) = (0, 0, 0);
    for metrics in all {
        let reused = metrics.sum_by_name(FILES_REUSED);
        reused_file_count += reused.map_or(0, |count| count.as_usize()) as u64;
        spilled_bytes += metrics.spilled_bytes().unwrap_or(0) as u64;
        read_bytes += metrics.sum_by_name(READ_BYTES).map_or(0, |bytes| bytes.as_usize()) as u64;
        for metric in metrics.iter() {
            let nanos = match metric.value() {
                MetricValue::ElapsedCompute(time) => time.value(),
                // The time that a scan spends on producing batches.
                MetricValue::Time { name, time } if name == "time_elapsed_processing" => {
                    time.value()
                }
                _ => continue,
            };
            if let Some(task) = metric.partition().and_then(|task| seconds.get_mut(task)) {
                *task += nanos as f64 / 1e9;
            }
        }
    }
    Measured {
        work_seconds: seconds.iter().sum(),
        skew: Measured::skew_of(seconds),
        read_bytes,
        reused_file_count,
        spilled_bytes,
        ..Measured::default()
    }
}

/// The number of an operator's tasks that have finished.
fn finished_task_count(metrics: &MetricsSet, task_count: usize) -> usize {
    let mut has_ended = vec![false; task_count];
    for metric in metrics.iter() {
        if let (MetricValue::EndTimestamp(end), Some(task)) = (metric.value(), metric.partition())
            && end.value().is_some()
            && let Some(has_ended) = has_ended.get_mut(task)
        {
            *has_ended = true;
        }
    }
    has_ended.into_iter().filter(|has_ended| *has_ended).count()
}

/// Draws the stages as text, a few lines for each.
pub fn draw(graph: &StageGraph) -> String {
    let mut text = String::new();
    for stage in &graph.stages {
        let tasks = format_counted(stage.task_count as u64, "task");
        let _ = write!(text, "Stage {}: {tasks}", stage.id);
        if let (None, Some(rows)) = (&stage.measured, stage.row_estimate) {
            let _ = write!(text, ", about {}", format_counted(rows, "row"));
            text.extend(stage.len_estimate_bytes.map(|len| format!(", {}", format_bytes(len))));
        }
        text.push_str(show_placement(stage));
        if let Some(measured) = &stage.measured {
            let _ = write!(text, "  [{}]", show_measured(measured));
        }
        text.push('\n');
        for pipeline in &stage.pipelines {
            let _ = writeln!(text, "  {}", pipeline.join(" -> "));
        }
        let _ = writeln!(text, "  {}", show_exchange(&stage.exchange));
    }
    if let Some(run) = &graph.run {
        let memory = format_bytes(run.memory_bytes);
        let _ = writeln!(text, "Total: {:.1} ms, peak memory {memory}", run.seconds * 1e3);
    }
    text
}

/// The mark of a stage that does not use the whole cluster.
pub fn show_placement(stage: &Stage) -> &'static str {
    match stage.placement {
        Some(Placement::OneTask) => " [not distributed]",
        Some(Placement::Client) => " [on the client]",
        Some(Placement::Executors) | None => "",
    }
}

/// Formats the metrics of a stage.
pub fn show_measured(measured: &Measured) -> String {
    let mut parts = vec![format_counted(measured.row_count, "row")];
    if measured.read_bytes > 0 {
        parts.push(format!("{} read", format_bytes(measured.read_bytes)));
    }
    parts.extend(measured.shuffled_bytes.map(|len| format!("{} shuffled", format_bytes(len))));
    parts.push(format!("{:.1} ms compute time", measured.work_seconds * 1e3));
    let time = measured.slowest_task_seconds.map(|it| format!("{:.0} ms", it * 1e3));
    match (time, measured.skew.map(|skew| format!("{skew:.1}x the median"))) {
        (Some(time), Some(skew)) => parts.push(format!("slowest task {time} ({skew})")),
        (time, skew) => parts.extend(time.or(skew).map(|it| format!("slowest task {it}"))),
    }
    if measured.spilled_bytes > 0 {
        parts.push(format!("{} spilled", format_bytes(measured.spilled_bytes)));
    }
    parts.join(", ")
}

/// Formats the exchange through which rows leave a stage.
pub fn show_exchange(exchange: &Exchange) -> String {
    let tasks = |count: &usize| format_counted(*count as u64, "task");
    match exchange {
        Exchange::Answer => "output: query result".into(),
        Exchange::Write { into } => into.clone(),
        Exchange::Hash { keys, into } => {
            format!("exchange: hash({}) into {}", keys.join(", "), tasks(into))
        }
        Exchange::Deal { into } => format!("exchange: repartition into {}", tasks(into)),
        Exchange::Gather => "exchange: gather into 1 task".into(),
        Exchange::Merge { order } => format!("exchange: merge into 1 task, ordered by {order}"),
        Exchange::Broadcast => "exchange: broadcast to every task".into(),
    }
}
