//! The executor: Ballista's poll loop, with an engine that runs tasks as swath does locally.

pub(crate) mod compact;
mod connections;
pub(crate) mod dynamic_filters;
mod heartbeat;
pub(crate) mod job_ids;
pub(crate) mod process;
mod requests;
mod shuffle_input;
pub(crate) mod stage_boundary;
pub(crate) mod state;
pub(crate) mod task;
mod task_errors;
mod watchdog;
mod work_dir;

use std::sync::{Arc, OnceLock};

use ballista_core::JobId;
use ballista_core::config::{
    BALLISTA_JOB_NAME, BALLISTA_SHUFFLE_COMPRESSION_CODEC,
    BALLISTA_SHUFFLE_READER_MAX_BYTES_IN_FLIGHT, BALLISTA_SHUFFLE_READER_REMOTE_PREFER_FLIGHT,
    BALLISTA_SHUFFLE_WRITER_CHANNEL_CAPACITY,
};
use ballista_core::extension::SessionConfigExt;
use ballista_executor::execution_engine::{ExecutionEngine, QueryStageExecutor};
use datafusion::error::Result;
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties};
use datafusion::prelude::SessionConfig;
use swath_common::commit_point::CommitPoint;
use swath_common::notes::Notes;
use swath_exec::resources::RuntimeResources;
use swath_exec::spill::LowMemoryMode;
use swath_formats::parquet::InFlight;
use tokio::sync::Semaphore;

use self::connections::Connections;
use self::shuffle_input::ShuffleInputs;
use self::state::{ExecutorState, RunningTask};
use self::task::Task;
use self::work_dir::WorkDir;
use super::LOW_MEMORY_JOB_NAME;
use super::work::TaskResources;
use crate::network::flight_actions::TaskName;

/// The limits on what a shuffle writer buffers, or a reader prefetches, for one partition.
const SHUFFLE_BUFFER_MIN_BYTES: usize = 1 << 20;
const SHUFFLE_BUFFER_MAX_BYTES: usize = 64 << 20;

/// What the tasks of an executor run with.
#[derive(Clone)]
struct TaskEngine {
    executor: Arc<ExecutorState>,
    /// The memory pool and the spill directory of all tasks.
    resources: Arc<RuntimeResources>,
    work_dir: Arc<WorkDir>,
    connections: Arc<Connections>,
    /// The executor asks for as many partitions as this has permits.
    free_cores: Arc<Semaphore>,
    /// Ballista's name for the compression of shuffle files.
    compression: &'static str,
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

    fn shuffle_inputs(&self) -> ShuffleInputs {
        let buffered_max_bytes = self.shuffle_buffer_bytes();
        ShuffleInputs {
            work_dir: self.work_dir.path.clone(),
            key: self.executor.key.clone(),
            connections: Arc::clone(&self.connections),
            buffered_max_bytes,
            total_max_bytes: buffered_max_bytes * self.executor.cores.max(2),
        }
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
        let in_flight_bytes = self.shuffle_buffer_bytes().to_string();
        options.set(BALLISTA_SHUFFLE_READER_MAX_BYTES_IN_FLIGHT, &in_flight_bytes)?;
        options.set(BALLISTA_SHUFFLE_WRITER_CHANNEL_CAPACITY, "4")?;
        Ok(config)
    }
}

impl ExecutionEngine for TaskEngine {
    /// This runs in the poll loop, so it leaves all work to the task.
    fn create_query_stage_exec(
        &self,
        job_id: JobId,
        stage_id: usize,
        task_id: usize,
        partitions: Vec<usize>,
        plan: Arc<dyn ExecutionPlan>,
        _: &str,
        config: &SessionConfig,
    ) -> Result<Arc<dyn QueryStageExecutor>> {
        let name = TaskName { job: job_id.to_string(), stage: stage_id, task: task_id };
        let kernels = config.get_extension::<CommitPoint>().unwrap_or_default();
        let input = plan.children().pop();
        let core_count = input.map_or(1, |input| input.output_partitioning().partition_count());
        let other_count = u32::try_from(core_count.saturating_sub(1)).unwrap_or(u32::MAX);
        Ok(Arc::new(Task {
            _other_cores: Arc::clone(&self.free_cores).try_acquire_many_owned(other_count).ok(),
            running: RunningTask::new(name, Arc::clone(&self.executor), kernels),
            engine: self.clone(),
            plan,
            partitions,
            in_flight: InFlight::default(),
            opened: OnceLock::new(),
        }))
    }
}
