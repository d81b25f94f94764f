//! What the scheduler does about silent peers: it cancels the jobs of lost clients, and logs lost
//! executors.

use std::collections::{BTreeMap, HashMap};
use std::io::Write;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::{CHECK_SECONDS, Scheduler};

/// Limit (Cluster): Silence of a client after which its job is canceled
const CLIENT_TIMEOUT: Duration = Duration::from_secs(30);

/// Writes a line for the operator of the cluster.
pub(super) fn log(message: &str) {
    let _ = writeln!(std::io::stderr(), "note: {message}");
}

/// The jobs for which a client waits.
#[derive(Debug, Default)]
pub(super) struct AwaitedJobs(Mutex<HashMap<String, AwaitedJob>>);

#[derive(Debug)]
struct AwaitedJob {
    statement: String,
    polled_at: Instant,
}

impl AwaitedJobs {
    pub(super) fn record_poll(&self, job: &str, statement: String) {
        self.0.lock().insert(job.to_string(), AwaitedJob { statement, polled_at: Instant::now() });
    }

    pub(super) fn statement(&self, job: &str) -> Option<String> {
        self.0.lock().get(job).map(|job| job.statement.clone())
    }

    /// Forgets the jobs that nobody has asked about in time, and returns them. Most have ended.
    fn take_silent(&self, now: Instant) -> Vec<String> {
        let mut jobs = self.0.lock();
        let silent = jobs.extract_if(|_, job| now.duration_since(job.polled_at) > CLIENT_TIMEOUT);
        silent.map(|(id, _)| id).collect()
    }
}

/// Runs until it is dropped.
pub(super) async fn supervise(scheduler: Scheduler, awaited: Arc<AwaitedJobs>) {
    let mut executors = BTreeMap::new();
    loop {
        tokio::time::sleep(Duration::from_secs(CHECK_SECONDS)).await;
        cancel_abandoned_jobs(&scheduler, &awaited).await;
        log_lost_executors(&scheduler, &mut executors).await;
    }
}

async fn cancel_abandoned_jobs(scheduler: &Scheduler, awaited: &AwaitedJobs) {
    let running = scheduler.state.task_manager.get_running_job_cache();
    for job in awaited.take_silent(Instant::now()) {
        if running.contains_key(job.as_str()) {
            let seconds = CLIENT_TIMEOUT.as_secs();
            log(&format!("canceling job {job}: its client has been silent for {seconds} seconds"));
            let _ = scheduler.cancel_job(job.into()).await;
        }
    }
}

/// `known` has the addresses of the executors at the last call, by ID.
async fn log_lost_executors(scheduler: &Scheduler, known: &mut BTreeMap<String, String>) {
    let Ok(states) = scheduler.state.executor_manager.get_executors_state().await else { return };
    let addresses = states.into_iter().map(|(it, ..)| (it.id, format!("{}:{}", it.host, it.port)));
    for (id, address) in std::mem::replace(known, addresses.collect()) {
        if !known.contains_key(&id) {
            log(&format!("lost executor {address}"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_is_given_up_once_after_the_timeout() {
        let jobs = AwaitedJobs::default();
        jobs.record_poll("a", "SELECT 1".into());
        assert!(jobs.take_silent(Instant::now()).is_empty());
        let later = Instant::now() + CLIENT_TIMEOUT * 2;
        assert_eq!(jobs.take_silent(later), ["a"]);
        assert!(jobs.take_silent(later).is_empty());
    }
}
