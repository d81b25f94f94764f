//! Attribution of allocations to statements, so that one that exhausts the memory fails alone.
//!
//! Statements can share threads, so the account follows each task instead of its thread.

use std::any::Any;
use std::cell::RefCell;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicIsize};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use datafusion::common::runtime::{JoinSetTracer, set_join_set_tracer};
use futures::future::BoxFuture;
use swath_common::platform::usage::machine_bytes;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::watch;
use tokio::task::JoinHandle;

use super::stealable::make_stealable;

thread_local! {
    static CURRENT: RefCell<Option<Arc<Account>>> = const { RefCell::new(None) };
}

/// What a statement uses. It lives until the last task of the statement has ended.
#[derive(Debug, Default)]
pub(crate) struct Account {
    /// An estimate of what its tasks have allocated and not freed.
    pub(crate) allocated_bytes: AtomicIsize,
    /// The size of an allocation that was refused. The thread that asked for it is lost.
    /// The channel closes when the account is dropped.
    pub(crate) refused_bytes: watch::Sender<Option<usize>>,
    /// Whether it waits for the reader of its result.
    pub(crate) is_paused: AtomicBool,
    /// Set when the statement ends, to the time by which its tasks should be gone.
    pub(crate) gone_by: OnceLock<Instant>,
}

impl Account {
    pub(crate) fn held_bytes(&self) -> usize {
        self.allocated_bytes.load(Relaxed).try_into().unwrap_or(0)
    }

    /// Waits until an allocation is refused, and returns its size.
    pub(crate) async fn wait_for_rejection(&self) -> usize {
        let mut receiver = self.refused_bytes.subscribe();
        let bytes = receiver.wait_for(Option::is_some).await.ok().and_then(|bytes| *bytes);
        bytes.expect("the sender is borrowed, so the channel is open")
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.gone_by.get().is_some()
    }

    pub(crate) fn is_computing(&self) -> bool {
        !self.has_ended() && !self.is_paused.load(Relaxed)
    }

    pub(crate) fn is_overdue(&self) -> bool {
        self.gone_by.get().is_some_and(|time| *time <= Instant::now())
    }
}

/// For the allocator of a program: calls `allocate` to make a block, or to grow one of
/// `old_len_bytes`. If the machine cannot supply it, the statement of this thread fails instead,
/// and the call never returns.
///
/// This is the last resort. Rust ends the process when an allocation fails, and an allocator may
/// not panic. So the thread sleeps forever, and keeps what it holds.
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
    let Some(account) = current() else { return allocate() };
    // The kernel would grant it, and kill the process that uses it.
    let is_too_much = machine_bytes().is_some_and(|all| len_bytes > all);
    let memory = if is_too_much { std::ptr::null_mut() } else { allocate() };
    if memory.is_null() {
        count_allocation(old_len_bytes.wrapping_sub(len_bytes).cast_signed());
        refuse(&account, len_bytes);
    }
    memory
}

#[cold]
fn refuse(account: &Account, len_bytes: usize) {
    fn park() {
        loop {
            std::thread::park();
        }
    }
    account.refused_bytes.send_modify(|bytes| *bytes = bytes.or(Some(len_bytes)));
    match Handle::try_current().map(|handle| handle.runtime_flavor()) {
        // Another thread takes over the tasks of other statements.
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(park),
        _ => park(),
    }
}

/// For the allocator of a program: charges a change in allocated memory to the current statement.
#[inline]
pub fn count_allocation(change_bytes: isize) {
    with_current(|account| account.allocated_bytes.fetch_add(change_bytes, Relaxed));
}

#[inline]
fn with_current<T>(read: impl FnOnce(&Arc<Account>) -> T) -> Option<T> {
    CURRENT.try_with(|current| current.try_borrow().ok()?.as_ref().map(read)).ok()?
}

fn current() -> Option<Arc<Account>> {
    with_current(Arc::clone)
}

fn charge<T>(account: Option<Arc<Account>>, work: impl FnOnce() -> T) -> T {
    struct Restore(Option<Arc<Account>>);

    impl Drop for Restore {
        fn drop(&mut self) {
            CURRENT.replace(self.0.take());
        }
    }

    let _restore = Restore(CURRENT.replace(account));
    work()
}

/// Charges the allocations of a task to an account.
pub(crate) fn charge_task<T>(
    account: Option<Arc<Account>>,
    mut task: BoxFuture<'static, T>,
) -> impl Future<Output = T> + Unpin {
    std::future::poll_fn(move |context| charge(account.clone(), || task.as_mut().poll(context)))
}

/// Runs blocking work as a part of the current statement.
pub(crate) fn spawn_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> JoinHandle<T> {
    let account = current();
    tokio::task::spawn_blocking(move || charge(account, work))
}

/// Makes the tasks that operators spawn inherit their account, and lets idle threads take them.
/// DataFusion has one such hook for the process, so this is only for a program that leaves its
/// memory to swath.
pub fn follow_tasks() {
    let _ = set_join_set_tracer(&InheritAccount);
}

struct InheritAccount;

type Erased = Box<dyn Any + Send>;
type Block = Box<dyn FnOnce() -> Erased + Send>;

impl JoinSetTracer for InheritAccount {
    fn trace_future(&self, task: BoxFuture<'static, Erased>) -> BoxFuture<'static, Erased> {
        Box::pin(make_stealable(charge_task(current(), task)))
    }

    fn trace_block(&self, work: Block) -> Block {
        let account = current();
        Box::new(move || charge(account, work))
    }
}
