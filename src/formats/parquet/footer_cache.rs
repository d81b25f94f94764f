//! The footer cache: decoded row groups, and the footer bytes of objects, within the memory limit.
//!
//! Invariant: a key has the number of a layout, and each inspection makes new layouts. So an entry
//! is reused only for as long as the layout cache trusts the version of its file.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use datafusion::execution::memory_pool::{
    MemoryConsumer, MemoryPool, MemoryReservation, UnboundedMemoryPool,
};
use parking_lot::Mutex;

use super::footer::RowGroups;
use crate::source_file::{Identity, SourceFile};

/// Decoding a footer again costs little, so few decoded ones are kept.
const DECODED_LEN_MAX_BYTES: usize = 16 << 20;
/// The limit of a cache that belongs to no engine.
const DEFAULT_LIMIT_BYTES: usize = 128 << 20;
/// What an entry takes besides its value and the name of its file.
const ENTRY_LEN_BYTES: usize = 256;

/// The footer cache of an engine. It is cheap to clone.
#[derive(Clone)]
pub struct FooterCache(Arc<Shared>);

struct Shared {
    /// The operating system caches the bytes of local files.
    fetched: Mutex<Generations<Bytes>>,
    decoded: Mutex<Generations<Arc<RowGroups>>>,
}

#[derive(PartialEq, Eq, Hash)]
pub(super) struct Key(u64, (Identity, i128), String);

impl Key {
    pub(super) fn new(layout: u64, file: &SourceFile) -> Self {
        Key(layout, file.state(), file.name.clone())
    }
}

impl fmt::Debug for FooterCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("FooterCache")
    }
}

impl Default for FooterCache {
    fn default() -> Self {
        FooterCache::new(DEFAULT_LIMIT_BYTES, &(Arc::new(UnboundedMemoryPool::default()) as _))
    }
}

impl FooterCache {
    /// Creates a cache of at most `limit_bytes`, which are reserved from `pool`.
    pub fn new(limit_bytes: usize, pool: &Arc<dyn MemoryPool>) -> Self {
        let share = limit_bytes / 4;
        FooterCache(Arc::new(Shared {
            fetched: Generations::new(share, share, pool).into(),
            decoded: Generations::new(share.min(DECODED_LEN_MAX_BYTES / 2), share, pool).into(),
        }))
    }

    /// Releases all memory. Returns false if there was none.
    pub fn release_memory(&self) -> bool {
        let fetched_len = self.0.fetched.lock().clear();
        fetched_len + self.0.decoded.lock().clear() > 0
    }

    pub(super) fn get_bytes(&self, layout: u64, file: &SourceFile) -> Option<Bytes> {
        file.as_object().and_then(|_| self.0.fetched.lock().get(&Key::new(layout, file)))
    }

    pub(super) fn put_bytes(&self, layout: u64, file: &SourceFile, footer: &[u8]) {
        if file.as_object().is_some() {
            let (key, copy) = (Key::new(layout, file), Bytes::copy_from_slice(footer));
            let _evicted = self.0.fetched.lock().insert(key, copy, footer.len());
        }
    }

    pub(super) fn get(&self, key: &Key) -> Option<Arc<RowGroups>> {
        self.0.decoded.lock().get(key)
    }

    pub(super) fn put(&self, key: Key, groups: Arc<RowGroups>) {
        let len_bytes = groups.len_bytes();
        let _evicted = self.0.decoded.lock().insert(key, groups, len_bytes);
    }
}

/// A map of two generations. When the young one is full, it replaces the old one.
struct Generations<V> {
    young: HashMap<Key, V>,
    old: HashMap<Key, V>,
    young_len_bytes: usize,
    full_len_bytes: usize,
    /// A single entry may exceed a full generation, up to this length.
    entry_len_max_bytes: usize,
    memory: MemoryReservation,
}

impl<V: Clone> Generations<V> {
    fn new(full_len_bytes: usize, entry_len_max_bytes: usize, pool: &Arc<dyn MemoryPool>) -> Self {
        Generations {
            young: HashMap::new(),
            old: HashMap::new(),
            young_len_bytes: 0,
            full_len_bytes,
            entry_len_max_bytes,
            memory: MemoryConsumer::new("footer cache").register(pool),
        }
    }

    fn get(&self, key: &Key) -> Option<V> {
        self.young.get(key).or_else(|| self.old.get(key)).cloned()
    }

    /// Returns the evicted entries, so that they are dropped outside the lock.
    fn insert(&mut self, key: Key, value: V, len_bytes: usize) -> Option<HashMap<Key, V>> {
        let len_bytes = len_bytes + key.2.len() + ENTRY_LEN_BYTES;
        if len_bytes > self.entry_len_max_bytes {
            return None;
        }
        let evicted = (self.young_len_bytes + len_bytes > self.full_len_bytes).then(|| {
            self.memory.resize(std::mem::take(&mut self.young_len_bytes));
            std::mem::replace(&mut self.old, std::mem::take(&mut self.young))
        });
        if self.memory.try_grow(len_bytes).is_ok() {
            self.young_len_bytes += len_bytes;
            self.young.insert(key, value);
        }
        evicted
    }

    fn clear(&mut self) -> usize {
        (self.young, self.old, self.young_len_bytes) = Default::default();
        self.memory.free()
    }
}
