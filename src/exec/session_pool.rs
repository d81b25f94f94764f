//! The memory pool of a session with its own limit, within the pool of its engine.

use std::fmt;
use std::sync::Arc;

use datafusion::error::Result;
use datafusion::execution::memory_pool::{
    FairSpillPool, MemoryConsumer, MemoryLimit, MemoryPool, MemoryReservation, TrackConsumersPool,
};

use super::resources::CONSUMERS_NAMED;

/// Divides a limit among the operators of one session. The engine's pool sees only their total, so
/// a plan with many operators does not reduce the share of other sessions.
#[derive(Debug)]
pub(crate) struct SessionPool {
    own: TrackConsumersPool<FairSpillPool>,
    total: MemoryReservation,
}

impl SessionPool {
    pub(crate) fn new(limit_bytes: usize, engine: &Arc<dyn MemoryPool>) -> Self {
        SessionPool {
            own: TrackConsumersPool::new(FairSpillPool::new(limit_bytes), CONSUMERS_NAMED),
            total: MemoryConsumer::new("Session").register(engine),
        }
    }
}

impl fmt::Display for SessionPool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.own.fmt(f)
    }
}

impl MemoryPool for SessionPool {
    fn name(&self) -> &str {
        self.own.name()
    }

    fn register(&self, consumer: &MemoryConsumer) {
        self.own.register(consumer);
    }

    fn unregister(&self, consumer: &MemoryConsumer) {
        self.own.unregister(consumer);
    }

    fn grow(&self, reservation: &MemoryReservation, additional: usize) {
        self.own.grow(reservation, additional);
        self.total.grow(additional);
    }

    fn shrink(&self, reservation: &MemoryReservation, shrink: usize) {
        self.own.shrink(reservation, shrink);
        self.total.shrink(shrink);
    }

    fn try_grow(&self, reservation: &MemoryReservation, additional: usize) -> Result<()> {
        self.own.try_grow(reservation, additional)?;
        self.total.try_grow(additional).inspect_err(|_| self.own.shrink(reservation, additional))
    }

    fn reserved(&self) -> usize {
        self.own.reserved()
    }

    fn memory_limit(&self) -> MemoryLimit {
        self.own.memory_limit()
    }
}

#[cfg(test)]
mod tests {
    use datafusion::execution::memory_pool::GreedyMemoryPool;

    use super::*;

    #[test]
    fn both_limits_apply_and_memory_is_returned() {
        let engine: Arc<dyn MemoryPool> = Arc::new(GreedyMemoryPool::new(100));
        let reserve = || {
            let session: Arc<dyn MemoryPool> = Arc::new(SessionPool::new(60, &engine));
            MemoryConsumer::new("test").register(&session)
        };
        let (first, second) = (reserve(), reserve());
        assert!(first.try_grow(61).is_err());
        first.try_grow(60).expect("within both limits");
        assert!(second.try_grow(50).is_err());
        drop(first);
        second.try_grow(60).expect("the refused 50 bytes were not kept");
        assert_eq!(engine.reserved(), 60);
    }
}
