//! Plan distribution: decides whether a plan can run on a cluster, and reshapes it to do so.
//!
//! Ballista splits a plan at its exchanges and gives each task some partitions of a stage. That is
//! correct only for operators that stay within their partition or require all rows of an input. Any
//! other operator would run as independent copies, so it gets a single task or runs locally.

use std::sync::Arc;

use datafusion::arrow::datatypes::Schema;
use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::datasource::memory::MemorySourceConfig;
use datafusion::datasource::source::DataSourceExec;
use datafusion::logical_expr::JoinType;
use datafusion::logical_expr::physical_planning_context::ScalarSubqueryResults;
use datafusion::physical_expr::expressions::UnKnownColumn;
use datafusion::physical_expr::utils::collect_columns;
use datafusion::physical_expr::{LexOrdering, Partitioning, PhysicalExpr, ScalarFunctionExpr};
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode};
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::empty::EmptyExec;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::joins::{HashJoinExec, NestedLoopJoinExec, PartitionMode};
use datafusion::physical_plan::limit::GlobalLimitExec;
use datafusion::physical_plan::memory::LazyMemoryExec;
use datafusion::physical_plan::placeholder_row::PlaceholderRowExec;
use datafusion::physical_plan::projection::{ProjectionExec, ProjectionExpr};
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::scalar_subquery::{ScalarSubqueryExec, ScalarSubqueryLink};
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::sorts::sort_preserving_merge::SortPreservingMergeExec;
use datafusion::physical_plan::union::UnionExec;
use datafusion::physical_plan::{
    ExecutionPlan, ExecutionPlanProperties, replace_children_if_necessary,
};
use swath_common::traverse::Traverse;
use swath_exec::ordered_coalesce::OrderedCoalesceExec;
use swath_exec::shared_subplan::SharedSubplanExec;
use swath_exec::window::calls::window_calls;
use swath_optimizer::physical::row_order;

use super::equal_keys;
use super::stage_plan;
use super::task_size::{self, WriteShape};
use crate::client::JobClient;
use crate::codec::{functions, scalar_functions};
use crate::scan_codec;
use crate::work::{Work, WorkExec};

/// The operators that were reviewed for distribution: a task's output does not depend on other
/// tasks.
const DISTRIBUTABLE_OPERATORS: [&str; 29] = [
    "AggregateExec",
    "BoundedWindowAggExec",
    "CoalesceBatchesExec",
    "CoalescePartitionsExec",
    "CooperativeExec",
    "CrossJoinExec",
    "DataSourceExec",
    "EmptyExec",
    "FilterExec",
    "GlobalLimitExec",
    "PartitionedTopNExec",
    "HashJoinExec",
    "InterleaveExec",
    "LazyMemoryExec",
    "LocalLimitExec",
    "NestedLoopJoinExec",
    "PropertyBarrierExec",
    "PlaceholderRowExec",
    "ProjectionExec",
    "RepartitionExec",
    "ScalarSubqueryExec",
    "SortExec",
    "SortExec(TopK)",
    "SortMergeJoinExec",
    "SortPreservingMergeExec",
    "UnionExec",
    "UnnestExec",
    "WindowAggExec",
    "WorkExec",
];

/// Whether a plan for a cluster may have an operator of this name.
pub(crate) fn is_distributable(name: &str) -> bool {
    DISTRIBUTABLE_OPERATORS.contains(&name)
}

/// They read the metadata of their argument's field, which datafusion-proto drops from a call.
const METADATA_FUNCTIONS: [&str; 2] = ["arrow_field", "arrow_metadata"];

/// In-memory tables up to this size are sent with the plan.
const MEMORY_BYTES_MAX: usize = 4 << 20;

/// A plan for one job.
#[derive(Debug)]
pub(crate) struct Distributed {
    /// With the scans of the client.
    pub(crate) staged: Arc<dyn ExecutionPlan>,
    /// With descriptions of these.
    pub(crate) described: Arc<dyn ExecutionPlan>,
}

