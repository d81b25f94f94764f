//! The passes from an optimized logical plan to the plan that runs, in their order.
//!
//! ```text
//! shared subplans -> LOGICAL_PASSES -> build sides -> DataFusion's physical planner and our
//! physical rules -> aggregate cache -> OPERATOR_PASSES
//! ```
//!
//! Every statement and each of its shared subplans takes this path. On a cluster, the executors run
//! the last list on each stage, and the aggregate cache runs it on the plan of each file that it
//! reads. A plain plan skips all but DataFusion's planner and the cache, and a [`streaming_plan`]
//! all but that planner.

use std::sync::Arc;

use datafusion::catalog::TableProvider;
use datafusion::common::Result;
use datafusion::execution::session_state::SessionState;
use datafusion::logical_expr::LogicalPlan;
use datafusion::physical_plan::ExecutionPlan;
use parking_lot::Mutex;
use swath_common::notes::Notes;
use swath_exec::aggregate_cache::{self, AggregateCache, OperatorPasses};
use swath_exec::shared_subplan::{PartitionsSharedRows, SharedTable};
use swath_exec::{external_sort, hash_aggregate, hash_join, loop_join};
use swath_formats::file_bundle::AllowsBundles;
use swath_plan::inspect::any_node;

use super::analyzer::comparison_keys;
use super::logical::{
    aggregate_join_keys, build_side, common_subplan, computed_structs, eager_aggregation,
    expand_distinct, grouping_sets, not_in, prune_columns, regexp_groups, semi_join_reduction,
    shared_quantiles, window_filters,
};
use super::physical::row_order::{self, Scope};
use super::physical::{hash_window, long_rows, nested_pruning, parquet_scan, range_join};
use super::small_plan::SmallPlan;
use super::synthetic_scan::ScanId;
use super::tree::replace_operators;
use super::workarounds::{
    aggregate_dynamic_filter, cast_statistics, join_key_names, unmet_distribution,
    window_string_view,
};
use super::{PlanTarget, cardinality, driver, size_checks, streaming_plan, trace};

type Plan = Arc<dyn ExecutionPlan>;
type LogicalPass = fn(LogicalPlan, Goal) -> Result<LogicalPlan>;
type OperatorPass = fn(Plan, PlanTarget) -> Result<Plan>;

const LOGICAL_PASSES: [(&str, LogicalPass); 8] = [
    ("window_filters", |plan, _| window_filters::move_into_arguments(plan)),
    ("eager_aggregation", |plan, goal| match goal {
        Goal::Incremental => Ok(plan),
        Goal::Fastest => eager_aggregation::aggregate_before_joins(plan),
    }),
    ("window_string_view", |plan, _| window_string_view::copy_window_strings(plan)),
    ("aggregate_join_keys", |plan, _| aggregate_join_keys::move_to_filters(plan)),
    ("not_in", |plan, _| not_in::use_plain_anti_joins(plan)),
    ("computed_structs", |plan, _| computed_structs::compute_once(plan)),
    ("shared_quantiles", |plan, _| shared_quantiles::select_together(plan)),
    ("regexp_groups", |plan, _| regexp_groups::extract_together(plan)),
];

/// Replace DataFusion's operators with swath's. They run last: optimizer rules match only
/// DataFusion's.
const OPERATOR_PASSES: [(&str, OperatorPass); 9] = [
    ("hash_window", |plan, _| hash_window::use_hash_windows(plan)),
    ("range_join", |plan, _| range_join::use_range_joins(plan)),
    ("loop_join", |plan, _| {
        use_loop_joins(replace_operators(plan, loop_join::indexed_replacement)?)
    }),
    ("parquet_scan", |plan, _| parquet_scan::use_selective_scans(plan)),
    ("nested_pruning", |plan, _| nested_pruning::prune_unused_fields(plan)),
    ("hash_join", |plan, target| {
        replace_operators(plan, |join| hash_join::replacement(join, target == PlanTarget::Local))
    }),
    ("hash_aggregate", |plan, target| match target {
        PlanTarget::Cluster => replace_operators(plan, hash_aggregate::replacement_in_task),
        _ => replace_operators(plan, hash_aggregate::replacement),
    }),
    ("external_sort", |plan, _| replace_operators(plan, external_sort::replacement)),
    ("long_rows", |plan, _| long_rows::coalesce_by_bytes(plan)),
];

