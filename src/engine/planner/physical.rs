//! Optimization and physical planning: the choice of partition count, operators and caches.

use std::sync::Arc;

use datafusion::catalog::TableProvider;
use datafusion::common::SchemaError;
use datafusion::datasource::memory::MemorySourceConfig;
use datafusion::datasource::provider_as_source;
use datafusion::error::DataFusionError;
use datafusion::execution::session_state::SessionState;
use datafusion::logical_expr::{LogicalPlan, LogicalPlanBuilder};
use datafusion::physical_plan::ExecutionPlan;
use swath_common::error::{Error, Result};
use swath_common::logical_type::LogicalType;
use swath_dataset::provider::{DefersFooters, decode_categoricals, file_count};
use swath_exec::aggregate_cache::{self, AggregateCache};
use swath_optimizer::logical::shared_ctes::{self, SharedCte};
use swath_optimizer::logical::{constant_rows, decode_dictionaries, memory_scans, tie_break};
use swath_optimizer::passes::{CacheUse, Passes, set_partitions, set_small};
use swath_optimizer::physical::row_order::{self, Scope};
use swath_optimizer::small_plan::{self, Case};
use swath_optimizer::{PlanTarget, trace};
use swath_plan::inspect::{any_expr, any_node};
use swath_sql::survey::Surveyed;

use super::dynamic_pruning::{Pruner, SharedPlans, reads_partitions};
use super::materialized_view::MaterializedViews;
use super::needs::{Need, Planning, Unplanned};
use super::single_task::{Tasks, prefers_single_task};
use super::{Planned, Planner};
use crate::catalog::logical_types::with_embedded_json;
use crate::runtime::borrowed_state::BorrowedState;
use crate::runtime::direct;

/// On a cluster, only the executors read the footers of a scan of this many files.
const DEFERRED_FOOTERS_MIN: usize = 1000;

