//! What differs between Linux, macOS and Windows. `docs/platforms.md` lists what users see of it.
//!
//! Terminals, signals and the environment are in `console/platform`, because the library must not
//! touch them.

pub(crate) mod files;
pub(crate) mod identity;
pub(crate) mod locks;
pub(crate) mod open_files;
pub(crate) mod paths;
pub(crate) mod rename;
pub(crate) mod root;
pub(crate) mod usage;
mod windows_syntax;
