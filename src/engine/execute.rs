//! Execution of a statement: starts it under its limits, and streams or writes its batches.

use std::sync::Arc;

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::physical_plan::{ExecutionPlan, execute_stream};
use futures::StreamExt;
use futures::future::BoxFuture;
use tokio::sync::{mpsc, oneshot};

use super::answer::{Answer, AnswerKind, AnswerStream, Handle, Running};
use super::attempt::{Attempt, Batches, catch_panic, memory_exceeded, pump, relabel, run_watchdog};
use super::cancel::Cancellation;
use super::description::conform;
use super::done;
use super::params::Params;
use super::planner::Planned;
use super::planning_timeout::PlanningTimer;
use super::runtime::Lease;
use super::sampling::{fail_unless_confirmed, hold_until_confirmed};
use super::session::Session;
use super::statement::{Mode, Statement};
use super::statements::copy::Target;
use crate::common::error::{Error, ErrorKind, Place, Result};
use crate::common::units::{format_bytes, format_counted};
use crate::exec::progress::RemoteProgress;
use crate::explain::stages;
use crate::optimizer::trace;
use crate::sql::error_span;

/// How many batches may wait for a slow consumer.
const BATCHES_WAITING_MAX: usize = 4;

/// How deeply statements may be nested in each other.
const NESTING_MAX: usize = 16;

impl Session {
    /// Starts one statement, and returns when its first batch is ready.
    ///
    /// # Errors
    /// When it cannot be planned, or fails before its first row.
    pub async fn start(
        &self,
        statement: Statement,
        params: Params,
        cancel: Handle,
    ) -> Result<AnswerStream> {
        let text = Arc::clone(&statement.text);
        let origin = self.describe_origin(&statement);
        let clock = PlanningTimer::after_parsing(
            statement.parsed_in,
            self.settings().planning_limit,
            cancel.clone(),
        );
        let stop = Cancellation::new(cancel, self.shared.engine.options.timeout);
        let lease = self.lease()?;
        let session = Session { lease: Some(Arc::clone(&lease)), ..self.clone() };
        let bounds = (stop.clone(), clock.clone());
        let work =
            async move { session.until_first_rows(statement, &params, &bounds.0, &bounds.1).await };
        let engine = Arc::clone(&self.shared.engine);
        // The statement may not notice a cancellation for a while; its caller does not wait for that.
        let work = async move {
            let error = tokio::select! {
                biased;
                started = done(Some(lease.spawn(catch_panic(work)))) => return started?,
                error = stop.after(clock.given_up()) => error,
                error = stop.ignored() => error,
                error = stop.after(memory_exceeded(&engine, &lease)) => {
                    stop.ask().await;
                    error
                }
            };
            lease.abandon();
            Err(error)
        };
        let started = done(self.shared.engine.workers.wait(work)).await?;
        started
            .and_then(|started| Ok(started?.with_origin(origin)))
            .map_err(|error| error_span::locate(self.with_name_hints(error), &text))
    }

    /// The thread pool of the running statement, or one for a new statement.
    fn lease(&self) -> Result<Arc<Lease>> {
        self.lease.clone().map_or_else(|| self.shared.engine.workers.lease().map(Arc::new), Ok)
    }

    /// Plans a statement and runs it until its first batch.
    pub(super) async fn attempt(
        &self,
        statement: &Statement,
        params: &Params,
        attempt: &mut Attempt,
    ) -> Result<AnswerStream> {
        // A materialized view would store the trace with its other notes.
        let is_traced = self.settings().trace && attempt.refresh.is_none();
        let traced = is_traced.then(|| attempt.notes.clone());
        let plan = || {
            // Some statements run queries while they are planned.
            let stop = attempt.stop.clone();
            let planning = async {
                let planned = self.plan(statement, params, attempt).await;
                if let (Err(error), Some(inputs)) = (&planned, &attempt.inputs) {
                    inputs.hide_notes_of_unmentioned_columns(error);
                }
                planned
            };
            let planned: Planned =
                tokio::runtime::Handle::current().block_on(stop.bounded(Box::pin(planning)))?;
            planned.plan.iter().for_each(trace::record_operators);
            Ok::<Planned, Error>(planned)
        };
        // Planning does not yield, so the runtime moves this thread's other tasks elsewhere.
        let mut planned = tokio::task::block_in_place(|| trace::collect(traced, plan))?;
        if !attempt.stop.gate.is_passed() {
            attempt.clock.check()?;
            if let (Mode::Expect(schema), None) = (&statement.mode, &planned.target) {
                planned = conform(planned, schema)?;
            }
        }
        let Planned { kind, schema, plan, ready, target } = planned;
        let Some(plan) = plan else {
            attempt.seen.check_confirmed()?;
            return Ok(AnswerStream::finished(schema, kind, ready, attempt));
        };
        let batches = self.execute(plan, Arc::clone(&schema), attempt).await?;
        let mut batches = match &target {
            Some(target) if !target.is_pipe() => {
                fail_unless_confirmed(batches, attempt.seen.clone())
            }
            _ => hold_until_confirmed(batches, attempt.seen.clone()),
        };
        if let Some(target) = target {
            return self.write(target, schema, batches, attempt).await;
        }
        // Errors that a retry can cure come before the first batch.
        let first = batches.next().await.transpose()?;
        let (sender, receiver) = mpsc::channel(BATCHES_WAITING_MAX);
        let engine = Arc::clone(&self.shared.engine);
        let (running, ended) = oneshot::channel();
        let (lease, stop) = (self.lease()?, attempt.stop.clone());
        let watch =
            run_watchdog(sender.clone(), stop, ended, Arc::clone(&engine), Arc::clone(&lease));
        drop(self.shared.engine.workers.wait(watch));
        let pump =
            pump(first, batches, sender, running, attempt.clone(), engine, Arc::clone(&lease));
        drop(lease.spawn(pump));
        Ok(AnswerStream::new(schema, kind, receiver, attempt))
    }

