//! Rule adapters: they turn a function over one expression, aggregate or operator into a DataFusion
//! rule, so that a rule file contains only its transformation.

use std::sync::Arc;

use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::{Aggregate, Expr, LogicalPlan};
use datafusion::optimizer::optimizer::ApplyOrder;
use datafusion::optimizer::{AnalyzerRule, OptimizerConfig, OptimizerRule};
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::ExecutionPlan;

use super::tree::{Plan, replace_operators, rewrite_exprs};

/// Applies a rule where that is safe.
pub(super) type Guard =
    fn(&dyn OptimizerRule, LogicalPlan, &dyn OptimizerConfig) -> Result<Transformed<LogicalPlan>>;

/// One of DataFusion's logical rules, wrapped so that it skips plans that it would break.
#[derive(Debug)]
pub(super) struct GuardedRule {
    pub(super) rule: Arc<dyn OptimizerRule + Send + Sync>,
    pub(super) rewrite: Guard,
}

impl OptimizerRule for GuardedRule {
    fn name(&self) -> &str {
        self.rule.name()
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        self.rule.apply_order()
    }

    fn rewrite(
        &self,
        plan: LogicalPlan,
        config: &dyn OptimizerConfig,
    ) -> Result<Transformed<LogicalPlan>> {
        (self.rewrite)(self.rule.as_ref(), plan, config)
    }
}

/// A logical rule that replaces aggregate nodes, bottom-up.
#[derive(Debug)]
pub(crate) struct AggregateRule {
    pub(super) name: &'static str,
    /// Returns the replacement of an aggregate, or `None` to keep it.
    pub(super) replacement: fn(&Aggregate) -> Result<Option<LogicalPlan>>,
}

impl OptimizerRule for AggregateRule {
    fn name(&self) -> &str {
        self.name
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        Some(ApplyOrder::BottomUp)
    }

    fn rewrite(
        &self,
        plan: LogicalPlan,
        _: &dyn OptimizerConfig,
    ) -> Result<Transformed<LogicalPlan>> {
        let LogicalPlan::Aggregate(aggregate) = &plan else { return Ok(Transformed::no(plan)) };
        Ok(match (self.replacement)(aggregate)? {
            // Parent nodes rely on the names and types.
            Some(other) if other.schema().has_equivalent_names_and_types(plan.schema()).is_ok() => {
                Transformed::yes(other)
            }
            _ => Transformed::no(plan),
        })
    }
}

/// An analyzer rule that rewrites expressions, bottom-up.
#[derive(Debug)]
pub(crate) struct ExprRule {
    pub(super) name: &'static str,
    /// Matches the expressions of interest; plan nodes without one are skipped.
    pub(super) is_wanted: fn(&Expr) -> bool,
    pub(super) change: fn(Expr, &DFSchema) -> Result<Transformed<Expr>>,
}

impl AnalyzerRule for ExprRule {
    fn name(&self) -> &str {
        self.name
    }

    fn analyze(&self, plan: LogicalPlan, _: &ConfigOptions) -> Result<LogicalPlan> {
        rewrite_exprs(plan, self.is_wanted, self.change)
    }
}

/// A physical rule that replaces operators, bottom-up.
#[derive(Debug)]
pub(crate) struct OperatorRule {
    pub(super) name: &'static str,
    /// Returns the replacement of an operator, or `None` to keep it.
    pub(super) replacement: fn(&Plan, &ConfigOptions) -> Result<Option<Plan>>,
}

impl PhysicalOptimizerRule for OperatorRule {
    fn name(&self) -> &str {
        self.name
    }

    fn schema_check(&self) -> bool {
        true
    }

    fn optimize(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        config: &ConfigOptions,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        replace_operators(plan, |plan| (self.replacement)(plan, config))
    }
}