/// What a plan is optimized for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Goal {
    Fastest,
    /// A materialized view caches its aggregate together with the joins below it, so the aggregate
    /// is not split or shared, and the joins have no dynamic filters.
    Incremental,
}

/// The aggregate cache as one statement uses it.
pub struct CacheUse {
    pub cache: AggregateCache,
    /// The [`aggregate_cache::environment_key`] of the session.
    pub environment: String,
    pub notes: Notes,
    pub reads_files: aggregate_cache::ReadsFiles,
    /// Set by the passes: why the plan of a materialized view is not incremental.
    pub obstacle: Mutex<Option<String>>,
}

/// Runs the passes for one statement.
pub struct Passes {
    pub target: PlanTarget,
    pub cache: Option<CacheUse>,
}

impl Passes {
    /// Sets the options of DataFusion that the passes rely on.
    pub fn configure(&self, state: &mut SessionState) {
        let options = state.config_mut().options_mut();
        // A new default catalog would replace the one that all states share.
        options.catalog.create_default_catalog_and_schema = false;
        // Our rules let a scan return rows that fail its predicate, so the filter must stay above
        // it.
        options.execution.parquet.pushdown_filters = false;
        options.optimizer.prefer_hash_join = true;
        // Within one process, the tasks of a hash join share one build side. A partitioned join of
        // DataFusion above such a join could also deadlock with its dynamic filter.
        options.optimizer.repartition_joins &= self.target == PlanTarget::Cluster;
        if self.target == PlanTarget::Cluster {
            state.config_mut().set_extension(Arc::new(PartitionsSharedRows));
        }
    }

    /// Runs the analyzer and the logical rules on a bound plan.
    pub(crate) fn optimize(&self, state: &SessionState, bound: LogicalPlan) -> Result<LogicalPlan> {
        driver::analyze_and_optimize(state, self.prune_columns(bound)?)
    }

    /// Like [`Passes::optimize`], without the logical rules.
    pub(crate) fn analyze(&self, state: &SessionState, bound: LogicalPlan) -> Result<LogicalPlan> {
        let plan = self.prune_columns(bound)?;
        state.analyzer().execute_and_check(plan, state.config_options(), |_, _| {})
    }

    /// Whether a repeatable CTE may be shared. Its readers would leave the cached partial
    /// aggregates of a view.
    pub(crate) fn shares_for_speed(&self) -> bool {
        self.target != PlanTarget::Plain
            && self.cache.as_ref().is_none_or(|used| !used.cache.is_for_view())
    }

    fn prune_columns(&self, bound: LogicalPlan) -> Result<LogicalPlan> {
        match self.target {
            PlanTarget::Plain => Ok(bound),
            _ => trace::logical("prune_columns", bound, prune_columns::prune),
        }
    }

    /// `shared_count` numbers the shared subplans of the statement. The passes change the options of
    /// `state` for this plan, so another one needs a copy.
    pub async fn plan(
        &self,
        state: &mut SessionState,
        logical: LogicalPlan,
        shared_count: &mut usize,
    ) -> Result<Plan> {
        if SmallPlan::is_set(state.config_options()) && streaming_plan::only_streams(&logical)? {
            return streaming_plan::create_physical(state, &guard_expressions(logical)?).await;
        }
        let Some(view) = self.cache.as_ref().filter(|used| used.cache.is_for_view()) else {
            return self.plan_for(Goal::Fastest, state, logical, shared_count).await;
        };
        let predicted = aggregate_cache::predict_obstacles(&logical, view.reads_files)?;
        let goal = if predicted.contains(&None) { Goal::Incremental } else { Goal::Fastest };
        let physical = self.plan_for(goal, state, logical, shared_count).await?;
        // The reason must describe the query, not the aggregates that the passes derived from it.
        if goal == Goal::Fastest
            && let Some(reason) = predicted.into_iter().flatten().next()
            && let Some(found) = view.obstacle.lock().as_mut()
        {
            *found = reason;
        }
        Ok(physical)
    }

