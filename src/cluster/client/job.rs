//! Job lifecycle: submitting a plan to Ballista, collecting its result, and canceling it.
//!
//! Scalar subqueries and the inputs of joins that must be measured run first, as jobs of their own.
//! A job that is dropped before it has finished is canceled on the scheduler.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{SystemTime, UNIX_EPOCH};

use ballista_core::serde::protobuf::execute_query_params::Query;
use ballista_core::serde::protobuf::execute_query_result::Result as Submitted;
use ballista_core::serde::protobuf::{
    CancelJobParams, ExecuteQueryParams, KeyValuePair, PartitionLocation, PartitionStats,
    RemoveSessionParams,
};
use ballista_core::version::insert_version_header;
use datafusion::arrow::array::RecordBatch;
use datafusion::common::ScalarValue;
use datafusion::execution::TaskContext;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::sorts::sort_preserving_merge::SortPreservingMergeExec;
use futures::{Stream, StreamExt, TryStreamExt};
use prost::Message;
use swath_common::error::{Error, Result};
use swath_common::notes::{Notes, Record};
use swath_exec::progress::RemoteProgress;
use swath_exec::stage_graph::Measured;
use tonic::Request;

use super::Cluster;
use super::errors::unexpected_reply;
use super::fetch::{JobData, Rows, fetch_in_order, fetch_merged};
use crate::codec;
use crate::network::flight_actions::{ActionRequest, ActionResponse, JobSummary};
use crate::planning::distribute::{self, Subqueries};
use crate::planning::measured_join::{MeasuredInput, UncertainInput};
use crate::planning::seal::seal;
use crate::scan_codec;

type Plan = Arc<dyn ExecutionPlan>;

/// Runs the jobs of one statement.
#[derive(Debug, Clone)]
pub struct JobClient {
    /// Where they run.
    pub cluster: Cluster,
    /// Has the settings that executors receive.
    pub context: Arc<TaskContext>,
    /// Receives the notes of the tasks.
    pub notes: Notes,
    /// Receives what the tasks have read.
    pub progress: RemoteProgress,
    /// `SET swath.threshold_divisor`, which also lowers the size of tasks.
    pub threshold_divisor: u32,
}

/// The result of a finished job, which stays on the executors until this is dropped.
#[derive(Debug)]
pub(crate) struct JobOutput {
    /// In the order of their partitions.
    pub(crate) locations: Vec<PartitionLocation>,
    /// The stages of the jobs that it has needed, and then its own.
    pub(crate) measured: Vec<Measured>,
    /// For each scalar subquery and then for the plan itself, the inputs that were measured.
    pub(crate) measured_inputs: Vec<Vec<MeasuredInput>>,
    pub(crate) has_retries: bool,
    /// A final merge that is left to the client, as it fetches the rows.
    merge: Option<Plan>,
    data: JobData,
}

impl JobOutput {
    /// Its locations, as a [`crate::work::Work::Read`] takes them.
    pub(crate) fn encode_locations(&self) -> Vec<Vec<u8>> {
        self.locations.iter().map(Message::encode_to_vec).collect()
    }

    fn sum(&self, select: fn(&PartitionStats) -> i64) -> usize {
        let statistics = self.locations.iter().filter_map(|it| it.partition_stats.as_ref());
        statistics.map(|it| usize::try_from(select(it)).unwrap_or(0)).sum()
    }
}

impl JobClient {
    /// Runs the scalar subqueries of a plan and then the plan itself. If the rows are `for_client`,
    /// a final merge is left to it: as a stage, it would read and write the whole result once more
    /// on a single core.
    ///
    /// # Errors
    /// When the statement or the cluster fails, or executors do not see the files.
    pub(crate) async fn run(&self, plan: Plan, for_client: bool) -> Result<JobOutput> {
        let files = scan_codec::scanned_files(&plan);
        self.cluster.check_files(&files).await?;
        self.progress.set_total(files.len() as u64, files.iter().map(|file| file.len).sum());
        let plan = self.add_quote_states(plan).await?;
        let settings = crate::job_settings(self.context.session_config(), &plan);
        let mut measured = Vec::new();
        let mut measured_inputs = Vec::new();
        for Subqueries { links, results } in distribute::subqueries(&plan) {
            results.clear();
            for link in links {
                let mut output = self.run_with_measured_joins(&link.plan, &settings, true).await?;
                measured.append(&mut output.measured);
                measured_inputs.append(&mut output.measured_inputs);
                results
                    .set(link.index, scalar_value(self.take_rows(output)?, &link.plan).await?)?;
            }
        }
        let mut output = self.run_with_measured_joins(&plan, &settings, for_client).await?;
        output.measured.splice(..0, measured);
        output.measured_inputs.splice(..0, measured_inputs);
        Ok(output)
    }

