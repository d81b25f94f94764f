//! Execution of a statement: starts it under its limits, and streams or writes its batches.

mod retry;

use std::sync::Arc;

use futures::StreamExt;
use futures::future::BoxFuture;
use tokio::sync::{mpsc, oneshot};

use super::answer::{Answer, AnswerStream, Handle, describe_origin};
use super::cancel::Cancellation;
use super::catalog::with_name_hints;
use super::description::conform;
use super::done;
use super::executor::Executor;
use super::forward::{catch_panic, forward_batches};
use super::params::Params;
use super::planner::{Planned, Planner};
use super::planning_timeout::PlanningTimer;
use super::read_set::ReadSet;
use super::runtime::Lease;
use super::sampling::{fail_unless_confirmed, hold_until_confirmed};
use super::session::Session;
use super::statement::{Mode, Statement};
use super::statements::dispatch;
use super::watchdog::{memory_exceeded, run_watchdog};
use crate::common::error::{Error, Place, Result};
use crate::optimizer::trace;
use crate::sql::error_span;

/// How many batches may wait for a slow consumer.
const BATCHES_WAITING_MAX: usize = 4;

/// How deeply statements may be nested in each other.
const NESTING_MAX: usize = 16;

/// Starts the statements of a session. A nested statement runs in a clone of its parent's runner.
#[derive(Clone)]
pub(super) struct Runner {
    session: Session,
    /// How many statements enclose the ones that it runs.
    depth: usize,
    /// The thread pool of the statement that it runs, which nested statements share.
    lease: Option<Arc<Lease>>,
    /// Whether it uses the aggregate cache whenever there is one, regardless of the setting.
    pub(super) reuses_aggregates: bool,
    /// Set for the query of a write.
    pub(super) read_set: Option<ReadSet>,
}

impl Runner {
    pub(super) fn new(session: Session) -> Self {
        Runner { session, depth: 0, lease: None, reuses_aggregates: false, read_set: None }
    }

    pub(super) fn with_aggregate_reuse(self) -> Self {
        Runner { reuses_aggregates: true, ..self }
    }

