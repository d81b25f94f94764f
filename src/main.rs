//! The `swath` binary: allocator setup (mimalloc). Everything else is in the library.

use std::alloc::{GlobalAlloc, Layout};

use mimalloc::MiMalloc;
use swath::parts::granted;

#[global_allocator]
static ALLOCATOR: Allocator = Allocator;

/// What one statement frees the next one needs again, and the kernel would clear each page anew: statements of many
/// groups take two thirds of the time that they took with the allocator's own second.
const KEPT_MS: std::ffi::c_long = 10_000;

fn main() -> std::process::ExitCode {
    keep_free_memory(KEPT_MS);
    swath::cli::main(minimize_retained_memory)
}

/// What is kept counts against a limit, and so does all of a huge page of which little is used.
fn minimize_retained_memory() {
    keep_free_memory(0);
    #[cfg(target_os = "linux")]
    #[expect(unsafe_code, reason = "a call of the system")]
    // SAFETY: sets a flag of the process; all arguments are numbers.
    unsafe {
        libc::prctl(libc::PR_SET_THP_DISABLE, 1_usize, 0_usize, 0_usize, 0_usize);
    }
}

/// Has the allocator return memory when it has been free for so many milliseconds.
fn keep_free_memory(for_ms: std::ffi::c_long) {
    /// `mi_option_purge_delay` of mimalloc.
    const PURGE_DELAY: libmimalloc_sys::mi_option_t = 15;
    #[expect(unsafe_code, reason = "the allocator is a library in C")]
    // SAFETY: sets an option by its number, which any thread may do at any time.
    unsafe {
        libmimalloc_sys::mi_option_set(PURGE_DELAY, for_ms);
    }
}

/// mimalloc; a statement that asks it for more at once than it can have fails, and the process goes on.
struct Allocator;

#[expect(unsafe_code, reason = "allocators are")]
// SAFETY: each call is handed to mimalloc as it came, and gives its result or does not return; nothing unwinds.
unsafe impl GlobalAlloc for Allocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: by the promises of the caller.
        granted(layout.size(), 0, || unsafe { MiMalloc.alloc(layout) })
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: by the promises of the caller.
        granted(layout.size(), 0, || unsafe { MiMalloc.alloc_zeroed(layout) })
    }

    unsafe fn realloc(&self, old: *mut u8, layout: Layout, len_bytes: usize) -> *mut u8 {
        // SAFETY: by the promises of the caller.
        granted(len_bytes, layout.size(), || unsafe { MiMalloc.realloc(old, layout, len_bytes) })
    }

    unsafe fn dealloc(&self, old: *mut u8, layout: Layout) {
        // SAFETY: by the promises of the caller.
        unsafe { MiMalloc.dealloc(old, layout) }
    }
}
