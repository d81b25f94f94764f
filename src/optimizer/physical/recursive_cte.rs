//! Recursive CTEs: replaces DataFusion's operator by [`swath_exec::recursive_cte`].

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::physical_plan::recursive_query::RecursiveQueryExec;
use swath_exec::recursive_cte::RecursiveCteExec;

use crate::rule::OperatorRule;
use crate::tree::Plan;

/// The rule. Every plan needs it, because only our operator fills the work tables of the binder.
pub(crate) const RULE: OperatorRule = OperatorRule { name: "recursive_cte", replacement };

#[expect(clippy::unnecessary_wraps, reason = "the signature is that of all operator rules")]
fn replacement(plan: &Plan, _: &ConfigOptions) -> Result<Option<Plan>> {
    Ok(plan.downcast_ref::<RecursiveQueryExec>().cloned().map(RecursiveCteExec::plan))
}
