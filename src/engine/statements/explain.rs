//! EXPLAIN, EXPLAIN STAGES and EXPLAIN ANALYZE. A statement that writes is explained by its query.

use std::sync::Arc;
use std::time::{Duration, Instant};

use datafusion::execution::SendableRecordBatchStream;
use datafusion::execution::memory_pool::MemoryPool;
use datafusion::physical_plan::{ExecutionPlan, execute_stream};
use datafusion::sql::parser::{ExplainStatement, Statement as DfStatement};
use futures::StreamExt;

use crate::common::error::{Error, Result};
use crate::common::notes::NoteKind;
use crate::engine::answer::AnswerKind;
use crate::engine::executor::Executor;
use crate::engine::planner::{Planned, Planner, Request};
use crate::exec::progress::RemoteProgress;
use crate::exec::stage_graph::{Exchange, Run};
use crate::explain::stages;
use crate::optimizer::logical::tie_break;
use crate::optimizer::passes::with_partitions;
use crate::sql::parser::ExplainView;

pub(super) async fn plan_explain(
    planner: &mut Planner<'_>,
    mut explain: ExplainStatement,
    request: Request<'_>,
) -> Result<Planned> {
    let written = crate::explain::unwrap_write_statement(&mut explain.statement)?;
    let analyze = explain.options.analyze;
    let is_drawn_by_datafusion = explain.options.verbose || explain.options.format.is_some();
    let mut statement = DfStatement::Explain(explain);
    planner.catalog.resolve_table_case(&mut statement);
    planner.views.explain_only();
    if is_drawn_by_datafusion {
        return planner
            .plan_with(&statement, request, async |planner, bound| {
                planner.plan_query(&bound.statement, bound.keeps_order).await
            })
            .await;
    }
    let physical = planner
        .plan_with(&statement, request, async |planner, bound| {
            let DfStatement::Explain(explain) = &bound.statement else {
                return Err(Error::internal("expected EXPLAIN").into());
            };
            let logical = planner.logical(&explain.statement).await?;
            let logical = tie_break::break_ties(logical, planner.ties)?;
            let mut state = planner.catalog.context().state();
            if tie_break::needs_single_task(&logical, planner.ties) {
                state = with_partitions(state, 1);
            }
            planner.physical(state, &logical).await
        })
        .await?;
    let text =
        render_plan(&planner.executor, physical, analyze, request.statement.view, written).await?;
    let mut lines: Vec<String> = text.lines().map(str::to_string).collect();
    if request.statement.view != ExplainView::Json {
        lines.extend(planner.views.take_summaries());
    }
    Ok(Planned { kind: AnswerKind::Text, ..Planned::from_strings([("plan", lines)])? })
}

/// Draws a plan, after running it if `analyze` is set. `written` describes the skipped write.
async fn render_plan(
    executor: &Executor,
    mut physical: Arc<dyn ExecutionPlan>,
    analyze: bool,
    view: ExplainView,
    written: Option<String>,
) -> Result<String> {
    let options = executor.runtime.context().copied_config();
    let mut remote_stages = executor.remote.stages(&physical, options.options())?;
    let mut run = None;
    if analyze {
        executor.check_scan(&physical)?;
        let progress = RemoteProgress::default();
        physical = executor.remote.submit(physical, &executor.notes, &progress).await?;
        let context = executor.task_context();
        let pool = Arc::clone(context.memory_pool());
        run = Some(measure(execute_stream(Arc::clone(&physical), context)?, &pool).await?);
        if let Some(remote_stages) = &mut remote_stages {
            let measured = progress.measured().into_iter().map(Some);
            remote_stages
                .stages
                .iter_mut()
                .zip(measured)
                .for_each(|(stage, did)| stage.measured = did);
        }
    }
    if analyze && written.is_some() {
        let message = "nothing was written: EXPLAIN ANALYZE runs only the query";
        executor.notes.add(NoteKind::NotWritten, message);
    }
    let stages = || {
        let stages = remote_stages.clone();
        let mut stages = stages.unwrap_or_else(|| stages::split(&physical, analyze));
        stages.run = run;
        if let (Some(last), Some(into)) = (stages.stages.last_mut(), written.clone()) {
            last.exchange = Exchange::Write { into };
        }
        stages
    };
    let text = match view {
        ExplainView::Tree if !analyze => crate::explain::draw(
            &executor.remote.as_executed(Arc::clone(&physical))?,
            written.as_deref(),
        ),
        ExplainView::Tree | ExplainView::Stages => stages::draw(&stages()),
        ExplainView::Json => serde_json::to_string_pretty(&stages())
            .map_err(|error| Error::internal(error.to_string()))?,
    };
    Ok(text)
}

/// Runs a plan to its end, and returns its time and peak memory.
async fn measure(
    mut batches: SendableRecordBatchStream,
    pool: &Arc<dyn MemoryPool>,
) -> Result<Run> {
    const LOOK_EACH: Duration = Duration::from_millis(1);
    let (since, before) = (Instant::now(), pool.reserved());
    let (mut most, mut looks) = (0, tokio::time::interval(LOOK_EACH));
    loop {
        tokio::select! {
            batch = batches.next() => match batch {
                Some(batch) => drop(batch?),
                None => break,
            },
            _ = looks.tick() => {}
        }
        most = most.max(pool.reserved().saturating_sub(before));
    }
    Ok(Run { seconds: since.elapsed().as_secs_f64(), memory_bytes: most as u64 })
}
