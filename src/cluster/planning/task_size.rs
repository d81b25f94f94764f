//! The number of tasks of each stage. A plan comes with one for each core of the cluster. More data
//! gets more tasks, so that a slow executor takes fewer of them, and a lost one costs little.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType::{Date32, Int64};
use datafusion::common::stats::Precision;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::common::{Result, ScalarValue};
use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::physical_plan::{
    FileGroup, FileScanConfig, FileScanConfigBuilder, ParquetSource,
};
use datafusion::datasource::source::DataSourceExec;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_expr::{Partitioning, PhysicalExpr};
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode};
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::joins::{HashJoinExec, PartitionMode};
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::sorts::sort_preserving_merge::SortPreservingMergeExec;
use datafusion::physical_plan::{
    ExecutionPlan, ExecutionPlanProperties, StatisticsArgs, StatisticsContext,
    replace_children_if_necessary,
};
use swath_common::traverse::Traverse;
use swath_dataset::provider::distribute_files;
use swath_exec::aggregate_cache::as_file_scan;

use super::broadcast::estimate_bytes;

type Plan = Arc<dyn ExecutionPlan>;

/// The bytes of files that a task reads.
const TASK_LEN_BYTES: u64 = 128 << 20;
/// The same at the lowest threshold.
const TASK_LEN_MIN_BYTES: u64 = 16 << 10;
/// A task that writes reads at least this part of that, since each starts its own files.
const WRITER_SHARE: u64 = 8;
/// A file with less than this part of what a task reads is small.
const SMALL_FILE_SHARE: u64 = 32;
/// A task may get this many times its usual bytes, if all rows turn out to have one partition key.
const SKEWED_TASK_FACTOR: u64 = 8;
/// A task reads this many times the bytes of a hash table that it builds for itself.
const PROBE_FACTOR: u64 = 16;
/// A shuffle has at most this many partitions for each core.
const WAVES_MAX: usize = 4;
/// The scheduler keeps a status for each task, ...
const TASKS_MAX: usize = 8192;
/// ... and a location for each pair of tasks that a shuffle connects.
const SHUFFLE_BLOCKS_MAX: usize = 4 << 20;

/// How the rows of a plan are written by the tasks of its last stage.
#[derive(Debug, Clone)]
pub enum WriteShape {
    /// The positions of the partition keys.
    Rows(Vec<usize>),
    /// The plan scans small files in the order of their partitions, for files of this size.
    Compaction(u64),
}

/// Sizes the stages of a plan that has the partitions it was planned with.
pub(crate) fn resize(plan: &Plan, write: Option<&WriteShape>, divisor: u32) -> Result<Plan> {
    let task_bytes = (TASK_LEN_BYTES / u64::from(divisor)).max(TASK_LEN_MIN_BYTES);
    let writer_bytes = task_bytes / WRITER_SHARE;
    let plan = match write {
        Some(WriteShape::Compaction(len_bytes)) => {
            return group_small_files(plan, writer_bytes, *len_bytes);
        }
        Some(WriteShape::Rows(keys)) => {
            let plan = sort_within_partitions(plan, keys)?;
            if makes_small_files(&plan, keys, task_bytes)? {
                shuffle_by(&plan, keys)?
            } else {
                plan
            }
        }
        None => Arc::clone(plan),
    };
    let (plan, reducer_count) = resize_shuffles(plan, task_bytes)?;
    let sizer = Sizer { task_bytes, count_max: TASKS_MAX.min(SHUFFLE_BLOCKS_MAX / reducer_count) };
    let plan = sizer.resize_scans(&plan, task_bytes, write.map(|_| writer_bytes))?;
    // A write of few rows gives one file for each partition key, as it does locally.
    let is_small = write.is_some() && scanned_bytes(&plan)?.is_some_and(|len| len <= writer_bytes);
    Ok(
        match is_small
            && is_shuffled(&plan)
            && partition_count(&plan) > 1
            && plan.output_ordering().is_none()
        {
            true => Arc::new(CoalescePartitionsExec::new(plan)),
            false => plan,
        },
    )
}

fn partition_count(plan: &Plan) -> usize {
    plan.output_partitioning().partition_count()
}

fn entries(config: &FileScanConfig) -> impl Iterator<Item = &PartitionedFile> {
    config.file_groups.iter().flat_map(FileGroup::iter)
}

fn with_groups(config: &FileScanConfig, groups: Vec<FileGroup>) -> Plan {
    DataSourceExec::from_data_source(
        FileScanConfigBuilder::from(config.clone()).with_file_groups(groups).build(),
    )
}

