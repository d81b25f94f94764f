//! Exponential backoff with jitter, so that clients that failed together do not retry together.

use std::time::Duration;

/// A bound on the pause before a retry, which doubles with each one.
#[derive(Debug, Clone, Copy)]
pub struct Backoff {
    pub first: Duration,
    pub max: Duration,
    /// The largest share of the bound that is randomly skipped. Conflicting writers spread out best
    /// with 1, but a throttling server needs a pause that is never close to zero.
    pub jitter: f64,
}

impl Backoff {
    /// The pause after `retry_count` earlier retries.
    pub fn choose_pause(self, retry_count: u32) -> Duration {
        let bound = self.first.saturating_mul(2_u32.saturating_pow(retry_count)).min(self.max);
        bound.mul_f64(1.0 - self.jitter * rand::random_range(0.0_f64..1.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bound_doubles_up_to_its_limit() {
        let seconds = Duration::from_secs;
        let backoff = Backoff { first: seconds(2), max: seconds(10), jitter: 0.5 };
        for (retry_count, bound) in [(0, 2), (1, 4), (2, 8), (3, 10), (u32::MAX, 10)] {
            let pause = backoff.choose_pause(retry_count);
            assert!((seconds(bound / 2)..=seconds(bound)).contains(&pause), "{pause:?}");
        }
    }
}
