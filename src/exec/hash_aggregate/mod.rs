//! Parallel hash aggregation within one process: the partial aggregate, the exchange and the final
//! aggregate work as one unit.
//!
//! ```text
//! Aggregate (final)   <- HashAggregateExec: emits this task's share of the shared tables
//!   exchange          <- shared hash tables, one for each hash partition
//! Aggregate (partial) <- PartialHashAggregateExec: a table per task, flushed into those
//! ```
//!
//! Groups move from table to table without an exchange of batches. Under memory pressure they spill
//! to disk by hash partition. Aggregate states are held by DataFusion's accumulators and ours, as
//! in DataFusion's own operator.

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::runtime::SpawnedTask;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{DataFusionError, Result, internal_err};
use datafusion::execution::memory_pool::MemoryConsumer;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::logical_expr::utils::AggregateOrderSensitivity;
use datafusion::physical_expr::aggregate::AggregateFunctionExpr;
use datafusion::physical_expr::{Partitioning, PhysicalExpr};
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode};
use datafusion::physical_plan::coop::cooperative;
use datafusion::physical_plan::execution_plan::replace_children_if_necessary;
use datafusion::physical_plan::metrics::{
    BaselineMetrics, ExecutionPlanMetricsSet, MetricsSet, SpillMetrics, Time,
};
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    ChildStats, DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties,
    InputOrderMode, PlanProperties, Statistics, StatisticsArgs,
};
use futures::future::{BoxFuture, Shared};
use futures::{FutureExt, StreamExt, TryFutureExt, TryStreamExt};
use parking_lot::Mutex;

mod coded_keys;
mod driver;
mod filters;
pub(super) mod group_ids;
mod group_keys;
mod input;
mod large_group;
mod partitioning;
mod perfect_hash;
mod sharded_count;
mod single_phase;
mod spill;
mod table;
mod table_keys;
mod top_keys;
mod ungrouped;

use super::expr::accelerate;
use super::property_barrier::PropertyBarrierExec;
use super::{YieldTimer, phase};
use crate::functions::aggregate::grouped;
use crate::functions::aggregate::partial_state::is_combinator;
use crate::functions::registry::{Property, has_property};
use driver::{Aggregation, Done};
use group_keys::GroupKeys;
use input::{GroupingSet, Input};
use partitioning::Exchange;
pub(crate) use single_phase::AggregatePhaseExec;
use spill::SpillContext;
use table::{GroupingSpec, Table};
use top_keys::{KeyBound, TopKeys};

type Plan = Arc<dyn ExecutionPlan>;

/// With fewer groups, it is too early to tell whether a partial phase pays.
const BYPASS_GROUPS_MIN: usize = 1 << 17;

/// An aggregation: the operators of DataFusion that ours stand for.
#[derive(Debug)]
struct Template {
    whole: Arc<AggregateExec>,
    partial: Arc<AggregateExec>,
    /// How groups come to the tasks of the reduce side; none if they are in one place anyway.
    exchange: Option<Partitioning>,
    spec: Arc<GroupingSpec>,
}

/// The map side: in each task, the groups of the rows that it reads.
#[derive(Debug)]
pub(crate) struct PartialHashAggregateExec {
    template: Arc<Template>,
    input: Plan,
    metrics: ExecutionPlanMetricsSet,
}

/// The reduce side: the groups of all rows that fall to each task. Without an exchange, all of it.
#[derive(Debug)]
pub(crate) struct HashAggregateExec {
    template: Arc<Template>,
    /// A [`PartialHashAggregateExec`] if there is an exchange.
    input: Plan,
    top_keys: Option<Arc<TopKeys>>,
    state: Arc<Mutex<State>>,
    metrics: ExecutionPlanMetricsSet,
}

/// What the tasks of the reduce side share.
#[derive(Default)]
struct State {
    started: Option<Started>,
    /// How many tasks have it: who has come last leaves nothing here that would go on without them.
    given: usize,
}

#[derive(Clone)]
struct Started {
    aggregation: Arc<Aggregation>,
    outcome: Shared<BoxFuture<'static, Outcome>>,
}

type Outcome = Result<Arc<Done>, Arc<DataFusionError>>;

