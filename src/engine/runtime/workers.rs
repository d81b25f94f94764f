//! The Tokio runtimes: thread pools for statements, and a watchdog runtime that never computes.
//!
//! A thread can spend long on one batch. The watchdog still answers a cancellation or timeout, and
//! later statements avoid the pool while it is busy.
//!
//! Invariant: there are never more pools than configured, whatever their statements do.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use swath_common::error::{Error, ErrorKind, Result};
use swath_common::platform::threads::shut_down_runtime;
use swath_common::platform::usage::RELEASE_FREE_MEMORY;
use tokio::runtime::{Builder, EnterGuard, Handle, Runtime};
use tokio::task::JoinHandle;

use super::allocations::{Account, charge_task, follow_tasks};
use super::planning_timeout::GRACE;
use super::stealable::make_stealable;

/// The stack size of each thread. Planning is recursive.
const STACK_LEN_BYTES: usize = 64 << 20;
const SHUTDOWN_WAIT: Duration = Duration::from_millis(500);
/// How long unused pools and freed memory are kept at least.
const IDLE_WAIT: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(crate) struct Workers {
    thread_count: usize,
    pub(crate) pool_count_max: usize,
    pools: Arc<Mutex<Vec<Pool>>>,
    /// Runs nothing that computes, so that its timers are on time.
    watchdog: Option<Runtime>,
}

#[derive(Debug)]
struct Pool {
    runtime: Runtime,
    accounts: Vec<Weak<Account>>,
    last_leased: Instant,
}

/// The statements of a pool, with those first that would delay a new one the most.
#[derive(Default, PartialEq, Eq, PartialOrd, Ord)]
struct Load {
    overdue: usize,
    computing: usize,
    open: usize,
}

/// The use of a pool by one statement.
#[derive(Debug)]
pub(crate) struct Lease {
    runtime: Handle,
    pub(crate) account: Arc<Account>,
    failure: OnceLock<Error>,
}

impl Workers {
    pub(crate) fn new(
        thread_count: usize,
        pool_count_max: usize,
        is_whole_process: bool,
    ) -> Result<Self> {
        let watchdog = Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name("swath-watchdog")
            .enable_all()
            .build()
            .map_err(|error| cannot_start(&error))?;
        let pools = Arc::new(Mutex::new(vec![Pool::start(thread_count)?]));
        if is_whole_process {
            follow_tasks();
        }
        if is_whole_process || pool_count_max > 1 {
            watchdog.spawn(release_when_idle(Arc::clone(&pools)));
        }
        Ok(Workers { thread_count, pool_count_max, pools, watchdog: Some(watchdog) })
    }

    /// An idle pool for a statement if there can be one, or else the least busy.
    pub(crate) fn lease(&self) -> Result<Lease> {
        let mut pools = self.pools.lock();
        let is_full = pools.len() >= self.pool_count_max;
        if let Some(pool) = pools.iter_mut().min_by_key(|pool| (pool.load(), pool.has_tasks()))
            && (is_full || pool.load() == Load::default())
        {
            return Ok(pool.lease());
        }
        let mut pool = Pool::start(self.thread_count)?;
        let lease = pool.lease();
        pools.push(pool);
        Ok(lease)
    }

    /// Runs work that only waits.
    pub(crate) fn wait<F>(&self, work: F) -> Option<JoinHandle<F::Output>>
    where
        F: Future<Output: Send + 'static> + Send + 'static,
    {
        self.watchdog.as_ref().map(|watchdog| watchdog.spawn(work))
    }

