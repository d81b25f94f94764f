//! A part of a statement that runs on the cluster, after the jobs whose results it reads.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties};
use futures::future::{BoxFuture, try_join_all};
use futures::{FutureExt, TryStreamExt};
use parking_lot::Mutex;
use swath_common::error::{Error, Result};
use swath_common::traverse::Traverse;
use swath_exec::stage_graph::Measured;
use swath_output::commit::StagingArea;
use swath_output::partition::tasks::{TaskReport, TaskSpec};
use tokio::sync::OnceCell;

use super::fetch::Rows;
use super::verify;
use super::{JobClient, JobOutput};
use crate::codec::packing;
use crate::planning::distribute::Distributed;
use crate::planning::measured_join::MeasuredInput;
use crate::work::{Work, WorkExec, messages};

type Plan = Arc<dyn ExecutionPlan>;

/// What takes the rows of a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Consumer {
    Client,
    /// Later jobs, or the client in place of one.
    Jobs,
    /// The tasks of its last stage, which write them to files.
    Writers,
}

#[derive(Debug)]
pub(crate) struct PlacedJob {
    pub(crate) client: JobClient,
    pub(crate) plan: Distributed,
    pub(crate) consumer: Consumer,
    /// The metrics of its stages, once it has run.
    pub(crate) measured: Mutex<Vec<Measured>>,
    /// Its [`JobOutput::measured_inputs`], once it has run.
    pub(crate) measured_inputs: Mutex<Vec<Vec<MeasuredInput>>>,
    /// The jobs of the earlier shared subplans, by position.
    earlier: Vec<Option<Arc<PlacedJob>>>,
    /// For `--verify-local`, the plan as it would run locally, and the share of it to compare.
    original: Option<(Plan, f64)>,
    kept: OnceCell<Result<JobOutput>>,
}

impl PlacedJob {
    pub(crate) fn new(
        client: JobClient,
        original: &Plan,
        plan: Distributed,
        earlier: Vec<Option<Arc<PlacedJob>>>,
        consumer: Consumer,
    ) -> Self {
        let original = client.cluster.verify_fraction().map(|share| (Arc::clone(original), share));
        PlacedJob {
            client,
            plan,
            consumer,
            measured: Mutex::default(),
            measured_inputs: Mutex::default(),
            earlier,
            original,
            kept: OnceCell::new(),
        }
    }

    /// Its rows, in the order of its partitions.
    pub(crate) async fn rows(&self) -> Result<Rows> {
        match self.consumer {
            Consumer::Jobs => self.client.fetch_rows(self.kept_output().await?),
            Consumer::Client | Consumer::Writers => self.client.take_rows(self.run(None).await?),
        }
    }

    pub(crate) async fn write(
        &self,
        spec: &TaskSpec,
        stage: &mut StagingArea,
    ) -> Result<Vec<TaskReport>> {
        let output = self.run(Some(Work::Write(packing::pack(spec)?.into()))).await?;
        let task_count = output.measured.last().map(|stage| stage.task_done_count);
        let has_retries = output.has_retries;
        let reports: Vec<Vec<u8>> = messages(self.client.take_rows(output)?).try_collect().await?;
        if Some(reports.len()) != task_count {
            return Err(Error::internal("expected one report from each task of a write"));
        }
        if !has_retries {
            stage.set_without_retries();
        }
        Ok(reports.iter().map(|report| packing::unpack(report)).collect::<Result<_, _>>()?)
    }

    /// Runs the job once for all its readers.
    fn kept_output(&self) -> BoxFuture<'_, Result<&JobOutput>> {
        async { self.kept.get_or_init(|| self.run(None)).await.as_ref().map_err(Error::clone) }
            .boxed()
    }

    async fn run(&self, last: Option<Work>) -> Result<JobOutput> {
        if let Some((original, fraction)) = &self.original {
            verify::verify(original, *fraction, &self.client).await?;
        }
        let mut plan = self.with_locations().await?;
        if let Some(work) = last {
            plan = WorkExec::new_plan(work, plan);
        }
        let output = self.client.run(plan, self.consumer == Consumer::Client).await?;
        self.measured.lock().clone_from(&output.measured);
        self.measured_inputs.lock().clone_from(&output.measured_inputs);
        Ok(output)
    }

    /// Runs the jobs that the plan reads, and tells its readers where their results are.
    async fn with_locations(&self) -> Result<Plan> {
        let (plan, mut inputs) = (&self.plan.described, BTreeMap::new());
        plan.apply(|node| {
            let job = WorkExec::job_read_by(node)
                .and_then(|at| Some((at, self.earlier.get(at)?.as_deref()?)));
            inputs.extend(job);
            Ok(TreeNodeRecursion::Continue)
        })?;
        let outputs =
            try_join_all(Vec::from_iter(inputs.values().map(|job| job.kept_output()))).await?;
        let outputs = BTreeMap::from_iter(inputs.into_keys().zip(outputs));
        let located = Arc::clone(plan).transform_up(|node| {
            let output = WorkExec::job_read_by(&node).and_then(|job| outputs.get(&job));
            let (Some(output), Some(reader)) = (output, node.downcast_ref::<WorkExec>()) else {
                return Ok(Transformed::no(node));
            };
            let locations = output.encode_locations();
            let count = node.output_partitioning().partition_count();
            WorkExec::on_messages(reader.work.clone(), &locations, count).map(Transformed::yes)
        });
        Ok(located.data()?)
    }
}
