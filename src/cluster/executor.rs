//! Task execution: opens the scans of a stage, runs it with our operators and memory pool, and
//! carries our errors and notes back to the client.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use async_trait::async_trait;
use ballista_core::JobId;
use ballista_core::config::{
    BALLISTA_JOB_NAME, BALLISTA_SHUFFLE_COMPRESSION_CODEC,
    BALLISTA_SHUFFLE_READER_MAX_BYTES_IN_FLIGHT, BALLISTA_SHUFFLE_READER_REMOTE_PREFER_FLIGHT,
    BALLISTA_SHUFFLE_WRITER_CHANNEL_CAPACITY,
};
use ballista_core::error::BallistaError;
use ballista_core::execution_plans::{ShuffleWriterExec, SortShuffleWriterExec};
use ballista_core::extension::SessionConfigExt;
use ballista_core::serde::protobuf::ShuffleWritePartition;
use ballista_core::utils::collect_plan_metrics;
use ballista_executor::execution_engine::{
    DefaultExecutionEngine, ExecutionEngine, QueryStageExecutor,
};
use datafusion::arrow::error::ArrowError;
use datafusion::common::plan_err;
use datafusion::error::{DataFusionError, Result};
use datafusion::execution::TaskContext;
use datafusion::execution::runtime_env::RuntimeEnv;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::metrics::{
    ExecutionPlanMetricsSet, MetricBuilder, MetricValue, MetricsSet,
};
use datafusion::prelude::SessionConfig;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::flight_actions::Busy;
use super::scan_codec::{self, Layouts};
use super::{LOW_MEMORY_JOB_NAME, dynamic_filters, stage_boundary};
use crate::common::error::{Error, ErrorKind};
use crate::common::notes::{Notes, Record};
use crate::dataset::listing::StorageContext;
use crate::exec::resources::RuntimeResources;
use crate::exec::spill::LowMemoryMode;
use crate::formats::file_source::READ_BYTES;
use crate::formats::parquet::InFlight;
use crate::optimizer;

/// What is known of more jobs than this is forgotten, as far as they have ended.
const JOBS_MAX: usize = 64;
/// The bounds of what a shuffle writer buffers, or a reader fetches ahead, for one partition.
const SHUFFLE_BUFFER_MIN_BYTES: usize = 1 << 20;
const SHUFFLE_BUFFER_MAX_BYTES: usize = 64 << 20;

/// The machine that tasks run on.
#[derive(Debug)]
pub(super) struct Host {
    /// What errors call it.
    pub(super) name: String,
    /// Where the files of tasks lie.
    pub(super) storage: StorageContext,
    pub(super) layouts: Layouts,
    /// The memory limit of all tasks together.
    pub(super) memory_bytes: Option<usize>,
    /// What tasks do and have done, by job.
    work: Mutex<BTreeMap<String, Work>>,
}

impl Host {
    pub(super) fn new(name: String, storage: StorageContext, memory_bytes: Option<usize>) -> Self {
        Host { name, storage, memory_bytes, layouts: Layouts::default(), work: Mutex::default() }
    }

    /// What is done here for a job, or for all of them.
    pub(super) fn busy(&self, job: Option<&str>) -> Busy {
        let work = self.work.lock();
        let wanted = work.iter().filter(|(of, _)| job.is_none_or(|job| job == of.as_str()));
        let mut busy = Busy::default();
        for (_, Work { running, rows_read, bytes_read }) in wanted {
            let counts = || running.iter().map(Notes::counts);
            busy.task_count += running.len();
            busy.rows_read += rows_read + counts().map(|of| read(&of.rows_read)).sum::<u64>();
            busy.bytes_read += bytes_read + counts().map(|of| read(&of.bytes_passed)).sum::<u64>();
        }
        busy
    }
}

fn read(count: &AtomicU64) -> u64 {
    count.load(Ordering::Relaxed)
}

/// What is done for a job.
#[derive(Debug, Default)]
struct Work {
    /// The notes of tasks that run.
    running: Vec<Notes>,
    /// What tasks read that have ended.
    rows_read: u64,
    bytes_read: u64,
}

