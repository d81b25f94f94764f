//! Jobs that work on files without a query: inspection and merging.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::TryStreamExt;
use serde::de::DeserializeOwned;
use swath_common::error::{Error, Result};
use swath_common::interruption::check_interruption;
use swath_dataset::inspect::remote_inspection::{Finding, Inspection, Question, RemoteInspector};
use swath_formats::source_file::SourceFile;
use swath_output::commit::StagingAddress;
use swath_output::merge::MergedGroup;
use tokio::runtime::Handle;

use super::JobClient;
use super::errors::unexpected_reply;
use crate::codec::file_version::FileVersion;
use crate::codec::packing;
use crate::work::{Request, Work, WorkExec, messages};

/// Enough for a slow executor to take fewer.
const TASKS_PER_CORE: usize = 4;
/// Fewer files are not worth a task.
const INSPECTED_FILES_MIN: usize = 32;
/// The client inspects this many bytes in about the time that a job takes to start.
const INSPECTED_LEN_MIN_BYTES: u64 = 4 << 20;
const INTERRUPTION_POLL: Duration = Duration::from_millis(20);

impl JobClient {
    async fn count_tasks(&self) -> Result<usize> {
        let cores = self.cluster.members().await?.into_iter().map(|it| it.cores as usize).sum();
        match cores {
            0 => Err(Error::data("the cluster has no executors")),
            cores => Ok(cores * TASKS_PER_CORE),
        }
    }

    /// The answers to some requests, in their order.
    pub(super) async fn ask<A: DeserializeOwned>(&self, requests: Vec<Request>) -> Result<Vec<A>> {
        if requests.is_empty() {
            return Ok(Vec::new());
        }
        let packed = requests.into_iter().enumerate().map(|numbered| packing::pack(&numbered));
        let packed = packed.collect::<Result<Vec<_>, _>>()?;
        let task_count = self.count_tasks().await?.min(packed.len());
        let plan = WorkExec::on_messages(Work::Answer, &packed, task_count)?;
        let settings = crate::job_settings(self.context.session_config(), &plan);
        let rows = self.take_rows(self.run_job(&plan, &settings, true).await?)?;
        let received: Vec<Vec<u8>> = messages(rows).try_collect().await?;
        let answers = received.iter().map(|message| packing::unpack(message));
        let mut answers = answers.collect::<Result<Vec<(usize, A)>, _>>()?;
        answers.sort_by_key(|(number, _)| *number);
        if !answers.iter().map(|(number, _)| *number).eq(0..packed.len()) {
            return Err(unexpected_reply("one answer for each request"));
        }
        Ok(answers.into_iter().map(|(_, answer)| answer).collect())
    }

    /// Merges each group of files, which comes with its extension, into a stage.
    ///
    /// # Errors
    /// When the job fails.
    pub async fn merge(
        &self,
        groups: &[(Vec<Arc<SourceFile>>, &str)],
        stage: &StagingAddress,
        target_len_bytes: u64,
    ) -> Result<Vec<MergedGroup>> {
        let requests = groups.iter().map(|(files, extension)| {
            let files =
                files.iter().map(|file| FileVersion::from_file(file)).collect::<Option<_>>();
            let files = files.ok_or_else(|| Error::internal("a merged file has no path"))?;
            let (stage, extension) = (stage.clone(), extension.to_string());
            Ok(Request::Merge { stage, target_len_bytes, extension, files })
        });
        let requests = requests.collect::<Result<_>>()?;
        self.ask(requests).await
    }

    /// Waits for a job on a thread of the engine, until its statement is interrupted.
    ///
    /// # Errors
    /// Those of the job.
    pub fn wait<T>(job: impl Future<Output = Result<T>>) -> Result<T> {
        let runtime = Handle::try_current().map_err(|error| Error::internal(error.to_string()))?;
        let polled = async {
            let mut job = pin!(job);
            loop {
                check_interruption()?;
                if let Ok(done) = tokio::time::timeout(INTERRUPTION_POLL, &mut job).await {
                    return done;
                }
            }
        };
        tokio::task::block_in_place(|| runtime.block_on(polled))
    }

    async fn inspect_files(
        &self,
        question: &Question,
        files: &[Inspection],
    ) -> Result<Vec<Option<Finding>>> {
        let by_count = files.len().div_ceil(self.count_tasks().await?);
        let len_bytes: u64 = files.iter().map(|(file, _)| file.identity.len).sum();
        let are_large = len_bytes / files.len().max(1) as u64 >= INSPECTED_LEN_MIN_BYTES;
        let chunk_len = by_count.max(if are_large { 1 } else { INSPECTED_FILES_MIN });
        let requests = files.chunks(chunk_len).map(|chunk| {
            let versions = chunk.iter().map(|(file, depth)| (FileVersion::from_file(file), *depth));
            Request::Inspect(Box::new(question.clone()), versions.collect())
        });
        let answers: Vec<Vec<Option<Finding>>> = self.ask(requests.collect()).await?;
        Ok(answers.into_iter().flatten().collect())
    }
}

impl RemoteInspector for JobClient {
    fn work_min_bytes(&self) -> u64 {
        INSPECTED_LEN_MIN_BYTES / u64::from(self.threshold_divisor)
    }

    /// If the cluster has failed, the job that scans the files reports that.
    fn inspect(&self, question: &Question, files: &[Inspection]) -> Vec<Option<Finding>> {
        let findings = JobClient::wait(self.inspect_files(question, files));
        findings.unwrap_or_else(|_| files.iter().map(|_| None).collect())
    }
}
