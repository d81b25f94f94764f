//! Throttling of failed logins, for each pair of an address and a user name.
//!
//! The delay comes before the password is checked: otherwise a client could treat a late response
//! as a rejection, and need not wait. It is bounded, so that the right password is always accepted.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::Limits;
use super::client::Login;

/// Attempts are delayed once there have been more failures in a row than this.
const FREE_FAILURES: u32 = 3;
const DELAY_STEP: Duration = Duration::from_millis(250);
const DELAY_MAX: Duration = Duration::from_secs(2);
/// This long without a failure ends the delay, as a successful login does.
const FORGET_AFTER: Duration = Duration::from_secs(10 * 60);
const RECORDS_MAX: usize = 4096;

#[derive(Debug)]
pub(super) struct Throttle {
    delay_max: Duration,
    /// Keys are hashes, because a client chooses the length of a name.
    hasher: RandomState,
    /// The number of consecutive failures, and the time of the last.
    failures: Mutex<HashMap<u64, (u32, Instant)>>,
}

impl Throttle {
    pub(super) fn new(limits: &Limits) -> Self {
        let delay_max = DELAY_MAX.min(limits.login_timeout / 2);
        Throttle { delay_max, hasher: RandomState::new(), failures: Mutex::default() }
    }

    /// How long a login has to wait before its password is checked.
    pub(super) fn delay(&self, login: Login<'_>) -> Option<Duration> {
        let (count, last) = *self.failures.lock().get(&self.key(login))?;
        (count > FREE_FAILURES && last.elapsed() < FORGET_AFTER)
            .then(|| self.delay_max.min(DELAY_STEP * (count - FREE_FAILURES)))
    }

    pub(super) fn record(&self, login: Login<'_>, is_accepted: bool) {
        let (key, now) = (self.key(login), Instant::now());
        let mut failures = self.failures.lock();
        failures.retain(|_, (_, last)| now.duration_since(*last) < FORGET_AFTER);
        let count = failures.remove(&key).map_or(0, |(count, _)| count);
        if is_accepted {
            return;
        }
        if failures.len() >= RECORDS_MAX {
            let least = failures.values().min().copied();
            failures.retain(|_, record| Some(*record) != least);
        }
        failures.insert(key, (count.saturating_add(1), now));
    }

    fn key(&self, login: Login<'_>) -> u64 {
        self.hasher.hash_one((login.peer.ip().to_canonical(), login.user))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_delay_only_their_user_at_their_address() {
        let throttle = Throttle::new(&Limits::default());
        let login = Login { protocol: "postgres", peer: ([127, 0, 0, 1], 1).into(), user: "a" };
        for (failures, expected) in [(3, None), (1, Some(DELAY_STEP)), (99, Some(DELAY_MAX))] {
            (0..failures).for_each(|_| throttle.record(login, false));
            assert_eq!(throttle.delay(Login { protocol: "flight", ..login }), expected);
        }
        assert_eq!(throttle.delay(Login { user: "b", ..login }), None);
        assert_eq!(throttle.delay(Login { peer: ([127, 0, 0, 2], 1).into(), ..login }), None);
        throttle.record(login, true);
        assert_eq!(throttle.delay(login), None);
    }
}