/// Reshapes a plan for the cluster, or says why it must run on the client. `job_of` gives the job
/// that computes a shared subplan, if one does.
pub(crate) fn distribute(
    plan: &Arc<dyn ExecutionPlan>,
    client: &JobClient,
    write: Option<&WriteShape>,
    job_of: &dyn Fn(&SharedSubplanExec) -> Option<usize>,
) -> Result<Result<Distributed, String>> {
    let mut reason = None;
    plan.apply(|node| {
        let name = node.name();
        let mut found = match name {
            _ if let Some(shared) = node.downcast_ref::<SharedSubplanExec>() => {
                job_of(shared).is_none().then(|| "it reads a subquery that runs locally".into())
            }
            _ if !DISTRIBUTABLE_OPERATORS.contains(&name) => {
                Some(format!("operator {} cannot be distributed", display_name(name)))
            }
            "RepartitionExec" => node
                .downcast_ref::<RepartitionExec>()
                .filter(|exchange| exchange.preserve_order())
                .map(|_| "an order-preserving exchange cannot be distributed".to_string()),
            _ => None,
        };
        let source = node.downcast_ref::<DataSourceExec>().map(DataSourceExec::data_source);
        if let Some(memory) = source.and_then(|it| it.downcast_ref::<MemorySourceConfig>()) {
            let batches = memory.partitions().iter().flatten();
            if batches.map(|batch| batch.get_array_memory_size()).sum::<usize>() > MEMORY_BYTES_MAX
            {
                found = Some("an in-memory table is too large to send".into());
            }
        }
        node.apply_expressions(&mut |expr| {
            if let Some(reason) = find_local_function(expr)? {
                found = Some(reason);
            }
            Ok(TreeNodeRecursion::Continue)
        })?;
        if let Some(name) = functions::unknown_aggregate_or_window(node.as_ref()) {
            found = Some(format!("function `{name}` is only registered locally"));
        }
        reason = reason.take().or(found);
        Ok(TreeNodeRecursion::Continue)
    })?;
    if let Some(reason) = reason {
        return Ok(Err(reason));
    }
    let rewritten = rewrite_for_stages(&task_size::resize(plan, write, client.threshold_divisor)?)?;
    if rewritten.exists(|node| Ok(node.is::<OrderedCoalesceExec>()))? {
        return Ok(Err("a window or an OFFSET needs the rows of several inputs in order".into()));
    }
    let staged = rewritten.transform_up(|node| {
        let shared = node.downcast_ref::<SharedSubplanExec>();
        let Some((shared, job)) = shared.and_then(|it| Some((it, job_of(it)?))) else {
            return Ok(Transformed::no(node));
        };
        let work = Work::Read { job, schema: shared.schema(), row_estimate: shared.row_estimate };
        // The locations are added when that job has run.
        WorkExec::on_messages(work, &[], node.output_partitioning().partition_count())
            .map(Transformed::yes)
    });
    let staged = staged.data()?;
    if stage_plan::has_exchange_within_stage(&staged, client.context.session_config().options()) {
        return Ok(Err("an exchange inside a stage cannot be distributed".into()));
    }
    let described = Arc::clone(&staged).transform_up(|node| {
        Ok(match as_external_scan(&node).map(scan_codec::describe_scan) {
            Some(Ok(described)) => Transformed::yes(described),
            Some(Err(cause)) => {
                reason = Some(cause);
                Transformed::no(node)
            }
            None => Transformed::no(node),
        })
    });
    let described = described.data()?;
    Ok(reason.map_or(Ok(Distributed { staged, described }), Err))
}

