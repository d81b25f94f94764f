//! The memory of a result whose reader has paused.
//!
//! Operators reserve only what grows with their input. The buffers of a scan and the batches that
//! are ready are bounded for one statement, but a server has any number of open cursors.

use std::sync::{Arc, Weak};

use datafusion::execution::memory_pool::{MemoryConsumer, MemoryPool, MemoryReservation};
use swath_common::error::{Error, ErrorCode, ErrorKind, Result};
use swath_common::units::format_bytes;
use swath_exec::session_pool::SessionPool;

use super::session_runtime::SessionRuntime;

/// Idle results may have this part of the memory limit, so that other statements can still run.
const MEMORY_DIVISOR: usize = 2;

/// The pool of an engine's idle results.
pub(super) fn new_pool(limit_bytes: usize, engine: &Arc<dyn MemoryPool>) -> Arc<dyn MemoryPool> {
    Arc::new(SessionPool::new(limit_bytes / MEMORY_DIVISOR, engine))
}

#[derive(Default)]
pub(crate) struct IdleMemory {
    runtime: Weak<SessionRuntime>,
    /// What the statement had allocated at its first batch, including what its operators reserve.
    allocated_bytes: usize,
    /// What the batches take that it computes ahead.
    batch_bytes: usize,
    reservation: Option<MemoryReservation>,
}

impl IdleMemory {
    pub(crate) fn new(
        runtime: &Arc<SessionRuntime>,
        allocated_bytes: usize,
        batch_bytes: usize,
    ) -> Self {
        let runtime = Arc::downgrade(runtime);
        IdleMemory { runtime, allocated_bytes, batch_bytes, reservation: None }
    }

    pub(crate) fn reserve(&mut self) -> Result<()> {
        let (None, Some(runtime)) = (&self.reservation, self.runtime.upgrade()) else {
            return Ok(());
        };
        let reserved_bytes = runtime.memory_pool().reserved();
        let engine = runtime.engine();
        let limit_bytes = engine.options.memory_bytes() / MEMORY_DIVISOR;
        let len_bytes = self.allocated_bytes.saturating_sub(reserved_bytes) + self.batch_bytes;
        let reservation = MemoryConsumer::new("IdleResult").register(&engine.idle_pool);
        // One result alone is never too large.
        reservation.try_grow(len_bytes.min(limit_bytes)).map_err(|_| {
            let limit = format_bytes(limit_bytes as u64);
            let message =
                format!("out of memory for open cursors and unread results (limit: {limit})");
            Error::new(ErrorKind::Limit, message)
                .with_code(ErrorCode::OutOfMemory)
                .hint("close some, or start swath with a higher --memory")
        })?;
        self.reservation = Some(reservation);
        Ok(())
    }

    pub(crate) fn release(&mut self) {
        *self = IdleMemory::default();
    }
}
