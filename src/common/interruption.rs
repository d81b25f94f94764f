//! Cancellation of the blocking work that opens a source: listing, downloading and inspecting files.
//!
//! Dropping a future does not stop such work, and the stores and files that it uses can outlive the
//! statement. So the thread knows its statement, and a read fails once that is canceled. Writes run
//! outside of this, because they have to clean up after a cancellation.

use std::cell::RefCell;

use super::commit_point::CommitPoint;
use super::error::Result;

thread_local! {
    static CURRENT: RefCell<Option<CommitPoint>> = const { RefCell::new(None) };
}

/// Runs work in which [`check_interruption`] fails once the commit point is closed.
pub fn run_interruptibly<T>(commit_point: Option<&CommitPoint>, work: impl FnOnce() -> T) -> T {
    struct Restore(Option<CommitPoint>);

    impl Drop for Restore {
        fn drop(&mut self) {
            CURRENT.set(self.0.take());
        }
    }

    let _restore = Restore(CURRENT.replace(commit_point.cloned()));
    work()
}

/// What the threads that this one starts pass to [`run_interruptibly`].
pub(crate) fn current_commit_point() -> Option<CommitPoint> {
    CURRENT.with_borrow(Clone::clone)
}

/// Fails if this thread works for a statement that is canceled.
pub fn check_interruption() -> Result<()> {
    CURRENT.with_borrow(|current| current.as_ref().map_or(Ok(()), CommitPoint::check))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parallel::{in_parallel, map_in_parallel};

    #[test]
    fn an_interruption_reaches_parallel_work_and_ends_with_it() {
        let commit_point = CommitPoint::default();
        let is_interrupted = |_: usize| check_interruption().is_err();
        run_interruptibly(Some(&commit_point), || {
            assert!(!is_interrupted(0));
            commit_point.close_if_open();
            assert_eq!(in_parallel(3, 2, is_interrupted), [Some(true); 3]);
            assert_eq!(map_in_parallel(vec![0; 3], 2, is_interrupted), [true; 3]);
        });
        assert!(!is_interrupted(0));
    }
}
