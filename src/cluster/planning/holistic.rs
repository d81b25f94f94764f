//! Single-phase aggregation for holistic aggregates such as the median: the input rows are shuffled
//! instead of partial states, which would hold every value anyway, and take longer to build and to
//! merge. The same applies to a DISTINCT aggregate of strings that rarely repeat.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode};
use datafusion::physical_plan::{StatisticsArgs, StatisticsContext};
use swath_common::traverse::Traverse;
use swath_exec::phase;
use swath_functions::registry::{Property, has_property};

type Plan = Arc<dyn ExecutionPlan>;

/// Must run before exchanges are planned.
#[derive(Debug)]
pub(crate) struct SinglePhase;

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
    (has_plain_keys
        && calls.iter().any(|call| {
            has_property(call.fun().name(), Property::Holistic)
                || call.is_distinct()
                    && call.expressions().iter().any(|value| rarely_repeats(value, partial.input()))
        }))
    .then_some(partial)
}

/// Whether the statistics show a string column that its writer did not dictionary-encode.
fn rarely_repeats(value: &Arc<dyn PhysicalExpr>, input: &Plan) -> bool {
    /// A dictionary index takes at most four bytes.
    const ENCODED_BYTES_MIN: usize = 8;
    let encoded_bytes = || {
        let index = value.downcast_ref::<Column>()?.index();
        let statistics =
            StatisticsContext::new().compute(input.as_ref(), &StatisticsArgs::new()).ok()?;
        statistics
            .column_statistics
            .get(index)?
            .byte_size
            .get_value()?
            .checked_div(*statistics.num_rows.get_value()?)
    };
    value.data_type(&input.schema()).is_ok_and(|data_type| data_type.is_string())
        && encoded_bytes() >= Some(ENCODED_BYTES_MIN)
}
