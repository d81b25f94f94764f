//! The Tokio runtimes: thread pools for statements, and a watchdog runtime that never computes.
//!
//! A function can spend minutes on one batch, and a thread whose allocation is refused sleeps
//! forever. The watchdog still answers a cancellation or timeout; the busy pool is abandoned, and
//! later statements get another one. With several pools, such a statement delays no other.

use std::cell::OnceCell;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicIsize, AtomicUsize};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::task::JoinHandle;

use crate::common::error::{Error, ErrorKind, Result};
use crate::exec::resources::machine_bytes;

/// Threads get this much stack: planning recurses.
const STACK_LEN_BYTES: usize = 64 << 20;
const SHUTDOWN_WAIT: Duration = Duration::from_millis(500);
/// How long a statement that failed for the memory of the process has to free its share, before a
/// statement of another pool fails too.
const RELEASE_WAIT: Duration = Duration::from_secs(1);

thread_local! {
    /// The pool of a thread that runs statements.
    static POOL: OnceCell<Arc<PoolState>> = const { OnceCell::new() };
}

/// For the allocator of a program: calls `allocate` to make a block, or to grow one of
/// `old_len_bytes`. If that is more than the machine has or the process may hold, the statement of
/// this thread fails instead, and the call never returns.
///
/// Rust ends the process when an allocation fails, and an allocator may not panic. So the thread
/// sleeps forever, and keeps what it holds.
#[inline]
pub fn granted(
    len_bytes: usize,
    old_len_bytes: usize,
    allocate: impl FnOnce() -> *mut u8,
) -> *mut u8 {
    /// A thread that holds a lock may ask for less, and so may `machine_bytes` itself.
    const LARGE_BYTES: usize = 256 << 20;
    if len_bytes < LARGE_BYTES {
        return allocate();
    }
    let Ok(Some(pool)) = POOL.try_with(|pool| pool.get().cloned()) else {
        return allocate();
    };
    // The kernel would grant it, and kill the process that uses it. A block that is large already
    // may grow, so that its statement can end and free it.
    let is_too_much = len_bytes > pool.held_max_bytes && old_len_bytes < LARGE_BYTES
        || machine_bytes().is_some_and(|all| len_bytes > all);
    let memory = if is_too_much { std::ptr::null_mut() } else { allocate() };
    if !memory.is_null() {
        return memory;
    }
    pool.refused_bytes.get_or_init(|| len_bytes);
    loop {
        std::thread::sleep(Duration::from_secs(3600));
    }
}

/// Set by an allocator that keeps freed memory. It is called when the process exceeds its limit.
pub(crate) static RELEASE_FREE_MEMORY: OnceLock<fn()> = OnceLock::new();

/// For the allocator of a program: attributes a change in allocated memory to the pool of this
/// thread. It decides which statement fails when the process holds too much.
#[inline]
pub(crate) fn count_allocation(change_bytes: isize) {
    let count = |pool: &Arc<PoolState>| pool.allocated_bytes.fetch_add(change_bytes, Relaxed);
    let _ = POOL.try_with(|pool| pool.get().map(count));
}

#[derive(Debug)]
pub(super) struct Workers {
    thread_count: usize,
    held_max_bytes: usize,
    /// The most pools that are in use at once, not counting abandoned ones.
    pool_count_max: usize,
    pools: Mutex<Vec<Pool>>,
    /// When a statement last failed because the process held too much memory.
    last_victim: Mutex<Option<Instant>>,
    /// Runs nothing that computes, so that its timers are on time.
    watchdog: Option<Runtime>,
}

/// A pool lives as long as the engine: connections to stores and clusters run on the pool that
/// opened them, and other pools use them.
#[derive(Debug)]
struct Pool {
    runtime: Runtime,
    state: Arc<PoolState>,
}

