//! The Tokio runtimes: one for statements, and a watchdog runtime that never computes.
//!
//! A function can spend minutes on one batch, and a thread whose allocation is refused sleeps
//! forever. The watchdog still answers a cancellation or timeout; the busy runtime is abandoned,
//! and later statements get a new one.

use std::cell::OnceCell;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinHandle;

use crate::common::error::{Error, ErrorKind, Result};
use crate::exec::resources::machine_bytes;

/// Threads get this much stack: planning recurses.
const STACK_LEN_BYTES: usize = 64 << 20;
const SHUTDOWN_WAIT: Duration = Duration::from_millis(500);

/// How many bytes a thread of a runtime has asked for in vain, if one has.
type Refused = Arc<OnceLock<usize>>;

thread_local! {
    /// If the thread runs statements: that of its runtime, and how much the process may hold.
    static BOUND: OnceCell<(Refused, usize)> = const { OnceCell::new() };
}

/// For the allocator of a program: has `allocate` make a block, or one of `old_len_bytes` longer. If that is more than the
/// machine has or the process may hold, the statement of this thread fails instead, and the call never returns.
///
/// Rust ends the process when an allocation fails, and an allocator may not panic; so the thread sleeps for good, with what it holds.
#[inline]
pub fn granted(
    len_bytes: usize,
    old_len_bytes: usize,
    allocate: impl FnOnce() -> *mut u8,
) -> *mut u8 {
    /// Less may be asked for by a thread that holds a lock, and by `machine_bytes` itself.
    const LARGE_BYTES: usize = 256 << 20;
    if len_bytes < LARGE_BYTES {
        return allocate();
    }
    let Ok(Some((refused, held_max_bytes))) = BOUND.try_with(|bound| bound.get().cloned()) else {
        return allocate();
    };
    // The kernel would promise it, and kill the process that uses it. What is large already had better end and be freed.
    let is_too_much = len_bytes > held_max_bytes && old_len_bytes < LARGE_BYTES
        || machine_bytes().is_some_and(|all| len_bytes > all);
    let memory = if is_too_much { std::ptr::null_mut() } else { allocate() };
    if !memory.is_null() {
        return memory;
    }
    refused.get_or_init(|| len_bytes);
    loop {
        std::thread::sleep(Duration::from_secs(3600));
    }
}

#[derive(Debug)]
pub(super) struct Workers {
    thread_count: usize,
    held_max_bytes: usize,
    runtimes: Mutex<Runtimes>,
    /// Runs nothing that computes, so that its clocks are right.
    watchdog: Option<Runtime>,
}

#[derive(Debug)]
struct Runtimes {
    current: Option<Runtime>,
    refused: Refused,
    /// Those whose threads are busy with what nobody waits for.
    left: Vec<Runtime>,
}

impl Workers {
    pub(super) fn new(thread_count: usize, held_max_bytes: usize) -> Result<Self> {
        let watchdog = Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name("swath-watchdog")
            .enable_all()
            .build()
            .map_err(|error| cannot_start(&error))?;
        let (current, refused) = runtime(thread_count, held_max_bytes)?;
        let runtimes = Mutex::new(Runtimes { current: Some(current), refused, left: Vec::new() });
        Ok(Workers { thread_count, held_max_bytes, runtimes, watchdog: Some(watchdog) })
    }

    /// Runs work on the threads for statements.
    pub(super) fn spawn<F>(&self, work: F) -> Option<JoinHandle<F::Output>>
    where
        F: Future<Output: Send + 'static> + Send + 'static,
    {
        self.runtimes.lock().current.as_ref().map(|runtime| runtime.spawn(work))
    }

    /// Runs work that only waits.
    pub(super) fn wait<F>(&self, work: F) -> Option<JoinHandle<F::Output>>
    where
        F: Future<Output: Send + 'static> + Send + 'static,
    {
        self.watchdog.as_ref().map(|watchdog| watchdog.spawn(work))
    }

    /// How many bytes one of the threads has asked for in vain; it is lost then.
    pub(super) fn refused_bytes(&self) -> Option<usize> {
        self.runtimes.lock().refused.get().copied()
    }

    /// Leaves the threads to a statement that does not stop; the next ones get others.
    pub(super) fn leave(&self) {
        if let Ok((new, refused)) = runtime(self.thread_count, self.held_max_bytes) {
            let mut runtimes = self.runtimes.lock();
            let busy = runtimes.current.replace(new);
            runtimes.refused = refused;
            runtimes.left.extend(busy);
        }
    }
}

fn runtime(thread_count: usize, held_max_bytes: usize) -> Result<(Runtime, Refused)> {
    let refused = Refused::default();
    let told = Arc::clone(&refused);
    Builder::new_multi_thread()
        .worker_threads(thread_count)
        .thread_stack_size(STACK_LEN_BYTES)
        .thread_name("swath")
        .on_thread_start(move || {
            BOUND.with(|own| drop(own.set((Arc::clone(&told), held_max_bytes))))
        })
        .enable_all()
        .build()
        .map(|runtime| (runtime, refused))
        .map_err(|error| cannot_start(&error))
}

fn cannot_start(error: &std::io::Error) -> Error {
    Error::new(ErrorKind::Limit, format!("cannot start threads: {error}"))
}

impl Drop for Workers {
    fn drop(&mut self) {
        if let Some(watchdog) = self.watchdog.take() {
            watchdog.shutdown_background();
        }
        let mut runtimes = self.runtimes.lock();
        runtimes.left.drain(..).for_each(Runtime::shutdown_background);
        let Some(current) = runtimes.current.take() else { return };
        drop(runtimes);
        if tokio::runtime::Handle::try_current().is_ok() {
            // A runtime may not wait within another one: let it go in the background.
            current.shutdown_background();
        } else {
            // Time for stopped statements to delete what they spilled.
            current.shutdown_timeout(SHUTDOWN_WAIT);
        }
    }
}
