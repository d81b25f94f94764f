//! The rule for how much an operator may keep in memory before it spills.

use std::sync::atomic::{AtomicUsize, Ordering};

use datafusion::execution::TaskContext;
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};

/// Less is never refused, so that every operator makes progress whatever the others hold.
const GRANTED_BYTES: usize = 1 << 20;

/// A reservation exceeds the requested size by that size divided by this.
const SLACK_SHARE: usize = 16;

/// An extension of the session configuration: `swath.frugal` is on, so operators spill their
/// input without waiting for memory to run out.
#[derive(Debug)]
pub struct LowMemoryMode;

impl LowMemoryMode {
    pub(crate) fn is_on(context: &TaskContext) -> bool {
        context.session_config().get_extension::<LowMemoryMode>().is_some()
    }
}

/// A reservation that leaves room for other operators. Dropping it frees the memory.
pub(crate) struct MemoryBudget {
    /// It may exceed `len_bytes` by [`SLACK_SHARE`], so that most batches need not lock the pool.
    reservation: MemoryReservation,
    len_bytes: AtomicUsize,
}

impl MemoryBudget {
    /// For one task, which gets an equal share with the other tasks that can spill.
    pub(crate) fn for_task(operator: &str, context: &TaskContext) -> Self {
        Self::new(MemoryConsumer::new(operator).with_can_spill(true), context)
    }

    /// For rows that all tasks of an operator use.
    pub(crate) fn shared(operator: &str, context: &TaskContext) -> Self {
        Self::new(MemoryConsumer::new(operator), context)
    }

    fn new(consumer: MemoryConsumer, context: &TaskContext) -> Self {
        let reservation = consumer.register(context.memory_pool());
        MemoryBudget { reservation, len_bytes: AtomicUsize::new(0) }
    }

    /// Reserves this much in total, if half as much again would be available. Otherwise nothing
    /// changes.
    pub(crate) fn try_resize(&self, len_bytes: usize) -> bool {
        let fits = len_bytes <= self.reservation.size().max(GRANTED_BYTES)
            || self.reservation.try_resize(len_bytes.saturating_add(len_bytes / 2)).is_ok();
        if fits {
            self.resize(len_bytes);
        }
        fits
    }

    /// Accounts for memory that is already in use.
    pub(crate) fn resize(&self, len_bytes: usize) {
        self.len_bytes.store(len_bytes, Ordering::Relaxed);
        let with_slack = len_bytes.saturating_add(len_bytes / SLACK_SHARE);
        if !(len_bytes..=with_slack).contains(&self.reservation.size()) {
            self.reservation.resize(with_slack);
        }
    }

    pub(crate) fn size(&self) -> usize {
        self.len_bytes.load(Ordering::Relaxed)
    }
}
