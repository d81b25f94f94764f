//! The `swath` command and its allocator, so that the wheel needs no second copy of the engine.

use std::ffi::OsString;

use pyo3::prelude::*;
use swath::allocator::{self, Allocator};

#[global_allocator]
static ALLOCATOR: Allocator = Allocator;

/// Runs the command line and returns its exit code. `program` starts the command in a new process.
#[pyfunction]
fn run_command(py: Python<'_>, program: Vec<OsString>, args: Vec<OsString>) -> u8 {
    allocator::defer_huge_pages();
    py.detach(|| swath::cli::main_hosted(program, args, allocator::minimize_retained_memory))
}

pub(crate) fn register(module: &Bound<'_, PyModule>) -> PyResult<()> {
    allocator::configure();
    module.add_function(wrap_pyfunction!(run_command, module)?)
}
