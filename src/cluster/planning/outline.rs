//! The limits, the order and the partitioning of an operator, which must survive its way to a task.

use std::sync::Arc;

use datafusion::physical_expr::expressions::Column;
use datafusion::physical_expr::{Distribution, PhysicalSortExpr};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::limit::GlobalLimitExec;
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::sorts::sort_preserving_merge::SortPreservingMergeExec;
use serde::{Deserialize, Serialize};

type Plan = Arc<dyn ExecutionPlan>;

/// It does not depend on the inputs of the operator, of which a task has only a part.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Outline {
    name: String,
    limit: Option<usize>,
    offset: usize,
    /// The columns by which it sorts or merges.
    order: Vec<SortColumn>,
    /// For each input, whether every task needs all its rows.
    pub(super) whole_inputs: Vec<bool>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct SortColumn {
    position: usize,
    descending: bool,
    nulls_first: bool,
}

impl Outline {
    pub(super) fn new(operator: &Plan) -> Self {
        let sorted = operator.downcast_ref::<SortExec>().map(SortExec::expr);
        let merged = operator.downcast_ref::<SortPreservingMergeExec>().map(|it| it.expr());
        let keys = sorted.or(merged).into_iter().flatten();
        let required = operator.input_distribution_requirements();
        let is_whole =
            |it: &Distribution| is_gather(operator) || matches!(it, Distribution::SinglePartition);
        Outline {
            name: operator.name().to_string(),
            limit: operator.fetch(),
            offset: operator.downcast_ref::<GlobalLimitExec>().map_or(0, GlobalLimitExec::skip),
            order: keys.filter_map(as_sort_column).collect(),
            whole_inputs: required.per_child_distributions().map(is_whole).collect(),
        }
    }
}

fn as_sort_column(key: &PhysicalSortExpr) -> Option<SortColumn> {
    Some(SortColumn {
        position: key.expr.downcast_ref::<Column>()?.index(),
        descending: key.options.descending,
        nulls_first: key.options.nulls_first,
    })
}

/// Whether an operator combines all partitions of its input into one.
pub(super) fn is_gather(operator: &Plan) -> bool {
    operator.is::<CoalescePartitionsExec>() || operator.is::<SortPreservingMergeExec>()
}
