//! Buffer pool for Parquet reads, shared by the whole process.
//!
//! Zeroing fresh memory for each read takes longer than the read itself, so large buffers are
//! reused. No thread waits for the pool: while it is locked, the allocator serves the others.

use parking_lot::Mutex;

/// The free buffers, oldest first.
static FREE: Mutex<Vec<Vec<u8>>> = Mutex::new(Vec::new());
/// The limit on the total size of the free buffers.
const FREE_MAX_BYTES: usize = 64 * 1024 * 1024;
/// Smaller buffers are left to the allocator.
const POOLED_MIN_BYTES: usize = 64 * 1024;

/// A read buffer, which returns to [`FREE`] when it is dropped.
pub(super) struct Buffer {
    pub(super) bytes: Vec<u8>,
    len: usize,
}

impl Buffer {
    pub(super) fn new(len: usize) -> Self {
        let kept = FREE.try_lock().and_then(|mut free| {
            // The smallest buffer that is large enough, but not much too large.
            let fits = |idx: &usize| free[*idx].len() >= len && free[*idx].len() / 4 <= len;
            let best = (0..free.len()).filter(fits).min_by_key(|idx| free[*idx].len())?;
            Some(free.swap_remove(best))
        });
        let bytes = kept.unwrap_or_else(|| match len {
            POOLED_MIN_BYTES.. => vec![0; len.next_multiple_of(POOLED_MIN_BYTES)],
            _ => vec![0; len],
        });
        Buffer { bytes, len }
    }

    /// Changes the length. The content is arbitrary afterwards.
    pub(super) fn resize(&mut self, len: usize) {
        match len <= self.bytes.len() {
            true => self.len = len,
            false => *self = Buffer::new(len),
        }
    }
}

impl AsRef<[u8]> for Buffer {
    fn as_ref(&self) -> &[u8] {
        &self.bytes[..self.len]
    }
}

impl Drop for Buffer {
    fn drop(&mut self) {
        if self.bytes.len() < POOLED_MIN_BYTES {
            return;
        }
        let Some(mut free) = FREE.try_lock() else { return };
        free.push(std::mem::take(&mut self.bytes));
        let mut total: usize = free.iter().map(Vec::len).sum();
        // The oldest go first.
        while total > FREE_MAX_BYTES {
            total -= free.remove(0).len();
        }
    }
}
