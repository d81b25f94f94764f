//! Reuses the memory of decompressed data and dictionary pages across row groups and files, because
//! the kernel zeroes fresh memory.
//!
//! The pool keeps a reference to each recent page. A page is free once that is its only reference,
//! so arrays may point into it for any time. Before the pool allocates, it releases as many free
//! bytes, so it does not grow while it has unused memory.

use datafusion::arrow::buffer::Buffer;
use parking_lot::Mutex;

/// The limit on the total size of the pages that a pool refers to, whether they are in use or free.
const TOTAL_MAX_BYTES: usize = 8 * 1024 * 1024;
/// Pages of other sizes are left to the allocator.
const POOLED_BYTES: std::ops::Range<usize> = 16 * 1024..TOTAL_MAX_BYTES / 2;

/// The page buffers of one task of a scan.
pub struct PagePool {
    /// Oldest first.
    pages: Mutex<Vec<Buffer>>,
    count_max: usize,
}

impl PagePool {
    /// A pool for a data page and a dictionary page of each column.
    pub fn new(column_count: usize) -> Self {
        PagePool { pages: Mutex::default(), count_max: 2 * column_count }
    }

    /// An empty buffer. It has room for `len` bytes if pages of that size are pooled.
    pub(super) fn take(&self, len: usize) -> Vec<u8> {
        if len < POOLED_BYTES.start {
            return Vec::new();
        }
        let mut pages = self.pages.lock();
        let is_free = |page: &Buffer| page.strong_count() == 1;
        // An array that points into a page keeps all of its capacity.
        let fits = |page: &Buffer| is_free(page) && (len..len + len / 4).contains(&page.capacity());
        let newest = pages.iter().rposition(fits);
        if let Some(mut body) = newest.and_then(|idx| pages.remove(idx).into_vec::<u8>().ok()) {
            body.clear();
            return body;
        }
        let mut released = 0;
        while released < len
            && let Some(idx) = pages.iter().position(is_free)
        {
            released += pages.remove(idx).capacity();
        }
        // The next page of the column may be slightly larger.
        Vec::with_capacity(if POOLED_BYTES.contains(&len) { len + len / 16 } else { 0 })
    }

    /// Freezes a buffer from [`Self::take`], which is reused after the result is dropped.
    pub(super) fn share(&self, body: Vec<u8>) -> Buffer {
        let page = Buffer::from_vec(body);
        if POOLED_BYTES.contains(&page.len()) {
            let mut pages = self.pages.lock();
            pages.push(page.clone());
            let mut total: usize = pages.iter().map(Buffer::capacity).sum();
            while total > TOTAL_MAX_BYTES || pages.len() > self.count_max {
                total -= pages.remove(0).capacity();
            }
        }
        page
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn page(pool: &PagePool, len: usize) -> Buffer {
        let mut body = pool.take(len);
        assert!(body.is_empty());
        body.resize(len, 1);
        pool.share(body)
    }

    #[test]
    fn a_page_is_reused_only_after_its_last_slice_is_dropped() {
        let pool = PagePool::new(4);
        let slice = page(&pool, 100_000).slice(10);
        let (capacity, other) = (slice.capacity(), page(&pool, 101_000));
        assert_ne!(other.capacity(), capacity);
        drop(slice);
        assert_eq!(page(&pool, 101_000).capacity(), capacity);
    }

    #[test]
    fn free_pages_of_other_sizes_are_released() {
        let pool = PagePool::new(4);
        for len in [100_000, 200_000, 50_000] {
            assert!(page(&pool, len).capacity() < len * 5 / 4);
            assert_eq!(pool.pages.lock().len(), 1);
        }
    }

    #[test]
    fn the_count_and_the_size_of_the_pages_are_bounded() {
        for (len, expected) in [(100, 0), (100_000, 4), (3 << 20, 2), (5 << 20, 0)] {
            let pool = PagePool::new(2);
            let _in_use = [len; 6].map(|len| page(&pool, len));
            assert_eq!(pool.pages.lock().len(), expected);
        }
    }
}
