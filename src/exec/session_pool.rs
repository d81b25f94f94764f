//! The memory pool of a session with its own limit, within the pool of its engine.

use std::fmt;
use std::sync::Arc;

use datafusion::error::Result;
use datafusion::execution::memory_pool::{
    FairSpillPool, MemoryConsumer, MemoryLimit, MemoryPool, MemoryReservation, TrackConsumersPool,
};

use super::resources::REPORTED_CONSUMERS;

/// Divides a limit among the operators of one session. The engine's pool sees only their total, so
/// a plan with many operators does not reduce the share of other sessions.
#[derive(Debug)]
pub struct SessionPool {
    pool: TrackConsumersPool<FairSpillPool>,
    total: MemoryReservation,
}

impl SessionPool {
    pub fn new(limit_bytes: usize, engine: &Arc<dyn MemoryPool>) -> Self {
        SessionPool {
            pool: TrackConsumersPool::new(FairSpillPool::new(limit_bytes), REPORTED_CONSUMERS),
            total: MemoryConsumer::new("Session").register(engine),
        }
    }
}

impl fmt::Display for SessionPool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.pool.fmt(f)
    }
}

impl MemoryPool for SessionPool {
    fn name(&self) -> &str {
        self.pool.name()
    }

    fn register(&self, consumer: &MemoryConsumer) {
        self.pool.register(consumer);
    }

    fn unregister(&self, consumer: &MemoryConsumer) {
        self.pool.unregister(consumer);
    }

    fn grow(&self, reservation: &MemoryReservation, additional: usize) {
        self.pool.grow(reservation, additional);
        self.total.grow(additional);
    }

    fn shrink(&self, reservation: &MemoryReservation, shrink: usize) {
        self.pool.shrink(reservation, shrink);
        self.total.shrink(shrink);
    }

    fn try_grow(&self, reservation: &MemoryReservation, additional: usize) -> Result<()> {
        self.pool.try_grow(reservation, additional)?;
        self.total.try_grow(additional).inspect_err(|_| self.pool.shrink(reservation, additional))
    }

    fn reserved(&self) -> usize {
        self.pool.reserved()
    }

    fn memory_limit(&self) -> MemoryLimit {
        self.pool.memory_limit()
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
