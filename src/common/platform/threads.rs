//! Threads that nobody waits for.
//!
//! Invariant: no thread is detached while it exits. In glibc, `pthread_detach` may then read the
//! stack that the thread has just unmapped, which kills the process (Sourceware bug 19951). Dropping
//! a `JoinHandle` detaches its thread, and `Runtime::shutdown_background` does so to all of them.

use std::io;
use std::sync::mpsc;
use std::time::Duration;

use tokio::runtime::Runtime;

/// A thread of a runtime that has not ended by then is stuck, so it is safe to detach.
const JOIN_WAIT: Duration = Duration::from_secs(60);

/// Runs `work` on a new thread, once that is detached.
///
/// # Errors
/// When the thread cannot be started.
pub fn spawn_detached(name: &str, work: impl FnOnce() + Send + 'static) -> io::Result<()> {
    let (_open_until_detached, closed) = mpsc::channel::<()>();
    drop(std::thread::Builder::new().name(name.into()).spawn(move || {
        let _ = closed.recv();
        work();
    })?);
    Ok(())
}

/// Stops a runtime, and waits at most `wait` for its threads. The caller may be one of them.
pub fn shut_down_runtime(runtime: Runtime, wait: Duration) {
    let (sender, receiver) = mpsc::channel::<Runtime>();
    let (open_until_joined, closed) = mpsc::channel::<()>();
    // If the thread cannot be started, `send` returns the runtime.
    let _ = spawn_detached("swath-shutdown", move || {
        if let Ok(runtime) = receiver.recv() {
            runtime.shutdown_timeout(JOIN_WAIT);
        }
        drop(open_until_joined);
    });
    match sender.send(runtime) {
        Ok(()) => _ = closed.recv_timeout(wait),
        Err(mpsc::SendError(runtime)) => runtime.shutdown_timeout(wait),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_runtime_is_stopped_from_its_own_thread_and_from_outside() {
        for is_inside in [true, false] {
            let runtime = tokio::runtime::Builder::new_multi_thread().build().expect("threads");
            let (held, closed) = mpsc::channel::<()>();
            let handle = runtime.handle().clone();
            handle.spawn(async move {
                let _held = held;
                std::future::pending::<()>().await;
            });
            if is_inside {
                handle.spawn(async move { shut_down_runtime(runtime, Duration::ZERO) });
                assert!(closed.recv().is_err());
            } else {
                shut_down_runtime(runtime, JOIN_WAIT);
                assert_eq!(closed.try_recv(), Err(mpsc::TryRecvError::Disconnected));
            }
        }
    }
}
