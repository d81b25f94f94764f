//! Runs the logical rules of a session, and skips those that cannot change the plan.
//!
//! The result must equal that of DataFusion's `Optimizer`, which applies every rule in every pass.
//! Several of its rules report changes wrongly, so triggers are tested on the plan itself. A rule
//! that is not in [`RULES`], such as the check of the planning timeout, always runs.

use std::hash::BuildHasher;
use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::common::hash_utils::RandomState;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::execution::SessionState;
use datafusion::logical_expr::{Explain, InvariantLevel, LogicalPlan, assert_expected_schema};
use datafusion::optimizer::OptimizerRule;
use datafusion::optimizer::optimizer::ApplyOrder;
use swath_common::traverse::{Traverse, TraverseSubqueries};

use crate::logical_rules::{RULES, Rerun, Trigger};
use crate::tree::{has_subquery, rewrite_in_place};
use crate::unchanged_exprs::UnchangedExprs;

/// Runs the analyzer and the logical rules on a bound plan.
///
/// # Errors
/// When a rule fails.
pub fn analyze_and_optimize(state: &SessionState, plan: LogicalPlan) -> Result<LogicalPlan> {
    let LogicalPlan::Explain(explain) = &plan else {
        let analyzed = state.analyzer().execute_and_check(plan, state.config_options(), |_, _| {});
        return optimize(state, analyzed?);
    };
    if !explain.verbose
        && let Ok(optimized) = analyze_and_optimize(state, explain.plan.as_ref().clone())
    {
        return Ok(LogicalPlan::Explain(Explain {
            plan: Arc::new(optimized),
            logical_optimization_succeeded: true,
            ..explain.clone()
        }));
    }
    // This records the plan after each rule, and shows an error as a row.
    state.optimize(&plan)
}

/// Runs the logical rules on an analyzed plan.
pub(crate) fn optimize(state: &SessionState, plan: LogicalPlan) -> Result<LogicalPlan> {
    if !uses_triggers(state.config_options()) {
        return state.optimizer().optimize(plan, state, |_, _| {});
    }
    check_invariants(&plan)?;
    let mut driver = Driver {
        state,
        plan,
        hash: None,
        has_subqueries: true,
        finished_plans: vec![None; RULES.len()],
        unchanged_exprs: UnchangedExprs::default(),
    };
    let mut earlier_plans = Vec::new();
    for _ in 0..state.config_options().optimizer.max_passes {
        let hash = driver.hash_plan();
        if earlier_plans.contains(&hash) {
            break;
        }
        earlier_plans.push(hash);
        driver.run_pass()?;
    }
    check_invariants(&driver.plan)?;
    Ok(driver.plan)
}

/// Only DataFusion's optimizer can continue after a rule has failed. With that setting, all rules
/// run, which gives tests the plans to compare with.
pub(crate) fn uses_triggers(options: &ConfigOptions) -> bool {
    !options.optimizer.skip_failed_rules
}

fn check_invariants(plan: &LogicalPlan) -> Result<()> {
    let checked = plan.check_invariants(InvariantLevel::Executable);
    checked.map_err(|error| error.context("Invalid (non-executable) plan"))
}

struct Driver<'a> {
    state: &'a SessionState,
    plan: LogicalPlan,
    /// The hash of `plan`, if it is known.
    hash: Option<u64>,
    /// No rule adds a subquery to a plan that has none.
    has_subqueries: bool,
    /// For each of [`RULES`], the hash of a plan that it need not see again.
    finished_plans: Vec<Option<u64>>,
    unchanged_exprs: UnchangedExprs,
}

