//! Client calls of the job queue, for `swath submit`, `swath jobs` and `swath job`.

use std::io::Write;

use super::Cluster;
use super::errors::unexpected_reply;
use crate::cluster::flight_actions::{Answer, Question};
use crate::cluster::jobs::{JobRecord, Submission};
use crate::common::error::{Error, Result};

impl Cluster {
    /// Gives the scheduler a job to keep and to run; its number.
    ///
    /// # Errors
    /// When the scheduler cannot be reached, or keeps no jobs.
    pub(crate) async fn submit_job(&self, submission: Submission) -> Result<u64> {
        match self.ask_scheduler(Question::Submit(submission)).await? {
            Answer::Submitted(id) => Ok(id),
            _ => Err(unexpected_reply("a job ID")),
        }
    }

    /// The jobs that the scheduler keeps, by number.
    ///
    /// # Errors
    /// As [`Cluster::submit_job`].
    pub(crate) async fn jobs(&self) -> Result<Vec<JobRecord>> {
        match self.ask_scheduler(Question::Jobs).await? {
            Answer::Jobs(jobs) => Ok(jobs),
            _ => Err(unexpected_reply("the list of jobs")),
        }
    }

    /// Stops a job.
    ///
    /// # Errors
    /// As [`Cluster::submit_job`], and when there is no such job.
    pub(crate) async fn cancel_job(&self, id: u64) -> Result<()> {
        self.ask_scheduler(Question::Cancel(id)).await.map(drop)
    }

    /// Writes the rows that the scheduler keeps of a job, as an Arrow file.
    ///
    /// # Errors
    /// As [`Cluster::cancel_job`], and when the file cannot be written.
    pub(crate) async fn fetch_job(&self, id: u64, into: &mut impl Write) -> Result<()> {
        let mut offset = 0;
        loop {
            let Answer::Piece(piece) = self.ask_scheduler(Question::Piece(id, offset)).await?
            else {
                return Err(unexpected_reply("a result"));
            };
            if piece.is_empty() {
                return Ok(());
            }
            into.write_all(&piece).map_err(|error| Error::io("write", "the result", &error))?;
            offset += piece.len() as u64;
        }
    }
}
