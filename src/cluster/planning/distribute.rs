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
use datafusion::logical_expr::physical_planning_context::ScalarSubqueryResults;
use datafusion::physical_expr::utils::collect_columns;
use datafusion::physical_expr::{LexOrdering, Partitioning, PhysicalExpr, ScalarFunctionExpr};
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::empty::EmptyExec;
use datafusion::physical_plan::joins::{HashJoinExec, NestedLoopJoinExec, PartitionMode};
use datafusion::physical_plan::limit::LocalLimitExec;
use datafusion::physical_plan::memory::LazyMemoryExec;
use datafusion::physical_plan::placeholder_row::PlaceholderRowExec;
use datafusion::physical_plan::projection::{ProjectionExec, ProjectionExpr};
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::scalar_subquery::{ScalarSubqueryExec, ScalarSubqueryLink};
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::union::UnionExec;
use datafusion::physical_plan::{
    ExecutionPlan, ExecutionPlanProperties, replace_children_if_necessary,
};
use swath_common::traverse::Traverse;
use swath_exec::ordered_coalesce::OrderedCoalesceExec;
use swath_exec::shared_subplan::SharedSubplanExec;
use swath_exec::window::calls::window_calls;
use swath_optimizer::physical::row_order;

use super::broadcast::{is_broadcast, tracks_left_matches};
use super::task_size::{self, WriteShape};
use crate::client::JobClient;
use crate::codec::{functions, scalar_functions};
use crate::scan_codec;
use crate::work::{Work, WorkExec};

type Plan = Arc<dyn ExecutionPlan>;
/// Returns `None` if it does not apply to an operator.
type Rewrite = fn(&Plan) -> Result<Option<Plan>>;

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

/// The scheduler walks a plan recursively, on a stack of a fixed size.
const DEPTH_MAX: usize = 64;

/// A plan for one job.
#[derive(Debug)]
pub(crate) struct Distributed {
    /// With the scans of the client.
    pub(crate) staged: Plan,
    /// With descriptions of these.
    pub(crate) described: Plan,
}

