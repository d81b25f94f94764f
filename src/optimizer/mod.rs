//! Rules: functions from plan to plan. They open nothing and measure nothing.
//!
//! Those marked with a star only make statements faster: without them, answers are the same.
//!
//! | rule | kind | why |
//! |---|---|---|
//! | `checked_arithmetic` | analyser | whole numbers overflow into an error, not into a wrong number |
//! | `constants` | physical | what is constant in one input of a join, union or ROLLUP is not above it |
//! | `dependent_joins` | analyser | subqueries with columns from outside are joins; IN and EXISTS mean what SQL says anywhere |
//! | `dependent_keys` * | logical | keys that others decide are computed of each group |
//! | `distinct_keys` * | logical | `count(DISTINCT x)` beside other aggregates groups by x first |
//! | `doubles_stay` | analyser | a DOUBLE that meets a DECIMAL is not squeezed into one, nor a TIMESTAMP that meets a DATE |
//! | `early_filters` * | physical | Parquet is decoded only where a filter holds, while that pays |
//! | `elapsed_parts` | analyser | hours between timestamps are those within a day |
//! | `empty_sorts` | logical | rows without columns are not sorted |
//! | `far_times` | analyser | times that nanoseconds do not reach can be compared |
//! | `first_of_groups` * | physical | of numbered groups only the first rows are sorted |
//! | `frugal` | at the end | a statement that has outgrown memory sorts, and keeps on disk what grows |
//! | `grouped` * | at the end | groups are made by operators of our own (`exec::groups`) |
//! | `interval_keys` | analyser | intervals are compared, ordered and grouped by their length |
//! | `join_order` * | logical | inner and semi joins are ordered by what files say of their sizes |
//! | `joins_begin` | physical | a join does not wait for partitions of it that nobody reads |
//! | `kept_casts` | analyser | a comparison does not drop a cast that rounds |
//! | `keyless_groups` | logical | a condition without columns does not go below `count(*)` |
//! | `late_columns` * | physical | a top-n reads the columns that do not decide of just its rows |
//! | `left_out` | physical | a LIMIT takes no groups from a window, a projection no columns from a merge join or a filter |
//! | `lists_apart` | logical | lists of one expression are not merged where that changes what they mean |
//! | `literals_right` | analyser | `3 = x` is `x = 3`, in conditions of joins too |
//! | `min_max` | a setting | rows are left out by bounds of aggregates only if no other aggregate needs them |
//! | `nested_order` | analyser | lists and structs are compared in the order of ORDER BY |
//! | `null_keys` | logical | joins in which NULL is equal to NULL are not mixed with others |
//! | `number_bounds` | analyser | sums of decimals, and casts to REAL, overflow into an error |
//! | `one_nan` | analyser, physical | NaN is one value, whatever its bits |
//! | `one_zero` | analyser | -0.0 and 0.0 are one value everywhere |
//! | `ordered_conditions` | physical | cheap conditions are decided first, risky ones last |
//! | `partition_keys` * | physical | files that share a Hive key go to one task: no exchange for it |
//! | `ranges_unordered` | physical | `range()` claims no order, which joins would not keep |
//! | `short_literals` | analyser | a whole number beside a DECIMAL does not make it longer than need be |
//! | `sound_keys` | analyser, logical | the groups of an aggregate are its key, and not those of a join below |
//! | `texts_once` * | physical | patterns and the like are decided once for texts that come again |
//! | `ties` | before all others | which groups a LIMIT takes does not depend on tasks |
//! | `timestamp_texts` | analyser | timestamps are texts as SQL writes them, and texts to the minute are timestamps |
//! | `unambiguous_filters` | physical | a filter is not pushed to another column of the same name |
//! | `window_texts` * | behind the logical ones | a window does not hold on to all texts that have passed it |
//! | `zones` | analyser | instants are in the session's zone; casts between them and times without one keep its offset |

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode, TreeNodeRecursion};
use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::expr::{Cast, TryCast};
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{Aggregate, Expr, LogicalPlan, Operator};
use datafusion::optimizer::optimizer::ApplyOrder;
use datafusion::optimizer::{Analyzer, AnalyzerRule, Optimizer, OptimizerConfig, OptimizerRule};
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_optimizer::optimizer::PhysicalOptimizer;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::windows::{BoundedWindowAggExec, WindowAggExec};

