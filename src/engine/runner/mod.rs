//! Execution of a statement: starts it under its limits, and streams or writes its batches.

mod admission;
mod direct;
mod final_error;
pub(crate) mod forward;
mod retry;
mod suspended;

use std::sync::Arc;
use std::task::Poll;
use std::thread::ThreadId;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::{Schema, SchemaRef};
use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt, TryStreamExt};
use swath_common::error::{Error, Result};
use swath_optimizer::{thresholds, trace};
use swath_output::Sheets;
use swath_sql::error_span;
use swath_sql::params::Params;
use swath_sql::parser::with_stack_for;
use swath_sql::statement::Statement as SqlStatement;
use tokio::sync::{mpsc, oneshot};

use self::forward::forward_batches;
use self::retry::Attempts;
use super::catalog::listing::with_name_hints;
use super::catalog::session_catalog::SessionCatalog;
use super::planner::expected_schema::conform_result;
use super::planner::nested::{Inherited, StartNested};
use super::planner::opener::DatasetOpener;
use super::planner::scope::Scope;
use super::planner::statement::{Mode, Statement};
use super::planner::{Planned, Planner};
use super::results::answer::{AnswerKind, AnswerStream};
use super::runtime::batches::{Batches, catch_panic};
use super::runtime::cancel::Cancellation;
use super::runtime::direct::{self as direct_path, move_to_pool};
use super::runtime::executor::Executor;
use super::runtime::handle::{Handle, OutputPath};
use super::runtime::idle::IdleMemory;
use super::runtime::planning_timeout::PlanningTimer;
use super::runtime::read_set::ReadSet;
use super::runtime::sampling::{fail_unless_confirmed, prepare_delivery};
use super::runtime::session_runtime::SessionRuntime;
use super::runtime::shared::{block_on, done};
use super::runtime::statement_order::Role;
use super::runtime::watchdog::{run_watchdog, supervise};
use super::runtime::workers::Lease;
use super::statements::dispatch;
use super::write::overwrite_check::OverwriteCheck;
use crate::results::answer::Origin;

/// How many batches may wait for a slow consumer.
const BATCHES_WAITING_MAX: usize = 4;

/// How deeply statements may be nested in each other.
const NESTING_MAX: usize = 16;

/// Starts the statements of a session. A nested statement runs in a clone of its parent's runner.
#[derive(Clone)]
pub(super) struct Runner {
    session: SessionParts,
    /// How many statements enclose the ones that it runs.
    depth: usize,
    /// The thread pool of the statement that it runs, which nested statements share.
    lease: Option<Arc<Lease>>,
    inherited: Inherited,
    /// See [`Runner::on_thread`].
    thread: Option<ThreadId>,
    /// Whether its statement writes in a transaction that another thread began.
    joins_other_thread: bool,
}

/// The parts of a session that its statements use.
#[derive(Clone)]
pub(super) struct SessionParts {
    /// Dropped before the engine, whose files it may still hold.
    pub(super) catalog: Arc<SessionCatalog>,
    pub(super) opener: Arc<DatasetOpener>,
    pub(super) runtime: Arc<SessionRuntime>,
    pub(super) scope: Scope,
}

impl StartNested for Runner {
    fn parse(&self, sql: &str) -> Result<Vec<Statement>> {
        let mut statements = Statement::parse_all(sql, &self.session.runtime)?;
        for statement in &mut statements {
            statement.apply_scope(&self.session.scope, &self.session.catalog);
        }
        Ok(statements)
    }

    fn start_nested(
        &self,
        statement: Statement,
        params: Params,
        inherited: Inherited,
        cancel: Handle,
    ) -> BoxFuture<'_, Result<AnswerStream>> {
        Box::pin(async move {
            if self.depth > NESTING_MAX {
                return Err(Error::sql("a view refers to itself through a nested statement"));
            }
            let inner = Runner { depth: self.depth + 1, inherited, ..self.clone() };
            inner.start(statement, params, cancel).await
        })
    }
}

impl Runner {
    pub(super) fn new(session: SessionParts) -> Self {
        Runner {
            session,
            depth: 0,
            lease: None,
            inherited: Inherited::default(),
            thread: None,
            joins_other_thread: false,
        }
    }

    pub(super) fn with_aggregate_reuse(mut self) -> Self {
        self.inherited.reuses_aggregates = true;
        self
    }

