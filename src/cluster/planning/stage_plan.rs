//! The stages that the scheduler will create, computed on the client with Ballista's own planner.

use std::sync::Arc;

use ballista_core::JobId;
use ballista_core::execution_plans::ShuffleWriter;
use ballista_scheduler::planner::{DefaultDistributedPlanner, DistributedPlanner};
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::scalar_subquery::ScalarSubqueryExec;
use swath_common::error::{Error, Result};
use swath_common::traverse::Traverse;

use super::distribute;

type Plan = Arc<dyn ExecutionPlan>;
/// The stages of one job, each after its inputs.
pub(crate) type Stages = Vec<Arc<dyn ShuffleWriter>>;

/// The jobs of a [`distribute::Distributed`] plan: one for each scalar subquery, then
/// the main one.
pub(crate) fn plan_jobs(plan: &Plan, options: &ConfigOptions) -> Result<Vec<Stages>> {
    let options = crate::job_options(options, plan);
    let subqueries = distribute::subqueries(plan);
    let plans = subqueries.iter().flat_map(|level| &level.links).map(|link| &link.plan);
    plans.chain([plan]).map(|plan| plan_job(plan, &options)).collect()
}

fn plan_job(plan: &Plan, options: &ConfigOptions) -> Result<Stages> {
    let plan = Arc::clone(plan).transform_up(|node| {
        Ok(match node.downcast_ref::<ScalarSubqueryExec>() {
            Some(subqueries) => Transformed::yes(Arc::clone(subqueries.input())),
            None => Transformed::no(node),
        })
    });
    let job = JobId::new("preview".to_string());
    let mut planner = DefaultDistributedPlanner::new();
    planner.plan_query_stages(&job, plan.data()?, options).map_err(|error| {
        Error::internal(format!("cannot plan the statement for the cluster: {error}"))
    })
}

/// Whether Ballista would put an exchange inside a stage. It would see only the input of its own
/// task, and the result would be wrong. A plan that Ballista rejects is left for the scheduler to
/// report.
pub(crate) fn has_exchange_within_stage(plan: &Plan, options: &ConfigOptions) -> bool {
    let has_exchange = |plan: &Plan| {
        plan.exists(|node| Ok(node.is::<RepartitionExec>())).is_ok_and(|is_found| is_found)
    };
    let jobs = plan_jobs(plan, options).unwrap_or_default();
    jobs.iter().flatten().flat_map(|writer| writer.children()).any(has_exchange)
}
