//! Workaround: DataFusion 55 judges by wrong properties whether rows are in the required order.
//!
//! - The keys of an aggregate are unique, but a projection keeps that fact by position. In
//!   `SELECT count(*) AS n, k`, it takes `n` for unique, and so skips a sort by `n, k` of rows that
//!   are sorted by `n`.
//! - A window does not recognize its own sort if a computed partition key reads a column that a
//!   join has made equal to another.
//! - A union loses the order of its inputs if different columns are equal in each of them.
//!
//! A [`swath_exec::property_barrier`] hides these properties. The rule must run before sorts are
//! enforced.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::Transformed;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_plan::ExecutionPlanProperties;
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::union::UnionExec;
use swath_common::traverse::Traverse;
use swath_exec::property_barrier::PropertyBarrierExec;
use swath_exec::window::calls::window_calls;

use crate::{OperatorRule, Plan};

/// The rule.
pub(crate) const RULE: OperatorRule = OperatorRule { name: "sort_properties", replacement };

fn replacement(plan: &Plan, _: &ConfigOptions) -> Result<Option<Plan>> {
    let is_union = plan.is::<UnionExec>();
    if !(needs_order(plan) || is_union) || plan.is::<PropertyBarrierExec>() {
        return Ok(None);
    }
    let mut keys = window_calls(plan.as_ref()).iter().flat_map(|call| call.partition_by());
    let has_computed_key = keys.any(|key| !key.is::<Column>());
    let guarded = Arc::clone(plan).map_children(|input| {
        let known = input.equivalence_properties();
        let is_affected = (has_computed_key || is_union) && !known.eq_group().is_empty()
            || !is_union && !known.constraints().is_empty() && may_be_ordered(&input);
        Ok(match is_affected {
            true => Transformed::yes(Arc::new(PropertyBarrierExec::new(input)) as Plan),
            false => Transformed::no(input),
        })
    })?;
    Ok(guarded.transformed.then_some(guarded.data))
}

fn needs_order(plan: &Plan) -> bool {
    plan.is::<SortExec>() || plan.required_input_ordering().iter().any(Option::is_some)
}

/// Whether rows have an order, or may get one once sorts are enforced.
fn may_be_ordered(plan: &Plan) -> bool {
    plan.output_ordering().is_some() || plan.exists(|node| Ok(needs_order(node))).unwrap_or(true)
}
