//! Workaround: physical `FilterPushdown` moves filters past operators that they must not pass.
//!
//! This wrapper puts a barrier above three kinds of operator while the rule runs (DataFusion 55.2):
//!
//! - One with two columns of the same name, as after a join of tables that share one. Columns are
//!   resolved by name, so a filter on one becomes a filter on the other
//!   (`ProjectionExec::collect_reverse_alias`, `FilterRemapper`).
//! - One with a limit. A filter that runs first, such as the dynamic filter of a join, changes
//!   which rows the limit counts.
//! - A projection whose expressions become very large if those of the projections below are
//!   substituted into them, as the rule does to a filter that passes them all.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::limit::GlobalLimitExec;
use datafusion::physical_plan::projection::{ProjectionExec, ProjectionExpr};
use datafusion::physical_plan::repartition::RepartitionExec;
use swath_common::traverse::Traverse;

use crate::barrier;

/// DataFusion's rule, with barriers.
#[derive(Debug)]
pub struct GuardedFilterPushdown(pub Arc<dyn PhysicalOptimizerRule + Send + Sync>);

impl PhysicalOptimizerRule for GuardedFilterPushdown {
    fn name(&self) -> &str {
        self.0.name()
    }

    fn schema_check(&self) -> bool {
        self.0.schema_check()
    }

    fn optimize(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        config: &ConfigOptions,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let plan = plan.transform_up(|plan| {
            Ok(if has_limit(&plan) || has_duplicate_names(&plan) || grows_filters(&plan) {
                Transformed::yes(barrier::add(plan, None))
            } else {
                Transformed::no(plan)
            })
        })?;
        if !plan.transformed {
            return self.0.optimize(plan.data, config);
        }
        crate::trace::record_rule("filter_barriers");
        barrier::remove_all(self.0.optimize(plan.data, config)?)
    }
}

fn has_limit(plan: &Arc<dyn ExecutionPlan>) -> bool {
    // An OFFSET alone has no `fetch`.
    plan.fetch().is_some() || plan.is::<GlobalLimitExec>()
}

fn grows_filters(plan: &Arc<dyn ExecutionPlan>) -> bool {
    const COPIES_MAX: usize = 8;
    plan.is::<ProjectionExec>() && count_copies(plan).into_iter().any(|count| count > COPIES_MAX)
}

/// For each column, the definitions that substitution would copy into a filter on it. Only a chain
/// of projections and filters is followed, down to the next barrier.
fn count_copies(plan: &Arc<dyn ExecutionPlan>) -> Vec<usize> {
    if let Some(filter) = plan.downcast_ref::<FilterExec>() {
        let below = count_copies(filter.input());
        return match filter.projection() {
            Some(kept) => kept.iter().map(|idx| below[*idx]).collect(),
            None => below,
        };
    }
    let Some(projection) = plan.downcast_ref::<ProjectionExec>() else {
        return match plan.children()[..] {
            [input] if plan.is::<RepartitionExec>() => count_copies(input),
            _ => vec![0; plan.schema().fields().len()],
        };
    };
    let below = count_copies(projection.input());
    let count = |item: &ProjectionExpr| {
        let mut count = usize::from(!item.expr.is::<Column>());
        // The closure does not fail.
        let _ = item.expr.apply(|part| {
            let column = part.downcast_ref::<Column>().and_then(|it| below.get(it.index()));
            count = count.saturating_add(column.copied().unwrap_or(0));
            Ok(TreeNodeRecursion::Continue)
        });
        count
    };
    projection.expr().iter().map(count).collect()
}

fn has_duplicate_names(plan: &Arc<dyn ExecutionPlan>) -> bool {
    let schema = plan.schema();
    let mut names = HashSet::with_capacity(schema.fields().len());
    !schema.fields().iter().all(|field| names.insert(field.name().as_str()))
}
