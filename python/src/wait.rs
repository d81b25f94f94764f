//! Waiting for the engine without the GIL, while Python still handles signals.

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

use pyo3::prelude::*;
use swath::Handle;

use crate::error::exception;

const TICK: Duration = Duration::from_millis(50);

/// Waits for `work` and calls `on_tick` at intervals. If that or a signal handler raises an
/// exception, the statement is canceled, and the exception is returned once it has stopped.
pub(crate) fn wait<T: Send>(
    work: impl Future<Output = swath::Result<T>> + Send,
    handle: &Handle,
    on_tick: &Bound<'_, PyAny>,
) -> PyResult<T> {
    let py = on_tick.py();
    let mut work = pin!(work);
    loop {
        if let Some(result) = py.detach(|| poll_for_a_tick(work.as_mut())) {
            return result.map_err(exception);
        }
        if let Err(interrupt) = py.check_signals().and_then(|()| on_tick.call0()) {
            handle.cancel();
            while py.detach(|| poll_for_a_tick(work.as_mut()).is_none()) {
                py.check_signals()?;
            }
            return Err(interrupt);
        }
    }
}

fn poll_for_a_tick<F: Future>(mut work: Pin<&mut F>) -> Option<F::Output> {
    let waker = Waker::from(Arc::new(Unpark(thread::current())));
    let started = Instant::now();
    loop {
        if let Poll::Ready(output) = work.as_mut().poll(&mut Context::from_waker(&waker)) {
            return Some(output);
        }
        thread::park_timeout(TICK.checked_sub(started.elapsed())?);
    }
}

struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}
