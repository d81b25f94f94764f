//! The `swath` command and its allocator, so that the wheel needs no second copy of the engine.

use std::ffi::{OsString, c_long};

use libmimalloc_sys::{mi_option_set, mi_option_t};
use pyo3::prelude::*;
use swath::allocator::{self, Allocator};

#[global_allocator]
static ALLOCATOR: Allocator = Allocator;

/// `mi_option_arena_reserve` and `mi_option_allow_thp` of mimalloc 2.
const ARENA_KIB: mi_option_t = 23;
const ALLOW_HUGE_PAGES: mi_option_t = 37;
const FIRST_ARENA_KIB: c_long = 32 << 10;
const LATER_ARENA_KIB: c_long = 1 << 20;

/// Runs the command line and returns its exit code. `program` starts the command in a new process.
#[pyfunction]
fn run_command(py: Python<'_>, program: Vec<OsString>, args: Vec<OsString>) -> u8 {
    set_option(ALLOW_HUGE_PAGES, 1);
    py.detach(|| swath::cli::main_hosted(program, args, allocator::minimize_retained_memory))
}

/// Configures the allocator. It must run before anything is allocated.
///
/// Results stay in fresh memory, and on a virtual machine that returns free pages to its host, the
/// first use of a huge page is several times slower than that of small ones. So only the command
/// asks for huge pages. They are chosen for each arena, which is why the first arena is small.
pub(crate) fn configure_allocator() {
    allocator::configure();
    set_option(ALLOW_HUGE_PAGES, 0);
    set_option(ARENA_KIB, FIRST_ARENA_KIB);
    drop(std::hint::black_box(Box::new(0_u8)));
    set_option(ARENA_KIB, LATER_ARENA_KIB);
}

fn set_option(option: mi_option_t, value: c_long) {
    // SAFETY: sets an option by its number, which any thread may do at any time.
    unsafe { mi_option_set(option, value) }
}

pub(crate) fn register(module: &Bound<'_, PyModule>) -> PyResult<()> {
    module.add_function(wrap_pyfunction!(run_command, module)?)
}