impl fmt::Debug for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("State")
    }
}

/// The operators for an aggregate, if they can stand for it, or for a top-N above those.
///
/// # Errors
/// Those of making DataFusion's.
pub(crate) fn replacement(plan: &Plan) -> Result<Option<Plan>> {
    if let Some(sort) = plan.downcast_ref::<SortExec>() {
        return top_keys::push_down(plan, sort);
    }
    let Some(whole) = plan.downcast_ref::<AggregateExec>() else { return Ok(None) };
    if whole.group_expr().expr().is_empty() {
        return without_keys(whole);
    }
    if let Some(both) = both_phases(whole)? {
        return Ok(Some(both));
    }
    // A partial phase stays, so that the final phase above it can replace both.
    let is_supported = (merges_states(whole)
        || matches!(whole.mode(), AggregateMode::Single | AggregateMode::SinglePartitioned))
        && fits_table(whole);
    Ok(is_supported.then(|| AggregatePhaseExec::plan(whole.clone())))
}

/// Like [`replacement`], for a stage of a cluster plan. No partition depends on another.
///
/// # Errors
/// Those of rebuilding the aggregate.
pub(crate) fn replacement_in_task(plan: &Plan) -> Result<Option<Plan>> {
    let Some(aggregate) = plan.downcast_ref::<AggregateExec>() else { return Ok(None) };
    let has_keys = !aggregate.group_expr().expr().is_empty();
    if has_keys && (merges_states(aggregate) || *aggregate.mode() == AggregateMode::Partial) {
        return Ok(fits_table(aggregate).then(|| AggregatePhaseExec::plan(aggregate.clone())));
    }
    replacement(plan)
}

fn merges_states(aggregate: &AggregateExec) -> bool {
    matches!(aggregate.mode(), AggregateMode::Final | AggregateMode::FinalPartitioned)
}

fn without_keys(aggregate: &AggregateExec) -> Result<Option<Plan>> {
    let reads_rows = matches!(aggregate.mode(), AggregateMode::Partial | AggregateMode::Single);
    let fast = if reads_rows { with_fast_arguments(aggregate)? } else { None };
    let (calls, input) = (aggregate.aggr_expr(), aggregate.input_schema());
    let can_spill = (reads_rows || merges_states(aggregate))
        && !aggregate.group_expr().has_grouping_set()
        && !super::ordered_coalesce::has_ordered_states(aggregate)
        && calls
            .iter()
            .any(|call| large_group::supports(call, &input) || grouped::one_group::is_faster(call));
    if !can_spill {
        return Ok(fast);
    }
    let fast = fast.as_ref().and_then(|plan| plan.downcast_ref::<AggregateExec>());
    Ok(Some(AggregatePhaseExec::plan(fast.unwrap_or(aggregate).clone())))
}

/// A [`HashAggregateExec`] for an aggregate and its partial phase.
fn both_phases(whole: &AggregateExec) -> Result<Option<Plan>> {
    match whole.mode() {
        AggregateMode::FinalPartitioned => {
            let Some(exchange) = whole.input().downcast_ref::<RepartitionExec>() else {
                return Ok(None);
            };
            let Some(partial) = aggregate_below(exchange) else {
                return Ok(None);
            };
            let is_whole = *partial.mode() == AggregateMode::Partial && !exchange.preserve_order();
            if !is_whole || !can_group(partial) || !is_plain(whole) {
                return Ok(None);
            }
            let exchange = Some(exchange.partitioning().clone());
            let template = Template::new(whole.clone(), partial.clone(), exchange);
            Ok(template.map(HashAggregateExec::plan))
        }
        AggregateMode::Single | AggregateMode::SinglePartitioned if can_group(whole) => {
            let (partial, whole) = in_two_phases(whole)?;
            Ok(Template::new(whole, partial, None).map(HashAggregateExec::plan))
        }
        _ => Ok(None),
    }
}

/// The aggregate that feeds an exchange. One with a constant key is behind a barrier, which only
/// grouping sets still need in a finished plan.
fn aggregate_below(exchange: &RepartitionExec) -> Option<&AggregateExec> {
    let input = exchange.input();
    if !input.is::<PropertyBarrierExec>() {
        return input.downcast_ref::<AggregateExec>();
    }
    let aggregate = input.children().pop()?.downcast_ref::<AggregateExec>()?;
    aggregate.group_expr().is_single().then_some(aggregate)
}

