//! Storage: object stores, the file system sandbox, the disk cache and table format detection.

pub(crate) mod archive;
pub(crate) mod disk_cache;
pub(crate) mod object_store;
pub(crate) mod sandbox;
pub(crate) mod table_format;
