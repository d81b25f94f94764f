//! The conditions of a filter are decided in the order of what they cost; see `exec::all_of`.
//!
//! Windows rely on what a filter below them holds constant, which DataFusion no longer sees then.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::filter::{FilterExec, FilterExecBuilder};

use crate::exec::expr::conjunction::ConjunctionExpr;
use crate::exec::property_barrier::PropertyBarrierExec;

/// The rule; it comes last, as others look into conjunctions.
#[derive(Debug)]
pub(crate) struct PredicateReorder;

impl PhysicalOptimizerRule for PredicateReorder {
    fn name(&self) -> &str {
        "ordered_conditions"
    }

    fn schema_check(&self) -> bool {
        true
    }

    fn optimize(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        _: &ConfigOptions,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let has_windows = crate::optimizer::has_windows(&plan)?;
        crate::optimizer::replaced(plan, |plan| {
            let Some(filter) = plan.downcast_ref::<FilterExec>() else { return Ok(None) };
            let all = ConjunctionExpr::new(filter.predicate(), &filter.input().schema())?;
            let Some(all) = all else { return Ok(None) };
            let ordered = FilterExecBuilder::from(filter).with_predicate(Arc::new(all)).build()?;
            let ordered: Arc<dyn ExecutionPlan> = Arc::new(ordered);
            Ok(Some(match has_windows {
                true => Arc::new(PropertyBarrierExec::like(ordered, plan.properties())),
                false => ordered,
            }))
        })
    }
}
