//! The direct path: a small statement runs on the thread of its caller, because passing it to
//! another thread and back takes longer than it does.
//!
//! The future of the statement is polled once there. If it is not finished then, the same future
//! goes on in the thread pool, under the watchdog. It asks for that in one of two ways:
//!
//! - [`mark_unbounded`]: the plan is good, but must run in the pool.
//! - [`abandon`]: planning itself may take long. It cannot move to another thread, so the attempt
//!   ends, and the next one starts in the pool.
//!
//! Invariant: on the caller's thread, a statement reads no file, calls no function or table of the
//! program, and does a bounded amount of work. An attempt is abandoned only before it has had any
//! effect.

use std::cell::Cell;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};

use swath_common::error::{Error, Result};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum State {
    Bounded,
    Unbounded,
    Abandoned,
}

tokio::task_local! {
    /// Set only during [`poll_here`].
    static STATE: Cell<State>;
}

/// Polls a statement on this thread. Nothing wakes it, so one that is pending must be spawned.
pub(crate) fn poll_here<T>(statement: Pin<&mut impl Future<Output = T>>) -> Poll<T> {
    // The caller may be a task that has spent its cooperative budget.
    let statement = std::pin::pin!(tokio::task::unconstrained(statement));
    let poll = || statement.poll(&mut Context::from_waker(Waker::noop()));
    STATE.sync_scope(Cell::new(State::Bounded), poll)
}

fn state() -> Option<State> {
    STATE.try_with(Cell::get).ok()
}

fn advance(to: State) {
    let _ = STATE.try_with(|state| state.set(state.get().max(to)));
}

/// Whether this is the thread of the caller.
pub(crate) fn is_on() -> bool {
    state().is_some()
}

/// Whether it is, and all plans of the statement may run here.
pub(crate) fn is_bounded() -> bool {
    state() == Some(State::Bounded)
}

/// Whether it is, and the outcome of the attempt does not count.
pub(crate) fn is_abandoned() -> bool {
    state() == Some(State::Abandoned)
}

pub(crate) fn mark_unbounded() {
    advance(State::Unbounded);
}

/// Ends the attempt if this is the thread of the caller. Nobody sees the error.
pub(crate) fn abandon() -> Result<()> {
    advance(State::Abandoned);
    if is_on() { Err(Error::internal("the statement must run in the pool")) } else { Ok(()) }
}

/// Called before a plan runs or a change is committed.
pub(crate) fn require_bounded() -> Result<()> {
    if is_bounded() { Ok(()) } else { abandon() }
}

/// Goes on in the thread pool. Only code outside planning can call it.
pub(crate) async fn move_to_pool() {
    std::future::poll_fn(|_| if is_on() { Poll::Pending } else { Poll::Ready(()) }).await;
}