    /// Runs a plan whose scalar subqueries have their values.
    async fn run_with_measured_joins(
        &self,
        plan: &Plan,
        settings: &[KeyValuePair],
        for_client: bool,
    ) -> Result<JobOutput> {
        let mut plan = distribute::remove_subqueries(plan)?;
        let mut results = Vec::new();
        let mut inputs = Vec::new();
        while let Some(input) = UncertainInput::find(&plan) {
            let result = self.run_job(&input.job(&plan), settings, false).await?;
            let row_count = result.sum(|it| it.num_rows);
            let len_bytes = result.sum(|it| it.num_bytes);
            let input = input.measure(&plan, row_count, len_bytes, self.threshold_divisor);
            plan = input.replan(&plan, inputs.len(), &result.encode_locations())?;
            results.push(result);
            inputs.push(input);
        }
        let mut output = self.run_job(&plan, settings, for_client).await?;
        output.measured_inputs.push(inputs);
        for result in results.into_iter().rev() {
            output.measured.splice(..0, result.measured);
            result.data.delete().await;
        }
        Ok(output)
    }

    pub(super) async fn run_job(
        &self,
        plan: &Plan,
        settings: &[KeyValuePair],
        for_client: bool,
    ) -> Result<JobOutput> {
        let merge = plan.downcast_ref::<SortPreservingMergeExec>().filter(|_| for_client);
        let remote_plan = merge.map_or(plan, SortPreservingMergeExec::input);
        let job = self.cluster.submit(remote_plan, settings.to_vec()).await?;
        let id = job.id.clone();
        let finished = job.finish(&self.notes, &self.progress).await;
        if let Err(error) = &finished
            && error.is_transient()
        {
            let request = ActionRequest::LogRestart { job: id, cause: error.message().to_string() };
            let _ = self.cluster.ask_scheduler(request).await;
        }
        let mut output = finished?;
        if let Some(merge) = merge {
            let sorted = output.measured.last().map_or(0, |stage| stage.row_count);
            let row_count = merge.fetch().map_or(sorted, |limit| sorted.min(limit as u64));
            output.measured.push(Measured { task_done_count: 1, row_count, ..Measured::default() });
            output.merge = Some(Arc::clone(plan));
        }
        Ok(output)
    }

    /// The rows of a job. They can be fetched again.
    pub(crate) fn fetch_rows(&self, output: &JobOutput) -> Result<Rows> {
        let (locations, endpoint) =
            (output.locations.clone(), self.cluster.inner.key.endpoint_override());
        match output.merge.as_ref().and_then(|it| it.downcast_ref::<SortPreservingMergeExec>()) {
            Some(merge) => fetch_merged(locations, endpoint, merge, &self.context),
            None => Ok(fetch_in_order(locations, endpoint)),
        }
    }

    /// The rows of a job, after which they are deleted.
    pub(crate) fn take_rows(&self, output: JobOutput) -> Result<Rows> {
        let rows = self.fetch_rows(&output)?;
        let deleted =
            futures::stream::once(output.data.delete()).filter_map(|()| std::future::ready(None));
        Ok(rows.chain(deleted).boxed())
    }
}

