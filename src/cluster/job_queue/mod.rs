//! The job queue: statements that a scheduler persists, runs one at a time and retries, and whose
//! results can be fetched later.
//!
//! Each job is a file in a directory, so a restarted scheduler resumes where it stopped. A job runs
//! as a child swath process on the scheduler's cluster, in the submitter's working directory. The
//! child exits with the scheduler, and the job is then queued again.
//!
//! The queue does not know how far an attempt got, so only an idempotent job is started twice.
//!
//! Only the user of the scheduler can read its files. Others get results through the scheduler.

pub(crate) mod idempotence;
mod record;
mod runner;

use std::collections::BTreeMap;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use swath_common::error::{Error, ErrorCode, ErrorKind, Result};
use swath_common::platform::access::make_private;
use swath_common::platform::files::{
    create_private_directory, create_private_file, sync_directory, sync_file,
};
use swath_common::platform::rename::persist;
use swath_common::secrets::mask_option_secrets;
use tokio::sync::Notify;

pub use self::record::{JobRecord, JobState, Submission};
pub(super) use self::runner::JobEnvironment;

/// The number of finished jobs that are retained. The oldest are deleted first.
const FINISHED_JOBS_MAX: usize = 1000;
/// The size of the chunks in which a result is fetched.
const RESULT_CHUNK_BYTES: u64 = 4 << 20;

/// The persistent job queue of a scheduler.
#[derive(Debug)]
pub(super) struct JobQueue {
    directory: PathBuf,
    records: Mutex<BTreeMap<u64, JobRecord>>,
    /// Serializes updates: held from reading a record until the changed one is saved.
    update_lock: Mutex<()>,
    /// Notified when a job is submitted or canceled.
    changed: Notify,
}

fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |now| now.as_secs())
}

impl JobQueue {
    /// Loads the jobs in a directory. Those that were running are queued again.
    pub(super) fn open(directory: &Path) -> Result<Self> {
        create_private_directory(directory)
            .map_err(|error| Error::cannot_write(directory, &error))?;
        let directory = std::path::absolute(directory)
            .map_err(|error| Error::cannot_write(directory, &error))?;
        let mut records = BTreeMap::new();
        let listing = std::fs::read_dir(&directory)
            .map_err(|error| Error::io("list directory", &directory.to_string_lossy(), &error))?;
        for entry in listing.flatten() {
            if entry.path().extension().is_none_or(|extension| extension != "json") {
                continue;
            }
            let Ok(json) = std::fs::read_to_string(entry.path()) else { continue };
            let Ok(mut record) = serde_json::from_str::<JobRecord>(&json) else { continue };
            if record.state == JobState::Running {
                record.state = JobState::Queued;
            }
            // The queue may have been copied, or written with another mode. A job may have no result.
            let _ = make_private(&entry.path());
            let _ = make_private(&entry.path().with_extension("arrow"));
            records.insert(record.id, record);
        }
        let records = Mutex::new(records);
        Ok(JobQueue { directory, records, update_lock: Mutex::default(), changed: Notify::new() })
    }

    fn record_path(&self, id: u64) -> PathBuf {
        self.directory.join(format!("{id}.json"))
    }

    fn result_path(&self, id: u64) -> PathBuf {
        self.directory.join(format!("{id}.arrow"))
    }

    /// Creates an empty result, whose mode the result of the job keeps when it replaces the file.
    fn reset_result(&self, id: u64) -> Result<PathBuf> {
        let path = self.result_path(id);
        let _ = std::fs::remove_file(&path);
        create_private_file(&path).map_err(|error| Error::cannot_write(&path, &error))?;
        Ok(path)
    }

    /// Writes a job's file atomically, and then updates the record in memory.
    fn save(&self, record: JobRecord) -> Result<()> {
        let path = self.record_path(record.id);
        let io_error = |error: std::io::Error| Error::cannot_write(&path, &error);
        let json = serde_json::to_string(&record)
            .map_err(|error| Error::new(ErrorKind::Internal, error.to_string()))?;
        let mut file = tempfile::NamedTempFile::new_in(&self.directory).map_err(io_error)?;
        file.write_all(json.as_bytes())
            .and_then(|()| sync_file(file.as_file()))
            .map_err(io_error)?;
        persist(file, &path, true).map_err(io_error)?;
        // If a power failure undid the rename, a job that has started would look new. Not every
        // system can sync a directory.
        let _ = sync_directory(&self.directory);
        self.records.lock().insert(record.id, record);
        Ok(())
    }

    pub(super) fn submit(&self, submission: Submission) -> Result<u64> {
        if mask_option_secrets(&submission.sql) != submission.sql {
            return Err(Error::usage("the queue would store the secret in this job")
                .hint("set a variable such as AWS_PROFILE or ICEBERG_TOKEN for the scheduler"));
        }
        let _guard = self.update_lock.lock();
        let id = self.records.lock().last_key_value().map_or(1, |(last, _)| last + 1);
        self.delete_oldest();
        self.save(JobRecord {
            id,
            submission,
            state: JobState::Queued,
            attempt_count: 0,
            messages: String::new(),
            submitted: now(),
            ended: None,
        })?;
        self.changed.notify_waiters();
        Ok(id)
    }

