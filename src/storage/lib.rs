//! Storage: object stores, the file system sandbox, the disk cache and table formats.

#![forbid(unsafe_code)]
#![expect(missing_docs, reason = "most exports are for the other crates of swath")]

pub mod archive;
pub mod attachments;
pub mod avro_blocks;
pub mod backoff;
pub mod catalog;
pub mod column_mapping;
#[cfg(feature = "delta")]
pub mod delta;
pub mod disk_cache;
#[cfg(any(feature = "delta", feature = "iceberg"))]
pub mod file_location;
#[cfg(feature = "iceberg")]
pub mod iceberg;
pub mod load_record;
pub mod object_store;
pub mod sandbox;
pub mod store_journal;
pub mod table_format;
pub mod two_phase;
