//! Task execution: opens the scans of a stage, runs it with our operators and memory pool, and
//! carries our errors and notes back to the client.

pub(crate) mod compact;
pub(crate) mod dynamic_filters;
pub(crate) mod job_ids;
pub(crate) mod process;
pub(crate) mod stage_boundary;
pub(crate) mod state;
pub(crate) mod task_errors;

use std::fmt;
use std::sync::Arc;

use async_trait::async_trait;
use ballista_core::JobId;
use ballista_core::config::{
    BALLISTA_JOB_NAME, BALLISTA_SHUFFLE_COMPRESSION_CODEC,
    BALLISTA_SHUFFLE_READER_MAX_BYTES_IN_FLIGHT, BALLISTA_SHUFFLE_READER_REMOTE_PREFER_FLIGHT,
    BALLISTA_SHUFFLE_WRITER_CHANNEL_CAPACITY,
};
use ballista_core::execution_plans::{ShuffleWriterExec, SortShuffleWriterExec};
use ballista_core::extension::SessionConfigExt;
use ballista_core::serde::protobuf::ShuffleWritePartition;
use ballista_core::utils::collect_plan_metrics;
use ballista_executor::execution_engine::{
    DefaultExecutionEngine, ExecutionEngine, QueryStageExecutor,
};
use datafusion::common::plan_err;
use datafusion::error::{DataFusionError, Result};
use datafusion::execution::TaskContext;
use datafusion::execution::runtime_env::RuntimeEnv;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::metrics::{
    ExecutionPlanMetricsSet, MetricBuilder, MetricValue, MetricsSet,
};
use datafusion::prelude::SessionConfig;
use swath_common::commit_point::CommitPoint;
use swath_common::error::{Error, ErrorKind};
use swath_common::notes::{Notes, Record};
use swath_exec::resources::RuntimeResources;
use swath_exec::spill::LowMemoryMode;
use swath_formats::file_source::READ_BYTES;
use swath_formats::parquet::InFlight;
use tokio::sync::watch;

use self::stage_boundary::ShuffleInputs;
use self::state::{ExecutorState, RunningTask};
use self::task_errors::{encode_error, root_cause, statement_error};
use super::work::TaskResources;
use super::{LOW_MEMORY_JOB_NAME, scan_codec};

/// The limits on what a shuffle writer buffers, or a reader prefetches, for one partition.
const SHUFFLE_BUFFER_MIN_BYTES: usize = 1 << 20;
const SHUFFLE_BUFFER_MAX_BYTES: usize = 64 << 20;

/// Prepares the tasks that Ballista assigns to an executor.
pub(super) struct TaskEngine {
    pub(super) executor: Arc<ExecutorState>,
    /// The memory pool and the spill directory of all tasks.
    pub(super) resources: RuntimeResources,
    /// Ballista's name for the compression of shuffle files.
    pub(super) compression: &'static str,
}

impl TaskEngine {
    /// The share of the memory limit for one buffer of one partition.
    fn buffer_share_bytes(&self) -> usize {
        self.executor
            .memory_bytes
            .map_or(usize::MAX, |limit| limit / (16 * self.executor.cores.max(1)))
    }

    fn shuffle_buffer_bytes(&self) -> usize {
        self.buffer_share_bytes().clamp(SHUFFLE_BUFFER_MIN_BYTES, SHUFFLE_BUFFER_MAX_BYTES)
    }

    /// Enough for full batches. A larger buffer exceeds the CPU cache, and is copied once more.
    fn writer_buffer_bytes(&self, output_count: usize) -> usize {
        self.shuffle_buffer_bytes().min(output_count.max(4) * SHUFFLE_BUFFER_MIN_BYTES)
    }

