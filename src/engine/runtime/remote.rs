//! Whether the statements of a session run locally or on a cluster.

use std::sync::Arc;

use datafusion::execution::session_state::SessionState;
use datafusion::physical_plan::ExecutionPlan;
use swath_common::error::Result;
use swath_common::notes::Notes;
use swath_dataset::inspect::remote_inspection::RemoteInspector;
use swath_exec::progress::RemoteProgress;

use super::session_runtime::SessionRuntime;

/// A cluster, if there is one; none is ever set in a build without the feature.
#[derive(Debug, Clone, Default)]
pub(crate) struct Remote {
    #[cfg(feature = "cluster")]
    pub(crate) cluster: Option<swath_cluster::Cluster>,
    /// The key that authenticates this process to the cluster.
    #[cfg(feature = "cluster")]
    pub(crate) key: swath_cluster::Key,
}

#[cfg(feature = "cluster")]
impl Remote {
    pub(crate) fn is_set(&self) -> bool {
        self.cluster.is_some()
    }

    pub(crate) fn set_key(&mut self, key: swath_cluster::Key) {
        self.cluster = self.cluster.take().map(|cluster| cluster.with_key(key.clone()));
        self.key = key;
    }

    /// The same place, for one statement of a script.
    pub(crate) fn for_statement(self, script: &Arc<str>, index: Option<usize>) -> Self {
        Remote { cluster: self.cluster.map(|it| it.for_statement(script, index)), ..self }
    }

    /// The state that plans for the cluster, if there is one, with a single task or one for each of
    /// its cores.
    pub(crate) async fn planning(
        &self,
        state: &SessionState,
        is_single_task: bool,
    ) -> Result<Option<SessionState>> {
        use datafusion::execution::session_state::SessionStateBuilder;
        use swath_common::error::Error;

        use super::planning_timeout::TimerCheck;

        let Some(cluster) = &self.cluster else { return Ok(None) };
        let cores: u32 = cluster.members().await?.iter().map(|member| member.cores).sum();
        if cores == 0 {
            let address = cluster.address();
            return Err(Error::data(format!("the cluster at {address} has no executors"))
                .with_code(swath_common::error::ErrorCode::ConnectionFailure)
                .hint(format!("start one: swath executor --scheduler {address}")));
        }
        let task_count = if is_single_task { 1 } else { cores as usize };
        let mut config = state.config().clone().with_target_partitions(task_count);
        swath_cluster::configure(config.options_mut());
        let logical = swath_cluster::optimizer_rules(state.optimizers());
        let physical = swath_cluster::physical_rules();
        let physical = TimerCheck::before_each(physical, &(Arc::new(TimerCheck) as _));
        let builder = SessionStateBuilder::new_from_existing(state.clone())
            .with_config(config)
            .with_optimizer_rules(logical)
            .with_physical_optimizer_rules(physical);
        Ok(Some(builder.build()))
    }

    /// The plan with the operators that executors choose.
    pub(crate) fn as_executed(
        &self,
        plan: Arc<dyn ExecutionPlan>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        Ok(if self.is_set() { swath_optimizer::apply_executor_rules(plan)? } else { plan })
    }

    /// What runs the jobs of a statement, if there is a cluster.
    pub(crate) fn client(
        &self,
        runtime: &SessionRuntime,
        notes: &Notes,
        progress: &RemoteProgress,
    ) -> Option<swath_cluster::JobClient> {
        Some(swath_cluster::JobClient {
            cluster: self.cluster.clone()?,
            context: runtime.task_context(),
            notes: notes.clone(),
            progress: progress.clone(),
            threshold_divisor: runtime.settings().threshold_divisor,
        })
    }

    pub(crate) fn inspector(&self, runtime: &SessionRuntime) -> Option<Arc<dyn RemoteInspector>> {
        // The caller blocks its thread until the job has ended.
        let flavor = tokio::runtime::Handle::try_current().ok()?.runtime_flavor();
        let client = self.client(runtime, &Notes::default(), &RemoteProgress::default())?;
        (flavor == tokio::runtime::RuntimeFlavor::MultiThread).then(|| Arc::new(client) as _)
    }

    /// The plan to execute: one that runs `plan` on the cluster, if there is one.
    pub(crate) fn submit(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        runtime: &SessionRuntime,
        notes: &Notes,
        progress: &RemoteProgress,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        match self.client(runtime, notes, progress) {
            Some(client) => Ok(client.place(&plan, None)?.start()),
            None => Ok(plan),
        }
    }
}

#[cfg(not(feature = "cluster"))]
impl Remote {
    pub(crate) fn is_set(&self) -> bool {
        false
    }

    pub(crate) fn for_statement(self, _script: &Arc<str>, _index: Option<usize>) -> Self {
        self
    }

    pub(crate) fn as_executed(
        &self,
        plan: Arc<dyn ExecutionPlan>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        Ok(plan)
    }

    pub(crate) async fn planning(
        &self,
        _: &SessionState,
        _is_single_task: bool,
    ) -> Result<Option<SessionState>> {
        Ok(None)
    }

    pub(crate) fn inspector(&self, _: &SessionRuntime) -> Option<Arc<dyn RemoteInspector>> {
        None
    }

    pub(crate) fn submit(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        _runtime: &SessionRuntime,
        _notes: &Notes,
        _progress: &RemoteProgress,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        Ok(plan)
    }
}
