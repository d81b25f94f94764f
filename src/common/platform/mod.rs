//! What differs between Linux, macOS and Windows. `docs/platforms.md` lists what users see of it.
//!
//! Terminals, signals and the environment are in `cli/console/platform`, because the library must
//! not touch them.

pub mod files;
pub mod identity;
pub mod locks;
pub mod open_files;
pub mod paths;
pub mod rename;
pub mod root;
pub mod usage;
mod windows_syntax;