/// Rewrites the operators that would give wrong results when Ballista splits the plan into stages.
fn rewrite_for_stages(plan: &Arc<dyn ExecutionPlan>) -> Result<Arc<dyn ExecutionPlan>> {
    let rewritten = row_order::enforce_on_cluster(plan)?.transform_up(|node| {
        if let Some(window) = sort_by_all_partition_keys(&node)? {
            return Ok(Transformed::yes(window));
        }
        if let Some(offset) = isolate_offset(&node) {
            return Ok(Transformed::yes(offset));
        }
        if let Some(series) = keep_series_column(&node)? {
            return Ok(Transformed::yes(series));
        }
        if let Some(constants) = drop_placeholder_columns(&node)? {
            return Ok(Transformed::yes(constants));
        }
        if node.is::<UnionExec>() {
            return node.map_children(isolate_constant_inputs);
        }
        let mode = node.downcast_ref::<HashJoinExec>().map(|join| *join.partition_mode());
        if mode == Some(PartitionMode::CollectLeft) {
            let join = node.map_children(remove_restoring_exchange)?.data;
            return restore_properties(join).map(Transformed::yes);
        }
        if node.is::<CoalescePartitionsExec>() || node.is::<RepartitionExec>() {
            return node.map_children(remove_restoring_exchange);
        }
        let Some(join) = node.downcast_ref::<NestedLoopJoinExec>() else {
            return Ok(Transformed::no(node));
        };
        if !tracks_left_matches(*join.join_type()) {
            return Ok(Transformed::no(node));
        }
        // Only a task that sees all right rows knows which left rows have a match.
        let right = coalesce_to_one_partition(Arc::clone(join.right()));
        let children = vec![Arc::clone(join.left()), right];
        Ok(Transformed::yes(replace_children_if_necessary(node, children)?))
    });
    remove_restoring_exchange(rewritten.data()?)?
        .data
        .transform_up(equal_keys::add_exchanges)?
        .data
        .transform_down(keep_limits_of_merges)
        .data()
}

/// Repeats the limit of each merge below an exchange in an operator of its own. When Ballista plans
/// such a stage again, it drops a merge whose order no operator needs, together with its limit.
fn keep_limits_of_merges(
    node: Arc<dyn ExecutionPlan>,
) -> Result<Transformed<Arc<dyn ExecutionPlan>>> {
    if !node.is::<CoalescePartitionsExec>() && !node.is::<RepartitionExec>() {
        return Ok(Transformed::no(node));
    }
    let limited = node.transform_up(|node| {
        let fetch = node.fetch();
        if !node.is::<SortPreservingMergeExec>() || fetch.is_none() {
            return Ok(Transformed::no(node));
        }
        Ok(Transformed::yes(Arc::new(GlobalLimitExec::new(node, 0, fetch))))
    })?;
    Ok(Transformed::new(limited.data, limited.transformed, TreeNodeRecursion::Jump))
}

/// Ballista plans the exchanges of a stage again, and drops a gather that no operator requires. A
/// limit requires one, even without a row count.
fn coalesce_to_one_partition(mut plan: Arc<dyn ExecutionPlan>) -> Arc<dyn ExecutionPlan> {
    if plan.output_partitioning().partition_count() > 1 {
        plan = Arc::new(CoalescePartitionsExec::new(plan));
    }
    Arc::new(GlobalLimitExec::new(plan, 0, None))
}

/// Ends a stage after an OFFSET without LIMIT. When Ballista plans a stage again, it replaces the
/// merge below the OFFSET with an unordered gather. It does not do so in a stage that feeds a
/// merge.
fn isolate_offset(node: &Arc<dyn ExecutionPlan>) -> Option<Arc<dyn ExecutionPlan>> {
    node.downcast_ref::<GlobalLimitExec>()
        .filter(|limit| limit.skip() > 0 && limit.fetch().is_none())?;
    let order = node.output_ordering()?.clone();
    Some(Arc::new(SortPreservingMergeExec::new(order, Arc::clone(node))))
}

/// Drops the unused column of a series in a projection. datafusion-proto rebuilds the generator
/// with the schema of its operator, which must therefore have that column.
fn keep_series_column(node: &Arc<dyn ExecutionPlan>) -> Result<Option<Arc<dyn ExecutionPlan>>> {
    let series = node.downcast_ref::<LazyMemoryExec>().filter(|it| it.schema().fields().is_empty());
    let Some([generator]) = series.map(|it| it.generators().as_slice()) else { return Ok(None) };
    // A generator shows its schema only in its batches. One without rows never uses it.
    let copy = generator.read().reset_state();
    let Some(batch) = copy.write().generate_next_batch()? else { return Ok(None) };
    let series = LazyMemoryExec::try_new(batch.schema(), vec![Arc::clone(generator)])?;
    Ok(Some(Arc::new(ProjectionExec::try_new(Vec::<ProjectionExpr>::new(), Arc::new(series))?)))
}