/// An aggregate without GROUP BY whose arguments are accelerated, if any can be.
fn with_fast_arguments(aggregate: &AggregateExec) -> Result<Option<Plan>> {
    let (schema, mut calls) = (aggregate.input().schema(), aggregate.aggr_expr().to_vec());
    let mut is_changed = false;
    for call in calls.iter_mut().filter(|call| call.order_bys().is_empty() && !call.is_reversed()) {
        let old = call.expressions();
        let new = old.iter().map(|arg| accelerate(arg, &schema)).collect::<Result<Vec<_>>>()?;
        if old.iter().zip(&new).any(|(old, new)| !Arc::ptr_eq(old, new))
            && let Some(fast) = call.with_new_expressions(new, Vec::new())
        {
            (*call, is_changed) = (Arc::new(fast), true);
        }
    }
    Ok(is_changed.then(|| Arc::new(aggregate.with_new_aggr_exprs(calls)) as Plan))
}

/// What a partial aggregate of one task gives, by a table of ours if that can hold its groups.
///
/// # Errors
/// Those of starting its input.
pub(crate) fn partial_states(
    plan: &Plan,
    context: Arc<TaskContext>,
) -> Result<SendableRecordBatchStream> {
    partial_states_of(plan, 0, false, context)
}

/// With `may_bypass`, rows are no longer grouped once a large table has hardly reduced them.
fn partial_states_of(
    plan: &Plan,
    partition: usize,
    may_bypass: bool,
    context: Arc<TaskContext>,
) -> Result<SendableRecordBatchStream> {
    let partial = plan.downcast_ref::<AggregateExec>().filter(|partial| fits_table(partial));
    let by =
        partial.and_then(|partial| Exchange::new(None, partial.group_expr().num_group_exprs()));
    let Some((partial, by)) = partial.zip(by) else { return plan.execute(partition, context) };
    let spec = Arc::new(GroupingSpec::new(partial, by));
    let consumer = MemoryConsumer::new("HashAggregateExec").with_can_spill(true);
    let memory = Arc::new(consumer.register(context.memory_pool()));
    let batch_size = context.session_config().batch_size();
    let input = Input::new(&spec, partial.input().execute(partition, context)?, Time::new());
    let may_bypass = may_bypass
        && partial.aggr_expr().iter().all(|call| {
            !call.is_distinct() && has_property(call.fun().name(), Property::OrderInsensitive)
        });
    // A table is emitted when it is full.
    let tables = futures::stream::try_unfold((input, false), move |(mut input, mut bypasses)| {
        let (spec, memory) = (Arc::clone(&spec), Arc::clone(&memory));
        async move {
            let (mut table, mut pace) = (Table::new(&spec, &memory)?, YieldTimer::new());
            let mut row_count = 0;
            while let Some(rows) = input.next_rows().await? {
                pace.rest().await;
                if bypasses {
                    let states = RecordBatch::try_new(
                        Arc::clone(spec.states()),
                        table.groups.states_of_each(&rows)?,
                    )?;
                    return Ok(Some((futures::stream::iter([Ok(states)]).boxed(), (input, true))));
                }
                table.groups.update(&rows)?;
                row_count += rows.len();
                bypasses =
                    may_bypass && table.groups.len() >= BYPASS_GROUPS_MIN.max(row_count / 5 * 4);
                if bypasses || !table.book() {
                    break;
                }
            }
            if table.groups.len() == 0 && input.is_done() {
                return Ok::<_, DataFusionError>(None);
            }
            let states = table.into_states()?.batches(Arc::clone(spec.states()), batch_size);
            Ok(Some((futures::stream::iter(states).boxed(), (input, bypasses))))
        }
    });
    Ok(Box::pin(RecordBatchStreamAdapter::new(plan.schema(), tables.try_flatten())))
}

