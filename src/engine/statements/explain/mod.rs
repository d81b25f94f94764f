//! EXPLAIN, EXPLAIN STAGES and EXPLAIN ANALYZE. A statement that writes is explained by its queries.

#[cfg(feature = "cluster")]
mod cluster;

use std::sync::Arc;
use std::time::{Duration, Instant};

use datafusion::physical_plan::empty::EmptyExec;
use datafusion::physical_plan::{ExecutionPlan, execute_stream};
use futures::{Stream, StreamExt, TryStreamExt, stream};
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::notes::NoteKind;
use swath_common::secrets::mask_url_secrets;
use swath_exec::explain::{stage_text, stages};
use swath_exec::spool::Spool;
use swath_exec::stage_graph::{Exchange, Placement, Run, StageGraph};
use swath_optimizer::logical::tie_break;
use swath_sql::binder::change::Role;
use swath_sql::binder::explain_plan;
use swath_sql::statement::Statement as SqlStatement;
use swath_sql::statement::change::Change;
use swath_sql::statement::explain::{Explain, ExplainView};

use super::change::collect::{Collector, nullable};
use super::load::find_new_files;
use super::open_change::OpenChange;
use crate::planner::destination::Destination;
use crate::planner::needs::Unplanned;
use crate::planner::single_task::Tasks;
use crate::planner::{Planned, Planner, Request};
use crate::results::answer::AnswerKind;
use crate::runtime::executor::Executor;
use crate::write::Target;

type Plan = Arc<dyn ExecutionPlan>;

/// The plans of a statement so far.
struct Explanation<'a> {
    explain: &'a Explain,
    /// The width of the terminal, if one shows the text.
    width: Option<usize>,
    tree: String,
    graph: StageGraph,
    /// On a cluster, the files that the statement writes, and whether it checks or returns the rows.
    target: Option<(Target, bool)>,
}

pub(super) async fn plan_explain(
    planner: &mut Planner<'_>,
    explain: &Explain,
    request: Request<'_>,
) -> Result<Planned> {
    planner.views.explain_only();
    let mut shown = Explanation {
        explain,
        width: planner.executor.cancellation.handle.text_width(),
        tree: String::new(),
        graph: StageGraph::default(),
        target: None,
    };
    if let SqlStatement::Change(change) = &explain.statement {
        return Box::pin(explain_change(planner, change, shown, request)).await;
    }
    let (statement, written) = explain.statement.reading_part()?;
    let mut destination = Destination::Result;
    if let SqlStatement::CopyInto(copy) = &explain.statement {
        let Some(load) = Box::pin(find_new_files(planner, copy, request)).await? else {
            let nothing: Plan = Arc::new(EmptyExec::new(Planned::done().schema));
            shown.add(&nothing, written.map(|written| written + ", no new files"));
            return shown.finish(planner);
        };
        destination = load;
    }
    let physical = planner
        .plan_for(destination, &statement, request, async |planner, bound| {
            let logical =
                tie_break::break_ties(planner.logical(&bound.statement).await?, planner.ties)?;
            if explain.is_drawn_by_datafusion() {
                let state = planner.catalog.context().state();
                return planner.runnable(&explain_plan(logical, explain, &state)?, false).await;
            }
            let is_single_task = tie_break::needs_single_task(&logical, planner.ties);
            let tasks = if is_single_task { Tasks::One } else { Tasks::All };
            planner.physical_for(tasks, &logical).await
        })
        .await?;
    if explain.is_drawn_by_datafusion() {
        return Ok(Planned::from_plan(physical, None));
    }
    #[cfg(feature = "cluster")]
    if planner.executor.remote.is_set() && !shown.is_tree() {
        shown.target = cluster::find_target(planner, &explain.statement).map(|it| (it, false));
    }
    shown.add_last(&planner.executor, physical, written).await?;
    shown.finish(planner)
}

/// Shows each query of a change. ANALYZE runs them, and discards the changes that they find.
async fn explain_change(
    planner: &mut Planner<'_>,
    written: &Change,
    mut shown: Explanation<'_>,
    request: Request<'_>,
) -> Result<Planned> {
    planner.inherited.is_dry_run = true;
    let mut open = match OpenChange::new(planner, written).await {
        Err(error) if error.code() == ErrorCode::FeatureNotSupported => {
            let nothing: Plan = Arc::new(EmptyExec::new(Planned::done().schema));
            shown.add(&nothing, Some(format!("Refused: {}", error.message())));
            return shown.finish(planner);
        }
        open => open?,
    };
    shown.target = open.appended_files().map(|it| (it.clone(), written.returning.is_some()));
    let (change, first) = open.plan(planner, request).await?;
    let mut collector = Collector::new(planner, &change, open.table().definition).await?;
    let (explain, executor, mut batches) = (shown.explain, &planner.executor, Vec::new());
    let estimate = stages::split(&first, false).stages.pop().and_then(|it| it.row_estimate);
    let pending =
        Spool::pending(&nullable(first.schema().fields()), estimate.unwrap_or(1) as usize);
    for (idx, query) in change.queries.iter().enumerate() {
        let spool = match explain.options.analyze || query.role == Role::TargetOnly {
            true => collector.spool_for(query.role),
            false => Arc::new(pending.clone()),
        };
        if explain.is_drawn_by_datafusion() {
            let logical = query.read_from(Arc::clone(&spool))?;
            let logical = explain_plan(logical, explain, &planner.catalog.context().state())?;
            let plan = planner.plan_step(query, &logical).await.map_err(Unplanned::into_error)?;
            batches.extend(executor.collect(plan).await?.concat());
        }
        let plan =
            if idx == 0 { Arc::clone(&first) } else { planner.plan_over(query, spool).await? };
        let (table, is_last) = (&written.table, idx + 1 == change.queries.len());
        let label = Some(match query.role {
            Role::NewRows if is_last => format!("Insert: {table}"),
            Role::NewRows | Role::Source => "Keep the source rows".to_string(),
            Role::Matched => format!("Modify table: {table}, matched rows"),
            Role::TargetOnly => format!("Modify table: {table}, rows not matched by source"),
            Role::SourceOnly => format!("Insert: {table}, rows not matched"),
            Role::Truncate => format!("Modify table: {table}, all rows without reading them"),
            Role::Filtered | Role::Returning => format!("Modify table: {table}"),
        });
        if !is_last {
            let work = stream::once(collector.run(planner, query.role, Arc::clone(&plan)));
            shown.measure(executor, work).await?;
            shown.add(&plan, label);
        } else if !explain.is_drawn_by_datafusion() {
            shown.add_last(executor, plan, label).await?;
        }
    }
    match batches.first().cloned() {
        Some(batch) => Ok(Planned { ready: batches, ..Planned::from_batch(batch) }),
        None => shown.finish(planner),
    }
}

