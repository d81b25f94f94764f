//! The query optimizer: the lists of analyzer, logical and physical rules, and their order.
//!
//! A rule is a function from plan to plan; it opens no files and measures nothing. Our rules run
//! among DataFusion's and are positioned by the names of those. Each directory lists its rules in
//! its `mod.rs`:
//!
//! | Directory | Contents |
//! |---|---|
//! | [`field_text`] | Carries the text of fields to the casts that read it, before all rules |
//! | [`analyzer`] | Rules that define SQL semantics |
//! | [`logical`](mod@logical) | Rewrites of logical plans |
//! | [`physical`](mod@physical) | Rewrites of physical plans |
//! | [`workarounds`] | Rules that avoid defects of DataFusion |
//!
//! Results must be the same without the rules that are marked as only for speed;
//! [`PlanTarget::Plain`] omits them so that tests can compare. Our own operators ([`passes`]) are
//! also only for speed, and are applied after all rules.

#![forbid(unsafe_code)]
#![expect(missing_docs, reason = "most exports are for the other crates of swath")]

use std::sync::Arc;

use analyzer::{
    checked_arithmetic, checked_casts, clamp_timestamps, comparison_keys, decorrelate,
    interval_extract, range_frames, string_casts, time_zones, volatile_calls,
};
use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::optimizer::analyzer::resolve_grouping_function::ResolveGroupingFunction;
use datafusion::optimizer::analyzer::type_coercion::TypeCoercion;
use datafusion::optimizer::{AnalyzerRule, Optimizer, OptimizerRule};
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_optimizer::optimizer::PhysicalOptimizer;
use datafusion::physical_plan::ExecutionPlan;
use logical::{
    case_to_filter, distinct_to_group_by, eliminate_group_keys, empty_scan, join_reorder,
    list_limit_pushdown, outer_to_inner, postpone_left_join, recursive_nullability,
};
use physical::{
    late_materialization, memoize_expr, nan_pruning, parquet_filter_pushdown,
    partition_wise_aggregate, partitioned_top_n, predicate_reorder,
};
use workarounds::{
    aggregate_order_by, computed_sort_keys, constant_equivalence, disabled_rules, filter_barriers,
    functional_dependencies, join_literal_order, mark_join_fields, not_in_nulls, null_equality,
    range_ordering, regex_match_all, shadowed_columns, sort_properties, sort_pushdown,
    unwrap_lossy_cast, volatile_predicates, window_key_aliases,
};

pub(crate) mod analyzer;
pub(crate) mod cardinality;
pub mod field_text;
pub mod logical;
pub mod passes;
pub mod physical;
mod rule;
mod shortcuts;
mod size_checks;
pub mod synthetic_scan;
pub mod thresholds;
pub mod trace;
mod tree;
pub mod workarounds;

use rule::{ExprRule, OperatorRule};
use tree::replace_operators;
use tree::{Plan, cast_parts, has_windows, is_cast, with_expressions};

/// The analyzer rules in their order. `ResolveGroupingFunction` and `TypeCoercion` are
/// DataFusion's.
pub fn analyzers() -> Vec<Arc<dyn AnalyzerRule + Send + Sync>> {
    vec![
        Arc::new(volatile_calls::VolatileCalls),
        Arc::new(ResolveGroupingFunction::new()),
        Arc::new(regex_match_all::RULE),
        Arc::new(string_casts::EXPLICIT_RULE),
        Arc::new(workarounds::grouping_set_names::GroupingSetNames),
        Arc::new(range_frames::RangeFrames),
        Arc::new(TypeCoercion::new()),
        Arc::new(workarounds::map_key_type::RULE),
        Arc::new(decorrelate::Decorrelate),
        Arc::new(string_casts::RULE),
        Arc::new(interval_extract::RULE),
        Arc::new(clamp_timestamps::RULE),
        Arc::new(time_zones::RULE),
        Arc::new(join_literal_order::JoinLiteralOrder),
        Arc::new(checked_arithmetic::RULE),
        Arc::new(checked_casts::RULE),
        Arc::new(comparison_keys::ComparisonKeys),
        Arc::new(workarounds::null_struct_fields::RULE),
        Arc::new(unwrap_lossy_cast::RULE),
        Arc::new(analyzer::bounded_calls::BoundedCalls),
    ]
}

/// Where a plan will run, which decides the rules that apply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PlanTarget {
    /// In this process.
    Local,
    /// In this process, without the rules that are only for speed.
    Plain,
    /// On a cluster, whose executors apply the remaining rules themselves.
    Cluster,
}