    /// Blocks until the tasks of stopped statements have ended, unless they are overdue.
    pub(crate) fn wait_for_stopped(&self) {
        let is_stopping = |account: &&Arc<Account>| !account.is_overdue();
        let stopping =
            Vec::from_iter(self.accounts().iter().filter(is_stopping).map(Arc::downgrade));
        let started = Instant::now();
        while stopping.iter().any(|it| it.strong_count() > 0) && started.elapsed() < SHUTDOWN_WAIT {
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    /// The accounts of all statements that still have tasks.
    pub(crate) fn accounts(&self) -> Vec<Arc<Account>> {
        self.pools.lock().iter().flat_map(Pool::accounts).collect()
    }
}

/// Ends the threads of unused pools, which also frees their stacks and the allocator's caches.
async fn release_when_idle(pools: Arc<Mutex<Vec<Pool>>>) {
    loop {
        tokio::time::sleep(IDLE_WAIT / 2).await;
        let is_idle = {
            let mut pools = pools.lock();
            // A connection to a cluster is a task of the pool that opened it, and others use it.
            pools
                .extract_if(.., |pool| pool.is_idle() && pool.load().open == 0 && !pool.has_tasks())
                .for_each(|pool| shut_down_runtime(pool.runtime, Duration::ZERO));
            pools.iter().all(Pool::is_idle)
        };
        if is_idle && let Some(release) = RELEASE_FREE_MEMORY.get() {
            release();
        }
    }
}

impl Pool {
    fn start(thread_count: usize) -> Result<Self> {
        Builder::new_multi_thread()
            .worker_threads(thread_count)
            .thread_stack_size(STACK_LEN_BYTES)
            .thread_name("swath")
            .enable_all()
            .build()
            .map(|runtime| Pool { runtime, accounts: Vec::new(), last_leased: Instant::now() })
            .map_err(|error| cannot_start(&error))
    }

    fn accounts(&self) -> impl Iterator<Item = Arc<Account>> {
        self.accounts.iter().filter_map(Weak::upgrade)
    }

    fn load(&self) -> Load {
        let mut load = Load::default();
        // A parked thread has left the pool.
        for account in self.accounts().filter(|account| account.refused_bytes.borrow().is_none()) {
            load.overdue += usize::from(account.is_overdue());
            load.computing += usize::from(account.is_computing());
            load.open += usize::from(!account.has_ended());
        }
        load
    }

    fn has_tasks(&self) -> bool {
        self.runtime.metrics().num_alive_tasks() > 0
    }

    fn is_idle(&self) -> bool {
        self.last_leased.elapsed() >= IDLE_WAIT
            && matches!(self.load(), Load { overdue: 0, computing: 0, .. })
    }

    fn lease(&mut self) -> Lease {
        let account = Arc::new(Account::default());
        self.accounts.retain(|known| known.strong_count() > 0);
        self.accounts.push(Arc::downgrade(&account));
        self.last_leased = Instant::now();
        Lease { runtime: self.runtime.handle().clone(), account, failure: OnceLock::new() }
    }
}

impl Lease {
    /// Runs work on the threads of the pool.
    pub(crate) fn spawn<F>(&self, work: F) -> JoinHandle<F::Output>
    where
        F: Future<Output: Send + 'static> + Send + 'static,
    {
        let charged = charge_task(Some(Arc::clone(&self.account)), Box::pin(work));
        self.runtime.spawn(make_stealable(charged))
    }

    /// Gives the timers and the tasks that this thread starts to the pool.
    pub(crate) fn enter(&self) -> EnterGuard<'_> {
        self.runtime.enter()
    }

    /// An estimate of what the statement holds.
    pub(crate) fn allocated_bytes(&self) -> isize {
        self.account.allocated_bytes.load(Relaxed)
    }

    /// Waits for the reader of a result. The reader frees batches on a thread that is not counted,
    /// so the estimate is set back to at most `kept_bytes`.
    pub(crate) async fn pause<T>(&self, kept_bytes: isize, wait: impl Future<Output = T>) -> T {
        self.account.allocated_bytes.fetch_min(kept_bytes, Relaxed);
        self.account.is_paused.store(true, Relaxed);
        let output = wait.await;
        self.account.is_paused.store(false, Relaxed);
        output
    }

    /// Records that the watchdog ends the statement. Returns the first reason for that.
    pub(crate) fn fail(&self, error: Error) -> Error {
        self.account.gone_by.get_or_init(Instant::now);
        self.failure.get_or_init(|| error.clone());
        self.explain(error)
    }

    /// The watchdog stops a statement by canceling it, so the statement does not know the reason.
    pub(crate) fn explain(&self, error: Error) -> Error {
        let failure = self.failure.get().filter(|_| error.kind() == ErrorKind::Interrupted);
        failure.cloned().unwrap_or(error)
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.account.gone_by.get_or_init(|| Instant::now() + GRACE);
    }
}

fn cannot_start(error: &std::io::Error) -> Error {
    Error::new(ErrorKind::Limit, format!("cannot start threads: {error}"))
}

impl Drop for Workers {
    fn drop(&mut self) {
        if let Some(watchdog) = self.watchdog.take() {
            shut_down_runtime(watchdog, Duration::ZERO);
        }
        // A runtime may not wait within another one.
        let may_wait = Handle::try_current().is_err();
        let pools = std::mem::take(&mut *self.pools.lock());
        for pool in pools {
            // Time for stopped statements to delete what they spilled.
            let waits = may_wait && !pool.accounts().any(|account| account.is_overdue());
            shut_down_runtime(pool.runtime, if waits { SHUTDOWN_WAIT } else { Duration::ZERO });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_pool_counts_and_is_avoided() {
        let workers = Workers::new(1, 2, false).expect("threads");
        let stuck = workers.lease().expect("a pool");
        let _ = stuck.fail(Error::internal("too late"));
        let _others = [(); 3].map(|()| workers.lease().expect("a pool"));
        let open: Vec<_> = workers.pools.lock().iter().map(|pool| pool.load().open).collect();
        assert_eq!(open, [0, 3]);
    }

    #[test]
    fn a_refused_allocation_spares_the_other_statements_of_its_thread() {
        let workers = Workers::new(1, 1, false).expect("threads");
        let [greedy, other] = [(); 2].map(|()| workers.lease().expect("a pool"));
        let allocate = async { crate::granted(1 << 30, 0, std::ptr::null_mut).is_null() };
        drop(greedy.spawn(allocate));
        assert_eq!(pollster::block_on(greedy.account.wait_for_rejection()), 1 << 30);
        assert_eq!(pollster::block_on(other.spawn(async { 7 })).ok(), Some(7));
        assert_eq!(*other.account.refused_bytes.borrow(), None);
    }
}