    fn task_config(&self, job: &SessionConfig, notes: &Notes) -> Result<SessionConfig> {
        let task = TaskResources { executor: Arc::clone(&self.executor), notes: notes.clone() };
        let mut config = job.clone().with_extension(Arc::new(task));
        let ballista = job.ballista_config();
        if ballista
            .settings()
            .get(BALLISTA_JOB_NAME)
            .is_some_and(|name| name == LOW_MEMORY_JOB_NAME)
        {
            config.set_extension(Arc::new(LowMemoryMode));
        }
        let options = config.options_mut();
        // The client has sized this reservation for its own memory.
        let reserved = &mut options.execution.sort_spill_reservation_bytes;
        *reserved = self.buffer_share_bytes().min(*reserved);
        options.extensions.insert(ballista);
        options.set(BALLISTA_SHUFFLE_COMPRESSION_CODEC, self.compression)?;
        // Raw blocks are served without being decoded and encoded again.
        options.set(BALLISTA_SHUFFLE_READER_REMOTE_PREFER_FLIGHT, "false")?;
        // These two buffers are outside the pool.
        let in_flight_bytes = self.shuffle_buffer_bytes().to_string();
        options.set(BALLISTA_SHUFFLE_READER_MAX_BYTES_IN_FLIGHT, &in_flight_bytes)?;
        options.set(BALLISTA_SHUFFLE_WRITER_CHANNEL_CAPACITY, "4")?;
        Ok(config)
    }
}

impl ExecutionEngine for TaskEngine {
    fn create_query_stage_exec(
        &self,
        job_id: JobId,
        stage_id: usize,
        task_id: usize,
        partitions: Vec<usize>,
        plan: Arc<dyn ExecutionPlan>,
        work_dir: &str,
        config: &SessionConfig,
    ) -> Result<Arc<dyn QueryStageExecutor>> {
        super::executor::job_ids::check_task(&job_id, &plan)?;
        let (notes, in_flight) = (Notes::default(), InFlight::default());
        let stop = config.get_extension::<CommitPoint>().unwrap_or_default();
        let running =
            RunningTask::new(job_id.to_string(), Arc::clone(&self.executor), notes.clone(), stop);
        let is_writer = plan.is::<ShuffleWriterExec>() || plan.is::<SortShuffleWriterExec>();
        let Some(input) = plan.children().pop().filter(|_| is_writer).cloned() else {
            return plan_err!("operator {} is not allowed as the root of a stage", plan.name());
        };
        let input = scan_codec::open_scans(input, &self.executor, &notes, &in_flight)
            .map_err(encode_error)?;
        let inputs = ShuffleInputs {
            work_dir,
            key: &self.executor.key,
            buffered_max_bytes: self.shuffle_buffer_bytes() as u64,
        };
        let input = dynamic_filters::push_down(inputs.wrap_readers(input)?)?;
        // The rules keep the row order of the root, on which a later stage may rely.
        let input = swath_optimizer::apply_executor_rules(input).map_err(encode_error)?;
        let (output, cancel_on_drop) = stage_boundary::wrap_output(Arc::clone(&input));
        let (job, directory) = (job_id.clone(), work_dir.to_string());
        let writer: Arc<dyn ExecutionPlan> = match plan.downcast_ref::<SortShuffleWriterExec>() {
            Some(original) => Arc::new(SortShuffleWriterExec::try_new(
                job,
                stage_id,
                output,
                directory,
                original.shuffle_output_partitioning().clone(),
                original.config().clone().with_memory_limit_per_task_bytes(
                    self.writer_buffer_bytes(
                        original.shuffle_output_partitioning().partition_count(),
                    ),
                ),
            )?),
            None => Arc::new(ShuffleWriterExec::try_new(job, stage_id, output, directory)?),
        };
        let writer = DefaultExecutionEngine::new().create_query_stage_exec(
            job_id, stage_id, task_id, partitions, writer, work_dir, config,
        )?;
        // Ballista deletes idle directories in the work directory, and all of them on reconnecting.
        std::fs::create_dir_all(self.resources.spill_directory.path())?;
        Ok(Arc::new(Task {
            writer,
            operators: input,
            _cancel_on_drop: cancel_on_drop,
            config: self.task_config(config, &notes)?,
            environment: Arc::clone(&self.resources.environment),
            metrics_len: collect_plan_metrics(plan.as_ref()).len(),
            notes,
            in_flight,
            running,
        }))
    }
}

