//! The stages that the scheduler will create, computed on the client with Ballista's own planner.

use std::sync::Arc;

use ballista_core::JobId;
use ballista_scheduler::planner::{DefaultDistributedPlanner, DistributedPlanner};
use datafusion::common::config::ConfigOptions;
use datafusion::physical_plan::{ExecutionPlan, Partitioning};
use swath_common::error::{Error, Result};

use super::seal::{seal, unseal};

type Plan = Arc<dyn ExecutionPlan>;

pub(crate) struct Stage {
    /// Its number within its job.
    pub(crate) id: usize,
    pub(crate) operators: Plan,
    /// `None` if it keeps the partitions of its operators.
    pub(crate) partitioning: Option<Partitioning>,
}

/// The stages of a plan without scalar subqueries, each after its inputs.
pub(crate) fn plan_stages(plan: &Plan, options: &ConfigOptions) -> Result<Vec<Stage>> {
    let job = JobId::new("preview".to_string());
    let options = crate::job_options(options, plan);
    let writers = DefaultDistributedPlanner::new().plan_query_stages(&job, seal(plan)?, &options);
    let writers = writers.map_err(|error| {
        Error::internal(format!("cannot plan the statement for the cluster: {error}"))
    })?;
    let mut stages = Vec::new();
    for writer in writers {
        stages.push(Stage {
            id: writer.stage_id(),
            operators: unseal(writer.children()[0])?,
            partitioning: writer.shuffle_output_partitioning().cloned(),
        });
    }
    Ok(stages)
}