    async fn plan_for(
        &self,
        goal: Goal,
        state: &mut SessionState,
        mut logical: LogicalPlan,
        shared_count: &mut usize,
    ) -> Result<Plan> {
        self.restrict_dynamic_filters(goal, state, &logical)?;
        if self.target != PlanTarget::Plain && goal == Goal::Fastest {
            logical = self.share_aggregates(state, logical, shared_count).await?;
        }
        self.plan_operators(goal, state, logical, shared_count).await
    }

    fn restrict_dynamic_filters(
        &self,
        goal: Goal,
        state: &mut SessionState,
        logical: &LogicalPlan,
    ) -> Result<()> {
        let are_bounds_safe = aggregate_dynamic_filter::are_bounds_safe(logical)?;
        if !are_bounds_safe {
            trace::record_rule("aggregate_dynamic_filter");
        }
        // A dynamic filter would make the partial aggregate of a file depend on other files.
        let may_cache = self
            .cache
            .as_ref()
            .is_some_and(|used| !used.cache.is_for_view() || goal == Goal::Incremental)
            && any_node(logical, |node| Ok(matches!(node, LogicalPlan::Aggregate(_))))?;
        let options = &mut state.config_mut().options_mut().optimizer;
        options.enable_aggregate_dynamic_filter_pushdown &= are_bounds_safe && !may_cache;
        options.enable_topk_dynamic_filter_pushdown &= !may_cache;
        options.enable_join_dynamic_filter_pushdown &=
            !(comparison_keys::joins_floats(logical)? || goal == Goal::Incremental);
        Ok(())
    }

    async fn plan_operators(
        &self,
        goal: Goal,
        state: &mut SessionState,
        mut logical: LogicalPlan,
        shared_count: &mut usize,
    ) -> Result<Plan> {
        if self.target != PlanTarget::Plain {
            for (name, pass) in LOGICAL_PASSES {
                logical = trace::logical(name, logical, |plan| pass(plan, goal))?;
            }
            logical = choose_build_sides(state, logical)?;
        }
        if self.target != PlanTarget::Cluster {
            return self.create_physical(state, logical).await;
        }
        logical = trace::logical("expand_distinct", logical, expand_distinct::expand)?;
        while let Some(small) = semi_join_reduction::find_small_input(&logical)? {
            trace::record_rule("semi_join_reduction");
            let estimate = cardinality::statistics(&small);
            let physical = self.create_physical(&mut state.clone(), small).await?;
            trace::record_operators(&physical);
            *shared_count += 1;
            let table: Arc<dyn TableProvider> =
                Arc::new(SharedTable::new(*shared_count, physical, estimate));
            logical = semi_join_reduction::filter_probe_side(logical, *shared_count, &table)?;
        }
        self.create_physical(state, logical).await
    }

    async fn create_physical(
        &self,
        state: &mut SessionState,
        logical: LogicalPlan,
    ) -> Result<Plan> {
        let logical = guard_expressions(logical)?;
        let logical = trace::logical("join_key_names", logical, join_key_names::name_keys)?;
        // The aggregate cache and the codec of a cluster need an entry for each file.
        if self.target == PlanTarget::Local && self.cache.is_none() {
            state.config_mut().set_extension(Arc::new(AllowsBundles));
        }
        let mut physical = state.query_planner().create_physical_plan(&logical, state).await;
        if physical.as_ref().is_err_and(unmet_distribution::is_unmet) {
            // A single partition satisfies every distribution requirement.
            set_partitions(state, 1);
            physical = state.query_planner().create_physical_plan(&logical, state).await;
        }
        let mut physical = physical?;
        if let Some(CacheUse { cache, environment, notes, obstacle, .. }) = &self.cache {
            let passes: OperatorPasses = |plan| use_custom_operators(plan, PlanTarget::Local);
            let passes = (self.target == PlanTarget::Local).then_some(passes);
            physical = aggregate_cache::reuse(physical, cache, environment, notes, passes)?;
            if cache.is_for_view()
                && let Some(found) = aggregate_cache::find_obstacle(&physical)
            {
                *obstacle.lock() = Some(found);
            }
        }
        match self.target {
            PlanTarget::Local => use_custom_operators(physical, self.target),
            PlanTarget::Plain => use_loop_joins(physical),
            PlanTarget::Cluster => Ok(physical),
        }
    }

