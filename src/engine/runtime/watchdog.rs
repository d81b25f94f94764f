//! The watchdog: fails a statement that ignores its cancellation or exhausts the memory of the
//! process. It runs on a runtime that never computes.

use std::sync::Arc;

use swath_common::error::{Error, Result};
use swath_common::platform::usage::{RELEASE_FREE_MEMORY, resident_bytes};
use swath_common::units::format_bytes;
use swath_exec::resources::{
    SMALL_BYTES, WATCHDOG_INTERVAL, held_max_bytes, uncounted_memory_error,
};
use tokio::sync::{mpsc, oneshot};

use super::allocations::Account;
use super::batches::Message;
use super::cancel::Cancellation;
use super::planning_timeout::PlanningTimer;
use super::shared::{Inner, done};
use super::workers::Lease;

/// How many checks to wait for freed memory to leave the process, before another statement fails.
const RELEASE_POLLS: usize = 10;
/// After this many checks, growth that no account explains is blamed on a statement that computes.
const UNCOUNTED_POLLS: usize = 100;

/// Runs a statement in its thread pool until it releases its first rows. It may not notice a
/// cancellation for a while; its caller does not wait for that.
pub(crate) async fn supervise<T: Send + 'static>(
    statement: impl Future<Output = Result<Result<T>>> + Send + 'static,
    (cancellation, timer): (Cancellation, PlanningTimer),
    engine: Arc<Inner>,
    lease: Arc<Lease>,
) -> Result<T> {
    tokio::select! {
        biased;
        started = done(Some(lease.spawn(statement))) => {
            started.flatten().flatten().map_err(|error| lease.explain(error))
        }
        error = cancellation.after(timer.wait_for_timeout()) => Err(lease.fail(error)),
        error = cancellation.ignored() => Err(lease.fail(error)),
        error = cancellation.after(memory_exceeded(&engine, &lease)) => {
            cancellation.request_stop().await;
            Err(lease.fail(error))
        }
    }
}

/// Sends an error to the reader of a result if its statement does not stop when it should.
pub(crate) async fn run_watchdog(
    sender: mpsc::Sender<Message>,
    cancellation: Cancellation,
    ended: oneshot::Receiver<()>,
    engine: Arc<Inner>,
    lease: Arc<Lease>,
) {
    let error = tokio::select! {
        biased;
        _ = ended => return,
        error = cancellation.ignored() => lease.fail(error),
        error = cancellation.after(memory_exceeded(&engine, &lease)) => {
            cancellation.request_stop().await;
            error
        }
    };
    // A reader that has paused may not take the error for a long time.
    drop(lease);
    let _ = sender.send(Message::Failed(error)).await;
}

/// Waits until a statement has to fail for memory that no operator counts.
async fn memory_exceeded(engine: &Inner, lease: &Lease) -> Error {
    let message = tokio::select! {
        message = resident_memory_exceeded(engine, &lease.account) => message,
        bytes = lease.account.wait_for_rejection() => {
            format!("a single allocation of {} exceeds the limit", format_bytes(bytes as u64))
        }
    };
    lease.fail(uncounted_memory_error(&message))
}

/// Waits until the process holds far more than its limit, and this statement is the cause.
async fn resident_memory_exceeded(engine: &Inner, account: &Arc<Account>) -> String {
    // Most statements end before the first check.
    tokio::time::sleep(WATCHDOG_INTERVAL).await;
    let Some(limit) = engine.options.process_bytes() else { return std::future::pending().await };
    let is_alone = engine.workers.pool_count_max == 1;
    // How many checks in a row have blamed it, and what the process held at the first.
    let mut blamed = None;
    loop {
        if let Some(held) = blamed_bytes(engine, account, limit) {
            let (polls, first) = blamed.unwrap_or((0, held));
            blamed = Some((polls + 1, first));
            // Small blocks are not counted, and another allocator counts nothing.
            let has_grown = held > first + SMALL_BYTES;
            let is_cause = match account.held_bytes() {
                ..SMALL_BYTES => has_grown && (is_alone || polls >= UNCOUNTED_POLLS),
                bytes => is_alone || bytes > limit || polls >= RELEASE_POLLS,
            };
            if is_cause {
                let (held, limit) = (format_bytes(held as u64), format_bytes(limit as u64));
                return format!("the statement used {held} (limit: {limit})");
            }
        } else {
            blamed = None;
        }
        tokio::time::sleep(WATCHDOG_INTERVAL).await;
    }
}

/// What the process holds, if that is too much and no other statement holds more than this one.
fn blamed_bytes(engine: &Inner, suspect: &Arc<Account>, limit: usize) -> Option<usize> {
    let is_candidate = |account: &Account| {
        account.is_computing() || !account.has_ended() && account.held_bytes() >= SMALL_BYTES
    };
    if !is_candidate(suspect) || resident_bytes()? <= limit {
        return None;
    }
    if let Some(release) = RELEASE_FREE_MEMORY.get() {
        release();
    }
    let mut held = resident_bytes()?;
    // A statement that exceeds the limit by itself fails even if another one holds more.
    let is_rival =
        |other: &&Arc<Account>| !Arc::ptr_eq(other, suspect) && suspect.held_bytes() <= limit;
    for other in engine.workers.accounts().iter().filter(is_rival) {
        if other.has_ended() {
            // No other statement fails because of memory that a failed one has yet to free.
            held = held.saturating_sub(other.held_bytes());
        } else if is_candidate(other) && other.held_bytes() > suspect.held_bytes() {
            return None;
        }
    }
    (held > held_max_bytes(limit)).then_some(held)
}
