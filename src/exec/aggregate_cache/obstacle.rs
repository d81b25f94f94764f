//! Explains why a plan reads files that the aggregate cache does not cover.

use std::sync::Arc;

use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::aggregates::AggregateExec;

use super::join::as_file_scan;
use super::key::CacheKey;

/// The first reason, as a clause such as "it joins two large inputs"; `None` if the cache covers
/// every scan of files. The plan must have been through [`super::reuse`].
pub(crate) fn find_obstacle(plan: &Arc<dyn ExecutionPlan>) -> Option<String> {
    find_below(plan, None)
}

fn find_below(node: &Arc<dyn ExecutionPlan>, nearest: Option<&AggregateExec>) -> Option<String> {
    if as_file_scan(node).is_none() {
        let nearest = node.downcast_ref().or(nearest);
        return node.children().into_iter().find_map(|child| find_below(child, nearest));
    }
    Some(match nearest.map(|aggregate| (aggregate, CacheKey::new(aggregate, ""))) {
        None => "it returns rows that are not aggregated".into(),
        Some((_, Err(reason))) => reason,
        Some((aggregate, _)) if aggregate.limit_options().is_some() => {
            "it has a LIMIT on its groups".into()
        }
        Some(_) => "it reads a single large file".into(),
    })
}