    /// Moves aggregates that a plan uses more than once, or that are very wide, into shared
    /// subplans. The finest groups of grouping sets are used once for each set.
    async fn share_aggregates(
        &self,
        state: &SessionState,
        logical: LogicalPlan,
        shared_count: &mut usize,
    ) -> Result<LogicalPlan> {
        let repeated = common_subplan::shared_aggregates(&logical)?;
        if !repeated.is_empty() {
            trace::record_rule("common_subplan");
        }
        let logical = self.share(state, logical, &repeated, shared_count).await?;
        let (logical, finest) = grouping_sets::derive_from_finest(logical)?;
        let logical = self.share(state, logical, &finest, shared_count).await?;
        if !finest.is_empty() {
            trace::record_rule("grouping_sets");
            driver::analyze_and_optimize(state, logical)
        } else if repeated.iter().all(common_subplan::is_wide) {
            // All columns of a wide aggregate are used, so there is nothing to prune.
            Ok(logical)
        } else {
            // There are no new expressions for the analyzer.
            driver::optimize(state, logical)
        }
    }

    async fn share(
        &self,
        state: &SessionState,
        mut logical: LogicalPlan,
        aggregates: &[LogicalPlan],
        shared_count: &mut usize,
    ) -> Result<LogicalPlan> {
        for aggregate in aggregates {
            let plan = aggregate.clone();
            let mut physical =
                self.plan_operators(Goal::Fastest, &mut state.clone(), plan, shared_count).await?;
            // A plan for a cluster is ordered once it is known where it runs.
            if self.target == PlanTarget::Local {
                let task_count = state.config().target_partitions();
                physical = row_order::enforce(&physical, Scope::Operators, task_count)?;
            }
            trace::record_operators(&physical);
            *shared_count += 1;
            let estimate = cardinality::statistics(aggregate);
            let table = Arc::new(SharedTable::new(*shared_count, physical, estimate));
            let id = |copy| ScanId::Aggregate { number: *shared_count, copy };
            logical = common_subplan::replace_with_table(logical, aggregate, id, table)?;
        }
        Ok(logical)
    }
}

/// What every plan needs before its expressions become physical ones.
fn guard_expressions(logical: LogicalPlan) -> Result<LogicalPlan> {
    let logical = size_checks::add_size_checks(logical)?;
    trace::logical("cast_statistics", logical, cast_statistics::hide_statistics)
}

/// Leaves the choice to DataFusion if a join has no estimate.
fn choose_build_sides(state: &mut SessionState, logical: LogicalPlan) -> Result<LogicalPlan> {
    let may_swap = &mut state.config_mut().options_mut().optimizer.join_reordering;
    let chosen = if *may_swap { build_side::choose_build_sides(&logical)? } else { None };
    *may_swap &= chosen.is_none();
    trace::logical("build_side", logical, |plan| Ok(chosen.unwrap_or(plan)))
}

pub(super) fn use_custom_operators(plan: Plan, target: PlanTarget) -> Result<Plan> {
    OPERATOR_PASSES
        .iter()
        .try_fold(plan, |plan, (name, pass)| trace::physical(name, plan, |plan| pass(plan, target)))
}

/// Also for plain plans: DataFusion's nested loop join gives wrong rows when memory runs out.
fn use_loop_joins(plan: Plan) -> Result<Plan> {
    replace_operators(plan, |join| Ok(loop_join::replacement(join)))
}

/// Gives a state another number of tasks.
pub fn set_partitions(state: &mut SessionState, count: usize) {
    let options = state.config_mut().options_mut();
    options.execution.target_partitions = count;
    // A new default catalog would replace the one that all states share.
    options.catalog.create_default_catalog_and_schema = false;
}

/// Makes a state plan the operators of a [small plan](crate::small_plan).
pub fn set_small(state: &mut SessionState) {
    set_partitions(state, 1);
    state.config_mut().options_mut().extensions.insert(SmallPlan);
}
