//! The threads that run requests, independently of the runtime or thread that waits for them.
//!
//! Each engine has its own, so none outlives it, and an engine in a forked process starts new ones.

use std::io;
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use swath_common::error::{Error, ErrorKind, Result};
use swath_common::interruption::check_interruption;
use swath_common::platform::threads::shut_down_runtime;
use tokio::runtime::{Builder, Handle, Runtime, RuntimeFlavor};
use tokio::task::{AbortHandle, JoinHandle};

/// How often a thread that waits for a request checks whether its statement is canceled.
const INTERRUPTION_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The threads start with the first request, and end with the last clone.
#[derive(Clone, Default)]
pub(super) struct Requests(Arc<Threads>);

#[derive(Default)]
struct Threads(OnceLock<io::Result<Runtime>>);

impl Drop for Threads {
    fn drop(&mut self) {
        if let Some(Ok(runtime)) = self.0.take() {
            shut_down_runtime(runtime, Duration::ZERO);
        }
    }
}

impl Requests {
    pub(super) fn spawn<T: Send + 'static>(
        &self,
        request: impl Future<Output = T> + Send + 'static,
    ) -> Result<JoinHandle<T>> {
        let start = || {
            let mut builder = Builder::new_multi_thread();
            builder.worker_threads(2).thread_name("swath-requests").enable_all().build()
        };
        match self.0.0.get_or_init(start) {
            Ok(runtime) => Ok(runtime.spawn(request)),
            Err(error) => Err(Error::new(
                ErrorKind::Limit,
                format!("cannot start threads for object store requests: {error}"),
            )),
        }
    }

    pub(super) fn begin<T: Send + 'static>(
        &self,
        request: impl Future<Output = T> + Send + 'static,
    ) -> Result<PendingRequest<T>> {
        let (sender, receiver) = sync_channel(1);
        let task = self.spawn(async move {
            // This fails only if the caller no longer waits.
            let _ = sender.send(request.await);
        })?;
        Ok(PendingRequest { receiver, _abort: AbortOnDrop(task.abort_handle()) })
    }

    /// Runs a request and waits for it.
    pub(super) fn wait<T: Send + 'static>(
        &self,
        request: impl Future<Output = T> + Send + 'static,
    ) -> Result<T> {
        check_interruption()?;
        self.begin(request)?.wait_while(check_interruption)
    }
}

/// A request in flight. Dropping it cancels the request.
pub(super) struct PendingRequest<T> {
    receiver: Receiver<T>,
    _abort: AbortOnDrop,
}

/// Aborts a task when it is dropped.
pub(super) struct AbortOnDrop(pub(super) AbortHandle);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl<T: Send + 'static> PendingRequest<T> {
    /// Blocks until the request completes. Other tasks of this worker thread move to another one.
    pub(super) fn wait(self) -> Result<T> {
        self.wait_while(|| Ok(()))
    }

    /// Cancels the request when `check` fails.
    fn wait_while(self, check: fn() -> Result<()>) -> Result<T> {
        if let Ok(done) = self.receiver.try_recv() {
            return Ok(done);
        }
        let receive = || loop {
            match self.receiver.recv_timeout(INTERRUPTION_POLL_INTERVAL) {
                Err(RecvTimeoutError::Timeout) => check()?,
                done => {
                    break done.map_err(|_| Error::internal("an object store request was aborted"));
                }
            }
        };
        match Handle::try_current().map(|handle| handle.runtime_flavor()) {
            Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(receive),
            _ => receive(),
        }
    }
}
