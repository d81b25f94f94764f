//! Recursive CTEs: the anchor runs once, then the step runs over the rows of the previous iteration
//! (the work table) until it returns none.
//!
//! Unlike with DataFusion's operator, the step may scan the work table any number of times. As in
//! DuckDB, it also runs after an empty anchor, because an anti join or an aggregate can return rows
//! for an empty input.
//!
//! With `USING KEY`, rows update the result instead of being appended, so it is returned at the
//! end. The work table then has the rows that changed (UNION), or all that the step returned (UNION
//! ALL), and an empty anchor ends the recursion.

mod keyed_rows;
mod row_ids;

use std::collections::{HashMap, HashSet};
use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::{BooleanArray, RecordBatch};
use datafusion::arrow::compute::filter_record_batch;
use datafusion::arrow::datatypes::Schema;
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::common::utils::memory::RecordBatchMemoryCounter;
use datafusion::common::{DataFusionError, Result, internal_err};
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::execution_plan::replace_children_if_necessary;
use datafusion::physical_plan::metrics::{BaselineMetrics, ExecutionPlanMetricsSet, MetricsSet};
use datafusion::physical_plan::projection::ProjectionExec;
use datafusion::physical_plan::recursive_query::RecursiveQueryExec;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties,
    InputDistributionRequirements, PlanProperties, execute_stream,
};
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use swath_common::traverse::Traverse;
use swath_plan::using_key::has_key;
use swath_plan::work_table::{Iterations, WorkTableScanExec};

use self::keyed_rows::KeyedRows;
use self::row_ids::RowIds;
use super::shared_subplan::SharedSubplanExec;
use super::{Expr, YieldTimer};

type Plan = Arc<dyn ExecutionPlan>;

/// The operator.
#[derive(Debug)]
pub struct RecursiveCteExec {
    /// The operator that it replaces, which holds the inputs and the plan properties.
    query: RecursiveQueryExec,
    metrics: ExecutionPlanMetricsSet,
}

impl RecursiveCteExec {
    pub fn plan(query: RecursiveQueryExec) -> Plan {
        Arc::new(RecursiveCteExec { query, metrics: ExecutionPlanMetricsSet::new() })
    }

    pub(crate) fn cte_name(&self) -> &str {
        self.query.name()
    }
}

/// One execution of a recursive CTE.
struct Recursion {
    query: RecursiveQueryExec,
    context: Arc<TaskContext>,
    /// The output of the running iteration, or `None` between two iterations.
    input: Option<SendableRecordBatchStream>,
    is_anchor: bool,
    /// The rows that the running iteration has returned so far.
    rows: Batches,
    work_table: Batches,
    /// The result so far, if the step reads it.
    recurring: Option<Batches>,
    /// Only for UNION without a key.
    seen: Option<SeenRows>,
    timer: YieldTimer,
    metrics: BaselineMetrics,
}

impl Recursion {
    async fn next_batch(&mut self) -> Result<Option<RecordBatch>> {
        loop {
            self.timer.rest().await;
            let Some(input) = &mut self.input else {
                if self.rows.batches.is_empty() && !self.is_anchor {
                    return Ok(None);
                }
                self.start_step()?;
                continue;
            };
            let Some(mut batch) = input.try_next().await? else {
                // Its operators release their memory before those of the next iteration start.
                self.input = None;
                continue;
            };
            if let Some(seen) = &mut self.seen {
                let _timer = self.metrics.elapsed_compute().timer();
                batch = seen.keep_new_rows(&batch)?;
            }
            if batch.num_rows() > 0 {
                self.rows.push(batch.clone())?;
                if let Some(recurring) = &mut self.recurring {
                    recurring.push(batch.clone())?;
                }
                self.metrics.record_output(batch.num_rows());
                return Ok(Some(batch));
            }
        }
    }

