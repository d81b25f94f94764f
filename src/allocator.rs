//! The allocator of the binary and of the Python module: mimalloc, with a guard against
//! allocations that would abort the process.
//!
//! mimalloc asks Linux for huge pages, which cost each thread 2 MB. They cannot wait until a
//! statement proves large: a range that has got one small page keeps small pages, and their faults
//! take a sixth of the time of a query of 50 ms.

use std::alloc::{GlobalAlloc, Layout};
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use mimalloc::MiMalloc;
use swath_common::platform::usage::RELEASE_FREE_MEMORY;
use swath_engine::{count_allocation, follow_tasks, granted};

/// Freed memory is kept for the next statement, because the kernel would zero each page again.
const KEPT_MS: std::ffi::c_long = 10_000;
/// Under a memory limit, only long enough for the next batch or partition to reuse it.
const KEPT_UNDER_LIMIT_MS: std::ffi::c_long = 25;

/// Smaller blocks are not charged to their statement.
const COUNTED_BLOCK_BYTES: usize = 16 << 10;

/// Every block of mimalloc has this alignment. Asking for it explicitly takes a slower path that
/// pads the block, so that a buffer of 64 KiB takes 80 KiB.
const NATURAL_ALIGNMENT: usize = size_of::<usize>();

static MINIMIZES_MEMORY: AtomicBool = AtomicBool::new(false);

/// Configures the allocator. Call it once, before the first statement.
pub fn configure() {
    keep_free_memory(KEPT_MS);
    RELEASE_FREE_MEMORY.get_or_init(|| release_free_memory);
    follow_tasks();
}

/// For use under a memory limit, against which freed memory and partly used huge pages count.
pub fn minimize_retained_memory() {
    keep_free_memory(KEPT_UNDER_LIMIT_MS);
    MINIMIZES_MEMORY.store(true, Relaxed);
    #[cfg(target_os = "linux")]
    #[expect(unsafe_code, reason = "a system call")]
    // SAFETY: sets a flag of the process; all arguments are numbers.
    unsafe {
        libc::prctl(libc::PR_SET_THP_DISABLE, 1_usize, 0_usize, 0_usize, 0_usize);
    }
}

/// Counts a change in the size of a large block.
#[inline]
fn count_block(old_bytes: usize, new_bytes: usize) {
    if old_bytes.max(new_bytes) < COUNTED_BLOCK_BYTES {
        return;
    }
    count_allocation(new_bytes.wrapping_sub(old_bytes).cast_signed());
}

/// Returns the pages of a huge block that another thread allocated. mimalloc would leave them
/// resident until that thread collects the block, which an idle thread never does.
///
/// # Safety
/// The block must be from mimalloc, have this length, and not be read again.
#[cfg(target_os = "linux")]
#[expect(unsafe_code, reason = "a system call")]
#[inline]
unsafe fn discard_foreign_block(block: *mut u8, len_bytes: usize) {
    use libmimalloc_sys::{mi_heap_contains_block, mi_heap_get_default};
    /// mimalloc gives a larger block a segment of its own.
    const HUGE_BLOCK_BYTES: usize = 16 << 20;
    /// A multiple of every page size.
    const PAGE_BYTES: usize = 64 << 10;
    if len_bytes <= HUGE_BLOCK_BYTES || !MINIMIZES_MEMORY.load(Relaxed) {
        return;
    }
    let skipped = block.align_offset(PAGE_BYTES);
    let whole_pages_bytes = (len_bytes - skipped) / PAGE_BYTES * PAGE_BYTES;
    // SAFETY: the pages lie inside the block, whose contents the caller has given up.
    unsafe {
        if !mi_heap_contains_block(mi_heap_get_default(), block.cast()) {
            libc::madvise(block.add(skipped).cast(), whole_pages_bytes, libc::MADV_DONTNEED);
        }
    }
}

fn release_free_memory() {
    #[expect(unsafe_code, reason = "the allocator is a library in C")]
    // SAFETY: any thread may start a collection at any time.
    unsafe {
        libmimalloc_sys::mi_collect(true);
    }
}

/// Makes the allocator return memory to the system after it has been free for `for_ms`.
fn keep_free_memory(for_ms: std::ffi::c_long) {
    /// `mi_option_purge_delay` and `mi_option_arena_purge_mult` of mimalloc.
    const PURGE_DELAY: libmimalloc_sys::mi_option_t = 15;
    const ARENA_DELAY_FACTOR: libmimalloc_sys::mi_option_t = 24;
    #[expect(unsafe_code, reason = "the allocator is a library in C")]
    // SAFETY: sets an option by its number, which any thread may do at any time.
    unsafe {
        libmimalloc_sys::mi_option_set(PURGE_DELAY, for_ms);
        libmimalloc_sys::mi_option_set(ARENA_DELAY_FACTOR, 1);
    }
}

/// mimalloc, except that an allocation which the machine cannot supply fails only its statement.
#[derive(Debug)]
pub struct Allocator;

#[expect(unsafe_code, reason = "allocators are")]
// SAFETY: each call is forwarded to mimalloc, and either returns its result or does not return.
// Nothing unwinds.
unsafe impl GlobalAlloc for Allocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count_block(0, layout.size());
        // SAFETY: guaranteed by the caller.
        granted(layout.size(), 0, || unsafe {
            match layout.align() <= NATURAL_ALIGNMENT {
                true => libmimalloc_sys::mi_malloc(layout.size()).cast::<u8>(),
                false => MiMalloc.alloc(layout),
            }
        })
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        count_block(0, layout.size());
        // SAFETY: guaranteed by the caller.
        granted(layout.size(), 0, || unsafe {
            match layout.align() <= NATURAL_ALIGNMENT {
                true => libmimalloc_sys::mi_zalloc(layout.size()).cast::<u8>(),
                false => MiMalloc.alloc_zeroed(layout),
            }
        })
    }

    #[inline]
    unsafe fn realloc(&self, old: *mut u8, layout: Layout, len_bytes: usize) -> *mut u8 {
        count_block(layout.size(), len_bytes);
        // SAFETY: guaranteed by the caller.
        granted(len_bytes, layout.size(), || unsafe { MiMalloc.realloc(old, layout, len_bytes) })
    }

    #[inline]
    unsafe fn dealloc(&self, old: *mut u8, layout: Layout) {
        count_block(layout.size(), 0);
        // SAFETY: guaranteed by the caller.
        unsafe {
            #[cfg(target_os = "linux")]
            discard_foreign_block(old, layout.size());
            MiMalloc.dealloc(old, layout);
        }
    }
}
