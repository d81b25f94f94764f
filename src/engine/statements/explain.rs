//! EXPLAIN, EXPLAIN STAGES and EXPLAIN ANALYZE. A statement that writes is explained by its query.

use std::sync::Arc;
use std::time::{Duration, Instant};

use datafusion::execution::SendableRecordBatchStream;
use datafusion::execution::memory_pool::MemoryPool;
use datafusion::physical_plan::{ExecutionPlan, execute_stream};
use futures::StreamExt;
use swath_common::error::{Error, Result};
use swath_common::notes::NoteKind;
use swath_common::secrets::mask_url_secrets;
use swath_exec::explain::stages;
use swath_exec::progress::RemoteProgress;
use swath_exec::stage_graph::{Exchange, Run};
use swath_optimizer::logical::tie_break;
use swath_optimizer::passes::with_partitions;
use swath_sql::binder::explain_plan;
use swath_sql::statement::explain::{Explain, ExplainView};

use crate::planner::{Planned, Planner, Request};
use crate::results::answer::AnswerKind;
use crate::runtime::executor::Executor;

pub(super) async fn plan_explain(
    planner: &mut Planner<'_>,
    explain: &Explain,
    request: Request<'_>,
) -> Result<Planned> {
    let (statement, written) = explain.statement.reading_part()?;
    planner.views.explain_only();
    let physical = planner
        .plan_with(&statement, request, async |planner, bound| {
            let logical =
                tie_break::break_ties(planner.logical(&bound.statement).await?, planner.ties)?;
            let mut state = planner.catalog.context().state();
            if explain.is_drawn_by_datafusion() {
                return planner
                    .runnable(&explain_plan(logical, explain, &state)?, bound.keeps_order)
                    .await;
            }
            if tie_break::needs_single_task(&logical, planner.ties) {
                state = with_partitions(state, 1);
            }
            planner.physical(state, &logical).await
        })
        .await?;
    if explain.is_drawn_by_datafusion() {
        return Ok(Planned::from_plan(physical, None));
    }
    let text =
        render_plan(&planner.executor, physical, explain.options.analyze, explain.view, written)
            .await?;
    let mut lines: Vec<String> = mask_url_secrets(text).lines().map(str::to_string).collect();
    if explain.view != ExplainView::Json {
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
        physical =
            executor.remote.submit(physical, options.options(), &executor.notes, &progress).await?;
        let context = executor.task_context(&physical);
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
        ExplainView::Tree if !analyze => swath_exec::explain::draw(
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
    const SAMPLE_INTERVAL: Duration = Duration::from_millis(1);
    let (since, before) = (Instant::now(), pool.reserved());
    let (mut peak, mut ticks) = (0, tokio::time::interval(SAMPLE_INTERVAL));
    loop {
        tokio::select! {
            batch = batches.next() => match batch {
                Some(batch) => drop(batch?),
                None => break,
            },
            _ = ticks.tick() => {}
        }
        peak = peak.max(pool.reserved().saturating_sub(before));
    }
    Ok(Run { seconds: since.elapsed().as_secs_f64(), memory_bytes: peak as u64 })
}