    pub(super) fn planner(&self, executor: Executor) -> Planner<'_> {
        Planner::new(&self.session.catalog, &self.session.opener, executor, self.clone())
    }

    pub(super) fn parse(&self, sql: &str) -> Result<Vec<Statement>> {
        let mut statements = self.session.parse(sql)?;
        for statement in &mut statements {
            self.session.apply_scope(&mut statement.parsed);
        }
        Ok(statements)
    }

    /// See [`Session::start`].
    pub(super) async fn start(
        &self,
        statement: Statement,
        params: Params,
        cancel: Handle,
    ) -> Result<AnswerStream> {
        let text = Arc::clone(&statement.text);
        let origin = describe_origin(&self.session.catalog, &self.session.runtime, &statement);
        let timer = PlanningTimer::after_parsing(
            statement.parsed_in,
            self.session.runtime.settings().planning_limit,
            cancel.clone(),
        );
        let mut cancellation =
            Cancellation::new(cancel, self.session.runtime.engine().options.timeout);
        cancellation.gate.lock_timeout = *self.session.runtime.lock_timeout.lock();
        let lease = self.lease()?;
        let runner = Runner { lease: Some(Arc::clone(&lease)), ..self.clone() };
        let bounds = (cancellation.clone(), timer.clone());
        let work =
            async move { runner.until_first_rows(statement, &params, &bounds.0, &bounds.1).await };
        let engine = Arc::clone(self.session.runtime.engine());
        // The statement may not notice a cancellation for a while; its caller does not wait for that.
        let work = async move {
            let error = tokio::select! {
                biased;
                started = done(Some(lease.spawn(catch_panic(work)))) => {
                    return Ok(started??.map_err(|error| lease.explain(error)));
                }
                error = cancellation.after(timer.given_up()) => error,
                error = cancellation.ignored() => error,
                error = cancellation.after(memory_exceeded(&engine, &lease)) => {
                    cancellation.ask().await;
                    error
                }
            };
            Err(lease.fail(error))
        };
        let started = done(self.session.runtime.engine().workers.wait(work)).await?;
        started.and_then(|started| Ok(started?.with_origin(origin))).map_err(|error| {
            error_span::locate(with_name_hints(&self.session.catalog, error), &text)
        })
    }

    /// The thread pool of the running statement, or one for a new statement.
    fn lease(&self) -> Result<Arc<Lease>> {
        self.lease
            .clone()
            .map_or_else(|| self.session.runtime.engine().workers.lease().map(Arc::new), Ok)
    }

    /// Plans a statement and runs it until its first batch.
    async fn run_attempt(
        &self,
        statement: &Statement,
        params: &Params,
        has_emitted_rows: &mut bool,
        planner: &mut Planner<'_>,
    ) -> Result<AnswerStream> {
        // The notes of a refresh are stored with the view.
        let is_traced = self.session.runtime.settings().trace && statement.refresh.is_none();
        let traced = is_traced.then(|| planner.executor.notes.clone());
        let plan = || {
            // Some statements run queries while they are planned.
            let cancellation = planner.executor.cancellation.clone();
            let planning = async {
                let planned = dispatch(planner, statement, params).await;
                if let (Err(error), Some(inputs)) = (&planned, &planner.inputs.inferred) {
                    inputs.hide_notes_of_unmentioned_columns(error);
                }
                planned
            };
            let planned: Planned = tokio::runtime::Handle::current()
                .block_on(cancellation.bounded(Box::pin(planning)))?;
            planned.plan.iter().for_each(trace::record_operators);
            Ok::<Planned, Error>(planned)
        };
        // Planning does not yield, so the runtime moves this thread's other tasks elsewhere.
        let mut planned = tokio::task::block_in_place(|| trace::collect(traced, plan))?;
        if !planner.executor.cancellation.gate.is_passed() {
            planner.executor.timer.check()?;
            if let (Mode::Expect(schema), None) = (&statement.mode, &planned.target) {
                planned = conform(planned, schema)?;
            }
        }
        let Planned { kind, schema, plan, ready, target } = planned;
        let Some(plan) = plan else {
            planner.executor.files.check_confirmed()?;
            return Ok(AnswerStream::finished(schema, kind, ready, &planner.executor));
        };
        let batches = planner.executor.execute(plan, Arc::clone(&schema)).await?;
        let mut batches = match &target {
            Some(target) if !target.is_pipe() => {
                fail_unless_confirmed(batches, planner.executor.files.clone())
            }
            _ => hold_until_confirmed(batches, planner.executor.files.clone()),
        };
        if let Some(target) = target {
            return planner.executor.write(target, schema, batches, has_emitted_rows).await;
        }
        // Errors that a retry can cure come before the first batch.
        let first = batches.next().await.transpose()?;
        let (sender, receiver) = mpsc::channel(BATCHES_WAITING_MAX);
        let engine = Arc::clone(self.session.runtime.engine());
        let (running, ended) = oneshot::channel();
        let (lease, cancellation) = (self.lease()?, planner.executor.cancellation.clone());
        let watch = run_watchdog(sender.clone(), cancellation, ended, engine, Arc::clone(&lease));
        drop(self.session.runtime.engine().workers.wait(watch));
        let (executor, inputs) = (planner.executor.clone(), planner.inputs.clone());
        let forward =
            forward_batches(first, batches, sender, running, executor, inputs, Arc::clone(&lease));
        drop(lease.spawn(forward));
        Ok(AnswerStream::new(schema, kind, receiver, &planner.executor))
    }

    /// Starts a statement that is nested in another.
    pub(super) fn start_nested<'a>(
        &'a self,
        statement: Statement,
        params: &'a Params,
        executor: &'a Executor,
    ) -> BoxFuture<'a, Result<AnswerStream>> {
        Box::pin(async move {
            if self.depth > NESTING_MAX {
                return Err(Error::sql(format!("{statement} refers to itself")));
            }
            let inner = Runner { depth: self.depth + 1, ..self.clone() };
            let started =
                inner.start(statement, params.clone(), executor.cancellation.handle.clone()).await;
            started.map_err(without_sql_position)
        })
    }

    /// Runs a statement that is nested in another, and returns its whole result.
    pub(super) fn run_nested<'a>(
        &'a self,
        statement: Statement,
        params: &'a Params,
        executor: &'a Executor,
    ) -> BoxFuture<'a, Result<Answer>> {
        Box::pin(async move {
            let _paused = executor.timer.pause();
            let stream = self.start_nested(statement, params, executor).await?;
            let answer = stream.collect_async().await.map_err(without_sql_position)?;
            answer
                .notes()
                .iter()
                .for_each(|note| executor.notes.add(note.kind, note.message.clone()));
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
