//! Admission control: fair queuing of statements between users.
//!
//! A running statement cannot be preempted, so some slots are reserved for users who have none.
//!
//! Invariant: no statement waits while its user may take a slot.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::Limits;

/// Cheap to clone.
#[derive(Debug, Clone)]
pub(super) struct Queue(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    free_slots: usize,
    reserved_slots: usize,
    queued_max: usize,
    /// The number of slots that have been given out so far.
    turn: u64,
    shares: HashMap<String, Share>,
    /// Oldest first.
    waiters: Vec<Waiter>,
}

/// The user with the least share is served first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Share {
    slots: usize,
    last_turn: u64,
}

#[derive(Debug)]
struct Waiter {
    user: String,
    /// A statement that resumes does not count toward the limit, and is never rejected.
    is_new: bool,
    sender: oneshot::Sender<Slot>,
}

/// The permission to run one statement.
#[derive(Debug)]
pub(super) struct Slot {
    queue: Queue,
    user: String,
}

impl Queue {
    pub(super) fn new(limits: &Limits, user_count: usize) -> Self {
        let slots = limits.running_statements.max(1);
        Queue(Arc::new(Mutex::new(State {
            free_slots: slots,
            reserved_slots: slots.div_ceil(4).min(user_count.saturating_sub(1)),
            queued_max: limits.queued_statements,
            ..State::default()
        })))
    }

    pub(super) fn try_take(&self, user: &str) -> Option<Slot> {
        let mut state = self.0.lock();
        state.may_run(user).then(|| state.take(self, user))
    }

    /// Asks for a slot. The receiver fails if the queue has no room for the statement.
    pub(super) fn enqueue(&self, user: &str, is_new: bool) -> oneshot::Receiver<Slot> {
        let (sender, receiver) = oneshot::channel();
        let mut state = self.0.lock();
        if state.may_run(user) {
            let _ = sender.send(state.take(self, user));
        } else {
            state.waiters.retain(|waiter| !waiter.sender.is_closed());
            state.waiters.push(Waiter { user: user.to_string(), is_new, sender });
            state.reject_excess();
        }
        receiver
    }
}

impl State {
    fn share(&self, user: &str) -> Share {
        self.shares.get(user).copied().unwrap_or_default()
    }

    fn may_run(&self, user: &str) -> bool {
        self.free_slots > if self.share(user).slots == 0 { 0 } else { self.reserved_slots }
    }

    fn take(&mut self, queue: &Queue, user: &str) -> Slot {
        self.free_slots -= 1;
        self.turn += 1;
        let share = Share { slots: self.share(user).slots + 1, last_turn: self.turn };
        self.shares.insert(user.to_string(), share);
        Slot { queue: queue.clone(), user: user.to_string() }
    }

    /// If the queue is too long, drops the newest statement of the user who has the most in it.
    fn reject_excess(&mut self) {
        let queued = || self.waiters.iter().enumerate().filter(|(_, waiter)| waiter.is_new);
        if queued().count() <= self.queued_max {
            return;
        }
        let count = |user: &str| queued().filter(|(_, waiter)| waiter.user == user).count();
        let newest = queued().map(|(idx, waiter)| (count(&waiter.user), idx)).max();
        if let Some((_, idx)) = newest {
            self.waiters.remove(idx);
        }
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let mut state = self.queue.0.lock();
        state.free_slots += 1;
        if let Some(share) = state.shares.get_mut(&self.user) {
            share.slots -= 1;
        }
        state.waiters.retain(|waiter| !waiter.sender.is_closed());
        let next =
            (0..state.waiters.len()).min_by_key(|idx| state.share(&state.waiters[*idx].user));
        let Some(idx) = next.filter(|idx| state.may_run(&state.waiters[*idx].user)) else { return };
        let waiter = state.waiters.remove(idx);
        let slot = state.take(&self.queue, &waiter.user);
        // If the waiter has just left, its slot is dropped here, which needs the lock.
        drop(state);
        let _ = waiter.sender.send(slot);
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot::error::TryRecvError;

    use super::*;

    /// Each letter of `arrivals` is a statement of that user. They end in the order of their start.
    /// `expected` has those that start at once, those that start later, and the rejected ones.
    fn check(slots: usize, user_count: usize, arrivals: &str, expected: [&str; 3]) {
        let limits =
            Limits { running_statements: slots, queued_statements: 4, ..Limits::default() };
        let queue = Queue::new(&limits, user_count);
        let mut waiting: Vec<_> =
            arrivals.chars().map(|user| (user, queue.enqueue(&user.to_string(), true))).collect();
        let mut running = std::collections::VecDeque::new();
        let mut actual: [String; 3] = Default::default();
        for round in 0..arrivals.len() {
            waiting.retain_mut(|(user, receiver)| {
                match receiver.try_recv() {
                    Ok(slot) => {
                        running.push_back(slot);
                        actual[round.min(1)].push(*user);
                    }
                    Err(TryRecvError::Closed) => actual[2].push(*user),
                    Err(TryRecvError::Empty) => return true,
                }
                false
            });
            running.pop_front();
        }
        assert_eq!(actual, expected);
    }

    #[test]
    fn users_share_the_slots_and_the_queue() {
        check(4, 1, "aaaaaaaaa", ["aaaa", "aaaa", "a"]);
        check(4, 2, "aaaab", ["aaab", "a", ""]);
        check(8, 3, "aaaaaaaabbc", ["aaaaaabc", "baa", ""]);
        check(1, 2, "aaaaabbb", ["a", "baba", "aab"]);
    }
}
