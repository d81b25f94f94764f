//! Sums the metrics of operators for EXPLAIN ANALYZE and for progress.

use std::sync::Arc;

use datafusion::physical_plan::metrics::{Metric, MetricValue, MetricsSet};
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties};
use swath_formats::file_source::READ_BYTES;

use crate::aggregate_cache::FILES_REUSED;
use crate::stage_graph::Measured;

type Plan = Arc<dyn ExecutionPlan>;

/// The time that an operator has computed, in all its tasks.
pub(super) fn operator_seconds(metrics: &MetricsSet) -> f64 {
    metrics.iter().map(|metric| compute_seconds(metric)).sum()
}

fn compute_seconds(metric: &Metric) -> f64 {
    /// The times that scans and exchanges have instead of a compute time.
    const NAMES: [&str; 2] = ["time_elapsed_processing", "repartition_time"];
    let nanos = match metric.value() {
        MetricValue::ElapsedCompute(time) => time.value(),
        MetricValue::Time { name, time } if NAMES.contains(&name.as_ref()) => time.value(),
        _ => 0,
    };
    nanos as f64 / 1e9
}

/// The metrics of a stage so far.
pub(super) fn measure(top: &Plan, nodes: &[Plan]) -> Measured {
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
            if let Some(task) = metric.partition().and_then(|task| seconds.get_mut(task)) {
                *task += compute_seconds(metric);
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