use crate::exec::hash_aggregate;
use analyzer::{
    checked_arithmetic, checked_casts, clamp_timestamps, coercion, decorrelate, interval_extract,
    literal_precision, nested_comparison, normalize_intervals, normalize_nan, normalize_zero,
    string_casts, time_zones,
};
use logical::{distinct_to_group_by, eliminate_group_keys, join_reorder};
use physical::{
    late_materialization, memoize_expr, parquet_filter_pushdown, partition_wise_aggregate,
    partitioned_top_n, predicate_reorder,
};
use workarounds::{
    constant_equivalence, disabled_rules, dynamic_filter_deadlock, filter_below_global_aggregate,
    filter_pushdown_by_name, functional_dependencies, in_list_simplify, join_literal_order,
    null_equality, range_ordering, unwrap_lossy_cast, zero_column_sort,
};

pub(crate) mod analyzer;
pub(crate) mod cardinality;
pub(crate) mod logical;
pub(crate) mod physical;
pub(crate) mod workarounds;

/// DataFusion's rules with ours around its coercion of types.
pub(crate) fn analyzers() -> Vec<Arc<dyn AnalyzerRule + Send + Sync>> {
    let mut rules = Analyzer::new().rules;
    rules.insert(0, Arc::new(functional_dependencies::DropDeclaredKeys));
    let position = rules.iter().position(|rule| rule.name() == "type_coercion").unwrap_or(0);
    rules.insert(position, Arc::new(time_zones::SessionZone));
    rules.insert(position + 1, Arc::new(normalize_intervals::NormalizeIntervals));
    rules.insert(position + 2, Arc::new(coercion::CoerceTypes));
    rules.insert(position + 3, Arc::new(literal_precision::RULE));
    rules.push(Arc::new(decorrelate::Decorrelate));
    // What that compares may be intervals.
    rules.push(Arc::new(normalize_intervals::NormalizeIntervals));
    rules.push(Arc::new(string_casts::RULE));
    rules.push(Arc::new(interval_extract::RULE));
    rules.push(Arc::new(clamp_timestamps::RULE));
    rules.push(Arc::new(time_zones::RULE));
    rules.push(Arc::new(nested_comparison::RULE));
    rules.push(Arc::new(join_literal_order::JoinLiteralOrder));
    rules.push(Arc::new(normalize_zero::NormalizeZero));
    rules.push(Arc::new(checked_arithmetic::RULE));
    rules.push(Arc::new(checked_casts::RULE));
    rules.push(Arc::new(normalize_nan::NormalizeNan));
    rules.push(Arc::new(unwrap_lossy_cast::RULE));
    rules
}

/// What plans are made for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PlanTarget {
    /// To run in this process.
    Local,
    /// The same, without what only makes statements faster.
    Plain,
    /// To be sent to a cluster, whose executors apply what knows the machine.
    Cluster,
}

/// DataFusion's rules, and then ours.
pub(crate) fn logical(purpose: PlanTarget) -> Vec<Arc<dyn OptimizerRule + Send + Sync>> {
    let mut rules = Optimizer::new().rules;
    for rule in &mut rules {
        let rewrite = match rule.name() {
            "simplify_expressions" => in_list_simplify::rewrite,
            "optimize_projections" => zero_column_sort::rewrite,
            "push_down_filter" => filter_below_global_aggregate::rewrite,
            "replace_distinct_aggregate" => functional_dependencies::distinct,
            "eliminate_cross_join" | "extract_equijoin_predicate" => null_equality::rewrite,
            _ => continue,
        };
        *rule = Arc::new(Guarded { rule: Arc::clone(rule), rewrite });
    }
    if purpose != PlanTarget::Plain {
        // DataFusion's takes what is left.
        let single = "single_distinct_aggregation_to_group_by";
        let position = rules.iter().position(|rule| rule.name() == single);
        let position = position.unwrap_or(rules.len());
        rules.insert(position, Arc::new(distinct_to_group_by::RULE));
        rules.push(Arc::new(eliminate_group_keys::RULE));
        rules.push(Arc::new(join_reorder::JoinReorder));
    }
    const BY_KEYS: [&str; 2] = ["eliminate_join", "optimize_projections"];
    let mut all: Vec<Arc<dyn OptimizerRule + Send + Sync>> = Vec::new();
    for rule in rules {
        if BY_KEYS.contains(&rule.name()) {
            all.push(Arc::new(functional_dependencies::RecomputeDependencies));
        }
        all.push(rule);
    }
    all
}