#[derive(Debug, Default)]
struct PoolState {
    held_max_bytes: usize,
    /// The size of an allocation that was refused. The thread that asked for it is lost.
    refused_bytes: OnceLock<usize>,
    /// Whether it is busy with a statement that nobody waits for.
    is_abandoned: AtomicBool,
    /// Whether a statement has failed for the refused allocation.
    is_refusal_reported: AtomicBool,
    lease_count: AtomicUsize,
    /// How many of the leases wait for the readers of their results.
    paused_count: AtomicUsize,
    /// An estimate of what its threads have allocated and not freed since it was last idle.
    allocated_bytes: AtomicIsize,
}

/// The use of a pool by one statement.
#[derive(Debug)]
pub(super) struct Lease {
    runtime: Handle,
    state: Arc<PoolState>,
    is_paused: AtomicBool,
}

impl Workers {
    pub(super) fn new(
        thread_count: usize,
        pool_count_max: usize,
        held_max_bytes: usize,
    ) -> Result<Self> {
        let watchdog = Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name("swath-watchdog")
            .enable_all()
            .build()
            .map_err(|error| cannot_start(&error))?;
        Ok(Workers {
            thread_count,
            held_max_bytes,
            pool_count_max,
            pools: Mutex::new(vec![Pool::start(thread_count, held_max_bytes)?]),
            last_victim: Mutex::default(),
            watchdog: Some(watchdog),
        })
    }

    /// An idle pool for a statement if there can be one, or else the least busy.
    pub(super) fn lease(&self) -> Result<Lease> {
        let mut pools = self.pools.lock();
        pools.iter().for_each(Pool::reclaim);
        let usable = || pools.iter().filter(|pool| pool.state.is_usable());
        let is_full = usable().count() >= self.pool_count_max;
        if let Some(pool) = usable().min_by_key(|pool| pool.load())
            && (is_full || pool.state.lease_count.load(Relaxed) == 0)
        {
            return Ok(pool.lease());
        }
        let pool = Pool::start(self.thread_count, self.held_max_bytes)?;
        let lease = pool.lease();
        pools.push(pool);
        Ok(lease)
    }

    /// Runs work that only waits.
    pub(super) fn wait<F>(&self, work: F) -> Option<JoinHandle<F::Output>>
    where
        F: Future<Output: Send + 'static> + Send + 'static,
    {
        self.watchdog.as_ref().map(|watchdog| watchdog.spawn(work))
    }

    /// The size of an allocation that was refused, if this statement is to fail for it. With several
    /// pools, only one statement on a pool computes, and the others are spared.
    pub(super) fn refused_bytes(&self, lease: &Lease) -> Option<usize> {
        let bytes = *lease.state.refused_bytes.get()?;
        let is_own = || {
            !lease.is_paused.load(Relaxed) && !lease.state.is_refusal_reported.swap(true, Relaxed)
        };
        (self.pool_count_max == 1 || is_own()).then_some(bytes)
    }

    /// Whether no other pool in use has allocated more than this one.
    fn is_largest(&self, lease: &Lease) -> bool {
        let own = lease.state.allocated_bytes.load(Relaxed);
        let is_larger = |other: &Arc<PoolState>| {
            !Arc::ptr_eq(other, &lease.state)
                && other.is_usable()
                && other.lease_count.load(Relaxed) > 0
                && other.allocated_bytes.load(Relaxed) > own
        };
        !self.pools.lock().iter().any(|pool| is_larger(&pool.state))
    }

    /// Whether a statement is to fail because the process holds too much memory.
    pub(super) fn choose_victim(&self, lease: &Lease) -> bool {
        if self.pool_count_max == 1 {
            return true;
        }
        let mut last = self.last_victim.lock();
        let is_chosen =
            last.is_none_or(|last| last.elapsed() >= RELEASE_WAIT) && self.is_largest(lease);
        if is_chosen {
            *last = Some(Instant::now());
        }
        is_chosen
    }
}

