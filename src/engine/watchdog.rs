//! The watchdog: fails a statement that ignores its cancellation or exhausts the memory of the
//! process. It runs on a runtime that never computes.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};

use super::answer::Message;
use super::cancel::Cancellation;
use super::runtime::Lease;
use super::{EngineBuilder, Inner};
use crate::common::error::{Error, ErrorCode, ErrorKind};
use crate::common::units::format_bytes;
use crate::exec::resources::resident_bytes;

/// How often the memory of the process is checked.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Sends an error to the reader of a result if its statement does not stop when it should.
pub(super) async fn run_watchdog(
    sender: mpsc::Sender<Message>,
    cancellation: Cancellation,
    ended: oneshot::Receiver<()>,
    engine: Arc<Inner>,
    lease: Arc<Lease>,
) {
    tokio::select! {
        biased;
        _ = ended => {}
        error = cancellation.ignored() => {
            lease.abandon();
            let _ = sender.send(Message::Failed(error)).await;
        }
        error = cancellation.after(memory_exceeded(&engine, &lease)) => {
            cancellation.ask().await;
            lease.abandon();
            let _ = sender.send(Message::Failed(error)).await;
        }
    }
}

/// Waits until the process holds far more memory than the limit for all of it:
/// no operator counts what expressions build.
pub(super) async fn memory_exceeded(engine: &Inner, lease: &Lease) -> Error {
    let is_victim = || engine.workers.choose_victim(lease);
    tokio::select! {
        error = resident_memory_exceeded(&engine.options, is_victim) => error,
        error = allocation_refused(engine, lease), if engine.options.is_whole_process => error,
    }
}

/// A memory limit with what the program itself takes, and what operators count too late.
pub(super) fn held_max_bytes(limit: usize) -> usize {
    limit.saturating_add(limit / 3 + (150 << 20))
}

/// Waits until a thread has asked for more than it can have.
async fn allocation_refused(engine: &Inner, lease: &Lease) -> Error {
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        if let Some(asked_bytes) = engine.workers.refused_bytes(lease) {
            let asked = format_bytes(asked_bytes as u64);
            let message =
                format!("out of memory: a single allocation of {asked} exceeds the limit");
            return Error::new(ErrorKind::Limit, message).with_code(ErrorCode::OutOfMemory).hint("a long list or string is copied for every row that uses it; use shorter values").hint("raise the limit with --memory 8GB");
        }
    }
}

async fn resident_memory_exceeded(engine: &EngineBuilder, is_at_fault: impl Fn() -> bool) -> Error {
    // Most statements end before that, and need not know.
    tokio::time::sleep(POLL_INTERVAL).await;
    let limit = engine.process_bytes();
    while let Some((limit, mut held)) = limit.zip(resident_bytes()) {
        if let Some(release) = super::runtime::RELEASE_FREE_MEMORY.get().filter(|_| held > limit) {
            release();
            held = resident_bytes().unwrap_or(held);
        }
        if held > held_max_bytes(limit) && is_at_fault() {
            let (held, limit) = (format_bytes(held as u64), format_bytes(limit as u64));
            let message = format!("out of memory: the statement used {held} (limit: {limit})");
            return Error::new(ErrorKind::Limit, message).with_code(ErrorCode::OutOfMemory)
                .hint("long strings and lists use more memory than operators account for; use shorter or fewer values")
                .hint("raise the limit with --memory 8GB");
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    std::future::pending().await
}
