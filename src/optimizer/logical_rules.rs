//! The logical rules in their order, each with its trigger. [`crate::driver`] runs them.

use std::sync::{Arc, LazyLock};

use datafusion::logical_expr::LogicalPlan;
use datafusion::optimizer::OptimizerRule;
use datafusion::optimizer::common_subexpr_eliminate::CommonSubexprEliminate;
use datafusion::optimizer::decorrelate_lateral_join::DecorrelateLateralJoin;
use datafusion::optimizer::decorrelate_predicate_subquery::DecorrelatePredicateSubquery;
use datafusion::optimizer::eliminate_cross_join::EliminateCrossJoin;
use datafusion::optimizer::eliminate_duplicated_expr::EliminateDuplicatedExpr;
use datafusion::optimizer::eliminate_filter::EliminateFilter;
use datafusion::optimizer::eliminate_group_by_constant::EliminateGroupByConstant;
use datafusion::optimizer::eliminate_join::EliminateJoin;
use datafusion::optimizer::eliminate_limit::EliminateLimit;
use datafusion::optimizer::eliminate_outer_join::EliminateOuterJoin;
use datafusion::optimizer::extract_equijoin_predicate::ExtractEquijoinPredicate;
use datafusion::optimizer::extract_leaf_expressions::{
    ExtractLeafExpressions, PushDownLeafProjections,
};
use datafusion::optimizer::filter_null_join_keys::FilterNullJoinKeys;
use datafusion::optimizer::optimize_projections::OptimizeProjections;
use datafusion::optimizer::optimize_unions::OptimizeUnions;
use datafusion::optimizer::propagate_empty_relation::PropagateEmptyRelation;
use datafusion::optimizer::push_down_filter::PushDownFilter;
use datafusion::optimizer::push_down_limit::PushDownLimit;
use datafusion::optimizer::replace_distinct_aggregate::ReplaceDistinctWithAggregate;
use datafusion::optimizer::rewrite_set_comparison::RewriteSetComparison;
use datafusion::optimizer::scalar_subquery_to_join::ScalarSubqueryToJoin;
use datafusion::optimizer::simplify_expressions::SimplifyExpressions;
use datafusion::optimizer::unions_to_filter::UnionsToFilter;
use swath_plan::dependencies;

use crate::logical::{
    case_to_filter, eliminate_group_keys, empty_scan, join_reorder, list_limit_pushdown,
    outer_to_inner, postpone_left_join, recursive_nullability, window_quantile,
};
use crate::rule::{Guard, GuardedRule};
use crate::workarounds::functional_dependencies::{self, RecomputeDependencies};
use crate::workarounds::{
    aggregate_order_by, computed_sort_keys, mark_join_fields, negative_zero, not_in_nulls,
    null_equality, shadowed_columns, stale_schemas, window_key_aliases,
};
use crate::{PlanTarget, shortcuts, triggers};

/// What a plan must contain for a rule to run.
#[derive(Clone, Copy)]
pub(crate) enum Trigger {
    Always,
    /// A subquery in an expression.
    Subquery,
    /// A matching node, in the plan or in a subquery.
    Node(fn(&LogicalPlan) -> bool),
}

/// What a triggered rule runs on in later passes.
#[derive(Clone, Copy)]
pub(crate) enum Rerun {
    AnyPlan,
    /// Not on a plan that it has left unchanged. The rule must report each of its changes.
    ChangedPlan,
    /// Not on its own result, unless that has a matching node.
    OtherPlanOr(fn(&LogicalPlan) -> bool),
    /// Only on nodes with computed expressions, and not on those that it has left unchanged.
    ChangedExprs,
}

pub(crate) struct Entry {
    pub(crate) rule: Arc<dyn OptimizerRule + Send + Sync>,
    pub(crate) trigger: Trigger,
    pub(crate) rerun: Rerun,
    is_for_speed: bool,
}

/// The trigger of a rule for one kind of node.
macro_rules! node {
    ($kind:ident) => {
        Trigger::Node(|node| matches!(node, LogicalPlan::$kind(_)))
    };
}

