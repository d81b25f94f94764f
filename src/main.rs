//! The `swath` binary. Everything but the choice of allocator is in the library.

use swath::allocator::{self, Allocator};

#[global_allocator]
static ALLOCATOR: Allocator = Allocator;

fn main() -> std::process::ExitCode {
    allocator::configure();
    swath::cli::main(allocator::minimize_retained_memory)
}