/// The logical optimizer rules: DataFusion's, some of them guarded, and ours.
pub fn logical(purpose: PlanTarget) -> Vec<Arc<dyn OptimizerRule + Send + Sync>> {
    let mut rules = Optimizer::new().rules;
    for rule in &mut rules {
        let rewrite = match rule.name() {
            "simplify_expressions" => shortcuts::simplify_expressions,
            "rewrite_set_comparison" => shortcuts::rewrite_set_comparison,
            "optimize_unions" => shortcuts::optimize_unions,
            "eliminate_join" => shortcuts::eliminate_join,
            "eliminate_duplicated_expr" => shortcuts::eliminate_duplicated_expr,
            "push_down_filter" => volatile_predicates::rewrite,
            "extract_leaf_expressions" => mark_join_fields::rewrite,
            "push_down_leaf_projections" => shadowed_columns::rewrite,
            "replace_distinct_aggregate" => functional_dependencies::distinct,
            "eliminate_cross_join" => shortcuts::eliminate_cross_join,
            "extract_equijoin_predicate" => null_equality::rewrite,
            "decorrelate_predicate_subquery" => not_in_nulls::rewrite,
            "common_sub_expression_eliminate" => window_key_aliases::rewrite,
            "single_distinct_aggregation_to_group_by" => distinct_to_group_by::keep_types,
            _ => continue,
        };
        *rule = Arc::new(rule::GuardedRule { rule: Arc::clone(rule), rewrite });
    }
    if let Some(leaf) = rules.iter().position(|rule| rule.name() == "push_down_leaf_projections") {
        rules.insert(leaf + 1, Arc::new(workarounds::stale_schemas::StaleSchemas));
    }
    if purpose != PlanTarget::Plain {
        // DataFusion's rule handles the aggregates that ours leaves.
        let single = "single_distinct_aggregation_to_group_by";
        let position = rules.iter().position(|rule| rule.name() == single);
        let position = position.unwrap_or(rules.len());
        rules.insert(position, Arc::new(distinct_to_group_by::RULE));
        let position = rules.iter().position(|rule| rule.name() == "propagate_empty_relation");
        rules.insert(position.unwrap_or(rules.len()), Arc::new(empty_scan::EmptyScan));
        let position = rules.iter().position(|rule| rule.name() == "eliminate_outer_join");
        rules.insert(position.unwrap_or(rules.len()), Arc::new(outer_to_inner::OuterToInner));
        // Fractions are literals by then, and unused columns are dropped later.
        let position = rules.iter().position(|rule| rule.name() == "replace_distinct_aggregate");
        rules.insert(position.unwrap_or(0), Arc::new(logical::window_quantile::WindowQuantile));
        rules.push(Arc::new(case_to_filter::RULE));
        rules.push(Arc::new(eliminate_group_keys::RULE));
        rules.push(Arc::new(postpone_left_join::PostponeLeftJoin));
        rules.push(Arc::new(join_reorder::JoinReorder));
        rules.push(Arc::new(list_limit_pushdown::ListLimitPushdown));
    }
    rules.push(Arc::new(aggregate_order_by::RULE));
    rules.push(Arc::new(computed_sort_keys::ComputedSortKeys));
    rules.push(Arc::new(recursive_nullability::RecursiveNullability));
    const BY_KEYS: [&str; 3] =
        ["eliminate_join", "eliminate_duplicated_expr", "optimize_projections"];
    let mut all: Vec<Arc<dyn OptimizerRule + Send + Sync>> = Vec::new();
    for rule in rules {
        if BY_KEYS.contains(&rule.name()) {
            all.push(Arc::new(functional_dependencies::RecomputeDependencies));
        }
        all.push(rule);
    }
    all
}

/// The physical optimizer rules: DataFusion's and ours.
pub fn physical(purpose: PlanTarget) -> Vec<Arc<dyn PhysicalOptimizerRule + Send + Sync>> {
    let mut rules: Vec<_> =
        PhysicalOptimizer::new().rules.into_iter().map(disabled_rules::guard_rule).collect();
    for rule in rules.iter_mut().filter(|rule| rule.name().starts_with("FilterPushdown")) {
        *rule = Arc::new(filter_barriers::GuardedFilterPushdown(Arc::clone(rule)));
    }
    if purpose != PlanTarget::Plain {
        // Before exchanges are inserted; filters have been pushed down by then.
        let position = rules.iter().position(|rule| rule.name() == "WindowTopN").unwrap_or(0);
        rules.insert(position, Arc::new(partitioned_top_n::RULE));
    }
    if purpose == PlanTarget::Local {
        let position = rules.iter().position(|rule| rule.name() == "WindowTopN").unwrap_or(0);
        rules.insert(position, Arc::new(late_materialization::RULE));
    }
    let position = rules.iter().position(|rule| rule.name() == "EnsureRequirements").unwrap_or(0);
    rules.insert(position, Arc::new(physical::memory_partitions::RULE));
    rules.insert(position, Arc::new(physical::union_order::RULE));
    // The rules before this one do not depend on orderings.
    rules.insert(0, Arc::new(sort_properties::RULE));
    rules.insert(0, Arc::new(sort_pushdown::RULE));
    rules.insert(0, Arc::new(constant_equivalence::RULE));
    rules.insert(0, Arc::new(range_ordering::RULE));
    rules.insert(0, Arc::new(workarounds::lambda_positions::RULE));
    rules.insert(0, Arc::new(physical::recursive_cte::RULE));

    if purpose == PlanTarget::Plain {
        rules.push(Arc::new(predicate_reorder::PredicateReorder));
    }
    if purpose == PlanTarget::Local {
        rules.insert(0, Arc::new(physical::unpivot::RULE));
        rules.insert(0, Arc::new(partition_wise_aggregate::RULE));
        // After the last filter pushdown, before the sanity check.
        let last = rules.iter().rposition(|rule| rule.name().starts_with("FilterPushdown"));
        let position = last.map_or(rules.len(), |position| position + 1);
        rules.insert(position, Arc::new(nan_pruning::RULE));
        rules.insert(position + 1, Arc::new(parquet_filter_pushdown::RULE));
        rules.insert(position + 2, Arc::new(physical::list_unnest::RULE));
        rules.push(Arc::new(predicate_reorder::PredicateReorder));
        rules.push(Arc::new(memoize_expr::RULE));
    }
    let position = rules.iter().position(|rule| rule.name() == "SanityCheckPlan");
    let position = position.unwrap_or(rules.len());
    rules.insert(position, Arc::new(workarounds::unmet_distribution::RULE));
    rules.insert(position, Arc::new(workarounds::unmet_ordering::RULE));
    rules
}

