//! Limits on read-ahead from object stores: memory, and concurrent requests.
//!
//! Nothing waits for memory. Read-ahead that does not fit is skipped, and a sample that does not
//! fit is fetched again, so a scan that is never polled cannot block another.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::execution::memory_pool::{
    MemoryConsumer, MemoryLimit, MemoryPool, MemoryReservation, UnboundedMemoryPool,
};
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Read-ahead may use the memory limit divided by this, and samples half as much.
const MEMORY_DIVISOR: usize = 8;
const AHEAD_MAX_BYTES: usize = 480 << 20;
/// The read-ahead of a process that has no memory pool.
const AHEAD_DEFAULT_BYTES: usize = 128 << 20;
/// Blocks are shortened so that this many fit into a small budget.
const BLOCKS_MIN: usize = 16;
const BLOCK_LEN_MIN_BYTES: usize = 256 << 10;
const BLOCK_LEN_MAX_BYTES: usize = 2 << 20;
const REQUESTS_PER_STORE_MAX: usize = 64;

/// The limits that all objects of an engine share.
pub(super) struct ReadBudget {
    pool: Arc<dyn MemoryPool>,
    /// Both have one permit per byte.
    ahead: Arc<Semaphore>,
    samples: Arc<Semaphore>,
    /// By store, so that one that hangs does not delay the others.
    requests: Mutex<HashMap<String, Arc<Semaphore>>>,
    /// The maximum length of a request.
    pub(super) block_len: u64,
}

/// Memory that is counted until this is dropped.
#[derive(Debug)]
pub struct Charge {
    _memory: MemoryReservation,
    _quota: Option<OwnedSemaphorePermit>,
}

impl Default for ReadBudget {
    fn default() -> Self {
        ReadBudget::new(Arc::new(UnboundedMemoryPool::default()))
    }
}

impl ReadBudget {
    pub(super) fn new(pool: Arc<dyn MemoryPool>) -> Self {
        let len = match pool.memory_limit() {
            MemoryLimit::Finite(limit) => (limit / MEMORY_DIVISOR).min(AHEAD_MAX_BYTES),
            _ => AHEAD_DEFAULT_BYTES,
        };
        ReadBudget {
            pool,
            ahead: Arc::new(Semaphore::new(len)),
            samples: Arc::new(Semaphore::new(len / 2)),
            requests: Mutex::default(),
            block_len: (len / BLOCKS_MIN).clamp(BLOCK_LEN_MIN_BYTES, BLOCK_LEN_MAX_BYTES) as u64,
        }
    }

    /// Counts a block without which a reader cannot continue.
    pub(super) fn charge(&self, len: u64) -> Charge {
        let memory = self.reservation();
        memory.grow(len as usize);
        Charge { _memory: memory, _quota: None }
    }

    pub(super) fn try_charge_ahead(&self, len: u64) -> Option<Charge> {
        self.try_charge(&self.ahead, len)
    }

    pub(super) fn try_charge_sample(&self, len: u64) -> Option<Charge> {
        self.try_charge(&self.samples, len)
    }

    /// The permission to keep a block as a sample. Its memory is counted already.
    pub(super) fn try_retain(&self, len: u64) -> Option<OwnedSemaphorePermit> {
        try_acquire(&self.samples, len)
    }

    /// The limit on concurrent requests to the store of a URL.
    pub(super) fn request_slots(&self, url: &str) -> Arc<Semaphore> {
        let root = super::split(url).map_or(url, |(root, _)| root).to_string();
        let create = || Arc::new(Semaphore::new(REQUESTS_PER_STORE_MAX));
        Arc::clone(self.requests.lock().entry(root).or_insert_with(create))
    }

    fn try_charge(&self, quota: &Arc<Semaphore>, len: u64) -> Option<Charge> {
        let (permit, memory) = (try_acquire(quota, len)?, self.reservation());
        memory.try_grow(len as usize).ok()?;
        Some(Charge { _memory: memory, _quota: Some(permit) })
    }

    fn reservation(&self) -> MemoryReservation {
        MemoryConsumer::new("read-ahead").register(&self.pool)
    }
}

fn try_acquire(quota: &Arc<Semaphore>, len: u64) -> Option<OwnedSemaphorePermit> {
    Arc::clone(quota).try_acquire_many_owned(u32::try_from(len).ok()?).ok()
}
