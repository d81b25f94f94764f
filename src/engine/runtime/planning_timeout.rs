//! The planning timeout.
//!
//! Planning never yields: a statement with thousands of joins can hold a thread for minutes. It
//! therefore runs outside the async workers, and rules inserted between those of the optimizer stop
//! it after the timeout or a cancellation. The caller gets the error immediately.
//!
//! There is no timeout unless the session sets one, because machine load must not decide whether a
//! statement succeeds. The timer counts CPU time where the operating system reports it.

use std::fmt;
use std::sync::{Arc, Weak};
use std::time::Duration;

use datafusion::common::Result as DataFusionResult;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::Transformed;
use datafusion::error::DataFusionError;
use datafusion::execution::SessionState;
use datafusion::logical_expr::LogicalPlan;
use datafusion::optimizer::{AnalyzerRule, OptimizerConfig, OptimizerRule};
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::ExecutionPlan;
use parking_lot::Mutex;
use swath_common::commit_point::{CommitPoint, interrupted};
use swath_common::error::{Error, ErrorKind, Result};
use swath_common::platform::usage::cpu_time;
use swath_common::units::format_seconds;
use tokio::sync::watch;
use tokio::time::Instant;

use super::handle::Handle;

/// The time that a canceled statement gets to stop by itself.
pub(crate) const GRACE: Duration = Duration::from_millis(100);

/// The elapsed time may be at most this multiple of the limit, however little CPU time was used.
const ELAPSED_FACTOR_MAX: u32 = 8;

/// Runs while a statement is planned, and is paused while files are opened.
#[derive(Clone)]
pub(crate) struct PlanningTimer(Arc<State>);

struct State {
    state: watch::Sender<TimerState>,
    limit: Option<Duration>,
    /// The part of `limit` that remains after parsing.
    for_planning: Option<Duration>,
    cancel: Handle,
    commit_point: CommitPoint,
}

/// Whether the timer is running.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum TimerState {
    Stopped,
    Since(Start),
    /// Planning has timed out. This is final, so that a late plan cannot take effect.
    TimedOut,
}

/// The time and the CPU time at which planning began.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Start {
    at: Instant,
    cpu_used: Option<Duration>,
}

impl Start {
    fn now() -> Self {
        Start { at: Instant::now(), cpu_used: cached_cpu_time() }
    }

    /// Moves the start forward by the length of a pause that ends now.
    fn skip_pause(self, pause: Start) -> Self {
        let later = || Some(self.cpu_used? + cached_cpu_time()?.saturating_sub(pause.cpu_used?));
        Start { at: self.at + pause.at.elapsed(), cpu_used: later() }
    }

    /// A lower bound of the time that remains of a limit; zero if it is exceeded.
    fn remaining(self, limit: Duration) -> Duration {
        let passed = self.at.elapsed();
        if passed < limit {
            return limit - passed;
        }
        let spent = match cpu_time().zip(self.cpu_used) {
            Some((now, then)) => {
                now.saturating_sub(then).clamp(passed / ELAPSED_FACTOR_MAX, passed)
            }
            None => passed,
        };
        limit.saturating_sub(spent)
    }
}

/// As [`cpu_time`], but a reading is reused for one tick of that clock: the timer is paused for
/// every table, and each reading opens a file.
fn cached_cpu_time() -> Option<Duration> {
    const TICK: Duration = Duration::from_millis(10);
    static LAST: Mutex<Option<(std::time::Instant, Duration)>> = Mutex::new(None);
    let mut last = LAST.lock();
    if last.is_none_or(|(at, _)| at.elapsed() >= TICK) {
        *last = Some((std::time::Instant::now(), cpu_time()?));
    }
    last.map(|(_, cpu_used)| cpu_used)
}

impl fmt::Debug for PlanningTimer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Clock")
    }
}

impl PlanningTimer {
    pub(crate) fn new(limit: Option<Duration>, cancel: Handle) -> Self {
        PlanningTimer::after_parsing(Duration::ZERO, limit, cancel, CommitPoint::default())
    }

