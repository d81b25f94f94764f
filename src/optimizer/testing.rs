//! What the tests of the rules share.

use datafusion::execution::SessionStateBuilder;
use datafusion::prelude::{SessionConfig, SessionContext};
use swath_testing::rules::RuleTester;

use crate::PlanTarget;

/// A tester with our functions, and without the rules that are only for speed. So
/// [`RuleTester::optimize`] gives the plan that such a rule receives.
pub(crate) fn tester() -> RuleTester {
    let state = SessionStateBuilder::new()
        .with_config(SessionConfig::new().with_target_partitions(1))
        .with_default_features()
        .with_analyzer_rules(crate::analyzers())
        .with_optimizer_rules(crate::logical(PlanTarget::Plain))
        .with_physical_optimizer_rules(crate::physical(PlanTarget::Plain))
        .build();
    let mut context = SessionContext::new_with_state(state);
    swath_functions::register(&mut context);
    RuleTester::new(&context)
}
