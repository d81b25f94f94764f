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
use crate::engine::attempt::Attempt;
use crate::engine::planner::{Planned, Request};
use crate::engine::session::Session;
use crate::exec::progress::RemoteProgress;
use crate::exec::stage_graph::{Exchange, Run};
use crate::explain::stages;
use crate::optimizer::logical::tie_break;
use crate::optimizer::passes::with_partitions;
use crate::sql::parser::ExplainView;

impl Session {
    pub(super) async fn plan_explain(
        &self,
        mut explain: ExplainStatement,
        request: Request<'_>,
        attempt: &mut Attempt,
    ) -> Result<Planned> {
        let written = crate::explain::unwrap_write_statement(&mut explain.statement)?;
        let analyze = explain.options.analyze;
        let is_drawn_by_datafusion = explain.options.verbose || explain.options.format.is_some();
        let mut statement = DfStatement::Explain(explain);
        self.resolve_table_case(&mut statement);
        let summaries = Arc::clone(attempt.view_summaries.insert(Arc::default()));
        if is_drawn_by_datafusion {
            return self
                .plan_with(&statement, request, attempt, async |attempt, bound| {
                    self.plan_query(&bound.statement, bound.keeps_order, attempt).await
                })
                .await;
        }
        let physical = self
            .plan_with(&statement, request, attempt, async |attempt, bound| {
                let DfStatement::Explain(explain) = &bound.statement else {
                    return Err(Error::internal("expected EXPLAIN").into());
                };
                let logical = self.logical(&explain.statement, attempt).await?;
                let logical = tie_break::break_ties(logical, attempt.ties)?;
                let mut state = self.shared.context.state();
                if tie_break::needs_single_task(&logical, attempt.ties) {
                    state = with_partitions(state, 1);
                }
                self.physical(state, &logical, attempt).await
            })
            .await?;
        let text =
            self.render_plan(physical, analyze, request.statement.view, written, attempt).await?;
        let mut lines: Vec<String> = text.lines().map(str::to_string).collect();
        if request.statement.view != ExplainView::Json {
            lines.append(&mut summaries.lock());
        }
        Ok(Planned { kind: AnswerKind::Text, ..Planned::from_strings([("plan", lines)])? })
    }

    /// Draws a plan, after running it if `analyze` is set. `written` describes the skipped write.
    async fn render_plan(
        &self,
        mut physical: Arc<dyn ExecutionPlan>,
        analyze: bool,
        view: ExplainView,
        written: Option<String>,
        attempt: &Attempt,
    ) -> Result<String> {
        let options = self.shared.context.copied_config();
        let mut remote_stages = attempt.remote.stages(&physical, options.options())?;
        let mut run = None;
        if analyze {
            self.check_scan(&physical)?;
            let progress = RemoteProgress::default();
            physical = attempt.remote.submit(physical, &attempt.notes, &progress).await?;
            let context = self.task_context();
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
            attempt.notes.add(NoteKind::NotWritten, message);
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
                &attempt.remote.as_executed(Arc::clone(&physical))?,
                written.as_deref(),
            ),
            ExplainView::Tree | ExplainView::Stages => stages::draw(&stages()),
            ExplainView::Json => serde_json::to_string_pretty(&stages())
                .map_err(|error| Error::internal(error.to_string()))?,
        };
        Ok(text)
    }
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