    /// For a statement that took `parsed_in` to parse. At least half the limit remains, because the
    /// parser may have been waiting for a CPU.
    pub(crate) fn after_parsing(
        parsed_in: Duration,
        limit: Option<Duration>,
        cancel: Handle,
        commit_point: CommitPoint,
    ) -> Self {
        let for_planning = limit.map(|limit| limit - parsed_in.min(limit / 2));
        PlanningTimer(Arc::new(State {
            state: watch::Sender::new(TimerState::Stopped),
            limit,
            for_planning,
            cancel,
            commit_point,
        }))
    }

    /// Runs the timer until the guard is dropped.
    pub(crate) fn run(&self) -> Running {
        if self.0.limit.is_some() {
            self.set_state(TimerState::Since(Start::now()));
        }
        Running(self.clone())
    }

    /// Sets the state unless planning has timed out, and returns the previous state.
    fn set_state(&self, to: TimerState) -> TimerState {
        let mut before = TimerState::TimedOut;
        self.0.state.send_if_modified(|state| {
            before = *state;
            let moves = before != TimerState::TimedOut;
            if moves {
                *state = to;
            }
            moves
        });
        before
    }

    /// Pauses a running timer until the guard is dropped.
    pub(crate) fn pause(&self) -> Paused<'_> {
        let TimerState::Since(start) = self.set_state(TimerState::Stopped) else {
            return Paused(self, None);
        };
        Paused(self, Some((start, Start::now())))
    }

    /// Fails if planning has timed out or the statement is canceled.
    pub(crate) fn check(&self) -> Result<()> {
        if self.0.cancel.is_cancelled() {
            return Err(interrupted());
        }
        match *self.0.state.borrow() {
            TimerState::TimedOut => Err(self.timeout_error()),
            TimerState::Since(start) if self.remaining(start).is_zero() => {
                Err(self.timeout_error())
            }
            _ => self.0.commit_point.check(),
        }
    }

    fn remaining(&self, start: Start) -> Duration {
        self.0.for_planning.map_or(Duration::MAX, |limit| start.remaining(limit))
    }

    fn timeout_error(&self) -> Error {
        let limit = self.0.limit.unwrap_or_default();
        let minutes = match limit.as_secs() / 60 {
            0 => 1,
            minutes => minutes * 5,
        };
        let limit = format_seconds(limit);
        Error::new(ErrorKind::Limit, format!("planning the statement took longer than {limit}"))
            .hint(format!(
                "simplify the statement, or raise the limit: SET swath.planning_limit = '{minutes}min'"
            ))
    }

    /// Waits until planning times out.
    pub(crate) async fn wait_for_timeout(&self) -> Error {
        let mut state = self.0.state.subscribe();
        loop {
            let seen = *state.borrow_and_update();
            let TimerState::Since(start) = seen else {
                // The timer holds the sender, so the channel is never closed.
                let _ = state.changed().await;
                continue;
            };
            let remaining = self.remaining(start);
            if !remaining.is_zero() {
                tokio::select! {
                    () = tokio::time::sleep(remaining) => {}
                    _ = state.changed() => {}
                }
                continue;
            }
            let is_late = self.0.state.send_if_modified(|state| {
                let is_late = *state == seen;
                if is_late {
                    *state = TimerState::TimedOut;
                }
                is_late
            });
            if is_late {
                return self.timeout_error();
            }
        }
    }

    /// Makes the [`TimerCheck`] rules of a state check this timer.
    pub(crate) fn watch(&self, state: &mut SessionState) {
        state.config_mut().options_mut().extensions.insert(TimerExtension(Arc::downgrade(&self.0)));
    }
}

/// Stops the timer when dropped.
pub(crate) struct Running(PlanningTimer);

impl Drop for Running {
    fn drop(&mut self) {
        self.0.set_state(TimerState::Stopped);
    }
}