impl Planner<'_> {
    /// Plans a desugared query over the open tables.
    pub(crate) async fn plan_query(&self, query: &Surveyed) -> Planning<Planned> {
        let logical = tie_break::break_ties(self.logical(query).await?, self.ties)?;
        Ok(Planned::from_plan(self.runnable(&logical, false).await?, None))
    }

    /// Gives a result its logical types, and marks its JSON for the JSON writer.
    pub(crate) fn with_types(&self, planned: Planned, types: &[Option<LogicalType>]) -> Planned {
        let schema = with_embedded_json(&planned.schema, types);
        Planned { schema, types: types.to_vec(), ..planned }
    }

    /// The physical plan of a query, with as many partitions as its row order allows.
    pub(crate) async fn runnable(
        &self,
        logical: &LogicalPlan,
        is_single_task: bool,
    ) -> Planning<Arc<dyn ExecutionPlan>> {
        if self.may_rewrite_inputs()
            && constant_rows::reads_nothing(logical)
            && self.with_field_text(logical)?.is_none()
            && let Some(rows) = constant_rows::evaluate(logical, &self.executor.borrow_state())
            && !self.executor.files.has_requests()
        {
            let schema = rows.schema();
            return Ok(MemorySourceConfig::try_new_exec(&[vec![rows]], schema, None)?);
        }
        match is_single_task || self.runs_as_single_task(logical) {
            true => self.plan_in_order(logical).await,
            false => self.physical(logical).await,
        }
    }

    fn runs_as_single_task(&self, logical: &LogicalPlan) -> bool {
        prefers_single_task(logical, self.executor.runtime.settings().single_task_bytes)
            || tie_break::needs_single_task(logical, self.ties)
    }

    /// Optimizes a query and plans it, with cached partial aggregates if the session asks for them.
    pub(crate) async fn physical(&self, logical: &LogicalPlan) -> Planning<Arc<dyn ExecutionPlan>> {
        self.physical_for(Tasks::All, logical).await
    }

    pub(crate) async fn physical_for(
        &self,
        tasks: Tasks,
        logical: &LogicalPlan,
    ) -> Planning<Arc<dyn ExecutionPlan>> {
        // A single task needs no operator to order its result, so EXPLAIN shows none.
        let is_ordered =
            self.executor.runtime.preserves_insertion_order() && !self.runs_as_single_task(logical);
        let scope = if is_ordered { Scope::Result } else { Scope::Operators };
        self.plan_ordered(tasks, logical, scope).await
    }

    async fn plan_ordered(
        &self,
        tasks: Tasks,
        logical: &LogicalPlan,
        scope: Scope,
    ) -> Planning<Arc<dyn ExecutionPlan>> {
        let with_text = self.with_field_text(logical)?;
        let logical = with_text.as_ref().unwrap_or(logical);
        let decoded = match self.executor.runtime.engine().options.plain_plans {
            true => None,
            false => decode_dictionaries::rewrite(logical, decode_categoricals)?,
        };
        let (mut plan, task_count) =
            Box::pin(self.plan_decoded(tasks, decoded.as_ref().unwrap_or(logical))).await?;
        if decoded.is_some() {
            plan = decode_dictionaries::restore(plan, logical.schema())?;
        }
        // A plan for a cluster is ordered once it is known where it runs.
        if !self.executor.remote.is_set() {
            plan = row_order::enforce(&plan, scope, task_count)?;
        }
        Ok(plan)
    }

    /// Also returns the number of tasks that it is planned for.
    async fn plan_decoded(
        &self,
        tasks: Tasks,
        logical: &LogicalPlan,
    ) -> Planning<(Arc<dyn ExecutionPlan>, usize)> {
        // Planning evaluates VALUES, so a later restart would skip the numbers of a sequence.
        let is_volatile = |node: &LogicalPlan| any_expr(node, |expr| Ok(expr.is_volatile_node()));
        if direct::is_on() && any_node(logical, is_volatile)? {
            direct::abandon()?;
        }
        let (mut shared, mut logical) = (SharedPlans::default(), logical.clone());
        if self.may_rewrite_inputs() && constant_rows::has_long_values(&logical)? {
            logical = constant_rows::fold_values(logical, &self.executor.borrow_state())?;
        }
        let (passes, mut state) = self.prepare_passes(tasks).await?;
        let (optimized, ctes) = match self.optimize_with_cache(&logical, &passes, &state) {
            Some(optimized) => (optimized, Vec::new()),
            None => shared_ctes::optimize(logical, &passes, &state).map_err(not_decorrelated)?,
        };
        for SharedCte { table, plan, columns, .. } in ctes {
            let plan = self.prune_partitions(&state, plan, &mut shared).await?;
            shared.add_cte(&table, &plan, &state);
            let plan = self.plan_subplan(tasks, plan, &mut shared.count).await?;
            shared.count += 1;
            table.set_plan(shared.count, plan, &columns)?;
        }
        let optimized = self.prune_partitions(&state, optimized, &mut shared).await?;
        let optimized = self.fit_to_size(optimized, &mut state)?;
        if self.changed_table.is_some() {
            // Unlike a query, a change cannot take its plan to the pool.
            direct::require_bounded()?;
        }
        let task_count = state.config().target_partitions();
        let plan = self.plan_optimized(&passes, &mut state, optimized, &mut shared.count).await?;
        Ok((plan, task_count))
    }

    /// A trace must see the rules run.
    fn optimize_with_cache(
        &self,
        bound: &LogicalPlan,
        passes: &Passes,
        state: &BorrowedState<'_>,
    ) -> Option<LogicalPlan> {
        let runtime = &self.executor.runtime;
        (runtime.settings().plan_cache && self.may_rewrite_inputs() && !trace::is_on())
            .then(|| runtime.plan_cache.optimize(bound, passes, state, &state.settings))?
    }

    /// Skips batches in memory, and decides by what is left whether an optimized plan is small, and
    /// whether it may run on the direct path.
    fn fit_to_size(&self, plan: LogicalPlan, state: &mut SessionState) -> Result<LogicalPlan> {
        if !self.may_rewrite_inputs() {
            direct::mark_unbounded();
            return Ok(plan);
        }
        let plan = memory_scans::skip_batches(plan, &self.catalog.default_schema().bounds)?;
        let runtime = &self.executor.runtime;
        let work_max_bytes = runtime.settings().small_plan_bytes;
        // No watchdog notices there what expressions allocate.
        let direct_max_bytes = work_max_bytes.min(runtime.memory_limit_bytes());
        if !direct::is_on() || !small_plan::fits(&plan, Case::Worst, direct_max_bytes) {
            direct::mark_unbounded();
            if !small_plan::fits(&plan, Case::Likely, work_max_bytes) {
                return Ok(plan);
            }
        }
        set_small(state);
        Ok(memory_scans::merge_partitions(plan)?)
    }

    /// Plans a part of an optimized plan that runs separately, without the cache of a view.
    pub(super) async fn plan_subplan(
        &self,
        tasks: Tasks,
        optimized: LogicalPlan,
        shared_count: &mut usize,
    ) -> Planning<Arc<dyn ExecutionPlan>> {
        let mut planner = self.clone();
        planner.views.end_refresh();
        let (passes, mut state) = planner.prepare_passes(tasks).await?;
        let plan = planner.plan_optimized(&passes, &mut state, optimized, shared_count).await?;
        Ok(if self.executor.remote.is_set() { plan } else { order_shared_plan(plan, &state)? })
    }

    /// Prunes partitions by the rows of subqueries and joins. A load selects its own files.
    async fn prune_partitions(
        &self,
        state: &SessionState,
        optimized: LogicalPlan,
        shared: &mut SharedPlans,
    ) -> Planning<LogicalPlan> {
        #[cfg(feature = "delta")]
        let optimized = match self.may_rewrite_inputs() {
            true => super::dynamic_pruning::new_keys::skip_files(optimized, state, &self.executor)?,
            false => optimized,
        };
        if !self.may_rewrite_inputs()
            || self.destination.as_load().is_some()
            || !reads_partitions(&optimized)?
        {
            return Ok(optimized);
        }
        let passes = &Passes { target: PlanTarget::Local, cache: None };
        let mut pruner = Pruner { executor: &self.executor, passes, state, shared };
        Box::pin(pruner.prune(optimized)).await
    }

    /// Plain plans, a cluster and the cache of a materialized view need the inputs as they are.
    pub(super) fn may_rewrite_inputs(&self) -> bool {
        !self.executor.remote.is_set()
            && !self.executor.runtime.engine().options.plain_plans
            && self.views.aggregate_cache().is_none()
    }

    /// The passes for this statement, and the state that they run with.
    async fn prepare_passes(&self, tasks: Tasks) -> Result<(Passes, BorrowedState<'_>)> {
        let mut state = self.executor.borrow_state();
        if tasks == Tasks::One {
            set_partitions(&mut state, 1);
        }
        let cache = self.aggregate_cache()?.map(|cache| CacheUse {
            reads_files: |table| file_count(table).is_some(),
            cache,
            environment: aggregate_cache::environment_key(state.config_options()),
            notes: self.executor.notes.clone(),
            obstacle: Default::default(),
        });
        let target = match self.executor.runtime.engine().options.plain_plans {
            _ if self.executor.remote.is_set() => PlanTarget::Cluster,
            true => PlanTarget::Plain,
            false => PlanTarget::Local,
        };
        #[cfg(feature = "delta")]
        if let Some(view) = self.views.aggregate_cache() {
            let footers = swath_dataset::delta::FooterStore(view.store().clone());
            state.config_mut().set_extension(Arc::new(footers));
        }
        let settings = self.executor.runtime.settings();
        // The limit is on the bytes that remain after pruning.
        if target == PlanTarget::Cluster && settings.max_scan_bytes.is_none() {
            let file_count_min = DEFERRED_FOOTERS_MIN.div_ceil(settings.threshold_divisor as usize);
            state.config_mut().set_extension(Arc::new(DefersFooters { file_count_min }));
        }
        let passes = Passes { target, cache };
        passes.configure(&mut state);
        if target != PlanTarget::Cluster {
            let task_count =
                self.executor.runtime.fit_task_count(state.config().target_partitions());
            set_partitions(&mut state, task_count);
        }
        let paused = self.executor.timer.pause();
        if let Some(remote) = self.executor.remote.planning(&state, tasks == Tasks::One).await? {
            state.replace(remote);
        }
        drop(paused);
        if trace::is_on() {
            let observed = trace::observe(state.clone());
            state.replace(observed);
        }
        self.executor.timer.watch(&mut state);
        self.executor.bounds.apply_to(&mut state);
        Ok((passes, state))
    }

    /// `shared_count` numbers the shared subplans of the statement.
    async fn plan_optimized(
        &self,
        passes: &Passes,
        state: &mut SessionState,
        logical: LogicalPlan,
        shared_count: &mut usize,
    ) -> Planning<Arc<dyn ExecutionPlan>> {
        let logical = MaterializedViews::prepare_plan(self, logical).await?;
        let physical = passes.plan(state, logical, shared_count).await.map_err(not_decorrelated)?;
        // Every physical plan passes here, so none with an incomplete scan can run.
        if self.executor.files.has_requests() {
            return Err(Unplanned::Needs(Need::RequestedFiles));
        }
        if let Some(cache) = &passes.cache {
            self.views.record_obstacle(cache.obstacle.lock().take());
        }
        Ok(physical)
    }

    /// The cache of partial aggregates, if this statement may use it.
    fn aggregate_cache(&self) -> Result<Option<AggregateCache>> {
        // A UDF may have the name of a function whose results are in the cache.
        if self.executor.remote.is_set() || self.catalog.has_udfs() {
            return Ok(None);
        }
        if let Some(cache) = self.views.aggregate_cache() {
            return Ok(Some(cache));
        }
        let runtime = &self.executor.runtime;
        match (runtime.engine().options.aggregate_cache.clone(), runtime.settings().reuse) {
            (None, true) => Err(Error::usage("swath.reuse is on, but there is no cache directory")
                .hint("start swath with --reuse or set XDG_CACHE_HOME; in a program, call builder.reuse(dir)")),
            (cache, _) if self.inherited.reuses_aggregates => Ok(cache.map(AggregateCache::by_file)),
            (cache, is_on) => Ok(cache.filter(|_| is_on)),
        }
    }

    /// A plan that returns the rows of a query in the order in which they are stored.
    pub(crate) async fn plan_in_order(
        &self,
        logical: &LogicalPlan,
    ) -> Planning<Arc<dyn ExecutionPlan>> {
        self.plan_ordered(Tasks::One, logical, Scope::Everywhere).await
    }

    /// A plan that reads all rows of a table with a declared schema, in order.
    pub(crate) async fn plan_full_scan(
        &self,
        table: Arc<dyn TableProvider>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let scan = LogicalPlanBuilder::scan("rows", provider_as_source(table), None)?.build()?;
        self.plan_declared(&scan).await
    }

    /// Like [`Planner::plan_in_order`], for a query over tables with declared schemas.
    pub(crate) async fn plan_declared(
        &self,
        query: &LogicalPlan,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        self.plan_in_order(query).await.map_err(Unplanned::into_error)
    }
}

