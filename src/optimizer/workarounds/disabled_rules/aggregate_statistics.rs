//! `AggregateStatistics` looks below a final aggregate for its partial phase. If that has a FILTER,
//! DataFusion 55 goes on, and answers with the statistics of another aggregate further down.

use datafusion::common::Result;
use datafusion::physical_plan::aggregates::AggregateExec;
use swath_common::traverse::Traverse;

use crate::Plan;

pub(super) fn is_wrong_for(plan: &Plan) -> Result<bool> {
    plan.exists(|node| match is_global_aggregate(node, true) {
        true => node.exists(|below| Ok(is_global_aggregate(below, false))),
        false => Ok(false),
    })
}

fn is_global_aggregate(plan: &Plan, has_filter: bool) -> bool {
    plan.downcast_ref::<AggregateExec>().is_some_and(|aggregate| {
        aggregate.group_expr().is_empty()
            && aggregate.filter_expr().iter().any(Option::is_some) == has_filter
    })
}