/// A task that runs, counted as long as it does.
#[derive(Debug)]
struct Counted {
    job: String,
    host: Arc<Host>,
    notes: Notes,
}

impl Counted {
    fn new(job: String, host: Arc<Host>, notes: Notes) -> Self {
        let mut work = host.work.lock();
        if work.len() >= JOBS_MAX {
            work.retain(|_, work| !work.running.is_empty());
        }
        work.entry(job.clone()).or_default().running.push(notes.clone());
        drop(work);
        Counted { job, host, notes }
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        if let Some(work) = self.host.work.lock().get_mut(&self.job) {
            work.running.retain(|running| !running.is_same(&self.notes));
            work.rows_read += read(&self.notes.counts().rows_read);
            work.bytes_read += read(&self.notes.counts().bytes_passed);
        }
    }
}

/// Prepares the tasks that Ballista assigns to an executor.
pub(super) struct TaskEngine {
    pub(super) host: Arc<Host>,
    /// The memory pool and the spill directory of all tasks.
    pub(super) resources: RuntimeResources,
    pub(super) cores: usize,
    /// Ballista's name for the compression of shuffle files.
    pub(super) compression: &'static str,
}

impl TaskEngine {
    /// The share of the memory limit for one buffer of one partition.
    fn buffer_share_bytes(&self) -> usize {
        self.host.memory_bytes.map_or(usize::MAX, |limit| limit / (16 * self.cores.max(1)))
    }

    fn shuffle_buffer_bytes(&self) -> usize {
        self.buffer_share_bytes().clamp(SHUFFLE_BUFFER_MIN_BYTES, SHUFFLE_BUFFER_MAX_BYTES)
    }

    /// Enough for full batches. A larger buffer leaves the processor's cache, and is copied once more.
    fn writer_buffer_bytes(&self, output_count: usize) -> usize {
        self.shuffle_buffer_bytes().min(output_count.max(4) * SHUFFLE_BUFFER_MIN_BYTES)
    }

