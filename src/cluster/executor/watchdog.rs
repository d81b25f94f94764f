//! The watchdog of an executor: fails tasks that exhaust its memory where no operator counts it.

use std::time::Duration;

use swath_common::platform::usage::{RELEASE_FREE_MEMORY, resident_bytes};
use swath_common::units::format_bytes;
use swath_exec::resources::{
    SMALL_BYTES, WATCHDOG_INTERVAL, held_max_bytes, uncounted_memory_error,
};

use super::state::ExecutorState;
use super::task_errors::Stop;

/// How long the memory of stopped tasks may take to leave the process.
const RELEASE_WAIT: Duration = Duration::from_millis(200);
/// How often an executor without tasks measures its memory.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);

/// Runs until it is dropped. The executor must be alone in its process.
pub(super) async fn watch_memory(executor: &ExecutorState, limit: usize) {
    // Stopping tasks does not free what the process held before they started.
    let mut idle_bytes = 0;
    loop {
        tokio::time::sleep(WATCHDOG_INTERVAL).await;
        let tasks = executor.tasks();
        let Some((_, first)) = tasks.first() else {
            idle_bytes = held_bytes(limit);
            let _ = tokio::time::timeout(IDLE_INTERVAL, executor.task_started.notified()).await;
            continue;
        };
        let held = held_bytes(limit);
        if held <= held_max_bytes(limit).max(idle_bytes + SMALL_BYTES) {
            continue;
        }
        let error = uncounted_memory_error(&format!(
            "executor {} used {} (limit: {})",
            executor.name,
            format_bytes(held as u64),
            format_bytes(limit as u64)
        ));
        // Among several jobs, the one that is the cause fails again wherever it runs.
        let is_one_job = tasks.iter().all(|(_, task)| task.job == first.job);
        let reason = if is_one_job { Stop::Statement(error) } else { Stop::Machine(error) };
        executor.stop_tasks(|_| true, &reason);
        tokio::time::sleep(RELEASE_WAIT).await;
    }
}

/// What the process holds, after it has returned free memory if that is too much.
fn held_bytes(limit: usize) -> usize {
    let held = resident_bytes().unwrap_or(0);
    match RELEASE_FREE_MEMORY.get() {
        Some(release) if held > held_max_bytes(limit) => {
            release();
            resident_bytes().unwrap_or(0)
        }
        _ => held,
    }
}
