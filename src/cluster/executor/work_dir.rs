//! The work directory, which has the shuffle files of each job in a directory named by its ID.
//!
//! The scheduler has most of them deleted. Nothing else deletes the result of a client that died,
//! or the files of a job that ended while the executor was cut off.

use std::collections::HashMap;
use std::path::Path;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// No fetch can take longer than this.
/// Limit (Cluster): Seconds for which executors keep a result that is not yet fetched
const JOB_DATA_TTL_SECONDS: u64 = 24 * 3600;
const SWEEP_INTERVAL: Duration = Duration::from_secs(600);

#[derive(Debug)]
pub(super) struct WorkDir {
    pub(super) path: String,
    /// When the last task of each job started.
    jobs: Mutex<HashMap<String, Instant>>,
}

impl WorkDir {
    pub(super) fn new(path: String) -> Self {
        WorkDir { path, jobs: Mutex::default() }
    }

    /// The ID must have passed [`super::job_ids`].
    pub(super) fn record_use(&self, job: &str) {
        if !job.is_empty() {
            self.jobs.lock().insert(job.to_string(), Instant::now());
        }
    }

    /// Runs until it is dropped.
    pub(super) async fn sweep_regularly(&self) {
        loop {
            tokio::time::sleep(SWEEP_INTERVAL).await;
            self.delete_older_than(Duration::from_secs(JOB_DATA_TTL_SECONDS)).await;
        }
    }

    pub(super) async fn delete_older_than(&self, age: Duration) {
        let old = Vec::from_iter(self.jobs.lock().extract_if(|_, used| used.elapsed() >= age));
        for (job, _) in old {
            let _ = tokio::fs::remove_dir_all(Path::new(&self.path).join(job)).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_the_directories_of_old_jobs_are_deleted() {
        let root = tempfile::tempdir().expect("a directory");
        let work_dir = WorkDir::new(root.path().display().to_string());
        for name in ["job", "other"] {
            std::fs::create_dir(root.path().join(name)).expect("created");
        }
        work_dir.record_use("job");
        work_dir.record_use("");
        work_dir.delete_older_than(Duration::from_secs(JOB_DATA_TTL_SECONDS)).await;
        assert!(root.path().join("job").exists());
        work_dir.delete_older_than(Duration::ZERO).await;
        assert!(!root.path().join("job").exists() && root.path().join("other").exists());
    }
}