impl Explanation<'_> {
    fn is_tree(&self) -> bool {
        self.explain.view == ExplainView::Tree && !self.explain.options.analyze
    }

    /// `written` describes what becomes of the rows of the plan, if they are not the result.
    fn add(&mut self, plan: &Plan, written: Option<String>) {
        if self.is_tree() {
            self.tree += &swath_exec::explain::draw(plan, written.as_deref(), self.width);
            return;
        }
        let earlier = std::mem::take(&mut self.graph);
        self.graph = stages::split_after(earlier, plan, self.explain.options.analyze);
        self.set_written(written);
    }

    fn set_written(&mut self, written: Option<String>) {
        if let (Some(last), Some(into)) = (self.graph.stages.last_mut(), written) {
            last.exchange = Exchange::Write { into };
        }
    }

    /// Adds a plan whose rows nothing reads. Only such a plan can run on a cluster.
    async fn add_last(
        &mut self,
        executor: &Executor,
        mut plan: Plan,
        written: Option<String>,
    ) -> Result<()> {
        if self.is_tree() {
            plan = executor.remote.as_executed(plan)?;
        } else if self.explain.options.analyze {
            executor.check_scan(&plan)?;
            if written.is_some() {
                let message = "nothing was written: EXPLAIN ANALYZE runs only the query";
                executor.notes.add(NoteKind::NotWritten, message);
            }
        }
        #[cfg(feature = "cluster")]
        if !self.is_tree()
            && let Some(client) =
                executor.remote.client(&executor.runtime, &executor.notes, &Default::default())
        {
            return Box::pin(self.add_distributed(executor, &client, &plan, written)).await;
        }
        self.run(executor, || Arc::clone(&plan)).await?;
        self.add(&plan, written);
        Ok(())
    }

    /// With ANALYZE, runs a plan and discards its rows.
    async fn run(&mut self, executor: &Executor, start: impl FnOnce() -> Plan) -> Result<()> {
        if !self.explain.options.analyze {
            return Ok(());
        }
        let plan = start();
        // Tasks start to run with their stream, so the stream is made once the clock has started.
        let rows = async { execute_stream(Arc::clone(&plan), executor.task_context(&plan)) };
        let rows = stream::once(rows).try_flatten();
        self.measure(executor, rows.map(|batch| batch.map(drop).map_err(Error::from))).await
    }

    /// With ANALYZE, runs a plan and adds its time and its peak memory.
    async fn measure(
        &mut self,
        executor: &Executor,
        work: impl Stream<Item = Result<()>>,
    ) -> Result<()> {
        if !self.explain.options.analyze {
            return Ok(());
        }
        let run = self.graph.run.get_or_insert(Run { seconds: 0.0, memory_bytes: 0 });
        let pool = Arc::clone(executor.runtime.task_context().memory_pool());
        let (since, before, mut work) = (Instant::now(), pool.reserved(), std::pin::pin!(work));
        let mut ticks = tokio::time::interval(Duration::from_millis(1));
        loop {
            tokio::select! {
                step = work.next() => match step {
                    Some(step) => step?,
                    None => break,
                },
                _ = ticks.tick() => {}
            }
            run.memory_bytes = run.memory_bytes.max(pool.reserved().saturating_sub(before) as u64);
        }
        run.seconds += since.elapsed().as_secs_f64();
        Ok(())
    }

    fn finish(mut self, planner: &Planner<'_>) -> Result<Planned> {
        if planner.executor.runtime.remote().is_set() {
            for stage in &mut self.graph.stages {
                stage.placement.get_or_insert(Placement::Client);
            }
        }
        let text = match self.explain.view {
            _ if self.is_tree() => self.tree,
            ExplainView::Tree | ExplainView::Stages => stage_text::draw(&self.graph, self.width),
            ExplainView::Json => serde_json::to_string_pretty(&self.graph)
                .map_err(|error| Error::internal(error.to_string()))?,
        };
        let mut lines: Vec<String> = mask_url_secrets(text).lines().map(str::to_string).collect();
        if self.explain.view != ExplainView::Json {
            lines.extend(planner.views.take_summaries());
        }
        Ok(Planned { kind: AnswerKind::Text, ..Planned::from_strings([("plan", lines)])? })
    }
}
