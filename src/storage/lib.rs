//! Storage: object stores, the file system sandbox, the disk cache and table formats.

pub(crate) mod archive;
pub(crate) mod catalog;
pub(crate) mod column_mapping;
#[cfg(feature = "delta")]
pub(crate) mod delta;
pub(crate) mod disk_cache;
#[cfg(any(feature = "delta", feature = "iceberg"))]
pub(crate) mod file_location;
#[cfg(feature = "iceberg")]
pub(crate) mod iceberg;
pub(crate) mod load_record;
pub(crate) mod object_store;
pub(crate) mod sandbox;
pub(crate) mod table_format;