/// The placeholder below an aggregate that statistics have answered declares the columns of that
/// aggregate, but its row has none of their types, and so cannot be shuffled.
fn drop_placeholder_columns(
    node: &Arc<dyn ExecutionPlan>,
) -> Result<Option<Arc<dyn ExecutionPlan>>> {
    let Some(projection) = node.downcast_ref::<ProjectionExec>() else { return Ok(None) };
    let input = projection.input();
    if !input.is::<PlaceholderRowExec>()
        || input.schema().fields().is_empty()
        || projection.expr().iter().any(|column| !collect_columns(&column.expr).is_empty())
    {
        return Ok(None);
    }
    let placeholder = PlaceholderRowExec::new(Arc::new(Schema::empty()))
        .with_partitions(input.output_partitioning().partition_count());
    Ok(Some(Arc::new(ProjectionExec::try_new(projection.expr().to_vec(), Arc::new(placeholder))?)))
}

/// Gives the inputs without a table in a branch of a union their own stage. In the tasks of other
/// branches Ballista replaces them with empty scans, which have metrics. It then discards the
/// status of a task that reports a different number of metrics than the first, and the job stalls.
fn isolate_constant_inputs(
    branch: Arc<dyn ExecutionPlan>,
) -> Result<Transformed<Arc<dyn ExecutionPlan>>> {
    if branch.is::<PlaceholderRowExec>() || branch.is::<EmptyExec>() {
        Ok(Transformed::yes(Arc::new(CoalescePartitionsExec::new(branch))))
    } else if branch.is::<CoalescePartitionsExec>() {
        Ok(Transformed::no(branch))
    } else {
        branch.map_children(isolate_constant_inputs)
    }
}

/// A sort omits the keys that are constant or equal to others. A stage does not know what earlier
/// ones have filtered, and its window would reject that order. The added sort costs nothing where
/// the stage knows that its input is in order.
fn sort_by_all_partition_keys(
    node: &Arc<dyn ExecutionPlan>,
) -> Result<Option<Arc<dyn ExecutionPlan>>> {
    let ([call, ..], &[input]) = (window_calls(node.as_ref()), &node.children()[..]) else {
        return Ok(None);
    };
    let keys = call.partition_by();
    let is_explicit = input.downcast_ref::<SortExec>().is_some_and(|sort| {
        keys.iter()
            .all(|key| sort.expr().iter().take(keys.len()).any(|sort_key| sort_key.expr.eq(key)))
    });
    if keys.is_empty() || is_explicit {
        return Ok(None);
    }
    let (mut order, _) = input.equivalence_properties().find_longest_permutation(keys)?;
    order.extend(
        call.order_by().iter().chain(input.output_ordering().into_iter().flatten()).cloned(),
    );
    let Some(order) = LexOrdering::new(order) else { return Ok(None) };
    let sort = SortExec::new(order, Arc::clone(input)).with_preserve_partitioning(true);
    replace_children_if_necessary(Arc::clone(node), vec![Arc::new(sort)]).map(Some)
}

/// Adds the operators that give a broadcast join the partitioning and the order that it declares.
/// Ballista may partition such a join by its keys instead, and leaves the operators above it as
/// they are: an aggregate that was planned for one partition would return a row for each.
fn restore_properties(join: Arc<dyn ExecutionPlan>) -> Result<Arc<dyn ExecutionPlan>> {
    let (partitioning, order) =
        (join.output_partitioning().clone(), join.output_ordering().cloned());
    let is_hashed = matches!(&partitioning, Partitioning::Hash(keys, _)
        if keys.iter().all(|key| key.downcast_ref::<UnKnownColumn>().is_none()));
    let fetch = join.fetch();
    let plan: Arc<dyn ExecutionPlan> = if partitioning.partition_count() == 1 {
        coalesce_to_one_partition(Arc::new(CoalescePartitionsExec::new(join).with_fetch(fetch)))
    } else if is_hashed {
        Arc::new(RepartitionExec::try_new(join, partitioning)?)
    } else {
        join
    };
    let Some(order) = order else { return Ok(plan) };
    Ok(Arc::new(SortExec::new(order, plan).with_preserve_partitioning(true)))
}