    fn delete_oldest(&self) {
        let mut records = self.records.lock();
        let ended = records.values().filter(|record| record.state.has_ended());
        let ids: Vec<u64> = ended.map(|record| record.id).collect();
        let last = records.last_key_value().map(|(id, _)| *id);
        for id in ids.iter().take(ids.len().saturating_sub(FINISHED_JOBS_MAX)) {
            // The highest ID must stay, or it would be assigned again.
            if Some(*id) != last {
                records.remove(id);
                let _ = std::fs::remove_file(self.record_path(*id));
                let _ = std::fs::remove_file(self.result_path(*id));
            }
        }
    }

    pub(super) fn list(&self) -> Vec<JobRecord> {
        self.records.lock().values().cloned().collect()
    }

    pub(super) fn get(&self, id: u64) -> Result<JobRecord> {
        self.records.lock().get(&id).cloned().ok_or_else(|| {
            Error::usage(format!("job {id} does not exist"))
                .with_code(ErrorCode::UndefinedObject)
                .hint("to list jobs: swath jobs")
        })
    }

    pub(super) fn cancel(&self, id: u64) -> Result<()> {
        let _guard = self.update_lock.lock();
        let record = self.get(id)?;
        if !record.state.has_ended() {
            let (state, ended) = (JobState::Cancelled, Some(now()));
            self.save(JobRecord { state, ended, ..record })?;
            self.changed.notify_waiters();
        }
        Ok(())
    }

    /// Reads a chunk of a job's stored result. The chunk is empty at the end of the result.
    pub(super) fn read_result_chunk(&self, id: u64, offset: u64) -> Result<Vec<u8>> {
        use std::io::{Read, Seek, SeekFrom};
        let path = self.result_path(id);
        let io_error = |error: std::io::Error| {
            Error::data(format!("cannot read the result of job {id}: {error}"))
                .with_code(ErrorCode::IoError)
        };
        let mut file = match std::fs::File::open(path) {
            // A job that has named its output has no file.
            Err(error)
                if error.kind() == std::io::ErrorKind::NotFound
                    && self.get(id)?.state == JobState::Done =>
            {
                return Ok(Vec::new());
            }
            file => file.map_err(io_error)?,
        };
        file.seek(SeekFrom::Start(offset)).map_err(io_error)?;
        let mut chunk = Vec::new();
        file.take(RESULT_CHUNK_BYTES).read_to_end(&mut chunk).map_err(io_error)?;
        Ok(chunk)
    }

    /// Saves a record and returns true, unless the job has been canceled in the meantime.
    fn save_unless_cancelled(&self, record: JobRecord) -> Result<bool> {
        let _guard = self.update_lock.lock();
        let is_active = self.get(record.id)?.state != JobState::Cancelled;
        if is_active {
            self.save(record)?;
        }
        Ok(is_active)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn submission() -> Submission {
        Submission { sql: "SELECT 1".into(), directory: "/".into(), output: None }
    }

    #[test]
    fn concurrent_submissions_get_distinct_ids() {
        let dir = tempfile::tempdir().expect("dir");
        let jobs = JobQueue::open(dir.path()).expect("jobs");
        std::thread::scope(|scope| {
            for _ in 0..8 {
                scope.spawn(|| {
                    for _ in 0..5 {
                        jobs.submit(submission()).expect("saved");
                    }
                });
            }
        });
        assert_eq!(jobs.list().len(), 40);
    }

    #[tokio::test]
    async fn an_outcome_is_saved_once_the_directory_is_writable_again() {
        let dir = tempfile::tempdir().expect("dir");
        let (queue, moved) = (dir.path().join("queue"), dir.path().join("moved"));
        let jobs = JobQueue::open(&queue).expect("jobs");
        let record = jobs.get(jobs.submit(submission()).expect("saved")).expect("the job exists");
        std::fs::rename(&queue, &moved).expect("renamed");
        let mut save = Box::pin(jobs.save_outcome(JobRecord { state: JobState::Done, ..record }));
        assert!(futures::poll!(&mut save).is_pending());
        std::fs::rename(&moved, &queue).expect("renamed");
        save.await;
        assert_eq!(JobQueue::open(&queue).expect("jobs").list()[0].state, JobState::Done);
    }

    #[test]
    fn jobs_survive_a_restart_and_ids_are_not_reused() {
        let dir = tempfile::tempdir().expect("dir");
        let jobs = JobQueue::open(dir.path()).expect("jobs");
        let (first, second) = (jobs.submit(submission()), jobs.submit(submission()));
        assert_eq!((first.expect("saved"), second.expect("saved")), (1, 2));
        let running =
            JobRecord { state: JobState::Running, ..jobs.get(1).expect("the job exists") };
        jobs.save(running).expect("saved");
        jobs.cancel(2).expect("the job exists");
        std::fs::write(dir.path().join("9.json"), "no job").expect("written");
        let jobs = JobQueue::open(dir.path()).expect("jobs");
        let states: Vec<_> = jobs.list().iter().map(|record| record.state).collect();
        assert_eq!(states, [JobState::Queued, JobState::Cancelled]);
        assert_eq!(jobs.submit(submission()).expect("saved"), 3);
        let cancelled = jobs.get(2).expect("the job exists");
        let late = JobRecord { state: JobState::Running, ..cancelled.clone() };
        assert!(!jobs.save_unless_cancelled(late).expect("the job exists"));
        assert_eq!(jobs.get(2).expect("the job exists"), cancelled);
        assert!(jobs.get(4).is_err());
        assert!(jobs.read_result_chunk(1, 0).is_err());
    }
}
