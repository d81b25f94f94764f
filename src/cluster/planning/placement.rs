//! Where the parts of a statement run. Each shared subplan is a job of its own, whose result stays
//! on the executors for the jobs that read it. A part that cannot be distributed runs on the client.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties};
use swath_common::error::{Error, Result};
use swath_common::notes::NoteKind;
use swath_common::traverse::Traverse;
use swath_exec::shared_subplan::SharedSubplanExec;
use swath_optimizer::physical::row_order::{self, Scope};
use swath_output::commit::StagingArea;
use swath_output::partition::tasks::{TaskReport, TaskSpec};

use super::distribute::as_external_scan;
use super::distribute::distribute;
use super::task_size::WriteShape;
use crate::client::JobClient;
use crate::client::operator::ClusterExec;
use crate::client::placed_job::{Consumer, PlacedJob};

type Plan = Arc<dyn ExecutionPlan>;

/// A shared subplan, or the rest of the statement.
pub(crate) struct Part {
    /// `None` if it runs on the client.
    pub(crate) job: Option<Arc<PlacedJob>>,
    /// What gives the client its rows.
    pub(crate) local: Plan,
}

/// A plan whose parts have been assigned to the cluster or to the client.
pub struct PlacedPlan {
    pub(crate) client: JobClient,
    /// Each comes after those that it reads.
    pub(crate) shared: Vec<Part>,
    pub(crate) main: Part,
    /// Why the first part that reads files on the client does so.
    reason: Option<String>,
}

impl JobClient {
    /// Decides where a plan runs. With a shape, the tasks of its last stage will write its rows.
    ///
    /// # Errors
    /// When the plan cannot be rebuilt.
    pub fn place(&self, plan: &Plan, write: Option<&WriteShape>) -> Result<PlacedPlan> {
        let mut subplans = Vec::new();
        find_shared(plan, &mut HashSet::new(), &mut subplans)?;
        let reads_files = subplans
            .iter()
            .map(|it| it.inner())
            .chain([plan])
            .any(|it| it.exists(|node| Ok(as_external_scan(node).is_some())).unwrap_or(true));
        let mut placer = Placer {
            client: self,
            reads_files,
            shared: Vec::new(),
            known: HashMap::new(),
            reason: None,
        };
        for subplan in subplans {
            let part = placer.place(subplan.inner(), Consumer::Jobs, None)?;
            let replacement = subplan.with_inner(Arc::clone(&part.local));
            placer.known.insert(subplan.identity(), (placer.shared.len(), replacement));
            placer.shared.push(part);
        }
        let consumer = if write.is_some() { Consumer::Writers } else { Consumer::Client };
        let main = placer.place(plan, consumer, write)?;
        Ok(PlacedPlan { client: self.clone(), shared: placer.shared, main, reason: placer.reason })
    }
}

impl PlacedPlan {
    /// Whether the last stage runs on executors.
    pub fn is_distributed(&self) -> bool {
        self.main.job.is_some()
    }

    /// The plan that the client executes. It adds a note if that reads files itself.
    pub fn start(&self) -> Plan {
        if let Some(reason) = &self.reason {
            let message = format!("ran locally instead of on the cluster: {reason}");
            self.client.notes.add(NoteKind::RanHere, message);
        }
        Arc::clone(&self.main.local)
    }

    /// Has the executors write all rows to a stage. Returns one report for each task.
    ///
    /// # Errors
    /// When a job fails.
    pub async fn write(&self, spec: &TaskSpec, stage: &mut StagingArea) -> Result<Vec<TaskReport>> {
        let job = self.main.job.as_ref().ok_or_else(|| Error::internal("the write has no job"))?;
        job.write(spec, stage).await
    }
}

struct Placer<'a> {
    client: &'a JobClient,
    /// A statement without files is not worth a job.
    reads_files: bool,
    shared: Vec<Part>,
    /// By the identity of a shared subplan, its position and what the client reads instead.
    known: HashMap<usize, (usize, SharedSubplanExec)>,
    reason: Option<String>,
}

impl Placer<'_> {
    fn place(
        &mut self,
        plan: &Plan,
        consumer: Consumer,
        write: Option<&WriteShape>,
    ) -> Result<Part> {
        let job_of = |shared: &SharedSubplanExec| {
            let (position, _) = self.known.get(&shared.identity())?;
            self.shared[*position].job.as_ref().map(|_| *position)
        };
        match self.reads_files.then(|| distribute(plan, self.client, write, &job_of)).transpose()? {
            Some(Ok(distributed)) => {
                let earlier = self.shared.iter().map(|part| part.job.clone()).collect();
                let job = PlacedJob::new(self.client.clone(), plan, distributed, earlier, consumer);
                let job = Arc::new(job);
                return Ok(Part {
                    local: ClusterExec::new_plan(Arc::clone(&job), plan.schema()),
                    job: Some(job),
                });
            }
            Some(Err(reason)) => drop(self.reason.get_or_insert(reason)),
            None => {}
        }
        let plan = Arc::clone(plan).transform_up(|node| {
            let known = node
                .downcast_ref::<SharedSubplanExec>()
                .and_then(|it| self.known.get(&it.identity()));
            let Some((_, shared)) = known else { return Ok(Transformed::no(node)) };
            let count = node.output_partitioning().partition_count();
            Ok(Transformed::yes(Arc::new(shared.new_consumer(count)) as Plan))
        });
        let plan = swath_optimizer::apply_executor_rules(plan.data()?)?;
        let task_count = self.client.context.session_config().target_partitions();
        Ok(Part { job: None, local: row_order::enforce(&plan, Scope::Result, task_count)? })
    }
}

/// Collects the shared subplans of a plan, each after those that it reads.
fn find_shared<'a>(
    plan: &'a Plan,
    seen: &mut HashSet<usize>,
    found: &mut Vec<&'a SharedSubplanExec>,
) -> datafusion::common::Result<TreeNodeRecursion> {
    plan.apply(|node| {
        if let Some(shared) = node.downcast_ref::<SharedSubplanExec>()
            && seen.insert(shared.identity())
        {
            find_shared(shared.inner(), seen, found)?;
            found.push(shared);
        }
        Ok(TreeNodeRecursion::Continue)
    })
}
