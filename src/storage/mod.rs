//! Storage: object stores, the file system sandbox and the disk cache.

pub(crate) mod disk_cache;
pub(crate) mod object_store;
pub(crate) mod sandbox;
