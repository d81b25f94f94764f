//! Shared blocks: the byte ranges of an object that are in memory or in flight.
//!
//! A read uses the blocks that exist and requests only the gaps between them. A block lives as
//! long as a reader or a [`Lease`] holds it, and dropping it cancels its request. The object itself
//! holds the samples of inspection, so that the scan does not fetch them again.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, OnceLock, Weak};

use bytes::Bytes;
use parking_lot::Mutex;
use swath_common::error::{Error, Result};
use tokio::sync::OwnedSemaphorePermit;

use super::requests::PendingRequest;
use super::{Charge, Object};

/// One range request and its response.
pub(super) struct Block {
    pub(super) range: Range<u64>,
    request: Mutex<Option<PendingRequest<Result<Vec<Bytes>>>>>,
    /// The body in the chunks in which it arrived; joining them would cost a copy.
    chunks: OnceLock<Result<Vec<Bytes>>>,
    _charge: Charge,
}

/// The blocks of one object, by their offsets.
#[derive(Default)]
pub(super) struct Blocks {
    /// These never overlap.
    live: BTreeMap<u64, Weak<Block>>,
    samples: BTreeMap<u64, (Arc<Block>, OwnedSemaphorePermit)>,
}

impl Blocks {
    fn find(&self, offset: u64) -> Option<Arc<Block>> {
        let block = self.live.range(..=offset).next_back()?.1.upgrade()?;
        (offset < block.range.end).then_some(block)
    }
}

/// Keeps blocks in memory until it is dropped.
pub struct Lease(Vec<Arc<Block>>);

/// When the bytes of a request are needed.
#[derive(Clone, Copy)]
pub(super) enum Need {
    Now,
    /// The request is made only if there is memory for it.
    Later,
}

impl Object {
    /// Starts to fetch a range, as far as memory allows. Errors are left to its readers.
    pub fn prefetch(self: &Arc<Self>, range: Range<u64>) -> Lease {
        self.lease(range, Need::Later).unwrap_or(Lease(Vec::new()))
    }

    /// Starts to fetch a range that a reader cannot do without.
    pub fn hold(self: &Arc<Self>, range: Range<u64>) -> Result<Lease> {
        self.lease(range, Need::Now)
    }

    fn lease(self: &Arc<Self>, range: Range<u64>, need: Need) -> Result<Lease> {
        let (mut next, end) = (range.start, range.end.min(self.len_bytes()));
        let mut blocks = Vec::new();
        while next < end
            && let Some(block) = self.first_block(next..end, need)?
        {
            next = block.range.end;
            blocks.push(block);
        }
        Ok(Lease(blocks))
    }

    /// Prefetches a range, and keeps it beyond the lease if the budget for samples allows.
    pub fn prefetch_sample(self: &Arc<Self>, range: Range<u64>) -> Lease {
        let lease = self.prefetch(range);
        lease.0.iter().for_each(|block| self.keep_sample(block));
        lease
    }

    /// Holds the blocks that overlap a range, without making a request.
    pub fn lease_existing(&self, range: Range<u64>) -> Lease {
        let blocks = self.blocks.lock();
        let before_end = blocks.live.range(..range.end).rev().filter_map(|(_, it)| it.upgrade());
        Lease(before_end.take_while(|block| block.range.end > range.start).collect())
    }

    /// Whether the byte at an offset is in memory or in flight.
    pub fn has_block_at(&self, offset: u64) -> bool {
        self.blocks.lock().find(offset).is_some()
    }

    /// Counts a copy of the whole object as a sample, if it fits.
    pub fn try_charge_copy(&self) -> Option<Charge> {
        self.budget.try_charge_sample(self.len_bytes())
    }

    pub(super) fn keep_sample(&self, block: &Arc<Block>) {
        if let Some(permit) = self.budget.try_retain(block.range.end - block.range.start) {
            self.blocks.lock().samples.insert(block.range.start, (Arc::clone(block), permit));
        }
    }

    /// The block with the first byte of a non-empty range. A new one does not exceed the range.
    pub(super) fn first_block(
        self: &Arc<Self>,
        range: Range<u64>,
        need: Need,
    ) -> Result<Option<Arc<Block>>> {
        let (mut blocks, start) = (self.blocks.lock(), range.start);
        if let Some(block) = blocks.find(start) {
            return Ok(Some(block));
        }
        blocks.live.retain(|_, block| block.strong_count() > 0);
        let gap_end = blocks.live.range(range.clone()).next().map_or(range.end, |(at, _)| *at);
        let len = (gap_end - start).min(self.budget.block_len);
        let charge = match need {
            Need::Now => Some(self.budget.charge(len)),
            Need::Later => self.budget.try_charge_ahead(len),
        };
        let Some(charge) = charge else { return Ok(None) };
        let (object, slots) = (Arc::clone(self), self.budget.request_slots(&self.url));
        let request = self.requests.begin(async move {
            let _slot = slots.acquire_owned().await;
            object.range_chunks(start..start + len).await
        })?;
        let block = Arc::new(Block {
            range: start..start + len,
            request: Mutex::new(Some(request)),
            chunks: OnceLock::new(),
            _charge: charge,
        });
        blocks.live.insert(start, Arc::downgrade(&block));
        Ok(Some(block))
    }

    /// Waits for the bytes of a block. After a failure, a later read makes a new request.
    pub(super) fn wait_for_block(&self, block: &Block) -> Result<Vec<Bytes>> {
        let receive = || -> Result<Vec<Bytes>> {
            let request = block.request.lock().take();
            request.ok_or_else(|| Error::internal("an object store request was aborted"))?.wait()?
        };
        let chunks = block.chunks.get_or_init(receive).clone();
        if chunks.is_err() {
            self.blocks.lock().live.remove(&block.range.start);
        }
        chunks
    }
}