    /// Runs all iterations of a recursion with a key, and returns the batches of its result.
    async fn run_keyed(
        mut self,
        mut result: KeyedRows,
    ) -> Result<BoxStream<'static, Result<RecordBatch>>> {
        let batch_size = self.context.session_config().batch_size();
        while let Some(mut input) = self.input.take() {
            self.timer.rest().await;
            while let Some(batch) = input.try_next().await? {
                let _timer = self.metrics.elapsed_compute().timer();
                result.update(&batch)?;
                if !self.query.is_distinct() && batch.num_rows() > 0 {
                    self.rows.push(batch)?;
                }
            }
            drop(input);
            let changed = result.finish_iteration();
            if self.query.is_distinct() {
                for ids in changed.chunks(batch_size) {
                    self.rows.push(result.read(ids)?)?;
                }
            }
            if self.rows.batches.is_empty() {
                break;
            }
            if let Some(recurring) = &mut self.recurring {
                recurring.clear();
                for start in (0..result.key_count()).step_by(batch_size) {
                    recurring.push(result.read_range(start, batch_size)?)?;
                }
            }
            self.start_step()?;
        }
        self.metrics.record_output(result.key_count());
        let starts = (0..result.key_count()).step_by(batch_size);
        let batches = starts.map(move |start| result.read_range(start, batch_size));
        Ok(futures::stream::iter(batches).boxed())
    }

    fn start_step(&mut self) -> Result<()> {
        self.work_table.clear();
        std::mem::swap(&mut self.work_table, &mut self.rows);
        self.is_anchor = false;
        let step = self.renew(self.query.recursive_term(), &mut HashMap::new())?;
        self.input = Some(execute_term(step, Arc::clone(&self.context))?);
        Ok(())
    }

    /// A copy of a part of the step that has no state, and whose scans hold the collected rows.
    /// `renewed` has the copies of shared subplans, by their identity.
    fn renew(&self, plan: &Plan, renewed: &mut HashMap<usize, SharedSubplanExec>) -> Result<Plan> {
        let copy = Arc::clone(plan).transform_up(|operator| {
            if let Some(shared) = operator.downcast_ref::<SharedSubplanExec>()
                && shared.work_tables.iter().any(|(name, _)| name == self.query.name())
            {
                if !renewed.contains_key(&shared.identity()) {
                    let copy = shared.with_inner(self.renew(shared.inner(), renewed)?);
                    renewed.insert(shared.identity(), copy);
                }
                let partition_count = shared.properties().partitioning.partition_count();
                let consumer = renewed[&shared.identity()].new_consumer(partition_count);
                return Ok(Transformed::yes(Arc::new(consumer)));
            }
            if let Some(scan) = operator.downcast_ref::<WorkTableScanExec>()
                && scan.cte_name() == self.query.name()
            {
                let rows = match (scan.iterations, &self.recurring) {
                    (Iterations::All, Some(recurring)) => recurring,
                    _ => &self.work_table,
                };
                return Ok(Transformed::yes(scan.with_rows(rows.batches.as_slice().into())));
            }
            operator.reset_state().map(Transformed::yes)
        })?;
        Ok(copy.data)
    }
}

/// Work tables, by the names of their recursions.
pub(crate) type WorkTables = HashSet<(String, Iterations)>;

/// The work tables that a plan reads, without those of the recursions within it.
pub(crate) fn find_work_tables(plan: &Plan) -> WorkTables {
    let mut found = WorkTables::new();
    // The closure does not fail.
    let _ = plan.apply(|operator| {
        if let Some(scan) = operator.downcast_ref::<WorkTableScanExec>() {
            found.insert((scan.cte_name().to_string(), scan.iterations));
        } else if let Some(shared) = operator.downcast_ref::<SharedSubplanExec>() {
            found.extend(shared.work_tables.iter().cloned());
        } else if let Some(recursion) = operator.downcast_ref::<RecursiveCteExec>() {
            let within = operator.children().into_iter().flat_map(find_work_tables);
            found.extend(within.filter(|(name, _)| name != recursion.cte_name()));
            return Ok(TreeNodeRecursion::Jump);
        }
        Ok(TreeNodeRecursion::Continue)
    });
    found
}

/// Executes the anchor or a step. With a key the last row wins, so sorted rows must stay in order.
fn execute_term(term: Plan, context: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
    let term = if has_key(&term.schema()) { remove_final_exchange(term)? } else { term };
    execute_stream(term, context)
}

/// Removes an exchange that splits one partition only for the projections at the top of a plan.
fn remove_final_exchange(plan: Plan) -> Result<Plan> {
    let input = plan.children().pop().cloned();
    let Some(input) = input else { return Ok(plan) };
    if plan.is::<CoalescePartitionsExec>() || plan.is::<ProjectionExec>() {
        return replace_children_if_necessary(plan, vec![remove_final_exchange(input)?]);
    }
    let is_split =
        plan.is::<RepartitionExec>() && input.output_partitioning().partition_count() == 1;
    Ok(if is_split { input } else { plan })
}