impl Driver<'_> {
    fn run_pass(&mut self) -> Result<()> {
        self.update_has_subqueries()?;
        // The positions in `RULES` of rules that the current plan does not trigger.
        let mut idle = 0..0;
        let state = self.state;
        for rule in state.optimizers() {
            let Some(position) = RULES.iter().position(|it| Arc::ptr_eq(&it.rule, rule)) else {
                if self.apply(rule.as_ref(), Rerun::AnyPlan)? {
                    idle = 0..0;
                }
                continue;
            };
            if position < idle.start || position > idle.end || idle.is_empty() {
                let triggers = RULES[position..].iter().map(|entry| entry.trigger);
                idle = position..position + self.count_idle(triggers)?;
            }
            if position == idle.end {
                self.run_triggered(position)?;
                idle = 0..0;
            }
        }
        Ok(())
    }

    /// How many triggers come before the first one that the plan matches.
    fn count_idle(&self, triggers: impl IntoIterator<Item = Trigger>) -> Result<usize> {
        let mut subqueries = Vec::new();
        if self.has_subqueries {
            self.plan.apply_deep(|node| {
                if let LogicalPlan::Subquery(subquery) = node {
                    subqueries.push(Arc::clone(&subquery.subquery));
                }
                Ok(TreeNodeRecursion::Continue)
            })?;
        }
        let nodes = list_nodes(subqueries.iter().map(Arc::as_ref).chain([&self.plan]).collect());
        let is_idle = |trigger: &Trigger| match *trigger {
            Trigger::Always => false,
            Trigger::Subquery => !self.has_subqueries,
            Trigger::Node(is_match) => !nodes.iter().copied().any(is_match),
        };
        Ok(triggers.into_iter().take_while(is_idle).count())
    }

    fn run_triggered(&mut self, position: usize) -> Result<()> {
        let (entry, finished) = (&RULES[position], self.finished_plans[position]);
        let is_finished = finished.is_some_and(|hash| hash == self.hash_plan())
            && match entry.rerun {
                Rerun::OtherPlanOr(is_match) => self.count_idle([Trigger::Node(is_match)])? == 1,
                _ => true,
            };
        if is_finished {
            return Ok(());
        }
        let is_changed = self.apply(entry.rule.as_ref(), entry.rerun)?;
        // The report of any other rule may be wrong.
        if !matches!(entry.rerun, Rerun::ChangedPlan) {
            self.hash = None;
        }
        self.finished_plans[position] = match (entry.rerun, is_changed) {
            (Rerun::ChangedPlan, false) | (Rerun::OtherPlanOr(_), _) => Some(self.hash_plan()),
            _ => None,
        };
        Ok(())
    }

    /// Applies a rule to the whole plan, and returns whether it reported a change.
    fn apply(&mut self, rule: &dyn OptimizerRule, rerun: Rerun) -> Result<bool> {
        let schema = Arc::clone(self.plan.schema());
        let checked = self.rewrite(rule, rerun).and_then(|is_changed| {
            if !Arc::ptr_eq(&schema, self.plan.schema()) {
                assert_expected_schema(&schema, &self.plan)?;
            }
            if cfg!(debug_assertions) && is_changed {
                check_invariants(&self.plan)?;
            }
            Ok(is_changed)
        });
        let is_changed =
            checked.map_err(|it| it.context(format!("Optimizer rule '{}' failed", rule.name())))?;
        if is_changed {
            self.hash = None;
            self.update_has_subqueries()?;
        }
        Ok(is_changed)
    }

    fn rewrite(&mut self, rule: &dyn OptimizerRule, rerun: Rerun) -> Result<bool> {
        let (state, unchanged) = (self.state, &mut self.unchanged_exprs);
        let mut rewrite = |node: LogicalPlan| match rerun {
            Rerun::ChangedExprs => unchanged.rewrite_if_new(node, |node| rule.rewrite(node, state)),
            _ => rule.rewrite(node, state),
        };
        let plan = &mut self.plan;
        let rewritten = match rule.apply_order() {
            Some(order) if !self.has_subqueries => {
                return rewrite_in_place(plan, order, &mut rewrite);
            }
            Some(ApplyOrder::TopDown) => std::mem::take(plan).transform_down_deep(rewrite)?,
            Some(ApplyOrder::BottomUp) => std::mem::take(plan).transform_up_deep(rewrite)?,
            None => rewrite(std::mem::take(plan))?,
        };
        *plan = rewritten.data;
        Ok(rewritten.transformed)
    }

    fn hash_plan(&mut self) -> u64 {
        *self.hash.get_or_insert_with(|| RandomState::default().hash_one(&self.plan))
    }

    fn update_has_subqueries(&mut self) -> Result<()> {
        self.has_subqueries = self.has_subqueries && self.plan.exists(has_subquery)?;
        Ok(())
    }
}

/// The given nodes and all below them, except those in expressions.
fn list_nodes(mut nodes: Vec<&LogicalPlan>) -> Vec<&LogicalPlan> {
    let mut next = 0;
    while let Some(&node) = nodes.get(next) {
        nodes.extend(node.inputs());
        next += 1;
    }
    nodes
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::datatypes::{DataType, Field, Schema};
    use datafusion::common::tree_node::Transformed;
    use datafusion::execution::SessionStateBuilder;
    use datafusion::logical_expr::{LogicalPlanBuilder, table_scan};
    use datafusion::optimizer::OptimizerConfig;

    use super::*;
    use crate::PlanTarget;

    #[derive(Debug)]
    struct AddDistinct;

    impl OptimizerRule for AddDistinct {
        fn name(&self) -> &str {
            "add_distinct"
        }

        fn rewrite(
            &self,
            plan: LogicalPlan,
            _: &dyn OptimizerConfig,
        ) -> Result<Transformed<LogicalPlan>> {
            LogicalPlanBuilder::from(plan).distinct()?.build().map(Transformed::yes)
        }
    }

    #[test]
    fn a_rule_from_elsewhere_triggers_the_rules_after_it() -> Result<()> {
        let schema = Schema::new(vec![Field::new("a", DataType::Int64, true)]);
        let plan = table_scan(Some("t"), &schema, None)?.build()?;
        for position in 0..=RULES.len() {
            let mut rules = crate::logical(PlanTarget::Local);
            rules.insert(position, Arc::new(AddDistinct));
            let state = SessionStateBuilder::new().with_optimizer_rules(rules).build();
            let expected = state.optimizer().optimize(plan.clone(), &state, |_, _| {})?;
            assert_eq!(optimize(&state, plan.clone())?, expected, "at {position}");
        }
        Ok(())
    }
}