/// Removes the hash exchange or the limit of [`restore_properties`] from a plan whose consumer does
/// not depend on its partitioning.
fn remove_restoring_exchange(
    plan: Arc<dyn ExecutionPlan>,
) -> Result<Transformed<Arc<dyn ExecutionPlan>>> {
    if let Some(exchange) = plan.downcast_ref::<RepartitionExec>()
        && exchange.input().is::<HashJoinExec>()
        && exchange.input().output_partitioning() == exchange.partitioning()
    {
        return Ok(Transformed::yes(Arc::clone(exchange.input())));
    }
    if let Some(limit) = plan.downcast_ref::<GlobalLimitExec>()
        && (limit.skip(), limit.fetch()) == (0, None)
        && let Some(gather) = limit.input().downcast_ref::<CoalescePartitionsExec>()
        && gather.input().is::<HashJoinExec>()
    {
        return Ok(Transformed::yes(Arc::clone(limit.input())));
    }
    let mode = plan.downcast_ref::<AggregateExec>().map(|aggregate| *aggregate.mode());
    if plan.is::<ProjectionExec>()
        || plan.is::<FilterExec>()
        || mode == Some(AggregateMode::Partial)
    {
        plan.map_children(remove_restoring_exchange)
    } else {
        Ok(Transformed::no(plan))
    }
}

/// Whether the output of a join depends on which left rows have a match.
fn tracks_left_matches(join_type: JoinType) -> bool {
    matches!(
        join_type,
        JoinType::Left
            | JoinType::Full
            | JoinType::LeftSemi
            | JoinType::LeftAnti
            | JoinType::LeftMark
    )
}

fn display_name(name: &str) -> &str {
    name.strip_suffix("Exec").unwrap_or(name)
}

/// Why executors cannot evaluate a function of an expression, if there is one.
fn find_local_function(expr: &Arc<dyn PhysicalExpr>) -> Result<Option<String>> {
    let mut reason = None;
    expr.apply(|expr| {
        if let Some(call) = expr.downcast_ref::<ScalarFunctionExpr>() {
            let name = call.fun().name();
            if !scalar_functions::is_builtin(call.fun())? {
                reason = Some(format!("function `{name}` is only registered locally"));
            } else if METADATA_FUNCTIONS.contains(&name) {
                reason =
                    Some(format!("function `{name}` reads metadata that a plan does not send"));
            }
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(reason)
}

/// The scalar subqueries of one level of a plan, and the slots for their values.
pub(crate) struct Subqueries {
    pub(crate) links: Vec<ScalarSubqueryLink>,
    pub(crate) results: ScalarSubqueryResults,
}

/// The scalar subqueries of a plan, in dependency order.
pub(crate) fn subqueries(plan: &Arc<dyn ExecutionPlan>) -> Vec<Subqueries> {
    fn collect(plan: &Arc<dyn ExecutionPlan>, found: &mut Vec<Subqueries>) {
        for child in plan.children() {
            collect(child, found);
        }
        if let Some(node) = plan.downcast_ref::<ScalarSubqueryExec>() {
            let (links, results) = (node.subqueries().to_vec(), node.results().clone());
            found.push(Subqueries { links, results });
        }
    }
    let mut found = Vec::new();
    collect(plan, &mut found);
    found
}

/// The root of a plan below the operators that only evaluate its scalar subqueries.
pub(crate) fn skip_subqueries(mut plan: &Arc<dyn ExecutionPlan>) -> &Arc<dyn ExecutionPlan> {
    while let Some(subqueries) = plan.downcast_ref::<ScalarSubqueryExec>() {
        plan = subqueries.input();
    }
    plan
}

/// A scan of rows that are not in the memory of this process.
pub(crate) fn as_external_scan(node: &Arc<dyn ExecutionPlan>) -> Option<&DataSourceExec> {
    let scan = node.downcast_ref::<DataSourceExec>();
    scan.filter(|scan| !scan.data_source().is::<MemorySourceConfig>())
}