    fn task_config(&self, job: &SessionConfig) -> Result<SessionConfig> {
        let mut config = job.clone();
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
        // These two buffers are outside the pool. A larger remote block is fetched alone, but whole.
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
        super::job_ids::check_task(&job_id, &plan)?;
        let (notes, in_flight) = (Notes::default(), InFlight::default());
        let counted = Counted::new(job_id.to_string(), Arc::clone(&self.host), notes.clone());
        let is_writer = plan.is::<ShuffleWriterExec>() || plan.is::<SortShuffleWriterExec>();
        let Some(input) = plan.children().pop().filter(|_| is_writer).cloned() else {
            return plan_err!("operator {} is not allowed as the root of a stage", plan.name());
        };
        let input = scan_codec::opened(input, &self.host, &notes, &in_flight).map_err(told)?;
        let input = dynamic_filters::push_down(stage_boundary::wrap_readers(input, work_dir)?)?;
        // The rules keep the row order of the root, on which a later stage may rely.
        let input = optimizer::apply_executor_rules(input).map_err(told)?;
        let (output, cancel_on_drop) = stage_boundary::wrap_output(Arc::clone(&input));
        let (job, directory) = (job_id.clone(), work_dir.to_string());
        let writer: Arc<dyn ExecutionPlan> = match plan.downcast_ref::<SortShuffleWriterExec>() {
            Some(sent) => Arc::new(SortShuffleWriterExec::try_new(
                job,
                stage_id,
                output,
                directory,
                sent.shuffle_output_partitioning().clone(),
                sent.config().clone().with_memory_limit_per_task_bytes(
                    self.writer_buffer_bytes(sent.shuffle_output_partitioning().partition_count()),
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
            config: self.task_config(config)?,
            environment: Arc::clone(&self.resources.environment),
            metrics_len: collect_plan_metrics(plan.as_ref()).len(),
            notes,
            in_flight,
            counted,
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
    /// the status of a task that reports another number than the others, and which operators are
    /// replaced depends on the files of a task.
    metrics_len: usize,
    notes: Notes,
    in_flight: InFlight,
    counted: Counted,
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
        let done = self.writer.execute_query_stage(task_id, Arc::new(context)).await;
        done.map_err(|error| match own(root(&error)) {
            Some(own) => self.located(own),
            None => error,
        })
    }

    fn collect_plan_metrics(&self) -> Vec<MetricsSet> {
        let notes = ExecutionPlanMetricsSet::new();
        for (record, count) in self.notes.records() {
            let count = usize::try_from(count).unwrap_or(usize::MAX);
            // With a partition, the notes of a retried task replace its earlier ones.
            MetricBuilder::new(&notes).counter(name_of(&record), 0).add(count);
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
    /// An error as the client may read it; a decoder's error gets the file that it came from.
    fn located(&self, own: Error) -> DataFusionError {
        let found = own.is_nameless().then(|| self.in_flight.diagnose());
        let own = found.flatten().unwrap_or(own);
        let own = match own.kind() {
            // Which machine is short of memory is of use.
            ErrorKind::Limit => {
                own.hint(format!("the limit was reached on executor {}", self.counted.host.name))
            }
            _ => own,
        };
        DataFusionError::Execution(own.to_word())
    }
}

/// An error of ours as one that Ballista carries to the client.
fn told(error: DataFusionError) -> DataFusionError {
    DataFusionError::Execution(Error::from(error).to_word())
}

/// What an error is about, without what the crates on its way put around it.
fn root(error: &DataFusionError) -> &DataFusionError {
    match error {
        DataFusionError::Shared(inner) => root(inner),
        DataFusionError::Context(_, inner) | DataFusionError::Diagnostic(_, inner) => root(inner),
        DataFusionError::External(inner) => {
            if let Some(inner) = inner.downcast_ref::<DataFusionError>() {
                return root(inner);
            }
            match inner.downcast_ref::<BallistaError>() {
                Some(BallistaError::DataFusionError(inner)) => root(inner),
                _ => error,
            }
        }
        _ => error,
    }
}

/// A statement's error; None for those of the exchange, of disks and connections, which Ballista
/// answers by running tasks again.
fn own(error: &DataFusionError) -> Option<Error> {
    // A value that cannot be computed is the statement's, a file or message that cannot be read is not.
    let is_of_disk =
        |error: &ArrowError| matches!(error, ArrowError::IoError(..) | ArrowError::IpcError(_));
    if let DataFusionError::External(inner) = error
        && let Some(BallistaError::ArrowError(inner)) = inner.downcast_ref::<BallistaError>()
        && !is_of_disk(inner)
    {
        return Some(DataFusionError::Execution(inner.to_string()).into());
    }
    let is_of_exchange = match error {
        DataFusionError::ArrowError(inner, _) => is_of_disk(inner),
        DataFusionError::External(inner) => inner.is::<BallistaError>(),
        DataFusionError::IoError(io) => io.get_ref().is_none_or(|inner| !inner.is::<Error>()),
        _ => false,
    };
    if is_of_exchange {
        return None;
    }
    Some(match error {
        DataFusionError::ResourcesExhausted(text) => {
            DataFusionError::ResourcesExhausted(text.clone()).into()
        }
        DataFusionError::Internal(text) => DataFusionError::Internal(text.clone()).into(),
        DataFusionError::ArrowError(inner, _) => Error::found_in(error)
            .unwrap_or_else(|| DataFusionError::Execution(inner.to_string()).into()),
        _ => Error::found_in(error)
            .unwrap_or_else(|| DataFusionError::Execution(error.strip_backtrace()).into()),
    })
}

/// Names of metrics that are records begin so.
const RECORD: &str = "swath-note ";

fn name_of(record: &Record) -> String {
    format!("{RECORD}{}", serde_json::to_string(record).unwrap_or_default())
}

/// The record that the name of a metric is.
pub(super) fn record_of(name: &str) -> Option<Record> {
    serde_json::from_str(name.strip_prefix(RECORD)?).ok()
}
