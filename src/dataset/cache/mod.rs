//! What is kept of inspected files, in memory and on disk.

pub(crate) mod layout_cache;
pub(crate) mod layout_pools;
pub mod metadata_cache;
