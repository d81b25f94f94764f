//! Small files are read whole and cached, so that detection, inspection and the scan share one
//! read.

use std::io::{Cursor, Read};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use swath_common::error::Result;
use swath_storage::object_store::Charge;

use super::{Backing, SourceFile};
use crate::compression::Compression;

/// Files up to this length are read once and cached until their statement ends.
const SMALL_LEN_MAX_BYTES: u64 = 16 * 1024;
/// The same limit for objects. It is higher because a second request costs more than a second read.
const SMALL_OBJECT_LEN_MAX_BYTES: u64 = 256 * 1024;
/// The same limit for the text of a compressed file.
const DECOMPRESSED_LEN_MAX_BYTES: usize = 256 * 1024;
/// The limit on the total size of cached small files.
const CACHED_BYTES_MAX: usize = 64 * 1024 * 1024;
/// The stored bytes of a local file are cheap to read again, so they fill the cache only this far.
const LOCAL_BYTES_MAX: usize = 20 * 1024 * 1024;

/// The total size of the small files that are cached now.
static CACHED_BYTES: AtomicUsize = AtomicUsize::new(0);

impl SourceFile {
    /// Returns the contents of a small file, which is opened once however often it is read. Returns
    /// `None` if the file is not small or the cache is full.
    pub(super) fn load_if_small(self: &Arc<Self>) -> Result<Option<&[u8]>> {
        if let Some(small) = self.small.get() {
            return Ok(Some(&small.bytes));
        }
        if !self.is_small() {
            return Ok(None);
        }
        let len = self.identity.len as usize;
        let charge = self.as_object().map(|object| object.try_charge_copy());
        let limit = if charge.is_some() { CACHED_BYTES_MAX } else { LOCAL_BYTES_MAX };
        if matches!(charge, Some(None)) || !CachedContents::try_reserve(len, limit) {
            return Ok(None);
        }
        let mut small = CachedContents { bytes: vec![0; len], _charge: charge.flatten() };
        let open = self.open_unchecked()?;
        let read = open.read_exact_at(&mut small.bytes, 0);
        // Verifying after the read detects any write that preceded it.
        open.verify().and(read)?;
        Ok(Some(&self.small.get_or_init(|| Box::new(small)).bytes))
    }

    /// Decompresses `stored` and caches the text, if these are all bytes of a local file. Returns
    /// `None` if the text is not small or is damaged, or if the cache is full.
    pub(crate) fn decompress_if_small(
        &self,
        stored: Vec<u8>,
        compression: Compression,
    ) -> Option<Bytes> {
        let has_room =
            CACHED_BYTES.load(Ordering::Relaxed) + DECOMPRESSED_LEN_MAX_BYTES <= CACHED_BYTES_MAX;
        let is_whole = self.path().is_some() && stored.len() as u64 == self.identity.len;
        if has_room && is_whole && self.decompressed.get().is_none() {
            let mut text = Vec::with_capacity(4 * stored.len());
            let reader = compression.decode(Box::new(Cursor::new(stored))).ok()?;
            let len = reader.take(DECOMPRESSED_LEN_MAX_BYTES as u64).read_to_end(&mut text).ok()?;
            if len < DECOMPRESSED_LEN_MAX_BYTES
                && CachedContents::try_reserve(len, CACHED_BYTES_MAX)
            {
                // The copy has no spare capacity.
                let contents = CachedContents { bytes: text.clone(), _charge: None };
                self.decompressed.get_or_init(|| Box::new(Bytes::from_owner(contents)));
            }
        }
        self.decompressed()
    }

    /// The text that [`SourceFile::decompress_if_small`] has cached.
    pub(crate) fn decompressed(&self) -> Option<Bytes> {
        self.decompressed.get().map(|text| Bytes::clone(text))
    }

    /// The bytes of a range, if an earlier read has left them in memory.
    pub fn in_memory(&self, range: &Range<u64>) -> Option<&[u8]> {
        let (start, end) = (usize::try_from(range.start).ok()?, usize::try_from(range.end).ok()?);
        self.small.get()?.bytes.get(start..end)
    }

    /// Whether the file is read as a whole, and only once.
    pub fn is_small(&self) -> bool {
        match &self.bytes {
            Backing::Local(..) => self.identity.len <= SMALL_LEN_MAX_BYTES,
            Backing::Object(_) => self.identity.len <= SMALL_OBJECT_LEN_MAX_BYTES,
            Backing::Stream(_) | Backing::PrivateCopy(_) | Backing::Member(_) => false,
        }
    }
}

/// The contents of a small file, which count against the limit until they are dropped.
#[derive(Debug)]
pub(super) struct CachedContents {
    bytes: Vec<u8>,
    _charge: Option<Charge>,
}

impl CachedContents {
    /// Reserves `len` bytes. Returns false if that would exceed the limit.
    fn try_reserve(len: usize, limit: usize) -> bool {
        let before = CACHED_BYTES.fetch_add(len, Ordering::Relaxed);
        if before + len > limit {
            CACHED_BYTES.fetch_sub(len, Ordering::Relaxed);
            return false;
        }
        true
    }
}

impl AsRef<[u8]> for CachedContents {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for CachedContents {
    fn drop(&mut self) {
        CACHED_BYTES.fetch_sub(self.bytes.len(), Ordering::Relaxed);
    }
}
