//! Parallel map on scoped threads, for blocking work on many files.
//!
//! A panic affects only the item that caused it, so that the caller can name the file.

use std::num::NonZeroUsize;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Does work for each of `count` things on some threads, in no order; None where it panicked.
pub(crate) fn in_parallel<T: Send>(
    count: usize,
    thread_count: usize,
    work: impl Fn(usize) -> T + Sync,
) -> Vec<Option<T>> {
    let next = AtomicUsize::new(0);
    let one = |idx| std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| work(idx))).ok();
    let some = || {
        let mut own = Vec::new();
        loop {
            match next.fetch_add(1, Ordering::Relaxed) {
                idx if idx < count => own.push((idx, one(idx))),
                _ => return own,
            }
        }
    };
    let mut done: Vec<(usize, Option<T>)> = match thread_count.min(count) {
        0 | 1 => some(),
        thread_count => std::thread::scope(|scope| {
            let workers: Vec<_> = (0..thread_count).map(|_| scope.spawn(some)).collect();
            workers.into_iter().filter_map(|worker| worker.join().ok()).flatten().collect()
        }),
    };
    done.sort_by_key(|(idx, _)| *idx);
    done.into_iter().map(|(_, result)| result).collect()
}

/// The number of cores that the process may use.
pub(crate) fn core_count() -> usize {
    // Asking the system takes several file reads.
    static COUNT: OnceLock<usize> = OnceLock::new();
    *COUNT.get_or_init(|| std::thread::available_parallelism().map_or(1, NonZeroUsize::get))
}

/// The number of threads of the engine. The threads on which a dataset inspects many files at once
/// are outside its runtime, so they do not start more threads.
pub(crate) fn thread_count() -> usize {
    tokio::runtime::Handle::try_current().map_or(1, |runtime| runtime.metrics().num_workers())
}