    pub(super) fn planner(&self, executor: Executor) -> Planner<'_> {
        let SessionParts { catalog, opener, .. } = &self.session;
        Planner::new(catalog, opener, executor, Arc::new(self.clone()), self.inherited.clone())
    }

    /// See [`crate::Session::start`].
    pub(super) async fn start(
        &self,
        statement: Statement,
        params: Params,
        cancel: Handle,
    ) -> Result<AnswerStream> {
        let runtime = &self.session.runtime;
        let mut cancellation = Cancellation::new(cancel, runtime.engine().options.timeout);
        cancellation.commit_point.lock_timeout = *runtime.lock_timeout.lock();
        self.run(Attempts::new(self, statement, params), cancellation).await
    }

    /// Runs a statement until it releases its first rows: on the direct path if it can, and otherwise
    /// on the engine's threads.
    async fn run(&self, attempts: Attempts, cancellation: Cancellation) -> Result<AnswerStream> {
        let statement = &attempts.statement;
        let text = Arc::clone(&statement.text);
        let index = statement.index;
        let origin = self.describe_origin(&statement.parsed);
        let SessionParts { catalog, runtime, .. } = &self.session;
        let role = self.find_role(statement);
        let is_to_file = cancellation.handle.output_file().is_some();
        let direct_token_count = if is_to_file { None } else { self.measure_if_direct(statement) };
        let timer = PlanningTimer::after_parsing(
            statement.parsed_in,
            runtime.settings().planning_limit,
            cancellation.handle.clone(),
            cancellation.commit_point.clone(),
        );
        let lease = self.lease()?;
        cancellation.handle.add_account(&lease.account);
        let (turn, predecessors, stop_on_drop) = self.enqueue(role, &cancellation);
        let runner = Runner { lease: Some(Arc::clone(&lease)), ..self.clone() };
        let bounds = (cancellation.clone(), timer.clone());
        // The future is large, and would be copied into each one that wraps it.
        let mut work =
            Box::pin(catch_panic(runner.run_in_turn((role, predecessors), attempts, bounds)));
        let written = matches!(role, Role::Write | Role::Import).then(|| Arc::downgrade(catalog));
        let end_turn = move |started: Result<AnswerStream>| {
            // Within the turn, so that a COMMIT that waits for it sees the failure.
            if started.is_err()
                && let Some(catalog) = written.and_then(|it| it.upgrade())
            {
                catalog.record_failed_write();
            }
            drop(turn);
            started
        };
        let polled = direct_token_count.map_or(Poll::Pending, |token_count| {
            let _runtime = lease.enter();
            with_stack_for(token_count, || direct_path::poll_here(work.as_mut()))
        });
        let started = match polled {
            Poll::Ready(started) => Ok(end_turn(started.flatten())),
            Poll::Pending => {
                let engine = Arc::clone(runtime.engine());
                let supervised = supervise(work, (cancellation, timer), engine, lease);
                done(runtime.engine().workers.wait(supervised.map(end_turn))).await
            }
        };
        stop_on_drop.disarm();
        started?
            .map(|stream| stream.with_origin(origin))
            .map_err(|error| error_span::locate(with_name_hints(catalog, error), &text, index))
    }

    fn describe_origin(&self, statement: &SqlStatement) -> Origin {
        let SessionParts { catalog, runtime, .. } = &self.session;
        let executed = catalog.find_executed(statement);
        let gives_count = executed.as_ref().map_or(statement, |it| &it.statement).gives_count();
        let row_group_len_max_bytes = Some(runtime.row_group_len_max_bytes());
        Origin { gives_count, thread_count: runtime.thread_count(), row_group_len_max_bytes }
    }

    /// The thread pool of the running statement, or one for a new statement.
    fn lease(&self) -> Result<Arc<Lease>> {
        self.lease
            .clone()
            .map_or_else(|| self.session.runtime.engine().workers.lease().map(Arc::new), Ok)
    }

    /// Plans a statement, unless its result must not replace the file that the caller has named.
    async fn dispatch_for_output(
        &self,
        planner: &mut Planner<'_>,
        statement: &Statement,
        params: &Params,
    ) -> Result<Planned> {
        let handle = planner.executor.cancellation.handle.clone();
        let output = if self.depth == 0 { handle.output_file() } else { None };
        let Some(OutputPath { path, .. }) = output else {
            return dispatch(planner, statement, params).await;
        };
        let storage = planner.executor.storage.clone();
        let check = OverwriteCheck { reads: ReadSet::default(), storage };
        let check_file = || check.check_file(path, &Sheets::Default.names(&Schema::empty()));
        if self.find_role(statement) != Role::Read {
            // Once it is planned, such a statement has taken effect.
            check_file()?;
            return dispatch(planner, statement, params).await;
        }
        planner.inherited.read_set = Some(check.reads.clone());
        let planned = dispatch(planner, statement, params).await?;
        check_file().map(|()| planned)
    }

    /// Plans a statement and runs it until it releases its first batch.
    async fn run_attempt(
        &self,
        statement: &Statement,
        params: &Params,
        planner: &mut Planner<'_>,
    ) -> Result<AnswerStream> {
        self.note_shared_transaction(&planner.executor.notes);
        let settings = self.session.runtime.settings();
        // The notes of a refresh are stored with the view.
        let is_traced = settings.trace && statement.refresh.is_none();
        let traced = is_traced.then(|| planner.executor.notes.clone());
        let plan = || {
            // Some statements run queries while they are planned.
            let cancellation = planner.executor.cancellation.clone();
            let planning = async {
                let planned = self.dispatch_for_output(planner, statement, params).await;
                if let (Err(error), Some(inputs)) = (&planned, &planner.inputs.inferred) {
                    inputs.hide_notes_of_unmentioned_columns(error);
                }
                planned
            };
            let planned: Planned = block_on_planning(Box::pin(planning), &cancellation)?;
            planned.plan.iter().for_each(trace::record_operators);
            Ok::<Planned, Error>(planned)
        };
        let plan = || thresholds::with_divisor(settings.threshold_divisor, plan);
        let plan = || trace::collect(traced, plan);
        // Planning does not yield, so the runtime moves this thread's other tasks elsewhere.
        let mut planned =
            if direct_path::is_on() { plan() } else { tokio::task::block_in_place(plan) }?;
        if !planner.executor.cancellation.commit_point.is_passed() {
            if direct_path::is_abandoned() {
                direct_path::abandon()?;
            }
            planner.executor.timer.check()?;
            if let Mode::Expect(schema) = &statement.mode
                && !planned.is_written
            {
                planned = conform_result(planned, schema)?;
            }
        }
        let Planned { kind, schema, plan, ready, types, .. } = planned;
        let Some(plan) = plan else {
            planner.executor.files.check_confirmed()?;
            let finished = AnswerStream::finished(schema, kind, ready, &planner.executor);
            return Ok(finished.with_types(types));
        };
        let is_bounded = direct_path::is_bounded();
        if !is_bounded {
            move_to_pool().await;
        }
        // Nobody sees the rows in a file until the statement has ended, so it can always restart.
        let output = planner.executor.cancellation.handle.output_file();
        let is_hidden = self.depth == 0 && output.is_some_and(|output| output.is_atomic);
        let deliver = (!is_hidden).then(|| prepare_delivery(&plan, &planner.executor));
        let batches = planner.executor.execute(plan, Arc::clone(&schema)).await?;
        let batches = match deliver {
            Some(deliver) => deliver(batches),
            None => fail_unless_confirmed(batches, planner.executor.files.clone()),
        };
        let stream = if is_bounded {
            let batches: Vec<RecordBatch> = batches.try_collect().await?;
            let len_bytes = batches.iter().map(RecordBatch::get_array_memory_size).sum();
            let idle = IdleMemory::new(&self.session.runtime, 0, len_bytes);
            AnswerStream::finished(schema, kind, batches, &planner.executor).with_idle_memory(idle)
        } else {
            self.stream(schema, kind, batches, planner).await?
        };
        Ok(stream.with_types(types))
    }

    /// Waits for the first batch, and leaves the others to a task.
    async fn stream(
        &self,
        schema: SchemaRef,
        kind: AnswerKind,
        mut batches: Batches,
        planner: &Planner<'_>,
    ) -> Result<AnswerStream> {
        let first = batches.next().await.transpose()?;
        let (sender, receiver) = mpsc::channel(BATCHES_WAITING_MAX);
        let engine = Arc::clone(self.session.runtime.engine());
        let (running, ended) = oneshot::channel();
        let (lease, cancellation) = (self.lease()?, planner.executor.cancellation.clone());
        let watch = run_watchdog(sender.clone(), cancellation, ended, engine, Arc::clone(&lease));
        drop(self.session.runtime.engine().workers.wait(watch));
        let (executor, inputs) = (planner.executor.clone(), planner.inputs.clone());
        let first_bytes = first.as_ref().map_or(0, RecordBatch::get_array_memory_size);
        // The reader and the forwarding task have one batch each.
        let batch_bytes = (BATCHES_WAITING_MAX + 2) * first_bytes;
        let idle = IdleMemory::new(&self.session.runtime, lease.account.held_bytes(), batch_bytes);
        let forward =
            forward_batches(first, batches, sender, running, executor, inputs, Arc::clone(&lease));
        drop(lease.spawn(forward));
        Ok(AnswerStream::new(schema, kind, receiver, &planner.executor).with_idle_memory(idle))
    }
}

/// Runs planning, which cannot move to another thread. On the direct path, it may not wait either.
fn block_on_planning(
    planning: impl Future<Output = Result<Planned>>,
    cancellation: &Cancellation,
) -> Result<Planned> {
    if !direct_path::is_on() {
        return tokio::runtime::Handle::current().block_on(cancellation.bounded(planning));
    }
    let mut planning = std::pin::pin!(planning);
    planning.as_mut().now_or_never().unwrap_or_else(|| {
        if !cancellation.commit_point.is_passed() {
            direct_path::abandon()?;
        }
        block_on(planning)
    })
}
