//! Rules of DataFusion (55.2) that are left out where they would make a plan wrong.
//!
//! - `TopKAggregation` has an aggregate keep only the groups that a LIMIT above it wants. It passes windows on its way
//!   down, which then counted and ranked just those. And it makes room for all of them at once, however many a LIMIT allows.
//! - `ProjectionPushdown` takes columns from below a merge join, whose condition goes on naming them by their old numbers.
//!   And it puts a projection below a filter as if that gave the columns of its input, also if it gives only some: other columns
//!   of the same names are read. So it sees such a filter as two operators, of which it makes one again.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode};
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::filter::{FilterExec, FilterExecBuilder};
use datafusion::physical_plan::joins::SortMergeJoinExec;
use datafusion::physical_plan::projection::{ProjectionExec, ProjectionExpr};

use crate::exec::ordered_coalesce::HEAD_ROWS_MAX;
use crate::optimizer::{Plan, has_windows};

type Rule = Arc<dyn PhysicalOptimizerRule + Send + Sync>;

/// The same rule, kept from such plans if it is one of these.
pub(crate) fn where_wrong(rule: Rule) -> Rule {
    match rule.name() {
        "LimitAggregation" => {
            Arc::new(LeftOut { rule, is_wrong_for: has_windows_or_long_heads, prepared: Ok })
        }
        "ProjectionPushdown" => Arc::new(LeftOut {
            rule,
            is_wrong_for: merges_by_a_condition,
            prepared: with_plain_filters,
        }),
        _ => rule,
    }
}

fn has_windows_or_long_heads(plan: &Plan) -> Result<bool> {
    Ok(has_windows(plan)? || plan.exists(|node| Ok(node.fetch() > Some(HEAD_ROWS_MAX)))?)
}

fn merges_by_a_condition(plan: &Plan) -> Result<bool> {
    plan.exists(|node| {
        Ok(node.downcast_ref::<SortMergeJoinExec>().is_some_and(|join| join.filter().is_some()))
    })
}

/// The same plan with a projection above each filter that gives other columns than the first ones of its input.
fn with_plain_filters(plan: Plan) -> Result<Plan> {
    let apart = |node: Plan| {
        let Some(filter) = node.downcast_ref::<FilterExec>() else {
            return Ok(Transformed::no(node));
        };
        let given = filter.projection().as_deref().unwrap_or_default();
        if given.iter().copied().eq(0..given.len()) {
            return Ok(Transformed::no(node));
        }
        let schema = filter.input().schema();
        let columns = given.iter().map(|&idx| {
            let name = schema.field(idx).name();
            ProjectionExpr::new(Arc::new(Column::new(name, idx)), name)
        });
        let plain = Arc::new(FilterExecBuilder::from(filter).apply_projection(None)?.build()?);
        Ok(Transformed::yes(Arc::new(ProjectionExec::try_new(columns, plain)?) as Plan))
    };
    plan.transform_up(apart).data()
}

#[derive(Debug)]
struct LeftOut {
    rule: Rule,
    is_wrong_for: fn(&Plan) -> Result<bool>,
    prepared: fn(Plan) -> Result<Plan>,
}

impl PhysicalOptimizerRule for LeftOut {
    fn name(&self) -> &str {
        self.rule.name()
    }

    fn schema_check(&self) -> bool {
        self.rule.schema_check()
    }

    fn optimize(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        config: &ConfigOptions,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        if (self.is_wrong_for)(&plan)? {
            Ok(plan)
        } else {
            self.rule.optimize((self.prepared)(plan)?, config)
        }
    }
}