pub(crate) static RULES: LazyLock<Vec<Entry>> = LazyLock::new(|| {
    use Trigger::{Always, Node, Subquery};
    // Precedes each rule that relies on keys.
    let correct_keys = || {
        rule(RecomputeDependencies, Node(|node| dependencies::may_be_wrong(node).unwrap_or(true)))
    };
    vec![
        rule(RewriteSetComparison::new(), Subquery).guard(shortcuts::rewrite_set_comparison),
        rule(OptimizeUnions::new(), node!(Union)).guard(shortcuts::optimize_unions),
        rule(UnionsToFilter::new(), node!(Distinct)),
        rule(SimplifyExpressions::new(), Always)
            .guard(shortcuts::simplify_expressions)
            .rerun(Rerun::ChangedExprs),
        // Fractions are literals by now, and unused columns are dropped later.
        rule(window_quantile::WindowQuantile, node!(Window)).for_speed(),
        rule(ReplaceDistinctWithAggregate::new(), node!(Distinct))
            .guard(functional_dependencies::distinct),
        correct_keys(),
        rule(EliminateJoin::new(), Node(triggers::removable_join)).guard(shortcuts::eliminate_join),
        rule(DecorrelatePredicateSubquery::new(), Subquery).guard(not_in_nulls::rewrite),
        rule(ScalarSubqueryToJoin::new(), Subquery),
        rule(DecorrelateLateralJoin::new(), node!(Subquery)),
        rule(ExtractEquijoinPredicate::new(), Node(triggers::join_filter))
            .guard(null_equality::rewrite),
        correct_keys(),
        rule(EliminateDuplicatedExpr::new(), Node(triggers::several_keys))
            .guard(shortcuts::eliminate_duplicated_expr),
        rule(EliminateFilter::new(), Node(triggers::literal_filter)),
        rule(EliminateCrossJoin::new(), node!(Join)).guard(shortcuts::eliminate_cross_join),
        rule(EliminateLimit::new(), node!(Limit)),
        rule(empty_scan::EmptyScan, Node(triggers::literal_filter)).for_speed(),
        rule(PropagateEmptyRelation::new(), node!(EmptyRelation)),
        rule(FilterNullJoinKeys::default(), node!(Join)),
        rule(outer_to_inner::OuterToInner, Node(triggers::outer_join)).for_speed(),
        rule(EliminateOuterJoin::new(), Node(triggers::outer_join)),
        rule(PushDownLimit::new(), node!(Limit)),
        rule(PushDownFilter::new(), Node(triggers::any_filter)).guard(negative_zero::rewrite),
        rule(EliminateGroupByConstant::new(), Node(triggers::computed_group_key)),
        rule(CommonSubexprEliminate::new(), Node(triggers::repeated_expr))
            .guard(window_key_aliases::rewrite),
        rule(ExtractLeafExpressions::new(), Node(triggers::field_access))
            .guard(mark_join_fields::rewrite),
        rule(PushDownLeafProjections::new(), Node(triggers::field_access))
            .guard(shadowed_columns::rewrite),
        rule(stale_schemas::StaleSchemas, Subquery),
        correct_keys(),
        rule(OptimizeProjections::new(), Always)
            .guard(shortcuts::optimize_projections)
            .rerun(Rerun::OtherPlanOr(triggers::prunable_again)),
        rule(case_to_filter::RULE, Node(triggers::aggregated_case)).for_speed(),
        rule(eliminate_group_keys::RULE, Node(triggers::computed_group_key)).for_speed(),
        rule(postpone_left_join::PostponeLeftJoin, Node(triggers::outer_join)).for_speed(),
        rule(join_reorder::JoinReorder, node!(Join)).rerun(Rerun::ChangedPlan).for_speed(),
        rule(list_limit_pushdown::ListLimitPushdown, Node(triggers::ordered_call)).for_speed(),
        rule(aggregate_order_by::RULE, Node(triggers::ordered_call)),
        rule(computed_sort_keys::ComputedSortKeys, Node(triggers::window_or_ordered_call)),
        rule(recursive_nullability::RecursiveNullability, node!(RecursiveQuery)),
    ]
});

/// The logical optimizer rules: DataFusion's, some of them guarded, and ours.
pub fn logical(target: PlanTarget) -> Vec<Arc<dyn OptimizerRule + Send + Sync>> {
    let entries = RULES.iter().filter(|entry| !entry.is_for_speed || target != PlanTarget::Plain);
    entries.map(|entry| Arc::clone(&entry.rule)).collect()
}

fn rule(rule: impl OptimizerRule + Send + Sync + 'static, trigger: Trigger) -> Entry {
    Entry { rule: Arc::new(rule), trigger, rerun: Rerun::AnyPlan, is_for_speed: false }
}

impl Entry {
    fn guard(self, rewrite: Guard) -> Self {
        Entry { rule: Arc::new(GuardedRule { rule: self.rule, rewrite }), ..self }
    }

    fn rerun(self, rerun: Rerun) -> Self {
        Entry { rerun, ..self }
    }

    fn for_speed(self) -> Self {
        Entry { is_for_speed: true, ..self }
    }
}
