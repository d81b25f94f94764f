//! A task: opens the scans of a stage, runs it with our operators and memory pool, and carries our
//! errors and notes back to the client.

use std::fmt;
use std::sync::{Arc, OnceLock};

use async_trait::async_trait;
use ballista_core::execution_plans::{ShuffleWriterExec, SortShuffleWriterExec};
use ballista_core::serde::protobuf::ShuffleWritePartition;
use ballista_core::utils::collect_plan_metrics;
use ballista_executor::execution_engine::{
    DefaultExecutionEngine, ExecutionEngine, QueryStageExecutor,
};
use datafusion::common::plan_err;
use datafusion::error::Result;
use datafusion::execution::TaskContext;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::metrics::{
    ExecutionPlanMetricsSet, MetricBuilder, MetricValue, MetricsSet,
};
use swath_common::error::{Error, ErrorKind};
use swath_common::notes::Record;
use swath_formats::file_source::READ_BYTES;
use swath_formats::parquet::InFlight;
use tokio::sync::OwnedSemaphorePermit;

use super::state::RunningTask;
use super::task_errors::{Stop, classify};
use super::{TaskEngine, dynamic_filters, job_ids, stage_boundary};
use crate::planning::seal::unseal;
use crate::scan_codec;

type Plan = Arc<dyn ExecutionPlan>;

/// Its notes are sent with its metrics.
pub(super) struct Task {
    /// Ballista takes one core for a task, however many partitions it has.
    pub(super) _other_cores: Option<OwnedSemaphorePermit>,
    pub(super) running: RunningTask,
    pub(super) engine: TaskEngine,
    /// As it was received, with a shuffle writer at its root.
    pub(super) plan: Plan,
    pub(super) partitions: Vec<usize>,
    pub(super) in_flight: InFlight,
    pub(super) opened: OnceLock<Opened>,
}

/// The operators that run.
pub(super) struct Opened {
    writer: Arc<dyn QueryStageExecutor>,
    /// The plan below the writer, which sees it as a single leaf.
    operators: Plan,
}

impl fmt::Display for Task {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

impl fmt::Debug for Task {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.running.handles.name.fmt(f)
    }
}

impl Task {
    async fn run(&self, context: &TaskContext) -> Result<Vec<ShuffleWritePartition>> {
        let task = &self.running.handles;
        let operators = self.open_operators()?;
        let (output, _cancel_on_drop) = stage_boundary::wrap_output(Arc::clone(&operators));
        let writer = DefaultExecutionEngine::new().create_query_stage_exec(
            task.name.job.clone().into(),
            task.name.stage,
            // A writer uses this number only to name its files.
            task.file_id as usize,
            self.partitions.clone(),
            self.new_writer(output)?,
            &self.engine.work_dir.path,
            context.session_config(),
        )?;
        let context = TaskContext::new(
            context.task_id(),
            context.session_id(),
            self.engine.task_config(context.session_config(), &task.notes)?,
            context.scalar_functions().clone(),
            context.higher_order_functions().clone(),
            context.aggregate_functions().clone(),
            context.window_functions().clone(),
            Arc::clone(&self.engine.resources.environment),
        );
        let opened = self.opened.get_or_init(|| Opened { writer, operators });
        opened.writer.execute_query_stage(task.name.task, Arc::new(context)).await
    }

    fn open_operators(&self) -> Result<Plan> {
        let task = &self.running.handles;
        job_ids::check_task(&task.name.job.clone().into(), &self.plan)?;
        self.engine.work_dir.record_use(&task.name.job);
        let is_writer =
            self.plan.is::<ShuffleWriterExec>() || self.plan.is::<SortShuffleWriterExec>();
        let (true, [input]) = (is_writer, &self.plan.children()[..]) else {
            let name = self.plan.name();
            return plan_err!("operator {name} is not allowed as the root of a stage");
        };
        let executor = &self.engine.executor;
        let input = scan_codec::open_scans(unseal(input)?, executor, &task.notes, &self.in_flight)?;
        let input = dynamic_filters::push_down(self.engine.shuffle_inputs().wrap_readers(input)?)?;
        // The rules keep the row order of the root, on which a later stage may rely.
        swath_optimizer::apply_executor_rules(input)
    }

