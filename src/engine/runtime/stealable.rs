//! Lets an idle thread take a task that a busy one has woken.
//!
//! Tokio keeps the task that a worker woke last in a slot from which no other worker can steal,
//! because it expects the waking task to wait soon. Ours go on to compute: the task that finishes
//! the build side of a join wakes the others, and then probes for many milliseconds. The option
//! that disables the slot needs a flag for the whole build, `tokio_unstable`.

use std::cell::Cell;
use std::sync::Arc;
use std::task::{Context, Wake, Waker};

use futures::FutureExt;

thread_local! {
    /// Whether this thread is inside one of these tasks. Between tasks, it can run the next itself.
    static IS_POLLING: Cell<bool> = const { Cell::new(false) };
}

struct StealableWaker(Waker);

impl Wake for StealableWaker {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.0.wake_by_ref();
        if IS_POLLING.get() {
            // An empty task takes the slot, which moves the woken one to the queue.
            drop(tokio::spawn(async {}));
        }
    }
}

/// The same task, which any idle thread can run when another such task has woken it. It must be
/// spawned, so that its waker stays the same.
pub(super) fn make_stealable<F: Future + Unpin>(mut task: F) -> impl Future<Output = F::Output> {
    struct Restore(bool);

    impl Drop for Restore {
        fn drop(&mut self) {
            IS_POLLING.set(self.0);
        }
    }

    let mut waker: Option<Waker> = None;
    std::future::poll_fn(move |context| {
        let wrap = || Arc::new(StealableWaker(context.waker().clone())).into();
        let _restore = Restore(IS_POLLING.replace(true));
        task.poll_unpin(&mut Context::from_waker(waker.get_or_insert_with(wrap)))
    })
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::time::Duration;

    use tokio::runtime::Builder;
    use tokio::sync::oneshot;

    use super::*;

    #[test]
    fn a_woken_task_runs_while_the_one_that_woke_it_computes() {
        let runtime = Builder::new_multi_thread().worker_threads(2).build().expect("a runtime");
        let (wake, woken) = oneshot::channel();
        let (has_run, run) = mpsc::channel();
        let mut waiting = make_stealable(Box::pin(woken.map(move |_| has_run.send(()))));
        let (has_waited, waited) = mpsc::channel();
        runtime.spawn(async move {
            assert!(futures::poll!(&mut waiting).is_pending());
            has_waited.send(()).expect("the test waits");
            waiting.await
        });
        waited.recv().expect("the task starts");
        let computing = runtime.spawn(make_stealable(Box::pin(async move {
            wake.send(()).expect("the other task waits");
            run.recv_timeout(Duration::from_secs(60))
        })));
        assert_eq!(runtime.block_on(computing).expect("no panic"), Ok(()));
    }
}