/// The two phases of an aggregate that has one.
fn in_two_phases(single: &AggregateExec) -> Result<(AggregateExec, AggregateExec)> {
    let partial = phase(single, AggregateMode::Partial, Arc::clone(single.input()))?;
    let whole = phase(single, AggregateMode::FinalPartitioned, Arc::new(partial.clone()))?;
    Ok((partial, whole))
}

/// No order that must be kept, no limit that ends it early.
fn is_plain(aggregate: &AggregateExec) -> bool {
    // A constant key also counts as sorted, although the rows have no order.
    let is_unordered = |plan: &dyn ExecutionPlan| plan.properties().output_ordering().is_none();
    (*aggregate.input_order_mode() == InputOrderMode::Linear
        || is_unordered(aggregate.input().as_ref()) && is_unordered(aggregate))
        && aggregate.limit_options().is_none()
}

fn can_group(aggregate: &AggregateExec) -> bool {
    let schema = aggregate.schema();
    let keys = schema.fields()[..aggregate.group_expr().num_group_exprs()].iter();
    let types: Vec<DataType> = keys.map(|field| field.data_type().clone()).collect();
    fits_table(aggregate)
        && GroupKeys::can_hold(&types)
        && aggregate
            .aggr_expr()
            .iter()
            .all(|call| grouped::has_accumulator(call) && accepts_any_order(call))
}

/// Whether our table can hold the groups.
fn fits_table(aggregate: &AggregateExec) -> bool {
    let keys = aggregate.group_expr();
    is_plain(aggregate)
        && !keys.is_empty()
        && (keys.is_single() || keys.expr().len() <= GroupingSet::KEYS_MAX)
}

/// Whether rows and states may reach an aggregate in any order. With ORDER BY, their order only
/// breaks ties.
fn accepts_any_order(call: &AggregateFunctionExpr) -> bool {
    let has = |property| has_property(call.fun().name(), property);
    if has(Property::Holistic) || is_combinator(call.fun()) {
        return true;
    }
    match call.order_bys() {
        [] => {
            has(Property::OrderInsensitive) || call.is_distinct() && has(Property::CollectsValues)
        }
        _ => call.order_sensitivity() != AggregateOrderSensitivity::HardRequirement,
    }
}

/// An operator of DataFusion over another input.
fn over(aggregate: &Arc<AggregateExec>, input: Plan) -> Result<AggregateExec> {
    let plan: Plan = Arc::<AggregateExec>::clone(aggregate);
    let plan = replace_children_if_necessary(plan, vec![input])?;
    match plan.downcast_ref::<AggregateExec>() {
        Some(aggregate) => Ok(aggregate.clone()),
        None => internal_err!("replacing the input of an AggregateExec returned another operator"),
    }
}

impl Template {
    /// None if the exchange is by something else than the keys.
    fn new(
        whole: AggregateExec,
        partial: AggregateExec,
        exchange: Option<Partitioning>,
    ) -> Option<Self> {
        let by = Exchange::new(exchange.as_ref(), partial.group_expr().num_group_exprs())?;
        let spec = Arc::new(GroupingSpec::new(&partial, by));
        Some(Template { whole: Arc::new(whole), partial: Arc::new(partial), exchange, spec })
    }

    /// The same over another input.
    fn over(&self, input: Plan) -> Result<Template> {
        let partial = over(&self.partial, input)?;
        let below: Plan = Arc::new(partial.clone());
        let whole = over(&self.whole, self.exchanged(below)?)?;
        match Template::new(whole, partial, self.exchange.clone()) {
            Some(template) => Ok(template),
            None => internal_err!("the new input of a hash aggregation has different group keys"),
        }
    }

    fn exchanged(&self, below: Plan) -> Result<Plan> {
        match &self.exchange {
            Some(exchange) => Ok(Arc::new(RepartitionExec::try_new(below, exchange.clone())?)),
            None => Ok(below),
        }
    }
}

impl PartialHashAggregateExec {
    /// The aggregate that it stands for.
    pub(crate) fn aggregate(&self) -> &AggregateExec {
        &self.template.partial
    }
}

