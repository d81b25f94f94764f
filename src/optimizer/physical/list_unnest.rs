//! List unnest: replaces DataFusion's operator by [`swath_exec::unnest`] where it has one list.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::physical_plan::unnest::UnnestExec;
use swath_exec::unnest::ListUnnestExec;

use crate::rule::OperatorRule;
use crate::tree::Plan;

/// The rule. It runs after filter pushdown, which knows only DataFusion's operator.
pub(crate) const RULE: OperatorRule = OperatorRule { name: "list_unnest", replacement };

#[expect(clippy::unnecessary_wraps, reason = "the signature is that of all operator rules")]
fn replacement(plan: &Plan, _: &ConfigOptions) -> Result<Option<Plan>> {
    let unnest = plan.downcast_ref::<UnnestExec>().and_then(ListUnnestExec::from_plan);
    Ok(unnest.map(|unnest| Arc::new(unnest) as Plan))
}
