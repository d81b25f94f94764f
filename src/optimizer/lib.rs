//! The query optimizer: the lists of analyzer, logical and physical rules, and their order.
//!
//! A rule is a function from plan to plan; it opens no files and measures nothing. Our rules run
//! among DataFusion's, in the order of [`analyzers`], [`logical_rules`] and [`physical_rules`].
//! Each directory lists its rules in its `mod.rs`:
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
use datafusion::optimizer::AnalyzerRule;
use datafusion::optimizer::analyzer::type_coercion::TypeCoercion;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::ExecutionPlan;
use physical::{memoize_expr, nan_pruning, predicate_reorder, top_n_filter};
use workarounds::{join_literal_order, regex_match_all, unwrap_lossy_cast};

pub(crate) mod analyzer;
mod barrier;
pub(crate) mod cardinality;
mod driver;
pub mod field_text;
pub mod logical;
mod logical_rules;
pub mod memory_tables;
pub mod passes;
pub mod physical;
mod physical_rules;
pub mod plan_cache;
mod rule;
mod shortcuts;
mod size_checks;
pub mod small_plan;
mod streaming_plan;
pub mod synthetic_scan;
#[cfg(test)]
mod testing;
pub mod thresholds;
pub mod trace;
mod tree;
mod triggers;
mod unchanged_exprs;
pub mod workarounds;

pub use driver::analyze_and_optimize;
pub use logical_rules::logical;
pub use physical_rules::physical;
use rule::{ExprRule, OperatorRule};
use tree::{Plan, cast_parts, has_windows, is_cast, with_expressions};

/// The analyzer rules in their order. `TypeCoercion` is DataFusion's.
pub fn analyzers() -> Vec<Arc<dyn AnalyzerRule + Send + Sync>> {
    vec![
        Arc::new(volatile_calls::VolatileCalls),
        Arc::new(analyzer::varying_subqueries::VaryingSubqueries),
        Arc::new(analyzer::resolve_grouping_function::GroupingCalls),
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

/// Applies the rules that a cluster plan gets in the process that runs it: an executor, or the
/// client if it falls back to running locally.
///
/// # Errors
/// When a plan cannot be rebuilt.
pub fn apply_executor_rules(mut plan: Arc<dyn ExecutionPlan>) -> Result<Arc<dyn ExecutionPlan>> {
    let rules: [&dyn PhysicalOptimizerRule; 5] = [
        &nan_pruning::RULE,
        &top_n_filter::RULE,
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
    use datafusion::optimizer::{Analyzer, Optimizer};
    use datafusion::physical_optimizer::optimizer::PhysicalOptimizer;

    use super::*;

    /// A new version of DataFusion may add or move a rule.
    #[test]
    fn the_lists_have_the_rules_of_datafusion_in_their_order() {
        // DISTINCT aggregates keep sets of values instead.
        const OMITTED: &str = "single_distinct_aggregation_to_group_by";
        macro_rules! check {
            ($ours:expr, $theirs:expr) => {
                let mut ours = $ours.into_iter();
                for rule in $theirs.rules.iter().filter(|rule| rule.name() != OMITTED) {
                    assert!(ours.any(|listed| listed.name() == rule.name()), "{}", rule.name());
                }
            };
        }
        check!(analyzers(), Analyzer::new());
        for target in [PlanTarget::Local, PlanTarget::Plain, PlanTarget::Cluster] {
            check!(logical(target), Optimizer::new());
            check!(physical(target), PhysicalOptimizer::new());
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
}
