//! The optimizer trace of `SET swath.trace = on`: the rules that changed the plan of a statement,
//! and the operators of the finished plan. `tests/differential` measures its coverage with it.
//!
//! The rules in the lists of [`super`] are observed without their help. A rule that the planner
//! calls directly goes through [`logical`] or [`physical`], and a workaround that guards one of
//! DataFusion's rules calls [`record_rule`]; both give the name of their module. Outside
//! [`collect`], these functions record nothing.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::Transformed;
use datafusion::execution::session_state::{SessionState, SessionStateBuilder};
use datafusion::logical_expr::LogicalPlan;
use datafusion::optimizer::{AnalyzerRule, OptimizerConfig, OptimizerRule};
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use swath_common::notes::{NoteKind, Notes};

use super::tree::Plan;

#[derive(Default)]
struct Trace {
    rules: BTreeSet<String>,
    operators: BTreeSet<String>,
    /// The plans that the last [`Observer`] saw.
    logical: Option<LogicalPlan>,
    physical: Option<Plan>,
}

tokio::task_local! {
    static TRACE: RefCell<Trace>;
}

/// Runs `planning`, which must stay on this thread, and adds its trace to the notes, if any.
pub fn collect<T>(notes: Option<Notes>, planning: impl FnOnce() -> T) -> T {
    let Some(notes) = notes else { return planning() };
    let (planned, trace) =
        TRACE.sync_scope(RefCell::default(), || (planning(), TRACE.with(RefCell::take)));
    for (label, names) in [("rules", trace.rules), ("operators", trace.operators)] {
        if !names.is_empty() {
            notes.add(NoteKind::Trace, format!("{label}: {}", Vec::from_iter(names).join(", ")));
        }
    }
    planned
}

/// Whether the statement that this thread plans is traced.
pub fn is_on() -> bool {
    TRACE.try_with(|_| ()).is_ok()
}

fn update(change: impl FnOnce(&mut Trace)) {
    if is_on() {
        TRACE.with(|trace| change(&mut trace.borrow_mut()));
    }
}

/// Records that a rule had an effect.
pub(crate) fn record_rule(name: &str) {
    update(|trace| {
        trace.rules.insert(name.to_string());
    });
}

/// Records the operators of a finished plan.
pub fn record_operators(plan: &Plan) {
    update(|trace| {
        let mut pending = vec![plan];
        while let Some(operator) = pending.pop() {
            trace.operators.insert(operator.name().to_string());
            pending.extend(operator.children());
        }
    });
}

/// Applies a logical rule, and records it if it changes the plan.
pub(crate) fn logical(
    name: &str,
    plan: LogicalPlan,
    rule: impl FnOnce(LogicalPlan) -> Result<LogicalPlan>,
) -> Result<LogicalPlan> {
    let before = is_on().then(|| plan.clone());
    let after = rule(plan)?;
    if before.is_some_and(|before| before != after) {
        record_rule(name);
    }
    Ok(after)
}

/// Applies a physical rule, and records it if it replaces an operator.
pub(crate) fn physical(
    name: &str,
    plan: Plan,
    rule: impl FnOnce(Plan) -> Result<Plan>,
) -> Result<Plan> {
    let before = is_on().then(|| Arc::clone(&plan));
    let after = rule(plan)?;
    if before.is_some_and(|before| !Arc::ptr_eq(&before, &after)) {
        record_rule(name);
    }
    Ok(after)
}

/// The same state, with an observer before the first rule of each list and after every rule.
pub fn observe(state: SessionState) -> SessionState {
    let first = || Arc::new(Observer { rule: None });
    let after = |name: &str| Arc::new(Observer { rule: Some(name.to_string()) });
    let mut analyzer: Vec<Arc<dyn AnalyzerRule + Send + Sync>> = vec![first()];
    for rule in &state.analyzer().rules {
        analyzer.push(Arc::clone(rule));
        analyzer.push(after(rule.name()));
    }
    let mut logical: Vec<Arc<dyn OptimizerRule + Send + Sync>> = vec![first()];
    for rule in state.optimizers() {
        logical.push(Arc::clone(rule));
        logical.push(after(rule.name()));
    }
    let mut physical: Vec<Arc<dyn PhysicalOptimizerRule + Send + Sync>> = vec![first()];
    for rule in state.physical_optimizers() {
        physical.push(Arc::clone(rule));
        physical.push(after(rule.name()));
    }
    SessionStateBuilder::new_from_existing(state)
        .with_analyzer_rules(analyzer)
        .with_optimizer_rules(logical)
        .with_physical_optimizer_rules(physical)
        .build()
}

/// A rule that changes nothing. It records the rule before it if the plan is not the one that the
/// previous observer saw.
#[derive(Debug)]
struct Observer {
    rule: Option<String>,
}

impl Observer {
    fn compare(&self, plan: &LogicalPlan) {
        update(|trace| {
            if trace.logical.replace(plan.clone()).is_some_and(|before| before != *plan) {
                trace.rules.extend(self.rule.clone());
            }
        });
    }
}

impl AnalyzerRule for Observer {
    fn name(&self) -> &str {
        "trace"
    }

    fn analyze(&self, plan: LogicalPlan, _: &ConfigOptions) -> Result<LogicalPlan> {
        self.compare(&plan);
        Ok(plan)
    }
}

impl OptimizerRule for Observer {
    fn name(&self) -> &str {
        "trace"
    }

    fn rewrite(
        &self,
        plan: LogicalPlan,
        _: &dyn OptimizerConfig,
    ) -> Result<Transformed<LogicalPlan>> {
        self.compare(&plan);
        Ok(Transformed::no(plan))
    }
}

impl PhysicalOptimizerRule for Observer {
    fn name(&self) -> &str {
        "trace"
    }

    fn schema_check(&self) -> bool {
        true
    }

    fn optimize(&self, plan: Plan, _: &ConfigOptions) -> Result<Plan> {
        update(|trace| {
            let before = trace.physical.replace(Arc::clone(&plan));
            if before.is_some_and(|before| !Arc::ptr_eq(&before, &plan)) {
                trace.rules.extend(self.rule.clone());
            }
        });
        Ok(plan)
    }
}
