//! Parallel map on scoped threads, for blocking work on many files or rows.

use std::num::NonZeroUsize;
use std::ops::Range;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;

use super::interruption::{current_commit_point, run_interruptibly};

/// Runs `work` for each index below `count` on up to `thread_count` threads, and returns the
/// results by index. A result is `None` if `work` panicked, so that the caller can name the file.
pub fn in_parallel<T: Send>(
    count: usize,
    thread_count: usize,
    work: impl Fn(usize) -> T + Sync,
) -> Vec<Option<T>> {
    let run_one = |idx| std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| work(idx))).ok();
    let next = AtomicUsize::new(0);
    let drain = || {
        let indices = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
        Vec::from_iter(indices.take_while(|idx| *idx < count).map(|idx| (idx, run_one(idx))))
    };
    let commit_point = current_commit_point();
    let help = || run_interruptibly(commit_point.as_ref(), drain);
    let mut done: Vec<(usize, Option<T>)> = match thread_count.min(count) {
        0 | 1 => drain(),
        thread_count => std::thread::scope(|scope| {
            let workers: Vec<_> = (0..thread_count).map(|_| scope.spawn(help)).collect();
            workers.into_iter().filter_map(|worker| worker.join().ok()).flatten().collect()
        }),
    };
    done.sort_by_key(|(idx, _)| *idx);
    done.into_iter().map(|(_, result)| result).collect()
}

/// Maps items on up to `thread_count` threads, including this one. A panic reaches the caller.
pub fn map_in_parallel<T: Send, R: Send>(
    items: Vec<T>,
    thread_count: usize,
    work: impl Fn(T) -> R + Sync,
) -> Vec<R> {
    let thread_count = thread_count.min(items.len());
    if thread_count <= 1 {
        return items.into_iter().map(work).collect();
    }
    let queue = Mutex::new(items.into_iter().enumerate());
    let next = || queue.lock().next();
    let drain = || Vec::from_iter(std::iter::from_fn(next).map(|(idx, item)| (idx, work(item))));
    let commit_point = current_commit_point();
    let help = || run_interruptibly(commit_point.as_ref(), drain);
    let mut done = std::thread::scope(|scope| {
        let others = Vec::from_iter((1..thread_count).map(|_| scope.spawn(help)));
        let mut done = drain();
        for other in others {
            done.extend(other.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
        }
        done
    });
    done.sort_by_key(|(idx, _)| *idx);
    done.into_iter().map(|(_, result)| result).collect()
}

/// Divides rows into at least one range and at most `thread_count`, each worth starting a thread
/// for.
pub fn split_rows(row_count: usize, thread_count: usize) -> Vec<Range<usize>> {
    const ROWS_MIN: usize = 1 << 15;
    let count = thread_count.min(row_count / ROWS_MIN).max(1);
    (0..count).map(|idx| row_count * idx / count..row_count * (idx + 1) / count).collect()
}

/// Fills a slice on several threads. `fill` receives a part of the slice and its range.
pub fn fill_in_parallel<T: Send, E: Send>(
    values: &mut [T],
    thread_count: usize,
    fill: impl Fn(Range<usize>, &mut [T]) -> Result<(), E> + Sync,
) -> Result<(), E> {
    let ranges = split_rows(values.len(), thread_count);
    let parts = ranges.iter().zip(split_into(values, ranges.iter().map(Range::len))).collect();
    map_in_parallel(parts, thread_count, |(rows, part)| fill(rows.clone(), part))
        .into_iter()
        .collect()
}

/// Consecutive parts of a slice with these lengths.
pub fn split_into<T>(mut values: &mut [T], lens: impl Iterator<Item = usize>) -> Vec<&mut [T]> {
    let take = |len| {
        let (part, rest) = std::mem::take(&mut values).split_at_mut(len);
        values = rest;
        part
    };
    lens.map(take).collect()
}

/// The number of cores that the process may use.
pub fn core_count() -> usize {
    // Asking the system takes several file reads.
    static COUNT: OnceLock<usize> = OnceLock::new();
    *COUNT.get_or_init(|| std::thread::available_parallelism().map_or(1, NonZeroUsize::get))
}

/// The number of threads of the engine. The threads on which a dataset inspects many files at once
/// are outside its runtime, so they do not start more threads.
pub fn thread_count() -> usize {
    tokio::runtime::Handle::try_current().map_or(1, |runtime| runtime.metrics().num_workers())
}