/// A task. Its notes are sent with its metrics.
#[derive(Debug)]
struct Task {
    writer: Arc<dyn QueryStageExecutor>,
    /// The plan below the writer, which sees it as a single leaf.
    operators: Arc<dyn ExecutionPlan>,
    _cancel_on_drop: watch::Sender<()>,
    config: SessionConfig,
    environment: Arc<RuntimeEnv>,
    /// The number of operators with metrics in the plan as it was received. The scheduler discards
    /// the status of a task that reports a different number than the other tasks, and which
    /// operators are replaced depends on the files of a task.
    metrics_len: usize,
    notes: Notes,
    in_flight: InFlight,
    running: RunningTask,
}

impl fmt::Display for Task {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.writer, f)
    }
}

#[async_trait]
impl QueryStageExecutor for Task {
    async fn execute_query_stage(
        &self,
        task_id: usize,
        context: Arc<TaskContext>,
    ) -> Result<Vec<ShuffleWritePartition>> {
        let context = TaskContext::new(
            context.task_id(),
            context.session_id(),
            self.config.clone(),
            context.scalar_functions().clone(),
            context.higher_order_functions().clone(),
            context.aggregate_functions().clone(),
            context.window_functions().clone(),
            Arc::clone(&self.environment),
        );
        let result = self.writer.execute_query_stage(task_id, Arc::new(context)).await;
        result.map_err(|error| match statement_error(root_cause(&error)) {
            Some(cause) => self.encode_with_context(cause),
            None => error,
        })
    }

    fn collect_plan_metrics(&self) -> Vec<MetricsSet> {
        let notes = ExecutionPlanMetricsSet::new();
        for (record, count) in self.notes.records() {
            let count = usize::try_from(count).unwrap_or(usize::MAX);
            // With a partition, the notes of a retried task replace its earlier ones.
            MetricBuilder::new(&notes).counter(note_metric_name(&record), 0).add(count);
        }
        let (notes, operators) =
            (notes.clone_inner(), collect_plan_metrics(self.operators.as_ref()));
        let totals =
            operators.iter().flat_map(MetricsSet::iter).filter(|it| is_reported(it.value()));
        let mut all = self.writer.collect_plan_metrics().into_iter().next().unwrap_or_default();
        for metric in totals.chain(notes.iter()) {
            all.push(Arc::clone(metric));
        }
        let mut sets = vec![all];
        sets.resize_with(self.metrics_len.max(1), MetricsSet::new);
        sets
    }
}

/// Whether a metric of an operator adds to the totals that EXPLAIN ANALYZE shows for a stage.
fn is_reported(metric: &MetricValue) -> bool {
    matches!(metric, MetricValue::ElapsedCompute(_) | MetricValue::SpilledBytes(_))
        || [READ_BYTES, "time_elapsed_processing"].contains(&metric.name())
}

impl Task {
    /// Encodes an error for the client. A decoder's error gets the name of its file, and a resource
    /// limit the name of the executor.
    fn encode_with_context(&self, error: Error) -> DataFusionError {
        let diagnosed = error.lacks_file_name().then(|| self.in_flight.diagnose(&error));
        let error = diagnosed.flatten().unwrap_or(error);
        let error = match error.kind() {
            ErrorKind::Limit => error
                .hint(format!("the limit was reached on executor {}", self.running.executor.name)),
            _ => error,
        };
        DataFusionError::Execution(error.to_token())
    }
}

/// The prefix of the name of a metric that carries a note.
const NOTE_METRIC_PREFIX: &str = "swath-note ";

fn note_metric_name(record: &Record) -> String {
    format!("{NOTE_METRIC_PREFIX}{}", serde_json::to_string(record).unwrap_or_default())
}

/// Decodes the note in the name of a metric, if there is one.
pub(super) fn note_from_metric_name(name: &str) -> Option<Record> {
    serde_json::from_str(name.strip_prefix(NOTE_METRIC_PREFIX)?).ok()
}
