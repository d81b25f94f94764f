//! Predicate reordering: the conjuncts of a filter are evaluated in order of cost. The expression
//! is in [`swath_exec::expr::conjunction`].
//!
//! DataFusion cannot see which columns the rewritten filter makes constant. Windows above the
//! filter rely on that, so it has to be declared for them.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::filter::{FilterExec, FilterExecBuilder};
use swath_exec::expr::conjunction::ConjunctionExpr;
use swath_exec::property_barrier::PropertyBarrierExec;

/// The rule. It runs last, because other rules inspect conjunctions.
#[derive(Debug)]
pub(crate) struct PredicateReorder;

impl PhysicalOptimizerRule for PredicateReorder {
    fn name(&self) -> &str {
        "predicate_reorder"
    }

    fn schema_check(&self) -> bool {
        true
    }

    fn optimize(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        _: &ConfigOptions,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let has_windows = crate::has_windows(&plan)?;
        crate::tree::replace_operators(plan, |plan| {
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