impl Cluster {
    async fn submit(
        &self,
        plan: &Arc<dyn ExecutionPlan>,
        settings: Vec<KeyValuePair>,
    ) -> Result<Job> {
        let bytes = codec::encode_plan(&seal(plan)?, &self.inner.codec)?;
        let session = self.new_session_id();
        let params = ExecuteQueryParams {
            session_id: session.clone(),
            settings,
            operation_id: session.clone(),
            query: Some(Query::PhysicalPlan(bytes)),
        };
        let mut request = Request::new(params);
        insert_version_header(request.metadata_mut());
        let response = self.scheduler().await?.execute_query(request).await;
        let response = response.map_err(|status| self.reset_and_map_error(&status))?.into_inner();
        match response.result {
            Some(Submitted::Success(success)) => {
                Ok(Job { cluster: self.clone(), id: success.job_id, session, cancel_on_drop: true })
            }
            Some(Submitted::Failure(failure)) => {
                Err(Error::internal(format!("the scheduler rejected the job: {failure:?}")))
            }
            None => Err(unexpected_reply("a job ID")),
        }
    }

    /// A session ID that is unique among clients.
    fn new_session_id(&self) -> String {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |now| now.as_nanos());
        let nth = self.inner.next_session.fetch_add(1, Ordering::Relaxed);
        format!("swath-{}-{now:x}-{nth}", std::process::id())
    }
}

/// The value of a scalar subquery: NULL without rows, and an error with several.
async fn scalar_value(
    rows: impl Stream<Item = Result<RecordBatch>>,
    plan: &Arc<dyn ExecutionPlan>,
) -> Result<ScalarValue> {
    let batches: Vec<RecordBatch> = rows.try_collect().await?;
    let mut non_empty = batches.iter().filter(|batch| batch.num_rows() > 0);
    match (non_empty.next(), non_empty.next()) {
        (None, _) => Ok(ScalarValue::try_from(plan.schema().field(0).data_type())?),
        (Some(one), None) if one.num_rows() == 1 => {
            Ok(ScalarValue::try_from_array(one.column(0), 0)?)
        }
        _ => Err(Error::scalar_subquery_rows()),
    }
}

/// A submitted Ballista job. Dropping it before it has finished cancels it.
pub(super) struct Job {
    pub(super) cluster: Cluster,
    pub(super) id: String,
    session: String,
    pub(super) cancel_on_drop: bool,
}

impl Job {
    /// Waits until the job has ended, and takes over its notes.
    async fn finish(mut self, notes: &Notes, progress: &RemoteProgress) -> Result<JobOutput> {
        let mut locations = self.wait_until_finished(progress).await?;
        locations.sort_by_key(|file| file.partition_id.as_ref().map(|id| id.partition_id));
        let summary = self.fetch_summary().await?;
        locations.retain(|file| summary.result_files.contains(&file.file_id));
        let mut records: BTreeMap<Record, u64> = BTreeMap::new();
        for (record, count) in summary.notes {
            *records.entry(record).or_default() += count;
        }
        for (record, count) in records {
            notes.take_over(record, count);
        }
        self.cancel_on_drop = false;
        let data = JobData::new(self.cluster.clone(), self.id.clone());
        let session = self.session.clone();
        drop(tokio::spawn(remove_session(self.cluster.clone(), session)));
        let (measured, has_retries) = (summary.stages, summary.has_retries);
        let measured_inputs = Vec::new();
        Ok(JobOutput { locations, measured, measured_inputs, has_retries, merge: None, data })
    }

    /// Fetches the summary of the finished job, and fails if its shuffles were inconsistent.
    async fn fetch_summary(&self) -> Result<JobSummary> {
        let response = self.cluster.ask_scheduler(ActionRequest::Ended(self.id.clone())).await?;
        let ActionResponse::Ended(summary) = response else {
            return Err(unexpected_reply("the final job status"));
        };
        match &summary.fault {
            None => Ok(summary),
            Some(fault) => Err(Error::data(format!("shuffle consistency check failed: {fault}"))
                .hint("executors were lost during execution; run the statement again")
                .transient()),
        }
    }
}

impl Drop for Job {
    fn drop(&mut self) {
        if !self.cancel_on_drop {
            return;
        }
        let params = CancelJobParams { job_id: self.id.clone() };
        self.cluster.call_from_drop(|mut scheduler| async move {
            let _ = scheduler.cancel_job(params).await;
        });
    }
}

async fn remove_session(cluster: Cluster, session_id: String) {
    if let Ok(mut scheduler) = cluster.scheduler().await {
        let _ = scheduler.remove_session(RemoveSessionParams { session_id }).await;
    }
}