/// Batches whose memory is accounted for.
struct Batches {
    batches: Vec<RecordBatch>,
    counter: RecordBatchMemoryCounter,
    memory: MemoryReservation,
}

impl Batches {
    fn new(memory: MemoryReservation) -> Self {
        Batches { batches: Vec::new(), counter: RecordBatchMemoryCounter::new(), memory }
    }

    fn push(&mut self, batch: RecordBatch) -> Result<()> {
        self.memory.try_grow(self.counter.count_batch(&batch))?;
        self.batches.push(batch);
        Ok(())
    }

    fn clear(&mut self) {
        *self = Batches::new(self.memory.new_empty());
    }
}

/// The distinct rows of all iterations.
struct SeenRows {
    groups: RowIds,
    memory: MemoryReservation,
}

impl SeenRows {
    fn new(schema: &Schema, memory: MemoryReservation) -> Result<Self> {
        Ok(SeenRows { groups: RowIds::new(schema)?, memory })
    }

    fn keep_new_rows(&mut self, batch: &RecordBatch) -> Result<RecordBatch> {
        let known_count = self.groups.len();
        let ids = self.groups.assign(batch)?;
        self.memory.try_resize(self.groups.size())?;
        let mut is_pending = vec![true; self.groups.len() - known_count];
        let is_first =
            |id: usize| id >= known_count && std::mem::take(&mut is_pending[id - known_count]);
        let kept: Vec<bool> = ids.into_iter().map(is_first).collect();
        Ok(filter_record_batch(batch, &BooleanArray::from(kept))?)
    }
}

impl DisplayAs for RecursiveCteExec {
    fn fmt_as(&self, kind: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.query.fmt_as(kind, f)
    }
}

impl ExecutionPlan for RecursiveCteExec {
    fn name(&self) -> &'static str {
        "RecursiveCteExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.query.properties()
    }

    fn children(&self) -> Vec<&Plan> {
        self.query.children()
    }

    fn benefits_from_input_partitioning(&self) -> Vec<bool> {
        self.query.benefits_from_input_partitioning()
    }

    fn input_distribution_requirements(&self) -> InputDistributionRequirements {
        self.query.input_distribution_requirements()
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&Expr) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(self: Arc<Self>, children: Vec<Plan>) -> Result<Plan> {
        let Ok([anchor, step]) = <[Plan; 2]>::try_from(children) else {
            return internal_err!("RecursiveCteExec requires two inputs");
        };
        let (name, is_distinct) = (self.cte_name().to_string(), self.query.is_distinct());
        RecursiveQueryExec::try_new(name, self.schema(), anchor, step, is_distinct).map(Self::plan)
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let memory = MemoryConsumer::new("RecursiveQuery").register(context.memory_pool());
        let anchor = execute_term(Arc::clone(self.query.static_term()), Arc::clone(&context))?;
        let is_keyed = has_key(&self.schema());
        let seen = (self.query.is_distinct() && !is_keyed)
            .then(|| SeenRows::new(&self.schema(), memory.new_empty()));
        let reads_recurring = find_work_tables(self.query.recursive_term())
            .contains(&(self.cte_name().to_string(), Iterations::All));
        let recursion = Recursion {
            query: self.query.clone(),
            context,
            input: Some(anchor),
            is_anchor: true,
            rows: Batches::new(memory.new_empty()),
            work_table: Batches::new(memory.new_empty()),
            recurring: reads_recurring.then(|| Batches::new(memory.new_empty())),
            seen: seen.transpose()?,
            timer: YieldTimer::new(),
            metrics: BaselineMetrics::new(&self.metrics, partition),
        };
        if is_keyed {
            let result = recursion.run_keyed(KeyedRows::new(self.schema(), memory)?);
            let batches = futures::stream::once(result).try_flatten();
            return Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), batches)));
        }
        let batches =
            futures::stream::try_unfold(Box::new(recursion), |mut recursion| async move {
                let batch = recursion.next_batch().await?;
                Ok::<_, DataFusionError>(batch.map(|batch| (batch, recursion)))
            });
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), batches)))
    }

    fn metrics(&self) -> Option<MetricsSet> {
        Some(self.metrics.clone_inner())
    }
}
