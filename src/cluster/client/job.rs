//! Job lifecycle: submitting a plan to Ballista, collecting its result, and canceling it.
//!
//! Scalar subqueries run first, as jobs of their own. A job that is dropped before it has finished
//! is canceled on the scheduler.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{SystemTime, UNIX_EPOCH};

use ballista_core::serde::protobuf::execute_query_params::Query;
use ballista_core::serde::protobuf::execute_query_result::Result as Submitted;
use ballista_core::serde::protobuf::{
    CancelJobParams, ExecuteQueryParams, KeyValuePair, PartitionLocation, RemoveSessionParams,
};
use ballista_core::version::insert_version_header;
use datafusion::arrow::array::RecordBatch;
use datafusion::common::ScalarValue;
use datafusion::execution::TaskContext;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::scalar_subquery::ScalarSubqueryExec;
use datafusion::physical_plan::sorts::sort_preserving_merge::SortPreservingMergeExec;
use futures::{Stream, StreamExt, TryStreamExt};
use swath_common::error::{Error, Result};
use swath_common::notes::{Notes, Record};
use swath_exec::progress::RemoteProgress;
use swath_exec::stage_graph::Measured;
use tonic::Request;

use super::Cluster;
use super::errors::unexpected_reply;
use super::fetch::{JobData, Rows, fetch_in_order, fetch_merged};
use crate::distribute::{self, Subqueries};
use crate::flight_actions::{ActionRequest, ActionResponse, JobSummary};
use crate::{codec, scan_codec};

impl Cluster {
    /// Runs the scalar subqueries of a plan and then the plan itself, and returns its rows.
    ///
    /// # Errors
    /// When the statement or the cluster fails.
    pub(crate) async fn run(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        context: &TaskContext,
        notes: &Notes,
        progress: &RemoteProgress,
    ) -> Result<Rows> {
        let plan = self.add_quote_states(plan).await?;
        let settings = crate::job_settings(context.session_config(), &plan);
        for Subqueries { links, results } in distribute::subqueries(&plan) {
            results.clear();
            for link in links {
                let rows = self.run_job(&link.plan, &settings, context, notes, progress).await?;
                results.set(link.index, scalar_value(rows, &link.plan).await?)?;
            }
        }
        let files = scan_codec::scanned_files(&plan);
        progress.set_total(files.len() as u64, files.iter().map(|file| file.len).sum());
        self.run_job(&plan, &settings, context, notes, progress).await
    }

    /// Runs one job. A final merge runs on the client, as the rows are fetched. As a stage, it
    /// would read and write the whole result once more on a single core.
    async fn run_job(
        &self,
        mut plan: &Arc<dyn ExecutionPlan>,
        settings: &[KeyValuePair],
        context: &TaskContext,
        notes: &Notes,
        progress: &RemoteProgress,
    ) -> Result<Rows> {
        while let Some(subqueries) = plan.downcast_ref::<ScalarSubqueryExec>() {
            plan = subqueries.input();
        }
        let merge = plan.downcast_ref::<SortPreservingMergeExec>();
        let remote_plan = merge.map_or(plan, SortPreservingMergeExec::input);
        let job = self.submit(remote_plan, settings.to_vec()).await?;
        let (locations, mut stages, data) = job.finish(notes, progress).await?;
        let endpoint_override = self.inner.key.endpoint_override();
        let rows = match merge {
            Some(merge) => {
                let sorted = stages.last().map_or(0, |stage| stage.row_count);
                let row_count = merge.fetch().map_or(sorted, |limit| sorted.min(limit as u64));
                stages.push(Measured { task_done_count: 1, row_count, ..Measured::default() });
                fetch_merged(locations, endpoint_override, merge, context)?
            }
            None => fetch_in_order(locations, endpoint_override),
        };
        progress.add_measured(stages);
        let deleted =
            futures::stream::once(data.delete()).filter_map(|()| std::future::ready(None));
        Ok(rows.chain(deleted).boxed())
    }

    async fn submit(
        &self,
        plan: &Arc<dyn ExecutionPlan>,
        settings: Vec<KeyValuePair>,
    ) -> Result<Job> {
        let bytes = codec::encode_plan(plan, &self.inner.codec)?;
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
    /// Waits until the job has ended; returns the files of its result and the stage metrics.
    async fn finish(
        mut self,
        notes: &Notes,
        progress: &RemoteProgress,
    ) -> Result<(Vec<PartitionLocation>, Vec<Measured>, JobData)> {
        let mut locations = self.wait_until_finished(progress).await?;
        locations.sort_by_key(|file| file.partition_id.as_ref().map(|id| id.partition_id));
        let summary = self.fetch_summary().await?;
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
        Ok((locations, summary.stages, data))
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
