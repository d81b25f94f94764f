//! A median or another holistic aggregate shuffles its rows, and runs in one phase. Its partial states
//! would hold every value anyway, and take longer to build and to merge.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode};
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode};

use crate::exec::phase;
use crate::functions::registry::{Property, has_property};

type Plan = Arc<dyn ExecutionPlan>;

/// The rule. It runs before exchanges are planned.
#[derive(Debug)]
pub(super) struct SinglePhase;

impl PhysicalOptimizerRule for SinglePhase {
    fn name(&self) -> &str {
        "single_phase_holistic"
    }

    fn schema_check(&self) -> bool {
        true
    }

    fn optimize(&self, plan: Plan, _: &ConfigOptions) -> Result<Plan> {
        plan.transform_up(|node| {
            let Some(partial) = holistic_partial(&node) else { return Ok(Transformed::no(node)) };
            let single: Plan = Arc::new(phase(
                partial,
                AggregateMode::SinglePartitioned,
                Arc::clone(partial.input()),
            )?);
            Ok(if single.schema() == node.schema() {
                Transformed::yes(single)
            } else {
                Transformed::no(node)
            })
        })
        .data()
    }
}

fn holistic_partial(plan: &Plan) -> Option<&AggregateExec> {
    let last = plan
        .downcast_ref::<AggregateExec>()
        .filter(|last| *last.mode() == AggregateMode::FinalPartitioned)?;
    let partial = last.input().downcast_ref::<AggregateExec>()?;
    let (groups, calls) = (partial.group_expr(), partial.aggr_expr());
    // A computed key may be volatile, and would be evaluated on both sides of the exchange.
    let has_plain_keys =
        !groups.has_grouping_set() && groups.expr().iter().all(|(key, _)| key.is::<Column>());
    (has_plain_keys && calls.iter().any(|call| has_property(call.fun().name(), Property::Holistic)))
        .then_some(partial)
}
