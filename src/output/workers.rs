//! Background threads that run the jobs of a writer, and return their results in order.
//!
//! Invariant: no job runs after the workers are dropped, so a failed write can then clean up.

use std::collections::VecDeque;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread::{Builder, JoinHandle};

use parking_lot::Mutex;

type Job = Box<dyn FnOnce() + Send>;

/// Threads are started as jobs need them.
pub(crate) struct Workers<T> {
    thread_count: usize,
    threads: Vec<JoinHandle<()>>,
    /// `None` ends a thread.
    sender: Sender<Option<Job>>,
    jobs: Arc<Mutex<Receiver<Option<Job>>>>,
    pending: VecDeque<Receiver<T>>,
}

impl<T: Send + 'static> Workers<T> {
    pub(crate) fn new(thread_count: usize) -> Self {
        let (sender, jobs) = mpsc::channel();
        Workers {
            thread_count: thread_count.max(1),
            threads: Vec::new(),
            sender,
            jobs: Arc::new(Mutex::new(jobs)),
            pending: VecDeque::new(),
        }
    }

    /// Queues a job. The caller bounds the queue with [`Self::next_beyond`].
    pub(crate) fn start(&mut self, job: impl FnOnce() -> T + Send + 'static) -> io::Result<()> {
        if self.threads.len() < self.thread_count.min(self.pending.len() + 1) {
            let jobs = Arc::clone(&self.jobs);
            let next = move || jobs.lock().recv();
            self.threads.push(Builder::new().name("writer".into()).spawn(move || {
                while let Ok(Some(job)) = next() {
                    // A panic closes the channel of the result, which reports it.
                    let _ = catch_unwind(AssertUnwindSafe(job));
                }
            })?);
        }
        let (result, receiver) = mpsc::channel();
        self.pending.push_back(receiver);
        let job: Job = Box::new(move || drop(result.send(job())));
        self.sender.send(Some(job)).map_err(|_| thread_failed())
    }

    /// Waits for the oldest result if more than `pending_max` have not been taken.
    pub(crate) fn next_beyond(&mut self, pending_max: usize) -> io::Result<Option<T>> {
        if self.pending.len() <= pending_max {
            return Ok(None);
        }
        self.pending.pop_front().map(|next| next.recv().map_err(|_| thread_failed())).transpose()
    }
}

impl<T> Drop for Workers<T> {
    fn drop(&mut self) {
        self.threads.iter().for_each(|_| drop(self.sender.send(None)));
        self.threads.drain(..).for_each(|thread| drop(thread.join()));
    }
}

fn thread_failed() -> io::Error {
    io::Error::other("a writer thread failed")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_keep_their_order_and_a_panic_is_an_error() {
        let mut workers = Workers::new(2);
        let (sender, receiver) = mpsc::channel::<i32>();
        workers.start(move || receiver.recv().expect("sent")).expect("starts");
        workers.start(|| panic!("injected")).expect("starts");
        workers.start(move || sender.send(1).map_or(0, |()| 3)).expect("starts");
        let results = [3, 2, 0, 0, 0].map(|max| workers.next_beyond(max).ok());
        assert_eq!(results, [Some(None), Some(Some(1)), None, Some(Some(3)), Some(None)]);
    }

    #[test]
    fn no_job_outlives_the_workers() {
        let (mut workers, shared) = (Workers::new(3), Arc::new(()));
        for _ in 0..20 {
            let shared = Arc::clone(&shared);
            workers.start(move || drop(shared)).expect("starts");
        }
        drop(workers);
        assert_eq!(Arc::strong_count(&shared), 1);
    }
}