impl HashAggregateExec {
    fn plan(template: Template) -> Plan {
        let template = Arc::new(template);
        let input = Arc::clone(template.partial.input());
        let input = match template.exchange {
            Some(_) => {
                let (template, metrics) = (Arc::clone(&template), ExecutionPlanMetricsSet::new());
                Arc::new(PartialHashAggregateExec { template, input, metrics })
            }
            None => input,
        };
        let metrics = ExecutionPlanMetricsSet::new();
        Arc::new(HashAggregateExec {
            template,
            input,
            top_keys: None,
            state: Arc::default(),
            metrics,
        })
    }

    fn with_top_keys(&self, top_keys: TopKeys) -> Plan {
        Arc::new(HashAggregateExec {
            template: Arc::clone(&self.template),
            input: Arc::clone(&self.input),
            top_keys: Some(Arc::new(top_keys)),
            state: Arc::default(),
            metrics: ExecutionPlanMetricsSet::new(),
        })
    }

    /// A new execution for `into` tasks of the reduce side.
    fn aggregation(
        &self,
        partition: usize,
        into: usize,
        context: &Arc<TaskContext>,
    ) -> Result<Arc<Aggregation>> {
        let bound = self.top_keys.as_ref().map(|top| KeyBound::new(top, &self.template.partial));
        Ok(Arc::new(Aggregation::new(
            self.spill_context(partition, context),
            into,
            bound.transpose()?,
        )))
    }

    /// The aggregate that it stands for.
    pub(crate) fn aggregate(&self) -> &AggregateExec {
        &self.template.whole
    }

    /// How groups come to its tasks; none if it does all by itself.
    pub(crate) fn exchange(&self) -> Option<&Partitioning> {
        self.template.exchange.as_ref()
    }

    fn spill_context(&self, partition: usize, context: &Arc<TaskContext>) -> Arc<SpillContext> {
        let metrics = SpillMetrics::new(&self.metrics, partition);
        Arc::new(SpillContext::new(Arc::clone(&self.template.spec), context, metrics))
    }

    /// The run that the tasks of the reduce side share; the first of them starts it.
    fn started(
        &self,
        below: &PartialHashAggregateExec,
        context: &Arc<TaskContext>,
    ) -> Result<Started> {
        let into = self.properties().output_partitioning().partition_count();
        let mut state = self.state.lock();
        let started = match state.started.take() {
            Some(started) => started,
            None => self.start(below, into, context)?,
        };
        state.given = (state.given + 1) % into;
        state.started = (state.given > 0).then(|| started.clone());
        Ok(started)
    }

    fn start(
        &self,
        below: &PartialHashAggregateExec,
        into: usize,
        context: &Arc<TaskContext>,
    ) -> Result<Started> {
        let aggregation = self.aggregation(0, into, context)?;
        let drive = |task: usize| {
            let input = below.input.execute(task, Arc::clone(context))?;
            let metrics = BaselineMetrics::new(&below.metrics, task);
            let aggregation = Arc::clone(&aggregation);
            Ok(SpawnedTask::spawn(async move { aggregation.drive(task, input, metrics).await }))
        };
        let task_count = below.input.output_partitioning().partition_count();
        let tasks = (0..task_count).map(drive).collect::<Result<Vec<_>>>()?;
        let all = Arc::clone(&aggregation);
        let outcome = async move {
            for task in tasks {
                super::shared_subplan::finished(task).await?;
            }
            all.done().map(Arc::new)
        };
        let outcome = outcome.map_err(Arc::new).boxed().shared();
        Ok(Started { aggregation, outcome })
    }
}

impl DisplayAs for PartialHashAggregateExec {
    fn fmt_as(&self, kind: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PartialHashAggregateExec: ")?;
        self.template.partial.fmt_as(kind, f)
    }
}

impl DisplayAs for HashAggregateExec {
    fn fmt_as(&self, kind: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("HashAggregateExec: ")?;
        self.template.whole.fmt_as(kind, f)
    }
}