/// DataFusion's rules with ours.
pub(crate) fn physical(purpose: PlanTarget) -> Vec<Arc<dyn PhysicalOptimizerRule + Send + Sync>> {
    let mut rules: Vec<_> =
        PhysicalOptimizer::new().rules.into_iter().map(disabled_rules::where_wrong).collect();
    for rule in rules.iter_mut().filter(|rule| rule.name().starts_with("FilterPushdown")) {
        *rule = Arc::new(filter_pushdown_by_name::FilterPushdownByName(Arc::clone(rule)));
    }
    if purpose != PlanTarget::Plain {
        // Before exchanges are put in; filters have found their place by then.
        let position = rules.iter().position(|rule| rule.name() == "WindowTopN").unwrap_or(0);
        rules.insert(position, Arc::new(partitioned_top_n::RULE));
    }
    if purpose == PlanTarget::Local {
        let position = rules.iter().position(|rule| rule.name() == "WindowTopN").unwrap_or(0);
        rules.insert(position, Arc::new(late_materialization::RULE));
    }
    // What comes in front of it does not look at orders.
    rules.insert(0, Arc::new(constant_equivalence::RULE));
    rules.insert(0, Arc::new(range_ordering::RULE));
    if purpose != PlanTarget::Cluster {
        rules.push(Arc::new(dynamic_filter_deadlock::RULE));
    }
    if purpose == PlanTarget::Plain {
        rules.push(Arc::new(predicate_reorder::PredicateReorder));
    }
    if purpose == PlanTarget::Local {
        rules.insert(0, Arc::new(partition_wise_aggregate::RULE));
        // Behind the last filter that is pushed, before the plan is checked.
        let last = rules.iter().rposition(|rule| rule.name().starts_with("FilterPushdown"));
        let position = last.map_or(rules.len(), |position| position + 1);
        rules.insert(position, Arc::new(normalize_nan::RELAXED));
        rules.insert(position + 1, Arc::new(parquet_filter_pushdown::RULE));
        rules.push(Arc::new(predicate_reorder::PredicateReorder));
        rules.push(Arc::new(memoize_expr::RULE));
    }
    rules
}

/// A plan that was made for a cluster, with what is put in where it runs: by executors, or here.
///
/// # Errors
/// When a plan cannot be put together again.
#[cfg(feature = "cluster")]
pub(crate) fn where_it_runs(mut plan: Arc<dyn ExecutionPlan>) -> Result<Arc<dyn ExecutionPlan>> {
    let rules: [&dyn PhysicalOptimizerRule; 3] =
        [&parquet_filter_pushdown::RULE, &predicate_reorder::PredicateReorder, &memoize_expr::RULE];
    for rule in rules {
        plan = rule.optimize(plan, &ConfigOptions::default())?;
    }
    Ok(plan)
}

/// A plan that groups by operators of our own where they can; none of the rules above knows them.
pub(crate) fn grouped(plan: Arc<dyn ExecutionPlan>) -> Result<Arc<dyn ExecutionPlan>> {
    replaced(plan, hash_aggregate::replacement)
}

/// One of DataFusion's rules, kept from plans that it would make wrong.
#[derive(Debug)]
struct Guarded {
    rule: Arc<dyn OptimizerRule + Send + Sync>,
    rewrite: fn(
        &dyn OptimizerRule,
        LogicalPlan,
        &dyn OptimizerConfig,
    ) -> Result<Transformed<LogicalPlan>>,
}

impl OptimizerRule for Guarded {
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

/// A rule that replaces aggregates, one by one.
#[derive(Debug)]
pub(crate) struct Regrouping {
    name: &'static str,
    /// What an aggregate is replaced by, if it is.
    replacement: fn(&Aggregate) -> Result<Option<LogicalPlan>>,
}

impl OptimizerRule for Regrouping {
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
            // Others rely on names and types.
            Some(other) if other.schema().has_equivalent_names_and_types(plan.schema()).is_ok() => {
                Transformed::yes(other)
            }
            _ => Transformed::no(plan),
        })
    }
}

