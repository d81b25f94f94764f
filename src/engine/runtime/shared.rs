//! The threads, limits and caches that the sessions of an engine share.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use datafusion::execution::memory_pool::MemoryPool;
use datafusion::execution::runtime_env::RuntimeEnv;
use swath_common::error::{Error, ErrorKind, Result};
use swath_dataset::cache::metadata_cache::MetadataCache;
use swath_exec::aggregate_cache::AggregateCache;
use swath_exec::resources::SpillDirectory;
use swath_formats::column_cache::ColumnCache;
use swath_formats::parquet::FooterCache;
use swath_storage::disk_cache::DiskCache;
use tokio::task::JoinHandle;

use super::allocations::spawn_blocking;
use super::builder::EngineBuilder;
use super::direct;
use super::handle::EndedPlans;
use super::workers::Workers;

#[derive(Debug)]
pub(crate) struct Inner {
    pub(crate) workers: Workers,
    pub(crate) ended_plans: EndedPlans,
    pub(crate) environment: Arc<RuntimeEnv>,
    /// The part of its memory pool that results with a paused reader may have.
    pub(crate) idle_pool: Arc<dyn MemoryPool>,
    /// Decoded columns that statements have read more than once.
    pub(crate) column_cache: ColumnCache,
    pub(crate) footer_cache: FooterCache,
    /// Numbers the datasets of all sessions, so that the column cache can tell scans apart.
    pub(crate) next_id: AtomicU64,
    pub(crate) options: EngineBuilder,
    /// Dropped after the environment, whose spill files are in it.
    pub(crate) spill_directory: SpillDirectory,
}

impl Inner {
    pub(crate) fn flush_caches(&self) {
        self.disk_caches().for_each(DiskCache::flush);
    }

    /// The metadata and aggregate caches.
    pub(crate) fn disk_caches(&self) -> impl Iterator<Item = &DiskCache> {
        let cache = self.options.cache.as_ref().map(MetadataCache::store);
        let aggregate_cache = self.options.aggregate_cache.as_ref().map(AggregateCache::store);
        cache.into_iter().chain(aggregate_cache)
    }

    /// Runs a future on the engine's threads; await it from anywhere.
    pub(crate) fn spawn<T, F>(&self, future: F) -> impl Future<Output = Result<T>> + use<T, F>
    where
        T: Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        let task = self.workers.lease().map(|lease| {
            let lease = Arc::new(lease);
            let held = Arc::clone(&lease);
            lease.spawn(async move {
                let _held = held;
                future.await
            })
        });
        async move { done(Some(task?)).await }
    }
}

/// The output of a task, or an error if it panicked.
pub(crate) async fn done<T>(task: Option<JoinHandle<T>>) -> Result<T> {
    match task {
        Some(task) => task.await.map_err(|error| {
            Error::internal(format!("a task failed: {error}"))
                .hint("this is a bug in swath; please report it")
        }),
        None => Err(Error::new(ErrorKind::Internal, "the engine is shut down")),
    }
}

/// Waits on the caller's thread. Inside a Tokio task that has spent its cooperative budget, a
/// constrained wait would never be woken.
pub(crate) fn block_on<T>(work: impl Future<Output = T>) -> T {
    pollster::block_on(tokio::task::unconstrained(work))
}

/// Runs work that blocks, without stalling other tasks. On the direct path, it can only change
/// the rows of a small plan in memory.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    if direct::is_on() {
        return direct::require_bounded().and_then(|()| work());
    }
    done(Some(spawn_blocking(work))).await?
}
