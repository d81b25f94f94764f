//! What differs between Linux, macOS and Windows. `docs/reference/platforms.md` lists what users see of it.
//!
//! Terminals and signals are in `cli/console/platform`, because the library must not touch them.

pub mod access;
#[cfg(not(any(target_os = "macos", windows)))]
mod cgroup;
pub mod environment;
pub mod files;
pub mod identity;
pub mod locks;
pub mod open_files;
pub mod paths;
pub mod record_locks;
pub mod rename;
pub mod root;
pub mod threads;
pub mod usage;
pub mod user_directories;
mod windows_syntax;