/// `None` if the plan has other inputs than files.
fn scanned_bytes(plan: &Plan) -> Result<Option<u64>> {
    let mut total = Some(0);
    plan.apply(|node| {
        if node.children().is_empty() {
            let len = as_file_scan(node)
                .map(|it| entries(it).map(PartitionedFile::effective_size).sum::<u64>());
            total = total.zip(len).map(|(total, len)| total + len);
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(total)
}

/// Whether all rows pass an exchange, after which they have no order.
fn is_shuffled(plan: &Plan) -> bool {
    let inputs = plan.children();
    plan.is::<RepartitionExec>() || !inputs.is_empty() && inputs.into_iter().all(is_shuffled)
}

/// Files are ordered only within a partition of the target, so no task needs to merge all rows.
fn sort_within_partitions(plan: &Plan, keys: &[usize]) -> Result<Plan> {
    let merge = plan.downcast_ref::<SortPreservingMergeExec>();
    let Some(merge) = merge.filter(|it| it.fetch().is_none() && !keys.is_empty()) else {
        return Ok(Arc::clone(plan));
    };
    let sort = merge.input().downcast_ref::<SortExec>().filter(|sort| sort.fetch().is_none());
    let exchange = shuffle_by(sort.map_or(merge.input(), SortExec::input), keys)?;
    Ok(Arc::new(SortExec::new(merge.expr().clone(), exchange).with_preserve_partitioning(true)))
}

fn shuffle_by(plan: &Plan, keys: &[usize]) -> Result<Plan> {
    let schema = plan.schema();
    let keys = keys
        .iter()
        .map(|at| Arc::new(Column::new(schema.field(*at).name(), *at)) as Arc<dyn PhysicalExpr>);
    let partitioning = Partitioning::Hash(keys.collect(), partition_count(plan));
    Ok(Arc::new(RepartitionExec::try_new(Arc::clone(plan), partitioning)?))
}

/// Whether a shuffle by the keys is better than a file of each task in each partition. It gives a
/// whole partition to one task, so a large write must be known to have enough partitions.
fn makes_small_files(plan: &Plan, keys: &[usize], task_bytes: u64) -> Result<bool> {
    let core_count = partition_count(plan) as u64;
    if keys.is_empty() || core_count < 2 || plan.output_ordering().is_some() {
        return Ok(false);
    }
    let len_bytes = scanned_bytes(plan)?.or_else(|| Some(estimate_bytes(plan)? as u64));
    // So few rows go to a single task.
    let Some(len_bytes) = len_bytes.filter(|len| *len > task_bytes / WRITER_SHARE) else {
        return Ok(false);
    };
    let fits_one_task = len_bytes <= task_bytes * SKEWED_TASK_FACTOR;
    let Some(key_count) = key_count(plan, keys) else { return Ok(fits_one_task) };
    let file_bytes = (len_bytes / core_count).min(task_bytes) / key_count;
    Ok(key_count > 1
        && file_bytes < task_bytes / SMALL_FILE_SHARE
        && (fits_one_task || key_count >= core_count))
}

/// An upper bound on the partitions of a write, if the statistics give one.
fn key_count(plan: &Plan, keys: &[usize]) -> Option<u64> {
    let statistics =
        StatisticsContext::new().compute(plan.as_ref(), &StatisticsArgs::new()).ok()?;
    keys.iter().try_fold(1_u64, |count, key| {
        let column = statistics.column_statistics.get(*key)?;
        let range = || {
            let number = |bound: &Precision<ScalarValue>| {
                let bound = bound.get_value()?;
                let is_discrete = bound.data_type().is_integer() || bound.data_type() == Date32;
                if is_discrete { i64::try_from(bound.cast_to(&Int64).ok()?).ok() } else { None }
            };
            number(&column.max_value)?.abs_diff(number(&column.min_value)?).checked_add(1)
        };
        let distinct = column.distinct_count.get_value().map(|count| *count as u64);
        Some(count.saturating_mul(distinct.or_else(range)?.max(1)))
    })
}

/// Gives all hash exchanges the same, larger number of partitions if one has many rows, because
/// the inputs of a join must agree. Returns the largest number too.
fn resize_shuffles(plan: Plan, task_bytes: u64) -> Result<(Plan, usize)> {
    let (mut counts, mut len_max, mut is_fixed) = (Vec::new(), 0, false);
    plan.apply(|node| {
        is_fixed |= as_file_scan(node).is_some_and(|it| it.output_partitioning.is_some());
        if let Some(exchange) = node.downcast_ref::<RepartitionExec>() {
            counts.push(partition_count(node));
            // The estimate of a partial aggregate is mostly that of its input.
            let mode = exchange.input().downcast_ref::<AggregateExec>().map(|it| *it.mode());
            let len =
                estimate_bytes(exchange.input()).filter(|_| mode != Some(AggregateMode::Partial));
            len_max = len_max.max(len.unwrap_or(0));
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    let current = counts.iter().copied().max().unwrap_or(1).max(1);
    let wanted = len_max.div_ceil(task_bytes as usize).min(current * WAVES_MAX);
    if is_fixed || current == 1 || wanted <= current || counts.iter().any(|it| *it != current) {
        return Ok((plan, current));
    }
    let resized = plan.transform_up(|node| {
        let exchange = node.downcast_ref::<RepartitionExec>();
        let Some((input, Partitioning::Hash(keys, _))) =
            exchange.map(|it| (it.input(), it.partitioning()))
        else {
            return Ok(Transformed::no(node));
        };
        let exchange =
            RepartitionExec::try_new(Arc::clone(input), Partitioning::Hash(keys.clone(), wanted))?;
        Ok(Transformed::yes(Arc::new(exchange) as Plan))
    });
    Ok((resized.data()?, wanted))
}

struct Sizer {
    task_bytes: u64,
    count_max: usize,
}

impl Sizer {
    /// A task of the stage of `plan` reads about `len_bytes`, and at least `len_min_bytes` if set.
    fn resize_scans(
        &self,
        plan: &Plan,
        len_bytes: u64,
        len_min_bytes: Option<u64>,
    ) -> Result<Plan> {
        if let Some(config) = as_file_scan(plan) {
            let groups = self.regroup(config, len_bytes, len_min_bytes);
            return Ok(
                groups.map_or_else(|| Arc::clone(plan), |groups| with_groups(config, groups))
            );
        }
        let is_exchange = plan.is::<RepartitionExec>()
            || plan.is::<CoalescePartitionsExec>()
            || plan.is::<SortPreservingMergeExec>();
        let join = plan.downcast_ref::<HashJoinExec>();
        let build = join
            .filter(|it| *it.partition_mode() == PartitionMode::CollectLeft)
            .map(HashJoinExec::left);
        let build_bytes = build.and_then(estimate_bytes).unwrap_or(0) as u64;
        let inputs = plan.children().into_iter().map(|input| {
            match is_exchange || build.is_some_and(|build| Arc::ptr_eq(build, input)) {
                true => self.resize_scans(input, self.task_bytes, None),
                false => {
                    let len_bytes = len_bytes.max(build_bytes.saturating_mul(PROBE_FACTOR));
                    self.resize_scans(input, len_bytes, len_min_bytes)
                }
            }
        });
        replace_children_if_necessary(Arc::clone(plan), inputs.collect::<Result<_>>()?)
    }

    fn regroup(
        &self,
        config: &FileScanConfig,
        len_bytes: u64,
        len_min_bytes: Option<u64>,
    ) -> Option<Vec<FileGroup>> {
        let current = config.file_groups.len();
        // Otherwise the plan relies on which rows each task has.
        if current < 2
            || config.limit.is_some()
            || config.output_partitioning.is_some()
            || !config.output_ordering.is_empty()
        {
            return None;
        }
        let total: u64 = entries(config).map(PartitionedFile::effective_size).sum();
        let count = (total.div_ceil(len_bytes) as usize).min(self.count_max).max(current);
        let count =
            len_min_bytes.map_or(count, |len| count.min(total.div_ceil(len) as usize).max(1));
        if count == current {
            return None;
        }
        let is_parquet = config.file_source().is::<ParquetSource>();
        let part_bytes = if is_parquet { total.div_ceil(count as u64).max(1) } else { u64::MAX };
        Some(distribute_files(
            entries(config).flat_map(|it| divide(it, part_bytes)).collect(),
            count,
        ))
    }
}

/// Divides a Parquet file into byte ranges. Each has the row groups that start in it.
fn divide(entry: &PartitionedFile, part_bytes: u64) -> Vec<PartitionedFile> {
    let len = entry.effective_size();
    let count = len.saturating_add(part_bytes / 2) / part_bytes;
    if count < 2 {
        return vec![entry.clone()];
    }
    let start = entry.range.as_ref().map_or(0, |range| range.start);
    let offset = |idx: u64| start + (u128::from(len) * u128::from(idx) / u128::from(count)) as i64;
    (0..count).map(|idx| entry.clone().with_range(offset(idx), offset(idx + 1))).collect()
}

/// Gives each task whole partitions of a table, or enough of a large one for several files.
fn group_small_files(plan: &Plan, len_min_bytes: u64, file_len_bytes: u64) -> Result<Plan> {
    const FILES_PER_TASK: u64 = 4;
    let grouped = Arc::clone(plan).transform_up(|node| {
        let Some(config) = as_file_scan(&node) else { return Ok(Transformed::no(node)) };
        let total: u64 = entries(config).map(PartitionedFile::effective_size).sum();
        let len_min_bytes = len_min_bytes.max(total / TASKS_MAX as u64);
        let (mut groups, mut len): (Vec<Vec<PartitionedFile>>, u64) = (Vec::new(), 0);
        for entry in entries(config) {
            let last = groups.last().and_then(|group| group.last());
            let is_same = last.is_some_and(|last| last.partition_values == entry.partition_values);
            let len_max = if is_same { file_len_bytes.saturating_mul(FILES_PER_TASK) } else { 0 };
            if groups.is_empty() || len >= len_max.max(len_min_bytes) {
                groups.push(Vec::new());
                len = 0;
            }
            len += entry.effective_size();
            groups.last_mut().into_iter().for_each(|group| group.push(entry.clone()));
        }
        Ok(Transformed::yes(with_groups(config, groups.into_iter().map(FileGroup::new).collect())))
    });
    grouped.data()
}
