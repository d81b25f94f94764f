//! Distributed execution on Apache Ballista, extended with our scans, functions, notes and errors.
//!
//! ```text
//! client     physical plan -> distribute -> seal -> codec -> job on the scheduler -> rows
//! scheduler  Ballista (stages, tasks, retries) and our actions (executor list, progress)
//! executor   unseal -> reopens the scans -> dynamic filters -> our operators -> Ballista's shuffle writer
//! ```
//!
//! The client session lists files, merges their schemas, plans and commits, as it does locally.
//! Executors inspect many files for it, and write the rows of a statement if they may. Only this
//! crate names Ballista.

#![forbid(unsafe_code)]

mod client;
mod codec;
mod executor;
mod job_queue;
mod network;
mod planning;
mod scan_codec;
mod scheduler;
pub mod status;
mod work;

use std::sync::Arc;

use ballista_core::config::BALLISTA_JOB_NAME;
use ballista_core::serde::protobuf::KeyValuePair;
use datafusion::config::ConfigOptions;
use datafusion::optimizer::OptimizerRule;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties, Partitioning};
use datafusion::prelude::SessionConfig;
pub use network::flight_actions::{Member, WriteAccess};
pub use network::key::{Key, key_file_from_env};
use swath_exec::spill::LowMemoryMode;

pub use self::client::{Cluster, JobClient};
pub use self::executor::process::{ExecutorOptions, run_executor};
pub use self::job_queue::{JobRecord, JobState, Submission};
pub use self::network::address::Running;
pub use self::planning::broadcast::physical_rules;
pub use self::planning::placement::PlacedPlan;
pub use self::planning::task_size::WriteShape;
pub use self::scheduler::serve_scheduler;
pub use self::scheduler::{SchedulerOptions, run_scheduler};

/// The default port of a scheduler.
pub const PORT_DEFAULT: u16 = 50050;
/// The size limit of a message between two processes, in bytes. It must fit a plan over very many
/// files.
/// Limit (Cluster): Bytes of a plan or another message between two processes
const MESSAGE_LEN_MAX: usize = 256 << 20;
/// Operators size their buffers by the target, which a scan with many tasks must not set.
const TARGET_PARTITIONS_MAX: usize = 256;
/// The name of a job that runs with [`LowMemoryMode`]. A scheduler forwards only the settings that
/// it knows, such as the job name.
const LOW_MEMORY_JOB_NAME: &str = "swath-frugal";

/// Disables the optimizations that only work within one process, for planning a cluster query.
pub fn configure(options: &mut ConfigOptions) {
    let optimizer = &mut options.optimizer;
    // Dynamic filters cannot cross an exchange. Executors add them within each task.
    optimizer.enable_dynamic_filter_pushdown = false;
    optimizer.enable_topk_dynamic_filter_pushdown = false;
    optimizer.enable_join_dynamic_filter_pushdown = false;
    optimizer.enable_aggregate_dynamic_filter_pushdown = false;
    // Only a hash exchange can end a stage.
    optimizer.enable_round_robin_repartition = false;
    optimizer.prefer_existing_sort = false;
}

/// The configuration with which a plan runs as a job.
fn job_options(options: &ConfigOptions, plan: &Arc<dyn ExecutionPlan>) -> ConfigOptions {
    let mut options = options.clone();
    configure(&mut options);
    // The operators of a task size their buffers by this.
    options.execution.target_partitions = min_hash_partitions(plan)
        .unwrap_or_else(|| max_partitions(plan).min(TARGET_PARTITIONS_MAX));
    // Ballista would otherwise interleave the branches of a union.
    options.optimizer.prefer_existing_union = true;
    // A scan has a single partition if its order is needed.
    options.optimizer.repartition_file_scans = false;
    // The partitions of the result are fetched in order, so each must keep its own files.
    options.execution.enable_file_stream_work_stealing &=
        plan.output_partitioning().partition_count() == 1 || min_hash_partitions(plan).is_some();
    options
}

/// The smallest partition count among the hash repartitions of a plan.
fn min_hash_partitions(plan: &Arc<dyn ExecutionPlan>) -> Option<usize> {
    let current = match plan.downcast_ref::<RepartitionExec>().map(RepartitionExec::partitioning) {
        Some(Partitioning::Hash(_, count)) => Some(*count),
        _ => None,
    };
    plan.children().into_iter().filter_map(min_hash_partitions).chain(current).min()
}

/// The largest partition count among the operators of a plan.
fn max_partitions(plan: &Arc<dyn ExecutionPlan>) -> usize {
    let current = plan.output_partitioning().partition_count();
    plan.children().into_iter().map(max_partitions).fold(current, usize::max)
}

/// Returns Ballista's logical optimizer rules followed by the given ones.
pub fn optimizer_rules(
    rules: &[Arc<dyn OptimizerRule + Send + Sync>],
) -> Vec<Arc<dyn OptimizerRule + Send + Sync>> {
    ballista_core::optimizer::with_ballista_optimizer_rules(rules)
}

/// The settings that are sent with the jobs of a plan.
fn job_settings(config: &SessionConfig, plan: &Arc<dyn ExecutionPlan>) -> Vec<KeyValuePair> {
    let is_sent = |key: &str| {
        key.starts_with("datafusion.execution.") || key.starts_with("datafusion.optimizer.")
    };
    let name = if config.get_extension::<LowMemoryMode>().is_some() {
        LOW_MEMORY_JOB_NAME
    } else {
        "swath"
    };
    job_options(config.options(), plan)
        .entries()
        .into_iter()
        .filter(|entry| is_sent(&entry.key))
        .map(|entry| KeyValuePair { key: entry.key, value: entry.value })
        .chain([KeyValuePair { key: BALLISTA_JOB_NAME.into(), value: Some(name.into()) }])
        .collect()
}
