//! How many rounds a long repetition runs. There are three levels:
//!
//! | Variable | Set by | Rounds |
//! |---|---|---|
//! | None | `cargo test` | Every fourth of [`some_of`] |
//! | `SWATH_ALL_ROUNDS` | `.ci/run` | All of those |
//! | `SWATH_LONG_TESTS` | `fuzz/all` | Also all [`variations`] |

use std::cell::Cell;

const STRIDE: usize = 4;

thread_local! {
    /// How often the test of this thread has called [`some_of`].
    static CALL_COUNT: Cell<usize> = const { Cell::new(0) };
}

/// Whether slow tests run in full.
pub(crate) fn is_long() -> bool {
    std::env::var_os("SWATH_LONG_TESTS").is_some()
}

/// Whether long repetitions run all their rounds, as they do in CI.
pub(crate) fn runs_all() -> bool {
    is_long() || std::env::var_os("SWATH_ALL_ROUNDS").is_some()
}

/// All of the variations in a long run, and otherwise the first `short_len`.
pub(crate) fn variations<T>(all: &[T], short_len: usize) -> &[T] {
    if is_long() { all } else { &all[..short_len] }
}

/// All rounds in CI, and otherwise every fourth. Each call starts one round later, so the inner
/// loop of a test still gets to each of its items, with some of the outer ones.
pub(crate) fn some_of<T>(rounds: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
    let rounds = Vec::from_iter(rounds);
    let stride = if runs_all() { 1 } else { rounds.len().clamp(1, STRIDE) };
    let start = CALL_COUNT.replace(CALL_COUNT.get() + 1) % stride;
    rounds.into_iter().skip(start).step_by(stride)
}

/// `count` seeds or rounds of a randomized test, or [`some_of`] them. A variable such as
/// `SWATH_SEEDS` sets their exact number.
pub(crate) fn numbered(variable: &str, count: u64) -> Vec<u64> {
    match std::env::var(variable) {
        Ok(count) => (0..count.parse().expect("a number of rounds")).collect(),
        Err(_) => (0..some_of(0..count).count() as u64).collect(),
    }
}