impl ExecutionPlan for PartialHashAggregateExec {
    fn name(&self) -> &'static str {
        "PartialHashAggregateExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.template.partial.properties()
    }

    fn children(&self) -> Vec<&Plan> {
        vec![&self.input]
    }

    fn apply_expressions(
        &self,
        f: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        self.template.partial.apply_expressions(f)
    }

    fn with_new_children(self: Arc<Self>, mut children: Vec<Plan>) -> Result<Plan> {
        let Some(input) = children.pop() else {
            return internal_err!("a hash aggregation requires one input");
        };
        let template = Arc::new(self.template.over(Arc::clone(&input))?);
        let metrics = ExecutionPlanMetricsSet::new();
        Ok(Arc::new(PartialHashAggregateExec { template, input, metrics }))
    }

    fn child_stats_requests(&self, partition: Option<usize>) -> Vec<ChildStats> {
        vec![ChildStats::At(partition)]
    }

    fn statistics_from_inputs(
        &self,
        inputs: &[Arc<Statistics>],
        args: &StatisticsArgs,
    ) -> Result<Arc<Statistics>> {
        self.template.partial.statistics_from_inputs(inputs, args)
    }

    /// By itself it is the aggregate that it stands for.
    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        self.template.partial.execute(partition, context)
    }

    fn metrics(&self) -> Option<MetricsSet> {
        Some(self.metrics.clone_inner())
    }
}

impl ExecutionPlan for HashAggregateExec {
    fn name(&self) -> &'static str {
        "HashAggregateExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.template.whole.properties()
    }

    fn children(&self) -> Vec<&Plan> {
        vec![&self.input]
    }

    fn apply_expressions(
        &self,
        f: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        self.template.whole.apply_expressions(f)
    }

    fn with_new_children(self: Arc<Self>, mut children: Vec<Plan>) -> Result<Plan> {
        let Some(input) = children.pop() else {
            return internal_err!("a hash aggregation requires one input");
        };
        let template = match input.downcast_ref::<PartialHashAggregateExec>() {
            Some(below) if self.template.exchange.is_some() => Arc::clone(&below.template),
            None if self.template.exchange.is_none() => {
                Arc::new(self.template.over(Arc::clone(&input))?)
            }
            _ => return internal_err!("HashAggregateExec is separated from its partial phase"),
        };
        let metrics = ExecutionPlanMetricsSet::new();
        let top_keys = self.top_keys.clone();
        Ok(Arc::new(HashAggregateExec {
            template,
            input,
            top_keys,
            state: Arc::default(),
            metrics,
        }))
    }

    fn child_stats_requests(&self, partition: Option<usize>) -> Vec<ChildStats> {
        // Behind the exchange no task has the rows of one below.
        let is_known = self.template.exchange.is_none() || partition.is_none();
        vec![if is_known { ChildStats::At(partition) } else { ChildStats::Skip }]
    }

    fn statistics_from_inputs(
        &self,
        inputs: &[Arc<Statistics>],
        args: &StatisticsArgs,
    ) -> Result<Arc<Statistics>> {
        if self.template.exchange.is_some() {
            return self.template.whole.statistics_from_inputs(inputs, args);
        }
        // The second phase knows its columns by where the first one puts them.
        let partial = self.template.partial.statistics_from_inputs(inputs, args)?;
        self.template.whole.statistics_from_inputs(&[partial], args)
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let schema = self.schema();
        let shared = Arc::clone(&schema);
        let metrics = BaselineMetrics::new(&self.metrics, partition);
        let Some(below) = self.input.downcast_ref::<PartialHashAggregateExec>() else {
            let input = self.input.execute(partition, Arc::clone(&context))?;
            let aggregation = self.aggregation(partition, 1, &context)?;
            let batches = aggregation.alone(input, metrics, shared).try_flatten_stream().boxed();
            return Ok(Box::pin(cooperative(RecordBatchStreamAdapter::new(schema, batches))));
        };
        let Started { aggregation, outcome } = self.started(below, &context)?;
        let batches = async move {
            let done = outcome.await.map_err(DataFusionError::Shared)?;
            let batches =
                aggregation.complete_groups(aggregation.answers(&done, partition, &shared)?);
            Ok(batches.inspect_ok(move |batch| metrics.record_output(batch.num_rows())))
        };
        let batches = RecordBatchStreamAdapter::new(schema, batches.try_flatten_stream().boxed());
        Ok(Box::pin(cooperative(batches)))
    }

    fn metrics(&self) -> Option<MetricsSet> {
        Some(self.metrics.clone_inner())
    }
}
