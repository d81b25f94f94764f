//! `ClusterExec`: the operator that runs a whole plan on the cluster, with a fallback to local
//! execution.

use std::collections::{HashMap, HashSet};
use std::fmt;
use std::sync::Arc;

use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::common::{Result, internal_err};
use datafusion::error::DataFusionError;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::{EquivalenceProperties, Partitioning, PhysicalExpr};
use datafusion::physical_plan::execution_plan::{Boundedness, EmissionType};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};
use futures::TryStreamExt;
use swath_common::notes::{NoteKind, Notes};
use swath_common::traverse::Traverse;
use swath_exec::progress::RemoteProgress;
use swath_exec::shared_subplan::SharedSubplanExec;
use swath_optimizer::physical::row_order::{self, Scope};

use super::client::Cluster;
use super::distribute::{self, Placement};
use super::verify;

/// Runs a plan on a cluster. Its single partition has all rows, in the order of the plan's
/// partitions.
#[derive(Debug)]
pub(crate) struct ClusterExec {
    cluster: Cluster,
    plan: Arc<dyn ExecutionPlan>,
    /// For `--verify-local`: the local plan, and the fraction of its files to verify.
    sample: Option<(Arc<dyn ExecutionPlan>, f64)>,
    notes: Notes,
    progress: RemoteProgress,
    properties: Arc<PlanProperties>,
}

/// Returns a [`ClusterExec`] if the plan can run on the cluster, and otherwise the local plan, with
/// a note that says why. Each shared subplan is a job of its own, whose rows the client keeps.
///
/// # Errors
/// When the scheduler is unreachable, or the executors do not see the same files as the client.
pub async fn submit(
    plan: Arc<dyn ExecutionPlan>,
    options: &ConfigOptions,
    cluster: &Cluster,
    notes: &Notes,
    progress: &RemoteProgress,
) -> swath_common::error::Result<Arc<dyn ExecutionPlan>> {
    let (mut shared, mut placed) = (Vec::new(), HashMap::new());
    find_shared(&plan, &mut HashSet::new(), &mut shared)?;
    for subplan in shared {
        let inner = replace_shared(Arc::clone(subplan.inner()), &placed)?;
        let inner = place(inner, options, cluster, notes, progress).await?;
        placed.insert(subplan.identity(), subplan.with_inner(inner));
    }
    place(replace_shared(plan, &placed)?, options, cluster, notes, progress).await
}

/// Collects the shared subplans of a plan, each after those that it reads.
fn find_shared<'a>(
    plan: &'a Arc<dyn ExecutionPlan>,
    seen: &mut HashSet<usize>,
    found: &mut Vec<&'a SharedSubplanExec>,
) -> Result<TreeNodeRecursion> {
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

fn replace_shared(
    plan: Arc<dyn ExecutionPlan>,
    by_identity: &HashMap<usize, Arc<dyn ExecutionPlan>>,
) -> Result<Arc<dyn ExecutionPlan>> {
    plan.transform_up(|node| {
        let identity = node.downcast_ref::<SharedSubplanExec>().map(SharedSubplanExec::identity);
        Ok(match identity.and_then(|it| by_identity.get(&it)) {
            Some(placed) => Transformed::yes(Arc::clone(placed)),
            None => Transformed::no(node),
        })
    })
    .data()
}

async fn place(
    plan: Arc<dyn ExecutionPlan>,
    options: &ConfigOptions,
    cluster: &Cluster,
    notes: &Notes,
    progress: &RemoteProgress,
) -> swath_common::error::Result<Arc<dyn ExecutionPlan>> {
    match distribute::distribute(&plan, options)? {
        Placement::Local(reason) => {
            let plan = swath_optimizer::apply_executor_rules(plan)?;
            if let Some(reason) = reason {
                let message = format!("ran locally instead of on the cluster: {reason}");
                notes.add(NoteKind::RanHere, message);
            }
            Ok(row_order::enforce(&plan, Scope::Result, options.execution.target_partitions)?)
        }
        Placement::Remote(remote_plan) => {
            let sample = cluster.verify_fraction().map(|fraction| (plan, fraction));
            let plan = remote_plan;
            let members = cluster.members().await?;
            cluster.check_files(&members, &plan).await?;
            let properties = PlanProperties::new(
                EquivalenceProperties::new(plan.schema()),
                Partitioning::UnknownPartitioning(1),
                EmissionType::Final,
                Boundedness::Bounded,
            );
            Ok(Arc::new(ClusterExec {
                cluster: cluster.clone(),
                plan,
                sample,
                notes: notes.clone(),
                progress: progress.clone(),
                properties: Arc::new(properties),
            }))
        }
    }
}

impl DisplayAs for ClusterExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Cluster {}", self.cluster.address())
    }
}

impl ExecutionPlan for ClusterExec {
    fn name(&self) -> &'static str {
        "ClusterExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        Vec::new()
    }

    fn apply_expressions(
        &self,
        _f: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(
        self: Arc<Self>,
        children: Vec<Arc<dyn ExecutionPlan>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        match children.is_empty() {
            true => Ok(self),
            false => internal_err!("ClusterExec cannot have inputs"),
        }
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let (cluster, plan) = (self.cluster.clone(), Arc::clone(&self.plan));
        let (notes, progress) = (self.notes.clone(), self.progress.clone());
        let sample = self.sample.clone();
        let rows = async move {
            if let (Some((local_plan, fraction)), 0) = (sample, partition) {
                verify::verify(&local_plan, fraction, &cluster, &context, &notes).await?;
            }
            let rows = cluster.run(plan, &context, &notes, &progress).await?;
            Ok::<_, DataFusionError>(rows.map_err(DataFusionError::from))
        };
        let rows = futures::stream::once(rows).try_flatten();
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.plan.schema(), rows)))
    }
}
