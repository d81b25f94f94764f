//! Tells users of `cargo run` that their build is not the one that the speed figures describe.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

const IS_DEBUG_BUILD: bool = cfg!(debug_assertions);
const SLOW_STATEMENT: Duration = Duration::from_secs(1);

/// What `--version` and the shell's greeting show.
pub(crate) const VERSION: &str = match IS_DEBUG_BUILD {
    true => concat!(env!("CARGO_PKG_VERSION"), " (debug build)"),
    false => env!("CARGO_PKG_VERSION"),
};

/// The line to show after the first slow statement of a debug build.
pub(super) fn take_reminder(elapsed: Duration) -> Option<&'static str> {
    static IS_TAKEN: AtomicBool = AtomicBool::new(false);
    (IS_DEBUG_BUILD && elapsed >= SLOW_STATEMENT && !IS_TAKEN.swap(true, Ordering::Relaxed))
        .then_some("this debug build is slow; for a release build: cargo install --locked --path .")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_slow_statement_gets_the_reminder() {
        let times = [SLOW_STATEMENT / 2, SLOW_STATEMENT, SLOW_STATEMENT * 2];
        assert_eq!(times.map(|time| take_reminder(time).is_some()), [false, IS_DEBUG_BUILD, false]);
    }
}