/// Applies the rules that a cluster plan gets in the process that runs it: an executor, or the
/// client if it falls back to running locally.
///
/// # Errors
/// When a plan cannot be rebuilt.
pub fn apply_executor_rules(mut plan: Arc<dyn ExecutionPlan>) -> Result<Arc<dyn ExecutionPlan>> {
    let rules: [&dyn PhysicalOptimizerRule; 5] = [
        &nan_pruning::RULE,
        &parquet_filter_pushdown::RULE,
        &physical::list_unnest::RULE,
        &predicate_reorder::PredicateReorder,
        &memoize_expr::RULE,
    ];
    for rule in rules {
        plan = rule.optimize(plan, &ConfigOptions::default())?;
    }
    passes::use_custom_operators(plan, PlanTarget::Cluster)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A new version of DataFusion may add a rule, which then needs a place in the list.
    #[test]
    fn the_analyzers_include_those_of_datafusion() {
        let ours = super::analyzers();
        for rule in datafusion::optimizer::Analyzer::new().rules {
            assert!(ours.iter().any(|listed| listed.name() == rule.name()), "{}", rule.name());
        }
    }

    #[test]
    fn every_rule_is_in_the_table_of_its_directory() {
        for source in [
            include_str!("analyzer/mod.rs"),
            include_str!("logical/mod.rs"),
            include_str!("physical/mod.rs"),
        ] {
            let modules = source
                .lines()
                .filter_map(|line| Some(line.strip_prefix("pub")?.split_once(" mod ")?.1));
            for rule in modules.filter_map(|rule| rule.strip_suffix(';')) {
                assert!(source.contains(&format!("//! | `{rule}` ")), "{rule} is not in the table");
            }
        }
    }

    /// Our rules are positioned by the names of DataFusion's, with a silent fallback if a name is
    /// missing. This test fails if an upgrade renames one.
    #[test]
    fn rules_run_in_the_intended_order() {
        let analyzers = analyzers();
        let names: Vec<&str> = analyzers.iter().map(|rule| rule.name()).collect();
        let at = |names: &[&str], name: &str| {
            names.iter().rposition(|known| *known == name).unwrap_or_else(|| panic!("no {name}"))
        };
        assert!(at(&names, "grouping_set_names") < at(&names, "type_coercion"));
        assert!(at(&names, "string_casts_explicit") < at(&names, "type_coercion"));
        assert!(at(&names, "type_coercion") < at(&names, "checked_arithmetic"));
        let logical = logical(PlanTarget::Local);
        let names: Vec<&str> = logical.iter().map(|rule| rule.name()).collect();
        let single = at(&names, "single_distinct_aggregation_to_group_by");
        assert_eq!(at(&names, "distinct_to_group_by") + 1, single);
        let guarded = |rule: &&Arc<dyn OptimizerRule + Send + Sync>| {
            format!("{rule:?}").starts_with("GuardedRule")
        };
        assert_eq!(logical.iter().filter(guarded).count(), 14);
        let physical = physical(PlanTarget::Local);
        let names: Vec<&str> = physical.iter().map(|rule| rule.name()).collect();
        let pushed = |name: &&&str| name.starts_with("FilterPushdown");
        assert_eq!(names.iter().filter(pushed).count(), 2);
        let last = names.iter().rfind(pushed).expect("two of them");
        assert!(names.contains(&"LimitAggregation") && names.contains(&"ProjectionPushdown"));
        assert_eq!(names[0], "partition_wise_aggregate");
        assert_eq!(at(&names, "partitioned_top_n") + 1, at(&names, "late_materialization"));
        assert_eq!(at(&names, "late_materialization") + 1, at(&names, "WindowTopN"));
        assert!(at(&names, "WindowTopN") < at(&names, "EnsureRequirements"));
        assert_eq!(at(&names, last) + 1, at(&names, "nan_pruning"));
        assert_eq!(at(&names, last) + 2, at(&names, "parquet_filter_pushdown"));
        assert!(at(&names, "parquet_filter_pushdown") < at(&names, "SanityCheckPlan"));
        assert_eq!(names.last_chunk(), Some(&["predicate_reorder", "memoize_expr"]));
    }
}