/// A rule that changes expressions, one by one.
#[derive(Debug)]
pub(crate) struct Rewriting {
    name: &'static str,
    /// Which expressions it is about: nodes without any are left alone.
    is_wanted: fn(&Expr) -> bool,
    change: fn(Expr, &DFSchema) -> Result<Transformed<Expr>>,
}

impl AnalyzerRule for Rewriting {
    fn name(&self) -> &str {
        self.name
    }

    fn analyze(&self, plan: LogicalPlan, _: &ConfigOptions) -> Result<LogicalPlan> {
        rewritten(plan, self.is_wanted, self.change)
    }
}

type Plan = Arc<dyn ExecutionPlan>;

/// A rule that replaces operators, one by one.
#[derive(Debug)]
pub(crate) struct Replacing {
    name: &'static str,
    /// What an operator is replaced by, if it is.
    replacement: fn(&Plan, &ConfigOptions) -> Result<Option<Plan>>,
}

impl PhysicalOptimizerRule for Replacing {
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
        replaced(plan, |plan| (self.replacement)(plan, config))
    }
}

/// Whether a plan computes window functions.
fn has_windows(plan: &Plan) -> Result<bool> {
    plan.exists(|plan| Ok(plan.is::<WindowAggExec>() || plan.is::<BoundedWindowAggExec>()))
}

/// A plan with each operator replaced for which there is a replacement, from the scans up.
fn replaced(
    plan: Arc<dyn ExecutionPlan>,
    replacement: impl Fn(&Arc<dyn ExecutionPlan>) -> Result<Option<Arc<dyn ExecutionPlan>>>,
) -> Result<Arc<dyn ExecutionPlan>> {
    plan.transform_up(|plan| {
        Ok(match replacement(&plan)? {
            Some(new) => Transformed::yes(new),
            None => Transformed::no(plan),
        })
    })
    .data()
}

/// A node of a plan with each of its expressions changed from the leaves up; columns keep their names.
fn with_expressions(
    plan: LogicalPlan,
    change: impl Fn(Expr) -> Result<Transformed<Expr>>,
) -> Result<Transformed<LogicalPlan>> {
    let names = NamePreserver::new(&plan);
    plan.map_expressions(|expr| {
        let name = names.save(&expr);
        Ok(expr.transform_up(&change)?.update_data(|expr| name.restore(expr)))
    })
}

/// Whether an operator compares values.
pub(crate) fn compares(op: Operator) -> bool {
    use Operator::{Eq, Gt, GtEq, IsDistinctFrom, IsNotDistinctFrom, Lt, LtEq, NotEq};
    matches!(op, Eq | NotEq | Lt | LtEq | Gt | GtEq | IsDistinctFrom | IsNotDistinctFrom)
}

fn is_cast(expr: &Expr) -> bool {
    matches!(expr, Expr::Cast(_) | Expr::TryCast(_))
}

/// What is cast, and into what.
fn cast_parts(expr: &mut Expr) -> Option<(&mut Expr, &DataType)> {
    match expr {
        Expr::Cast(Cast { expr, field }) | Expr::TryCast(TryCast { expr, field }) => {
            Some((expr, field.data_type()))
        }
        _ => None,
    }
}

/// A plan with those expressions changed that a rule is about, and with the types that its columns have then.
/// Nodes without any are left alone, which spares looking for the types of their columns.
fn rewritten(
    plan: LogicalPlan,
    is_wanted: fn(&Expr) -> bool,
    change: impl Fn(Expr, &DFSchema) -> Result<Transformed<Expr>>,
) -> Result<LogicalPlan> {
    plan.transform_up_with_subqueries(|plan| {
        if !any_expr(&plan, |expr| Ok(is_wanted(expr)))? {
            return Ok(Transformed::no(plan));
        }
        let schema = schema_within(&plan)?;
        let changed = with_expressions(plan, |expr| change(expr, &schema))?;
        match changed.transformed {
            true => Ok(Transformed::yes(changed.data.recompute_schema()?)),
            false => Ok(changed),
        }
    })
    .data()
}