    async fn execute(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        schema: SchemaRef,
        attempt: &Attempt,
    ) -> Result<Batches> {
        let plan = self.prepare_to_run(plan, attempt).await?;
        let batches = execute_stream(plan, self.task_context())?;
        Ok(batches.map(move |batch| relabel(&batch?, &schema)).boxed())
    }

    /// Writes all batches. Until the target is published, any error can still be retried.
    async fn write(
        &self,
        target: Target,
        schema: SchemaRef,
        batches: Batches,
        attempt: &mut Attempt,
    ) -> Result<AnswerStream> {
        if target.is_stdout() {
            self.check_unrestricted("write to the standard output of the process")?;
        }
        // Rows on stdout are the result, so no count follows them.
        let kind = if target.is_stdout() { AnswerKind::Done } else { AnswerKind::Rows };
        let mut batches = batches.peekable();
        if target.is_pipe() {
            // A pipe gets its header before the first row, after which there is no retry.
            if let Some(Err(error)) = std::pin::Pin::new(&mut batches).peek().await {
                return Err(error.clone());
            }
            attempt.has_emitted_rows = true;
        }
        let target = target.with_resources(self.thread_count(), self.row_group_len_max_bytes());
        let written = target.write(schema, attempt, batches).await?;
        self.shared.engine.flush_caches();
        Ok(AnswerStream::finished(written.schema(), kind, vec![written], attempt))
    }

    /// Checks the scan limit of a plan, attaches progress reporting, and sends it to the cluster if
    /// there is one.
    pub(super) async fn prepare_to_run(
        &self,
        physical: Arc<dyn ExecutionPlan>,
        attempt: &Attempt,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        self.check_scan(&physical)?;
        let elsewhere = RemoteProgress::default();
        attempt.stop.handle.watch(Some(Running {
            plan: Arc::clone(&physical),
            notes: attempt.notes.clone(),
            memory: Arc::clone(self.task_context().memory_pool()),
            started: attempt.started,
            elsewhere: elsewhere.clone(),
        }));
        attempt.remote.submit(physical, &attempt.notes, &elsewhere).await
    }

    /// Rejects a plan that would scan more bytes than allowed.
    pub(super) fn check_scan(&self, plan: &Arc<dyn ExecutionPlan>) -> Result<()> {
        let of_engine = self.shared.engine.options.max_scan_bytes;
        let of_session = self.settings().max_scan_bytes;
        // A session can lower the limit but not raise it.
        let Some(max) = of_session.into_iter().chain(of_engine).min() else { return Ok(()) };
        let graph = stages::split(plan, false);
        let scans = || graph.stages.iter().flat_map(|stage| &stage.scans);
        let len_bytes: u64 = scans().map(|scan| scan.len_bytes).sum();
        if len_bytes <= max {
            return Ok(());
        }
        let file_count: usize = scans().map(|scan| scan.file_count).sum();
        let (len, max) = (format_bytes(len_bytes), format_bytes(max));
        let files = format_counted(file_count as u64, "file");
        let message =
            format!("the statement would read {len} in {files}, which exceeds the limit of {max}");
        Err(Error::new(ErrorKind::Limit, message)
            .hint("filter on a partition key, or raise the limit with --max-scan-bytes 10GB"))
    }

    /// Starts a statement that is nested in another.
    pub(super) fn start_nested<'a>(
        &'a self,
        statement: Statement,
        params: &'a Params,
        attempt: &'a Attempt,
    ) -> BoxFuture<'a, Result<AnswerStream>> {
        Box::pin(async move {
            if self.depth > NESTING_MAX {
                return Err(Error::sql(format!("{statement} refers to itself")));
            }
            let inner = Session { depth: self.depth + 1, ..self.clone() };
            let started = inner.start(statement, params.clone(), attempt.stop.handle.clone()).await;
            started.map_err(without_sql_position)
        })
    }

    /// Runs a statement that is nested in another, and returns its whole result.
    pub(super) fn run_nested<'a>(
        &'a self,
        statement: Statement,
        params: &'a Params,
        attempt: &'a Attempt,
    ) -> BoxFuture<'a, Result<Answer>> {
        Box::pin(async move {
            let _paused = attempt.clock.pause();
            let stream = self.start_nested(statement, params, attempt).await?;
            let answer = stream.collect_async().await.map_err(without_sql_position)?;
            answer
                .notes()
                .iter()
                .for_each(|note| attempt.notes.add(note.kind, note.message.clone()));
            Ok(answer)
        })
    }
}

/// A position in the text of a nested statement means nothing in the outer one.
fn without_sql_position(error: Error) -> Error {
    match error.place() {
        Some(Place::Sql { .. }) => error.without_place(),
        _ => error,
    }
}
