//! `LimitedDistinctAggregation` gives `SELECT DISTINCT .. LIMIT n` a limit that is valid only for
//! unsorted input. A window or a sort-merge join sorts the input later, and DataFusion 55 then
//! fails with an internal error (apache/datafusion#25350).

use datafusion::common::Result;
use datafusion::common::tree_node::TreeNode;
use datafusion::physical_plan::joins::SortMergeJoinExec;

use crate::optimizer::{Plan, has_windows};

pub(super) fn is_wrong_for(plan: &Plan) -> Result<bool> {
    Ok(has_windows(plan)? || plan.exists(|node| Ok(node.is::<SortMergeJoinExec>()))?)
}