/// Reshapes a plan for the cluster, or says why it must run on the client. `job_of` gives the job
/// that computes a shared subplan, if one does.
pub(crate) fn distribute(
    plan: &Plan,
    client: &JobClient,
    write: Option<&WriteShape>,
    job_of: &dyn Fn(&SharedSubplanExec) -> Option<usize>,
) -> Result<Result<Distributed, String>> {
    if is_deeper_than(plan, DEPTH_MAX) {
        return Ok(Err(format!("its plan has more than {DEPTH_MAX} levels of operators")));
    }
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

fn is_deeper_than(plan: &Plan, depth: usize) -> bool {
    depth == 0 || plan.children().into_iter().any(|input| is_deeper_than(input, depth - 1))
}

/// Makes each stage correct by itself, whichever of its partitions a task gets.
fn rewrite_for_stages(plan: &Plan) -> Result<Plan> {
    let rewrites: [Rewrite; 10] = [
        drop_round_robin,
        gather_probe_side,
        isolate_broadcast_inputs,
        sort_by_all_partition_keys,
        keep_series_column,
        drop_placeholder_columns,
        isolate_constant_branches,
        replace_empty_partitions,
        limit_memory_scan,
        declare_order,
    ];
    let rewritten = row_order::enforce_on_cluster(plan)?.transform_up(|mut node| {
        let mut is_changed = false;
        for rewrite in rewrites {
            if let Some(changed) = rewrite(&node)? {
                node = changed;
                is_changed = true;
            }
        }
        Ok(Transformed::new_transformed(node, is_changed))
    });
    rewritten.data()
}

/// Only a hash exchange ends a stage. Within a stage, one would see only the rows of its own task.
fn drop_round_robin(node: &Plan) -> Result<Option<Plan>> {
    Ok(match node.downcast_ref::<RepartitionExec>() {
        Some(exchange) if !matches!(exchange.partitioning(), Partitioning::Hash(..)) => {
            Some(Arc::clone(exchange.input()))
        }
        _ => None,
    })
}

/// Only a task that sees all right rows knows which left rows have a match.
fn gather_probe_side(node: &Plan) -> Result<Option<Plan>> {
    let hashed = node.downcast_ref::<HashJoinExec>();
    let collected = hashed.filter(|join| *join.partition_mode() == PartitionMode::CollectLeft);
    let looped = node.downcast_ref::<NestedLoopJoinExec>().map(NestedLoopJoinExec::join_type);
    let join_type = collected.map(HashJoinExec::join_type).or(looped);
    let &[left, right] = &node.children()[..] else { return Ok(None) };
    if !join_type.is_some_and(|it| tracks_left_matches(*it))
        || right.output_partitioning().partition_count() == 1
    {
        return Ok(None);
    }
    let right = Arc::new(CoalescePartitionsExec::new(Arc::clone(right)));
    replace_children_if_necessary(Arc::clone(node), vec![Arc::clone(left), right]).map(Some)
}

/// Ends a stage above each input that all tasks read. If each computed it for itself, a limit or
/// `random()` would give them different rows.
fn isolate_broadcast_inputs(node: &Plan) -> Result<Option<Plan>> {
    let mut inputs = Vec::from_iter(node.children().into_iter().cloned());
    let mut is_changed = false;
    for (position, input) in inputs.iter_mut().enumerate() {
        let is_isolated = input.is::<CoalescePartitionsExec>() && input.fetch().is_none();
        if is_broadcast(node, position) && !is_isolated {
            *input = Arc::new(CoalescePartitionsExec::new(Arc::clone(input)));
            is_changed = true;
        }
    }
    is_changed.then(|| replace_children_if_necessary(Arc::clone(node), inputs)).transpose()
}

/// Ballista would add an exchange above an empty input with several partitions.
fn replace_empty_partitions(node: &Plan) -> Result<Option<Plan>> {
    let count = node.output_partitioning().partition_count();
    if !node.is::<EmptyExec>() || count == 1 {
        return Ok(None);
    }
    Ok(Some(MemorySourceConfig::try_new_exec(&vec![Vec::new(); count], node.schema(), None)?))
}

/// Ballista drops the limit of a table in memory when it gives a task its partitions.
fn limit_memory_scan(node: &Plan) -> Result<Option<Plan>> {
    let (true, Some(limit)) = (is_memory_scan(node), node.fetch()) else { return Ok(None) };
    let Some(scan) = node.with_fetch(None) else { return Ok(None) };
    let scan = declare_order(&scan)?.unwrap_or(scan);
    Ok(Some(Arc::new(LocalLimitExec::new(scan, limit))))
}

/// A task does not learn the order of rows that come from another stage or with the plan, and its
/// operators would not keep it. The sort costs nothing where the task knows it after all.
fn declare_order(node: &Plan) -> Result<Option<Plan>> {
    let forgets = node.is::<RepartitionExec>() || node.is::<UnionExec>() || is_memory_scan(node);
    let (true, Some(order)) = (forgets, node.output_ordering()) else { return Ok(None) };
    let sort = SortExec::new(order.clone(), Arc::clone(node));
    Ok(Some(Arc::new(sort.with_preserve_partitioning(true))))
}

fn is_memory_scan(node: &Plan) -> bool {
    node.is::<DataSourceExec>() && as_external_scan(node).is_none()
}

/// Drops the unused column of a series in a projection. datafusion-proto rebuilds the generator
/// with the schema of its operator, which must therefore have that column.
fn keep_series_column(node: &Plan) -> Result<Option<Plan>> {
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
fn drop_placeholder_columns(node: &Plan) -> Result<Option<Plan>> {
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
fn isolate_constant_branches(node: &Plan) -> Result<Option<Plan>> {
    if !node.is::<UnionExec>() {
        return Ok(None);
    }
    Arc::clone(node).map_children(isolate_constant_inputs).data().map(Some)
}

fn isolate_constant_inputs(branch: Plan) -> Result<Transformed<Plan>> {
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
fn sort_by_all_partition_keys(node: &Plan) -> Result<Option<Plan>> {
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
pub(crate) fn subqueries(plan: &Plan) -> Vec<Subqueries> {
    fn collect(plan: &Plan, found: &mut Vec<Subqueries>) {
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

/// A plan without the operators that only evaluate its scalar subqueries.
pub(crate) fn remove_subqueries(plan: &Plan) -> Result<Plan> {
    let removed = Arc::clone(plan).transform_up(|node| {
        Ok(match node.downcast_ref::<ScalarSubqueryExec>() {
            Some(subqueries) => Transformed::yes(Arc::clone(subqueries.input())),
            None => Transformed::no(node),
        })
    });
    removed.data()
}

/// A scan of rows that are not in the memory of this process.
pub(crate) fn as_external_scan(node: &Plan) -> Option<&DataSourceExec> {
    let scan = node.downcast_ref::<DataSourceExec>();
    scan.filter(|scan| !scan.data_source().is::<MemorySourceConfig>())
}