/// Resumes the timer when dropped.
pub(crate) struct Paused<'a>(&'a PlanningTimer, Option<(Start, Start)>);

impl Drop for Paused<'_> {
    fn drop(&mut self) {
        if let Some((start, pause)) = self.1 {
            self.0.set_state(TimerState::Since(start.skip_pause(pause)));
        }
    }
}

/// The timer in the options of a statement. A running plan may keep the options, and the timer
/// refers to that plan.
#[derive(Debug, Clone)]
struct TimerExtension(Weak<State>);

swath_common::carried_option!(TimerExtension, "swath_timer");

/// A rule that changes nothing, and fails if the statement must stop.
#[derive(Debug)]
pub(super) struct TimerCheck;

impl TimerCheck {
    /// The rules with `check` before each of them.
    pub(super) fn before_each<T: ?Sized>(rules: Vec<Arc<T>>, check: &Arc<T>) -> Vec<Arc<T>> {
        rules.into_iter().flat_map(|rule| [Arc::clone(check), rule]).collect()
    }

    fn check(options: &ConfigOptions) -> DataFusionResult<()> {
        let state =
            options.extensions.get::<TimerExtension>().and_then(|extension| extension.0.upgrade());
        state.map_or(Ok(()), |state| PlanningTimer(state).check().map_err(DataFusionError::from))
    }
}

impl AnalyzerRule for TimerCheck {
    fn name(&self) -> &str {
        "clock"
    }

    fn analyze(&self, plan: LogicalPlan, options: &ConfigOptions) -> DataFusionResult<LogicalPlan> {
        Self::check(options).map(|()| plan)
    }
}

impl OptimizerRule for TimerCheck {
    fn name(&self) -> &str {
        "clock"
    }

    fn rewrite(
        &self,
        plan: LogicalPlan,
        config: &dyn OptimizerConfig,
    ) -> DataFusionResult<Transformed<LogicalPlan>> {
        Self::check(&config.options()).map(|()| Transformed::no(plan))
    }
}

impl PhysicalOptimizerRule for TimerCheck {
    fn name(&self) -> &str {
        "clock"
    }

    fn schema_check(&self) -> bool {
        false
    }

    fn optimize(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        options: &ConfigOptions,
    ) -> DataFusionResult<Arc<dyn ExecutionPlan>> {
        Self::check(options).map(|()| plan)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wait<T>(work: impl Future<Output = T>) -> T {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
        runtime.expect("a runtime").block_on(work)
    }

    /// A statement that has reported a timeout must not write a file later.
    #[test]
    fn a_timeout_is_final() {
        let timer = PlanningTimer::new(Some(Duration::ZERO), Handle::default());
        let running = timer.run();
        assert_eq!(wait(timer.wait_for_timeout()).kind(), ErrorKind::Limit);
        drop(running);
        assert_eq!(timer.check().expect_err("given up").kind(), ErrorKind::Limit);
        drop(timer.run());
        assert_eq!(timer.check().expect_err("for good").kind(), ErrorKind::Limit);
    }

    #[test]
    fn without_a_limit_the_timer_never_runs() {
        let timer = PlanningTimer::new(None, Handle::default());
        let _running = timer.run();
        assert_eq!(*timer.0.state.borrow(), TimerState::Stopped);
        assert!(timer.check().is_ok());
    }

    #[test]
    fn opening_files_does_not_count() {
        let timer = PlanningTimer::new(Some(Duration::from_secs(3600)), Handle::default());
        let running = timer.run();
        let paused = timer.pause();
        assert_eq!(*timer.0.state.borrow(), TimerState::Stopped);
        drop(paused);
        assert!(matches!(*timer.0.state.borrow(), TimerState::Since(_)));
        drop(running);
        drop(timer.pause());
        assert_eq!(*timer.0.state.borrow(), TimerState::Stopped);
        assert!(timer.check().is_ok());
    }
}
