//! `swath cluster status`: the executors and the running statements, and whether all is well.

use std::time::Duration;

use swath_cluster::status::{ClusterStatus, ExecutorStatus, JobStatus};
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::terminal::escape_control;
use swath_common::units::{format_bytes, format_counted, format_seconds};

use crate::console::print_line;

/// Prints the status, and then fails unless there are executors and all of them answer.
pub(super) fn report(address: &str, status: &ClusterStatus, is_json: bool) -> Result<()> {
    if is_json {
        let json = serde_json::to_string_pretty(status);
        print_line(&json.map_err(|error| Error::internal(error.to_string()))?);
    } else {
        for line in describe(address, status) {
            print_line(&escape_control(&line, &[]));
        }
    }
    let silent = status.executors.iter().find(|executor| executor.process.is_none());
    let error = match silent {
        Some(executor) => Error::data(format!("executor {} does not answer", executor.address))
            .hint("check that it runs, and that this machine can reach its port"),
        None if status.executors.is_empty() => {
            Error::data(format!("the cluster at {address} has no executors"))
                .hint(format!("start one: swath executor --scheduler {address}"))
        }
        None => return Ok(()),
    };
    Err(error.with_code(ErrorCode::ConnectionFailure))
}

fn describe(address: &str, status: &ClusterStatus) -> Vec<String> {
    let mut lines = vec![format!(
        "scheduler {address}: swath {}, {}, {}",
        status.version,
        format_counted(status.executors.len() as u64, "executor"),
        format_counted(status.jobs.len() as u64, "running job"),
    )];
    lines.extend(status.executors.iter().map(describe_executor));
    lines.extend(status.jobs.iter().flat_map(describe_job));
    lines
}

fn describe_executor(executor: &ExecutorStatus) -> String {
    let cores = format_counted(executor.cores.into(), "core");
    let heartbeat = match executor.heartbeat_age_seconds {
        Some(seconds) => format!("heartbeat {seconds} s ago"),
        None => "no heartbeat".to_string(),
    };
    let Some(process) = &executor.process else {
        return format!("executor {}: does not answer, {cores}, {heartbeat}", executor.address);
    };
    let name = match process.name == executor.address {
        true => executor.address.clone(),
        false => format!("{} at {}", process.name, executor.address),
    };
    let limit = process.memory_limit_bytes.map_or("unlimited memory".to_string(), format_bytes);
    let memory = match process.memory_used_bytes {
        Some(used) => format!("{} of {limit}", format_bytes(used)),
        None => limit,
    };
    let tasks = format_counted(process.task_count as u64, "task");
    format!("executor {name}: swath {}, {cores}, {tasks}, {memory}, {heartbeat}", process.version)
}

fn describe_job(job: &JobStatus) -> Vec<String> {
    let elapsed =
        format_seconds(Duration::try_from_secs_f64(job.elapsed_seconds).unwrap_or_default());
    let mut lines = vec![format!("job {}, running for {elapsed}: {}", job.id, job.statement)];
    for stage in &job.stages {
        let tasks = format_counted(stage.partition_count as u64, "task");
        lines.push(format!("  stage {}: {} of {tasks} done", stage.id, stage.done_count));
    }
    lines
}