/// Finishes the plan of a shared table, whose rows keep the order of their files.
pub(super) fn order_shared_plan(
    plan: Arc<dyn ExecutionPlan>,
    state: &SessionState,
) -> Result<Arc<dyn ExecutionPlan>> {
    let task_count = state.config().target_partitions();
    let scope = if task_count == 1 { Scope::Everywhere } else { Scope::Result };
    let plan = row_order::enforce(&plan, scope, task_count)?;
    trace::record_operators(&plan);
    Ok(plan)
}

/// Names are resolved once there is a logical plan, so a missing column at this point comes from a
/// subquery that could not be decorrelated.
fn not_decorrelated(error: DataFusionError) -> Error {
    let is_about_subquery = match error.find_root() {
        DataFusionError::SchemaError(schema, _) => {
            matches!(schema.as_ref(), SchemaError::FieldNotFound { .. })
        }
        root => root.to_string().contains("Physical plan does not support logical expression"),
    };
    if !is_about_subquery {
        return error.into();
    }
    if error.find_root().to_string().contains("logical expression WindowFunction") {
        return Error::sql("window functions are not allowed in `WHERE`")
            .hint("use QUALIFY, which also accepts aliases: QUALIFY row_number() OVER (...) <= 2");
    }
    Error::unsupported("this form of correlated subquery").hint(
        "use a join instead: SELECT t.id, count(u.id) FROM t LEFT JOIN u ON ... GROUP BY t.id",
    )
}
