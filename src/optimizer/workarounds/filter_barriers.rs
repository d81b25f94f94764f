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
use std::fmt;
use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::limit::GlobalLimitExec;
use datafusion::physical_plan::projection::{ProjectionExec, ProjectionExpr};
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};
use swath_common::traverse::Traverse;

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
                Transformed::yes(Arc::new(FilterBarrierExec(plan)) as Arc<dyn ExecutionPlan>)
            } else {
                Transformed::no(plan)
            })
        })?;
        if !plan.transformed {
            return self.0.optimize(plan.data, config);
        }
        crate::trace::record_rule("filter_barriers");
        crate::replace_operators(self.0.optimize(plan.data, config)?, |plan| {
            Ok(plan
                .downcast_ref::<FilterBarrierExec>()
                .map(|FilterBarrierExec(inner)| Arc::clone(inner)))
        })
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

/// A temporary operator that blocks filter pushdown, as `ExecutionPlan` does by default.
#[derive(Debug)]
struct FilterBarrierExec(Arc<dyn ExecutionPlan>);

impl DisplayAs for FilterBarrierExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("FilterBarrierExec")
    }
}

impl ExecutionPlan for FilterBarrierExec {
    fn name(&self) -> &'static str {
        "FilterBarrierExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.0.properties()
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        vec![&self.0]
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(
        self: Arc<Self>,
        mut children: Vec<Arc<dyn ExecutionPlan>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        Ok(children
            .pop()
            .map_or(self as Arc<dyn ExecutionPlan>, |child| Arc::new(FilterBarrierExec(child))))
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        self.0.execute(partition, context)
    }
}
