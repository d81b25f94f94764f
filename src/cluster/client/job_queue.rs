//! Client calls of the job queue, for `swath submit`, `swath jobs` and `swath job`.

use std::io::Write;

use swath_common::error::{Error, Result};

use super::Cluster;
use super::errors::unexpected_reply;
use crate::job_queue::{JobRecord, Submission};
use crate::network::flight_actions::{ActionRequest, ActionResponse};

impl Cluster {
    /// Adds a job to the scheduler's queue, and returns its ID.
    ///
    /// # Errors
    /// When the scheduler cannot be reached or has no job queue.
    pub async fn submit_job(&self, submission: Submission) -> Result<u64> {
        match self.ask_scheduler(ActionRequest::Submit(submission)).await? {
            ActionResponse::Submitted(id) => Ok(id),
            _ => Err(unexpected_reply("a job ID")),
        }
    }

    /// Lists the job queue, ordered by ID.
    ///
    /// # Errors
    /// As [`Cluster::submit_job`].
    pub async fn jobs(&self) -> Result<Vec<JobRecord>> {
        match self.ask_scheduler(ActionRequest::Jobs).await? {
            ActionResponse::Jobs(jobs) => Ok(jobs),
            _ => Err(unexpected_reply("the list of jobs")),
        }
    }

    /// Cancels a job of the queue.
    ///
    /// # Errors
    /// As [`Cluster::submit_job`], and when there is no such job.
    pub async fn cancel_job(&self, id: u64) -> Result<()> {
        self.ask_scheduler(ActionRequest::Cancel(id)).await.map(drop)
    }

    /// Writes the stored result of a job, which is an Arrow IPC file.
    ///
    /// # Errors
    /// As [`Cluster::cancel_job`], and when the file cannot be written.
    pub async fn fetch_job(&self, id: u64, writer: &mut impl Write) -> Result<()> {
        let mut offset = 0;
        loop {
            let ActionResponse::ResultChunk(chunk) =
                self.ask_scheduler(ActionRequest::ResultChunk(id, offset)).await?
            else {
                return Err(unexpected_reply("a result"));
            };
            if chunk.is_empty() {
                return Ok(());
            }
            writer.write_all(&chunk).map_err(|error| Error::io("write", "the result", &error))?;
            offset += chunk.len() as u64;
        }
    }
}