impl Pool {
    fn start(thread_count: usize, held_max_bytes: usize) -> Result<Self> {
        let state = Arc::new(PoolState { held_max_bytes, ..PoolState::default() });
        let own = Arc::clone(&state);
        Builder::new_multi_thread()
            .worker_threads(thread_count)
            .thread_stack_size(STACK_LEN_BYTES)
            .thread_name("swath")
            .on_thread_start(move || POOL.with(|pool| drop(pool.set(Arc::clone(&own)))))
            .enable_all()
            .build()
            .map(|runtime| Pool { runtime, state })
            .map_err(|error| cannot_start(&error))
    }

    /// The number of its statements that compute, that of all, and whether it has tasks: those can
    /// outlive their statement.
    fn load(&self) -> (usize, usize, bool) {
        let count = self.state.lease_count.load(Relaxed);
        let computing = count.saturating_sub(self.state.paused_count.load(Relaxed));
        (computing, count, self.runtime.metrics().num_alive_tasks() > 0)
    }

    /// Makes an abandoned pool usable again once its work has ended.
    fn reclaim(&self) {
        if self.state.is_abandoned.load(Relaxed) && self.load() == (0, 0, false) {
            self.state.is_abandoned.store(false, Relaxed);
        }
    }

    fn lease(&self) -> Lease {
        if self.state.lease_count.fetch_add(1, Relaxed) == 0 {
            self.state.allocated_bytes.store(0, Relaxed);
        }
        Lease {
            runtime: self.runtime.handle().clone(),
            state: Arc::clone(&self.state),
            is_paused: AtomicBool::new(false),
        }
    }
}

impl PoolState {
    fn is_usable(&self) -> bool {
        !self.is_abandoned.load(Relaxed) && self.refused_bytes.get().is_none()
    }
}

impl Lease {
    /// Runs work on the threads of the pool.
    pub(super) fn spawn<F>(&self, work: F) -> JoinHandle<F::Output>
    where
        F: Future<Output: Send + 'static> + Send + 'static,
    {
        self.runtime.spawn(work)
    }

    /// An estimate of what the pool has allocated since it was last idle.
    pub(super) fn allocated_bytes(&self) -> isize {
        self.state.allocated_bytes.load(Relaxed)
    }

    /// Waits for the reader of a result. The reader frees batches on a thread that is not counted, so
    /// the estimate is set back to at most `kept_bytes`.
    pub(super) async fn pause<T>(&self, kept_bytes: isize, wait: impl Future<Output = T>) -> T {
        struct Paused<'a>(&'a Lease);

        impl Drop for Paused<'_> {
            fn drop(&mut self) {
                self.0.is_paused.store(false, Relaxed);
                self.0.state.paused_count.fetch_sub(1, Relaxed);
            }
        }

        self.state.allocated_bytes.fetch_min(kept_bytes, Relaxed);
        self.state.paused_count.fetch_add(1, Relaxed);
        self.is_paused.store(true, Relaxed);
        let _paused = Paused(self);
        wait.await
    }

    /// Leaves the pool to a statement that does not stop.
    pub(super) fn abandon(&self) {
        self.state.is_abandoned.store(true, Relaxed);
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.state.lease_count.fetch_sub(1, Relaxed);
    }
}

fn cannot_start(error: &std::io::Error) -> Error {
    Error::new(ErrorKind::Limit, format!("cannot start threads: {error}"))
}

impl Drop for Workers {
    fn drop(&mut self) {
        if let Some(watchdog) = self.watchdog.take() {
            watchdog.shutdown_background();
        }
        // A runtime may not wait within another one.
        let may_wait = Handle::try_current().is_err();
        for Pool { runtime, state } in self.pools.get_mut().drain(..) {
            if may_wait && state.is_usable() {
                // Time for stopped statements to delete what they spilled.
                runtime.shutdown_timeout(SHUTDOWN_WAIT);
            } else {
                runtime.shutdown_background();
            }
        }
    }
}