/// Whether there is such a node in a plan or its subqueries.
pub(crate) fn any_node(
    plan: &LogicalPlan,
    mut is_it: impl FnMut(&LogicalPlan) -> Result<bool>,
) -> Result<bool> {
    let mut is_found = false;
    plan.apply_with_subqueries(|node| {
        is_found = is_found || is_it(node)?;
        Ok(if is_found { TreeNodeRecursion::Stop } else { TreeNodeRecursion::Continue })
    })?;
    Ok(is_found)
}

/// Whether there is such an expression in a node.
pub(crate) fn any_expr(
    node: &LogicalPlan,
    mut is_it: impl FnMut(&Expr) -> Result<bool>,
) -> Result<bool> {
    let mut is_found = false;
    node.apply_expressions(|expr| {
        is_found = is_found || expr.exists(&mut is_it)?;
        Ok(if is_found { TreeNodeRecursion::Stop } else { TreeNodeRecursion::Continue })
    })?;
    Ok(is_found)
}

/// The columns that the expressions of a plan's node may name.
pub(crate) fn schema_within(plan: &LogicalPlan) -> Result<DFSchema> {
    let mut schema = merge_schema(&plan.inputs());
    if let LogicalPlan::TableScan(scan) = plan {
        let name = scan.table_name.clone();
        schema.merge(&DFSchema::try_from_qualified_schema(name, &scan.source.schema())?);
    }
    Ok(schema)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_names_each_rule() {
        let source = include_str!("mod.rs");
        let modules = source.lines().filter_map(|line| line.strip_prefix("pub(crate) mod "));
        for rule in modules.filter_map(|rule| rule.strip_suffix(';')) {
            assert!(source.contains(&format!("//! | `{rule}` ")), "{rule} is not in the table");
        }
    }

    /// Ours have their places by the names of DataFusion's: these must still be there.
    #[test]
    fn rules_stand_where_they_are_meant_to() {
        let analyzers = analyzers();
        let names: Vec<&str> = analyzers.iter().map(|rule| rule.name()).collect();
        let at = |names: &[&str], name: &str| {
            names.iter().rposition(|known| *known == name).unwrap_or_else(|| panic!("no {name}"))
        };
        assert!(at(&names, "doubles_stay") < at(&names, "type_coercion"));
        assert!(at(&names, "short_literals") < at(&names, "type_coercion"));
        assert!(at(&names, "type_coercion") < at(&names, "checked_arithmetic"));
        let logical = logical(PlanTarget::Local);
        let names: Vec<&str> = logical.iter().map(|rule| rule.name()).collect();
        let single = at(&names, "single_distinct_aggregation_to_group_by");
        assert_eq!(at(&names, "distinct_keys") + 1, single);
        let guarded = |rule: &&Arc<dyn OptimizerRule + Send + Sync>| {
            format!("{rule:?}").starts_with("Guarded")
        };
        assert_eq!(logical.iter().filter(guarded).count(), 6);
        let physical = physical(PlanTarget::Local);
        let names: Vec<&str> = physical.iter().map(|rule| rule.name()).collect();
        let pushed = |name: &&&str| name.starts_with("FilterPushdown");
        assert_eq!(names.iter().filter(pushed).count(), 2);
        let last = names.iter().rfind(pushed).expect("two of them");
        assert!(names.contains(&"LimitAggregation") && names.contains(&"ProjectionPushdown"));
        assert_eq!(names[0], "partition_keys");
        assert_eq!(at(&names, "first_of_groups") + 1, at(&names, "late_columns"));
        assert_eq!(at(&names, "late_columns") + 1, at(&names, "WindowTopN"));
        assert!(at(&names, "WindowTopN") < at(&names, "EnsureRequirements"));
        assert_eq!(at(&names, last) + 1, at(&names, "relaxed_bounds"));
        assert_eq!(at(&names, last) + 2, at(&names, "early_filters"));
        assert!(at(&names, "early_filters") < at(&names, "SanityCheckPlan"));
        assert_eq!(names.last_chunk(), Some(&["joins_begin", "ordered_conditions", "texts_once"]));
    }
}