    fn new_writer(&self, input: Plan) -> Result<Plan> {
        let name = &self.running.handles.name;
        let job = name.job.clone().into();
        let directory = self.engine.work_dir.path.clone();
        let Some(original) = self.plan.downcast_ref::<SortShuffleWriterExec>() else {
            return Ok(Arc::new(ShuffleWriterExec::try_new(job, name.stage, input, directory)?));
        };
        let outputs = original.shuffle_output_partitioning().clone();
        let buffer_bytes = self.engine.writer_buffer_bytes(outputs.partition_count());
        let config = original.config().clone().with_memory_limit_per_task_bytes(buffer_bytes);
        let writer =
            SortShuffleWriterExec::try_new(job, name.stage, input, directory, outputs, config)?;
        Ok(Arc::new(writer))
    }

    /// A decoder's error gets the name of its file, and a resource limit the name of the executor.
    fn add_context(&self, error: Error) -> Error {
        let diagnosed = error.lacks_file_name().then(|| self.in_flight.diagnose(&error));
        let error = diagnosed.flatten().unwrap_or(error);
        if error.kind() != ErrorKind::Limit {
            return error;
        }
        error.hint(format!("the limit was reached on executor {}", self.engine.executor.name))
    }
}

#[async_trait]
impl QueryStageExecutor for Task {
    async fn execute_query_stage(
        &self,
        _: usize,
        context: Arc<TaskContext>,
    ) -> Result<Vec<ShuffleWritePartition>> {
        let mut stop = self.running.handles.stop.subscribe();
        let error = tokio::select! {
            biased;
            _ = stop.wait_for(Option::is_some) => Stop::Canceled.into_task_error(),
            result = self.run(&context) => match result {
                Ok(outputs) => return Ok(outputs),
                Err(error) => error,
            },
        };
        let requested = stop.borrow().clone();
        Err(match requested.or_else(|| classify(&error, &self.engine.executor.name)) {
            Some(Stop::Statement(cause)) => {
                Stop::Statement(self.add_context(cause)).into_task_error()
            }
            Some(other) => other.into_task_error(),
            None => error,
        })
    }

    fn collect_plan_metrics(&self) -> Vec<MetricsSet> {
        let Some(Opened { writer, operators }) = self.opened.get() else { return Vec::new() };
        let notes = ExecutionPlanMetricsSet::new();
        for (record, count) in self.running.handles.notes.records() {
            let count = usize::try_from(count).unwrap_or(usize::MAX);
            // With a partition, the notes of a retried task replace its earlier ones.
            MetricBuilder::new(&notes).counter(note_metric_name(&record), 0).add(count);
        }
        let notes = notes.clone_inner();
        let operators = collect_plan_metrics(operators.as_ref());
        let totals =
            operators.iter().flat_map(MetricsSet::iter).filter(|it| is_reported(it.value()));
        let mut all = writer.collect_plan_metrics().into_iter().next().unwrap_or_default();
        for metric in totals.chain(notes.iter()) {
            all.push(Arc::clone(metric));
        }
        // The scheduler discards the status of a task that reports another number of sets than
        // the other tasks, and which operators are replaced depends on the files of a task.
        let mut sets = vec![all];
        sets.resize_with(collect_plan_metrics(self.plan.as_ref()).len().max(1), MetricsSet::new);
        sets
    }
}

/// Whether a metric of an operator adds to the totals that EXPLAIN ANALYZE shows for a stage.
fn is_reported(metric: &MetricValue) -> bool {
    matches!(metric, MetricValue::ElapsedCompute(_) | MetricValue::SpilledBytes(_))
        || [READ_BYTES, "time_elapsed_processing"].contains(&metric.name())
}

/// The prefix of the name of a metric that carries a note.
const NOTE_METRIC_PREFIX: &str = "swath-note ";

fn note_metric_name(record: &Record) -> String {
    format!("{NOTE_METRIC_PREFIX}{}", serde_json::to_string(record).unwrap_or_default())
}

/// Decodes the note in the name of a metric, if there is one.
pub(crate) fn note_from_metric_name(name: &str) -> Option<Record> {
    serde_json::from_str(name.strip_prefix(NOTE_METRIC_PREFIX)?).ok()
}
